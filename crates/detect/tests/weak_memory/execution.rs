//! Runs a small program on the engine, with a random schedule and random stale reads.

use deadheat_detect::{AtomicEvent, AtomicKind, HappensBefore, Keep, Missable};
use deadheat_model::weak::{AtomicAction, MemoryModel};
use deadheat_model::{MemoryOrder, ThreadId};
use proptest::prelude::RngExt;
use proptest::test_runner::TestRng;

/// One operation on location 0 or 1.
pub type Instruction = (AtomicAction, u64, MemoryOrder);

/// An executed instruction. A write stores its own index plus one, so a value names the write that was read.
#[derive(Clone, Copy, Debug)]
pub struct Event {
    pub thread: usize,
    pub action: AtomicAction,
    pub location: u64,
    pub order: MemoryOrder,
    /// The index of the write that it reads; `None` for the initial value.
    pub source: Option<usize>,
    /// The place of a write in the modification order of its location, from 1.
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

/// The events in the order of execution.
pub fn run(program: &[Vec<Instruction>], model: MemoryModel, rng: &mut TestRng) -> Vec<Event> {
    let mut engine = HappensBefore::new(Keep::Full);
    engine.enable_store_histories();
    let mut left: Vec<&[Instruction]> = program.iter().map(Vec::as_slice).collect();
    let (mut memory, mut events) = ([0; 2], Vec::new());
    let closes_windows = rng.random_range(0..3) == 0;
    let mut modification_orders = [Vec::new(), Vec::new()];
    let allowed = |missable: Missable| match model {
        MemoryModel::Tso => missable.tso,
        _ => missable.c11,
    };
    while left.iter().any(|instructions| !instructions.is_empty()) {
        let thread = rng.random_range(0..left.len());
        let Some(&(action, location, order)) = left[thread].split_off_first() else {
            continue;
        };
        // In a long run, a window of the total order can end anywhere.
        if closes_windows && rng.random_range(0..6) == 0 {
            engine.order_past_sc_before_future();
        }
        let (id, mut value) = (ThreadId(thread as u32), memory[location as usize]);
        let event = AtomicEvent {
            address: 0x1000 + 8 * location,
            size: 8,
            kind: match action {
                AtomicAction::Load => AtomicKind::Load,
                AtomicAction::Store => AtomicKind::Store,
                _ => AtomicKind::Arithmetic,
            },
            order,
            before: Some(value),
        };
        if action == AtomicAction::Load {
            let age = rng.random_range(0..=allowed(engine.count_missable_stores(id, &event)));
            if age > 0 {
                value = engine.make_next_load_stale(&event, age).unwrap().value;
            }
        }
        let overtaken = matches!(action, AtomicAction::Store | AtomicAction::Update)
            .then(|| rng.random_range(0..=allowed(engine.count_overtakable_stores(id, &event))))
            .filter(|age| engine.make_next_store_overtake(&event, *age).is_some());
        if let Some(age) = overtaken {
            value = engine.stale_value_at_age(event.address, age).unwrap().value;
        }
        match action {
            AtomicAction::Fence => engine.fence(id, order),
            _ => engine.atomic(id, event),
        }
        let address = event.address;
        let event = Event {
            thread,
            action,
            location,
            order,
            source: (value as usize).checked_sub(1),
            rank: 0,
        };
        events.push(event);
        let writes = &mut modification_orders[location as usize];
        if let Some(age) = overtaken {
            engine.set_overtaking_store_value(address, age, events.len() as u64);
            writes.insert(writes.len() - age, events.len() - 1);
        } else if event.writes() {
            memory[location as usize] = events.len() as u64;
            writes.push(events.len() - 1);
        }
    }
    for (rank, write) in modification_orders.into_iter().flat_map(|writes| (1..).zip(writes)) {
        events[write].rank = rank;
    }
    events
}
