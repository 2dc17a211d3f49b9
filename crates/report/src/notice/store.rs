//! Notices about the store (the on-disk database of findings and test results) and the results in it.

use super::Notice;
use crate::words::count;
use std::collections::BTreeMap;
use std::fmt;

/// A notice about the store (the on-disk database of findings and test results) and the results in it.
#[derive(Clone, Debug, PartialEq)]
pub enum StoreNotice {
    /// These findings have no stored run. Each id comes with the command that replays its token.
    NotStored(BTreeMap<String, String>),
    /// The store names a test, and has no result of its latest run.
    NoResult,
    /// This many tests of a suite have no result of their current build.
    TestsWithoutResult(u32),
    /// The test results of an earlier release could not be read, for this reason.
    TestListDamaged(String),
    /// The database cannot be read, for this reason.
    Unreadable(String),
}

impl fmt::Display for StoreNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreNotice::NotStored(commands) => {
                let ids: Vec<&str> = commands.keys().map(String::as_str).collect();
                write!(
                    f,
                    "{} could not be stored, so other commands do not accept the id; replay by token instead",
                    ids.join(", ")
                )
            }
            StoreNotice::NoResult => f.write_str("its latest run did not end, or the result was lost; test it again"),
            StoreNotice::TestsWithoutResult(tests) => write!(
                f,
                "the store has {} without a result for the current build; `deadheat report --all` names them",
                count((*tests).into(), "test")
            ),
            StoreNotice::TestListDamaged(why) => write!(
                f,
                "the store's tests.json cannot be read ({why}), so tests may be missing here; run the suite again"
            ),
            StoreNotice::Unreadable(why) => write!(
                f,
                "the store cannot be read ({why}), so only the names of its tests are known; run the suite again"
            ),
        }
    }
}

impl From<StoreNotice> for Notice {
    fn from(notice: StoreNotice) -> Notice {
        Notice::Store(notice)
    }
}
