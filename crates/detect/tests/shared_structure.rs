//! Locksets and vector clocks that share structure answer as plain sets and arrays do, and stay small.

use deadheat_detect::trace::{Event, analyse};
use deadheat_detect::{
    AtomicEvent, AtomicKind, Covered, Granules, HappensBefore, Keep, LockId, Lockset, Locksets, VectorClock,
};
use deadheat_model::{LockMode, MemoryOrder, ObjectId, ObjectKind, ThreadId};
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const MAIN: ThreadId = ThreadId::MAIN;

/// Locks, each with whether it is held for reading.
type Plain = BTreeSet<(u32, bool)>;

fn mode(read: bool) -> LockMode {
    if read { LockMode::Read } else { LockMode::Write }
}

fn listed(sets: &Locksets, set: Lockset) -> Vec<(u32, bool)> {
    sets.locks(set)
        .map(|(lock, mode)| (lock.0, mode == LockMode::Read))
        .collect()
}

/// Numbers that collide often, in one leaf and in distant ones.
fn number(strides: [u32; 4]) -> impl Strategy<Value = u32> {
    (0..3u32, proptest::sample::select(strides.to_vec()), 0..2u32).prop_map(|(n, stride, low)| n * stride + low)
}

fn weaker(a: &Plain, b: &Plain) -> bool {
    a.iter().all(|held| b.contains(held) || b.contains(&(held.0, false)))
}

proptest! {
    #[test]
    fn locksets_are_sets(changes in vec((0..2usize, number([1, 32, 1000, 1 << 29]), any::<bool>(), 0..3u8), 0..40)) {
        let mut sets = Locksets::new();
        let (mut ids, mut plain) = ([Lockset::EMPTY; 2], [Plain::new(), Plain::new()]);
        let mut numbers = BTreeMap::new();
        for (which, lock, read, removes) in changes {
            if removes == 0 {
                ids[which] = sets.without(ids[which], LockId(lock), mode(read));
                plain[which].remove(&(lock, read));
            } else {
                ids[which] = sets.with(ids[which], LockId(lock), mode(read));
                plain[which].insert((lock, read));
            }
            prop_assert_eq!(sets.contains(ids[which], LockId(lock), mode(read)), removes != 0);
            prop_assert_eq!(listed(&sets, ids[which]), Vec::from_iter(plain[which].clone()));
            prop_assert_eq!(*numbers.entry(plain[which].clone()).or_insert(ids[which]), ids[which]);
            let [a, b] = &plain;
            let excludes = a.iter().any(|x| b.iter().any(|y| x.0 == y.0 && !(x.1 && y.1)));
            prop_assert_eq!(sets.disjoint(ids[0], ids[1]), !excludes);
            prop_assert_eq!(sets.weaker(ids[0], ids[1]), weaker(a, b));
            let common = sets.intersection(ids[0], ids[1]);
            let common = Plain::from_iter(listed(&sets, common));
            let in_both = |held: &(u32, bool)| [a, b].iter().all(|set| weaker(&Plain::from([*held]), set));
            prop_assert!(common.iter().all(in_both));
            prop_assert!(weaker(&a.union(b).copied().filter(in_both).collect(), &common));
        }
    }

    #[test]
    fn vector_clocks_are_arrays(steps in vec((0..4u8, 0..3usize, 0..3usize, number([1, 63, 300, 5000])), 0..60)) {
        let mut clocks: [VectorClock; 3] = Default::default();
        let mut plain: [BTreeMap<u32, u32>; 3] = Default::default();
        let mut threads = BTreeSet::new();
        for (step, to, from, thread) in steps {
            let (other, known) = (clocks[from].clone(), plain[from].clone());
            let covers = known.iter().all(|(thread, epoch)| plain[to].get(thread) >= Some(epoch));
            prop_assert_eq!(clocks[to].covers(&other), covers);
            threads.insert(thread);
            match step {
                0 => {
                    prop_assert_eq!(clocks[to].join(&other), !covers);
                    for (thread, epoch) in known {
                        let mine = plain[to].entry(thread).or_default();
                        *mine = epoch.max(*mine);
                    }
                }
                1 if thread % 2 == 0 => {
                    clocks[to].copy_from(&other);
                    plain[to] = known;
                }
                _ => {
                    clocks[to].advance(ThreadId(thread));
                    *plain[to].entry(thread).or_default() += 1;
                }
            }
            for (clock, plain) in clocks.iter().zip(&plain) {
                prop_assert_eq!(clock.is_empty(), plain.is_empty());
                prop_assert!(threads.iter().all(|t| clock.get(ThreadId(*t)) == plain.get(t).copied().unwrap_or(0)));
            }
        }
    }

    #[test]
    fn holds_keep_their_order_however_locks_are_released(steps in vec((0..12u64, any::<bool>()), 0..80)) {
        let mut hb = HappensBefore::new(Keep::Both);
        let mut plain: Vec<(LockId, u32)> = Vec::new();
        for (address, takes) in steps {
            let lock = hb.lock(ObjectKind::Mutex, ObjectId { address, generation: 0 });
            match (takes, plain.iter_mut().find(|held| held.0 == lock)) {
                (true, Some(held)) => held.1 += 1,
                (true, None) => plain.push((lock, 1)),
                (false, Some(held)) => held.1 -= 1,
                (false, None) => {}
            }
            plain.retain(|held| held.1 > 0);
            let step = if takes { HappensBefore::acquired } else { HappensBefore::released };
            step(&mut hb, MAIN, lock, LockMode::Write);
            prop_assert_eq!(&Vec::from_iter(hb.held(MAIN).iter().map(|held| (held.lock, held.count))), &plain);
            let locks = Plain::from_iter(plain.iter().map(|held| (held.0.0, false)));
            prop_assert_eq!(listed(hb.locksets(), hb.lockset(MAIN)), Vec::from_iter(locks));
        }
    }
}

#[test]
fn one_shot_marks_make_no_new_locksets() {
    let mut hb = HappensBefore::new(Keep::Hybrid);
    let mark = |hb: &mut HappensBefore, n: u64| {
        let event = AtomicEvent {
            address: 8 * n,
            size: 4,
            kind: AtomicKind::Update,
            order: MemoryOrder::AcquireRelease,
            before: Some(0),
        };
        hb.atomic(MAIN, event);
    };
    (0..100).for_each(|n| mark(&mut hb, n));
    let sets = hb.locksets().count();
    (100..2000).for_each(|n| mark(&mut hb, n));
    assert_eq!((hb.locksets().count(), hb.lockset(MAIN)), (sets, Lockset::EMPTY));
}

#[test]
fn short_lived_lock_words_at_one_address_leave_no_lock_held() {
    let mut hb = HappensBefore::new(Keep::Hybrid);
    let swap = |order, before| AtomicEvent {
        address: 64,
        size: 4,
        kind: AtomicKind::Update,
        order,
        before: Some(before),
    };
    for _ in 0..20 {
        hb.atomic(MAIN, swap(MemoryOrder::Acquire, 0));
        assert_eq!(hb.held(MAIN).len(), 1);
        hb.atomic(MAIN, swap(MemoryOrder::Release, 1));
        hb.forgotten(64, 4);
        assert_eq!(hb.lockset(MAIN), Lockset::EMPTY);
    }
}

#[test]
fn the_history_of_a_granule_is_bounded() {
    for threads in [1, 1000] {
        let mut hb = HappensBefore::new(Keep::Hybrid);
        let mut granules = Granules::new(0);
        let mut cell = (0, 0, 0);
        for n in 0..1000 {
            // One thread under ever new locks, or ever new threads under one lock.
            let (thread, address) = if threads == 1 {
                (MAIN, n.into())
            } else {
                (ThreadId(n), 0)
            };
            let lock = hb.lock(ObjectKind::Mutex, ObjectId { address, generation: 0 });
            hb.acquired(thread, lock, LockMode::Write);
            let context = hb.context(thread, false);
            let next = granules.transition(&mut hb, context, cell.0, cell.1, cell.2, true, Covered::Move);
            hb.released(thread, lock, LockMode::Write);
            cell = (next.w, next.r, next.set);
            assert!(!next.suspicious);
            assert!(granules.sets().entries(next.set).count() < 600);
        }
    }
}

/// Forty threads make accesses of one class, with a few others between. The first suspicious one is the same as by comparing all pairs.
#[test]
fn accesses_of_many_threads_hide_no_other_access() {
    let mut suspicious = 0;
    for seed in 0..600_u64 {
        let mut state = seed;
        let mut below = |n: u64| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % n
        };
        let (mut hb, mut granules) = (HappensBefore::new(Keep::Hybrid), Granules::new(0));
        let lock = hb.lock(
            ObjectKind::Mutex,
            ObjectId {
                address: 0,
                generation: 0,
            },
        );
        let (mut cell, mut earlier) = ((0, 0, 0), Vec::new());
        for _ in 0..400 {
            let thread = ThreadId(below(40) as u32);
            let (mut write, mut atomic, mut locked) = (below(2) == 0, below(2) == 0, below(2) == 0);
            match (below(100), seed % 3) {
                (0, _) => {}
                (_, 0) => write = false,
                (_, 1) => atomic = true,
                _ => locked = true,
            }
            if locked {
                hb.acquired(thread, lock, LockMode::Write);
            }
            let context = hb.context(thread, atomic);
            let next = granules.transition(&mut hb, context, cell.0, cell.1, cell.2, write, Covered::Move);
            let expected = earlier.iter().any(|&(other, wrote, was_atomic, was_locked)| {
                other != thread && (write || wrote) && !(atomic && was_atomic) && !(locked && was_locked)
            });
            assert_eq!(next.suspicious, expected, "seed {seed}, access {}", earlier.len());
            if expected {
                suspicious += usize::from(earlier.len() > 100);
                break;
            }
            cell = (next.w, next.r, next.set);
            earlier.push((thread, write, atomic, locked));
            if locked {
                hb.released(thread, lock, LockMode::Write);
            }
        }
    }
    assert!(suspicious > 100, "{suspicious}");
}

/// Only the write under one of a thousand locks is unprotected against the read, which holds all the others.
#[test]
fn merged_histories_lose_no_pair() {
    let (writer, reader) = (ThreadId(1), ThreadId(2));
    let access = |site, write| Event::Access {
        site,
        address: 0x2000,
        size: 4,
        write,
    };
    for missing in [0, 500, 999] {
        let mut trace = vec![(MAIN, Event::Create(writer)), (MAIN, Event::Create(reader))];
        for lock in 0..1000 {
            let section = [
                Event::Acquire(lock, LockMode::Write),
                access(1, true),
                Event::Release(lock, LockMode::Write),
            ];
            trace.extend(section.map(|event| (writer, event)));
        }
        let others = (0..1000).filter(|lock| *lock != missing);
        trace.extend(others.map(|lock| (reader, Event::Acquire(lock, LockMode::Write))));
        trace.push((reader, access(2, false)));
        let found = analyse(&trace).pairs;
        assert_eq!(
            found.iter().map(|p| (p.first.site, p.second.site)).collect::<Vec<_>>(),
            [(1, 2)]
        );
    }
}
