//! Notices about the tests of a suite and their harness.

use super::Notice;
use std::fmt;

/// A notice about the tests of a suite and their harness.
#[derive(Clone, Debug, PartialEq)]
pub enum SuiteNotice {
    /// Cargo is configured with this runner command. The tests get its environment, directory and arguments, but do not run inside it.
    CargoRunner(String),
}

impl fmt::Display for SuiteNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SuiteNotice::CargoRunner(runner) => write!(
                f,
                "the tests get the environment, directory and arguments that cargo's runner `{runner}` passes on, but do \
                 not run inside it; if they need more of it, run deadheat itself inside it"
            ),
        }
    }
}

impl From<SuiteNotice> for Notice {
    fn from(notice: SuiteNotice) -> Notice {
        Notice::Suite(notice)
    }
}
