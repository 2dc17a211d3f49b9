//! What a user is told: findings in words, and the formats they are written in.
//!
//! - [`finding`]: the report itself, which is also the JSON format (`docs/schema/findings-1.json`);
//! - [`notice`], [`stop`], [`completeness`], [`verdict`]: what limits a result, why work ended, what is left of a hunt;
//! - [`unproven`]: why a race is only suspected, and which kinds of search were off;
//! - [`symbol`]: addresses to functions, lines and variables, from ELF and DWARF;
//! - [`cause`], [`location`]: which entries are one bug, and where it is in the user's code;
//! - [`debugger`]: where `replay --gdb` stops;
//! - [`call`], [`names`]: a step as the user's code sees it, and names as their authors wrote them;
//! - [`baseline`]: findings that an earlier report has;
//! - [`suppression`]: what a user does not want to hear of, in ThreadSanitizer's format;
//! - [`text_file`]: the reader for files that users write;
//! - [`verification`]: whether a rebuilt program still has a finding;
//! - [`interval`]: how probable it is that a run shows a finding;
//! - [`test_result`]: the result of each test of a suite;
//! - [`scenario`]: the scenarios of generated tests;
//! - [`flaky`]: what the failure of a flaky test depends on;
//! - [`table`]: many programs, a line each;
//! - [`coverage`]: which ways a program's branches went;
//! - [`terminal`], [`sarif`], [`junit`], [`html`], [`format`]: the same report for different readers.
//!
//! Architecture invariant: only this crate formats; it judges nothing and starts nothing.
#![forbid(unsafe_code)]

mod as_text;
pub mod baseline;
pub mod call;
pub mod cause;
pub mod completeness;
pub mod confidence;
pub mod coverage;
pub mod debugger;
mod dependency;
mod evidence;
pub mod executions;
pub mod exit;
pub mod finding;
pub mod flaky;
pub mod format;
pub mod freed_block;
mod hint;
pub mod html;
pub mod interval;
mod json;
pub mod junit;
pub mod location;
mod merge;
pub mod names;
pub mod notice;
pub mod reading;
pub mod sarif;
pub mod scenario;
pub mod schema;
pub mod selection;
mod source;
pub mod stop;
mod stored_order;
mod story;
pub mod suppression;
pub mod symbol;
pub mod table;
pub mod task;
pub mod terminal;
pub mod test_result;
pub mod text_file;
pub mod unproven;
pub mod verdict;
pub mod verification;
pub mod weak;
pub mod words;

pub use completeness::Remaining;
pub use deadheat_model::{HarmKind, Verdict};
pub use finding::{Finding, Report};
pub use format::Format;
pub use notice::Notice;
pub use stop::{Stop, Trouble};
pub use suppression::Suppressions;
pub use symbol::Symboliser;
