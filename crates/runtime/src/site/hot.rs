//! Decides which executions of a frequently executed target (a statement that the run is directed at) are scheduling points.
//!
//! A trap costs about a hundred times the access, and a pair in a hot loop needs only a few meetings. For each thread
//! and plain target these executions are scheduling points:
//! - the first [`ALWAYS_SCHEDULED_EXECUTIONS`];
//! - those at a new address, so a helper that is hot on a counter is still seen when it is used once on something else;
//! - a sample of the others, whose gaps grow with the count, so n executions cost O(log n) traps;
//! - one that conflicts with an access at which another thread is paused, once for each pause.
//!
//! The choice depends only on what the threads executed, never on the policy, so recorded switches replay it. The
//! other executions pass a [`Gate`] in the stub without entering the runtime. A gate only saves time: opening it at any
//! moment changes no schedule. Gates hold the state of the running thread and are opened at each switch.
//!
//! A run that looks for unordered pairs also records the accesses that are not scheduling points, up to a [limit](has_room).
//! It leaves out repetitions of one address between two synchronisations, and statements that were reported already.

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::base::settings;
use crate::detect::clocks;
use crate::direct::thread_states::Place;
use crate::direct::{meeting, quarantine, unordered};
use crate::memory::stack;
use crate::site::{Gate, Site, is_sampled};
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;
use deadheat_model::{Access, SiteKind, ThreadId};
use deadheat_wire::plan::Mode;
use hashbrown::HashMap;

/// The first this many executions of a target statement by one thread are all scheduling points.
const ALWAYS_SCHEDULED_EXECUTIONS: u64 = 512;
/// After n executions of a statement, the mean gap between two executions that are sampled as scheduling points is n divided by this.
const SAMPLING_GAP_DIVISOR: u64 = 64;
/// The maximum number of distinct addresses that are tracked for a hot statement. Beyond that, only the range that holds them is kept.
const MAX_TRACKED_ADDRESSES: usize = 128;
/// After a hot statement's address has changed this often, only a range of addresses is kept, since each change is a trap.
const MAX_ADDRESS_CHANGES: u32 = 1 << 13;
/// The number of accesses by hot statements, other than scheduling points, that one run records to find pairs without a happens-before
/// order. Each scheduling point allows `RECORDED_ACCESSES_PER_STEP` more. So a late race of a long run is still seen, at a cost in proportion to the
/// run.
const BASE_RECORDED_ACCESS_LIMIT: u64 = 1 << 19;
const RECORDED_ACCESSES_PER_STEP: u64 = 4;

/// The execution count and the accessed addresses of one thread at one target statement.
#[derive(Default)]
struct TargetExecutionStats {
    /// The number of executions up to the next one that is sampled as a scheduling point.
    count: u64,
    /// The number of executions to skip before the next sampled one.
    skip: i64,
    last: u64,
    changes: u32,
    /// The addresses since the statement became hot, ascending. Unused once `range` is set.
    addresses: Vec<u64>,
    range: Option<Range<u64>>,
}

/// An access at a target statement before which a thread may currently be paused.
struct PausedAccess {
    access: Access,
    /// The indices of the `TargetExecutionStats` entries (one thread at one statement) that have already had a scheduling point for conflicting with this
    /// access.
    already_conflicted: Vec<usize>,
}

struct TargetAccessSampler {
    /// The index into `execution_stats` for each pair of a thread and a target statement's address.
    index: Held<HashMap<(u64, u64), usize, FixedState>>,
    execution_stats: Held<Vec<TargetExecutionStats>>,
    closed_gates: Held<Vec<*mut Gate>>,
    paused: Held<Vec<PausedAccess>>,
    /// The number of accesses that were recorded although they are no scheduling points, and (`not_recorded`) of those beyond the limit.
    recorded: Cell<u64>,
    not_recorded: Cell<u64>,
}

impl TargetAccessSampler {
    const fn new() -> TargetAccessSampler {
        TargetAccessSampler {
            index: Held::new(HashMap::with_hasher(FixedState)),
            execution_stats: Held::new(Vec::new()),
            closed_gates: Held::new(Vec::new()),
            paused: Held::new(Vec::new()),
            recorded: Cell::new(0),
            not_recorded: Cell::new(0),
        }
    }
}

static TARGET_ACCESS_SAMPLER: Shared<TargetAccessSampler> = Shared(TargetAccessSampler::new());

/// Called before the running thread makes an access at a statement that the run is directed at. Returns true if the access needs no
/// scheduling point for that reason, and is fully handled. Otherwise the caller calls [`left`] once the thread may continue.
pub fn skips(site: &Site, access: Access, frame: Frame) -> bool {
    // Without back edges, the targets are what takes the turn from a loop that polls.
    let synchronises = matches!(settings::mode(), Some(Mode::Confirm(targets)) if targets.atomics);
    let starting = settings::in_start_up();
    if starting && site.kind.is_atomic() {
        return !synchronises;
    }
    let state = &*TARGET_ACCESS_SAMPLER;
    if is_sampled(site) && (synchronises || starting) {
        let number = state.stats_index_for(site, access.thread);
        if !state.execution_stats.borrow_mut()[number].count_and_sample_execution(access.bytes.start) {
            if state.note_new_conflict_with_paused_access(number, &access) {
                return false;
            }
            state.handle_unscheduled_access(site, number, access, frame);
            return true;
        }
    }
    if !starting {
        let met = Vec::new();
        state.paused.borrow_mut().push(PausedAccess {
            access,
            already_conflicted: met,
        });
    } else if site.kind != SiteKind::Free {
        quarantine::accessed(&access, frame, stack::bounds(frame.stack));
    }
    starting
}

/// Notes that the thread is no longer paused at its target access.
pub fn left(thread: ThreadId) {
    let paused = &mut *TARGET_ACCESS_SAMPLER.paused.borrow_mut();
    if let Some(at) = paused.iter().rposition(|p| p.access.thread == thread) {
        paused.swap_remove(at);
    }
    // A meeting reads the memory at the thread's next trap.
    if !meeting::none() {
        open_gates();
    }
}

/// Called when the running thread synchronises. Its next target accesses then no longer count as repetitions, and are recorded again.
#[inline]
pub fn on_thread_synchronisation() {
    if !TARGET_ACCESS_SAMPLER.closed_gates.borrow().is_empty()
        && clocks::looks_for_unordered()
        && can_record_more_accesses()
    {
        open_gates();
    }
}

/// Opens all gates (the filters in the stubs of hot targets), so that the next execution of every target enters the runtime.
#[inline]
pub fn open_gates() {
    let state = &*TARGET_ACCESS_SAMPLER;
    while let Some(gate) = state.closed_gates.borrow_mut().pop() {
        // SAFETY: gates are never unmapped, and only the thread that runs uses them.
        let gate = unsafe { &mut *gate };
        gate.disable_stub_address_filter(&mut state.execution_stats.borrow_mut());
        gate.heat = 0;
    }
}

/// Forgets the execution counts and addresses of all target statements, and the paused accesses.
pub fn reset_execution_counts() {
    open_gates();
    TARGET_ACCESS_SAMPLER.index.borrow_mut().clear();
    TARGET_ACCESS_SAMPLER.execution_stats.borrow_mut().clear();
    TARGET_ACCESS_SAMPLER.paused.borrow_mut().clear();
    TARGET_ACCESS_SAMPLER.recorded.set(0);
    TARGET_ACCESS_SAMPLER.not_recorded.set(0);
}

fn can_record_more_accesses() -> bool {
    TARGET_ACCESS_SAMPLER.recorded.get()
        < BASE_RECORDED_ACCESS_LIMIT + RECORDED_ACCESSES_PER_STEP * crate::sched::state::step()
}

/// A lower bound on the number of accesses that a run which looks for access pairs without a happens-before order has left out because of
/// its limit.
pub fn not_recorded() -> u64 {
    TARGET_ACCESS_SAMPLER.not_recorded.get()
}

impl Gate {
    fn disable_stub_address_filter(&mut self, heats: &mut [TargetExecutionStats]) {
        if core::mem::take(&mut self.span) != 0 {
            heats[self.heat - 1].skip = self.skip.max(0);
        }
    }
}

impl TargetAccessSampler {
    /// The index of the `TargetExecutionStats` entry for this thread and site. First updates the entry from the site's gate, the filter in its stub that
    /// counts skipped executions.
    fn stats_index_for(&self, site: &Site, thread: ThreadId) -> usize {
        // SAFETY: as in `open_gates`.
        if let Some(gate) = unsafe { site.gate.as_mut() }
            && gate.heat != 0
        {
            gate.disable_stub_address_filter(&mut self.execution_stats.borrow_mut());
            return gate.heat - 1;
        }
        *self
            .index
            .borrow_mut()
            .entry((thread.0.into(), site.nop))
            .or_insert_with(|| {
                self.execution_stats.borrow_mut().push(TargetExecutionStats::default());
                self.execution_stats.borrow().len() - 1
            })
    }

    /// Whether the access conflicts with one at which another thread is paused, and the entry `heat` (one thread at one statement) has not
    /// had a scheduling point for that conflict yet. Notes that it now has.
    fn note_new_conflict_with_paused_access(&self, heat: usize, access: &Access) -> bool {
        let mut meets = false;
        for paused in &mut *self.paused.borrow_mut() {
            if paused.access.conflicts(access) && !paused.already_conflicted.contains(&heat) {
                paused.already_conflicted.push(heat);
                meets = true;
            }
        }
        meets
    }

    /// Handles an access that entered the runtime but is no scheduling point. Sets the gate (the filter in the site's stub), so that
    /// further such accesses do not enter the runtime.
    fn handle_unscheduled_access(&self, site: &Site, number: usize, access: Access, frame: Frame) {
        let (address, bounds) = (access.bytes.start, stack::bounds(frame.stack));
        quarantine::accessed(&access, frame, bounds);
        let mut range = self.execution_stats.borrow()[number]
            .range
            .clone()
            .unwrap_or(address..address + 1);
        if !settings::in_start_up() && unordered::wants(site.id) {
            if can_record_more_accesses() {
                self.recorded.update(|old| old + 1);
                let is_in_stream = crate::detect::stream_locks::covers(site);
                unordered::executed(
                    &Place {
                        access,
                        frame,
                        bounds,
                        is_in_stream,
                    },
                    site.kind,
                );
                range = address..address + 1;
            } else {
                self.not_recorded.update(|old| old + 1);
            }
        }
        // SAFETY: as in `open_gates`.
        let Some(gate) = (unsafe { site.gate.as_mut() }) else {
            return;
        };
        if quarantine::is_thorough() {
            let gap = quarantine::gap_around(access.bytes);
            range = range.start.max(gap.start)..range.end.min(gap.end);
        }
        let hole = self.exclude_conflicts_from_stub_filter(number, &access, &mut range);
        (gate.low, gate.span) = (range.start, range.end - range.start);
        (gate.hole, gate.hole_len) = (hole.start, hole.end - hole.start);
        gate.skip = self.execution_stats.borrow()[number].skip;
        if core::mem::replace(&mut gate.heat, number + 1) == 0 {
            self.closed_gates.borrow_mut().push(gate);
        }
    }

    /// Makes sure that addresses which would conflict with a paused thread's access are not filtered out in the site's stub. Returns a
    /// range to exempt that holds them all or, if that would hold this access too, narrows `range` to the gap between them.
    fn exclude_conflicts_from_stub_filter(&self, heat: usize, access: &Access, range: &mut Range<u64>) -> Range<u64> {
        let address = access.bytes.start;
        let all = self.paused.borrow();
        let conflicting = all.iter().filter_map(|paused| {
            let bytes = paused.access.bytes;
            let conflicts =
                paused.access.conflicts(&Access { bytes, ..*access }) && !paused.already_conflicted.contains(&heat);
            conflicts.then(|| bytes.start.saturating_sub(access.bytes.len - 1)..bytes.start.saturating_add(bytes.len))
        });
        let hull = conflicting
            .clone()
            .reduce(|a, b| a.start.min(b.start)..a.end.max(b.end));
        let hull = hull.unwrap_or(0..0);
        if !hull.contains(&address) {
            return hull;
        }
        for other in conflicting {
            if other.end <= address {
                range.start = range.start.max(other.end);
            } else {
                range.end = range.end.min(other.start.max(address + 1));
            }
        }
        0..0
    }
}

impl TargetExecutionStats {
    /// Counts an execution of the target statement, and returns whether it is a scheduling point whatever other threads do.
    fn count_and_sample_execution(&mut self, address: u64) -> bool {
        if self.count < ALWAYS_SCHEDULED_EXECUTIONS {
            self.count += 1;
            return true;
        }
        if self.insert_address(address) {
            return true;
        }
        self.skip -= 1;
        if self.skip >= 0 {
            return false;
        }
        // Irregular gaps, so that the sample does not follow a period of the program.
        let mixed = self.count.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16;
        let gap = mixed % (2 * self.count / SAMPLING_GAP_DIVISOR);
        (self.skip, self.count) = (gap as i64, self.count + gap + 1);
        true
    }

    /// Remembers an address that the statement accesses, and returns whether it is new.
    fn insert_address(&mut self, address: u64) -> bool {
        if let Some(range) = &mut self.range {
            // The range at least doubles, so that a walk over memory leaves it only a few times.
            let width = range.end - range.start;
            let known = range.contains(&address);
            if address < range.start {
                range.start = address.min(range.start.saturating_sub(width));
            } else if !known {
                range.end = address.saturating_add(1).max(range.end.saturating_add(width));
            }
            return !known;
        }
        if core::mem::replace(&mut self.last, address) == address {
            return false;
        }
        self.changes += 1;
        let vacant = self.addresses.binary_search(&address).err();
        if let Some(at) = vacant {
            self.addresses.insert(at, address);
        }
        if self.addresses.len() > MAX_TRACKED_ADDRESSES || self.changes > MAX_ADDRESS_CHANGES {
            let all = core::mem::take(&mut self.addresses);
            self.range = Some(all[0]..all[all.len() - 1].saturating_add(1));
        }
        vacant.is_some()
    }
}
