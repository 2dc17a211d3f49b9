//! The edges of atomic operations and fences.
//!
//! An operation has two halves, so that its own access can be checked between them: a load is ordered
//! after what it acquires, and a store before what its thread does next.

use crate::atomics::{AtomicEvent, AtomicKind};
use crate::fenced_writes::Key;
use crate::happens_before::HappensBefore;
use crate::lock_word::{Change, MARKS, Standing, TENTATIVE, Word};
use alloc::vec::Vec;
use deadheat_model::{LockMode, MemoryOrder, ObjectId, ObjectKind, ThreadId};

/// Lock words in freed memory that are remembered.
const FREED_WORDS: usize = 1 << 16;

impl HappensBefore {
    /// Both halves of an atomic operation whose access is not checked.
    pub fn atomic(&mut self, thread: ThreadId, event: AtomicEvent) {
        self.atomic_begin(thread, &event);
        self.atomic_end(thread, &event);
    }

    /// The first half: what the operation acquires. Returns the context of its access.
    #[inline(always)]
    pub fn atomic_begin(&mut self, thread: ThreadId, event: &AtomicEvent) -> u32 {
        self.ensure(thread);
        let is_known = self.fenced_write(thread, event).is_some_and(|key| self.fenced_writes.find(key).is_some());
        if !is_known && self.is_tracked(event) {
            self.acquire_atomic(thread, event);
        }
        self.context(thread, true)
    }

    /// Whether there may be anything to read at the operation's location. Counters and flags that were only ever used with
    /// relaxed order have nothing.
    #[inline(always)]
    fn is_tracked(&mut self, event: &AtomicEvent) -> bool {
        let spans_granules = (event.address & 7) + u64::from(event.size) > 8;
        spans_granules || self.histories.is_some() || self.unseen.is_some() || self.atomics.place(event.address & !7).is_some()
    }

    fn acquire_atomic(&mut self, thread: ThreadId, event: &AtomicEvent) {
        if let Some(histories) = &mut self.histories {
            histories.order.begin_access(thread, &self.threads[thread.index()].clocks.full, event.address);
        }
        self.observe_words(thread, event);
        if event.reads() {
            match self.older_release(event) {
                Some(older) if event.effective_order().acquires() => drop(self.learn(thread, &older.clocks, None, true)),
                Some(older) => self.threads[thread.index()].keep_for_fence(&older, true),
                None => self.read_edges(thread, event),
            }
            match &self.unseen {
                Some(_) if event.effective_order().acquires() => self.acquire_unseen(thread),
                Some(release) => self.threads[thread.index()].keep_for_fence(release, true),
                None => {}
            }
            if self.histories.is_some() {
                self.note_read(thread, event);
            }
        }
    }

    /// Both halves of an atomic operation that is ordered after what it reads only if its thread waited for that
    /// (`waited`): a counter that threads share orders nothing.
    pub fn atomic_waited(&mut self, thread: ThreadId, event: AtomicEvent, waited: bool) {
        self.ensure(thread);
        self.observe_words(thread, &event);
        if event.reads() && waited {
            self.read_edges(thread, &event);
        }
        self.atomic_end(thread, &event);
    }

    /// The second half: what the operation gives.
    #[inline(always)]
    pub fn atomic_end(&mut self, thread: ThreadId, event: &AtomicEvent) {
        self.ensure(thread);
        if !event.writes() {
            return;
        }
        if let Some(key) = self.fenced_write(thread, event) {
            return match self.fenced_writes.find(key) {
                Some(place) => self.atomics.assign(event.address & !7, place),
                None => self.release_after_fence(thread, event, key),
            };
        }
        let is_relaxed = !event.order.acquires() && !event.order.releases();
        if !is_relaxed || self.threads[thread.index()].release_fence.is_some() || self.is_tracked(event) {
            self.release_atomic(thread, event);
        }
    }

    fn release_after_fence(&mut self, thread: ThreadId, event: &AtomicEvent, key: Key) {
        if !self.fenced_writes.is_warm(self.changes) {
            return self.release_atomic(thread, event);
        }
        let (granule, is_shared) = (event.address & !7, self.atomics.is_shared(key.before));
        if is_shared {
            self.atomics.retain(key.before);
        }
        self.release_atomic(thread, event);
        self.fenced_writes.merge(&mut self.atomics, granule);
        if is_shared {
            self.fenced_writes.remember(&mut self.atomics, key, granule);
        }
    }

    fn release_atomic(&mut self, thread: ThreadId, event: &AtomicEvent) {
        // A thread learns nothing from what its own relaxed write gives, but the write may show that a word is no lock.
        let has_words = !self.atomics.words(event.address & !7).is_empty();
        self.changes += u64::from(has_words || event.order != MemoryOrder::Relaxed || self.histories.is_some());
        let mut continued = None;
        if let Some(histories) = &self.histories {
            if histories.chosen > 0 {
                self.note_overtaking_write(thread, event);
                if event.order.releases() {
                    self.advance(thread, true);
                }
                return;
            }
            self.note_write(thread, event);
            continued = self.continued_release(thread, event);
        }
        let releases = event.order.releases();
        let continues = event.kind != AtomicKind::Store;
        // First, since a write that shows the word to be no lock gives its edge.
        let change = self.act_on_words(thread, event);
        let silent = self.silent(event);
        let t = &self.threads[thread.index()];
        // The store histories know exactly which sequences a write continues.
        let (fence, is_exact) = (continued.as_ref().or(t.release_fence.as_ref()), self.histories.is_some());
        for (granule, mask) in event.parts() {
            let mut continues = continues;
            if !releases {
                let g = self.atomics.get(granule);
                continues = continues || !is_exact && g.is_headed_by(mask, thread);
                let is_unchanged = match (fence, g.exact(mask)) {
                    (Some(fence), exact) => !is_exact && exact.is_some_and(|release| release.has_fence(fence, thread)),
                    (None, Some(_)) => continues,
                    (None, None) => g.releases(mask).next().is_none(),
                };
                if is_unchanged {
                    continue;
                }
            }
            if !releases && fence.is_none() {
                // Nothing to give: a store ends the sequence, a read-modify-write continues it.
                let (g, _) = self.atomics.get_or_make(granule);
                if continues {
                    g.write(mask, true);
                } else {
                    g.clear(mask);
                }
                continue;
            }
            let (g, own) = self.atomics.get_or_make(granule);
            let (mask, continues) = if own { (mask, continues) } else { (0xff, true) };
            let release = g.write(mask, continues);
            release.headed_by(thread);
            match fence {
                Some(fence) if !releases => release.add_release(fence, !silent),
                _ => release.add(&t.clocks, thread, !silent),
            }
        }
        if releases {
            self.advance(thread, !silent);
        }
        change.into_iter().for_each(|c| self.change_holds(thread, c));
    }

    /// A stand-alone fence.
    pub fn fence(&mut self, thread: ThreadId, order: MemoryOrder) {
        self.ensure(thread);
        if let Some(histories) = self.histories.as_mut().filter(|_| order != MemoryOrder::Relaxed) {
            histories.order.end_streak(thread);
        }
        let t = &mut self.threads[thread.index()];
        if order.acquires() && !(t.unfenced.hybrid.is_unused() && t.unfenced.full.is_unused()) {
            let mut seen = core::mem::take(&mut t.unfenced);
            self.learn(thread, &seen, None, true);
            seen.hybrid.clear();
            seen.full.clear();
            self.threads[thread.index()].unfenced = seen;
        }
        if order == MemoryOrder::SequentiallyConsistent {
            self.note_sc_fence(thread);
        }
        if order.releases() {
            let t = &mut self.threads[thread.index()];
            let release = t.release_fence.get_or_insert_default();
            release.clocks.copy_from(&t.clocks);
            let epochs = (t.clocks.hybrid.get(thread), t.clocks.full.get(thread));
            release.owner = Some((thread, epochs.0, epochs.1));
            t.fence_number = self.changes + 1;
            self.advance(thread, true);
        }
    }

    /// The bytes hold another object from now on: freed, or a thread's stack gone.
    pub fn forgotten(&mut self, address: u64, len: u64) {
        if let Some(histories) = &mut self.histories {
            histories.forget(address, len);
        }
        let mut holds = Vec::new();
        let learned = &mut self.freed_words;
        self.atomics.forget(address, len, &mut |word| {
            if word.standing == Standing::Confirmed && learned.len() < FREED_WORDS {
                learned.insert(word.address);
            }
            if let Some(holder) = word.holder {
                holds.push((holder, word.lock));
            }
        });
        for (holder, lock) in holds {
            self.drop_hold(holder, lock, LockMode::Write);
        }
    }

    /// Words known to be hand-made locks from an earlier run of the same execution.
    pub fn know_lock_words(&mut self, words: &[u64]) {
        self.known_words.extend(words);
    }

    /// Words learned to be hand-made locks, ascending.
    pub fn lock_words(&self) -> Vec<u64> {
        let words = self.atomics.all_words();
        let mut confirmed: Vec<u64> = words
            .filter(|w| w.standing == Standing::Confirmed)
            .map(|w| w.address)
            .collect();
        confirmed.extend(&self.freed_words);
        confirmed.sort_unstable();
        confirmed.dedup();
        confirmed
    }

    /// Words that were locked and unlocked once, so that nothing has confirmed them as locks.
    pub fn words_used_once(&self) -> impl Iterator<Item = u64> {
        let words = self.atomics.all_words();
        let once = words.filter(|w| w.standing == Standing::Tentative && w.given_back);
        once.map(|w| w.address)
    }

    /// Hybrid edges that were given by words before they were known to be locks. If not 0, a run that
    /// knows the words from the start may find more.
    pub fn learned_late(&self) -> u64 {
        self.learned_late
    }

    #[inline(always)]
    fn read_edges(&mut self, thread: ThreadId, event: &AtomicEvent) {
        let acquires = event.effective_order().acquires();
        let hybrid = !self.silent(event);
        let mut learned = false;
        for (granule, mask) in event.parts() {
            let Some(place) = self.atomics.place(granule) else {
                continue;
            };
            let t = &mut self.threads[thread.index()];
            for release in self.atomics.at(place).releases(mask) {
                if acquires {
                    learned |= t.learn(&release.clocks, release.owner, hybrid, &mut self.versions, &mut self.changes);
                } else {
                    t.keep_for_fence(release, hybrid);
                }
            }
        }
        if learned
            && let Some(word) = self.atomics.words(event.address & !7).iter_mut().find(|w| w.is_at(event))
            && word.standing == Standing::Tentative
        {
            word.edges += 1;
        }
    }

    /// Whether the operation is on a hand-made lock, which gives no hybrid edge.
    #[inline(always)]
    fn silent(&mut self, event: &AtomicEvent) -> bool {
        let granule = event.address & !7;
        match self.atomics.get(granule).words.iter().find(|w| w.is_at(event)) {
            Some(word) => word.standing == Standing::Confirmed,
            None => !self.known_words.is_empty() && self.known_words.contains(&event.address),
        }
    }

    #[inline(always)]
    fn observe_words(&mut self, thread: ThreadId, event: &AtomicEvent) {
        for (granule, _) in event.parts() {
            let mut at = 0;
            while let Some(word) = self.atomics.words(granule).get_mut(at) {
                at += 1;
                if word.standing == Standing::Demoted || !word.overlaps(event) {
                    continue;
                }
                let before = word.standing;
                let change = word.observe(event);
                if before == Standing::Tentative && word.standing == Standing::Confirmed {
                    self.learned_late += word.edges;
                }
                self.changes += u64::from(word.standing != before);
                self.change_holds(thread, change);
            }
        }
    }

    #[inline]
    fn act_on_words(&mut self, thread: ThreadId, event: &AtomicEvent) -> Option<Change> {
        let granule = event.address & !7;
        if let Some(word) = self.atomics.words(granule).iter_mut().find(|w| w.is_at(event)) {
            return Some(word.act(event, thread)).filter(|c| *c != Change::None);
        }
        if !event.order.acquires() {
            return None;
        }
        let known = self.known_words.contains(&event.address);
        let object = ObjectId {
            address: event.address,
            generation: 0,
        };
        let locks = &mut self.locks;
        let word = Word::first_taken(event, thread, known, || locks.make(ObjectKind::LockWord, object))?;
        let (lock, tentative) = (word.lock, word.standing == Standing::Tentative);
        let (g, own) = self.atomics.get_or_make(granule);
        if !own || g.words.iter().any(|w| w.overlaps(event)) {
            return None;
        }
        g.words.reserve_exact(1);
        g.words.push(word);
        if tentative {
            self.note_tentative(thread, event.address);
        }
        let is_mark = tentative && self.threads[thread.index()].tentative.abandoned >= MARKS;
        (!is_mark).then_some(Change::Taken(lock))
    }

    /// Keeps the thread's newest tentative words and gives up an older one.
    fn note_tentative(&mut self, thread: ThreadId, address: u64) {
        let list = &mut self.threads[thread.index()].tentative.newest;
        list.push(address);
        if list.len() <= TENTATIVE {
            return;
        }
        let old = list.remove(0);
        let mut dropped = None;
        self.atomics.words(old & !7).retain(|w| {
            let gone = w.address == old && w.standing == Standing::Tentative && w.holder == Some(thread);
            if gone {
                dropped = Some(w.lock);
            }
            !gone
        });
        if let Some(lock) = dropped {
            let abandoned = &mut self.threads[thread.index()].tentative.abandoned;
            *abandoned = abandoned.saturating_add(1);
            self.drop_hold(thread, lock, LockMode::Write);
        }
    }

    #[inline(always)]
    fn change_holds(&mut self, thread: ThreadId, change: Change) {
        match change {
            Change::None => {}
            Change::Taken(lock) => drop(self.hold(thread, lock, LockMode::Write)),
            Change::Dropped(holder, lock) => drop(self.drop_hold(holder, lock, LockMode::Write)),
        }
    }
}
