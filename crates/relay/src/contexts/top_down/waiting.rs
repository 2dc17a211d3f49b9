//! Calls that wait for their function to be gone through: which is next, and which of many are joined before.

use super::contexts::CONTEXTS;
use super::{Call, Likeness, Work};
use crate::contexts::entering::Entering;
use crate::contexts::joined_entry::{join_entries, join_threads};
use crate::contexts::own_terms;
use crate::domain::relative_lockset::RelativeLockset;
use crate::domain::state::Threads;
use crate::exec::execution::Entry;
use deadheat_ir::{FunctionId, LocationId};
use rayon::prelude::*;
use rustc_hash::{FxHashMap, FxHashSet};
use std::collections::{BTreeMap, btree_map};

/// Calls of a function that wait for it from which on it is seen whether they will be joined, in a large program.
const CROWD: usize = 64;

/// A function that is entered.
struct Waiting {
    function: FunctionId,
    /// Calls that wait.
    calls: Vec<Call>,
    /// So many calls waited that some were joined.
    is_crowded: bool,
    /// How many were joined with others.
    joined: usize,
    /// Calls that come to these.
    new: Vec<Call>,
}

impl Work<'_> {
    /// What is gone through next, the highest first. Recursion among many functions leads back up: what it brings waits until
    /// all that is below has been gone through.
    pub(super) fn next(&mut self, below: &mut usize) -> Option<BTreeMap<FunctionId, Vec<Call>>> {
        let waits = |function: &FunctionId| self.entangled[function.index()];
        let above = self.due.range(*below..).rev();
        let above = above
            .filter(|(_, calls)| !calls.keys().all(waits))
            .map(|(at, _)| *at)
            .next();
        if let Some(height) = above {
            let all = self.due.remove(&height)?;
            let (waiting, next): (BTreeMap<_, _>, BTreeMap<_, _>) = all.into_iter().partition(|(f, _)| waits(f));
            if !waiting.is_empty() {
                self.due.insert(height, waiting);
            }
            return Some(next);
        }
        let next = self.due.range(..*below).next_back().or(self.due.last_key_value());
        *below = *next?.0;
        self.due.remove(below)
    }

    /// Notes that a function is entered.
    pub(super) fn enter(
        &mut self,
        root: usize,
        function: FunctionId,
        mut entering: Entering,
        caller: Option<(u32, Option<LocationId>)>,
        certain: bool,
    ) {
        if self.rest == Some(root) {
            entering.threads = Threads::default();
        }
        let call = Call {
            root,
            entering,
            caller,
            certain,
        };
        self.entered.entry(function).or_default().push(call);
    }

    /// Has what was entered wait until all that calls it has been gone through. What one function waits with is no other's
    /// concern, so they are gone through beside each other.
    pub(super) fn wait(&mut self) {
        let mut all: Vec<Waiting> = Vec::with_capacity(self.entered.len());
        for (function, new) in std::mem::take(&mut self.entered) {
            let due = self.due.get_mut(&self.heights[function.index()]);
            let calls = due.and_then(|due| due.remove(&function)).unwrap_or_default();
            all.push(Waiting {
                function,
                calls,
                is_crowded: self.functions.get(&function).is_some_and(|f| f.crowded),
                joined: 0,
                new,
            });
        }
        all.par_iter_mut().for_each(|waiting| self.take_in(waiting));
        for waiting in all {
            self.found.cut.contexts += waiting.joined;
            if waiting.is_crowded {
                self.functions.entry(waiting.function).or_default().crowded = true;
            }
            let due = self.due.entry(self.heights[waiting.function.index()]).or_default();
            due.insert(waiting.function, waiting.calls);
        }
    }

    fn take_in(&self, waiting: &mut Waiting) {
        for call in std::mem::take(&mut waiting.new) {
            waiting.calls.push(call);
            let count = waiting.calls.len();
            if self.subject.is_large && count >= CROWD && count.is_power_of_two() {
                self.crowd(waiting);
            }
        }
    }

    /// Joins waiting calls that will be joined in any case, those of one root with the same locks, so that few wait.
    fn crowd(&self, waiting: &mut Waiting) {
        let function = waiting.function;
        if !waiting.is_crowded {
            let is_known = |call: &Call| {
                let key = (call.root, function, call.entering.identity());
                self.known.contains_key(&key)
            };
            let new = waiting.calls.iter().filter(|call| !is_known(call));
            let different: FxHashSet<Likeness> = new.map(|call| self.likeness(function, call)).collect();
            if different.len() <= CONTEXTS {
                return;
            }
            waiting.is_crowded = true;
        }
        let calls = std::mem::take(&mut waiting.calls);
        // Many bring the same.
        let mut first: Vec<&Call> = Vec::new();
        let mut places: FxHashMap<u128, usize> = FxHashMap::default();
        let place = |call: &'_ Call| call.entering.likeness();
        for call in &calls {
            places.entry(place(call)).or_insert_with(|| {
                first.push(call);
                first.len() - 1
            });
        }
        let in_own_terms = |call: &&Call| own_terms::of(call.entering.rest(), function);
        let entries: Vec<Entry> = first.par_iter().with_min_len(16).map(in_own_terms).collect();
        let mut joined: BTreeMap<(usize, RelativeLockset), (Call, Entry)> = BTreeMap::new();
        let mut within: FxHashSet<(usize, u128)> = FxHashSet::default();
        for call in calls {
            let likeness = place(&call);
            let own = &entries[places[&likeness]];
            let is_within = !within.insert((call.root, likeness));
            let mut entry = own.clone();
            entry.way.threads = call.entering.threads.clone();
            match joined.entry((call.root, entry.way.locks.clone())) {
                btree_map::Entry::Vacant(at) => drop(at.insert((call, entry))),
                btree_map::Entry::Occupied(mut at) => {
                    let (first, known) = at.get_mut();
                    match is_within {
                        true => known.way.threads = join_threads(&known.way.threads, &entry.way.threads),
                        false => *known = join_entries(known, &entry, function),
                    }
                    first.certain |= call.certain;
                    waiting.joined += 1;
                }
            }
        }
        let call = |(call, entry): (Call, Entry)| Call {
            entering: Entering::new(entry),
            ..call
        };
        waiting.calls = joined.into_values().map(call).collect();
    }
}
