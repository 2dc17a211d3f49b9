//! Findings minimised after they were shown, the harmful ones first, several at a time.
//!
//! What is not minimised keeps its execution as it was found.

use deadheat_confirm::limits::MINIMISING_RUNS;
use deadheat_confirm::minimise::{self, Minimal, Minimiser, Showing};
use deadheat_confirm::outcome::Outcome;
use deadheat_confirm::{BadEnd, Proof, ProvenFailure, Run, RunError};
use deadheat_model::{Harm, HarmKind};
use deadheat_planner::Scope;
use deadheat_wire::plan::Plan;

/// The minimiser makes up to this multiple of its runs where many preemptions remain. A finding without a failure begins with that much fewer.
const EXTENSIONS: u32 = 4;

/// The random schedules that look for a run to compare a failure with.
const WALKS: u32 = 16;

/// A finding to be minimised.
pub struct Task<'a> {
    /// Its execution.
    pub proof: &'a mut Proof,
    /// What a run must show to have the finding.
    pub showing: Showing,
}

impl Task<'_> {
    /// Whether the finding includes a failure.
    pub fn has_failure(&self) -> bool {
        !matches!(self.showing, Showing::Meets(_) | Showing::Unordered(_))
    }
}

/// Minimises each task in at most its number of runs. Returns whether the failures among them were finished.
pub fn minimise<'a, 'b: 'a>(
    minimiser: Minimiser<'_>,
    tasks: impl Iterator<Item = (&'a mut Task<'b>, u32)>,
    jobs: usize,
) -> Result<bool, RunError> {
    let wanted = Vec::from_iter(tasks.filter(|(task, most_runs)| task.has_failure() || *most_runs >= 2 * EXTENSIONS));
    let has_failure = wanted.iter().any(|(task, _)| task.has_failure());
    let results = minimiser.executor.map(jobs, wanted, &|| false, |executor, (task, most_runs)| {
        let minimiser = Minimiser {
            executor,
            runs: (MINIMISING_RUNS / if task.has_failure() { 1 } else { EXTENSIONS }).min(most_runs.div_ceil(EXTENSIONS)),
            ..minimiser
        };
        let Some(minimal) = minimiser.minimise(&task.proof.plan, &task.proof.run, &task.showing)? else {
            return Ok(());
        };
        let shown = &mut *task.proof;
        let is_unexplained = minimal.story.swap.is_none() && minimal.story.preemptions() == 0;
        shown.replace_run(minimal.into());
        if is_unexplained && matches!(task.showing, Showing::Ends(_)) && shown.plan.extension.weak.is_none() {
            explain_by_passing_run(minimiser, shown)?;
        }
        Ok(())
    });
    results.into_iter().collect::<Result<(), RunError>>()?;
    Ok(!has_failure || !(minimiser.stop)())
}

/// Of some random schedules whose runs are `wanted`, the one with the fewest switches.
fn best_walk(
    minimiser: Minimiser<'_>,
    plan: &Plan,
    wanted: impl Fn(&Run) -> bool,
) -> Result<Option<(Plan, Run)>, RunError> {
    let mut walks = Vec::new();
    for seed in (0..WALKS.min(minimiser.runs)).take_while(|_| !(minimiser.stop)()) {
        let plan = minimise::walk(plan, seed);
        let run = minimiser.executor.run(&plan)?;
        walks.extend(wanted(&run).then_some((plan, run)));
    }
    Ok(walks.into_iter().min_by_key(|(_, run)| run.records.counts().switches))
}

/// A failure that needs no preemption has no switch to leave out. Its decisive steps are those that a passing run has in the other order.
fn explain_by_passing_run(minimiser: Minimiser<'_>, shown: &mut Proof) -> Result<(), RunError> {
    let Some((plan, run)) = best_walk(minimiser, &shown.plan, |run| Outcome::of(run) == Outcome::Exit(0))? else {
        return Ok(());
    };
    let averting = averting(minimiser, &Outcome::of(&shown.run), &plan, &run)?;
    if let Some((story, averting)) = shown.story.as_mut().zip(averting) {
        story.swap = minimise::averted(story, &averting);
        story.passing = Some(Box::new(averting.story));
    }
    Ok(())
}

/// The fewest switches of a passing run by which it does not end with `failure`.
fn averting(minimiser: Minimiser<'_>, failure: &Outcome, plan: &Plan, run: &Run) -> Result<Option<Minimal>, RunError> {
    let other = |outcome: &Outcome| {
        (!outcome.alike(failure)).then(|| Harm {
            kind: HarmKind::ExitStatus,
            detail: String::new(),
        })
    };
    let minimiser = Minimiser {
        averts: true,
        harm: &other,
        ..minimiser
    };
    minimiser.minimise(plan, run, &Showing::Ends(BadEnd::of(run)))
}

/// The failure of a long loop can mostly happen in its first rounds too. Makes such a run the one that shows it, and returns whether there is one.
pub fn shortened(minimiser: Minimiser<'_>, bad: &mut ProvenFailure) -> Result<bool, RunError> {
    let (fails, mut plan) = (Showing::Ends(bad.end()), bad.proof.plan.clone());
    plan.extension.second.max_steps = Scope::BEGINNING_STEPS;
    if bad.proof.run.records.counts().steps < 2 * Scope::BEGINNING_STEPS {
        return Ok(false);
    }
    let minimiser = Minimiser {
        runs: MINIMISING_RUNS,
        harm: &Outcome::as_harm,
        ..minimiser
    };
    let Some((plan, run)) = best_walk(minimiser, &plan, |run| fails.by(run))? else {
        return Ok(false);
    };
    let Some(minimal) = minimiser.minimise(&plan, &run, &fails)? else {
        return Ok(false);
    };
    bad.proof.replace_run(minimal.into());
    Ok(true)
}

/// Explains a failure of all ordinary runs by the fewest switches that make a run pass. Returns that passing execution.
pub fn averted(minimiser: Minimiser<'_>, bad: &mut ProvenFailure, good: &Proof) -> Result<Option<Proof>, RunError> {
    let minimiser = Minimiser {
        runs: MINIMISING_RUNS,
        ..minimiser
    };
    if shortened(minimiser, bad)? {
        return Ok(None);
    }
    // The `cause` follows from the passing run, so that run should not depend on the seed or on the order of the search.
    let walk = best_walk(minimiser, &bad.proof.plan, |run| Outcome::of(run) == Outcome::of(&good.run))?;
    let (plan, run) = walk.as_ref().map_or((&good.plan, &good.run), |(plan, run)| (plan, run));
    let Some(averting) = averting(minimiser, &bad.outcome, plan, run)? else {
        return Ok(None);
    };
    if let Some(mut failing) = minimiser.minimise(&bad.proof.plan, &bad.proof.run, &Showing::Ends(bad.end()))? {
        failing.story.swap = minimise::averted(&failing.story, &averting);
        failing.story.passing = Some(Box::new(averting.story.clone()));
        bad.proof.replace_run(failing.into());
    }
    bad.proof.other = Some(averting.proof.run.clone());
    Ok(Some(averting.proof))
}
