//! Resumes a search from its cached state, and saves the new state to the cache.

use super::hunt::Searched;
use crate::program::footprint::{DependencyFootprint, FootprintCalculator};
use crate::search::cache::{Cache, CleanSearchResult, SearchCacheEntry};
use crate::search::journal::SearchJournal;
use deadheat_confirm::Program;
use deadheat_planner::{Cost, Effort};
use std::collections::HashSet;
use std::io;

/// Loads, validates and saves the cache entry of one test or hunt.
#[derive(Clone, Debug)]
pub(super) struct SearchResumer {
    cache: Cache,
    name: String,
    settings: String,
    /// The hash of the executable.
    build: u64,
    /// The stored cache entry, if it is still valid.
    entry: Option<SearchCacheEntry>,
    /// Whether the cache had an entry that is no longer valid.
    pub has_changed: bool,
    /// The number of tests that are selected in this invocation, which share the suite's default budget.
    pub selected: usize,
    /// The hashes of the functions on the stacks of the synchronisation operations that the stored search tested, even if its cache entry
    /// is invalid; see [`EdgeStartCodeInfo::functions`](deadheat_planner::EdgeStartCodeInfo::functions).
    pub earlier_functions: HashSet<u64>,
    /// The footprint (the code, files and variables used) and the hash of the thread switches of the test's first run, if that run was made
    /// separately from the search.
    first_run: (Option<DependencyFootprint>, Option<u64>),
}

impl SearchResumer {
    /// Creates the handle for the cache entry with this name, without loading the entry. Saving replaces that entry.
    pub fn new(cache: Cache, name: String, settings: String, build: u64) -> SearchResumer {
        SearchResumer {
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

    /// Reads the cache entry, and keeps it if none of the code, files and variables that its runs depended on has changed.
    pub fn load_entry_if_valid(&mut self, program: &Program, footprints: &FootprintCalculator) {
        let stored = self.cache.load_entry(&self.name);
        self.has_changed = stored.is_some();
        self.earlier_functions = stored.iter().flat_map(|entry| &entry.functions).copied().collect();
        let is_unchanged = |entry: &SearchCacheEntry| match &entry.footprint {
            Some(footprint) => footprints.is_unchanged(footprint, program),
            None => entry.build == self.build,
        };
        self.entry = stored.filter(|entry| entry.settings == self.settings && is_unchanged(entry));
        self.has_changed &= self.entry.is_none();
    }

    /// Drops the cache entry unless the test's first run matches the stored one. That catches changes which the hash of the test's
    /// dependencies (its footprint) cannot detect.
    pub fn invalidate_if_first_run_differs(&mut self, footprint: Option<DependencyFootprint>, schedule: Option<u64>) {
        let differs = |entry: &mut SearchCacheEntry| {
            let is_covered = |known: &DependencyFootprint| {
                footprint
                    .as_ref()
                    .is_some_and(|now| known.includes_dependencies_of(now))
            };
            entry.first_run != schedule || !entry.footprint.as_ref().is_none_or(is_covered)
        };
        self.has_changed |= self.entry.take_if(differs).is_some();
        self.first_run = (footprint, schedule);
    }

    /// Drops the stored result unless it satisfies this effort. A test that is not limited by the suite's default budget needs a complete
    /// result. So does one that shares that budget with fewer tests than before, since it can get more of the common pool.
    pub fn drop_insufficient_cached_result(&mut self, effort: Effort, has_price: bool) {
        let is_among_fewer = self.entry.as_ref().is_some_and(|entry| self.selected < entry.selected);
        let suffices = |clean: &CleanSearchResult| {
            (effort == clean.effort || effort == Effort::Normal)
                && (has_price && !is_among_fewer || clean.remaining.is_empty())
        };
        self.entry
            .iter_mut()
            .for_each(|entry| drop(entry.clean.take_if(|clean| !suffices(clean))));
    }

    /// The cached result of a search without findings, which need not be repeated.
    pub fn cached_clean_result(&self) -> Option<&CleanSearchResult> {
        self.entry.as_ref()?.clean.as_ref()
    }

    /// The work budget with which the stored search showed its findings.
    pub fn cached_work_budget(&self) -> Option<Cost> {
        self.entry.as_ref()?.share
    }

    /// Takes the journal, the recorded results of the schedules that the cached search has run. A journal contains addresses, so it is
    /// empty unless the build is the same.
    pub fn take_journal(&mut self) -> SearchJournal {
        let entry = self.entry.as_mut().filter(|entry| entry.build == self.build);
        entry.and_then(|entry| entry.journal.take()).unwrap_or_default()
    }

    /// Stores the result of a search without findings (`clean`) and the journal of its schedules in the cache. If the code and files that
    /// the runs depended on are unknown, neither can be trusted later, so only the work budget is stored, which still gives the same
    /// search.
    pub fn save_search_state(
        &self,
        searched: &mut Searched,
        clean: Option<CleanSearchResult>,
        program: &Program,
        footprints: &FootprintCalculator,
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
        let merge = |all: DependencyFootprint, more| footprints.merge_if_unchanged(&all, more, program);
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
            return self.remove_cache_entry();
        }
        let (settings, first_run) = (self.settings.clone(), self.first_run.1);
        self.cache.save_entry(
            &self.name,
            &SearchCacheEntry {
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

    /// Removes this search's entry from the cache.
    pub fn remove_cache_entry(&self) -> io::Result<()> {
        self.cache.remove_entry(&self.name)
    }
}
