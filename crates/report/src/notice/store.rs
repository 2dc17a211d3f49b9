//! Notices about the store and the results in it.

use super::Notice;
use std::fmt;

/// A notice about the store and the results in it.
#[derive(Clone, Debug, PartialEq)]
pub enum StoreNotice {}

impl fmt::Display for StoreNotice {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {}
    }
}

impl From<StoreNotice> for Notice {
    fn from(notice: StoreNotice) -> Notice {
        Notice::Store(notice)
    }
}
