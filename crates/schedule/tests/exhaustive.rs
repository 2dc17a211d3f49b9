//! Race-directed runs against all interleavings of random tiny programs: no race that some interleaving has
//! is missed over enough seeds, and none is met that no interleaving has.

use deadheat_schedule::{PATIENCE, Parameters};
use proptest::prelude::*;
use crate::tiny::oracle::{co_enabled, conflicting};
use crate::tiny::{by_the_paper, directed, pair};

/// Seeds tried on a pair that no interleaving has.
const SEEDS: u64 = 100;
/// Seeds after which a pair that some interleaving has counts as missed.
const ENOUGH: u64 = 20_000;

/// The paper's algorithm on most seeds. It cannot meet every race: a thread that is postponed lets the others
/// run to their end, though the race may need its statement executed before. So some seeds postpone for a
/// few statements only, and some not at all.
fn varied(seed: u64) -> Parameters {
    let paper = by_the_paper(seed);
    match seed % 4 {
        0 | 1 => paper,
        2 => Parameters {
            patience: 1 + seed / 4 % 8,
            ..paper
        },
        _ => Parameters {
            postponements: 0,
            patience: PATIENCE,
            ..paper
        },
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn meets_the_races_that_interleavings_have_and_no_others(program in crate::tiny::generate::programs()) {
        let real = co_enabled(&program);
        for (first, second) in conflicting(&program) {
            let sides = pair(first, second);
            let meets = |seed| {
                let outcome = directed(&program, &sides, varied(seed));
                assert!(!outcome.hang);
                !outcome.met.is_empty()
            };
            if real.contains(&(first, second)) {
                prop_assert!((0..ENOUGH).any(meets), "missed ({first}, {second})");
            } else {
                prop_assert!(!(0..SEEDS).any(meets), "false ({first}, {second})");
            }
        }
    }
}

/// How much the paper's algorithm alone meets: nearly all, with few seeds.
#[test]
fn the_paper_alone_meets_most() {
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;
    let mut runner = TestRunner::deterministic();
    let (mut real, mut met, mut at_once) = (0, 0, 0);
    for _ in 0..1000 {
        let program = crate::tiny::generate::programs()
            .new_tree(&mut runner)
            .expect("a program")
            .current();
        for (first, second) in co_enabled(&program) {
            let sides = pair(first, second);
            let meets = |seed: &u64| !directed(&program, &sides, by_the_paper(*seed)).met.is_empty();
            real += 1;
            met += usize::from((0..50).any(|seed| meets(&seed)));
            at_once += (0..10).filter(meets).count();
        }
    }
    println!(
        "{met} of {real} races met within 50 seeds; {:.2} of single runs",
        at_once as f64 / (10 * real) as f64
    );
    assert!(real > 500, "{real}");
    assert!(100 * met >= 97 * real, "{met} of {real}");
    assert!(at_once >= 8 * real, "{at_once} of {}", 10 * real);
}
