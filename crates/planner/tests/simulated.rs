//! The planner against a simulated program and executor.

use deadheat_model::ThreadId;
use deadheat_model::search::{Edge, Observed, Occurrence, Slice, SliceEnd, Source};
use deadheat_planner::{
    Counts, EdgeClass, Effort, Facts, Item, Novelty, Observation, OpenGroup, Planner, RunEnd, Schedule, Scope, Settings,
};
use deadheat_schedule::Rng;
use deadheat_wire::plan::{Mode, Plan, Policy, ProcessName};
use std::collections::BTreeSet;

/// A program with a chain of edges, each of which shows only while the one before it is reversed.
#[derive(Clone, Debug)]
struct Program {
    /// The edges that every run shows, and those in the chain behind the last of them.
    edges: (u64, u64),
    steps: u64,
    novelty: Novelty,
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
            steps: 1 << (rng.bits() % 24),
            novelty: Novelty::New,
            changed: None,
            proven_at: rng.chance(1, 2).then(|| 1 + (rng.bits() % 3) as u32),
        }
    }

    fn run(&self, scope: Scope, paused: &[u64]) -> Observation {
        let bound = scope
            .apply(Plan::new(Mode::Granules { per_signature: 1 }, Policy::Fifo))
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
        let locations = 1..=last.min(self.edges.0 + self.edges.1);
        let edge = |location| Edge {
            source: Occurrence {
                thread: ThreadId(0),
                point: location,
                location,
                slice: 0,
            },
            reader: ThreadId(1),
            target: 1000 + location,
        };
        let source = |location| Source {
            location,
            occurrences: 1,
            reversed: paused.contains(&location).into(),
            forced: 0,
        };
        let observed = Observed {
            slices: vec![Slice {
                thread: ThreadId(0),
                until: steps,
                end: SliceEnd::Blocked,
            }],
            edges: locations.clone().map(edge).collect(),
            sources: locations.clone().map(source).collect(),
            reached: true,
            ..Observed::default()
        };
        let mut result = Observation::default();
        result.run.end = if steps < self.steps {
            RunEnd::Bounded
        } else {
            RunEnd::Passed
        };
        result.run.counts = Counts {
            threads: 2,
            steps,
            ..Counts::default()
        };
        (result.cost, result.run.thread_steps) = (result.run.counts.detection_cost(), vec![steps]);
        result.run.processes = vec![(ProcessName::FIRST, observed)];
        result.run.classes = locations
            .map(|location| {
                (
                    location,
                    EdgeClass {
                        novelty: self.novelty,
                        is_own: true,
                        has_changed: self.changed == Some(location),
                    },
                )
            })
            .collect();
        result.run.stale_opportunities = 1;
        result
    }
}

fn paused_by(schedule: &Schedule) -> Vec<u64> {
    match schedule.apply(&Plan::new(Mode::Schedule, Policy::Fifo)).policy {
        Policy::Search(search) => search.reversals.sources,
        _ => Vec::new(),
    }
}

#[derive(Default)]
struct Hunt {
    items: Vec<Item>,
    paused: BTreeSet<u64>,
    is_proven: bool,
    is_finished: bool,
    tested: BTreeSet<u64>,
}

/// Hunts until the planner is finished, or `max_items` are done.
fn hunt(program: &Program, effort: Effort, max_items: usize) -> Hunt {
    let mut planner = Planner::new(Settings {
        effort,
        tries: 20,
        switch: 205,
        ..Settings::default()
    });
    let mut facts = Facts {
        frees: true,
        can_read_stale: effort != Effort::Quick,
        ..Facts::default()
    };
    let (mut hunt, mut is_ranked) = (Hunt::default(), false);
    while let Some(batch) = planner.next(&facts) {
        for item in batch {
            if hunt.items.len() == max_items {
                return hunt;
            }
            let result = match &item {
                Item::Check(scope) | Item::FreedUses(scope, _) | Item::StaleReads { scope, .. } => {
                    program.run(*scope, &[])
                }
                Item::Baseline { .. } => program.run(Scope::Whole, &[]),
                Item::Random(run) => program.run(run.scope, &[]),
                Item::Detect { scope, schedule, .. } => {
                    hunt.paused.extend(paused_by(schedule));
                    program.run(*scope, &paused_by(schedule))
                }
                _ => Observation::default(),
            };
            match &item {
                Item::Check(_) => facts.needs_ranking = !is_ranked,
                Item::Rank { .. } if !std::mem::replace(&mut is_ranked, true) => {
                    (facts.needs_ranking, facts.open) =
                        (false, Vec::from_iter(program.proven_at.map(|_| OpenGroup::default())));
                }
                Item::Try { until, tries, .. } => {
                    hunt.is_proven = program.proven_at <= Some(*until);
                    facts.open[0] = OpenGroup {
                        tries: *until,
                        is_proven: hunt.is_proven,
                        is_shared: false,
                    };
                    facts.open.retain(|group| group.tries < tries.max);
                    facts.needs_minimising = hunt.is_proven && facts.open.is_empty();
                }
                Item::Minimise(_) => facts.needs_minimising = false,
                _ => {}
            }
            planner.apply(&item, &result);
            hunt.items.push(item);
        }
    }
    let progress = planner.progress(&facts);
    (hunt.is_finished, hunt.tested) = (progress.is_finished, progress.tested.into_iter().collect());
    hunt
}

fn text(items: &[Item]) -> Vec<String> {
    items.iter().map(|item| format!("{item:?}")).collect()
}

const NO_LIMIT: usize = 100_000;

#[test]
fn every_hunt_ends_and_has_tested_each_edge_of_the_chain() {
    for (seed, effort) in (0..40).zip([Effort::Normal, Effort::Thorough].into_iter().cycle()) {
        let program = Program::random(seed);
        let hunt = hunt(&program, effort, NO_LIMIT);
        assert!(hunt.is_finished, "{program:?}");
        assert!(
            (1..=program.edges.0 + program.edges.1).all(|edge| hunt.paused.contains(&edge)),
            "{program:?}"
        );
        assert_eq!(hunt.is_proven, program.proven_at.is_some(), "{program:?}");
        assert!(matches!(hunt.items[0], Item::Check(Scope::Whole)));
    }
}

#[test]
fn a_stopped_hunt_is_a_prefix_of_the_whole_one() {
    for seed in 0..20 {
        let program = Program::random(seed);
        let whole = text(&hunt(&program, Effort::Normal, NO_LIMIT).items);
        let limit = Rng::new(seed).bits() as usize % whole.len();
        assert_eq!(text(&hunt(&program, Effort::Normal, limit).items), whole[..limit]);
    }
}

#[test]
fn the_quick_effort_runs_one_schedule_and_tries_its_candidate() {
    for proven_at in [None, Some(1)] {
        let hunt = hunt(
            &Program {
                proven_at,
                ..Program::random(1)
            },
            Effort::Quick,
            NO_LIMIT,
        );
        let is_schedule = |item: &&Item| {
            matches!(
                item,
                Item::Check(_) | Item::Detect { .. } | Item::Random(_) | Item::FreedUses(..) | Item::StaleReads { .. }
            )
        };
        assert_eq!(hunt.items.iter().filter(is_schedule).count(), 1);
        assert_eq!(
            hunt.items.iter().any(|item| matches!(item, Item::Baseline { .. })),
            proven_at.is_some()
        );
        assert_eq!(hunt.is_proven, proven_at.is_some());
    }
}

#[test]
fn a_test_whose_edges_are_shared_keeps_a_few_schedules_that_pause_at_them() {
    let program = |novelty| Program {
        edges: (10, 0),
        steps: 100,
        novelty,
        changed: None,
        proven_at: None,
    };
    let [new, shared] =
        [Novelty::New, Novelty::Shared].map(|novelty| hunt(&program(novelty), Effort::Normal, NO_LIMIT));
    assert!(
        shared.items.len() <= 12 && new.items.len() > 100,
        "{} and {}",
        shared.items.len(),
        new.items.len()
    );
    assert_eq!(shared.paused, new.paused);
}

#[test]
fn a_long_loop_has_every_kind_of_run_in_its_beginning_and_few_whole_runs() {
    let program = Program {
        edges: (8, 0),
        steps: 10_000_000,
        novelty: Novelty::New,
        changed: None,
        proven_at: None,
    };
    let items = hunt(&program, Effort::Normal, NO_LIMIT).items;
    assert!(matches!(items[1], Item::Check(Scope::Beginning)), "before the baseline");
    let count = |wanted: &dyn Fn(&Item) -> bool| items.iter().filter(|item| wanted(item)).count();
    assert!(
        count(&|item| matches!(
            item,
            Item::StaleReads {
                scope: Scope::Beginning,
                ..
            }
        )) >= 24
    );
    assert!(count(&|item| matches!(item, Item::Random(run) if run.scope == Scope::Beginning)) >= 40);
    assert!(
        count(&|item| matches!(
            item,
            Item::Detect {
                scope: Scope::Whole,
                ..
            } | Item::StaleReads {
                scope: Scope::Whole,
                ..
            }
        )) <= 6
    );
}

#[test]
fn an_edge_in_a_changed_function_is_tested_first() {
    let first_pause = |changed| {
        let program = Program {
            edges: (12, 0),
            steps: 100,
            changed,
            ..Program::random(0)
        };
        let pauses = |item: Item| match item {
            Item::Detect { schedule, .. } => Some(paused_by(&schedule)).filter(|paused| !paused.is_empty()),
            _ => None,
        };
        hunt(&program, Effort::Normal, NO_LIMIT)
            .items
            .into_iter()
            .find_map(pauses)
    };
    assert_eq!([None, Some(9)].map(first_pause), [Some(vec![1]), Some(vec![9])]);
}

#[test]
fn many_edges_are_shared_too_and_cost_a_further_test_few_runs() {
    let program = |novelty| Program {
        edges: (300, 0),
        steps: 1000,
        novelty,
        changed: None,
        proven_at: None,
    };
    let [new, known] =
        [Novelty::New, Novelty::NewCaller].map(|novelty| hunt(&program(novelty), Effort::Normal, NO_LIMIT));
    assert_eq!((new.tested.len(), known.paused.len()), (300, 300));
    assert!(
        4 * known.items.len() < new.items.len(),
        "{} and {}",
        known.items.len(),
        new.items.len()
    );
}
