//! Verification of a fix: a hunt in the rebuilt program, with the input of a stored finding and aimed at that finding.
//!
//! The finding's own runs come first: its schedule, and directed runs at the statements of a race in the new build. Without
//! them there is no answer. A schedule carries over only roughly, and a wrong fix often only moves a bug, so a whole hunt follows. A
//! failure that nothing predicts gets the full search whatever a run costs, with further seeds until the runs are several
//! times as many as found it.

use crate::options::{Extent, HuntError, Options};
use crate::program::input::{Input, hash_file};
use crate::program::site_index::SiteIndex;
use crate::program::statement::Statement;
use crate::session::Session;
use crate::store::replay::pair_shown;
use crate::store::{Execution, Store, StoreError, Subject, Verified};
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::{Baseline, Outcome, Program, Stage, StageOptions, replay};
use deadheat_model::{AccessKind, FindingKind, HarmKind, SiteKind, Verdict};
use deadheat_planner::Scope;
use deadheat_report::finding::Access;
use deadheat_report::names;
use deadheat_report::verification::{Answer, Verification, needs_failure_search};
use deadheat_report::{Finding, Notice, Remaining, Trouble, cause};
use deadheat_wire::record::Module;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Instant;

/// A failure gets this many times the runs that the old build had, in at most [`MAX_ROUNDS`] hunts.
const RUN_FACTOR: u64 = 3;
const MAX_ROUNDS: u64 = 8;
/// The own runs of a race may be this many times as long as its proof, or as a run that counts as long.
const STEP_FACTOR: u64 = 4;
/// The maximum number of a bug's racing pairs that are looked up.
const MAX_PAIRS: usize = 8;

/// Why a finding could not be verified.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The hunt did not start.
    #[error(transparent)]
    Hunt(#[from] HuntError),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The result cannot be stored.
    #[error("the result cannot be stored: {0}")]
    Save(std::io::Error),
    /// The hunt failed without showing the finding.
    #[error("{0}")]
    Trouble(Trouble),
    /// The search was interrupted.
    #[error("interrupted before the search was finished")]
    Interrupted,
    /// The finding is a run that an oracle rejected.
    #[error("{0} is a run that --check or --expect-output rejected; give `verify` the same option")]
    NoOracle(String),
}

impl VerifyError {
    fn is_lack_of_time(&self) -> bool {
        matches!(
            self,
            VerifyError::Hunt(HuntError::Spent)
                | VerifyError::Trouble(Trouble::BudgetBeforeDetection | Trouble::NoDetectionRunEnded { .. })
        )
    }
}

/// A stored finding to verify.
#[derive(Debug)]
pub struct Target {
    /// The entries of the bug, with the one that the user named first.
    entries: Vec<Finding>,
    /// The other real findings of that build and input.
    unrelated: Vec<Finding>,
    input: Input,
    execution: Option<Execution>,
    /// The runs that hunts made in that build.
    runs: u64,
    /// Whether one of them is known to have passed.
    had_passing_run: bool,
    /// Whether that build is known to end by itself.
    had_ending_run: bool,
}

impl Target {
    /// The real finding with this id, in the latest build that showed it. A wrong fix can leave a plain crash under the same id.
    /// That says less about the bug, so with the same input, the build that was verified before takes its place.
    pub fn load(store: &Store, id: &str) -> Result<Option<Target>, StoreError> {
        let mut verified = store.verified().into_iter();
        let verified = verified.find(|verified| verified.entries[0].id.eq_ignore_ascii_case(id));
        // A verification replaces the notes of the hunt if only a library was rebuilt.
        let had_passed_before = verified.as_ref().is_some_and(|verified| verified.had_passing_run);
        let had_ended_before = verified.as_ref().is_some_and(|verified| verified.had_ending_run);
        let latest = store.shown(id, None)?.zip(store.execution(id, None)?);
        let build = verified
            .as_ref()
            .zip(latest)
            .and_then(|(verified, (finding, execution))| {
                let has_become_crash =
                    finding.kind == FindingKind::Crash && verified.entries[0].kind != FindingKind::Crash;
                verified
                    .old_program
                    .filter(|_| has_become_crash && execution.input == verified.input.1)
            });
        let execution = store.execution(id, build)?;
        let (mut entries, (program, input)) = match (&execution, store.shown(id, build)?) {
            (Some(execution), Some(finding)) => (vec![finding], (execution.program, execution.input)),
            _ => match verified {
                Some(verified) => (verified.entries, verified.input),
                None => return Ok(None),
            },
        };
        let mut stored = store.findings(program, input)?;
        stored.retain(|finding| finding.verdict > Verdict::Suspected);
        cause::assign(&mut stored);
        if let Some(named) = stored.iter().position(|finding| finding.id == entries[0].id) {
            entries = vec![stored.remove(named)];
            let cause = entries[0].cause.clone();
            entries.extend(stored.extract_if(.., |finding| finding.cause == cause));
        }
        let (runs, _) = store.spent(program, input)?;
        let stats = store.notes(Subject::Hunt(program, input))?.stats;
        let has_passed = stats.schedules > 0 && !stats.remaining.contains(&Remaining::NoPassingRun);
        let has_ended = has_passed && !stats.remaining.contains(&Remaining::BoundedRuns);
        Ok(store.input(program, input)?.map(|input| Target {
            entries,
            unrelated: stored,
            input,
            execution,
            runs,
            had_passing_run: had_passed_before || has_passed,
            had_ending_run: had_ended_before || has_ended,
        }))
    }

    /// The executable that showed it.
    pub fn file(&self) -> &Path {
        Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(
            &self.input.file,
        ))
    }

    /// Whether the recorded run still shows the finding. With an unchanged executable, the fix may be in a library.
    fn still_repeats(&self, program: &Program, options: &Options) -> bool {
        let is_same_file = hash_file(&program.file).ok() == Some(self.input.program);
        let Some(execution) = self.execution.as_ref().filter(|_| is_same_file) else {
            return false;
        };
        let options = StageOptions {
            oracle: Default::default(),
            ..options.stage(StageOptions::default().limit)
        };
        let run = Stage::new(program.clone(), options)
            .ok()
            .and_then(|stage| stage.executor().repeat(&execution.plan).ok());
        let (Some(run), finding) = (run, &self.entries[0]) else {
            return false;
        };
        let kind = |harm: &deadheat_model::Harm| harm.kind;
        let shows = match &finding.misuse {
            Some(misuse) => run.records.misuses.iter().any(|seen| seen.kind == misuse.kind),
            None if finding.accesses.is_empty() => {
                Outcome::of(&run).as_harm().as_ref().map(kind) == finding.harm.as_ref().map(kind)
            }
            None => pair_shown(execution, &run) || !run.records.unordered.is_empty(),
        };
        shows && (finding.varies || run.records.schedule_hash() == Some(execution.schedule_hash))
    }

    /// For a race, the scheduling points after which its own runs end: well after those of its proof. After a fix, directed
    /// runs pause threads in vain, and all of a stress test could take hours.
    fn bound(&self) -> Option<u64> {
        let switches = self.execution.iter().flat_map(|execution| &execution.switches);
        let steps = switches.map(|switch| switch.step).fold(Scope::LONG_STEPS, u64::max);
        (self.entries[0].accesses.len() == 2).then_some(steps.saturating_mul(STEP_FACTOR))
    }

    /// The bug's races, moved to their statements in the new build, as candidates for directed runs.
    fn aims(&self, program: &Program) -> Vec<Finding> {
        let races = self
            .entries
            .iter()
            .filter(|entry| entry.accesses.len() == 2)
            .take(MAX_PAIRS);
        let frames = races
            .clone()
            .flat_map(|race| &race.accesses)
            .filter_map(|access| access.stack.first());
        let libraries = frames
            .map(|frame| frame.module.clone())
            .filter(|path| path.as_bytes() != self.input.file);
        let files: BTreeSet<String> = libraries.chain([program.file.display().to_string()]).collect();
        let module = |path| Module {
            path,
            bias: 0,
            sites: 0,
            calls: false,
        };
        let modules: Vec<Module> = files.into_iter().map(module).collect();
        let sites = std::cell::LazyCell::new(|| SiteIndex::read(&modules));
        let aim = |race: &Finding| {
            Some(Finding {
                accesses: race
                    .accesses
                    .iter()
                    .map(|access| moved(access, &sites))
                    .collect::<Option<_>>()?,
                verdict: Verdict::Suspected,
                evidence: None,
                harm: None,
                replay: None,
                ..race.clone()
            })
        };
        races.filter_map(aim).collect()
    }
}

/// An access at its statement in the new build: of the same kind and in the same function, and as near as possible.
fn moved(access: &Access, sites: &SiteIndex) -> Option<Access> {
    let name = |file: &str| Path::new(file).file_name().map(std::ffi::OsStr::to_owned);
    let has_kind = |kind: SiteKind| match access.kind {
        AccessKind::Free => kind == SiteKind::Free,
        AccessKind::Read => !kind.writes() || kind == SiteKind::ReadWrite,
        AccessKind::Write | AccessKind::ReadWrite => kind.writes() && kind != SiteKind::Free,
    };
    // Stored names are demangled, or not if an earlier version stored them.
    let function = names::demangled(&access.function);
    let is_in_function = |new: &Statement| {
        let rest = function.strip_prefix(&*names::demangled(&new.function));
        rest.is_some_and(|rest| !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_'))
    };
    let fits = |new: &&Statement| {
        new.line > 0
            && has_kind(new.kind)
            && new.kind.is_atomic() == access.atomic
            && name(&new.file) == name(&access.file)
            && is_in_function(new)
    };
    let distance = |new: &&Statement| (new.column != access.column, new.line.abs_diff(access.line));
    let new = sites.all().filter(fits).min_by_key(distance)?;
    Some(Access {
        file: new.file.clone(),
        directory: new.directory.clone(),
        line: new.line,
        column: new.column,
        ..access.clone()
    })
}

/// Looks for a stored finding in `file`, or in the file at its recorded path. `options` must name the store.
pub fn verify(target: &Target, file: Option<&Path>, options: &Options) -> Result<Verification, VerifyError> {
    let (begun, finding) = (Instant::now(), &target.entries[0]);
    let by_failure_only = target.entries.iter().all(needs_failure_search);
    let by_oracle = finding.harm.as_ref().is_some_and(|harm| harm.kind == HarmKind::Check);
    if by_failure_only && by_oracle && options.oracle.is_empty() && target.input.rejecting_rules().is_none() {
        return Err(VerifyError::NoOracle(finding.id.clone()));
    }
    let mut program = target.input.program();
    let found = Program::find(file.unwrap_or(&program.file).as_os_str(), Vec::new()).map_err(HuntError::from)?;
    program.file = found.file;
    if !program.directory.is_dir() {
        program.directory = found.directory;
    }
    program.check().map_err(HuntError::from)?;
    let options = Options {
        setup: target.input.setup.clone(),
        client: target.input.client.clone(),
        follow: target.input.follow,
        // A number of tries lifts the limits that the price of a run sets.
        tries: options
            .tries
            .or((by_failure_only && options.runs.is_none()).then(|| Rules::new(options.seed).tries)),
        announce: false,
        first_scenario: finding
            .scenario
            .as_ref()
            .and(target.execution.as_ref())
            .map(|execution| execution.plan.values.clone()),
        ..options.clone()
    };
    if target.still_repeats(&program, &options) {
        return Ok(Verification::unchanged(finding, target.runs));
    }

    let input = options.input(&program).map_err(HuntError::from)?;
    let mut verified = Verified {
        entries: target.entries.clone(),
        input: (input.program, input.hash()),
        fixed_after: None,
        is_reported: false,
        had_passing_run: target.had_passing_run,
        had_ending_run: target.had_ending_run,
        old_program: Some(target.input.program),
    };
    let record = |verified: &Verified, stale: &[&str]| {
        let store = Store::open(&options.store_directory(&program))?;
        store.save_input(&input)?;
        store.save_verified(verified).map_err(VerifyError::Save)?;
        Ok::<_, VerifyError>(store.forget(&input, stale)?)
    };
    // If only a library was rebuilt, the hunt would take the old finding from the store.
    let stale = target.entries.iter().filter(|_| input.program == target.input.program);
    let old: Vec<&str> = stale.map(|entry| entry.fingerprint.as_str()).collect();
    record(&verified, &old)?;

    let time_left = || options.budget.map(|budget| budget.saturating_sub(begun.elapsed()));
    let own = own_runs(target, &program, &options)?;
    let whole = Options {
        budget: time_left(),
        ..options.clone()
    };
    let mut result = match (round(target, &program, &whole), own) {
        (Ok(mut result), Some(own)) => {
            result.stats.runs += own.stats.runs;
            result.notices.extend(
                own.notices
                    .into_iter()
                    .filter(|notice| *notice == Notice::StatementsNotReached),
            );
            if own.answer == Answer::Unknown && result.answer == Answer::NotReproduced {
                (result.answer, result.complete) = (Answer::Unknown, false);
            }
            result
        }
        (Ok(result), None)
            if result.answer == Answer::NotReproduced && result.stats.scenarios.is_none_or(|all| all.tried == 0) =>
        {
            Verification::unknown(finding, target.runs)
        }
        (Err(error), own) if error.is_lack_of_time() => {
            // Runs that were bounded need the hunt's detection for the rest of the program.
            let suffices = |own: &Verification| own.answer != Answer::NotReproduced || target.bound().is_none();
            own.filter(suffices)
                .unwrap_or_else(|| Verification::unknown(finding, target.runs))
        }
        (result, _) => result?,
    };
    for number in 1..MAX_ROUNDS {
        let left = time_left();
        let has_time = options.runs.is_none() && left.is_some_and(|left| left.as_secs_f64() > result.stats.seconds);
        let wants_more = by_failure_only && result.stats.runs < RUN_FACTOR * target.runs;
        if !(wants_more && has_time && result.complete && result.answer == Answer::NotReproduced) {
            break;
        }
        let options = Options {
            seed: options.seed.wrapping_add(number << 32),
            budget: left,
            ..options.clone()
        };
        let next = round(target, &program, &options)?;
        let runs = result.stats.runs + next.stats.runs;
        if next.answer != Answer::NotReproduced || next.hidden_by.is_some() {
            result = next;
        }
        result.stats.runs = runs;
    }
    verified.fixed_after = (result.complete && result.answer == Answer::NotReproduced).then_some(result.stats.runs);
    record(&verified, &[])?;
    Ok(result)
}

/// Makes the finding's own runs. The answer is unknown unless all are finished. None for a finding of a generated test,
/// whose scenario is the first of the hunt.
fn own_runs(target: &Target, program: &Program, options: &Options) -> Result<Option<Verification>, VerifyError> {
    if options.first_scenario.is_some() {
        return Ok(None);
    }
    let schedule = |execution: &Execution| match execution.switches.is_empty() {
        true => execution.plan.clone(),
        false => replay::schedule_plan(&execution.plan, &execution.switches),
    };
    let options = Options {
        extent: Extent::Confirm(Vec::new()),
        warnings: target.aims(program).into(),
        first_schedule: Some(target.execution.as_ref().map_or_else(Baseline::plan, schedule)),
        ..options.clone()
    };
    if let Some(max_directed_steps) = target.bound() {
        let bounded = Options {
            max_directed_steps,
            ..options.clone()
        };
        // Statements that come later than the bound get whole runs.
        let own = finished_round(target, program, &bounded)?;
        if !own.notices.contains(&Notice::StatementsNotReached) {
            return Ok(Some(own));
        }
    }
    finished_round(target, program, &options).map(Some)
}

/// Makes one hunt. Unless it shows the finding, the answer is unknown if any run was stopped.
fn finished_round(target: &Target, program: &Program, options: &Options) -> Result<Verification, VerifyError> {
    let is_finished = |own: &Verification| own.stats.stopped.is_none() && own.stats.inconclusive == 0;
    Ok(match round(target, program, options) {
        Ok(own) if is_finished(&own) || own.answer != Answer::NotReproduced => own,
        Err(error) if !error.is_lack_of_time() => return Err(error),
        _ => Verification::unknown(&target.entries[0], target.runs),
    })
}

/// Makes one hunt, and compares its findings with the target.
fn round(target: &Target, program: &Program, options: &Options) -> Result<Verification, VerifyError> {
    let mut hunt = Session::start(options).run_one(program.clone())?;
    hunt.report.notices.retain_mut(|notice| match notice {
        Notice::StaticWarnings(aimed) if aimed.unreached > 0 && aimed.tried + aimed.predicted + aimed.proven == 0 => {
            *notice = Notice::StatementsNotReached;
            true
        }
        Notice::StaticWarnings(_) | Notice::Fixed { .. } => false,
        _ => true,
    });
    let mut result = Verification::of(&target.entries, &target.unrelated, target.runs, hunt.report);
    if target.had_passing_run {
        result.require_passing_run();
    }
    if target.had_ending_run {
        result.require_end();
    }
    match hunt.trouble {
        _ if result.answer != Answer::NotReproduced => Ok(result),
        Some(trouble) => Err(VerifyError::Trouble(trouble)),
        None if hunt.interrupted => Err(VerifyError::Interrupted),
        None => Ok(result),
    }
}
