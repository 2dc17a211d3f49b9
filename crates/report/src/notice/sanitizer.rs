//! Notices about a ThreadSanitizer configuration.

use super::Notice;
use std::fmt;

/// A notice about a ThreadSanitizer configuration.
#[derive(Clone, Debug, PartialEq)]
pub enum SanitizerNotice {}

impl fmt::Display for SanitizerNotice {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl From<SanitizerNotice> for Notice {
    fn from(notice: SanitizerNotice) -> Notice {
        Notice::Sanitizer(notice)
    }
}
