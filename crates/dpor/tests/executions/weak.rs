//! Under `tso` and `c11`, the executions are those that the axiomatic checker accepts, and the runtime's store histories allow each.

use crate::machine::Instruction::{self, *};
use crate::machine::{Machine, Program};
use crate::{axioms, explore, explorer};
use deadheat_detect::{AtomicEvent, AtomicKind, HappensBefore, Keep};
use deadheat_model::MemoryOrder::{self, *};
use deadheat_model::execution::LoggedEventAction;
use deadheat_model::weak::{AtomicAction, MemoryModel};
use deadheat_schedule::Rng;
use std::collections::{BTreeSet, HashSet};

/// An event as the checker takes it.
#[derive(Clone, Copy, Debug)]
pub struct Event {
    pub thread: usize,
    pub action: AtomicAction,
    pub location: u32,
    pub order: MemoryOrder,
    pub source: Option<usize>,
    pub rank: usize,
}

impl Event {
    pub fn reads(&self) -> bool {
        matches!(self.action, AtomicAction::Load | AtomicAction::Update)
    }

    pub fn writes(&self) -> bool {
        matches!(self.action, AtomicAction::Store | AtomicAction::Update)
    }
}

fn parts(instruction: Instruction) -> Option<(AtomicAction, u32, MemoryOrder)> {
    match instruction {
        Load(location, order) => Some((AtomicAction::Load, location, order)),
        Store(location, _, order) => Some((AtomicAction::Store, location, order)),
        Add(location, order) => Some((AtomicAction::Update, location, order)),
        Fence(order) => Some((AtomicAction::Fence, 0, order)),
        _ => None,
    }
}

fn events(program: &Program, machine: &Machine<'_>) -> Vec<Event> {
    let of = |at: usize| parts(program.threads[machine.executed[at].0][machine.executed[at].1]);
    let kept: Vec<usize> = (0..machine.executed.len()).filter(|at| of(*at).is_some()).collect();
    let event = |&at: &usize| {
        let (action, location, order) = of(at).unwrap();
        let source = match &machine.log.events[at].action {
            LoggedEventAction::Access(access) if action != AtomicAction::Store => access.source,
            _ => None,
        };
        let rank = machine.writes[location as usize]
            .iter()
            .position(|write| write.1 as usize == at);
        Event {
            thread: machine.executed[at].0,
            action,
            location,
            order,
            source: source.and_then(|source| kept.iter().position(|at| *at == source as usize)),
            rank: rank.map_or(0, |rank| rank + 1),
        }
    };
    kept.iter().map(event).collect()
}

/// Every interleaving with every source and every place of a store. So there is no load buffering.
fn allowed(program: &Program, holds: fn(&[Event]) -> bool) -> BTreeSet<crate::Signature> {
    let mut start = Machine::new(program);
    (1..program.threads.len()).for_each(|_| start.step(0, 0));
    let (mut all, mut seen, mut open) = (BTreeSet::new(), HashSet::new(), vec![start]);
    while let Some(mut machine) = open.pop() {
        if !seen.insert(machine.signature()) || !holds(&events(program, &machine)) {
            continue;
        }
        all.extend(machine.enabled().is_empty().then(|| machine.signature()));
        for writes in &mut machine.writes {
            (1..).zip(writes).for_each(|(rank, write)| write.0 = 2 * rank);
        }
        for thread in machine.enabled() {
            let ranks = match machine.next(thread) {
                Some(Load(location, _) | Store(location, ..) | Add(location, _)) => {
                    machine.writes[location as usize].len() as u32
                }
                _ => 0,
            };
            for rank in (0..ranks).map(|rank| 2 * rank + 1).chain([u32::MAX]) {
                open.push(machine.clone());
                open.last_mut().unwrap().step(thread, rank);
            }
        }
    }
    all
}

/// Whether the store histories let a run make these events in this order.
fn histories_allow(events: &[Event]) -> bool {
    let mut engine = HappensBefore::new(Keep::Full);
    engine.enable_store_histories();
    events.iter().enumerate().all(|(at, event)| {
        let thread = deadheat_model::ThreadId(event.thread as u32);
        let rank = if event.reads() {
            event.source.map_or(0, |source| events[source].rank)
        } else {
            event.rank
        };
        let is_later = |other: &&Event| other.writes() && other.location == event.location && other.rank > rank;
        let age = events[..at].iter().filter(is_later).count();
        let kind = match event.action {
            AtomicAction::Load => AtomicKind::Load,
            AtomicAction::Store => AtomicKind::Store,
            AtomicAction::Update => AtomicKind::Arithmetic,
            _ => return (engine.fence(thread, event.order), true).1,
        };
        let (address, order) = (0x1000 + 8 * u64::from(event.location), event.order);
        let access = AtomicEvent {
            address,
            size: 8,
            kind,
            order,
            before: Some(at as u64),
        };
        let is_allowed = age == 0
            || match kind {
                AtomicKind::Load => {
                    age <= engine.count_missable_stores(thread, &access).c11
                        && engine.make_next_load_stale(&access, age).is_some()
                }
                _ => {
                    age <= engine.count_overtakable_stores(thread, &access).c11
                        && engine.make_next_store_overtake(&access, age).is_some()
                }
            };
        engine.atomic(thread, access);
        is_allowed
    })
}

fn generate(rng: &mut Rng) -> Program {
    let mut threads = vec![Vec::new(); 2 + rng.below(2) as usize];
    for _ in 0..4 + rng.below(4) {
        let (thread, location) = (rng.below(threads.len() as u64) as usize, rng.below(2) as u32);
        let (kind, strength) = (rng.below(8), rng.below(5) as usize);
        let order = |middle| [Relaxed, Relaxed, middle, SequentiallyConsistent, SequentiallyConsistent][strength];
        threads[thread].push(match kind {
            0..3 => Load(location, order(Acquire)),
            3..5 => Store(location, 1, order(Release)),
            5..7 => Add(location, order(AcquireRelease)),
            _ => Fence(
                [
                    Acquire,
                    Release,
                    AcquireRelease,
                    SequentiallyConsistent,
                    SequentiallyConsistent,
                ][strength],
            ),
        });
    }
    Program::new(threads, vec![0; 2])
}

fn compare(model: MemoryModel, holds: fn(&[Event]) -> bool) {
    let (mut rng, mut beyond_sc) = (Rng::new(7), 0);
    for _ in 0..std::env::var("PROGRAMS").map_or(120, |count| count.parse().unwrap()) {
        let (program, mut found) = (generate(&mut rng), BTreeSet::new());
        explore(explorer(model), &program, |machine| {
            assert!(found.insert(machine.signature()), "twice in {program:?}");
            assert!(
                histories_allow(&events(&program, machine)),
                "{:#?}",
                events(&program, machine)
            );
        });
        let expected = allowed(&program, holds);
        assert!(
            found == expected,
            "{} of {} in {program:?}",
            found.len(),
            expected.len()
        );
        beyond_sc += found.len() as u64 - explore(explorer(MemoryModel::Sc), &program, |_| {}).executions;
    }
    assert!(beyond_sc > 0);
}

#[test]
fn each_execution_that_c11_allows_is_made_once() {
    compare(MemoryModel::C11, axioms::is_c11);
}

#[test]
fn each_execution_that_tso_allows_is_made_once() {
    compare(MemoryModel::Tso, axioms::is_tso);
}
