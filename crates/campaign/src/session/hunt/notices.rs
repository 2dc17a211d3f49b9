//! Builds a hunt's notices: what it could not observe or skipped, and anything unusual in the baseline (default-schedule) runs.

use super::claim::{BugProofState, DismissalReason, SeenSymptom};
use super::hunter::HuntState;
use super::side_effects::{child_leaking_state, file_leaking_state};
use crate::findings::describe::Names;
use crate::predict::limits::Limits;
use crate::program::context::Context;
use crate::program::exemptions;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::limits::MAX_LISTED_FAILING_RUNS;
use deadheat_confirm::log::Example;
use deadheat_confirm::sign::Sign;
use deadheat_confirm::{Baseline, End, Outcome, Output, freed_use, oracle};
use deadheat_report::notice::{DefaultScheduleNotice, Limit, Notice, OddRun, Oddity};
use deadheat_wire::plan::Plan;
use std::collections::BTreeSet;

/// The maximum number of notices about uses of freed memory in the runs under the default schedule.
const MAX_FREED_USE_NOTICES: usize = 8;

/// Adds the notices about the runs under the default schedule and about the limits of the search.
pub(super) fn add_limit_notices(hunter: &mut HuntState<'_>) {
    hunter.phase.limits.add_uncontrolled(&hunter.runner.baseline.run);
    let (runner, phase) = (&hunter.runner, &hunter.phase);
    let mut notices = baseline_notices(&runner.baseline, runner.has_baseline(), &phase.limits);
    notices.extend(phase.limits.told());
    notices.extend(child_leaking_state(hunter).map(Notice::HelperChangesFiles));
    let foreign = BTreeSet::from_iter(phase.sites.foreign().map(String::from));
    notices.extend((!foreign.is_empty()).then(|| Limit::UninstrumentedFiles(Vec::from_iter(foreign)).into()));
    if phase.sites.has_calls() {
        notices.push(Limit::SanitizerCode.into());
    } else if let Some(file) = phase.sites.unlisted().next() {
        notices.push(Limit::LinkedFilesUnknown(file.into()).into());
    }
    notices.extend(phase.sampled.then_some(Notice::HandOffsSampled));
    let races = hunter.ledger.races.iter().map(|claim| &claim.about);
    let unexplained = races.filter(|race| {
        race.case.settled == Some(Settled::Proven) && !hunter.proofs.is_explained_elsewhere(&race.candidate)
    });
    if let count @ 1.. = unexplained.count() {
        notices.push(Notice::FailuresNotSought(count));
    }
    if runner.stage.program.is_python() {
        use Limit::{LinkedFilesUnknown, UninstrumentedFiles, UninstrumentedLibraries};
        let is_usual = |limit: &Limit| {
            matches!(
                limit,
                UninstrumentedLibraries(_) | UninstrumentedFiles(_) | LinkedFilesUnknown(_)
            )
        };
        notices.retain(|notice| {
            *notice != Notice::FixedRandomness && !matches!(notice, Notice::Limit(limit) if is_usual(limit))
        });
        let modules = runner.baseline.run.records.modules.iter().skip(1);
        let names = modules.filter_map(|module| module.path.rsplit('/').next());
        notices.push(Notice::PythonExtensions(names.map(String::from).collect()));
    }
    // Whether the native run fails is luck, and says nothing new beside a proven failure.
    if hunter.ledger.has_proven_failure() {
        notices.retain(|notice| !matches!(notice, Notice::Baseline(DefaultScheduleNotice::NativeRunFails(_))));
    }
    notices.extend(exemptions::exempt_functions_notice(
        &runner.baseline.run.records.modules,
    ));
    notices.extend((hunter.ledger.dropped.0 > 0).then(|| Limit::MisusesDropped(hunter.ledger.dropped.0).into()));
    let mut names = Names::new(&phase.sites);
    let uses = hunter
        .ledger
        .signs
        .iter()
        .filter_map(|claim| freed_use_notice(&mut names, &claim.about));
    notices.extend(uses.take(MAX_FREED_USE_NOTICES));
    notices.extend(file_leaking_state(hunter).map(|file| Notice::SharedFile(file.into())));
    hunter.notes.extend(notices);
}

fn freed_use_notice(names: &mut Names<'_>, seen: &SeenSymptom) -> Option<Notice> {
    let records = &seen.example_run()?.run.records;
    let used = records.baseline_uses.iter().find(|used| {
        let (kind, place) = freed_use::key(used, records);
        seen.sighting.sign.is_same_symptom(&Sign::BaselineUse(kind, place))
    })?;
    let block = names.of(&Context::of(records, used.process)).freed_use(used);
    Some(DefaultScheduleNotice::FreedUse(block.into()).into())
}

/// Builds the notices about the default-schedule runs. Unless `was_made`, a step-limited first run stands in, which shows no program end.
fn baseline_notices(baseline: &Baseline, was_made: bool, limits: &Limits) -> Vec<Notice> {
    let (mut notices, records, stopped) = (Vec::<Notice>::new(), &baseline.run.records, baseline.stopped());
    let mut add = |notice: Option<DefaultScheduleNotice>| notices.extend(notice.map(Notice::from));
    if baseline.is_bounded() && was_made {
        let steps = records.ended.as_ref().map_or(0, |ended| ended.steps);
        add(Some(DefaultScheduleNotice::Bounded { steps }));
    } else if stopped > 0 {
        let (all, longest) = (baseline.endless().1, baseline.elapsed);
        add(Some(DefaultScheduleNotice::Stopped { stopped, all, longest }));
    }
    let has_ended = records.ended.is_some() && records.deadlock.is_none();
    add((has_ended && records.started_threads() == 0).then_some(DefaultScheduleNotice::SingleThreaded));
    add(baseline.status().filter(|status| *status != 0).map(|status| {
        let stderr = baseline.run.stderr.text();
        let last_line = stderr
            .lines()
            .map(str::trim)
            .rfind(|line| !line.is_empty())
            .map(String::from);
        DefaultScheduleNotice::ExitStatus { status, last_line }
    }));
    // A deadlock is a finding although the baseline runs show it. So is a failure of all of them, if another schedule avoids it.
    let failure = baseline.fifo.iter().find_map(|outcome| match outcome {
        Outcome::Exit(_) | Outcome::Deadlock => None,
        Outcome::Hang if records.has_stalled() || baseline.must_end => None,
        other => other.as_harm(),
    });
    add((failure.filter(|_| baseline.always_fails().is_none())).map(DefaultScheduleNotice::SomeFail));
    let native = baseline.fails_natively().filter(|_| !baseline.is_bounded());
    add(native.map(|outcome| DefaultScheduleNotice::NativeRunFails(outcome.as_harm())));
    add((!baseline.repeatable).then_some(DefaultScheduleNotice::NotRepeatable));
    let entered = baseline.entered_libraries().chain(limits.entered_libraries());
    let entered = BTreeSet::from_iter(baseline.opaque_libraries.iter().chain(entered).cloned());
    notices.extend((!entered.is_empty()).then(|| Limit::UninstrumentedLibraries(Vec::from_iter(entered)).into()));
    notices.extend(
        (baseline.dying_children > 0).then(|| DefaultScheduleNotice::ChildrenDie(baseline.dying_children).into()),
    );
    notices.extend((!baseline.poison).then(|| DefaultScheduleNotice::DependsOnFreedMemory.into()));
    notices
}

/// Adds a notice if every run under the default schedule crashes. Used by hunts that try no other schedule.
pub(super) fn add_default_crash_notice(hunter: &HuntState<'_>) {
    let baseline = &hunter.runner.baseline;
    let was_asked_for = |outcome: &Outcome| hunter.runner.stage.has_client() && outcome.was_asked_for();
    let crash =
        (baseline.always_fails()).filter(|outcome| !matches!(outcome, Outcome::Exit(_)) && !was_asked_for(outcome));
    if let Some((outcome, harm)) = crash.zip(crash.and_then(Outcome::as_harm)) {
        hunter.notes.add_notice(DefaultScheduleNotice::AllFail {
            harm,
            other_runs: 0,
            natively: baseline.native.alike(outcome),
        });
    }
}

/// Adds a notice with the stack and the replay command for each failed run that is not reported as a finding.
pub(super) fn add_failed_run_notices(hunter: &HuntState<'_>) {
    let ledger = &hunter.ledger;
    let further = (ledger.signs.iter())
        .filter(|claim| claim.state() == BugProofState::Excused(DismissalReason::TestFailsAlready));
    let further = further
        .map(|claim| &claim.about)
        .filter(|seen| matches!(seen.sighting.sign, Sign::Failure(..)));
    let failures = (ledger.unproven_failures().map(|seen| (seen, true))).chain(further.map(|seen| (seen, false)));
    let mut names = Names::new(&hunter.phase.sites);
    let notices = failures.filter_map(|(seen, is_unproven)| {
        let Example { plan, run } = seen.example_run()?;
        let (harm, records) = (Outcome::of(run).as_harm(), &run.records);
        let oddity = match &seen.sighting.sign {
            // The report lists such a misuse as suspected.
            Sign::Misuse(..) => return None,
            Sign::Overdue if run.was_killed() => Oddity::Killed,
            Sign::Overdue => Oddity::Endless(records.snapshot.as_ref().map_or_else(Vec::new, |snapshot| {
                names
                    .of(&Context::of(records, snapshot.process))
                    .waiting(&snapshot.threads)
            })),
            _ if is_unproven => Oddity::UnprovenFailure(harm?, names.failure_stack(run)),
            _ => Oddity::FurtherFailure(harm?),
        };
        Some(unusual_run_notice(
            hunter,
            oddity,
            plan,
            records.schedule_hash().unwrap_or(0),
        ))
    });
    hunter.notes.extend(notices.take(MAX_LISTED_FAILING_RUNS));
}

/// Adds a notice of where the threads of a run were when the time limit stopped it.
pub(super) fn add_stopped_run_notice(hunter: &HuntState<'_>) {
    let claim = hunter
        .ledger
        .symptom_index(&Sign::Overdue)
        .map(|index| &hunter.ledger.signs[index]);
    let example = claim
        .filter(|claim| claim.state() != BugProofState::Unproven)
        .and_then(|claim| claim.about.example_run());
    if let Some(Example { run, .. }) = example.filter(|example| Outcome::of(&example.run).inconclusive())
        && let Some(snapshot) = &run.records.snapshot
    {
        let (context, mut names) = (
            Context::of(&run.records, snapshot.process),
            Names::new(&hunter.phase.sites),
        );
        hunter
            .notes
            .add_notice(Notice::StoppedRun(names.of(&context).waiting(&snapshot.threads)));
    }
}

/// Whether all passing runs look the same (output, files, exit status) to a script that checks the program. If not, adds a notice.
pub(super) fn check_outputs_match(hunter: &HuntState<'_>) -> bool {
    let (stage, baseline) = (&hunter.runner.stage, &hunter.runner.baseline);
    let has_passed = Outcome::of(&baseline.run) == Outcome::Exit(0) && !baseline.run.records.ended_early;
    let Some(usual) = stage.visible(&baseline.run).filter(|_| has_passed) else {
        return true;
    };
    let other = hunter.ledger.passed.visible.iter().find(|(other, ..)| *other != usual);
    let (difference, plan, hash) = match (other, stage.harness.as_ref().and_then(|harness| harness.pass_status)) {
        (Some((other, plan, hash)), _) => {
            let differs = |(old, new): (&Output, _)| oracle::difference(&(usual.end, old.clone()), other.end, new);
            let of_output = usual.outputs.iter().zip(&other.outputs).find_map(differs);
            let mut paths = usual.files.keys().chain(other.files.keys());
            let file = paths.find(|path| usual.files.get(*path) != other.files.get(*path));
            let of_file = file.map(|path| format!("the file {path:?} has other contents"));
            (of_output.or(of_file).unwrap_or_default(), plan, *hash)
        }
        (None, Some(status)) if usual.end != End::Exit(status) => {
            let difference = format!("the exit status is not {status}, as it was under the script");
            (
                difference,
                &baseline.fifo_plan,
                baseline.run.records.schedule_hash().unwrap_or(0),
            )
        }
        _ => return true,
    };
    hunter
        .notes
        .add_notice(unusual_run_notice(hunter, Oddity::Output(difference), plan, hash));
    false
}

fn unusual_run_notice(hunter: &HuntState<'_>, oddity: Oddity, plan: &Plan, hash: u64) -> Notice {
    Notice::Run(Box::new(OddRun {
        oddity,
        token: hunter.archive.replay_token(plan, hash),
        command: hunter.archive.input.command(),
    }))
}
