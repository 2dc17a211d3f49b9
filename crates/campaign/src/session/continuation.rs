//! Resumes a search from its cached state, and saves the new state to the cache.

use super::hunt::Searched;
use crate::program::footprint::{Footprint, Footprints};
use crate::search::cache::{Cache, Clean, Entry};
use crate::search::journal::Journal;
use deadheat_confirm::Program;
use deadheat_planner::{Cost, Effort};
use std::collections::HashSet;
use std::io;

/// Loads, validates and saves the cache entry of one test or hunt.
#[derive(Clone, Debug)]
pub(super) struct Continuation {
    cache: Cache,
    name: String,
    settings: String,
    /// The hash of the executable.
    build: u64,
    /// The stored cache entry, if it is still valid.
    entry: Option<Entry>,
    /// Whether the cache had an entry that is no longer valid.
    pub has_changed: bool,
    /// The number of tests that are selected in this invocation.
    pub selected: usize,
    /// [`EdgeCode::functions`](deadheat_planner::EdgeCode::functions) of the edges in the stored search, even if its entry is invalid.
    pub earlier_functions: HashSet<u64>,
    /// The footprint and the hash of the thread switches of the first run, if that was made separately from the hunt.
    first_run: (Option<Footprint>, Option<u64>),
}

impl Continuation {
    /// Creates a continuation without loaded state. Saving it replaces the cache entry with this name.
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

    /// Drops the cache entry unless the first run matches the stored one. That catches changes which the footprint cannot detect.
    pub fn check_first_run(&mut self, footprint: Option<Footprint>, schedule: Option<u64>) {
        let differs = |entry: &mut Entry| {
            let is_covered = |known: &Footprint| footprint.as_ref().is_some_and(|now| known.covers(now));
            entry.first_run != schedule || !entry.footprint.as_ref().is_none_or(is_covered)
        };
        self.has_changed |= self.entry.take_if(differs).is_some();
        self.first_run = (footprint, schedule);
    }

    /// Drops the stored result unless it satisfies this effort. A test that is not limited by the suite's default budget needs a complete
    /// result. So does one that shares that budget with fewer tests than before, since it can get more of the common pool.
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

    /// The cached result of a search without findings, which need not be repeated.
    pub fn clean(&self) -> Option<&Clean> {
        self.entry.as_ref()?.clean.as_ref()
    }

    /// The work budget with which the stored search showed its findings.
    pub fn share(&self) -> Option<Cost> {
        self.entry.as_ref()?.share
    }

    /// Takes the journal of the search to continue. A journal contains addresses, so it is empty unless the build is the same.
    pub fn take_journal(&mut self) -> Journal {
        let entry = self.entry.as_mut().filter(|entry| entry.build == self.build);
        entry.and_then(|entry| entry.journal.take()).unwrap_or_default()
    }

    /// Stores the result of a search without findings (`clean`) and the journal. Without a footprint neither can be trusted later, so only
    /// the work budget is stored, which still gives the same search.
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
