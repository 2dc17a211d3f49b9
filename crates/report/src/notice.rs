//! Notices: facts that limit a result or help to read it. JSON has each as a sentence.

mod generated;
mod inputs;
mod runs;
mod sanitizer;
mod shards;
mod store;
mod suites;

pub use generated::GeneratedNotice;
pub use inputs::{AimedWarnings, InputsNotice, Loss};
pub use runs::{OddRun, Oddity};
pub use sanitizer::SanitizerNotice;
pub use shards::{Mismatch, ShardNotice, Work};
pub use store::StoreNotice;
pub use suites::SuiteNotice;

use crate::as_text::json_as_text;
use crate::finding::{Frame, FreedBlock, Misuse, Place, Waiting, own};
use crate::words::{self, count, failure};
use deadheat_model::Harm;
use std::fmt;
use std::time::Duration;

/// What a user loses if code calls the ThreadSanitizer interface.
pub const SANITIZER_LOSSES: &str = "In that code, weak memory orders and races in string functions are missed, a race is proven only \
                                    if both threads can be paused at it, and `scan` and `explore` do not work";

/// The start of the name of a file whose uninstrumented code is written in assembly.
pub const ASSEMBLY_IN: &str = "assembly in ";

/// Files or inputs that one notice names.
const MAX_NAMES: usize = 4;

/// A notice in a report.
#[derive(Clone, Debug, PartialEq)]
pub enum Notice {
    /// About the baseline runs.
    Baseline(BaselineNotice),
    /// About what detection could not see.
    Limit(Limit),
    /// About a list of inputs or an exploration.
    Inputs(InputsNotice),
    /// About shards and their merge.
    Shard(ShardNotice),
    /// About a ThreadSanitizer configuration.
    Sanitizer(SanitizerNotice),
    /// About the store and the results in it.
    Store(StoreNotice),
    /// About the tests of a suite and their harness.
    Suite(SuiteNotice),
    /// About a generated test.
    Generated(GeneratedNotice),
    /// A run that showed something, and is no finding.
    Run(Box<OddRun>),
    /// An option that was given has no effect.
    UnusedOption {
        /// Its name, with dashes.
        option: String,
        /// The command or option that makes it so.
        with: String,
    },
    /// The program reads random numbers.
    FixedRandomness,
    /// The program has no debug information.
    NoDebugInformation,
    /// `confirm` found nothing to confirm.
    NoStoredCandidates,
    /// The budget ended during minimisation.
    MinimisationCut,
    /// This many proven races were not run in both orders, because runs are long.
    FailuresNotSought(usize),
    /// The pairs that hand-offs order were listed for the beginning of the runs only.
    HandOffsSampled,
    /// `verify` did not reproduce a finding of an earlier build, and neither did this hunt.
    Fixed {
        /// Its id.
        id: String,
        /// The finding in one line.
        summary: String,
        /// The runs of the verification.
        runs: u64,
    },
    /// No run of `verify` executed the statements of the race.
    StatementsNotReached,
    /// A call that is legal but often a mistake.
    Hazard(Box<Misuse>),
    /// Stored findings that fail only by an oracle that this hunt does not have.
    StoredOracleFindings(usize),
    /// What became of the warnings of `--scan`.
    StaticWarnings(StaticWarnings),
    /// What one line of the suppression file matched.
    Suppressed {
        /// The line and its place.
        rule: String,
        /// Distinct findings.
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
    /// A test passes only without isolation.
    RunsUnisolated,
    /// A line of a suppression file, with its place, that matched nothing.
    UnusedSuppression(String),
    /// Further such lines, which are only counted.
    MoreUnusedSuppressions(usize),
    /// Why the program's `__tsan_default_suppressions` is not applied.
    DefaultSuppressionsUnusable(String),
    /// The first file that a run changed for other runs too.
    SharedFile(String),
    /// This child process without control seems to have changed files that later runs start from.
    HelperChangesFiles(String),
    /// Where the threads of the first run that the time limit stopped were last seen.
    StoppedRun(Vec<Waiting>),
    /// The count of something that an analysis skipped or merged at one of its limits, as a sentence.
    Counter(String),
    /// The exhaustive search has ended at a call of this function.
    UnlistedCall(String),
    /// A run in place has differed from its repetition.
    InPlaceDiffered {
        /// The program's name and arguments.
        command: String,
        /// The part of the records that differs.
        part: &'static str,
    },
    /// Runs in place differed from the same runs in fresh processes, but their repetitions in place did not.
    InPlaceDisturbed {
        /// Their number.
        runs: u64,
    },
    /// A message from another component (the runtime, the store, the static analysis), or one read from JSON.
    Text(String),
}

/// What the baseline runs and the native run showed.
#[derive(Clone, Debug, PartialEq)]
pub enum BaselineNotice {
    /// Some were stopped by the time limit.
    Stopped {
        /// How many.
        stopped: usize,
        /// Out of how many.
        all: usize,
        /// Duration of the longest one that ended.
        longest: Duration,
    },
    /// The program does not end by itself.
    Bounded {
        /// The scheduling points after which the baseline run was ended.
        steps: u64,
    },
    /// No thread was started.
    SingleThreaded,
    /// They exit with a status other than 0.
    ExitStatus {
        /// The status.
        status: i32,
        /// The last line of the error output.
        last_line: Option<String>,
    },
    /// Some of them fail.
    SomeFail(Harm),
    /// All of them fail, and no other schedule passed.
    AllFail {
        /// The failure.
        harm: Harm,
        /// Runs under other schedules.
        other_runs: u32,
        /// Whether the native run fails in the same way.
        natively: bool,
    },
    /// All of them fail, and another schedule passes.
    OtherSchedulePasses {
        /// The failure.
        harm: Harm,
        /// Replay token of the run that passes.
        token: String,
        /// The program's command line.
        command: String,
    },
    /// The native run failed in this way, or did not end.
    NativeRunFails(Option<Harm>),
    /// They had different schedules.
    NotRepeatable,
    /// This many child processes die of a signal.
    ChildrenDie(usize),
    /// They end differently when freed blocks are overwritten.
    DependsOnFreedMemory,
    /// They use a freed block.
    FreedUse(Box<FreedBlock>),
}

/// Something that detection could not see or did not do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Linked files that are not instrumented.
    UninstrumentedFiles(Vec<String>),
    /// A file that has no list of what was linked into it.
    LinkedFilesUnknown(String),
    /// Loaded libraries that are not instrumented.
    UninstrumentedLibraries(Vec<String>),
    /// An instrumented library that the runtime cannot use.
    UnusableLibrary {
        /// Its path.
        library: String,
        /// The runtime's reason.
        why: String,
    },
    /// A second run of detection ended differently from the first, so its list of pairs may be incomplete.
    DetectionNotRepeated,
    /// This program ran without deadheat's control.
    UncontrolledProgram(String),
    /// A stopped run flagged memory, and no time was left to find the statements.
    ConflictsNotExamined,
    /// An observed race is in a library that the test command has deleted or rebuilt.
    ObservedLibraryGone,
    /// Some code is instrumented for ThreadSanitizer.
    SanitizerCode,
    /// A call that the scheduler does not model.
    NotModelled {
        /// Its name.
        call: String,
        /// Maximum calls in one run.
        count: u64,
    },
    /// A call that bypasses the runtime.
    NotIntercepted(String),
    /// Runs may differ, for this reason.
    NotReplayable(String),
    /// A table was full.
    Capacity {
        /// What it holds.
        what: String,
        /// Maximum entries dropped in one run.
        dropped: u64,
    },
    /// A site could not be enabled.
    SiteNotPatched {
        /// Number of its module.
        module: u16,
        /// Its index there.
        site: u32,
    },
    /// Annotations exempted this many accesses in one run.
    Exempted(u64),
    /// This many accesses of one run had no shadow memory.
    NoShadow(u64),
    /// This many records of one run were lost.
    RecordsLost(u64),
    /// A record file was damaged in this way.
    RecordsDamaged(String),
    /// This many predicted deadlocks were not tried.
    DeadlocksNotTried(usize),
    /// This many sightings of misuses were dropped.
    MisusesDropped(u64),
}

/// What became of the warnings of the static analysis; each is counted once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StaticWarnings {
    /// Detection predicted them too.
    pub predicted: usize,
    /// Proven, though detection did not predict them.
    pub proven: usize,
    /// Reached and tried, not proven.
    pub tried: usize,
    /// No run executed their statements.
    pub unreached: usize,
    /// No time was left for them.
    pub untried: usize,
    /// One of their statements is not instrumented.
    pub uninstrumented: usize,
}

impl From<BaselineNotice> for Notice {
    fn from(notice: BaselineNotice) -> Notice {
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
const COUNTER: &str = "internal limit: ";

impl Notice {
    fn from_text(text: String) -> Notice {
        match text.strip_prefix(COUNTER) {
            Some(counter) => Notice::Counter(counter.into()),
            None if text == Limit::SanitizerCode.to_string() => Limit::SanitizerCode.into(),
            None => Notice::Text(text),
        }
    }

    /// Whether the notice says that code has ThreadSanitizer's instrumentation in place of the pass.
    pub fn is_weaker_mode(&self) -> bool {
        *self == Notice::Limit(Limit::SanitizerCode)
    }

    fn is_counter(&self) -> bool {
        match self {
            Notice::Limit(limit) => limit.is_counter(),
            Notice::Inputs(notice) => notice.is_counter(),
            notice => matches!(notice, Notice::Counter(_)),
        }
    }
}

impl Limit {
    fn is_counter(&self) -> bool {
        use Limit::*;
        matches!(
            self,
            Capacity { .. } | SiteNotPatched { .. } | RecordsLost(_) | MisusesDropped(_)
        )
    }
}

/// The notes to print. Without `verbose`, one note stands for all counters of internal limits.
pub(crate) fn for_terminal(notices: &[Notice], verbose: bool) -> Vec<String> {
    let shown = notices.iter().filter(|notice| verbose || !notice.is_counter());
    /// A longer replay token would fill the screen.
    const MAX_TOKEN: usize = 400;
    let text = |notice: &Notice| match notice {
        Notice::Baseline(BaselineNotice::OtherSchedulePasses { harm, token, .. })
            if token.len() > MAX_TOKEN && !verbose =>
        {
            format!(
                "the program fails under the default schedule ({}), but a run under another schedule passes; --verbose gives its replay command",
                failure(harm)
            )
        }
        Notice::Run(run) if run.token.len() > MAX_TOKEN && !verbose => {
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
                crate::text::listed(modules)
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
            Notice::Counter(text) => write!(f, "{COUNTER}{text}"),
            Notice::UnlistedCall(name) => write!(f, "the exhaustive search has no model of `{name}`, which a thread calls while others exist"),
            Notice::Text(text) => f.write_str(text),
        }
    }
}

impl fmt::Display for BaselineNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const NOT_ATTRIBUTED: &str = "this is not attributed to a schedule";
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
                "the program already fails under the default schedule ({}); {NOT_ATTRIBUTED}",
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
                    NOT_ATTRIBUTED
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
            Self::ChildrenDie(1) => write!(f, "under the default schedule a child process dies of a signal; {NOT_ATTRIBUTED}"),
            Self::ChildrenDie(n) => write!(
                f,
                "under the default schedule {n} child processes die of a signal; {NOT_ATTRIBUTED}"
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
        if self.is_counter() {
            f.write_str(COUNTER)?;
        }
        match self {
            Limit::UninstrumentedFiles(files) => {
                let (named, more) = files.split_at(files.len().min(MAX_NAMES));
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
            for_terminal(&[Notice::Run(run.into())], verbose).concat()
        };
        assert!(note(5000, false).ends_with("the output differs; --verbose gives its replay command"));
        assert!(note(5000, true).len() > 5000 && note(3, false).ends_with("deadheat replay xxx -- ./test"));
    }
}
