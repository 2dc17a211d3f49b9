//! The store histories against litmus tests and an axiomatic checker.

mod axioms;
mod execution;

use deadheat_model::MemoryOrder::{self, Acquire, AcquireRelease, Relaxed, Release, SequentiallyConsistent};
use deadheat_model::weak::AtomicAction::{self, Fence, Load, Store, Update};
use deadheat_model::weak::MemoryModel::{C11, Tso};
use execution::{Event, Instruction, run};
use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};

const RUNS: usize = 10_000;

/// Threads are separated by `|`. An instruction is `R`, `W`, `U` (update) or `F`, then its location, then its order:
/// nothing, `a`cquire, `r`elease, `b`oth or `s`equentially consistent.
fn parse(text: &str) -> Vec<Vec<Instruction>> {
    let instruction = |word: &str| {
        let action = [Load, Store, Update, Fence]["RWUF".find(&word[..1]).unwrap()];
        let orders = [Acquire, Release, AcquireRelease, SequentiallyConsistent];
        let order = "arbs".find(&word[word.len() - 1..]).map_or(Relaxed, |at| orders[at]);
        (action, u64::from(word.contains('y')), order)
    };
    let thread = |text: &str| text.split_whitespace().map(instruction).collect();
    text.split('|').map(thread).collect()
}

/// For each load, by thread: how many writes to its location it has seen.
fn outcome(events: &[Event]) -> String {
    let mut loads: Vec<&Event> = events.iter().filter(|event| event.action == Load).collect();
    loads.sort_by_key(|load| load.thread);
    let seen = |load: &&Event| load.source.map_or(0, |source| events[source].rank).to_string();
    loads.iter().map(seen).collect()
}

/// A name, a program, its weak outcome, and whether that is seen under `c11` and under `tso`.
const LITMUS: [(&str, &str, &str, bool, bool); 32] = [
    ("SB", "Wx Ry | Wy Rx", "00", true, true),
    ("SB", "Wxr Rya | Wyr Rxa", "00", true, true),
    ("SB", "Wxs Rys | Wys Rxs", "00", false, false),
    ("SB", "Wxr Rys | Wyr Rxs", "00", true, true),
    ("SB", "Wx Fs Ry | Wy Fs Rx", "00", false, false),
    ("SB", "Wx Fb Ry | Wy Fb Rx", "00", true, true),
    ("SB", "Wx Fs Ry | Wys Rxs", "00", false, false),
    ("SB", "Uxb Rya | Uyb Rxa", "00", true, false),
    ("MP", "Wx Wy | Ry Rx", "10", true, false),
    ("MP", "Wx Wyr | Ry Rx", "10", true, false),
    ("MP", "Wx Wyr | Rya Rx", "10", false, false),
    ("MP", "Wxs Wys | Rys Rxs", "10", false, false),
    ("MP", "Wx Fr Wy | Ry Fa Rx", "10", false, false),
    // The last load is executed after the first update, and precedes it in the total order.
    ("sequence lock", "Uxs Wy | Ry Rxs", "10", true, false),
    ("IRIW", "Wx | Wy | Rx Ry | Ry Rx", "1010", true, false),
    ("IRIW", "Wxr | Wyr | Rxa Rya | Rya Rxa", "1010", true, false),
    ("IRIW", "Wxs | Wys | Rxs Rys | Rys Rxs", "1010", false, false),
    ("IRIW", "Wx | Wy | Rx Fs Ry | Ry Fs Rx", "1010", false, false),
    ("CoRR", "Wx | Rx Rx", "10", false, false),
    ("CoRR", "Wxr Wxr | Rxa Rxa", "21", false, false),
    ("WRC", "Wx | Rx Wy | Ry Rx", "110", true, false),
    ("WRC", "Wx | Rx Wyr | Rya Rx", "110", false, false),
    ("WRC", "Wx | Rx Fb Wy | Ry Fa Rx", "110", false, false),
    ("WRC", "Wxs | Rxs Wys | Rys Rxs", "110", false, false),
    ("release sequence", "Wx Wyr | Uy | Rya Rx", "20", false, false),
    ("release sequence", "Wx Wyr | Wy | Rya Rx", "20", true, false),
    ("release sequence", "Wx Wyr Wy | Rya Rx", "20", false, false),
    ("RWC", "Wxs | Rxa Rys | Wys Rxs", "100", true, false),
    ("RWC", "Wxs | Rxs Rys | Wys Rxs", "100", false, false),
    ("IRIW", "Wxs | Wys | Rxa Rys | Rya Rxs", "1010", true, false),
    // The update comes before the store, which has already been executed.
    ("MP", "Wx Wy | Ry Ux Rx", "11", true, false),
    // C++ allows this one, and RC11 does not.
    ("LB", "Rx Wy | Ry Wx", "11", false, false),
];

fn rng() -> TestRng {
    TestRng::deterministic_rng(RngAlgorithm::XorShift)
}

#[test]
fn litmus_tests_have_their_weak_outcomes_only_where_allowed() {
    let mut rng = rng();
    for (name, text, weak, c11, tso) in LITMUS {
        let program = parse(text);
        for (model, expected) in [(C11, c11), (Tso, tso)] {
            let is_seen = (0..RUNS).any(|_| outcome(&run(&program, model, &mut rng)) == weak);
            assert_eq!(is_seen, expected, "{name} `{text}` under {model:?}");
        }
    }
}

#[test]
fn two_plus_two_writes_end_with_both_first_stores_only_where_allowed() {
    let mut rng = rng();
    for (text, c11) in [
        ("Wx Wy | Wy Wx", true),
        ("Wxr Wyr | Wyr Wxr", true),
        ("Wxs Wys | Wys Wxs", false),
        ("Wx Fs Wy | Wy Fs Wx", false),
    ] {
        let program = parse(text);
        for (model, expected) in [(C11, c11), (Tso, false)] {
            let is_seen = (0..RUNS).any(|_| {
                let events = run(&program, model, &mut rng);
                let last = |location| events.iter().find(|e| e.rank == 2 && e.location == location).unwrap();
                (last(0).thread, last(1).thread) == (0, 1)
            });
            assert_eq!(is_seen, expected, "`{text}` under {model:?}");
        }
    }
}

fn orders_of(action: AtomicAction) -> [MemoryOrder; 4] {
    let synchronising = action.strongest_non_seq_cst_order();
    match action {
        Fence => [Acquire, Release, AcquireRelease, SequentiallyConsistent],
        _ => [Relaxed, Relaxed, synchronising, SequentiallyConsistent],
    }
}

#[test]
fn every_execution_of_a_random_program_satisfies_the_axioms() {
    let mut rng = rng();
    let mut beyond_tso = 0;
    for _ in 0..std::env::var("PROGRAMS").map_or(1500, |count| count.parse().unwrap()) {
        let mut program = vec![Vec::new(); rng.random_range(2..=4)];
        for _ in 0..rng.random_range(4..=12) {
            let action = [Load, Load, Load, Store, Store, Update, Fence][rng.random_range(0..7)];
            let instruction = (
                action,
                rng.random_range(0..2),
                orders_of(action)[rng.random_range(0..4)],
            );
            let thread = rng.random_range(0..program.len());
            program[thread].push(instruction);
        }
        for _ in 0..8 {
            let events = run(&program, C11, &mut rng);
            assert!(axioms::is_c11(&events), "{events:#?}");
            beyond_tso += usize::from(!axioms::is_tso(&events));
            let events = run(&program, Tso, &mut rng);
            assert!(axioms::is_tso(&events), "{events:#?}");
        }
    }
    assert!(beyond_tso > 0, "the checker tells the two models apart");
}
