//! Schedules that are directed at no pair and no cycle: what only some order of events shows.
//!
//! By turns under bursts, PCT, POS, SURW, overtaking, late changes and a plain walk; no one of them is best on all programs. Each run's end is
//! judged like any other: bad ends that ordinary runs do not show, repeated once, are findings.
//!
//! How many runs: as long as they show orders of events that are new (`Ended::order`). By Good and Turing the share of
//! the orders seen once among all runs made is about the chance that the next run shows one that was not seen. With
//! those seen twice counted too, to be on the safe side: when it falls below one in [`UNSEEN`] it ends. A program that
//! wakes those alone who wait already gets all its runs: what loses a signal may be rare. Bounds: [`MOST`] runs and
//! [`POINTS`] scheduling points, unless the budget is longer than usual: who gives more time wants it used.
//!
//! If the first [`BATCH`] of those show nothing, runs come next that are each directed at the objects of one group: who comes to one of them again
//! is held back until others were there ([`Policy::Overtaken`] with places), so that what a thread does to an object in
//! two steps is interrupted between them, however rarely the other comes there. Two objects are of a group if threads
//! come to both from one place; the first undirected run tells which there are. [`TRIES`] runs for each group, in turns,
//! and at most [`DIRECTED_POINTS`] scheduling points; what groups were left out is told. Groups that have had their runs
//! under another input of a suite share them here, as pairs share their tries: each run holds back at some of them.
//!
//! Then, in a small program that frees memory, [`FOR_FREED`] runs stop at all statements: only a statement that is
//! watched is seen to use a freed block, and one that holds the same lock as the `free` is no candidate.
//!
//! Where races are known, the edge search over their [`accesses`] comes first. Each kind of run is limited by the [`Effort`].
//!
//! A few such runs come [`early`].
//!
//! The statements of all candidates are scheduling points too: a failure may need an order of accesses that race, and
//! of more than two of them. Beyond [`MOST`] runs, every second one of a small program stops at all its statements and lets
//! changes come late: where an algorithm without locks gives one thing to two threads, their accesses race in that rare schedule
//! alone, so phase 1 predicts nothing of them.

mod accesses;
pub mod early;

use crate::program::site_index::SiteIndex;
use crate::prove::confirmation::in_parallel;
use crate::search::effort::Effort;
use crate::search::policies::Policies;
use deadheat_confirm::candidate::{BadRun, Shown};
use deadheat_confirm::ends::stalled::is_stalled_failure;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::outcome::Outcome;
use deadheat_confirm::records::Records;
use deadheat_confirm::{BadEnd, Run, RunError};
use deadheat_model::SiteId;
use deadheat_wire::plan::{Mode, Plan, Policy, Targets};
use deadheat_wire::record::{Busy, Visited};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::atomic::AtomicU32;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// Least runs, unless a number is asked for.
const RUNS: u32 = 40;
/// Most runs.
const MOST: u32 = 320;
/// Scheduling points of all those further runs together.
const POINTS: u64 = 200_000;
/// Runs directed at each group of objects.
const TRIES: u32 = 8;
/// Scheduling points of all those together, and least and most of them. Where there are many groups or the runs are long,
/// each group is tried less often, twice at least.
const DIRECTED_POINTS: u64 = 2_000_000;
const LEAST_DIRECTED: u64 = 16;
const MOST_DIRECTED: u64 = 800;
/// The budget for which these bounds are made.
pub const USUAL_BUDGET: Duration = Duration::from_secs(60);
/// Runs between two looks at what they showed: the same whatever runs at the same time.
const BATCH: usize = 40;
/// Chance that a further run shows an order of events that none showed, below which there are no further ones: one in
/// so many.
const UNSEEN: usize = 50;
/// The time of a single run that is shorter than this is mostly noise.
const RELIABLE_PRICE: Duration = Duration::from_millis(60);
/// Different bad ends kept.
const BAD_RUNS: usize = 4;

/// One run to be made, the order of events in it, and the bad end that it came to.
struct Walk {
    plan: Plan,
    /// From which places objects were come to, if it was to tell.
    places: Vec<Visited>,
    busy: Vec<Busy>,
    order: u64,
    /// Whether a limit stopped it.
    inconclusive: bool,
    /// Its failure, not repeated yet.
    failed: Option<Run>,
    /// Where the ordinary runs always fail: this one if it ended well.
    good: Option<Shown>,
    /// Its records, if it belongs to an edge search.
    records: Option<Records>,
}

impl Walk {
    fn new(plan: Plan) -> Walk {
        Walk {
            plan,
            places: Vec::new(),
            busy: Vec::new(),
            order: 0,
            inconclusive: false,
            failed: None,
            good: None,
            records: None,
        }
    }
}

/// What exploring came to.
#[derive(Debug, Default)]
pub struct Explored {
    /// Runs made.
    pub runs: u32,
    /// Those that a limit stopped.
    pub inconclusive: u32,
    /// Bad ends, each once.
    pub bad: Vec<BadRun>,
    /// Where the ordinary runs always fail: the first run that ended well, twice.
    pub good: Option<Shown>,
    /// Groups of objects at which no run was directed, for want of room.
    pub left_out: usize,
    /// Those whose runs all ended well: the stack of a thread that came to one of the objects again, and how many runs.
    pub harmless: Vec<(Vec<u64>, u32)>,
    /// The places of the groups that have had all their runs.
    pub tried: Vec<u64>,
}

impl Explored {
    /// Adds what later runs came to.
    pub fn take_in(&mut self, later: Explored) {
        self.runs += later.runs;
        self.inconclusive += later.inconclusive;
        self.left_out += later.left_out;
        self.harmless.extend(later.harmless);
        self.tried.extend(later.tried);
        self.good = self.good.take().or(later.good);
        let new = later.bad.into_iter().filter(|bad| !bad.is_among(&self.bad));
        let new: Vec<BadRun> = new.collect();
        self.bad.extend(new);
    }
}

/// Most statements of candidates that are scheduling points.
const STATEMENTS: usize = 256;

/// The statements of candidates, as far as there is room for them.
pub fn watched<'a>(candidates: impl IntoIterator<Item = &'a Targets>) -> Targets {
    let mut sites: Vec<SiteId> = Vec::new();
    for targets in candidates {
        let own = targets.first.iter().chain(&targets.second);
        let before = sites.len();
        sites.extend(own);
        if sites.len() > STATEMENTS {
            sites.truncate(before);
            break;
        }
    }
    stops_at(sites)
}

/// Most sites of a program that is stopped at all of them.
const ALL_STATEMENTS: usize = 2048;
/// Runs that stop at all of them to see uses of freed blocks. All overtake: the order of critical sections decides.
const FOR_FREED: u32 = 24;

fn stops_at(mut sites: Vec<SiteId>) -> Targets {
    sites.sort_unstable();
    sites.dedup();
    Targets {
        first: sites.clone(),
        second: sites,
        atomics: true,
        ..Targets::default()
    }
}

/// How many runs are worth while at most, by what the ordinary run did.
pub fn runs(ordinary: &Records, budget: Option<Duration>) -> u32 {
    if budget.is_some_and(|budget| budget > USUAL_BUDGET) {
        return u32::MAX;
    }
    let steps = ordinary.ended.as_ref().map_or(POINTS, |ended| ended.steps.max(1));
    u32::try_from(POINTS / steps).unwrap_or(MOST).clamp(RUNS, MOST)
}

/// How often each order of events was shown.
#[derive(Default)]
struct Orders {
    times: HashMap<u64, usize>,
    /// Runs.
    all: usize,
    /// Orders shown once or twice.
    rare: usize,
}

impl Orders {
    fn add(&mut self, order: u64) {
        let times = self.times.entry(order).or_default();
        *times += 1;
        self.all += 1;
        match *times {
            1 => self.rare += 1,
            3 => self.rare -= 1,
            _ => {}
        }
    }

    /// Whether it is likely that a further run shows an order that is new.
    fn promise(&self) -> bool {
        self.rare * UNSEEN > self.all
    }
}

/// The runs that an exploration may make.
#[derive(Clone, Copy, Debug)]
pub struct Allowed {
    /// Undirected runs.
    pub undirected: u32,
    /// Runs of the edge search over racing accesses.
    pub at_accesses: u32,
    /// Proven races.
    pub races: u32,
    /// Limits the undirected runs and those at groups of objects further.
    pub effort: Effort,
}

/// Makes at most so many undirected runs, and those that are directed at groups of objects. `earlier`: see
/// [`Explored::tried`], of other inputs.
pub fn explore(
    judge: Judge<'_>,
    watched: &Targets,
    sites: &SiteIndex,
    earlier: &BTreeSet<u64>,
    (allowed, known): (Allowed, Vec<BadEnd>),
    jobs: usize,
    stop: &(dyn Fn() -> bool + Sync),
) -> Result<Explored, RunError> {
    let started = Instant::now();
    let ordinary = ordinary(&judge, watched)?;
    // All racing statements together can cost much more than any one pair.
    let price = started.elapsed();
    let effort = match price > RELIABLE_PRICE {
        true => allowed.effort.at_price(price),
        false => allowed.effort,
    };
    let allowed = Allowed {
        at_accesses: allowed.at_accesses.min(effort.runs_at_accesses(allowed.races)),
        effort,
        ..allowed
    };
    let mut explorer = Explorer::new(judge, watched, &ordinary, jobs, stop);
    explorer.known = known;
    // Such runs cost many times the others.
    let all = sites
        .plain_accesses(ALL_STATEMENTS)
        .filter(|_| allowed.effort.affords(FOR_FREED as usize));
    explorer.all = all.map(stops_at);
    let runs = allowed.effort.at_most(allowed.undirected);
    let first = runs.min(BATCH as u32);
    let for_freed = if sites.frees() { first.min(FOR_FREED) } else { 0 };
    if !explorer.search_accesses(&ordinary, allowed.at_accesses)?
        && !explorer.undirected(0..first)?
        && !explorer.directed(first, allowed.effort, earlier)?
        && !explorer.at_all_statements(for_freed)?
    {
        explorer.undirected(first..runs)?;
    }
    Ok(explorer.done())
}

/// The same statements, of which no access is passed without a look.
fn each_access(targets: Targets) -> Targets {
    Targets {
        unordered: true,
        ..targets
    }
}

/// Makes runs and keeps what they came to.
pub(crate) struct Explorer<'a> {
    judge: Judge<'a>,
    watched: &'a Targets,
    /// All statements, if they are few enough for runs to stop at them.
    all: Option<Targets>,
    policies: Policies,
    jobs: usize,
    stop: &'a (dyn Fn() -> bool + Sync),
    /// Whether the ordinary runs always fail.
    fails: bool,
    /// Whether they wake those who wait.
    wakes: bool,
    made: AtomicU32,
    orders: Orders,
    places: Vec<Visited>,
    explored: Explored,
    /// Failures that are proven and need no repetition.
    known: Vec<BadEnd>,
    /// Whether one of its runs had such a failure.
    failed: bool,
}

impl<'a> Explorer<'a> {
    pub(crate) fn new(
        judge: Judge<'a>,
        watched: &'a Targets,
        ordinary: &Records,
        jobs: usize,
        stop: &'a (dyn Fn() -> bool + Sync),
    ) -> Explorer<'a> {
        Explorer {
            policies: Policies::new(judge.rules.seed, judge.rules.switch, ordinary),
            fails: judge.baseline.always_fails().is_some(),
            wakes: ordinary.ended.as_ref().is_some_and(|e| e.wakes > 0),
            judge,
            watched,
            all: None,
            jobs,
            stop,
            made: AtomicU32::new(0),
            orders: Orders::default(),
            places: Vec::new(),
            explored: Explored::default(),
            known: Vec::new(),
            failed: false,
        }
    }

    pub(crate) fn done(mut self) -> Explored {
        self.explored.runs = self.made.into_inner();
        self.explored
    }

    /// Whether there is nothing more to look for.
    fn undirected(&mut self, numbers: Range<u32>) -> Result<bool, RunError> {
        for from in numbers.clone().step_by(BATCH) {
            if from > 0 && !self.wakes && !self.orders.promise() {
                return Ok(true);
            }
            let to = numbers.end.min(from.saturating_add(BATCH as u32));
            let walk = |number| {
                Walk::new(match &self.all {
                    Some(all) if number > MOST && number % 2 == 1 => Plan {
                        mode: Mode::Confirm(all.clone()),
                        ..self.plan(self.policies.stale(number))
                    },
                    _ => {
                        let mut plan = self.plan(self.policies.undirected(number));
                        plan.places = number == 0;
                        plan.extension.reuses_blocks = reuses_blocks(number);
                        plan
                    }
                })
            };
            if self.batch((from..to).map(walk).collect())? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The same of runs that are directed at groups of objects.
    fn directed(&mut self, undirected: u32, effort: Effort, earlier: &BTreeSet<u64>) -> Result<bool, RunError> {
        let again = self.places.iter().filter(|visited| visited.again.is_some());
        let mut groups = groups(again.map(|visited| visited.places.as_slice()));
        let known = groups.extract_if(.., |places| places.iter().all(|place| earlier.contains(place)));
        let mut shared: Vec<u64> = known.flatten().collect();
        shared.sort_unstable();
        let room = (DIRECTED_POINTS / self.policies.steps.max(1)).clamp(LEAST_DIRECTED, MOST_DIRECTED);
        let room = u64::from(effort.at_most(room as u32));
        let tried = groups.len().min(room as usize / 2);
        let tries = TRIES.min(room as u32 / tried.max(1) as u32).min(undirected);
        self.explored.left_out = groups.len() - tried;
        groups.truncate(tried);
        let aims = || groups.iter().chain([&shared]).filter(|places| !places.is_empty());
        let each = |number| aims().map(move |places| (number, places));
        let walks: Vec<_> = (0..tries).flat_map(each).collect();
        for batch in walks.chunks(BATCH) {
            let walk = |(number, places): &(u32, &'_ Vec<u64>)| {
                Walk::new(self.plan(self.policies.overtaken(*number, places.to_vec())))
            };
            if self.batch(batch.iter().map(walk).collect())? {
                return Ok(true);
            }
        }
        self.explored.tried = groups.concat();
        if !self.failed && !self.fails {
            let again = self
                .places
                .iter()
                .filter_map(|visited| Some((visited.places.first()?, visited.again.as_ref()?)));
            let stacks: HashMap<_, _> = again.collect();
            let of_groups = groups.iter().filter_map(|places| stacks.get(&places[0]));
            self.explored.harmless = of_groups.map(|stack| (stack.to_vec(), tries)).collect();
        }
        Ok(false)
    }

    /// The same of so many runs that stop at all statements, or fewer where those are long.
    fn at_all_statements(&mut self, runs: u32) -> Result<bool, RunError> {
        let Some(all) = self.all.clone().filter(|_| runs > 0).map(each_access) else {
            return Ok(false);
        };
        let judge = self.judge;
        let ordinary = ordinary(&judge, &all)?;
        let room = ordinary.ended.as_ref().map_or(0, |e| DIRECTED_POINTS / e.steps.max(1));
        let walk = |number: u32| {
            Walk::new(Plan {
                mode: Mode::Confirm(all.clone()),
                ..self.plan(self.policies.overtaken(!number, Vec::new()))
            })
        };
        let walks = (0..runs).take(room as usize).map(walk).collect();
        self.batch(walks)
    }

    /// Whether that was enough: after a bad end, as soon as a batch shows no other.
    fn batch(&mut self, mut walks: Vec<Walk>) -> Result<bool, RunError> {
        self.run_all(&mut walks)?;
        self.take_in(walks)
    }

    fn run_all(&self, walks: &mut [Walk]) -> Result<(), RunError> {
        in_parallel(walks.iter_mut().collect(), self.jobs, self.stop, &|walk, _| {
            self.walk(walk)
        })
    }

    fn take_in(&mut self, walks: Vec<Walk>) -> Result<bool, RunError> {
        let mut new = false;
        for walk in walks {
            if let Some(run) = walk.failed {
                new |= self.keep_failure(&walk.plan, &run)?;
            }
            let explored = &mut self.explored;
            explored.inconclusive += u32::from(walk.inconclusive);
            explored.good = explored.good.take().or(walk.good);
            if !is_directed(&walk.plan.policy) {
                self.orders.add(walk.order);
            }
            self.places.extend(walk.places);
            self.policies.busy.extend(walk.busy);
        }
        Ok(self.failed && !new || self.explored.good.is_some() || (self.stop)())
    }

    /// Repeats a run that failed in a new way, and keeps it. Returns whether it did.
    fn keep_failure(&mut self, plan: &Plan, run: &Run) -> Result<bool, RunError> {
        if is_stalled_failure(run) {
            return match self.judge.failure(plan, run)? {
                Some(bad) => self.keep_failure(&bad.shown.plan, &bad.shown.run),
                None => Ok(false),
            };
        }
        let (outcome, end) = (Outcome::of(run), BadEnd::of(run));
        let same = |known: &BadEnd| {
            if outcome == Outcome::Deadlock {
                known.same(&end)
            } else {
                known.same_cause(&end)
            }
        };
        if self.known.iter().any(same) {
            self.failed = true;
            return Ok(false);
        }
        if self.explored.bad.len() >= BAD_RUNS {
            return Ok(false);
        }
        // With the quarantine, a use of a freed block is reported as that.
        if plan.extension.reuses_blocks
            && let Some(bad) = self.judge.failure_with_reuse(plan, false)?
        {
            return self.keep_failure(&bad.shown.plan, &bad.shown.run);
        }
        let Some(bad) = self.judge.failure(plan, run)? else {
            return Ok(false);
        };
        self.known.push(end);
        self.failed = true;
        self.explored.bad.push(bad);
        Ok(true)
    }

    fn plan(&self, policy: Policy) -> Plan {
        Plan {
            mode: Mode::Confirm(self.watched.clone()),
            policy,
            ..self.judge.rules.plan.clone()
        }
    }

    fn walk(&self, walk: &mut Walk) -> Result<(), RunError> {
        self.made.fetch_add(1, Relaxed);
        let judge = &self.judge;
        let mut run = match judge.stage.run(&walk.plan) {
            Err(RunError::NoRuntime(_)) => return Ok(()),
            other => other?,
        };
        walk.order = run.records.ended.as_ref().map_or(0, |e| e.order);
        walk.places = std::mem::take(&mut run.records.places);
        walk.busy = std::mem::take(&mut run.records.busy);
        let outcome = Outcome::of(&run);
        walk.inconclusive = outcome.inconclusive();
        if self.fails && outcome == Outcome::Exit(0) {
            walk.good = judge.happened(&walk.plan, &run)?;
        }
        walk.records = matches!(walk.plan.policy, Policy::Search(_)).then(|| run.records.clone());
        walk.failed = judge.baseline.harm(&outcome).map(|_| run);
        Ok(())
    }
}

/// A third of the undirected runs reuse freed blocks at once, spread evenly over the policies, which take turns.
fn reuses_blocks(run: u32) -> bool {
    (run.wrapping_mul(0x9E37_79B9) >> 16) % 3 == 1
}

/// Whether a policy has some objects or statements in view: what it shows is no sample of all orders.
fn is_directed(policy: &Policy) -> bool {
    match policy {
        Policy::Overtaken { places, .. } => !places.is_empty(),
        Policy::RaceDirected { .. } | Policy::CycleDirected { .. } | Policy::Delayed { .. } | Policy::Search(_) => true,
        _ => false,
    }
}

/// Places at which objects of one group are come to: those of one object are together.
fn groups<'a>(objects: impl Iterator<Item = &'a [u64]>) -> Vec<Vec<u64>> {
    let mut group_of: BTreeMap<u64, usize> = BTreeMap::new();
    let mut groups: Vec<BTreeSet<u64>> = Vec::new();
    for places in objects {
        let mut known: Vec<usize> = places.iter().filter_map(|p| group_of.get(p).copied()).collect();
        known.sort_unstable();
        known.dedup();
        let into = known.first().copied().unwrap_or_else(|| {
            groups.push(BTreeSet::new());
            groups.len() - 1
        });
        let joined = known
            .iter()
            .skip(1)
            .flat_map(|other| std::mem::take(&mut groups[*other]));
        let all: Vec<u64> = joined.chain(places.iter().copied()).collect();
        for place in all {
            group_of.insert(place, into);
            groups[into].insert(place);
        }
    }
    groups.retain(|places| !places.is_empty());
    let mut groups: Vec<Vec<u64>> = groups.into_iter().map(|places| places.into_iter().collect()).collect();
    groups.sort();
    groups
}

/// What an ordinary run does that stops at these statements too.
fn ordinary<'a>(judge: &'a Judge<'_>, watched: &Targets) -> Result<Cow<'a, Records>, RunError> {
    if watched.first.is_empty() {
        return Ok(Cow::Borrowed(&judge.baseline.run.records));
    }
    let plan = Plan {
        mode: Mode::Confirm(watched.clone()),
        policy: Policy::Fifo,
        ..judge.rules.plan.clone()
    };
    match judge.stage.run(&plan) {
        Err(RunError::NoRuntime(_)) => Ok(Cow::Borrowed(&judge.baseline.run.records)),
        run => Ok(Cow::Owned(run?.records)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_that_comes_again_promises_nothing_new() {
        let promises = |orders: &mut dyn Iterator<Item = u64>| {
            let mut all = Orders::default();
            orders.for_each(|order| all.add(order));
            all.promise()
        };
        assert!(!promises(&mut [1; 40].into_iter()));
        assert!(promises(&mut (0..40).map(|run| run / 39)));
        assert!(promises(&mut (0..40).map(|run| run / 38)));
        assert!(!promises(&mut (0..100).map(|run| run / 97)));
        assert!(promises(&mut (0..320)));
    }

    #[test]
    fn objects_that_are_come_to_from_one_place_are_of_a_group() {
        let of = |objects: &[&[u64]]| groups(objects.iter().copied());
        assert_eq!(of(&[]), [[0; 0]; 0]);
        assert_eq!(of(&[&[7, 8], &[1, 2], &[2]]), [[1, 2], [7, 8]]);
        assert_eq!(
            of(&[&[1, 2], &[5, 6], &[3, 4], &[2, 6]]),
            [vec![1, 2, 5, 6], vec![3, 4]]
        );
    }
}
