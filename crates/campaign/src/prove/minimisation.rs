//! Findings minimised after they were shown, the harmful ones first, several at a time.
//!
//! What is not minimised keeps its execution as it was found.

use deadheat_confirm::candidate::{BadRun, Settled, Shown};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::limits::MINIMISING_RUNS;
use deadheat_confirm::minimise::{self, Minimal, Minimiser, Showing, Story};
use deadheat_confirm::outcome::Outcome;
use deadheat_confirm::{BadEnd, Case, Run, RunError};
use deadheat_model::{Evidence, Harm, HarmKind, SiteId};
use deadheat_planner::Scope;
use deadheat_wire::plan::Plan;

/// The minimiser makes up to this multiple of its runs where many preemptions remain. A finding without a failure begins with that much fewer.
const EXTENSIONS: u32 = 4;

/// The random schedules that look for a run to compare a failure with.
const WALKS: u32 = 16;

/// A finding to be minimised.
pub struct Task<'a> {
    /// Its execution.
    pub shown: &'a mut Shown,
    /// What a run must show to have the finding.
    pub showing: Showing,
    harms: bool,
}

/// Tells the findings of a hunt apart, and changes when one gets another execution.
pub type TaskKey = (u64, Vec<SiteId>, bool);

impl Task<'_> {
    /// See [`TaskKey`]. One run may prove many races.
    pub fn key(&self) -> TaskKey {
        let sites = match &self.showing {
            Showing::Meets(pair) | Showing::MeetsAndEnds(pair, _) | Showing::Unordered(pair) => {
                pair.first.first().into_iter().chain(pair.second.first()).copied().collect()
            }
            _ => Vec::new(),
        };
        (self.shown.hash, sites, self.harms)
    }
}

/// What the cases and bad runs have shown and is not minimised.
pub fn tasks<'a>(
    cases: impl Iterator<Item = &'a mut Case>,
    rings: impl Iterator<Item = &'a mut CycleCase>,
    bad: impl Iterator<Item = &'a mut BadRun>,
) -> Vec<Task<'a>> {
    let mut tasks: Vec<Task<'_>> = Vec::new();
    for ring in rings {
        if let Some(shown) = &mut ring.shown {
            tasks.push(Task {
                shown,
                showing: Showing::Cycle(ring.places.clone()),
                harms: true,
            });
        }
        tasks.extend(ring.bad.iter_mut().map(of_bad));
    }
    tasks.extend(bad.map(of_bad));
    for case in cases {
        if let Some(shown) = case.shown.as_mut().filter(|_| case.settled != Some(Settled::Proven)) {
            let harms = case.harm.is_some();
            let pair = case.targets.clone();
            let showing = match (harms, shown.evidence) {
                (true, Evidence::Created) => Showing::MeetsAndEnds(pair, BadEnd::of(&shown.run)),
                (_, Evidence::Created) => Showing::Meets(pair),
                _ => Showing::Unordered(pair),
            };
            tasks.push(Task { shown, showing, harms });
        }
        tasks.extend(case.bad.iter_mut().map(of_bad));
    }
    // Of the runs with one failure, a report has the first that is minimised.
    tasks.sort_by_key(|task| task.shown.story.is_none());
    let mut ends: Vec<(BadEnd, bool)> = Vec::new();
    tasks.retain(|task| match &task.showing {
        Showing::Ends(end) if !task.shown.varies => {
            let is_weak = task.shown.plan.extension.weak.is_some();
            let is_new = !ends.iter().any(|known| known.0.same(end) && known.1 == is_weak);
            ends.push((end.clone(), is_weak));
            is_new
        }
        _ => true,
    });
    tasks.retain(|task| task.shown.story.is_none() && !task.shown.varies);
    tasks.sort_by_key(|task| !task.harms);
    tasks
}

/// Minimises each task in at most its number of runs. Returns whether the failures among them were finished.
pub fn minimise<'a, 'b: 'a>(
    minimiser: Minimiser<'_>,
    tasks: impl Iterator<Item = (&'a mut Task<'b>, u32)>,
    jobs: usize,
) -> Result<bool, RunError> {
    let wanted = Vec::from_iter(tasks.filter(|(task, most_runs)| task.harms || *most_runs >= 2 * EXTENSIONS));
    let has_failure = wanted.iter().any(|(task, _)| task.harms);
    let results = minimiser.executor.map(jobs, wanted, &|| false, |(task, most_runs)| {
        let minimiser = Minimiser {
            runs: (MINIMISING_RUNS / if task.harms { 1 } else { EXTENSIONS }).min(most_runs.div_ceil(EXTENSIONS)),
            ..minimiser
        };
        let Some(minimal) = minimiser.minimise(&task.shown.plan, &task.shown.run, &task.showing)? else {
            return Ok(());
        };
        let shown = &mut *task.shown;
        if minimal.meeting.is_some() {
            (shown.meeting, shown.other) = (minimal.meeting, minimal.other);
        }
        (shown.plan, shown.run, shown.hash) = (minimal.plan, minimal.run, minimal.hash);
        let is_unexplained = minimal.story.swap.is_none() && minimal.story.preemptions() == 0;
        shown.story = Some(minimal.story);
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
fn explain_by_passing_run(minimiser: Minimiser<'_>, shown: &mut Shown) -> Result<(), RunError> {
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
pub fn shortened(minimiser: Minimiser<'_>, bad: &mut BadRun) -> Result<bool, RunError> {
    let (fails, mut plan) = (Showing::Ends(bad.end()), bad.shown.plan.clone());
    plan.extension.second.max_steps = Scope::BEGINNING_STEPS;
    if bad.shown.run.records.counts().steps < 2 * Scope::BEGINNING_STEPS {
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
    (bad.shown.plan, bad.shown.run, bad.shown.hash) = (minimal.plan, minimal.run, minimal.hash);
    bad.shown.story = Some(minimal.story);
    Ok(true)
}

/// Explains a failure of all ordinary runs by the fewest switches that make a run pass. Returns that passing execution.
pub fn averted(minimiser: Minimiser<'_>, bad: &mut BadRun, good: &Shown) -> Result<Option<Shown>, RunError> {
    let minimiser = Minimiser {
        runs: MINIMISING_RUNS,
        ..minimiser
    };
    if shortened(minimiser, bad)? {
        return Ok(None);
    }
    // The `cause` follows from the passing run, so that run should not depend on the seed or on the order of the search.
    let walk = best_walk(minimiser, &bad.shown.plan, |run| Outcome::of(run) == Outcome::of(&good.run))?;
    let (plan, run) = walk.as_ref().map_or((&good.plan, &good.run), |(plan, run)| (plan, run));
    let Some(averting) = averting(minimiser, &bad.outcome, plan, run)? else {
        return Ok(None);
    };
    if let Some(failing) = minimiser.minimise(&bad.shown.plan, &bad.shown.run, &Showing::Ends(bad.end()))? {
        let swap = minimise::averted(&failing.story, &averting);
        bad.shown.story = Some(Story {
            swap,
            passing: Some(Box::new(averting.story.clone())),
            ..failing.story
        });
        (bad.shown.plan, bad.shown.run, bad.shown.hash) = (failing.plan, failing.run, failing.hash);
    }
    bad.shown.other = Some(averting.run.clone());
    Ok(Some(Shown {
        plan: averting.plan,
        run: averting.run,
        hash: averting.hash,
        ..good.clone()
    }))
}

fn of_bad(bad: &mut BadRun) -> Task<'_> {
    Task {
        showing: Showing::Ends(bad.end()),
        shown: &mut bad.shown,
        harms: true,
    }
}
