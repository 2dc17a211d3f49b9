//! Collects the notices and the first error of a hunt, which its report shows beside the findings.

use deadheat_report::{Notice, Trouble};
use std::cell::RefCell;
use std::fmt::Display;

/// The notices of a hunt, and its first error.
#[derive(Debug, Default)]
pub(super) struct Notes {
    pub notices: RefCell<Vec<Notice>>,
    pub trouble: RefCell<Option<Trouble>>,
}

impl Notes {
    pub fn add(&self, notice: impl Into<Notice>) {
        self.notices.borrow_mut().push(notice.into());
    }

    pub fn extend(&self, notices: impl IntoIterator<Item = Notice>) {
        notices.into_iter().for_each(|notice| self.add(notice));
    }

    pub fn add_once(&self, notice: Notice) {
        if !self.notices.borrow().contains(&notice) {
            self.add(notice);
        }
    }

    /// Records an error unless one is already recorded. An error ends the hunt, but the findings are still reported.
    pub fn add_trouble(&self, trouble: Trouble) {
        self.trouble.borrow_mut().get_or_insert(trouble);
    }

    /// Returns the value of `result`. On an error, records that error for the report and returns the default value.
    pub fn or_default<T: Default>(&self, result: Result<T, impl Display>) -> T {
        let keep = |error| self.add_trouble(Trouble::of(error));
        result.map_err(keep).unwrap_or_default()
    }

    pub fn trouble(&self) -> Option<Trouble> {
        self.trouble.borrow().clone()
    }
}
