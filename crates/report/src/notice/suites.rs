//! Notices about the tests of a suite and their harness.

use super::Notice;
use std::fmt;

/// A notice about the tests of a suite and their harness.
#[derive(Clone, Debug, PartialEq)]
pub enum SuiteNotice {}

impl fmt::Display for SuiteNotice {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl From<SuiteNotice> for Notice {
    fn from(notice: SuiteNotice) -> Notice {
        Notice::Suite(notice)
    }
}
