//! Executes an atomic operation on an old value, once the run has chosen that weak behaviour.
//!
//! The program's own instruction makes a stale load: the old value is written to the location just before it, and the newest one is put
//! back by the hook right after it. No other thread runs in between. The same hook undoes a store that *overtakes* the newest one, that is,
//! comes before it in modification order. A read-modify-write that overtakes needs both.

use super::{
    ImpliedFence, REORDERED_STORE_VALUE, WAS_CAS_WRITE_FORBIDDEN, WAS_WEAK_BEHAVIOUR_FORBIDDEN, WeakBehaviourKind,
    WeakMemoryState, can_use_stale_value, scripted_behaviour_of, write_program_memory,
};
use crate::detect::clocks;
use crate::os::{clock, ending};
use crate::site::Site;
use crate::thread::{Thread, table};
use deadheat_detect::{AtomicEvent, AtomicKind, HappensBefore, Missable};
use deadheat_model::weak::{AtomicAction, MemoryModel};
use deadheat_model::{MemoryOrder, SiteKind, ThreadId};
use deadheat_wire::object::FLAG_PARKS;
use deadheat_wire::weak::Choices;

/// A thread reads one location stale at most this many times in a row, so that a spin loop sees the store.
const MAX_CONSECUTIVE_STALE_READS: u8 = 2;
/// The maximum distance in bytes of a thread's thread-local variables below its pthread descriptor.
const MAX_TLS_DISTANCE_BYTES: u64 = 1 << 20;

impl WeakMemoryState {
    pub(super) fn prepare_atomic_operation(
        &mut self,
        clocks: &mut HappensBefore,
        thread: ThreadId,
        site: &Site,
        event: &mut AtomicEvent,
    ) -> Option<ImpliedFence> {
        if self.displaced.is_some() {
            ending::refuse("the site behind an atomic operation is not enabled; hunt with --memory-model sc");
        }
        let action = match event.kind {
            AtomicKind::Load => AtomicAction::Load,
            AtomicKind::Store => AtomicAction::Store,
            _ => AtomicAction::Update,
        };
        let is_locked = action == AtomicAction::Update && event.order == MemoryOrder::SequentiallyConsistent;
        self.thread_state_mut(thread).after_locked = is_locked;
        let order = self.log_and_strengthen_operation(thread, action, event.order, event.address);
        if let AtomicKind::CompareExchange { failure, .. } = &mut event.kind
            && order != event.order
        {
            *failure = match order {
                MemoryOrder::SequentiallyConsistent => order,
                _ => MemoryOrder::Acquire.max(*failure),
            };
        }
        event.order = order;
        clocks.set_time_and_store_label(clock::now(), self.count);
        let newest = event.before.unwrap_or_default();
        let fails =
            site.kind == SiteKind::AtomicCompareExchange && core::mem::take(&mut self.thread_state_mut(thread).fails);
        if fails {
            self.record_weak_behaviour(None, newest, newest);
        }
        match action {
            // As if another thread had unparked this one.
            AtomicAction::Update
                if site.flags & FLAG_PARKS != 0 && self.decide_spurious_wakeup(thread, event.address) =>
            {
                event.before = Some(1);
                write_program_memory(event.address, event.size as usize, 1);
            }
            _ if !can_use_stale_value(site) => {}
            AtomicAction::Load => self.maybe_make_load_stale(clocks, thread, event),
            _ if site.kind == SiteKind::AtomicCompareExchange => {
                self.maybe_make_cas_stale(clocks, thread, event, fails)
            }
            _ => self.maybe_reorder_store(clocks, thread, event),
        }
        // ThreadSanitizer's calls do not tell a `__sync` builtin, which is a fence, from an `__atomic` one.
        if site.kind == SiteKind::Assembly || is_locked && crate::site::has_calls() {
            return Some(ImpliedFence::Instruction);
        }
        let is_dummy = is_locked
            && self.is_static_or_own_local(thread, event.address)
            && self.is_dummy_fence_variable(clocks, thread, event.address);
        is_dummy.then_some(ImpliedFence::Dummy)
    }

    /// Whether this is a dummy variable, whose update counts as a fence. Only the exhaustive search knows that a variable will be shared
    /// later in the run. It records that as a choice, so that a replay agrees.
    fn is_dummy_fence_variable(&mut self, clocks: &HappensBefore, thread: ThreadId, address: u64) -> bool {
        let seems_dummy = clocks.is_fence_only_location(thread, address);
        let is_scripted = self.plan.choices == Choices::Scripted;
        let is_shared = is_scripted && scripted_behaviour_of(thread).is_shared;
        let may_differ =
            seems_dummy && self.plan.model == MemoryModel::C11 && (is_shared || self.replays_listed_choices());
        let differs = self
            .choose_weak_behaviour(thread, WeakBehaviourKind::NoFence, may_differ.then_some(0))
            .is_some();
        if is_scripted {
            !is_shared
        } else {
            seems_dummy && !differs
        }
    }

    /// Whether the address is a static variable, or a local or thread-local one of this thread. A heap word is never a dummy used as a
    /// fence.
    fn is_static_or_own_local(&self, thread: ThreadId, address: u64) -> bool {
        let is_own = |t: &Thread| {
            (t.stack.get().0..t.stack.get().1).contains(&address)
                || t.pthread.get().wrapping_sub(address) < MAX_TLS_DISTANCE_BYTES
        };
        self.images.iter().any(|image| image.contains(&address)) || table::thread(thread).is_some_and(is_own)
    }

    fn stores_skippable_in_memory_model(&self, missable: Missable) -> u8 {
        match self.plan.model {
            MemoryModel::Sc => 0,
            MemoryModel::Tso => missable.tso as u8,
            MemoryModel::C11 => missable.c11 as u8,
        }
    }

    /// Decides whether a store or an update is placed before earlier stores in modification order, and if so applies that.
    fn maybe_reorder_store(&mut self, clocks: &mut HappensBefore, thread: ThreadId, store: &mut AtomicEvent) {
        let overtakable = clocks.count_overtakable_stores(thread, store);
        let most = Some(self.stores_skippable_in_memory_model(overtakable)).filter(|most| *most > 0);
        if let Some(age) = self.choose_weak_behaviour(thread, WeakBehaviourKind::Age, most) {
            self.order_before_newer_stores(clocks, store, age, overtakable);
        }
    }

    /// Takes back the last choice, which the memory model does not allow after all. Always returns false.
    fn undo_forbidden_choice(&mut self) -> bool {
        self.run.choices.pop();
        WAS_WEAK_BEHAVIOUR_FORBIDDEN.set(true);
        false
    }

    /// Places a write before the newest `age` stores in modification order. Returns false if the memory model forbids that.
    fn order_before_newer_stores(
        &mut self,
        clocks: &mut HappensBefore,
        store: &mut AtomicEvent,
        age: u8,
        limit: Missable,
    ) -> bool {
        let (is_allowed, age) = (age <= self.stores_skippable_in_memory_model(limit), usize::from(age));
        let older = clocks.stale_value_at_age(store.address, age).filter(|_| is_allowed);
        let Some((older, label)) = older.and_then(|older| Some((older, clocks.make_next_store_overtake(store, age)?)))
        else {
            return self.undo_forbidden_choice();
        };
        let newest = store.before.unwrap_or_default();
        self.run.on_x86 &= age <= limit.tso;
        self.record_weak_behaviour(Some(label), 0, newest);
        (self.displaced, self.overtaken) = (Some((store.address, store.size as usize, newest)), age);
        if store.reads() {
            store.before = Some(older.value);
            write_program_memory(store.address, store.size as usize, older.value);
        }
        true
    }

    /// Decides whether a compare-exchange sees an old value. If it then fails it is a stale load; if it succeeds it precedes the newer
    /// stores.
    fn maybe_make_cas_stale(
        &mut self,
        clocks: &mut HappensBefore,
        thread: ThreadId,
        exchange: &mut AtomicEvent,
        fails: bool,
    ) {
        let update = AtomicEvent {
            kind: AtomicKind::Update,
            ..*exchange
        };
        let (missable, overtakable) = (
            clocks.count_missable_stores(thread, exchange),
            clocks.count_overtakable_stores(thread, &update),
        );
        // A script may want any store, to learn whether the operation would write.
        let wanted =
            Some(scripted_behaviour_of(thread).age).filter(|age| *age > 0 && self.plan.choices == Choices::Scripted);
        let expected = self.thread_state_mut(thread).expected;
        let writes = |clocks: &HappensBefore, age: u8| {
            !fails
                && clocks
                    .stale_value_at_age(update.address, age.into())
                    .is_some_and(|older| older.value == expected)
        };
        let most = self
            .stores_skippable_in_memory_model(missable)
            .max(self.stores_skippable_in_memory_model(overtakable));
        let Some(age) = self.choose_missed_store_count(thread, update.address, most) else {
            return WAS_CAS_WRITE_FORBIDDEN.set(wanted.is_some_and(|age| writes(clocks, age)));
        };
        if writes(clocks, age) {
            WAS_CAS_WRITE_FORBIDDEN
                .set(!self.order_before_newer_stores(clocks, exchange, age, overtakable) && wanted.is_some());
        } else if age > self.stores_skippable_in_memory_model(missable) {
            self.undo_forbidden_choice();
        } else {
            if let Some(noted) = self.operations.back_mut() {
                (noted.1, noted.2) = (AtomicAction::Load, exchange.effective_order());
            }
            exchange.before = self
                .read_stale_value(clocks, exchange, age, missable)
                .or(exchange.before);
        }
    }

    /// Reads and records the value of a store that was placed before newer ones. The value is known only once the store has executed.
    #[cold]
    pub(super) fn record_reordered_store_value(&mut self, address: u64, size: usize) {
        let mut bytes = [0; 8];
        // SAFETY: the program has just stored to these bytes.
        unsafe { core::ptr::copy_nonoverlapping(address as *const u8, bytes.as_mut_ptr(), size) };
        let value = u64::from_le_bytes(bytes);
        REORDERED_STORE_VALUE.set(Some(value));
        let age = core::mem::take(&mut self.overtaken);
        if let Some(clocks) = &mut clocks::clocks() {
            clocks.set_overtaking_store_value(address, age, value);
        }
        if let Some(recorded) = self.run.reads.last_mut() {
            recorded.value = value;
        }
    }

    fn maybe_make_load_stale(&mut self, clocks: &mut HappensBefore, thread: ThreadId, load: &AtomicEvent) {
        let missable = clocks.count_missable_stores(thread, load);
        if let Some(age) =
            self.choose_missed_store_count(thread, load.address, self.stores_skippable_in_memory_model(missable))
        {
            self.read_stale_value(clocks, load, age, missable);
        }
    }

    /// Decides how many of the newest stores a read misses, up to `most`. `None` if it reads the newest value.
    fn choose_missed_store_count(&mut self, thread: ThreadId, address: u64, most: u8) -> Option<u8> {
        let stale = &mut self.thread_state_mut(thread).stale;
        let known = stale.iter().position(|(at, _)| *at == address);
        let in_a_row = known.map_or(0, |at| core::mem::take(&mut stale[at].1));
        let most = Some(most).filter(|most| {
            *most > 0 && (in_a_row < MAX_CONSECUTIVE_STALE_READS || !self.makes_random_or_pattern_choices())
        });
        let age = self.choose_weak_behaviour(thread, WeakBehaviourKind::Age, most)?;
        let stale = &mut self.thread_state_mut(thread).stale;
        stale[..=known.unwrap_or(3)].rotate_right(1);
        stale[0] = (address, in_a_row.saturating_add(1));
        Some(age)
    }

    /// Lets a read miss `age` stores. Returns the value that it finds.
    fn read_stale_value(
        &mut self,
        clocks: &mut HappensBefore,
        load: &AtomicEvent,
        age: u8,
        limit: Missable,
    ) -> Option<u64> {
        let (older, newest) = (
            clocks.make_next_load_stale(load, age.into())?,
            load.before.unwrap_or_default(),
        );
        self.run.on_x86 &= usize::from(age) <= limit.tso;
        self.record_weak_behaviour(Some(older.missed), older.value, newest);
        self.displaced = Some((load.address, load.size as usize, newest));
        write_program_memory(load.address, load.size as usize, older.value);
        Some(older.value)
    }
}
