//! Loads that are accounted for afterwards leave the spin detector and the policy as they would be after each in turn.

use deadheat_model::search::{
    Prefix, Reversals, ScheduleTimeSlice, SyncConflictEdge, SyncOperationInstance, TimeSliceEndReason,
};
use deadheat_model::{Access, ByteRange, Operation, SiteId, SiteKind, ThreadId};
use deadheat_schedule::{AnyPolicy, Cause, Enabled, Kind, Policy, Question, RacingPair, SPIN_ROUNDS};
use deadheat_schedule::{Deviation, Search, SpinDetector};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

const LOCATION: u64 = 7;

/// Runs of one operation: its kind, address and value, and the length of the run.
fn runs() -> impl Strategy<Value = Vec<(SiteKind, u64, u64, u32)>> {
    use SiteKind::{AtomicCompareExchange, AtomicLoad, AtomicStore};
    let kinds = [vec![AtomicLoad; 12], vec![AtomicCompareExchange, AtomicStore]].concat();
    let value = select(vec![0, 0, 0, 0, 1]);
    vec(
        (select(kinds), 0..6u64, value, select(vec![1, 1, 1, 2, 40, 130])),
        0..40,
    )
}

fn load(thread: ThreadId) -> Operation {
    Operation::Atomic(Access {
        thread,
        site: SiteId { module: 0, index: 0 },
        kind: SiteKind::AtomicLoad,
        bytes: ByteRange { start: 8, len: 8 },
    })
}

/// The thread that executes each of `steps` loads of two threads, and the slices that the search records.
fn schedule(mut policy: AnyPolicy, steps: usize, in_batches: bool) -> (Vec<ThreadId>, Option<Vec<ScheduleTimeSlice>>) {
    let (mut running, mut executed) = (ThreadId::MAIN, Vec::new());
    while executed.len() < steps {
        let (step, next) = (executed.len() as u64, load(running));
        if let Some(search) = policy.search() {
            search.arrives(&next, || Some(LOCATION));
        }
        if !policy.stays(step, &next) {
            let enabled = [ThreadId(0), ThreadId(1)].map(|thread| Enabled {
                thread,
                next: load(thread),
                stamp: u64::from(thread == running),
                place: 0,
                timeout: false,
            });
            let (cause, enabled) = (Cause::Point, &enabled[..]);
            running = policy
                .choose(&Question {
                    step,
                    running,
                    cause,
                    enabled,
                })
                .run;
            if let Some(search) = policy.search() {
                search.resumes(cause, running);
            }
        }
        executed.push(running);
        if let Some(spare) = policy.spare_loads(step).filter(|_| in_batches) {
            let count = (spare as usize).min(steps - executed.len());
            policy.passed_loads(count as u32, true);
            executed.extend(std::iter::repeat_n(running, count));
        }
    }
    (executed, policy.search().map(|search| search.finish_recording().slices))
}

/// Slices of two threads in turn, each with this many operations. With `source`, the prefix ends at that one of thread 0.
fn prefix(lengths: &[u64], source: Option<u64>) -> Prefix {
    let mut points = [0; 2];
    let slices = lengths.iter().enumerate().map(|(n, length)| {
        points[n % 2] += length;
        ScheduleTimeSlice {
            thread: ThreadId(n as u32 % 2),
            until: points[n % 2],
            end: TimeSliceEndReason::Preempted,
        }
    });
    let reverse = source.map(|point| SyncConflictEdge {
        source: SyncOperationInstance {
            thread: ThreadId(0),
            point,
            location: LOCATION,
            slice: 0,
        },
        reader: ThreadId(1),
        target: LOCATION,
    });
    Prefix {
        slices: slices.collect(),
        reverse,
    }
}

proptest! {
    #[test]
    fn a_spin_is_seen_at_the_same_operation(runs in runs(), batch in 1..SPIN_ROUNDS) {
        let (mut each, mut batched, mut loads) = (SpinDetector::default(), SpinDetector::default(), Vec::new());
        for (kind, address, value, length) in runs {
            for _ in 0..length {
                let spin = each.on_atomic_operation(kind, address, value);
                if (loads.len() as u32) < batched.operations_until_spin_possible().min(batch) {
                    prop_assert_eq!(spin, None);
                    loads.push((kind, address, value));
                } else {
                    batched.process_past_operations(&std::mem::take(&mut loads), |load| *load);
                    prop_assert_eq!(batched.on_atomic_operation(kind, address, value), spin);
                    prop_assert_eq!((batched.operations_until_spin_possible(), batched.waited), (each.operations_until_spin_possible(), each.waited));
                }
            }
        }
    }

    #[test]
    fn the_schedule_is_the_same(
        quantum in 0..20u32,
        lengths in proptest::option::of(vec(1..12u64, 0..8)),
        source in proptest::option::of(1..30u64),
        pauses: bool,
        base in 0..2usize,
    ) {
        let kinds = [Kind::Fifo { quantum }, Kind::Newest { quantum }];
        let mut policy = AnyPolicy::from_plan(kinds[base].clone(), RacingPair::default());
        if let Some(lengths) = lengths {
            let sources = if pauses { vec![LOCATION] } else { Vec::new() };
            let reversals = Reversals { frames: 1, sources, ..Reversals::default() };
            policy = policy.searching(Search::new(ThreadId::MAIN, prefix(&lengths, source), &reversals));
        }
        prop_assert_eq!(schedule(policy.clone(), 200, true), schedule(policy, 200, false));
    }

    #[test]
    fn a_batch_ends_before_a_named_switch(quantum in 0..20u32, named in vec((0..2u32, 0..100u64), 0..8)) {
        let switches = named.into_iter().map(|(thread, point)| Deviation {
            of: ThreadId(thread),
            point,
            waits: false,
            to: ThreadId(1 - thread),
            timeout: false,
        });
        let kind = Kind::Deviations { quantum, first: ThreadId::MAIN, switches: switches.collect() };
        let policy = AnyPolicy::from_plan(kind, RacingPair::default());
        prop_assert_eq!(schedule(policy.clone(), 200, true), schedule(policy, 200, false));
    }
}

#[test]
fn a_loop_over_few_addresses_spins_and_a_walk_does_not() {
    let first_spin = |addresses: u64| {
        let mut detector = SpinDetector::default();
        (0..1000).find_map(|n| {
            Some((
                n,
                detector
                    .on_atomic_operation(SiteKind::AtomicLoad, 8 + n % addresses, 0)?
                    .address,
            ))
        })
    };
    assert_eq!(first_spin(1), Some((128, Some(8))));
    assert_eq!(first_spin(4), Some((131, None)));
    assert_eq!(first_spin(5), None);
}

/// Whether the last of these operations, each with its address and the value that it finds, is an advance.
fn advances(operations: &[(SiteKind, u64, u64)]) -> bool {
    let mut detector = SpinDetector::default();
    for (kind, address, value) in operations {
        detector.on_atomic_operation(*kind, *address, *value);
    }
    detector.made_progress
}

#[test]
fn a_thread_advances_when_what_it_polls_has_changed() {
    use SiteKind::{AtomicCompareExchange, AtomicLoad, AtomicUpdate};
    assert!(advances(&[(AtomicLoad, 8, 0), (AtomicLoad, 8, 1)]));
    assert!(advances(&[
        (AtomicCompareExchange, 8, 0),
        (AtomicCompareExchange, 8, 1)
    ]));
    assert!(advances(&[1, 1, 0].map(|value| (AtomicUpdate, 8, value))));
    assert!(!advances(&[(AtomicLoad, 8, 0), (AtomicLoad, 8, 0)]));
}

#[test]
fn a_counter_in_a_polling_loop_is_no_advance() {
    use SiteKind::{AtomicLoad, AtomicUpdate};
    assert!(!advances(&[1, 2, 3].map(|value| (AtomicUpdate, 8, value))));
    assert!(!advances(&[
        (AtomicLoad, 8, 0),
        (AtomicUpdate, 8, 0),
        (AtomicLoad, 8, 1)
    ]));
}

#[test]
fn an_update_amid_a_wide_scan_is_an_advance_in_a_batch_too() {
    let scan = Vec::from_iter((1..=8).map(|slot| (SiteKind::AtomicLoad, 8 * slot, 0)));
    let up_to_update = [&scan[..], &[(SiteKind::AtomicUpdate, 8, 0)]].concat();
    assert!(advances(&up_to_update));
    let in_batch =
        |operations: &[_]| SpinDetector::default().process_past_operations(operations, |operation| *operation);
    assert!(in_batch(&[&up_to_update[..], &scan].concat()));
    assert!(!in_batch(&scan));
}

#[test]
fn a_thread_that_has_often_waited_by_spinning_yields_sooner() {
    let mut detector = SpinDetector::default();
    let mut until_spin = |value| (0..).find(|_| detector.on_atomic_operation(SiteKind::AtomicLoad, 8, value).is_some());
    let lengths: Vec<u32> = (0..20_000).filter_map(&mut until_spin).collect();
    assert_eq!([0, 8, 1024, 19_999].map(|turn| lengths[turn]), [128, 128, 64, 8]);
    // A spin that goes on is not reported more often than before.
    assert_eq!(until_spin(19_999), Some(63));
}
