//! A differential test: an exhaustive hunt of a compiled litmus test gives exactly the outcomes that RC11 allows.
//!
//! `PROGRAMS` sets the number of tests, and `PROPTEST_RNG_SEED` chooses others.

mod axioms;
mod program;

use crate::programs::{Place, guide, text};
use program::{Kind, Mode, Operation, Outcome, Program};
use proptest::test_runner::{RngAlgorithm, TestRng};
use std::collections::BTreeSet;

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().unwrap())
}

/// Whether the program has an outcome that it lacks if all its operations are sequentially consistent.
fn is_weak(program: &Program) -> bool {
    let strongest = program.iter().map(|operation| Operation {
        mode: Mode::SeqCst,
        kind: match operation.kind {
            Kind::Exchange(expected, _) => Kind::Exchange(expected, Mode::SeqCst),
            kind => kind,
        },
        ..*operation
    });
    axioms::outcomes(program) != axioms::outcomes(&Vec::from_iter(strongest))
}

/// The outcomes of all runs of a hunt, or its report if that is not exhaustive.
fn hunted(place: &Place, number: usize) -> Result<BTreeSet<Outcome>, String> {
    let (number, file) = (number.to_string(), format!("outcomes-{number}"));
    let options = ["--require-exhaustive", "--no-isolation", "--budget=1h", "--jobs=1"];
    let output = place
        .tool(&[&["hunt"], &options[..], &["--", "./litmus", &number, &file]].concat())
        .output();
    let output = output.unwrap();
    if !output.status.success() {
        return Err(text(&output));
    }
    let outcome = |line: &str| line.split_whitespace().map(|value| value.parse().unwrap()).collect();
    let outcomes = std::fs::read_to_string(place.join(&file)).unwrap();
    Ok(outcomes.lines().map(outcome).collect())
}

#[test]
fn an_exhaustive_hunt_has_the_outcomes_of_rc11() {
    let seed = number("PROPTEST_RNG_SEED", 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut rng = TestRng::from_seed(RngAlgorithm::XorShift, &[seed.to_le_bytes(); 2].concat());
    // Three of four have a weak outcome.
    let programs = Vec::from_iter((0..number("PROGRAMS", 8)).map(|at| {
        let mut candidates = std::iter::repeat_with(|| program::generate(&mut rng));
        candidates.find(|program| at % 4 == 0 || is_weak(program)).unwrap()
    }));
    let mut differences = Vec::new();
    for batch in programs.chunks(20) {
        let place = Place::new("rc11");
        place.write("litmus.c", &program::source(batch));
        guide::run(&place, "deadheat cc -g -O1 -pthread litmus.c -o litmus");
        for (at, program) in batch.iter().enumerate() {
            let allowed = axioms::outcomes(program);
            let difference = match hunted(&place, at) {
                Ok(seen) if seen == allowed => continue,
                Ok(seen) => format!("missing: {:?}\nforbidden: {:?}", &allowed - &seen, &seen - &allowed),
                Err(report) => report,
            };
            eprintln!("{program:?}\n{difference}");
            differences.push(difference);
        }
    }
    assert!(differences.is_empty(), "{} programs differ", differences.len());
}

#[test]
fn the_axioms_give_the_papers_answer_for_iriw() {
    let iriw = |first_loads: Mode| {
        let operations = [(0, 0), (1, 1), (2, 0), (2, 1), (3, 1), (3, 0)].into_iter().enumerate();
        let program = operations.map(|(at, (thread, location))| Operation {
            thread,
            kind: if thread < 2 { Kind::Store } else { Kind::Load },
            location,
            mode: if at == 2 || at == 4 { first_loads } else { Mode::SeqCst },
            operand: 1,
        });
        axioms::outcomes(&Vec::from_iter(program)).contains(&vec![0, 0, 1, 0, 1, 0, 1, 1, 0])
    };
    assert!(iriw(Mode::Acquire) && !iriw(Mode::SeqCst));
}
