//! The edges of atomic operations and fences.
//!
//! An operation has two halves, so that its own access can be checked between them: a load is ordered
//! after what it acquires, and a store before what its thread does next.

use crate::atomics::{AtomicEvent, AtomicKind, Release};
use crate::fenced_writes::Key;
use crate::happens_before::HappensBefore;
use crate::lock_word::{Change, MARKS, Standing, TENTATIVE, Word};
use crate::lockset::Lockset;
use alloc::vec::Vec;
use deadheat_model::{LockMode, MemoryOrder, ObjectId, ObjectKind, ThreadId};

/// Lock words in freed memory that are remembered.
const FREED_WORDS: usize = 1 << 16;
/// The values of a reference count whose object has several owners.
const SHARED_COUNTS: core::ops::Range<u64> = 2..1 << 16;

impl HappensBefore {
    /// Both halves of an atomic operation whose access is not checked.
    pub fn atomic(&mut self, thread: ThreadId, event: AtomicEvent) {
        self.atomic_begin(thread, &event);
        self.atomic_end(thread, &event);
    }

    /// Both halves of a locked instruction of a prebuilt library. Its memory order is not known, so one that changes a reference count
    /// gets the order that such counts have in source code: unless it drops the last reference, it takes no hybrid edge.
    pub fn library_atomic(&mut self, thread: ThreadId, event: AtomicEvent) {
        let may_count = matches!(event.kind, AtomicKind::Arithmetic | AtomicKind::CompareExchange { .. });
        self.is_counting = may_count && event.before.is_some_and(|count| SHARED_COUNTS.contains(&count));
        self.atomic(thread, event);
        self.is_counting = false;
    }

    /// The first half: what the operation acquires. Returns the context of its access.
    #[inline(always)]
    pub fn atomic_begin(&mut self, thread: ThreadId, event: &AtomicEvent) -> u32 {
        self.ensure(thread);
        let is_known = self.fenced_write(thread, event).is_some_and(|key| self.fenced_writes.find(key).is_some());
        let is_on_word = match self.histories.is_some() || self.unseen.is_some() {
            true => self.acquire_weak_or_unseen(thread, &{ *event }),
            false => !is_known && self.acquire_atomic(thread, event, event.reads()),
        };
        // A lock word is accessed with and without its own lock in turn, which would give it a new history set each time.
        let lockset = if is_on_word { Lockset::EMPTY } else { self.threads[thread.index()].lockset };
        self.context_with(thread, lockset) | 1
    }

    /// Whether there may be anything to read at the operation's location. Counters and flags that were only ever used with
    /// relaxed order have nothing.
    #[inline(always)]
    fn is_tracked(&mut self, event: &AtomicEvent) -> bool {
        let spans_granules = (event.address & 7) + u64::from(event.size) > 8;
        spans_granules || self.histories.is_some() || self.unseen.is_some() || self.atomics.place(event.address & !7).is_some()
    }

    /// Looks at the lock words, and takes the edges if the operation `reads` from the location. Returns whether it has a lock word.
    #[inline(always)]
    fn acquire_atomic(&mut self, thread: ThreadId, event: &AtomicEvent, reads: bool) -> bool {
        match event.only_part() {
            Some(part) => self.acquire_part(thread, event, part, reads),
            None => self.acquire_parts(thread, &{ *event }, reads),
        }
    }

    #[inline(never)]
    fn acquire_parts(&mut self, thread: ThreadId, event: &AtomicEvent, reads: bool) -> bool {
        event.parts().fold(false, |any, part| self.acquire_part(thread, event, part, reads) | any)
    }

    #[inline(never)]
    fn acquire_weak_or_unseen(&mut self, thread: ThreadId, event: &AtomicEvent) -> bool {
        if let Some(histories) = &mut self.histories {
            histories.order.begin_access(thread, &self.threads[thread.index()].clocks.full, event.address);
        }
        let older = event.reads().then(|| self.older_release(event)).flatten();
        let is_on_word = self.acquire_parts(thread, event, event.reads() && older.is_none());
        if event.reads() {
            match older {
                Some(older) if event.effective_order().acquires() => drop(self.learn(thread, &older.clocks, None, true)),
                Some(older) => self.threads[thread.index()].keep_for_fence(&older, true),
                None => {}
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
        is_on_word
    }

    /// Both halves of an atomic operation that is ordered after what it reads only if its thread waited for that
    /// (`waited`): a counter that threads share orders nothing.
    pub fn atomic_waited(&mut self, thread: ThreadId, event: AtomicEvent, waited: bool) {
        self.ensure(thread);
        self.acquire_parts(thread, &event, event.reads() && waited);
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
                None => self.release_after_fence(thread, &{ *event }, key),
            };
        }
        let is_relaxed = !event.order.acquires() && !event.order.releases();
        if !is_relaxed || self.threads[thread.index()].release_fence.is_some() || self.is_tracked(event) {
            self.release_atomic(thread, event);
        }
    }

    fn release_after_fence(&mut self, thread: ThreadId, event: &AtomicEvent, key: Key) {
        if !self.fenced_writes.is_warm(self.changes) {
            return self.release_rarely(thread, *event);
        }
        let (granule, is_shared) = (event.address & !7, self.atomics.is_shared(key.before));
        if is_shared {
            self.atomics.retain(key.before);
        }
        self.release_rarely(thread, *event);
        self.fenced_writes.merge(&mut self.atomics, granule);
        if is_shared {
            self.fenced_writes.remember(&mut self.atomics, key, granule);
        }
    }

    #[inline(never)]
    fn release_rarely(&mut self, thread: ThreadId, event: AtomicEvent) {
        self.release_atomic(thread, &event);
    }

    #[inline(always)]
    fn release_atomic(&mut self, thread: ThreadId, event: &AtomicEvent) {
        // A thread learns nothing from what its own relaxed write gives, but the write may show that a word is no lock.
        let has_words = !self.atomics.words(event.address & !7).is_empty();
        self.changes += u64::from(has_words || event.order != MemoryOrder::Relaxed || self.histories.is_some());
        match event.only_part().filter(|_| self.histories.is_none()) {
            Some(part) => self.give(thread, event, core::iter::once(part), None),
            None => self.release_weak_or_parts(thread, &{ *event }),
        }
    }

    #[inline(never)]
    fn release_weak_or_parts(&mut self, thread: ThreadId, event: &AtomicEvent) {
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
        self.give(thread, event, event.parts(), continued.as_ref());
    }

    /// `continued` has the sequences that the write continues by the store histories, which know that exactly.
    #[inline(always)]
    fn give(&mut self, thread: ThreadId, event: &AtomicEvent, parts: impl Iterator<Item = (u64, u8)>, continued: Option<&Release>) {
        let releases = event.order.releases();
        // First, since a write that shows the word to be no lock gives its edge.
        let (change, silent) = self.act_on_words(thread, event);
        let t = &self.threads[thread.index()];
        let (fence, is_exact) = (continued.or(t.release_fence.as_ref()), self.histories.is_some());
        for (granule, mask) in parts {
            let mut continues = event.kind != AtomicKind::Store;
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
            let (g, own) = self.atomics.get_or_make(granule);
            if !releases && fence.is_none() {
                // Nothing to give: a store ends the sequence, a read-modify-write continues it.
                if continues {
                    g.write(mask, true, None);
                } else {
                    g.clear(mask);
                }
                continue;
            }
            let (mask, continues) = if own { (mask, continues) } else { (0xff, true) };
            let release = g.write(mask, continues, releases.then(|| t.source(!silent)));
            release.headed_by(thread);
            match fence {
                Some(fence) if !releases => release.add_release(fence, !silent),
                _ => release.add(t, thread, !silent),
            }
        }
        if releases {
            self.advance(thread, !silent);
        }
        self.change_holds(thread, change);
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

    /// The thread has released the lock word at this address by a store that was not reported.
    pub fn unlocked_unseen(&mut self, thread: ThreadId, address: u64) {
        let word = self.atomics.words(address & !7).iter().find(|word| word.address == address);
        if let Some(size) = word.filter(|word| word.holder == Some(thread)).map(|word| word.size) {
            let (kind, order, before) = (AtomicKind::Store, MemoryOrder::Release, Some(u64::MAX));
            self.atomic(thread, AtomicEvent { address, size, kind, order, before });
        }
    }

    /// An operation follows in a program with prebuilt libraries. They may read what it releases with a plain load. If it acquires a value
    /// that no atomic operation has written, that may come from a plain store of theirs.
    pub fn beside_libraries(&mut self, thread: ThreadId, event: &AtomicEvent) {
        self.ensure(thread);
        let is_written = |(granule, mask)| {
            let place = self.atomics.place(granule);
            place.is_some_and(|place| self.atomics.at(place).releases(mask).next().is_some())
        };
        if event.reads() && event.effective_order().acquires() && event.before != Some(0) && !event.parts().any(is_written) {
            self.acquire_libraries(thread);
        }
        if event.writes() && event.order.releases() {
            self.release_to_libraries(thread);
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

    /// Whether the word at this address is in locksets without much evidence, as a count is that `weak_ptr::lock` has raised.
    pub fn is_doubtful_lock(&mut self, address: u64) -> bool {
        let mut words = self.atomics.get(address & !7).words.iter();
        words.any(|word| word.address == address && word.is_doubtful())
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
    fn acquire_part(&mut self, thread: ThreadId, event: &AtomicEvent, (granule, mask): (u64, u8), reads: bool) -> bool {
        let Some(place) = self.atomics.place(granule) else {
            return false;
        };
        let (mut at, mut is_on_word, mut own) = (0, false, None);
        while let Some(word) = self.atomics.at_mut(place).words.get_mut(at) {
            let (before, edges) = (word.standing, word.edges);
            let change = if word.overlaps(event) { word.observe(event) } else { Change::None };
            let standing = word.standing;
            is_on_word |= standing != Standing::Demoted;
            own = own.or(word.is_at(event).then_some((at, standing)));
            if standing != before {
                self.learned_late += if standing == Standing::Confirmed { edges } else { 0 };
                self.changes += 1;
                self.change_holds(thread, change);
            }
            at += 1;
        }
        if reads {
            let (acquires, hybrid) = (event.effective_order().acquires(), !self.is_counting && !self.is_silent(event, own.map(|own| own.1)));
            let (t, mut learned) = (&mut self.threads[thread.index()], false);
            for release in self.atomics.at(place).releases(mask) {
                if acquires {
                    learned |= t.learn(&release.clocks, release.owner, hybrid, &mut self.versions, &mut self.changes);
                } else {
                    t.keep_for_fence(release, hybrid);
                }
            }
            if learned && let Some((at, Standing::Tentative)) = own {
                self.atomics.at_mut(place).words[at].edges += 1;
            }
        }
        is_on_word
    }

    /// Whether the operation is on a hand-made lock, which gives no hybrid edge. `standing` is that of its word, if it has one.
    #[inline(always)]
    fn is_silent(&self, event: &AtomicEvent, standing: Option<Standing>) -> bool {
        match standing {
            Some(standing) => standing == Standing::Confirmed,
            None => !self.known_words.is_empty() && self.known_words.contains(&event.address),
        }
    }

    /// Returns what the write means for the thread's lockset, and whether it [is silent](Self::is_silent).
    #[inline(always)]
    fn act_on_words(&mut self, thread: ThreadId, event: &AtomicEvent) -> (Change, bool) {
        if let Some(word) = self.atomics.words(event.address & !7).iter_mut().find(|w| w.is_at(event)) {
            return (word.act(event, thread), word.standing == Standing::Confirmed);
        }
        let change = Word::may_be_taken(event).then(|| self.add_word(thread, &{ *event })).flatten();
        (change.unwrap_or(Change::None), self.is_silent(event, None))
    }

    fn add_word(&mut self, thread: ThreadId, event: &AtomicEvent) -> Option<Change> {
        let (g, own) = self.atomics.get_or_make(event.address & !7);
        if !own || g.words.iter().any(|w| w.overlaps(event)) {
            return None;
        }
        let known = self.known_words.contains(&event.address);
        let object = ObjectId {
            address: event.address,
            generation: 0,
        };
        let lock = self.locks.make(ObjectKind::LockWord, object);
        g.words.reserve_exact(1);
        g.words.push(Word::first_taken(event, thread, known, lock));
        if !known {
            self.note_tentative(thread, event.address);
        }
        let is_mark = !known && self.threads[thread.index()].tentative.abandoned >= MARKS;
        (!is_mark).then_some(Change::Taken(lock))
    }

    /// Keeps the thread's newest tentative words and gives up an older one.
    fn note_tentative(&mut self, thread: ThreadId, address: u64) {
        let list = &mut self.threads[thread.index()].tentative.newest;
        // An earlier word at this address is gone. Its entry must not make the thread give up the new one.
        list.retain(|earlier| *earlier != address);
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
