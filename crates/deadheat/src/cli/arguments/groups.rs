//! The groups of options that several commands share.

use crate::cli::duration;
use clap::Args;
use deadheat_campaign::report::Format;
use deadheat_campaign::{Effort, MemoryModel};
use std::path::PathBuf;
use std::time::Duration;

/// What an incomplete hunt means for the exit status.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct Completeness {
    /// Exit with status 3 if nothing was found and the hunt is incomplete
    #[arg(long)]
    pub require_complete: bool,
    /// Exit with status 3 if nothing was found and not every execution was tried. It implies --effort exhaustive, within the usual budget
    #[arg(long)]
    pub require_exhaustive: bool,
}

impl Completeness {
    /// Whether an incomplete hunt fails. One that is required to be exhaustive is incomplete otherwise.
    pub fn is_required(self) -> bool {
        self.require_complete || self.require_exhaustive
    }
}

/// Further conditions under which a run counts as failing.
#[derive(Debug, Args)]
pub struct Oracles {
    /// Count a run as failing if its standard output or exit status differs from the first baseline run's
    #[arg(long, value_name = "same", value_parser = ["same"], help_heading = "Failures")]
    pub expect_output: Option<String>,
    /// Count a run as failing if this shell command fails. It gets the run's output on standard input, and its exit
    /// status in DEADHEAT_STATUS
    #[arg(long, value_name = "CMD", help_heading = "Failures")]
    pub check: Option<String>,
}

/// Many inputs.
#[derive(Debug, Args)]
pub struct Many {
    /// Use many inputs: a list of command lines, a directory of files (for @@ or standard input), a store, ctest:DIR (this
    /// program's tests in a build directory), or cargo (a Rust test program's tests). Detection uses only as many inputs
    /// and functions as it needs to cover all pairs of concurrent functions
    #[arg(long, value_name = "FILE", help_heading = "Many inputs")]
    pub inputs: Option<PathBuf>,
    /// With --inputs: run detection with every input and in all functions
    #[arg(long, requires = "inputs", conflicts_with_all = ["leave_out", "pairs_only"], help_heading = "Many inputs")]
    pub no_select: bool,
    #[command(flatten)]
    pub measuring: Measuring,
}

/// Which functions are measured.
#[derive(Debug, Args)]
pub struct Measuring {
    /// With --inputs: read the program's bitcode to skip functions that need no measuring
    #[arg(long, requires = "inputs", help_heading = "Many inputs")]
    pub leave_out: bool,
    /// With --leave-out: do not assume that every loop runs at least once
    #[arg(long, requires = "leave_out", help_heading = "Many inputs")]
    pub no_loop_assumption: bool,
    /// With --inputs: choose by concurrent function pairs alone; code that only the other inputs reach is not
    /// checked
    #[arg(long, requires = "inputs", help_heading = "Many inputs")]
    pub pairs_only: bool,
}

/// How inputs are searched for.
#[derive(Debug, Args)]
pub struct Searching {
    /// generational (the most promising inputs first) or depth-first (every path once)
    #[arg(long, value_name = "ORDER", default_value = "generational", value_parser = parse_search_order, help_heading = "Exploring inputs")]
    pub search: deadheat_campaign::explore::Order,
    /// Skip branch flips that other paths make redundant: off, branch (may miss races) or race-safe
    #[arg(long, value_name = "MODE", default_value = "off", value_parser = parse_prune_mode, help_heading = "Exploring inputs")]
    pub prune: deadheat_campaign::explore::Prune,
    /// Maximum number of inputs to generate
    #[arg(long = "max-inputs", alias = "most-inputs", value_name = "N", value_parser = clap::value_parser!(u64).range(1..), help_heading = "Exploring inputs")]
    pub most_inputs: Option<u64>,
    /// Get inputs from the solver only, without random mutation
    #[arg(long, help_heading = "Exploring inputs")]
    pub no_mutation: bool,
    /// Do not vary these parts of the input: any of arguments,environment,stdin,files,connections,random,time
    #[arg(long, value_name = "KINDS", help_heading = "Exploring inputs")]
    pub fixed: Option<deadheat_campaign::explore::Fixed>,
    /// Maximum number of flips towards one branch edge
    #[arg(long = "max-flips", alias = "per-side", value_name = "N", default_value_t = 40, value_parser = clap::value_parser!(u32).range(1..), help_heading = "Exploring inputs")]
    pub per_side: u32,
    /// Start from scratch instead of continuing a stored exploration
    #[arg(long = "restart", alias = "anew", help_heading = "Exploring inputs")]
    pub anew: bool,
    /// Print the branch coverage of each source file
    #[arg(long, help_heading = "Exploring inputs")]
    pub coverage: bool,
    /// Write branch coverage in lcov's format
    #[arg(long, value_name = "FILE", help_heading = "Exploring inputs")]
    pub lcov: Option<PathBuf>,
    /// Write the generated inputs to this directory, each with a shell script that runs it natively
    #[arg(long, value_name = "DIR", help_heading = "Exploring inputs")]
    pub export: Option<PathBuf>,
    /// Bytes by which an argument, a variable or standard input may grow
    #[arg(long = "max-growth", alias = "room", value_name = "N", default_value_t = 12, value_parser = clap::value_parser!(u32).range(..4096), help_heading = "Exploring inputs")]
    pub room: u32,
}

fn parse_search_order(name: &str) -> Result<deadheat_campaign::explore::Order, String> {
    use deadheat_campaign::explore::Order;
    match name {
        "generational" => Ok(Order::Generational),
        "depth-first" => Ok(Order::DepthFirst),
        _ => Err("generational or depth-first".into()),
    }
}

fn parse_prune_mode(name: &str) -> Result<deadheat_campaign::explore::Prune, String> {
    use deadheat_campaign::explore::Prune;
    match name {
        "off" => Ok(Prune::Off),
        "branch" => Ok(Prune::Branch),
        "race-safe" => Ok(Prune::RaceSafe),
        _ => Err("off, branch or race-safe".into()),
    }
}

/// How the program is run.
#[derive(Debug, Args)]
pub struct Runs {
    /// How far to search: one detection run and its proofs (quick), every edge between threads (normal), also as many further
    /// runs as show something new (thorough), or every execution (exhaustive, which has no default budget). The default is normal, or thorough with a budget over a minute
    #[arg(long, value_name = "EFFORT", value_parser = effort_value_parser(), help_heading = "Search")]
    pub effort: Option<Effort>,
    /// Make exactly N runs per candidate and ignore the time, so the result is the same at any -j
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), help_heading = "Search")]
    pub runs: Option<u32>,
    /// Maximum number of runs per candidate; 20 by default, fewer if there are many candidates
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=100_000), conflicts_with = "runs", help_heading = "Search")]
    pub tries: Option<u32>,
    /// Maximum number of random schedules; by default they continue while they show new orders of events
    #[arg(
        long = "random-schedules",
        alias = "walks",
        value_name = "N",
        help_heading = "Search"
    )]
    pub walks: Option<u32>,
    /// Which old values atomic loads may read: none (sc), those of x86-64 (tso), or all that the language allows (c11)
    #[arg(long, value_name = "MODEL", default_value = "c11", value_parser = memory_model_value_parser(), help_heading = "Search")]
    pub memory_model: MemoryModel,
    /// Maximum number of spurious wake-ups, spurious failures and early timeouts in one execution of the exhaustive search.
    /// With 0, no run has a spurious wake-up
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(..=16), help_heading = "Search")]
    pub max_spurious: u32,
    /// Stop at the first proven finding. Unless --fail-on is harmful, a race is then not checked for failures
    #[arg(long)]
    pub fail_fast: bool,
    /// Number of parallel runs; one per core by default
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub jobs: Option<u32>,
    /// A suppression file in ThreadSanitizer's format. Matching findings are only counted
    #[arg(long, value_name = "FILE", help_heading = "Known findings")]
    pub suppressions: Option<PathBuf>,
    /// Accept the findings of an earlier report (--format json): only new ones are listed and fail, and fixed ones are named
    #[arg(long, value_name = "REPORT", help_heading = "Known findings")]
    pub baseline: Option<PathBuf>,
    /// Seed of the first random schedule
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = "Search")]
    pub seed: u64,
    /// Probability that a random schedule switches threads at a scheduling point, from 0 to 1
    #[arg(long, value_name = "P", default_value_t = 0.2, value_parser = parse_probability, help_heading = "Search")]
    pub switch: f64,
    /// Shell command that prepares each run
    #[arg(long, value_name = "CMD", help_heading = "Running the program")]
    pub setup: Option<String>,
    #[command(flatten)]
    pub serving: Serving,
    /// Run on the real file system. Exit statuses are then not attributed to schedules
    #[arg(long, help_heading = "Running the program")]
    pub no_isolation: bool,
    /// Wall-clock limit of a run; by default 60s for the first run (5m for a test), and derived from its time for later ones
    #[arg(long, value_name = "DURATION", allow_hyphen_values = true, value_parser = duration::parse, help_heading = "Running the program")]
    pub timeout: Option<Duration>,
    /// File for the program's standard input; deadheat's own standard input by default
    #[arg(long, value_name = "FILE", help_heading = "Running the program")]
    pub stdin: Option<PathBuf>,
    /// Use an input that --explore generated, such as i1a2b3c4d
    #[arg(
        long,
        value_name = "ID",
        conflicts_with = "stdin",
        help_heading = "Running the program"
    )]
    pub input: Option<String>,
    /// Write which lines ran beside another thread, and which locks and atomics were contended, in lcov's format
    #[arg(long, value_name = "FILE", help_heading = "Report")]
    pub concurrency_lcov: Option<PathBuf>,
    /// Measure which functions share state and never ran beside each other, in one further run of each test. The report lists them,
    /// and the store keeps them
    #[arg(long, help_heading = "Report")]
    pub concurrency_coverage: bool,
    /// Directory that keeps findings and schedules. By default it is .deadheat beside the program; for a suite it is in the
    /// project or the build directory
    #[arg(long, value_name = "DIR")]
    pub store: Option<PathBuf>,
    /// Directory that keeps searches for the next run, safe to save in CI; `coverage` in the store by default
    #[arg(long, value_name = "DIR", help_heading = "Search")]
    pub cache: Option<PathBuf>,
    /// Search from scratch: neither continue unfinished searches nor skip unchanged tests
    #[arg(long, help_heading = "Search")]
    pub no_reuse: bool,
    /// What the command line had, once a configuration file has added its defaults.
    #[arg(skip)]
    pub command_line: Option<deadheat_campaign::options::CommandLine>,
}

/// Programs that serve, and programs of several processes.
#[derive(Debug, Args)]
pub struct Serving {
    /// Shell command of a client. It starts when the program is ready; when it ends, the program gets SIGTERM
    #[arg(long, value_name = "CMD", help_heading = "Servers and child processes")]
    pub with: Option<String>,
    /// What shows that the program is ready: port:N (TCP or UDP), file:PATH, or line:TEXT in its output; any listening
    /// socket by default
    #[arg(
        long,
        value_name = "PORT|FILE|LINE",
        requires = "with",
        help_heading = "Servers and child processes"
    )]
    pub ready: Option<deadheat_campaign::confirm::Ready>,
    /// Do not control or check child processes
    #[arg(long, help_heading = "Servers and child processes")]
    pub no_follow: bool,
}

impl Serving {
    /// The client, if there is one.
    pub fn client(&self) -> Option<deadheat_campaign::confirm::Client> {
        let command = self.with.clone()?;
        let ready = self.ready.clone().unwrap_or_default();
        Some(deadheat_campaign::confirm::Client { command, ready })
    }
}

/// What is written where.
#[derive(Clone, Debug, Args)]
pub struct Output {
    /// human, json, brief (short JSON), sarif, junit, html, markdown or github (annotations)
    #[arg(long, value_name = "FORMAT", default_value = "human", value_hint = clap::ValueHint::Other)]
    pub format: Format,
    /// Write the report to a file
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Also write the report in another format, as in sarif:deadheat.sarif; may be repeated
    #[arg(long, value_name = "FORMAT:FILE", value_parser = parse_format_and_file, help_heading = "Report")]
    pub also: Vec<(Format, PathBuf)>,
    /// Also list the candidates that were not proven, and why
    #[arg(long, help_heading = "Report")]
    pub suspected: bool,
    /// Print full stacks, whole traces, statistics, and the counters of internal limits
    #[arg(short, long, help_heading = "Report")]
    pub verbose: bool,
    // Before `fail_on`, whose parsing removes it from the matches.
    #[command(flatten)]
    pub fail_on_source: FailOnOptionOrigin,
    /// The weakest verdict that gives exit status 1: suspected, timing, confident (a scan's default list), real or harmful
    #[arg(long, value_name = "VERDICT", default_value = "real", value_parser = parse_verdict_threshold, help_heading = "Report")]
    pub fail_on: deadheat_campaign::report::exit::Threshold,
    /// Exit with this status, not 1, if something was found (ThreadSanitizer's is 66)
    #[arg(long, value_name = "N", default_value_t = default_exit_code_for_findings(), help_heading = "Report")]
    pub exit_code: u8,
    /// Print no progress line, and do not announce the first proven bug
    #[arg(short, long, help_heading = "Report")]
    pub quiet: bool,
}

fn parse_format_and_file(text: &str) -> Result<(Format, PathBuf), String> {
    match text.split_once(':') {
        Some((format, file)) if !file.is_empty() => Ok((format.parse()?, file.into())),
        _ => Err("write a format and a file, as in sarif:deadheat.sarif".into()),
    }
}

impl Output {
    /// The files that reports are written to.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        self.output.iter().chain(self.also.iter().map(|(_, file)| file))
    }

    /// Whether some report has this format.
    pub fn has(&self, format: Format) -> bool {
        self.format == format || self.also.iter().any(|(other, _)| *other == format)
    }

    /// Applies the `fail-on` of a configuration file, unless the command line has `--fail-on`.
    pub fn fail_by_default_on(&mut self, configured: Option<deadheat_campaign::report::exit::Threshold>) {
        if let Some(threshold) = configured.filter(|_| !self.fail_on_source.is_command_line) {
            self.fail_on = threshold;
        }
    }
}

/// Where the value of `--fail-on` comes from. It has no option of its own.
#[derive(Clone, Copy, Debug)]
pub struct FailOnOptionOrigin {
    is_command_line: bool,
}

impl clap::FromArgMatches for FailOnOptionOrigin {
    fn from_arg_matches(matches: &clap::ArgMatches) -> Result<Self, clap::Error> {
        let is_command_line = matches.value_source("fail_on") == Some(clap::parser::ValueSource::CommandLine);
        Ok(FailOnOptionOrigin { is_command_line })
    }

    fn update_from_arg_matches(&mut self, matches: &clap::ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for FailOnOptionOrigin {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

fn default_exit_code_for_findings() -> u8 {
    let named = crate::cli::tsan_options::value("exitcode").and_then(|code| code.parse().ok());
    named.unwrap_or(deadheat_campaign::report::exit::FOUND)
}

fn parse_verdict_threshold(name: &str) -> Result<deadheat_campaign::report::exit::Threshold, String> {
    name.parse()
}

/// The values of `--effort`, which says how far to search, by their names on the command line.
pub const EFFORT_LEVELS_BY_NAME: [(&str, Effort); 4] = [
    ("quick", Effort::Quick),
    ("normal", Effort::Normal),
    ("thorough", Effort::Thorough),
    ("exhaustive", Effort::Exhaustive),
];

fn effort_value_parser() -> impl clap::builder::TypedValueParser<Value = Effort> {
    use clap::builder::TypedValueParser;
    let named = |given: String| {
        EFFORT_LEVELS_BY_NAME
            .into_iter()
            .find(|(name, _)| *name == given)
            .map_or(Effort::Normal, |(_, effort)| effort)
    };
    clap::builder::PossibleValuesParser::new(EFFORT_LEVELS_BY_NAME.map(|(name, _)| name)).map(named)
}

fn memory_model_value_parser() -> impl clap::builder::TypedValueParser<Value = MemoryModel> {
    use clap::builder::TypedValueParser;
    clap::builder::PossibleValuesParser::new(["sc", "tso", "c11"]).map(|name| match name.as_str() {
        "sc" => MemoryModel::Sc,
        "tso" => MemoryModel::Tso,
        _ => MemoryModel::C11,
    })
}

fn parse_probability(text: &str) -> Result<f64, String> {
    match text.parse() {
        Ok(p) if (0.0..=1.0).contains(&p) => Ok(p),
        _ => Err("write a number from 0 to 1".into()),
    }
}
