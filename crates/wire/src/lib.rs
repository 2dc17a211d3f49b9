//! The layouts that two parts of deadheat share, versioned.
//!
//! - [`object`]: what the pass writes into object files, the runtime patches by and the tool reads;
//! - [`measure`], [`format`]: how the runtime finds the bytes that a library call accesses;
//! - [`plan`]: what the tool tells the runtime of one run;
//! - [`own_ids`]: the process and thread ids that a program is told;
//! - [`extension`]: the settings that plans gained after the first release;
//! - [`record`]: what the runtime tells the tool;
//! - [`released`]: plans and records in the layouts of earlier releases, for replay;
//! - [`sites`]: the reader of those tables in a linked file;
//! - [`server`]: what the tool and a server of runs say to each other;
//! - [`lowering`]: what the tool and the worker that lowers bitcode say to each other;
//! - [`flow`]: how control gets from branches to lines, as a symbolic flavour tells it;
//! - [`unseen`]: where uninstrumented code lies in a linked file;
//! - [`usage`]: the functions, files and variables that a run used;
//! - [`invocation`]: what the programs that a test command starts record about themselves;
//! - [`scenario`]: what a generated test and the tool say to each other;
//! - [`channel`]: the file through which records pass, safe against a process that dies at any point.
//!
//! Architecture invariant: no unsafe and no I/O here; `no_std` with `alloc`.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

pub mod calls;
pub mod channel;
pub mod details;
pub mod extension;
pub mod flow;
pub mod format;
pub mod invocation;
pub mod lowering;
pub mod measure;
pub mod object;
pub mod own_ids;
pub mod plan;
pub mod python;
pub mod record;
pub mod released;
pub mod residue;
pub mod scenario;
pub mod server;
pub mod sites;
pub mod trace;
pub mod unseen;
pub mod usage;
pub mod weak;
pub mod worker;

/// Version of the layouts by which tool and runtime talk; parts that disagree refuse to work together by name. What the
/// compiled code of a program holds has [`object::VERSION`]. Raise it once per release in which plans, records or the runtime's
/// schedules change; [`released`] says which changes are allowed.
pub const VERSION: u32 = 27;
