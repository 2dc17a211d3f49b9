//! Notices: facts that limit a result or help to read it. JSON has each as a sentence.

mod generated;
mod inputs;
mod runs;
mod sanitizer;
mod shards;
mod store;
mod suites;

pub use generated::GeneratedTestNotice;
pub use inputs::{AimedWarnings, InputsNotice, Loss};
pub use runs::{OddRun, Oddity};
pub use sanitizer::SanitizerNotice;
pub use shards::{ShardMismatch, ShardNotice, Work};
pub use store::StoreNotice;
pub use suites::SuiteNotice;

use crate::as_text::json_as_text;
use crate::finding::{Frame, FreedBlock, Misuse, Place, Waiting, own};
use crate::words::{self, count, failure};
use deadheat_model::Harm;
use std::fmt;
use std::time::Duration;

/// The sentence that tells the user which features are lost in code that has ThreadSanitizer's instrumentation instead of deadheat's.
pub const SANITIZER_LOSSES: &str = "In that code, weak memory orders and races in string functions are missed, a race is proven only \
                                    if both threads can be paused at it, and `scan` and `explore` do not work";

/// The prefix that marks an entry in the list of uninstrumented files as code written in assembly.
pub const ASSEMBLY_IN: &str = "assembly in ";

/// The maximum number of files or inputs that one notice names.
const MAX_NAMES_PER_NOTICE: usize = 4;

/// A note in a report that limits the result or helps to read it.
#[derive(Clone, Debug, PartialEq)]
pub enum Notice {
    /// A notice about the runs under the default schedule, or about the native run.
    Baseline(DefaultScheduleNotice),
    /// A notice about something that race detection could not see or did not do.
    Limit(Limit),
    /// A notice about a list of inputs, or about the exploration that generates inputs.
    Inputs(InputsNotice),
    /// A notice about shards (parts of a job that run separately) and the merging of their results.
    Shard(ShardNotice),
    /// A notice about a ThreadSanitizer configuration.
    Sanitizer(SanitizerNotice),
    /// A notice about the store (the directory of saved results) and the results in it.
    Store(StoreNotice),
    /// A notice about the tests of a suite and their harness.
    Suite(SuiteNotice),
    /// A notice about a generated test.
    Generated(GeneratedTestNotice),
    /// A run that showed a possible bug, such as a failure, which did not become a finding.
    Run(Box<OddRun>),
    /// An option that was given has no effect.
    UnusedOption {
        /// The name of the option that has no effect, with its dashes.
        option: String,
        /// The command or other option because of which the option has no effect.
        with: String,
    },
    /// The program reads random numbers, and deadheat gave it the same ones in every run.
    FixedRandomness,
    /// The program has no debug information.
    NoDebugInformation,
    /// `deadheat confirm` found no stored race candidates for this program and input.
    NoStoredCandidates,
    /// The budget ran out while failing runs were being minimised, so traces may be missing or longer than needed.
    MinimisationCut,
    /// This many proven races were not run in both orders, because runs are long.
    FailuresNotSought(usize),
    /// The pairs of accesses that are ordered only by passing data between threads (hand-offs) were listed for the beginning of the runs
    /// only.
    HandOffsSampled,
    /// `verify` did not reproduce a finding of an earlier build, and neither did this hunt.
    Fixed {
        /// The id of the finding that appears to be fixed.
        id: String,
        /// A one-line description of the finding that appears to be fixed.
        summary: String,
        /// The number of runs in which `deadheat verify` tried to reproduce the finding.
        runs: u64,
    },
    /// No run of `verify` executed the statements of the race.
    StatementsNotReached,
    /// A call that is legal but often a mistake.
    Hazard(Box<Misuse>),
    /// This many stored findings fail only under `--check` or `--expect-output`, which this hunt does not use.
    StoredOracleFindings(usize),
    /// How many of the static analysis's warnings (`--scan`) were proven, tried or not reached by runs.
    StaticWarnings(StaticWarningOutcomes),
    /// What one line of the suppression file matched.
    Suppressed {
        /// The text of the suppression rule, with its location in the suppression file.
        rule: String,
        /// The number of distinct findings that the rule suppressed.
        findings: usize,
    },
    /// The program is a Python interpreter, and these are its instrumented extension modules.
    PythonExtensions(Vec<String>),
    /// The test cases of this command could not be listed.
    TestsNotListed(String),
    /// Meson could not be asked for the private test data of a build directory.
    MesonDataUnread,
    /// This pattern of the configuration file matches no test.
    UnusedPattern(String),
    /// This executable has changed since its results were stored.
    Outdated(String),
    /// A test passes only without isolation, so it ran on the real file system and network.
    RunsUnisolated,
    /// This line of a suppression file, given with its location, matched nothing.
    UnusedSuppression(String),
    /// The number of further lines of suppression files that matched nothing and are not listed.
    MoreUnusedSuppressions(usize),
    /// Why the program's `__tsan_default_suppressions` is not applied.
    DefaultSuppressionsUnusable(String),
    /// A run changed this file, which is not isolated, so other runs see the change. Only the first such file is named.
    SharedFile(String),
    /// This uninstrumented child process seems to have changed files that later runs start from.
    HelperChangesFiles(String),
    /// Where the threads of the first run that the time limit stopped were last seen.
    StoppedRun(Vec<Waiting>),
    /// The count of something that an analysis skipped or merged at one of its limits, as a sentence.
    Counter(String),
    /// The exhaustive search has ended because a thread called this function, of which the search has no model.
    UnlistedCall(String),
    /// A run made in place (in a reused process that restores its memory between runs) differed from the same run in a fresh process.
    InPlaceDiffered {
        /// The program's name and arguments.
        command: String,
        /// The name of the part of the two runs' records that differs.
        part: &'static str,
    },
    /// Some runs made in place (in a reused process that restores its memory) differed from the same runs in fresh processes, but did not
    /// differ when they were repeated in place.
    InPlaceDisturbed {
        /// The number of runs in a reused process that differed from a fresh process.
        runs: u64,
    },
    /// A message from another component (the runtime, the store, the static analysis), or one read from JSON.
    Text(String),
}

/// A notice about what the runs under the default schedule and the native run showed.
#[derive(Clone, Debug, PartialEq)]
pub enum DefaultScheduleNotice {
    /// Some runs under the default schedule were stopped by the time limit.
    Stopped {
        /// The number of runs under the default schedule that the time limit stopped.
        stopped: usize,
        /// The total number of runs under the default schedule.
        all: usize,
        /// The duration of the longest run under the default schedule that ended by itself.
        longest: Duration,
    },
    /// The program does not end by itself.
    Bounded {
        /// The number of scheduling points after which the run under the default schedule was ended.
        steps: u64,
    },
    /// The program never started a second thread.
    SingleThreaded,
    /// The runs under the default schedule exit with a status other than 0.
    ExitStatus {
        /// The exit status of the runs under the default schedule.
        status: i32,
        /// The last line of the error output.
        last_line: Option<String>,
    },
    /// Some of the runs under the default schedule fail in this way.
    SomeFail(Harm),
    /// All runs under the default schedule fail, and no other schedule passed.
    AllFail {
        /// How the runs under the default schedule fail.
        harm: Harm,
        /// The number of runs that were made under other schedules, none of which passed.
        other_runs: u32,
        /// Whether the native run fails in the same way.
        natively: bool,
    },
    /// All runs under the default schedule fail, but another schedule passes.
    OtherSchedulePasses {
        /// How the runs under the default schedule fail.
        harm: Harm,
        /// The token with which `deadheat replay` repeats the run that passes.
        token: String,
        /// The program's command line.
        command: String,
    },
    /// The native run failed in this way, or did not end.
    NativeRunFails(Option<Harm>),
    /// Identical runs under the default schedule had different thread interleavings, so something outside the program affects them.
    NotRepeatable,
    /// Under the default schedule, this many child processes die of a signal.
    ChildrenDie(usize),
    /// Runs under the default schedule end differently when freed blocks are overwritten, so the program reads freed or uninitialised
    /// memory.
    DependsOnFreedMemory,
    /// The program uses a freed block even under the default schedule.
    FreedUse(Box<FreedBlock>),
}

/// Something that detection could not see or did not do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Linked files that are not instrumented.
    UninstrumentedFiles(Vec<String>),
    /// This executable or library has no list of the files that were linked into it, so it may hold uninstrumented code.
    LinkedFilesUnknown(String),
    /// Loaded libraries that are not instrumented.
    UninstrumentedLibraries(Vec<String>),
    /// An instrumented library that the runtime cannot use.
    UnusableLibrary {
        /// The path of the instrumented library that the runtime cannot use.
        library: String,
        /// The runtime's reason why it cannot use the library.
        why: String,
    },
    /// A second run of detection ended differently from the first, so its list of pairs may be incomplete.
    DetectionNotRepeated,
    /// This program ran without deadheat's control.
    UncontrolledProgram(String),
    /// A run that was stopped had seen two threads access the same memory without a common lock, and no time was left to find the
    /// statements.
    ConflictsNotExamined,
    /// An observed race is in a library that the test command has deleted or rebuilt.
    ObservedLibraryGone,
    /// Some code is instrumented for ThreadSanitizer.
    SanitizerCode,
    /// A call that the scheduler does not model.
    NotModelled {
        /// The name of the function that the scheduler does not model.
        call: String,
        /// The largest number of calls of the function in one run.
        count: u64,
    },
    /// Calls of this function do not reach deadheat's runtime, so the scheduler does not see them.
    NotIntercepted(String),
    /// Repeated runs with the same schedule may differ, for this reason.
    NotReplayable(String),
    /// An internal table of the runtime was full, so entries were dropped.
    Capacity {
        /// A description of the entries that the full table holds.
        what: String,
        /// The largest number of entries that were dropped in one run.
        dropped: u64,
    },
    /// The runtime could not patch an instrumented statement (a site) to enable race detection there.
    SiteNotPatched {
        /// The number of the executable or shared library that contains the statement.
        module: u16,
        /// The index of the statement in its module's table of instrumented statements.
        site: u32,
    },
    /// Annotations in the program exempted this many accesses of one run from race detection.
    Exempted(u64),
    /// This many accesses of one run went to addresses without shadow memory, so races on them are not detected.
    NoShadow(u64),
    /// This many event records of one run were lost, because they did not fit in its record file.
    RecordsLost(u64),
    /// The file in which a run records its events was damaged in this way.
    RecordsDamaged(String),
    /// This many predicted deadlocks were not tried.
    DeadlocksNotTried(usize),
    /// This many occurrences of misused synchronisation objects were dropped at an internal limit.
    MisusesDropped(u64),
}

/// How many warnings of the static analysis ended in each outcome when the program was run. Each warning is counted once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StaticWarningOutcomes {
    /// The number of static warnings that dynamic race detection predicted too.
    pub predicted: usize,
    /// The number of static warnings that runs proved, although dynamic race detection did not predict them.
    pub proven: usize,
    /// The number of static warnings whose statements were reached and tried in runs, but not proven to race.
    pub tried: usize,
    /// The number of static warnings whose statements no run executed.
    pub unreached: usize,
    /// The number of static warnings that were not tried because no time was left.
    pub untried: usize,
    /// The number of static warnings with a statement that is not instrumented.
    pub uninstrumented: usize,
}

impl From<DefaultScheduleNotice> for Notice {
    fn from(notice: DefaultScheduleNotice) -> Notice {
        Notice::Baseline(notice)
    }
}

impl From<Limit> for Notice {
    fn from(limit: Limit) -> Notice {
        Notice::Limit(limit)
    }
}

json_as_text!(Notice, Notice::from_text);

/// How the text of a [`Notice::Counter`] begins.
const INTERNAL_LIMIT_PREFIX: &str = "internal limit: ";

impl Notice {
    fn from_text(text: String) -> Notice {
        match text.strip_prefix(INTERNAL_LIMIT_PREFIX) {
            Some(counter) => Notice::Counter(counter.into()),
            None if text == Limit::SanitizerCode.to_string() => Limit::SanitizerCode.into(),
            None => Notice::Text(text),
        }
    }

    /// Whether the notice says that some code has ThreadSanitizer's instrumentation instead of deadheat's, so that fewer bugs can be found
    /// in it.
    pub fn is_weaker_mode(&self) -> bool {
        *self == Notice::Limit(Limit::SanitizerCode)
    }

    fn is_internal_limit_count(&self) -> bool {
        match self {
            Notice::Limit(limit) => limit.is_internal_limit_count(),
            Notice::Inputs(notice) => notice.is_internal_limit_counter(),
            notice => matches!(notice, Notice::Counter(_)),
        }
    }
}

impl Limit {
    fn is_internal_limit_count(&self) -> bool {
        use Limit::*;
        matches!(
            self,
            Capacity { .. } | SiteNotPatched { .. } | RecordsLost(_) | MisusesDropped(_)
        )
    }
}

/// The texts of the notices to print. Without `verbose`, one line replaces all the notices that count what was dropped at internal limits.
pub(crate) fn texts_to_print(notices: &[Notice], verbose: bool) -> Vec<String> {
    let shown = notices
        .iter()
        .filter(|notice| verbose || !notice.is_internal_limit_count());
    /// A replay token with more bytes than this would fill the screen, so it is printed only with `--verbose`.
    const MAX_PRINTED_TOKEN_BYTES: usize = 400;
    let text = |notice: &Notice| match notice {
        Notice::Baseline(DefaultScheduleNotice::OtherSchedulePasses { harm, token, .. })
            if token.len() > MAX_PRINTED_TOKEN_BYTES && !verbose =>
        {
            format!(
                "the program fails under the default schedule ({}), but a run under another schedule passes; --verbose gives its replay command",
                failure(harm)
            )
        }
        Notice::Run(run) if run.token.len() > MAX_PRINTED_TOKEN_BYTES && !verbose => {
            format!("{}; --verbose gives its replay command", run.oddity)
        }
        _ => notice.to_string(),
    };
    let mut notes: Vec<String> = shown.map(text).collect();
    if notes.len() < notices.len() {
        let limits = count((notices.len() - notes.len()) as u64, "internal limit");
        notes.push(format!(
            "deadheat reached {limits}, so it may have missed bugs; --verbose gives the counts"
        ));
    }
    notes
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Baseline(notice) => notice.fmt(f),
            Notice::Limit(limit) => limit.fmt(f),
            Notice::Inputs(notice) => notice.fmt(f),
            Notice::UnusedOption { option, with } => write!(f, "{option} has no effect with {with}"),
            Notice::NoDebugInformation => {
                f.write_str("the program has no debug information, so stacks and variables have no names; build it with -g, and do not strip it")
            }
            Notice::InPlaceDiffered { command, part } => write!(
                f,
                "a run of `{command}` in place differed from the same run in a fresh process (in `{part}`), so the work is repeated with a process for each run; DEADHEAT_SWITCHING=kernel does that from the start"
            ),
            Notice::InPlaceDisturbed { runs } => write!(
                f,
                "{runs} of the sampled runs in place differed from a fresh process, whose result was used; the difference did not recur, but runs outside the sample may have differed too; DEADHEAT_SWITCHING=kernel gives each run a process"
            ),
            Notice::NoStoredCandidates => {
                f.write_str("no candidates are stored for this program and input; run `deadheat detect` first")
            }
            Notice::MinimisationCut => f.write_str(
                "time ran out during minimisation, so traces may be missing or longer than needed; raise --budget",
            ),
            Notice::FailuresNotSought(races) => write!(
                f,
                "proven races that were not run in both orders to look for a failure, because the runs are long: \
                 {races}; a budget over a minute runs all of them"
            ),
            Notice::FixedRandomness => f.write_str(
                "the program reads random numbers, which were the same in every run; `deadheat flaky` varies them",
            ),
            Notice::HandOffsSampled => f.write_str(
                "pairs that a hand-off orders are listed for the beginning of the runs only; `deadheat detect` lists \
                 all. The search for races covered the whole runs",
            ),
            Notice::Fixed { id, summary, runs } => write!(
                f,
                "{id} is fixed: neither this hunt nor the {} of `deadheat verify` reproduced it. It was: {summary}",
                count(*runs, "run")
            ),
            Notice::StatementsNotReached => f.write_str(
                "no directed run executed the statements of the race; check that the input still reaches them",
            ),
            Notice::Hazard(misuse) => {
                write!(f, "a thread {}", misuse.what)?;
                match own(&misuse.stack).or(own(&misuse.taken)) {
                    Some(frame) => write!(f, ": {} at {}", words::short(&frame.function), frame.place()),
                    None => Ok(()),
                }
            }
            Notice::StoredOracleFindings(findings) => write!(
                f,
                "findings of earlier hunts ({findings}) fail only under `--check` or `--expect-output`, which this hunt \
                 does not use; `deadheat report` lists them"
            ),
            Notice::StaticWarnings(w) => write!(
                f,
                "static analysis: {}; {} also predicted by runs, {} more proven; {} tried and not proven, {} not reached \
                 with this input, {} not tried, {} not instrumented",
                count(
                    (w.predicted + w.proven + w.tried + w.unreached + w.untried + w.uninstrumented) as u64,
                    "warning"
                ),
                w.predicted,
                w.proven,
                w.tried,
                w.unreached,
                w.untried,
                w.uninstrumented
            ),
            Notice::Suppressed { rule, findings } => write!(f, "suppressed by {rule}: {findings}"),
            Notice::PythonExtensions(modules) => write!(
                f,
                "races are detected in {}. The interpreter is modelled, and a race is proven only by pausing both threads at it",
                crate::text::abbreviated_list(modules)
            ),
            Notice::TestsNotListed(test) => write!(
                f,
                "`{test}` is checked as a whole: its test cases cannot be listed, or not selected with its arguments"
            ),
            Notice::MesonDataUnread => f.write_str(
                "`should_fail` is ignored, because the `meson` that configured the build directory cannot be run; install it, or configure the directory again",
            ),
            Notice::UnusedPattern(pattern) => write!(f, "`{pattern}` in the configuration file matches no test; correct or remove it"),
            Notice::Outdated(file) => write!(f, "{file} has changed since these results were stored; test it again"),
            Notice::RunsUnisolated => f.write_str(
                "the test reaches its fixture only without isolation, so it ran on the real file system and network; \
                 replay it with --no-isolation",
            ),
            Notice::UnusedSuppression(rule) => write!(f, "unused suppression {rule}: it matched nothing in this run"),
            Notice::MoreUnusedSuppressions(more) => {
                write!(f, "{} not listed", count(*more as u64, "further unused suppression"))
            }
            Notice::DefaultSuppressionsUnusable(why) => {
                write!(
                    f,
                    "the program's own suppressions are not applied ({why}); put them in a file for --suppressions"
                )
            }
            Notice::StoppedRun(threads) => {
                let describe = |waiting: &Waiting| {
                    let at = own(&waiting.stack).map(|frame| format!(" at {}", frame.place()));
                    let (thread, wants) = (waiting.thread.label(), &waiting.wants);
                    format!("{thread} waited for {wants}{}", at.unwrap_or_default())
                };
                let threads: Vec<String> = threads.iter().map(describe).collect();
                write!(
                    f,
                    "in the first run that the time limit stopped, {}",
                    threads.join("; ")
                )
            }
            Notice::SharedFile(file) => write!(
                f,
                "the program uses `{}`, which is not isolated: changes to it stay, and runs are made one at a time; \
                 --setup can reset it",
                file.escape_debug()
            ),
            Notice::HelperChangesFiles(program) => write!(
                f,
                "the first run started `{}`, which is not instrumented and seems to change files that runs share, so later \
                 runs may skip what the first one did; --setup can reset the files",
                program.escape_debug()
            ),
            Notice::Shard(notice) => notice.fmt(f),
            Notice::Sanitizer(notice) => notice.fmt(f),
            Notice::Store(notice) => notice.fmt(f),
            Notice::Suite(notice) => notice.fmt(f),
            Notice::Run(notice) => notice.fmt(f),
            Notice::Generated(notice) => notice.fmt(f),
            Notice::Counter(text) => write!(f, "{INTERNAL_LIMIT_PREFIX}{text}"),
            Notice::UnlistedCall(name) => write!(f, "the exhaustive search has no model of `{name}`, which a thread calls while others exist"),
            Notice::Text(text) => f.write_str(text),
        }
    }
}

impl fmt::Display for DefaultScheduleNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NOT_CAUSED_BY_SCHEDULE_TEXT: &str = "this is not attributed to a schedule";
        match self {
            Self::Stopped { stopped, all, .. } if stopped == all => f.write_str(
                "no run under the default schedule ended, so only the beginning of a few runs was checked; give the program arguments with \
                 which it ends, or raise --timeout and --budget",
            ),
            Self::Stopped { stopped, all, longest } => write!(
                f,
                "{stopped} of {all} runs under the default schedule were stopped by the time limit and are ignored (the others took at \
                 most {longest:.1?}); the machine may be busy, or the program may sleep or sometimes hang. --timeout raises the limit"
            ),
            Self::Bounded { steps } => write!(
                f,
                "the program does not end by itself; its runs are ended after about {}, or when all threads are idle",
                count(*steps, "scheduling point")
            ),
            Self::SingleThreaded => f.write_str(
                "the program never had more than one thread; give arguments that make the program start threads",
            ),
            Self::ExitStatus { status, last_line } => {
                write!(f, "under the default schedule, the program exits with status {status}")?;
                match last_line {
                    Some(line) => write!(f, "; the last line of its error output: {line}"),
                    None => Ok(()),
                }
            }
            Self::SomeFail(harm) => write!(
                f,
                "the program already fails under the default schedule ({}); {NOT_CAUSED_BY_SCHEDULE_TEXT}",
                failure(harm)
            ),
            Self::AllFail {
                harm,
                other_runs,
                natively,
            } => {
                write!(f, "the program already fails under the default schedule ({})", failure(harm))?;
                if *other_runs > 0 {
                    write!(f, ", and none of {other_runs} runs under other schedules passed")?;
                }
                let so = if *natively {
                    "it fails in the same way without deadheat, so fix that first"
                } else {
                    NOT_CAUSED_BY_SCHEDULE_TEXT
                };
                write!(f, "; {so}")
            }
            Self::OtherSchedulePasses { harm, token, command } => write!(
                f,
                "the program fails under the default schedule ({}), but a run under another schedule passes: deadheat replay {token} -- {command}",
                failure(harm)
            ),
            Self::NativeRunFails(harm) => {
                let how = harm
                    .as_ref()
                    .map_or("did not end".into(), |harm| format!("failed ({})", failure(harm)));
                write!(
                    f,
                    "the native run {how}, so the program also fails without deadheat, at least sometimes"
                )
            }
            Self::NotRepeatable => {
                f.write_str("identical runs had different schedules, so something outside the program affects them and fewer bugs can be proven; use --setup to reset the files or services that it uses")
            }
            Self::ChildrenDie(1) => write!(f, "under the default schedule a child process dies of a signal; {NOT_CAUSED_BY_SCHEDULE_TEXT}"),
            Self::ChildrenDie(n) => write!(
                f,
                "under the default schedule {n} child processes die of a signal; {NOT_CAUSED_BY_SCHEDULE_TEXT}"
            ),
            Self::DependsOnFreedMemory => f.write_str(
                "runs end differently when freed blocks are overwritten, so the program reads freed or \
                 uninitialised memory; freed blocks are left as they are",
            ),
            Self::FreedUse(block) => {
                let at = |place: &Place| own(&place.stack).map_or_else(|| "an unknown place".into(), Frame::place);
                let (thread, does, used) = (block.used.thread.label(), &block.does, at(&block.used));
                write!(
                    f,
                    "this happens under the default schedule too, so it is not attributed to a schedule: {thread} {does} at {used}"
                )?;
                match &block.freed {
                    Some(freed) => write!(f, ", freed at {}", at(freed)),
                    None => Ok(()),
                }
            }
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_internal_limit_count() {
            f.write_str(INTERNAL_LIMIT_PREFIX)?;
        }
        match self {
            Limit::UninstrumentedFiles(files) => {
                let (named, more) = files.split_at(files.len().min(MAX_NAMES_PER_NOTICE));
                write!(f, "uninstrumented code ({}", named.join(", "))?;
                if !more.is_empty() {
                    write!(f, ", and {} more", more.len())?;
                }
                f.write_str("): races inside it are not detected")?;
                match files.iter().all(|file| file.starts_with(ASSEMBLY_IN)) {
                    true => Ok(()),
                    false => f.write_str("; rebuild it with `deadheat build`"),
                }
            }
            Limit::LinkedFilesUnknown(file) => write!(
                f,
                "{file} has no list of its linked files, so it may hold uninstrumented code, and a race is proven only \
                 when both threads were paused at the accesses; link it with `deadheat cc` or `deadheat c++`, and keep its sections"
            ),
            Limit::UninstrumentedLibraries(libraries) => write!(
                f,
                "uninstrumented libraries ({}): races inside them are not detected; to check them, rebuild them with `deadheat build`",
                libraries.join(", ")
            ),
            Limit::UnusableLibrary { library, why } => write!(f, "races inside {library} are not detected: {why}"),
            Limit::SanitizerCode => write!(f, "some code has ThreadSanitizer's instrumentation, and not deadheat's. {SANITIZER_LOSSES}"),
            Limit::NotModelled { call, count } => write!(
                f,
                "`{call}` is not modelled (called {count} times): schedules around it are not controlled, so bugs that depend on it may be missed"
            ),
            Limit::NotIntercepted(call) => write!(f, "`{call}` does not reach deadheat's runtime, so the scheduler does not see it; check for another definition of it in the program or in LD_PRELOAD"),
            Limit::NotReplayable(reason) => write!(f, "runs may not repeat: {reason}"),
            Limit::Capacity { what, dropped } => write!(f, "{what}: {dropped} dropped"),
            Limit::SiteNotPatched { module, site } => {
                write!(
                    f,
                    "detection could not be enabled at a statement (module {module}, site {site})"
                )
            }
            Limit::Exempted(accesses) => write!(
                f,
                "annotations in the program exempt accesses ({accesses} in one run); their races are not reported"
            ),
            Limit::NoShadow(accesses) => write!(
                f,
                "races on memory at unusual addresses are not detected ({accesses} accesses in one run)"
            ),
            Limit::RecordsLost(records) => write!(f, "{records} records of one run did not fit in its record file"),
            Limit::RecordsDamaged(damage) => write!(f, "the records of a run were cut short ({damage}), so bugs in it may have been missed; check the free space with `deadheat doctor`"),
            Limit::DeadlocksNotTried(cycles) => {
                write!(f, "{cycles} predicted deadlocks were not tried, because there are too many; use a smaller input")
            }
            Limit::DetectionNotRepeated => f.write_str(
                "a run of detection ended differently when it was repeated, so races in it may have been missed; check what outside the program affects its runs",
            ),
            Limit::UncontrolledProgram(program) => write!(
                f,
                "the program runs `{}` outside deadheat's control, so bugs in it are not found; build it with deadheat, and \
                 do not clear DEADHEAT_PLAN and DEADHEAT_RECORD from its environment",
                program.escape_debug()
            ),
            Limit::ObservedLibraryGone => f.write_str(
                "a race was observed in a library that the command has since deleted or rebuilt, so it cannot be shown; \
                 let the command keep the library",
            ),
            Limit::ConflictsNotExamined => f.write_str(
                "a stopped run saw two threads access the same memory without a common lock, and no time was left to \
                 examine that; raise --budget",
            ),
            Limit::MisusesDropped(dropped) => {
                write!(f, "misuses of synchronisation: {dropped} dropped")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_replay_token_is_printed_only_on_request() {
        let note = |length: usize, verbose: bool| {
            let run = OddRun {
                oddity: Oddity::Output("the output differs".into()),
                token: "x".repeat(length),
                command: "./test".into(),
            };
            texts_to_print(&[Notice::Run(run.into())], verbose).concat()
        };
        assert!(note(5000, false).ends_with("the output differs; --verbose gives its replay command"));
        assert!(note(5000, true).len() > 5000 && note(3, false).ends_with("deadheat replay xxx -- ./test"));
    }
}
