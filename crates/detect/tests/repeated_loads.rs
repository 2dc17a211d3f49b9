//! A load that is repeated while [`HappensBefore::changes`] stays the same can be left out without changing any result.

use deadheat_detect::trace::{Analysis, Event, run1, run2};
use deadheat_detect::{AtomicEvent, AtomicKind, HappensBefore, Keep, Statements};
use deadheat_model::{MemoryOrder, ThreadId};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use std::collections::BTreeMap;

type Trace = Vec<(ThreadId, Event)>;

const THREADS: u32 = 3;
/// Offsets and sizes of the atomic variables. Three of them share a granule.
const VARIABLES: [(u64, u32); 4] = [(0, 4), (4, 4), (0, 8), (8, 8)];
const BASE: u64 = 0x1000;

/// An operation, with the value that it writes.
fn operation() -> impl Strategy<Value = (Event, u8)> {
    use MemoryOrder::{Acquire, AcquireRelease, Relaxed, Release};
    let atomic = |kind, orders: Vec<MemoryOrder>| {
        (select(VARIABLES.to_vec()), select(orders)).prop_map(move |((offset, size), order)| {
            let site = offset << 16 | u64::from(size) << 8 | (order as u64) << 1 | u64::from(kind != AtomicKind::Load);
            let (address, before) = (BASE + offset, None);
            Event::Atomic(
                site,
                AtomicEvent {
                    address,
                    size,
                    kind,
                    order,
                    before,
                },
            )
        })
    };
    let plain = (0..4u64, any::<bool>()).prop_map(|(n, write)| Event::Access {
        site: 1 << 32 | n << 1 | u64::from(write),
        address: BASE + 8 * n,
        size: 8,
        write,
    });
    let event = prop_oneof![
        8 => atomic(AtomicKind::Load, vec![Relaxed, Acquire]),
        2 => atomic(AtomicKind::Store, vec![Relaxed, Release]),
        3 => atomic(AtomicKind::Update, vec![Relaxed, Acquire, AcquireRelease]),
        3 => plain,
        1 => select(vec![Event::Fence(Acquire), Event::Fence(Release)]),
    ];
    (event, 0..2u8)
}

/// An execution in which each time slice repeats a few operations.
fn execution() -> impl Strategy<Value = Trace> {
    vec((1..=THREADS, vec(operation(), 1..4), 1..4usize), 1..10).prop_map(|slices| {
        let mut trace: Trace = (1..=THREADS)
            .map(|t| (ThreadId::MAIN, Event::Create(ThreadId(t))))
            .collect();
        let mut memory = [0; 16];
        for (thread, body, rounds) in slices {
            for (mut event, value) in body.repeat(rounds) {
                if let Event::Atomic(_, atomic) = &mut event {
                    let bytes = &mut memory[(atomic.address - BASE) as usize..][..atomic.size as usize];
                    atomic.before = Some(bytes.iter().rev().fold(0, |all, byte| all << 8 | u64::from(*byte)));
                    if atomic.writes() {
                        bytes.fill(0);
                        bytes[0] = value;
                    }
                }
                trace.push((ThreadId(thread), event));
            }
        }
        trace
    })
}

/// The execution as the runtime reports it to a detector with these clocks.
fn without_repetitions(trace: &Trace, keep: Keep) -> Trace {
    let (mut hb, mut running, mut made) = (HappensBefore::new(keep), ThreadId::MAIN, BTreeMap::new());
    let mut is_reported = |&(thread, event): &(ThreadId, Event)| {
        if std::mem::replace(&mut running, thread) != thread || matches!(event, Event::Fence(_)) {
            made.clear();
        }
        match event {
            Event::Create(child) => hb.created(thread, child),
            Event::Fence(order) => hb.fence(thread, order),
            Event::Atomic(site, atomic) => {
                if !atomic.writes() && made.insert(site, atomic.before) == Some(atomic.before) {
                    return false;
                }
                let before = hb.changes();
                hb.atomic(thread, atomic);
                if hb.changes() != before {
                    made.clear();
                }
            }
            _ => {}
        }
        true
    };
    trace.iter().copied().filter(|event| is_reported(event)).collect()
}

/// The pairs of statements, each with whether it is precise, and the lock words.
fn results(trace: &Trace) -> (Vec<(u64, u64, bool)>, Vec<u64>) {
    let Analysis { pairs, lock_words, .. } = run2(trace, Statements::everything(), &[]);
    let sites = pairs
        .iter()
        .map(|pair| (pair.first.site, pair.second.site, pair.precise));
    let mut pairs: Vec<_> = sites.map(|(a, b, precise)| (a.min(b), a.max(b), precise)).collect();
    pairs.sort_unstable();
    (pairs, lock_words)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn the_same_granules_and_pairs_are_found(trace in execution()) {
        prop_assert_eq!(run1(&without_repetitions(&trace, Keep::Hybrid), 0), run1(&trace, 0));
        prop_assert_eq!(results(&without_repetitions(&trace, Keep::Both)), results(&trace));
    }
}

#[test]
fn only_the_first_load_of_a_published_word_changes_anything() {
    let (writer, mut hb) = (ThreadId(1), HappensBefore::new(Keep::Both));
    let event = |kind, order| AtomicEvent {
        address: BASE,
        size: 8,
        kind,
        order,
        before: Some(1),
    };
    hb.created(ThreadId::MAIN, writer);
    hb.atomic(writer, event(AtomicKind::Store, MemoryOrder::Release));
    let changed = [(); 3].map(|()| {
        let before = hb.changes();
        hb.atomic(ThreadId::MAIN, event(AtomicKind::Load, MemoryOrder::Acquire));
        hb.changes() != before
    });
    assert_eq!(changed, [true, false, false]);
}
