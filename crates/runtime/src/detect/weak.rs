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
use deadheat_model::weak::{AtomicAction, Choice, MemoryModel};
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};
use deadheat_schedule::Rng;
use deadheat_wire::object::{FLAG_HAS_RESULT, FLAG_MAY_BE_STALE};
use deadheat_wire::record::Record;
use deadheat_wire::weak::{AtomicOperation, Choices, StaleRead, Weak, WeakRun};

/// The most choices of one run.
const MAX_CHOICES: usize = 256;
/// Operations that are kept for the report.
const OPERATIONS: usize = 2048;
/// The last of them that are recorded.
const RECORDED: usize = 192;

#[derive(Clone, Copy, Default)]
struct PerThread {
    ordinal: u64,
    /// Its operations so far that had a choice.
    opportunities: u64,
    /// The last locations that it read stale, and how often in a row.
    stale: [(u64, u8); 4],
    /// Its last atomic operation was an SC read-modify-write.
    after_locked: bool,
    /// Its next compare-exchange fails spuriously.
    fails: bool,
    /// Its last weak one did.
    has_failed: bool,
    /// The value that its next compare-exchange expects.
    expected: u64,
    /// What was decided about the compare-exchange that it is making.
    exchange: Option<(AtomicEvent, Option<Implied>)>,
}

/// What a script wants of a thread's next operations.
#[derive(Clone, Copy, Default)]
pub struct Scripted {
    /// The stores that its load misses, or that its store overtakes.
    pub age: u8,
    /// Its weak compare-exchange fails, or its wait returns.
    pub is_spurious: bool,
    /// The waiters that its signal skips.
    pub waiter: u8,
    /// Its update is not one of a dummy variable.
    pub is_shared: bool,
}

/// Why an atomic operation is also a full fence.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Implied {
    /// Its instruction may be meant as one.
    Instruction,
    /// It updates a variable that nothing else seems to use.
    Dummy,
}

/// What is decided.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Age,
    Spurious,
    Waiter,
    NoFence,
}

static SCRIPTED: Held<Vec<Scripted>> = Held::new(Vec::new());
/// The model has not allowed what the script wanted.
static HAS_REFUSED: Shared<Cell<bool>> = Shared::cell(false);
/// That was the write of a compare-exchange.
static HAS_REFUSED_EXCHANGE: Shared<Cell<bool>> = Shared::cell(false);
/// The value of the last store, if it has overtaken others.
static OVERTAKING_VALUE: Shared<Cell<Option<u64>>> = Shared::cell(None);

/// See [`Scripted`].
pub fn scripted(thread: ThreadId) -> RefMut<'static, Scripted> {
    SCRIPTED.borrow_mut().map(|all| {
        all.resize(all.len().max(thread.index() + 1), Scripted::default());
        &mut all[thread.index()]
    })
}

/// Whether the model has not allowed something that the script wanted.
pub fn has_refused() -> bool {
    HAS_REFUSED.get()
}

/// Whether the last compare-exchange would have written if the model had allowed the source that the script wanted.
pub fn has_refused_exchange() -> bool {
    HAS_REFUSED_EXCHANGE.get()
}

/// The value of the last store, if memory does not have it.
pub fn take_overtaking_value() -> Option<u64> {
    OVERTAKING_VALUE.take()
}

/// Whether code may have synchronised unseen.
pub fn is_stopped() -> bool {
    STOPPED.get()
}

/// Whether the wait that the thread is about to begin returns at once.
#[inline]
pub fn wakes_spuriously(thread: ThreadId, address: u64) -> bool {
    IS_ON.get()
        && STATE
            .some_mut()
            .is_some_and(|mut state| state.wakes_spuriously(thread, address))
}

/// The position in the queue of the waiter that a signal wakes.
#[inline]
pub fn waiter(thread: ThreadId, address: u64, waiters: impl FnOnce() -> usize) -> usize {
    let Some(mut state) = STATE.some_mut().filter(|_| IS_ON.get()) else {
        return 0;
    };
    let others = waiters().saturating_sub(1).min(u8::MAX.into()) as u8;
    let most = Some(others).filter(|others| *others > 0 && state.varies_wake_ups);
    let Some(skipped) = state.choose(thread, Kind::Waiter, most) else {
        return 0;
    };
    state.note(thread, AtomicAction::Signal, MemoryOrder::Relaxed, address);
    state.record(None, skipped.into(), 0);
    skipped.into()
}

/// An operation whose stack is known by its number.
#[derive(Clone, Copy)]
struct Executed(ThreadId, AtomicAction, MemoryOrder, u64, u32);

struct State {
    plan: &'static Weak,
    run: WeakRun,
    threads: Vec<PerThread>,
    /// The addresses of the loaded files.
    images: Vec<Range<u64>>,
    /// The newest value of a location that holds an old one: address, size, value.
    displaced: Option<(u64, usize, u64)>,
    /// The stores that are overtaken, if the operation that displaced it is a store.
    overtaken: usize,
    varies_wake_ups: bool,
    operations: VecDeque<Executed>,
    /// Operations so far.
    count: u32,
}

static STATE: Held<Option<State>> = Held::new(None);
/// Any thread may read this.
static IS_ON: Shared<Cell<bool>> = Shared::cell(false);

/// The start-up is over.
pub fn start(plan: &'static Weak, varies_wake_ups: bool) {
    let Some(clocks) = &mut clocks::clocks().filter(|clocks| clocks.keeps_full()) else {
        return;
    };
    clocks.keep_histories();
    IS_ON.set(true);
    *STATE.borrow_mut() = Some(State {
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

static STOPPED: Shared<Cell<bool>> = Shared::cell(false);

/// Code may synchronise unseen from now on, so no further load is stale. Returns whether that is new.
pub fn stop() -> bool {
    !STOPPED.replace(true)
}

/// Something acts as a barrier for all threads: the kernel told something, a signal came, memory was protected.
#[inline]
pub fn barrier() {
    if let (Some(_), Some(clocks)) = (&mut *STATE.borrow_mut(), &mut clocks::clocks()) {
        clocks.publish_all();
    }
}

/// The ordering that a fence has in this run. One for the compiler alone is `Relaxed`; it completes a locked instruction to a
/// full fence, as code for x86-64 intends.
#[inline]
pub fn fence(thread: ThreadId, order: MemoryOrder) -> MemoryOrder {
    let Some(state) = &mut *STATE.borrow_mut() else {
        return order;
    };
    match order {
        MemoryOrder::Relaxed if state.of(thread).after_locked => MemoryOrder::SequentiallyConsistent,
        MemoryOrder::Relaxed => order,
        _ => state.note(thread, AtomicAction::Fence, order, 0),
    }
}

/// An atomic operation is about to take effect. Returns the full fence that must follow it, if any.
#[inline]
pub fn before(clocks: &mut HappensBefore, thread: ThreadId, site: &Site, event: &mut AtomicEvent) -> Option<Implied> {
    let mut state = STATE.some_mut()?;
    let Some((decided, fence)) = state.of(thread).exchange.take() else {
        return state.before(clocks, thread, site, event);
    };
    (event.order, event.before) = (decided.order, decided.before);
    if let (AtomicKind::CompareExchange { failure, .. }, AtomicKind::CompareExchange { failure: new, .. }) =
        (&mut event.kind, decided.kind)
    {
        *failure = new;
    }
    fence
}

/// A compare-exchange is about to be executed. It takes effect once its result is known.
pub fn before_exchange(clocks: &mut HappensBefore, thread: ThreadId, site: &Site, mut event: AtomicEvent) {
    if let Some(state) = &mut *STATE.borrow_mut() {
        let fence = state.before(clocks, thread, site, &mut event);
        state.of(thread).exchange = Some((event, fence));
    }
}

/// The thread's next compare-exchange expects this value.
pub fn expects(thread: ThreadId, value: u64) {
    if let Some(state) = &mut *STATE.borrow_mut() {
        state.of(thread).expected = value;
    }
}

/// The atomic instruction has executed.
#[inline]
pub fn loaded() {
    if let Some(state) = &mut *STATE.borrow_mut()
        && let Some((address, size, newest)) = state.displaced.take()
    {
        if state.overtaken > 0 {
            state.stored(address, size);
        }
        write(address, size, newest);
    }
}

/// A weak compare-exchange follows. It fails if the byte at `flag` is set.
pub fn weak_exchange(thread: ThreadId, flag: u64) {
    let Some(state) = &mut *STATE.borrow_mut() else { return };
    let is_allowed = state.plan.model == MemoryModel::C11 && (!state.of(thread).has_failed || !state.is_random());
    let fails = state.choose(thread, Kind::Spurious, is_allowed.then_some(0)).is_some();
    let own = state.of(thread);
    (own.fails, own.has_failed) = (fails, fails);
    if fails {
        state.run.on_x86 = false;
        write(flag, 1, 1);
    }
}

/// The run ends.
pub fn finish() {
    if let Some(state) = &mut *STATE.borrow_mut() {
        report::write(&Record::Weak(core::mem::take(&mut state.run)));
    }
}

fn write(address: u64, size: usize, value: u64) {
    // SAFETY: the program has stored to these bytes, and no other thread runs.
    unsafe { core::ptr::copy_nonoverlapping(value.to_le_bytes().as_ptr(), address as *mut u8, size) };
}

impl Executed {
    fn recorded(self) -> AtomicOperation {
        let Executed(thread, action, order, address, stack) = self;
        let stack = stacks::get(stack);
        let key = AtomicOperation::keys(&stack).last().unwrap_or(0);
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

impl State {
    fn of(&mut self, thread: ThreadId) -> &mut PerThread {
        if self.threads.len() <= thread.index() {
            self.threads.resize(thread.index() + 1, PerThread::default());
        }
        &mut self.threads[thread.index()]
    }

    fn is_listed(&self) -> bool {
        matches!(self.plan.choices, Choices::Listed(_))
    }

    /// Whether the run makes its own choices. They need limits, so that loops end.
    fn is_random(&self) -> bool {
        matches!(self.plan.choices, Choices::Random { .. } | Choices::Pattern(_))
    }

    fn wakes_spuriously(&mut self, thread: ThreadId, address: u64) -> bool {
        let wakes = self
            .choose(thread, Kind::Spurious, self.varies_wake_ups.then_some(0))
            .is_some();
        if wakes {
            self.note(thread, AtomicAction::Wait, MemoryOrder::Relaxed, address);
            self.record(None, 0, 0);
        }
        wakes
    }

    /// Keeps an operation for the report. Returns its ordering in this run.
    fn note(&mut self, thread: ThreadId, action: AtomicAction, order: MemoryOrder, address: u64) -> MemoryOrder {
        let Some(t) = table::thread(thread).filter(|_| self.is_listed() || !self.plan.strengthened.is_empty()) else {
            return order;
        };
        let executed = Executed(thread, action, order, address, stacks::last_of(t, false));
        if self.operations.len() == OPERATIONS {
            self.operations.pop_front();
        }
        self.operations.push_back(executed);
        self.count = self.count.wrapping_add(1);
        if self.plan.strengthened.is_empty() {
            return order;
        }
        let of_key = |key: u64| self.plan.strengthened.iter().find(|(of, _)| *of == key);
        let strengthened = AtomicOperation::keys(&stacks::get(executed.4)).find_map(of_key);
        strengthened.map_or(order, |(_, order)| *order)
    }

    /// What the script wants of this decision.
    fn wanted(&self, thread: ThreadId, kind: Kind) -> Option<u8> {
        let mut own = (self.plan.choices == Choices::Scripted).then(|| scripted(thread))?;
        match kind {
            Kind::Age => Some(core::mem::take(&mut own.age)).filter(|age| *age > 0),
            Kind::Spurious => core::mem::take(&mut own.is_spurious).then_some(0),
            Kind::NoFence => Some(0),
            Kind::Waiter => Some(core::mem::take(&mut own.waiter)).filter(|skipped| *skipped > 0),
        }
    }

    /// Counts an operation that can have a choice, and decides about it. `most` is the highest age that is allowed.
    fn choose(&mut self, thread: ThreadId, kind: Kind, most: Option<u8>) -> Option<u8> {
        let (ordinal, wanted) = (self.of(thread).ordinal, self.wanted(thread, kind));
        self.of(thread).ordinal += 1;
        // A wait may return early whatever barriers unseen code has.
        let is_possible = !STOPPED.get() || matches!(kind, Kind::Spurious | Kind::Waiter);
        let most = most.filter(|_| is_possible && !state::scheduler().others.get());
        HAS_REFUSED.update(|old| old || wanted > most && kind != Kind::NoFence);
        let most = most?;
        self.run.opportunities += 1;
        self.of(thread).opportunities += 1;
        let age = match &self.plan.choices {
            Choices::Scripted => wanted.filter(|wanted| *wanted <= most)?,
            Choices::Pattern(bits) => {
                let is_due = bits >> ((self.of(thread).opportunities - 1) % 8) & 1 == 1;
                (is_due && self.run.choices.len() < MAX_CHOICES).then_some(most)?
            }
            Choices::Listed(all) => {
                let listed = all.iter().find(|c| (c.thread, c.ordinal) == (thread, ordinal))?;
                Some(listed.age).filter(|age| *age <= most && (*age == 0) == (most == 0))?
            }
            Choices::Random { seed, chance } => {
                let mut rng = Rng::new(Rng::new(seed ^ u64::from(thread.0) << 40).bits() ^ ordinal);
                // A spurious failure of every attempt would only use up the choices.
                let chance = if most == 0 { chance / 4 } else { *chance };
                if rng.below(1024) >= chance.into() || self.run.choices.len() == MAX_CHOICES {
                    return None;
                }
                most.min(1 + rng.below(u64::from(most) + 1) as u8)
            }
        };
        self.run.choices.push(Choice { thread, ordinal, age });
        crate::direct::meeting::stop_if(|at| at == deadheat_wire::plan::StopAt::StaleRead);
        Some(age)
    }

    /// Records the last operation as a stale read of the store with this label, or as a spurious failure.
    fn record(&mut self, missed: Option<u32>, value: u64, newest: u64) {
        let Some(load) = self.operations.back() else { return };
        let back = |label: u32| self.operations.iter().nth_back(self.count.wrapping_sub(label) as usize);
        self.run.reads.push(StaleRead {
            load: load.recorded(),
            missed: missed.and_then(back).map(|store| store.recorded()),
            value,
            newest,
        });
        let last = self
            .operations
            .iter()
            .skip(self.operations.len().saturating_sub(RECORDED));
        self.run.operations = last.map(|executed| executed.recorded()).collect();
    }
}

/// Whether the operation has the sites with which it can be made on an old value.
pub fn may_be_stale(site: &Site) -> bool {
    match site.kind {
        SiteKind::AtomicLoad | SiteKind::AtomicStore => site.flags & FLAG_HAS_RESULT != 0,
        _ => site.flags & FLAG_MAY_BE_STALE != 0,
    }
}

/// A detecting body has made an atomic load, store or update.
#[unsafe(no_mangle)]
extern "C" fn dh_loaded() {
    if IS_ON.get() {
        loaded_weakly();
    }
}

#[inline(never)]
fn loaded_weakly() {
    if table::me_unsettled().is_some() {
        loaded();
    }
}

/// Whether stale reads are chosen in this run.
pub fn is_on() -> bool {
    IS_ON.get()
}
