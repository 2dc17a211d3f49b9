//! Under `sc`, the executions are those of all interleavings.

use crate::machine::Instruction::{self, *};
use crate::machine::{Machine, Program};
use crate::{Signature, batch, explore, explorer};
use deadheat_dpor::{DporExplorer, EnumerationBounds, Shard};
use deadheat_model::MemoryOrder::SequentiallyConsistent as SC;
use deadheat_model::execution::Primitive::*;
use deadheat_model::execution::WRITE_LOCKED_STATE;
use deadheat_model::weak::MemoryModel::Sc;
use deadheat_schedule::Rng;
use std::collections::{BTreeMap, BTreeSet, HashMap};

const LOCK: u32 = 2;
const SEMAPHORE: u32 = 4;
const COUNT: u32 = 5;

/// The executions of all interleavings, each with its fewest preemptions.
fn brute_force(program: &Program) -> BTreeMap<Signature, u32> {
    let (mut all, mut seen, mut open) = (BTreeMap::new(), HashMap::new(), vec![(Machine::new(program), 0, 0)]);
    while let Some((machine, running, preemptions)) = open.pop() {
        let enabled = machine.enabled();
        let fewest = seen
            .entry((machine.signature(), enabled.clone(), running))
            .or_insert(u32::MAX);
        if preemptions >= *fewest {
            continue;
        }
        *fewest = preemptions;
        if enabled.is_empty() {
            let fewest = all.entry(machine.signature()).or_insert(preemptions);
            *fewest = preemptions.min(*fewest);
        }
        for thread in enabled {
            let mut next = machine.clone();
            next.step(thread, u32::MAX);
            open.push((
                next,
                thread,
                preemptions + u32::from(thread != running && machine.is_enabled(running)),
            ));
        }
    }
    all
}

fn access(rng: &mut Rng) -> Vec<Instruction> {
    let location = rng.below(2) as u32;
    match rng.below(8) {
        0 | 1 => vec![Load(location, SC)],
        2 | 3 => vec![Store(location, 1 + rng.below(2), SC)],
        4 => vec![Add(location, SC)],
        5 => vec![Exchange(location, rng.below(2), 1 + rng.below(2))],
        6 => vec![Load(location, SC), StoreNext(1 - location)],
        _ => vec![
            Load(location, SC),
            SkipIf(rng.below(2), 1),
            Store(rng.below(2) as u32, 2, SC),
        ],
    }
}

fn synchronisation(rng: &mut Rng) -> Vec<Instruction> {
    let (lock, inner) = (LOCK + rng.below(4) as u32 / 3, access(rng));
    let section = |first: &[Instruction], last| [first, &inner, &[Sync(lock, last)]].concat();
    match rng.below(9) {
        0 | 1 => section(&[Sync(lock, Lock)], Unlock),
        2 => section(&[Sync(lock, ReadLock)], Decrement),
        3 => vec![
            Sync(lock, TryLock),
            SkipIf(WRITE_LOCKED_STATE, 3),
            SkipIf(1, 2),
            SkipIf(2, 1),
            Sync(lock, Unlock),
        ],
        4 => vec![
            Sync(lock, Lock),
            Sync(5 - lock, Lock),
            Sync(5 - lock, Unlock),
            Sync(lock, Unlock),
        ],
        5 => vec![Sync(SEMAPHORE, Increment)],
        6 => vec![Sync(SEMAPHORE, [Decrement, TryDecrement][rng.below(2) as usize])],
        _ => inner,
    }
}

fn wait(rng: &mut Rng) -> Vec<Instruction> {
    match rng.below(4) {
        0 => vec![Await(rng.below(2) as u32, 1 + rng.below(2))],
        _ => access(rng),
    }
}

fn generate(rng: &mut Rng, statement: fn(&mut Rng) -> Vec<Instruction>, drops: bool) -> Program {
    let mut threads = vec![Vec::new(); 2 + rng.below(2) as usize];
    for _ in 0..3 + rng.below(4) {
        let thread = rng.below(threads.len() as u64) as usize;
        threads[thread].push(statement(rng));
    }
    for thread in threads.iter_mut().filter(|_| drops) {
        let (at, destructor) = (rng.below(thread.len() as u64 + 1) as usize, access(rng));
        thread.insert(
            at,
            [vec![Drop(COUNT), SkipIf(0, destructor.len())], destructor].concat(),
        );
    }
    let initial = vec![0, 0, 0, 0, rng.below(2), threads.len() as u64];
    Program::new(threads.iter().map(|statements| statements.concat()).collect(), initial)
}

/// Compares the executions, and after each batch the bound on preemptions. Returns how many executions were made twice.
fn compare(seed: u64, statement: fn(&mut Rng) -> Vec<Instruction>, drops: bool) -> usize {
    let (mut rng, mut repeated) = (Rng::new(seed), 0);
    for _ in 0..std::env::var("PROGRAMS").map_or(80, |count| count.parse().unwrap()) {
        let program = generate(&mut rng, statement, drops);
        let (expected, mut explorer, mut found) = (brute_force(&program), explorer(Sc), BTreeSet::new());
        while batch(&mut explorer, &program, |machine| {
            repeated += usize::from(!found.insert(machine.signature()))
        }) {
            let is_due = |preemptions: u32| Some(preemptions) <= explorer.progress().preemptions;
            let is_covered =
                |(signature, preemptions): (&Signature, &u32)| !is_due(*preemptions) || found.contains(signature);
            assert!(expected.iter().all(is_covered), "{program:?}");
        }
        assert!(explorer.progress().is_exhaustive(), "{program:?}");
        assert!(
            found.iter().eq(expected.keys()),
            "{} of {} in {program:?}",
            found.len(),
            expected.len()
        );
    }
    repeated
}

#[test]
fn each_execution_of_atomics_is_made_once() {
    assert_eq!(compare(1, access, false), 0);
}

#[test]
fn each_execution_with_locks_and_semaphores_is_made_once() {
    assert_eq!(compare(2, synchronisation, false), 0);
}

#[test]
#[ignore = "takes ten seconds"]
fn each_owner_of_a_reference_is_the_last_once() {
    assert_eq!(compare(3, access, true), 0);
    assert_eq!(compare(4, synchronisation, true), 0);
}

#[test]
fn spin_loops_lose_no_execution() {
    assert!(
        compare(5, wait, false) > 0,
        "rounds that fail are executions of their own"
    );
}

fn readers(count: u32) -> Program {
    let reader = |own: u32| vec![Load(own, SC), Load(0, SC)];
    let threads = [vec![Store(0, 1, SC)]].into_iter().chain((1..=count).map(reader));
    Program::new(threads.collect(), vec![0; count as usize + 1])
}

/// One thread looks for the last zero of an array, and each of the others increases an element.
fn last_zero(count: u32) -> Program {
    let search = (1..=count)
        .rev()
        .flat_map(|at| [Load(at, SC), SkipIf(0, 2 * at as usize - 1)]);
    let writer = |at: u32| vec![Load(at - 1, SC), StoreNext(at)];
    let threads = [search.chain([Load(0, SC)]).collect()]
        .into_iter()
        .chain((1..=count).map(writer));
    Program::new(threads.collect(), vec![0; count as usize + 1])
}

#[test]
fn the_counts_are_the_optimal_ones_of_abdulla_et_al() {
    for (program, optimal) in [
        (readers(8), 256),
        (readers(13), 8192),
        (last_zero(5), 64),
        (last_zero(10), 3328),
    ] {
        let progress = explore(explorer(Sc), &program, |_| {});
        assert_eq!((progress.executions, progress.runs), (optimal, optimal));
    }
}

#[test]
fn shards_divide_the_executions() {
    let (program, bounds) = (last_zero(10), EnumerationBounds { model: Sc, spurious: 0 });
    let (mut found, mut executions) = (BTreeSet::new(), 0);
    for index in 0..3 {
        let explorer = DporExplorer::new(bounds, 1, Some(Shard { index, count: 3 }));
        let progress = explore(explorer, &program, |machine| _ = found.insert(machine.signature()));
        assert!(progress.runs < 2000, "{progress:?}");
        executions += progress.executions;
    }
    assert_eq!((found.len(), executions), (3328, 3328));
}

#[test]
fn a_search_continues_from_its_stored_state_and_estimates_its_size() {
    let (program, mut explorer) = (readers(10), explorer(Sc));
    while explorer.progress().runs < 300 {
        batch(&mut explorer, &program, |_| {});
    }
    assert!(
        (512..2048).contains(&explorer.progress().estimate),
        "{:?}",
        explorer.progress()
    );
    assert!(!explorer.next_job_batch().is_empty(), "these jobs get no result");
    let restored = postcard::from_bytes(&postcard::to_vec(&explorer).unwrap()).unwrap();
    assert_eq!(explore(restored, &program, |_| {}).executions, 1024);
}
