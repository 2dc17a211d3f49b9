//! The ranking of candidates and the tests of edges, held against all interleavings of tiny programs.

mod execution;
mod program;

// These are only checked here, which is quicker than linking each.
#[allow(dead_code)]
#[path = "../../examples/figures.rs"]
mod figures_example;
#[allow(dead_code)]
#[path = "../../examples/schedules.rs"]
mod schedules_example;

use deadheat_model::search::{Prefix, Reversals};
use deadheat_planner::frontier::{EdgeFrontier, EdgeTest};
use deadheat_schedule::Kind;
use deadheat_wire::plan::ProcessName;
use execution::{Execution, run};
use program::{Program, generate, reachable_races};
use std::collections::BTreeSet;

const PROGRAMS: u64 = 300;
const FIFO: Kind = Kind::Fifo { quantum: 0 };

fn run_test(program: &Program, base: Kind, test: &EdgeTest) -> Execution {
    let reversals = Reversals {
        sources: test.sources.clone(),
        length: test.length,
        frames: 1,
        ..Reversals::default()
    };
    let prefix = test.prefixes.first().map(|(_, prefix)| prefix.clone());
    run(program, base, prefix.unwrap_or_default(), &reversals)
}

/// The same test without the pauses at other edges.
fn of_one_edge(test: EdgeTest) -> EdgeTest {
    let edge = test.prefixes.iter().find_map(|(_, prefix)| prefix.reverse);
    EdgeTest {
        sources: Vec::from_iter(edge.map(|edge| edge.source.location)),
        ..test
    }
}

/// The runs of a search that tests every occurrence of every edge, without any random schedule.
fn search(program: &Program) -> Vec<Execution> {
    let (mut frontier, mut runs) = (EdgeFrontier::default(), Vec::new());
    let mut fixed = [FIFO, Kind::Newest { quantum: 0 }, Kind::Fifo { quantum: 2 }].into_iter();
    loop {
        let next = fixed.next().map(|base| (base, EdgeTest::default()));
        let next = next.or_else(|| {
            Some((
                FIFO,
                frontier
                    .next_multi_edge_test()
                    .map(of_one_edge)
                    .or_else(|| frontier.next_pair_test())?,
            ))
        });
        let Some((base, test)) = next else { break };
        let execution = run_test(program, base, &test);
        assert!(test.prefixes.is_empty() || execution.observed.reached, "{program:?}");
        frontier.record_run(&test, &[(ProcessName::FIRST, &execution.observed)]);
        runs.push(execution);
    }
    assert_eq!(frontier.untested_edges().count(), 0, "{program:?}");
    runs
}

#[test]
fn no_reachable_race_is_resolved_as_a_hand_off() {
    let (mut hand_offs, mut promoted, mut missed) = (0, 0, Vec::new());
    for seed in 0..PROGRAMS {
        let program = generate(seed);
        let (races, runs) = (reachable_races(&program), search(&program));
        let listed: BTreeSet<_> = runs.iter().flat_map(|run| run.hybrid.clone()).collect();
        let unordered: BTreeSet<_> = runs.iter().flat_map(|run| run.reads_from.clone()).collect();
        let resolved = &listed - &unordered;
        missed.extend(resolved.intersection(&races).map(|race| (seed, *race)));
        hand_offs += resolved.len();
        promoted += (&runs[0].hybrid - &runs[0].reads_from).intersection(&races).count();
    }
    assert_eq!(missed, [], "races that were resolved as hand-offs, by seed");
    assert!(hand_offs > 1, "only {hand_offs} true hand-offs");
    assert!(promoted > 15, "only {promoted} races were hidden in the first schedule");
}

#[test]
fn recorded_time_slices_repeat_the_run() {
    for seed in 0..PROGRAMS / 5 {
        let program = generate(seed);
        let first = run_test(&program, Kind::Random { seed, switch: 400 }, &EdgeTest::default());
        let prefix = Prefix {
            slices: first.observed.slices.clone(),
            reverse: None,
        };
        let test = EdgeTest {
            prefixes: vec![(ProcessName::FIRST, prefix)],
            ..EdgeTest::default()
        };
        assert_eq!(run_test(&program, FIFO, &test).observed, first.observed, "seed {seed}");
    }
}
