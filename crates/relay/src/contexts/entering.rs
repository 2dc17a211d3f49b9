//! What a function is entered with, told apart from others by a digest.
//!
//! Millions of calls are made in a large program, and most bring what another one has brought. Threads stand beside the
//! rest: calls that differ in nothing else share it. A digest has 128 bits, so that no two of these are mistaken for one.

use crate::domain::digest::digest;
use crate::domain::state::Threads;
use crate::exec::execution::Entry;
use std::sync::Arc;

/// What a call enters a function with.
#[derive(Clone, Debug)]
pub(crate) struct Entering {
    /// Without the threads that run.
    entry: Arc<Entry>,
    /// Those.
    pub(crate) threads: Threads,
    digest: u128,
}

impl Entering {
    /// An entry.
    pub(crate) fn new(mut entry: Entry) -> Entering {
        let threads = std::mem::take(&mut entry.way.threads);
        Entering {
            digest: digest(&entry),
            entry: Arc::new(entry),
            threads,
        }
    }

    /// The entry without its threads.
    pub(crate) fn rest(&self) -> &Entry {
        &self.entry
    }

    /// The entry.
    pub(crate) fn entry(&self) -> Entry {
        let mut entry = (*self.entry).clone();
        entry.way.threads = self.threads.clone();
        entry
    }

    /// What tells the entry without its threads from others.
    pub(crate) fn likeness(&self) -> u128 {
        self.digest
    }

    /// What tells it from others.
    pub(crate) fn identity(&self) -> u128 {
        match self.threads.is_empty() {
            true => self.digest,
            false => digest(&(self.digest, &self.threads)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::access_path::{Path, Root, Site};
    use crate::domain::state::Status;
    use std::collections::HashSet;

    #[test]
    fn entries_that_differ_have_other_digests() {
        let mut seen = HashSet::new();
        for n in 0..40_000_u32 {
            let mut entry = Entry::relative();
            let path = Path::of(Root::Global(n % 200)).plus(i64::from(n / 200));
            entry.way.published.add(path);
            assert!(seen.insert(Entering::new(entry).likeness()));
        }
        assert_eq!(seen.iter().map(|d| *d as u64).collect::<HashSet<_>>().len(), 40_000);
    }

    #[test]
    fn threads_are_part_of_the_identity_alone() {
        let with = |n: u32| {
            let mut entry = Entry::relative();
            let site = Site {
                function: n,
                instruction: 0,
            };
            Arc::make_mut(&mut entry.way.threads).insert(site, Status::Live);
            Entering::new(entry)
        };
        assert_eq!(with(1).likeness(), with(2).likeness());
        assert_ne!(with(1).identity(), with(2).identity());
        assert_eq!(with(1).entry().way.threads.len(), 1);
    }
}
