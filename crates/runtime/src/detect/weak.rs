//! Stale reads, spurious failures and spurious wake-ups, in the runs whose plan asks for them.

mod old_values;

use crate::base::held::{Held, RefMut, Shared};
use crate::base::{images, report};
use crate::detect::clocks;
use crate::memory::stacks;
use crate::sched::state;
use crate::site::Site;
use crate::thread::table;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;
use deadheat_detect::{AtomicEvent, AtomicKind, HappensBefore};
use deadheat_model::weak::{AtomicAction, MemoryModel, WeakBehaviourChoice};
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};
use deadheat_schedule::Rng;
use deadheat_wire::object::{FLAG_HAS_RESULT, FLAG_MAY_BE_STALE};
use deadheat_wire::record::Record;
use deadheat_wire::weak::{AtomicOperation, Choices, WeakMemoryEffect, WeakMemorySettings, WeakRun};

/// The maximum number of weak behaviours, such as stale reads, that a run chooses by itself.
const MAX_WEAK_BEHAVIOURS_PER_RUN: usize = 256;
/// The number of recent atomic operations that are kept for the report.
const MAX_ATOMIC_OPERATION_HISTORY: usize = 2048;
/// The number of most recent atomic operations that are written to the record of a stale read.
const MAX_OPERATIONS_IN_RECORD: usize = 192;

#[derive(Clone, Copy, Default)]
struct ThreadWeakMemoryState {
    ordinal: u64,
    /// The number of the thread's operations so far that could have behaved weakly.
    opportunities: u64,
    /// The last addresses from which the thread read a stale value, each with the number of consecutive stale reads.
    stale: [(u64, u8); 4],
    /// Whether the thread's last atomic operation was a sequentially consistent read-modify-write.
    after_locked: bool,
    /// Whether the thread's next compare-exchange fails spuriously.
    fails: bool,
    /// Whether the thread's last weak compare-exchange failed spuriously.
    has_failed: bool,
    /// The value that the thread's next compare-exchange expects.
    expected: u64,
    /// The event and the implied fence that were decided for the thread's compare-exchange in progress.
    exchange: Option<(AtomicEvent, Option<ImpliedFence>)>,
}

/// The weak behaviours that the exhaustive search's script requests for a thread's next operations.
#[derive(Clone, Copy, Default)]
pub struct ScriptedWeakBehaviour {
    /// The number of newest stores that the thread's next load misses, or that its next store is ordered before.
    pub age: u8,
    /// Whether the thread's next weak compare-exchange fails spuriously, or its next wait returns spuriously.
    pub is_spurious: bool,
    /// The number of waiters that the thread's next condition variable signal skips.
    pub waiter: u8,
    /// Whether the thread's next read-modify-write is on a shared variable, and not on a dummy variable that only serves as a fence.
    pub is_shared: bool,
}

/// Why an atomic operation is also a full fence.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ImpliedFence {
    /// The operation's instruction may be meant as a fence, as in assembly or a `__sync` builtin.
    Instruction,
    /// The operation updates a variable that nothing else seems to use, which is an idiom for a fence.
    Dummy,
}

/// The kind of weak behaviour that is being decided.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WeakBehaviourKind {
    Age,
    Spurious,
    Waiter,
    NoFence,
}

static SCRIPTED_BEHAVIOUR_BY_THREAD: Held<Vec<ScriptedWeakBehaviour>> = Held::new(Vec::new());
/// Whether the memory model has forbidden a weak behaviour that the exhaustive search requested for this run.
static WAS_WEAK_BEHAVIOUR_FORBIDDEN: Shared<Cell<bool>> = Shared::cell(false);
/// Whether the behaviour that the memory model forbade was the write of a compare-exchange.
static WAS_CAS_WRITE_FORBIDDEN: Shared<Cell<bool>> = Shared::cell(false);
/// The value of the last store, if it was ordered before stores that executed earlier.
static REORDERED_STORE_VALUE: Shared<Cell<Option<u64>>> = Shared::cell(None);

/// The weak behaviours that the exhaustive search's script requests for this thread's next operations.
pub fn scripted_behaviour_of(thread: ThreadId) -> RefMut<'static, ScriptedWeakBehaviour> {
    SCRIPTED_BEHAVIOUR_BY_THREAD.borrow_mut().map(|all| {
        all.resize(all.len().max(thread.index() + 1), ScriptedWeakBehaviour::default());
        &mut all[thread.index()]
    })
}

/// Whether the memory model has forbidden a weak behaviour that the exhaustive search's script requested.
pub fn was_weak_behaviour_forbidden() -> bool {
    WAS_WEAK_BEHAVIOUR_FORBIDDEN.get()
}

/// Whether the last compare-exchange would have written if the memory model had let it read the store that the exhaustive search requested.
pub fn was_cas_write_forbidden() -> bool {
    WAS_CAS_WRITE_FORBIDDEN.get()
}

/// Takes the value of the last store, if that store was ordered before earlier ones and so is not in memory.
pub fn take_reordered_store_value() -> Option<u64> {
    REORDERED_STORE_VALUE.take()
}

/// Whether stale reads have been stopped, because code may have synchronised without the runtime's knowledge.
pub fn are_stale_reads_stopped() -> bool {
    ARE_STALE_READS_STOPPED.get()
}

/// Decides whether the wait that the thread is about to begin returns at once, as a spurious wake-up.
#[inline]
pub fn decide_spurious_wakeup(thread: ThreadId, address: u64) -> bool {
    IS_SIMULATING_WEAK_MEMORY.get()
        && WEAK_MEMORY_STATE
            .some_mut()
            .is_some_and(|mut state| state.decide_spurious_wakeup(thread, address))
}

/// Chooses the waiter that a condition variable signal wakes. Returns its position in the queue.
#[inline]
pub fn choose_waiter_to_signal(thread: ThreadId, address: u64, waiters: impl FnOnce() -> usize) -> usize {
    let Some(mut state) = WEAK_MEMORY_STATE.some_mut().filter(|_| IS_SIMULATING_WEAK_MEMORY.get()) else {
        return 0;
    };
    let others = waiters().saturating_sub(1).min(u8::MAX.into()) as u8;
    let most = Some(others).filter(|others| *others > 0 && state.varies_wake_ups);
    let Some(skipped) = state.choose_weak_behaviour(thread, WeakBehaviourKind::Waiter, most) else {
        return 0;
    };
    state.log_and_strengthen_operation(thread, AtomicAction::Signal, MemoryOrder::Relaxed, address);
    state.record_weak_behaviour(None, skipped.into(), 0);
    skipped.into()
}

/// An executed atomic operation: its thread, action, ordering, address and the ID of its call stack.
#[derive(Clone, Copy)]
struct ExecutedAtomicOperation(ThreadId, AtomicAction, MemoryOrder, u64, u32);

struct WeakMemoryState {
    plan: &'static WeakMemorySettings,
    run: WeakRun,
    threads: Vec<ThreadWeakMemoryState>,
    /// The addresses of the loaded files.
    images: Vec<Range<u64>>,
    /// The address, size and newest value of a location that temporarily holds an old value, to be restored after the operation.
    displaced: Option<(u64, usize, u64)>,
    /// The number of earlier stores that the current operation is ordered before, if it writes to the `displaced` location.
    overtaken: usize,
    varies_wake_ups: bool,
    operations: VecDeque<ExecutedAtomicOperation>,
    /// The number of operations that were added to `operations` so far.
    count: u32,
}

static WEAK_MEMORY_STATE: Held<Option<WeakMemoryState>> = Held::new(None);
/// Whether this run simulates weak memory. Any thread may read this flag.
static IS_SIMULATING_WEAK_MEMORY: Shared<Cell<bool>> = Shared::cell(false);

/// Starts to simulate weak memory as the plan asks. Called when the program's start-up is over.
pub fn start(plan: &'static WeakMemorySettings, varies_wake_ups: bool) {
    let Some(clocks) = &mut clocks::clocks().filter(|clocks| clocks.keeps_full()) else {
        return;
    };
    clocks.enable_store_histories();
    IS_SIMULATING_WEAK_MEMORY.set(true);
    *WEAK_MEMORY_STATE.borrow_mut() = Some(WeakMemoryState {
        plan,
        run: WeakRun {
            on_x86: true,
            ..WeakRun::default()
        },
        threads: Vec::new(),
        images: images::extents(),
        displaced: None,
        overtaken: 0,
        varies_wake_ups: varies_wake_ups || matches!(plan.choices, Choices::Listed(_) | Choices::Scripted),
        operations: VecDeque::new(),
        count: 0,
    });
}

static ARE_STALE_READS_STOPPED: Shared<Cell<bool>> = Shared::cell(false);

/// Stops stale reads, because code may synchronise without the runtime's knowledge from now on. Returns false if they were already stopped.
pub fn stop() -> bool {
    !ARE_STALE_READS_STOPPED.replace(true)
}

/// Makes all stores visible to all threads, after an event that acts as a barrier: information from the kernel, a signal, memory
/// protection.
#[inline]
pub fn barrier() {
    if let (Some(_), Some(clocks)) = (&mut *WEAK_MEMORY_STATE.borrow_mut(), &mut clocks::clocks()) {
        clocks.make_all_stores_visible();
    }
}

/// The ordering that a fence has in this run. A compiler-only fence is passed as `Relaxed`; after a locked instruction it counts as a full
/// fence, as code for x86-64 intends.
#[inline]
pub fn effective_fence_order(thread: ThreadId, order: MemoryOrder) -> MemoryOrder {
    let Some(state) = &mut *WEAK_MEMORY_STATE.borrow_mut() else {
        return order;
    };
    match order {
        MemoryOrder::Relaxed if state.thread_state_mut(thread).after_locked => MemoryOrder::SequentiallyConsistent,
        MemoryOrder::Relaxed => order,
        _ => state.log_and_strengthen_operation(thread, AtomicAction::Fence, order, 0),
    }
}

/// Decides the weak behaviour of an atomic operation that is about to take effect. Returns the full fence that must follow it, if any.
#[inline]
pub fn before_atomic_operation(
    clocks: &mut HappensBefore,
    thread: ThreadId,
    site: &Site,
    event: &mut AtomicEvent,
) -> Option<ImpliedFence> {
    let mut state = WEAK_MEMORY_STATE.some_mut()?;
    let Some((decided, fence)) = state.thread_state_mut(thread).exchange.take() else {
        return state.prepare_atomic_operation(clocks, thread, site, event);
    };
    (event.order, event.before) = (decided.order, decided.before);
    if let (AtomicKind::CompareExchange { failure, .. }, AtomicKind::CompareExchange { failure: new, .. }) =
        (&mut event.kind, decided.kind)
    {
        *failure = new;
    }
    fence
}

/// Decides the weak behaviour of a compare-exchange that is about to execute. It reaches the clocks only once its result is known.
pub fn before_compare_exchange(clocks: &mut HappensBefore, thread: ThreadId, site: &Site, mut event: AtomicEvent) {
    if let Some(state) = &mut *WEAK_MEMORY_STATE.borrow_mut() {
        let fence = state.prepare_atomic_operation(clocks, thread, site, &mut event);
        state.thread_state_mut(thread).exchange = Some((event, fence));
    }
}

/// Notes the value that the thread's next compare-exchange expects.
pub fn expects(thread: ThreadId, value: u64) {
    if let Some(state) = &mut *WEAK_MEMORY_STATE.borrow_mut() {
        state.thread_state_mut(thread).expected = value;
    }
}

/// Restores the newest value in memory after an atomic instruction that was given an old value or overtook a store.
#[inline]
pub fn loaded() {
    if let Some(state) = &mut *WEAK_MEMORY_STATE.borrow_mut()
        && let Some((address, size, newest)) = state.displaced.take()
    {
        if state.overtaken > 0 {
            state.record_reordered_store_value(address, size);
        }
        write_program_memory(address, size, newest);
    }
}

/// Decides whether the thread's next weak compare-exchange fails spuriously, and if so sets the byte at `flag`, which makes it fail.
pub fn weak_exchange(thread: ThreadId, flag: u64) {
    let Some(state) = &mut *WEAK_MEMORY_STATE.borrow_mut() else {
        return;
    };
    let is_allowed = state.plan.model == MemoryModel::C11
        && (!state.thread_state_mut(thread).has_failed || !state.makes_random_or_pattern_choices());
    let fails = state
        .choose_weak_behaviour(thread, WeakBehaviourKind::Spurious, is_allowed.then_some(0))
        .is_some();
    let own = state.thread_state_mut(thread);
    (own.fails, own.has_failed) = (fails, fails);
    if fails {
        state.run.on_x86 = false;
        write_program_memory(flag, 1, 1);
    }
}

/// Writes the record of the run's weak behaviours at its end.
pub fn finish() {
    if let Some(state) = &mut *WEAK_MEMORY_STATE.borrow_mut() {
        report::write(&Record::Weak(core::mem::take(&mut state.run)));
    }
}

fn write_program_memory(address: u64, size: usize, value: u64) {
    // SAFETY: the program has stored to these bytes, and no other thread runs.
    unsafe { core::ptr::copy_nonoverlapping(value.to_le_bytes().as_ptr(), address as *mut u8, size) };
}

impl ExecutedAtomicOperation {
    fn to_record(self) -> AtomicOperation {
        let ExecutedAtomicOperation(thread, action, order, address, stack) = self;
        let stack = stacks::get(stack);
        let key = AtomicOperation::stack_prefix_hashes(&stack).last().unwrap_or(0);
        AtomicOperation {
            thread,
            action,
            order,
            address,
            stack,
            key,
        }
    }
}

impl WeakMemoryState {
    fn thread_state_mut(&mut self, thread: ThreadId) -> &mut ThreadWeakMemoryState {
        if self.threads.len() <= thread.index() {
            self.threads
                .resize(thread.index() + 1, ThreadWeakMemoryState::default());
        }
        &mut self.threads[thread.index()]
    }

    fn replays_listed_choices(&self) -> bool {
        matches!(self.plan.choices, Choices::Listed(_))
    }

    /// Whether the run chooses weak behaviours by itself, at random or by a pattern. Such choices need limits, so that loops end.
    fn makes_random_or_pattern_choices(&self) -> bool {
        matches!(self.plan.choices, Choices::Random { .. } | Choices::Pattern(_))
    }

    fn decide_spurious_wakeup(&mut self, thread: ThreadId, address: u64) -> bool {
        let wakes = self
            .choose_weak_behaviour(thread, WeakBehaviourKind::Spurious, self.varies_wake_ups.then_some(0))
            .is_some();
        if wakes {
            self.log_and_strengthen_operation(thread, AtomicAction::Wait, MemoryOrder::Relaxed, address);
            self.record_weak_behaviour(None, 0, 0);
        }
        wakes
    }

    /// Keeps an operation for the report. Returns its ordering in this run.
    fn log_and_strengthen_operation(
        &mut self,
        thread: ThreadId,
        action: AtomicAction,
        order: MemoryOrder,
        address: u64,
    ) -> MemoryOrder {
        let Some(t) =
            table::thread(thread).filter(|_| self.replays_listed_choices() || !self.plan.strengthened.is_empty())
        else {
            return order;
        };
        let executed = ExecutedAtomicOperation(thread, action, order, address, stacks::last_of(t, false));
        if self.operations.len() == MAX_ATOMIC_OPERATION_HISTORY {
            self.operations.pop_front();
        }
        self.operations.push_back(executed);
        self.count = self.count.wrapping_add(1);
        if self.plan.strengthened.is_empty() {
            return order;
        }
        let of_key = |key: u64| self.plan.strengthened.iter().find(|(of, _)| *of == key);
        let strengthened = AtomicOperation::stack_prefix_hashes(&stacks::get(executed.4)).find_map(of_key);
        strengthened.map_or(order, |(_, order)| *order)
    }

    /// The choice that the exhaustive search's script requests for this kind of decision, if any.
    fn take_scripted_choice(&self, thread: ThreadId, kind: WeakBehaviourKind) -> Option<u8> {
        let mut own = (self.plan.choices == Choices::Scripted).then(|| scripted_behaviour_of(thread))?;
        match kind {
            WeakBehaviourKind::Age => Some(core::mem::take(&mut own.age)).filter(|age| *age > 0),
            WeakBehaviourKind::Spurious => core::mem::take(&mut own.is_spurious).then_some(0),
            WeakBehaviourKind::NoFence => Some(0),
            WeakBehaviourKind::Waiter => Some(core::mem::take(&mut own.waiter)).filter(|skipped| *skipped > 0),
        }
    }

    /// Counts an operation that may behave weakly, and decides whether it does. Returns its age, the number of stores or waiters that it
    /// skips, which is at most `most`.
    fn choose_weak_behaviour(&mut self, thread: ThreadId, kind: WeakBehaviourKind, most: Option<u8>) -> Option<u8> {
        let (ordinal, wanted) = (
            self.thread_state_mut(thread).ordinal,
            self.take_scripted_choice(thread, kind),
        );
        self.thread_state_mut(thread).ordinal += 1;
        // A wait may return early whatever barriers unseen code has.
        let is_possible =
            !ARE_STALE_READS_STOPPED.get() || matches!(kind, WeakBehaviourKind::Spurious | WeakBehaviourKind::Waiter);
        let most = most.filter(|_| is_possible && !state::scheduler().others.get());
        WAS_WEAK_BEHAVIOUR_FORBIDDEN.update(|old| old || wanted > most && kind != WeakBehaviourKind::NoFence);
        let most = most?;
        self.run.opportunities += 1;
        self.thread_state_mut(thread).opportunities += 1;
        let age = match &self.plan.choices {
            Choices::Scripted => wanted.filter(|wanted| *wanted <= most)?,
            Choices::Pattern(bits) => {
                let is_due = bits >> ((self.thread_state_mut(thread).opportunities - 1) % 8) & 1 == 1;
                (is_due && self.run.choices.len() < MAX_WEAK_BEHAVIOURS_PER_RUN).then_some(most)?
            }
            Choices::Listed(all) => {
                let listed = all.iter().find(|c| (c.thread, c.ordinal) == (thread, ordinal))?;
                Some(listed.age).filter(|age| *age <= most && (*age == 0) == (most == 0))?
            }
            Choices::Random { seed, chance } => {
                let mut rng = Rng::new(Rng::new(seed ^ u64::from(thread.0) << 40).bits() ^ ordinal);
                // A spurious failure of every attempt would only use up the choices.
                let chance = if most == 0 { chance / 4 } else { *chance };
                if rng.below(1024) >= chance.into() || self.run.choices.len() == MAX_WEAK_BEHAVIOURS_PER_RUN {
                    return None;
                }
                most.min(1 + rng.below(u64::from(most) + 1) as u8)
            }
        };
        self.run.choices.push(WeakBehaviourChoice { thread, ordinal, age });
        crate::direct::meeting::stop_if(|at| at == deadheat_wire::plan::StopAt::StaleRead);
        Some(age)
    }

    /// Records the last operation as a stale read that missed the store with the sequence number `missed`, or with `None` as a spurious
    /// event.
    fn record_weak_behaviour(&mut self, missed: Option<u32>, value: u64, newest: u64) {
        let Some(load) = self.operations.back() else { return };
        let back = |label: u32| self.operations.iter().nth_back(self.count.wrapping_sub(label) as usize);
        self.run.reads.push(WeakMemoryEffect {
            load: load.to_record(),
            missed: missed.and_then(back).map(|store| store.to_record()),
            value,
            newest,
        });
        let last = self
            .operations
            .iter()
            .skip(self.operations.len().saturating_sub(MAX_OPERATIONS_IN_RECORD));
        self.run.operations = last.map(|executed| executed.to_record()).collect();
    }
}

/// Whether an atomic operation has the instrumentation that is needed to execute it on an old value.
pub fn can_use_stale_value(site: &Site) -> bool {
    match site.kind {
        SiteKind::AtomicLoad | SiteKind::AtomicStore => site.flags & FLAG_HAS_RESULT != 0,
        _ => site.flags & FLAG_MAY_BE_STALE != 0,
    }
}

/// Called by instrumented code after an atomic load, store or update, so that the newest value can be restored in memory.
#[unsafe(no_mangle)]
extern "C" fn dh_loaded() {
    if IS_SIMULATING_WEAK_MEMORY.get() {
        restore_newest_value_if_controlled();
    }
}

#[inline(never)]
fn restore_newest_value_if_controlled() {
    if table::me_unsettled().is_some() {
        loaded();
    }
}

/// Whether stale reads are chosen in this run.
pub fn is_on() -> bool {
    IS_SIMULATING_WEAK_MEMORY.get()
}
