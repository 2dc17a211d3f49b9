//! The definition of deadheat's subcommands for clap.

use super::arguments::{Confirm, Detect, Explore, Hunt, Replay, Report, Scan, Select, Table, help};
use clap::{Parser, Subcommand};
use std::ffi::OsString;
use std::path::PathBuf;

/// Finds, proves, explains and replays concurrency bugs in C, C++ and Rust programs.
#[derive(Debug, Parser)]
#[command(name = "deadheat", version, after_help = help::TOP_LEVEL_HELP_EXAMPLES, max_term_width = 100)]
pub struct Deadheat {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Find, prove and report the concurrency bugs of one program
    #[command(after_help = help::HUNT_AFTER_HELP)]
    #[command(override_usage = "deadheat hunt [OPTIONS] -- PROGRAM [ARGS]...")]
    Hunt(Hunt),
    /// Find, prove and report the concurrency bugs in a project's tests
    #[command(after_help = super::test::TEST_AFTER_HELP)]
    Test(super::test::Test),
    /// Find out why a flaky test fails, and reproduce that
    #[command(after_help = super::test::flaky::HELP_EXAMPLES)]
    Flaky(super::test::flaky::Flaky),
    /// Hunt in one test for a harness: Bazel, Automake or nextest
    #[command(after_help = super::test::launch::HELP_EXAMPLES)]
    #[command(override_usage = "deadheat launch [OPTIONS] PROGRAM [ARGS]...")]
    Launch(super::test::launch::Launch),
    /// Generate inputs by symbolic execution, and list their races
    #[command(after_help = help::EXPLORE_AFTER_HELP)]
    #[command(override_usage = "deadheat explore [OPTIONS] -- PROGRAM [ARGS]...")]
    Explore(Explore),
    /// Choose few inputs that cover all pairs of concurrent functions
    #[command(after_help = help::SELECT_AFTER_HELP)]
    #[command(override_usage = "deadheat select [OPTIONS] -- PROGRAM [ARGS]...")]
    Select(Select),
    /// List the candidate races of one run, without proving them
    #[command(after_help = help::DETECT_AFTER_HELP)]
    #[command(override_usage = "deadheat detect [OPTIONS] -- PROGRAM [ARGS]...")]
    Detect(Detect),
    /// Try to prove the candidates that `detect` or `hunt` has stored
    #[command(after_help = help::CONFIRM_AFTER_HELP)]
    Confirm(Confirm),
    /// Repeat the run of a finding, with the same schedule
    #[command(after_help = help::REPLAY_AFTER_HELP)]
    Replay(Replay),
    /// Pack a finding for a replay on another machine
    #[command(after_help = super::bundle::BUNDLE_AFTER_HELP)]
    Bundle(super::bundle::Bundle),
    /// Check whether a fix has removed a finding
    #[command(after_help = super::verify::HELP_EXAMPLES)]
    Verify(super::verify::Verify),
    /// Print the findings of earlier hunts
    #[command(after_help = help::REPORT_AFTER_HELP)]
    Report(Report),
    /// Combine the stores of shards into one store and one report
    #[command(after_help = super::merge::MERGE_AFTER_HELP)]
    Merge(super::merge::Merge),
    /// Run one shard of `--engine slurm` on a node
    #[command(hide = true)]
    SlurmTask {
        /// The directory of the submitted command
        directory: PathBuf,
    },
    /// Hunt in a list of programs, and print a table of the results
    #[command(after_help = help::TABLE_AFTER_HELP)]
    Table(Table),
    /// Analyse a program's bitcode, without running it
    #[command(after_help = help::SCAN_AFTER_HELP)]
    Scan(Scan),
    /// Check this machine, and say how to get what is missing
    #[command(after_help = help::DOCTOR_AFTER_HELP)]
    Doctor,
    /// Print a completion script for a shell
    #[command(after_help = help::COMPLETIONS_AFTER_HELP)]
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write the man pages and completion scripts below a directory such as /usr/share
    #[command(hide = true)]
    WriteManual {
        /// The directory
        directory: PathBuf,
    },
    /// Compile C: takes clang's command line
    #[command(disable_help_flag = true)]
    Cc {
        /// Compiler arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Compile C++: takes clang++'s command line
    #[command(name = "c++", disable_help_flag = true)]
    Cxx {
        /// Compiler arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Compile Rust: takes rustc's command line
    #[command(disable_help_flag = true)]
    Rustc {
        /// Compiler arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Build, run, hunt and test with cargo; also `cargo deadheat`
    #[command(disable_help_flag = true)]
    Cargo {
        /// A command of cargo deadheat and its arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Run a build command with deadheat's compilers
    #[command(after_help = help::BUILD_AFTER_HELP)]
    #[command(override_usage = "deadheat build [--bitcode-only] -- COMMAND [ARGS]...")]
    Build {
        /// The build command
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
}
