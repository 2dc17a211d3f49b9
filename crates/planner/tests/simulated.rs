//! The planner against a simulated program and executor.

use deadheat_model::ThreadId;
use deadheat_model::search::{
    ConflictEdgeSourceStats, Observed, ScheduleTimeSlice, SyncConflictEdge, SyncOperationInstance, TimeSliceEndReason,
};
use deadheat_planner::ablation::Rule;
use deadheat_planner::price::{self, BudgetPool, FirstRunStats, SUITE_POOL_BUDGET, TEST_BUDGET};
use deadheat_planner::{
    Cost, CostBudget, EdgeCodeKind, EdgePriorityTraits, Effort, EnabledSearches, FindingsView, ItemResult,
    OpenRaceGroup, PauseSchedule, Planner, PlannerSettings, ProgramTraits, RunCostCounters, RunEnd, Scope, WorkItem,
};
use deadheat_schedule::Rng;
use deadheat_wire::plan::{Mode, Plan, Policy, ProcessName};
use std::collections::BTreeSet;

/// A program with a chain of edges, each of which shows only while the one before it is reversed.
#[derive(Clone, Debug)]
struct Program {
    /// The edges that every run shows, and those in the chain behind the last of them.
    edges: (u64, u64),
    /// Further edges that the beginning of a long run does not show.
    late_edges: u64,
    steps: u64,
    /// Runs with stale reads are this many times as long.
    stale_factor: u64,
    /// The edge whose function has changed.
    changed: Option<u64>,
    /// The try at which its candidate is proven, if it has one.
    proven_at: Option<u32>,
}

impl Program {
    fn random(seed: u64) -> Program {
        let mut rng = Rng::new(seed);
        Program {
            edges: (1 + rng.bits() % 30, rng.bits() % 6),
            late_edges: 0,
            steps: 1 << (rng.bits() % 24),
            stale_factor: 1 << (rng.bits() % 8),
            changed: None,
            proven_at: rng.chance(1, 2).then(|| 1 + (rng.bits() % 3) as u32),
        }
    }

    fn run(&self, scope: Scope, paused: &[u64]) -> ItemResult {
        let bound = scope
            .apply_step_limit(Plan::new(Mode::Granules { per_signature: 1 }, Policy::Fifo))
            .extension
            .second
            .max_steps;
        let steps = if bound == 0 { self.steps } else { self.steps.min(bound) };
        let last = paused
            .iter()
            .map(|location| location + 1)
            .chain([self.edges.0])
            .max()
            .unwrap();
        let late = if scope == Scope::Whole { self.late_edges } else { 0 };
        let locations = 1..=last.min(self.edges.0 + self.edges.1) + late;
        let edge = |location| SyncConflictEdge {
            source: SyncOperationInstance {
                thread: ThreadId(0),
                point: location,
                location,
                slice: 0,
            },
            reader: ThreadId(1),
            target: 1000 + location,
        };
        let source = |location| ConflictEdgeSourceStats {
            location,
            occurrences: 1,
            reversed: paused.contains(&location).into(),
            forced: 0,
        };
        let observed = Observed {
            slices: vec![ScheduleTimeSlice {
                thread: ThreadId(0),
                until: steps,
                end: TimeSliceEndReason::Blocked,
            }],
            edges: locations.clone().map(edge).collect(),
            sources: locations.clone().map(source).collect(),
            reached: true,
            ..Observed::default()
        };
        let mut result = ItemResult::default();
        result.run.end = if steps < self.steps {
            RunEnd::Bounded
        } else {
            RunEnd::Passed
        };
        result.run.counts = RunCostCounters {
            threads: 2,
            steps,
            ..RunCostCounters::default()
        };
        (result.cost, result.run.thread_steps) = (result.run.counts.cost_with_detector(), vec![steps]);
        result.run.processes = vec![(ProcessName::FIRST, observed)];
        result.run.classes = locations
            .map(|location| {
                (
                    location,
                    EdgePriorityTraits {
                        origin: EdgeCodeKind::Program,
                        is_release: false,
                        has_changed: self.changed == Some(location),
                    },
                )
            })
            .collect();
        result.run.stale_opportunities = 1;
        result
    }
}

fn paused_by(schedule: &PauseSchedule) -> Vec<u64> {
    match schedule.apply_to_plan(&Plan::new(Mode::Schedule, Policy::Fifo)).policy {
        Policy::Search(search) => search.reversals.sources,
        _ => Vec::new(),
    }
}

/// A hunt of one program, with an executor that cuts runs at their limits.
#[derive(Default)]
struct Hunt {
    items: Vec<WorkItem>,
    paused: BTreeSet<u64>,
    view: FindingsView,
    is_proven: bool,
    is_finished: bool,
    untested: u32,
    /// What the executor has counted, without proofs.
    cost: Cost,
    purse: CostBudget,
}

impl Hunt {
    fn execute(&mut self, program: &Program, item: &WorkItem, limit: Option<Cost>) -> ItemResult {
        let mut result = match item {
            WorkItem::FreedUses(scope, _) => program.run(*scope, &[]),
            WorkItem::StaleReads { scope, .. } => {
                let mut result = program.run(*scope, &[]);
                result.cost *= program.stale_factor;
                result
            }
            WorkItem::Random(run) => program.run(run.scope, &[]),
            WorkItem::Detect { scope, schedule, .. } => {
                self.paused.extend(paused_by(schedule));
                program.run(*scope, &paused_by(schedule))
            }
            WorkItem::Try { until, tries, .. } => {
                self.is_proven = program.proven_at <= Some(*until);
                (self.view.open[0].tries, self.view.open[0].is_proven) = (*until, self.is_proven);
                self.view.open[0].is_leading = self.is_proven;
                self.view.open.retain(|group| group.tries < tries.max);
                program.run(Scope::Whole, &[])
            }
            WorkItem::Execute(_) => unreachable!("the program cannot be enumerated"),
        };
        if let Some(limit) = limit.filter(|limit| result.cost > *limit) {
            (result.cost, result.run.end) = (limit, RunEnd::Cut);
        }
        self.items.push(item.clone());
        result
    }
}

/// Hunts until the planner is finished or the share is spent. A long program has its beginning searched first.
fn hunt(program: &Program, effort: Effort, share: Option<Cost>) -> Hunt {
    hunt_without(None, program, effort, share)
}

fn hunt_without(ablated: Option<Rule>, program: &Program, effort: Effort, share: Option<Cost>) -> Hunt {
    let settings = PlannerSettings {
        effort,
        ablated,
        tries: 20,
        switch: 205,
        ..PlannerSettings::default()
    };
    let traits = ProgramTraits {
        frees: true,
        can_read_stale: true,
        ..ProgramTraits::default()
    };
    let mut hunt = Hunt {
        purse: CostBudget::new(share),
        ..Hunt::default()
    };
    hunt.view
        .open
        .extend(program.proven_at.map(|_| OpenRaceGroup::default()));
    let is_long = effort != Effort::Quick && program.steps >= Scope::LONG_RUN_STEPS;
    let mut earlier = None;
    for scope in is_long.then_some(Scope::Beginning).into_iter().chain([Scope::Whole]) {
        let reach = match effort {
            Effort::Quick => EnabledSearches::Candidates,
            _ if earlier.is_some() && share.is_some() => EnabledSearches::LateEdges,
            _ => EnabledSearches::All,
        };
        let first = program.run(scope, &[]).run;
        let mut planner = Planner::new(&settings, reach, traits, (scope, &first), earlier.as_ref());
        while let Some(batch) = planner.next_batch(&hunt.view, &mut hunt.purse) {
            let results = Vec::from_iter(batch.items.iter().map(|item| hunt.execute(program, item, batch.limit)));
            hunt.cost += results
                .iter()
                .filter(|_| !batch.is_proof)
                .map(|result| result.cost)
                .sum::<Cost>();
            planner.apply_results(&batch, &results, &mut hunt.purse);
        }
        let progress = planner.progress(&hunt.view);
        (hunt.is_finished, hunt.untested) = (progress.is_finished, progress.untested);
        earlier = Some(planner);
    }
    hunt
}

fn text(items: &[WorkItem]) -> Vec<String> {
    items.iter().map(|item| format!("{item:?}")).collect()
}

fn short(edges: u64) -> Program {
    Program {
        edges: (edges, 0),
        late_edges: 0,
        steps: 100,
        stale_factor: 1,
        changed: None,
        proven_at: None,
    }
}

#[test]
fn every_hunt_ends_and_has_tested_each_edge_of_the_chain() {
    for (seed, effort) in (0..40).zip([Effort::Normal, Effort::Thorough].into_iter().cycle()) {
        let program = Program::random(seed);
        let hunt = hunt(&program, effort, None);
        assert!(hunt.is_finished, "{program:?}");
        let mut edges = 1..=program.edges.0 + program.edges.1;
        assert!(edges.all(|edge| hunt.paused.contains(&edge)), "{program:?}");
        assert_eq!(hunt.is_proven, program.proven_at.is_some(), "{program:?}");
    }
}

#[test]
fn the_counted_cost_of_a_suite_never_exceeds_its_price() {
    for seed in 0..30 {
        let mut rng = Rng::new(seed);
        let programs = Vec::from_iter((0..1 + rng.bits() % 20).map(|_| Program::random(rng.bits())));
        let describe = |program: &Program| FirstRunStats {
            counts: program.run(Scope::Whole, &[]).run.counts,
            skipped: 0,
            edges: program.edges.0 as u32,
            is_suspicious: program.proven_at.is_some(),
            has_changed: rng.chance(1, 4),
        };
        let firsts = Vec::from_iter(programs.iter().map(describe));
        let detection_pass: Cost = firsts.iter().map(|first| first.counts.cost_with_detector()).sum();
        let (mut pool, mut cost) = (BudgetPool::new(SUITE_POOL_BUDGET, &firsts), detection_pass);
        for wave in price::batch_tests_by_priority(&firsts) {
            let shares = Vec::from_iter(wave.iter().map(|test| pool.grant_budget(&firsts[*test])));
            for (test, share) in wave.into_iter().zip(shares) {
                assert!(share >= firsts[test].reserved_budget());
                let hunt = hunt(&programs[test], Effort::Normal, Some(share));
                assert!(hunt.is_finished || hunt.purse.is_closed(), "{:?}", programs[test]);
                pool.return_unspent(share - hunt.purse.spent_cost());
                cost += hunt.cost;
            }
        }
        let price = 2 * detection_pass + TEST_BUDGET * programs.len() as Cost + SUITE_POOL_BUDGET;
        assert!(cost <= price, "seed {seed}: {cost} of {price}");
    }
}

#[test]
fn a_smaller_share_ends_the_same_search_earlier() {
    for seed in 0..20 {
        let program = Program {
            steps: 1 << (seed % 14),
            ..Program::random(seed)
        };
        let whole = hunt(&program, Effort::Normal, Some(Cost::MAX));
        let part = hunt(&program, Effort::Normal, Some(Rng::new(seed).bits() % whole.cost));
        assert!(whole.is_finished && !part.is_finished && part.purse.is_closed());
        assert!(text(&whole.items).starts_with(&text(&part.items)), "{program:?}");
    }
}

#[test]
fn the_thorough_effort_continues_the_normal_one() {
    let [normal, thorough] =
        [Effort::Normal, Effort::Thorough].map(|effort| text(&hunt(&short(9), effort, None).items));
    assert!(thorough.len() > normal.len() && thorough.starts_with(&normal));
}

#[test]
fn the_quick_effort_only_tries_its_candidate() {
    for proven_at in [None, Some(1)] {
        let hunt = hunt(&Program { proven_at, ..short(5) }, Effort::Quick, None);
        assert!(hunt.items.iter().all(|item| matches!(item, WorkItem::Try { .. })));
        assert_eq!(hunt.is_proven, proven_at.is_some());
    }
}

#[test]
fn the_share_of_one_test_suffices_for_many_edges() {
    let hunt = hunt(&short(300), Effort::Normal, Some(TEST_BUDGET));
    assert_eq!((hunt.untested, hunt.paused.len()), (0, 300));
}

#[test]
fn a_long_loop_has_every_kind_of_run_in_its_beginning_and_few_whole_runs() {
    let program = Program {
        steps: 10_000_000,
        ..short(8)
    };
    let items = hunt(&program, Effort::Normal, None).items;
    let count = |wanted: &dyn Fn(&WorkItem) -> bool| items.iter().filter(|item| wanted(item)).count();
    assert!(count(&|item| matches!(item, WorkItem::StaleReads { scope, .. } if *scope == Scope::Beginning)) >= 24);
    assert!(count(&|item| matches!(item, WorkItem::Random(run) if run.scope == Scope::Beginning)) >= 16);
    let is_whole = |item: &WorkItem| matches!(item, WorkItem::Detect { scope, .. } | WorkItem::StaleReads { scope, .. } if *scope == Scope::Whole);
    assert!(count(&is_whole) <= 6);
}

#[test]
fn very_costly_whole_runs_only_test_the_edges_of_later_phases() {
    let program = Program {
        steps: 10_000_000,
        late_edges: 8,
        ..short(8)
    };
    let detecting = |effort| {
        let hunt = hunt(&program, effort, None);
        assert!(hunt.is_finished && hunt.untested == 0);
        assert!((1..=16).all(|edge| hunt.paused.contains(&edge)));
        let is_whole = |item: &&WorkItem| matches!(item, WorkItem::Detect { scope, .. } if *scope == Scope::Whole);
        hunt.items.iter().filter(is_whole).count()
    };
    // One run pauses at the edges of the beginning, and one at the later ones.
    assert_eq!(detecting(Effort::Normal), 2);
    assert!(detecting(Effort::Thorough) >= 100);
}

#[test]
fn an_edge_in_a_changed_function_is_the_first_to_have_a_run_of_its_own() {
    let first_single = |changed| {
        let single = |item: WorkItem| match item {
            WorkItem::Detect { schedule, .. } => Some(paused_by(&schedule)).filter(|paused| paused.len() == 1),
            _ => None,
        };
        let items = hunt(&Program { changed, ..short(12) }, Effort::Normal, None).items;
        items.into_iter().find_map(single)
    };
    assert_eq!([None, Some(9)].map(first_single), [Some(vec![1]), Some(vec![9])]);
}

#[test]
fn an_edge_between_calls_that_no_run_reaches_stays_untested() {
    let (program, view, mut purse) = (short(1), FindingsView::default(), CostBudget::new(None));
    let traits = ProgramTraits {
        can_enumerate: true,
        ..ProgramTraits::default()
    };
    let mut first = program.run(Scope::Whole, &[]).run;
    // The exhaustive search leaves out a program with so many threads.
    first.counts.threads = 20;
    let mut planner = Planner::new(
        &PlannerSettings::default(),
        EnabledSearches::All,
        traits,
        (Scope::Whole, &first),
        None,
    );
    while let Some(batch) = planner.next_batch(&view, &mut purse) {
        let result = |item: &WorkItem| {
            if let WorkItem::Detect { schedule, .. } = item {
                return program.run(Scope::Whole, &paused_by(schedule));
            }
            let mut result = program.run(Scope::Whole, &[]);
            result.run.processes[0].1.reached = false;
            result
        };
        planner.apply_results(&batch, &Vec::from_iter(batch.items.iter().map(result)), &mut purse);
    }
    let progress = planner.progress(&view);
    assert_eq!((progress.edges.edges, progress.untested), (2, 1));
    assert!(!progress.has_tested_all);
}

/// The candidates, of 50 that never meet, that get tries when each costs a tenth of the share.
fn tried_in_vain(has_failing_race: bool) -> usize {
    let settings = PlannerSettings {
        tries: 20,
        ..PlannerSettings::default()
    };
    let first = short(1).run(Scope::Whole, &[]).run;
    let traits = ProgramTraits::default();
    let mut planner = Planner::new(
        &settings,
        EnabledSearches::Candidates,
        traits,
        (Scope::Whole, &first),
        None,
    );
    let group = OpenRaceGroup {
        is_urgent: true,
        ..OpenRaceGroup::default()
    };
    let mut view = FindingsView {
        open: vec![group; 50],
        has_failing_race,
        ..FindingsView::default()
    };
    let mut purse = CostBudget::new(Some(TEST_BUDGET));
    while let Some(batch) = planner.proof_batch(&view, &purse) {
        let results = Vec::from_iter(batch.items.iter().map(|item| {
            let WorkItem::Try { group, until, .. } = item else {
                panic!("{item:?} is no try");
            };
            view.open[*group].tries = *until;
            ItemResult {
                cost: TEST_BUDGET / 10,
                ..ItemResult::default()
            }
        }));
        planner.apply_results(&batch, &results, &mut purse);
    }
    view.open.iter().filter(|group| group.tries > 0).count()
}

#[test]
fn once_a_race_fails_the_test_its_share_limits_the_tries_that_prove_nothing() {
    assert_eq!((tried_in_vain(false), tried_in_vain(true)), (50, 10));
}

#[test]
fn an_ablation_removes_the_runs_of_its_search_and_keeps_the_others() {
    let kinds = |ablated| {
        let items = hunt_without(ablated, &short(9), Effort::Normal, None).items;
        let has = |test: fn(&WorkItem) -> bool| items.iter().any(test);
        [
            has(|item| matches!(item, WorkItem::Detect { schedule, .. } if schedule.is_edge_test())),
            has(|item| matches!(item, WorkItem::Random(_))),
            has(|item| matches!(item, WorkItem::StaleReads { .. })),
            has(|item| matches!(item, WorkItem::FreedUses(..))),
        ]
    };
    assert_eq!(kinds(None), [true; 4]);
    let rules = [Rule::EdgeTests, Rule::Random, Rule::StaleReads, Rule::FreedUses];
    for (position, rule) in rules.into_iter().enumerate() {
        assert_eq!(kinds(Some(rule)), [0, 1, 2, 3].map(|kind| kind != position), "{rule:?}");
    }
}
