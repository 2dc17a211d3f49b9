//! Takes a search up where the cache has it, and puts the result back.

use super::hunt::Searched;
use crate::program::footprint::{Footprint, Footprints};
use crate::search::cache::{Cache, Clean, Entry};
use crate::search::journal::Journal;
use deadheat_confirm::Program;
use deadheat_planner::{Cost, Effort};
use std::collections::HashSet;
use std::io;

/// The cache's entry of one test or hunt.
#[derive(Clone, Debug)]
pub(super) struct Continuation {
    cache: Cache,
    name: String,
    settings: String,
    /// The hash of the executable.
    build: u64,
    /// The stored entry, if it still holds.
    entry: Option<Entry>,
    /// The cache had an entry that no longer holds.
    pub has_changed: bool,
    /// The number of tests in this run.
    pub selected: usize,
    /// [`EdgeCode::functions`](deadheat_planner::EdgeCode::functions) of the edges that the stored search knew, whether or not it holds.
    pub earlier_functions: HashSet<u64>,
    /// The footprint and the shape of a first run that had its own stage.
    first_run: (Option<Footprint>, Option<u64>),
}

impl Continuation {
    /// One that starts from nothing, and replaces the entry with this name.
    pub fn new(cache: Cache, name: String, settings: String, build: u64) -> Continuation {
        Continuation {
            cache,
            name,
            settings,
            build,
            entry: None,
            has_changed: false,
            selected: 1,
            earlier_functions: HashSet::new(),
            first_run: (None, None),
        }
    }

    /// Reads the entry, and keeps it if nothing that its runs depended on has changed.
    pub fn load(&mut self, program: &Program, footprints: &Footprints) {
        let stored = self.cache.load(&self.name);
        self.has_changed = stored.is_some();
        self.earlier_functions = stored.iter().flat_map(|entry| &entry.functions).copied().collect();
        let is_unchanged = |entry: &Entry| match &entry.footprint {
            Some(footprint) => footprints.is_unchanged(footprint, program),
            None => entry.build == self.build,
        };
        self.entry = stored.filter(|entry| entry.settings == self.settings && is_unchanged(entry));
        self.has_changed &= self.entry.is_none();
    }

    /// Drops the entry unless the first run is the one that it knows. That catches changes which the footprint cannot see.
    pub fn check_first_run(&mut self, footprint: Option<Footprint>, schedule: Option<u64>) {
        let differs = |entry: &mut Entry| {
            let is_covered = |known: &Footprint| footprint.as_ref().is_some_and(|now| known.covers(now));
            entry.first_run != schedule || !entry.footprint.as_ref().is_none_or(is_covered)
        };
        self.has_changed |= self.entry.take_if(differs).is_some();
        self.first_run = (footprint, schedule);
    }

    /// Drops the stored result unless it is at least what this effort asks for. A test without a price needs a complete one,
    /// and so does one that shares the price with fewer tests than before, since it can get more of the pool.
    pub fn require(&mut self, effort: Effort, has_price: bool) {
        let is_among_fewer = self.entry.as_ref().is_some_and(|entry| self.selected < entry.selected);
        let suffices = |clean: &Clean| {
            (effort == clean.effort || effort == Effort::Normal)
                && (has_price && !is_among_fewer || clean.remaining.is_empty())
        };
        self.entry
            .iter_mut()
            .for_each(|entry| drop(entry.clean.take_if(|clean| !suffices(clean))));
    }

    /// The search that need not be repeated.
    pub fn clean(&self) -> Option<&Clean> {
        self.entry.as_ref()?.clean.as_ref()
    }

    /// The share with which the stored search has shown its findings.
    pub fn share(&self) -> Option<Cost> {
        self.entry.as_ref()?.share
    }

    /// The search to continue. It has addresses, so it holds for one build only.
    pub fn take_journal(&mut self) -> Journal {
        let entry = self.entry.as_mut().filter(|entry| entry.build == self.build);
        entry.and_then(|entry| entry.journal.take()).unwrap_or_default()
    }

    /// Stores a `clean` search and the journal. Without a footprint neither can be trusted later, but the same share still gives the same search.
    pub fn save(
        &self,
        searched: &mut Searched,
        clean: Option<Clean>,
        program: &Program,
        footprints: &Footprints,
    ) -> io::Result<()> {
        if searched.is_empty {
            return Ok(());
        }
        let journal = searched.journal.take();
        let earlier = self
            .entry
            .iter()
            .flat_map(|entry| &entry.footprint)
            .chain(&self.first_run.0);
        let own = searched
            .footprint
            .take()
            .filter(|_| clean.is_some() || journal.is_some() || searched.share.is_some());
        let merge = |all: Footprint, more| footprints.merged(&all, more, program);
        let is_known = self.first_run.0.is_some() || self.first_run.1.is_none();
        let footprint = own
            .filter(|_| is_known)
            .and_then(|own| earlier.into_iter().try_fold(own, merge));
        let (clean, journal) = if footprint.is_some() {
            (clean, journal)
        } else {
            (None, None)
        };
        if footprint.is_none() && searched.share.is_none() {
            return self.forget();
        }
        let (settings, first_run) = (self.settings.clone(), self.first_run.1);
        self.cache.save(
            &self.name,
            &Entry {
                settings,
                footprint,
                first_run,
                functions: std::mem::take(&mut searched.functions),
                share: searched.share.filter(|_| clean.is_none()),
                clean,
                build: self.build,
                selected: self.selected,
                journal,
            },
        )
    }

    /// Removes the entry.
    pub fn forget(&self) -> io::Result<()> {
        self.cache.remove(&self.name)
    }
}
