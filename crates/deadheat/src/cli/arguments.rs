//! The commands and their options.

pub mod groups;
pub mod help;
pub mod overview;
pub mod short_help;

use groups::{Completeness, Many, Measuring, Oracles, Output, Runs, Searching, Serving};

use super::duration;
use clap::Args;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `hunt`.
#[derive(Debug, Args)]
pub struct Hunt {
    /// Time limit, for example 30s or 5m
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse, default_value = "60s")]
    pub budget: Duration,
    /// Generate inputs by symbolic execution, and hunt with those that show new candidates
    #[arg(long, conflicts_with = "inputs")]
    pub explore: bool,
    /// Analyse the program's bitcode first, outside the budget, and try to prove those warnings too. With --explore, look
    /// for inputs that reach them
    #[arg(long)]
    pub scan: bool,
    #[command(flatten)]
    pub completeness: Completeness,
    #[command(flatten)]
    pub configured: super::config::Configured,
    #[command(flatten)]
    pub oracles: Oracles,
    #[command(flatten)]
    pub many: Many,
    #[command(flatten)]
    pub search: Searching,
    #[command(flatten)]
    pub runs: Runs,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub sharding: super::sharding::Sharding,
    /// The program and its arguments
    #[arg(required = true, trailing_var_arg = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

/// Arguments of `table`.
#[derive(Debug, Args)]
pub struct Table {
    /// Time limit for each program, for example 30s or 5m
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse, default_value = "60s")]
    pub budget: Duration,
    /// Native runs of each program, to see how often it fails without deadheat
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub plain: u32,
    /// human, json or markdown
    #[arg(long, value_name = "FORMAT", default_value = "human", value_parser = ["human", "json", "markdown"])]
    pub format: String,
    /// Write the table to a file
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Print no progress line
    #[arg(short, long)]
    pub quiet: bool,
    #[command(flatten)]
    pub completeness: Completeness,
    #[command(flatten)]
    pub runs: Runs,
    /// The list of programs
    #[arg(value_name = "LIST")]
    pub list: PathBuf,
}

/// Arguments of `explore`.
#[derive(Debug, Args)]
pub struct Explore {
    /// Time limit, for example 30s or 5m
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse, default_value = "60s")]
    pub budget: Duration,
    #[command(flatten)]
    pub search: Searching,
    #[command(flatten)]
    pub runs: Runs,
    #[command(flatten)]
    pub output: Output,
    /// The program and its arguments
    #[arg(required = true, trailing_var_arg = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

/// Arguments of `select`.
#[derive(Debug, Args)]
pub struct Select {
    /// Inputs: a list of command lines, a directory of files (for @@ or standard input), a store, ctest:DIR (a build
    /// directory's tests of this program), or cargo (a Rust test program's tests)
    #[arg(long, value_name = "FILE")]
    pub inputs: PathBuf,
    /// Also list the chosen functions, the skipped functions and all concurrent pairs
    #[arg(long)]
    pub all: bool,
    #[command(flatten)]
    pub measuring: Measuring,
    /// Compare with an earlier selection, written with --format json
    #[arg(long, value_name = "FILE")]
    pub against: Option<PathBuf>,
    /// human, json or html (a page with the growth curve)
    #[arg(long, value_name = "FORMAT", default_value = "human", value_parser = ["human", "json", "html"])]
    pub format: String,
    /// Write the result to a file
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Number of parallel runs; one per core by default
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub jobs: Option<u32>,
    /// Shell command that prepares each run
    #[arg(long, value_name = "CMD")]
    pub setup: Option<String>,
    #[command(flatten)]
    pub serving: Serving,
    /// Run on the real file system
    #[arg(long)]
    pub no_isolation: bool,
    /// Wall-clock limit of a run
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse)]
    pub timeout: Option<Duration>,
    /// Directory that keeps findings and schedules; .deadheat beside the program by default
    #[arg(long, value_name = "DIR")]
    pub store: Option<PathBuf>,
    /// Print no progress line
    #[arg(short, long)]
    pub quiet: bool,
    /// The program and the arguments that all inputs share
    #[arg(required = true, trailing_var_arg = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

/// Arguments of `detect`.
#[derive(Debug, Args)]
pub struct Detect {
    #[command(flatten)]
    pub many: Many,
    #[command(flatten)]
    pub runs: Runs,
    #[command(flatten)]
    pub output: Output,
    /// The program and its arguments
    #[arg(required = true, trailing_var_arg = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

/// Arguments of `confirm`.
#[derive(Debug, Args)]
pub struct Confirm {
    /// Ids of stored candidates, such as F3; all if none
    #[arg(value_name = "ID")]
    pub ids: Vec<String>,
    /// Time limit, for example 30s or 5m
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse, default_value = "60s")]
    pub budget: Duration,
    #[command(flatten)]
    pub runs: Runs,
    #[command(flatten)]
    pub output: Output,
    /// The program and its arguments, after `--`
    #[arg(required = true, last = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

/// Arguments of `replay`.
#[derive(Debug, Args)]
pub struct Replay {
    /// A finding's id, such as F3, a replay token, or a bundle file
    pub id: String,
    /// With a bundle: print what it would run, and run nothing
    #[arg(long, conflicts_with = "gdb")]
    pub dry_run: bool,
    /// Stop in gdb with both threads at the race, or at the call that misuses something (the program then works on your files, not on copies of them)
    #[arg(long)]
    pub gdb: bool,
    /// Use the run of this test. By default, it is the run that the report shows
    #[arg(long, value_name = "NAME")]
    pub test: Option<String>,
    /// Directory that keeps findings and schedules
    #[arg(long, value_name = "DIR")]
    pub store: Option<PathBuf>,
    /// Run on the real file system
    #[arg(long)]
    pub no_isolation: bool,
    /// Wall-clock limit of a run
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse)]
    pub timeout: Option<Duration>,
    /// With a token: the file for the program's standard input
    #[arg(long, value_name = "FILE")]
    pub stdin: Option<PathBuf>,
    /// With a token: the hunt's --setup command, if it had one
    #[arg(long, value_name = "CMD")]
    pub setup: Option<String>,
    #[command(flatten)]
    pub serving: Serving,
    /// With a token: the program and its arguments
    #[arg(last = true, value_name = "PROGRAM")]
    pub program: Vec<OsString>,
}

/// Arguments of `report`.
#[derive(Debug, Args)]
pub struct Report {
    /// Show only this finding, in full
    #[arg(value_name = "ID")]
    pub id: Option<String>,
    /// Directory that keeps findings and schedules; .deadheat by default, else that of the last `deadheat test`
    #[arg(long, value_name = "DIR", default_value_os_t = super::last_store::default(), hide_default_value = true)]
    pub store: PathBuf,
    /// Report on this program only, given by path or file name
    #[arg(long, value_name = "FILE")]
    pub program: Option<PathBuf>,
    /// One report of all tests and programs in the store, in any format
    #[arg(long, conflicts_with = "program")]
    pub all: bool,
    #[command(flatten)]
    pub output: Output,
}

/// Arguments of `scan`.
#[derive(Debug, Args)]
pub struct Scan {
    /// Programs, shared objects, archives, object and bitcode files, directories of these
    #[arg(value_name = "FILE")]
    pub inputs: Vec<PathBuf>,
    /// List all warnings, not only the confident ones
    #[arg(long)]
    pub all: bool,
    /// Use the findings of earlier hunts in this store to decide which warnings are confident
    #[arg(long, value_name = "STORE")]
    pub with_hunts: Option<PathBuf>,
    /// Exit with status 3 if nothing was found and some file could not be compiled or read
    #[arg(long)]
    pub require_complete: bool,
    /// Compile the files of this compilation database to bitcode, and analyse them
    #[arg(long, value_name = "FILE")]
    pub compile_commands: Vec<PathBuf>,
    /// Number of modules to read in parallel; one per core by default
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub jobs: Option<u32>,
    /// Directory of the module cache; .deadheat/modules by default
    #[arg(long, value_name = "DIR")]
    pub cache: Option<PathBuf>,
    /// Neither read nor write the cache
    #[arg(long)]
    pub no_cache: bool,
    /// Only print the intermediate representation
    #[arg(long)]
    pub print_ir: bool,
    /// Only print the sizes of the modules
    #[arg(long)]
    pub sizes: bool,
    /// A function that any thread may call at any time; NAME* matches a prefix
    #[arg(long, value_name = "FUNCTION")]
    pub entry: Vec<String>,
    /// A file with models of library functions, in addition to the built-in ones
    #[arg(long, value_name = "FILE")]
    pub models: Vec<PathBuf>,
    /// Assume that all threads run in parallel: ignore creation, joins and barriers
    #[arg(long)]
    pub always_parallel: bool,
    /// Apply the four heuristic filters of the RELAY analysis; they may drop real races
    #[arg(long)]
    pub relay_filters: bool,
    /// Maximum number of warnings per object; by default 24, and one per pair of functions
    #[arg(long, value_name = "N", value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(1..))]
    pub per_object: Option<usize>,
    /// List only the warnings that are not in this earlier report (--format json)
    #[arg(long, value_name = "FILE")]
    pub baseline: Option<PathBuf>,
    #[command(flatten)]
    pub output: Output,
    #[command(flatten)]
    pub sharding: super::sharding::Sharding,
    /// A file or directory that every shard scans together with its slice; may be repeated
    #[arg(long, value_name = "PATH", help_heading = super::sharding::HEADING)]
    pub core: Vec<PathBuf>,
    /// With --shard or --engine slurm: the directory that keeps the warnings for a merge
    #[arg(long, value_name = "DIR", help_heading = super::sharding::HEADING)]
    pub store: Option<PathBuf>,
}
