//! A summary whose cases are read when somebody asks for them.
//!
//! Cases are nearly all of a summary, and only who executes a caller needs them. After a small change few functions are
//! executed, so most of what an earlier run kept ([`crate::cache::memo`]) is never read beyond its *outline*.

use crate::cache::memo::Unread;
use crate::exec::summary::{Case, Summary};
use serde::{Deserialize, Serialize};
use std::sync::OnceLock;

/// A summary without its cases, and whether one of those changes locks.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Outline {
    pub(crate) summary: Summary,
    pub(crate) changes_locks: bool,
}

/// A summary as it is written: the outline first, so that it can be read by itself.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Parts {
    pub(crate) outline: Outline,
    pub(crate) cases: Vec<Case>,
}

impl Parts {
    pub(crate) fn of(mut summary: Summary) -> Parts {
        let cases = std::mem::take(&mut summary.cases);
        let changes_locks = cases.iter().any(|case| !case.locks.is_empty());
        let outline = Outline { summary, changes_locks };
        Parts { outline, cases }
    }
}

/// A function's summary.
#[derive(Debug)]
pub(crate) struct KeptSummary {
    pub(crate) outline: Outline,
    /// Of what callers learn; 0: nobody wants to know.
    pub(crate) digest: u128,
    whole: OnceLock<Summary>,
    unread: Option<Unread>,
}

impl KeptSummary {
    /// One that was made in this run.
    pub(crate) fn made(Parts { outline, cases }: Parts, digest: u128) -> KeptSummary {
        KeptSummary {
            whole: OnceLock::from(with_cases(&outline, cases)),
            outline,
            digest,
            unread: None,
        }
    }

    /// One of an earlier run.
    pub(crate) fn taken_over(outline: Outline, digest: u128, unread: Unread) -> KeptSummary {
        KeptSummary {
            outline,
            digest,
            whole: OnceLock::new(),
            unread: Some(unread),
        }
    }

    /// With its cases. They name nothing that is gone: what they name comes from the function and from the summaries that
    /// it asked for, and those are as they were. If they cannot be read all the same there are none, and the analysis
    /// begins again without what was kept ([`crate::scan_again`]).
    pub(crate) fn whole(&self) -> &Summary {
        self.whole.get_or_init(|| {
            let parts: Option<Parts> = self.unread.as_ref().and_then(Unread::read_rest);
            with_cases(&self.outline, parts.map(|parts| parts.cases).unwrap_or_default())
        })
    }

    /// Whether both are the same summary.
    pub(crate) fn is(&self, other: &KeptSummary) -> bool {
        let has_digests = self.digest != 0 && other.digest != 0;
        match has_digests {
            true => self.digest == other.digest && self.outline == other.outline,
            false => self.whole() == other.whole(),
        }
    }
}

fn with_cases(outline: &Outline, cases: Vec<Case>) -> Summary {
    Summary {
        cases,
        ..outline.summary.clone()
    }
}
