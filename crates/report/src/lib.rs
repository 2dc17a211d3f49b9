//! What a user is told: findings as data, their analysis, and the formats that they are written in.
//!
//! The layers, top to bottom. A layer imports only those below it; a test in `xtask` reads this list.
//!
//! - [`format`]: the formats by name;
//! - [`junit`], [`markdown`], [`brief`]: renderers that embed parts of the text;
//! - [`terminal`]: a renderer;
//! - [`html`], [`github`]: renderers;
//! - [`sarif`], [`json`]: renderers;
//! - [`verification`], [`flaky`], [`table`], [`selection`], [`debugger`]: the reports of other commands;
//! - [`conclusion`]: the last line of a report;
//! - [`options`], [`exit`], [`baseline`], [`confidence`]: what is shown and what counts;
//! - [`document`]: the whole report, which is the JSON format (`docs/schema/findings-1.json`);
//! - [`test_line`]: the results of tests in words;
//! - [`test_result`], [`verdict`], [`stats`], [`merge`], [`run_record`]: its tests and statistics;
//! - [`hint`], [`marks`], [`aliases`], [`story`], [`proof`]: advice, marked statements, and a trace's rows;
//! - [`suppression`], [`cause`]: which findings are hidden, and which entries are one bug;
//! - [`notice`]: the notes of a report;
//! - [`words`], [`evidence`], [`dependency`], [`location`], [`reading`], [`freed_block`]: where a finding is, and its phrases;
//! - [`symbol`], [`text_file`]: readers of debug information, and of files that users write;
//! - [`finding`]: one finding;
//! - [`task`], [`weak`], [`scenario`], [`call`], [`trace`], [`order`], [`unproven`], [`interval`]: its parts;
//! - [`accepted`], [`completeness`], [`concurrency`], [`coverage`], [`executions`], [`stop`]: parts of the statistics;
//! - [`thread`], [`frame`], [`object_name`]: threads, places and names;
//! - [`source`]: the lines of source files;
//! - [`names`], [`schema`], [`text`], [`as_text`]: demangling, and names in JSON.
//!
//! Architecture invariant: only this crate formats; it judges nothing and starts nothing.
#![forbid(unsafe_code)]

mod accepted;
mod aliases;
mod as_text;
pub mod baseline;
mod brief;
pub mod call;
pub mod cause;
pub mod completeness;
mod conclusion;
pub mod concurrency;
pub mod confidence;
pub mod coverage;
pub mod debugger;
mod dependency;
pub mod document;
mod evidence;
pub mod executions;
pub mod exit;
pub mod finding;
pub mod flaky;
pub mod format;
pub mod frame;
pub mod freed_block;
mod github;
mod hint;
pub mod html;
pub mod interval;
mod json;
pub mod junit;
pub mod location;
mod markdown;
pub mod marks;
mod merge;
pub mod names;
pub mod notice;
pub mod object_name;
mod options;
mod order;
mod proof;
pub mod reading;
pub mod run_record;
pub mod sarif;
pub mod scenario;
pub mod schema;
pub mod selection;
mod source;
pub mod stats;
pub mod stop;
mod story;
pub mod suppression;
pub mod symbol;
pub mod table;
pub mod task;
pub mod terminal;
pub mod test_line;
pub mod test_result;
mod text;
pub mod text_file;
mod thread;
pub mod trace;
pub mod unproven;
pub mod verdict;
pub mod verification;
pub mod weak;
pub mod words;

pub use completeness::Remaining;
pub use deadheat_model::{HarmKind, Verdict};
pub use document::Report;
pub use finding::Finding;
pub use format::Format;
pub use notice::Notice;
pub use run_record::RunRecord;
pub use stop::{Stop, Trouble};
pub use suppression::Suppressions;
pub use symbol::Symboliser;
