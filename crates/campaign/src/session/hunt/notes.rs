//! Collects the notices and the first error of a hunt, which its report shows beside the findings.

use deadheat_report::{Notice, Trouble};
use std::cell::RefCell;
use std::fmt::Display;

/// The notices of a hunt, and its first error.
#[derive(Debug, Default)]
pub(super) struct HuntNotices {
    pub notices: RefCell<Vec<Notice>>,
    pub first_error: RefCell<Option<Trouble>>,
}

impl HuntNotices {
    pub fn add_notice(&self, notice: impl Into<Notice>) {
        self.notices.borrow_mut().push(notice.into());
    }

    pub fn extend(&self, notices: impl IntoIterator<Item = Notice>) {
        notices.into_iter().for_each(|notice| self.add_notice(notice));
    }

    pub fn add_if_new(&self, notice: Notice) {
        if !self.notices.borrow().contains(&notice) {
            self.add_notice(notice);
        }
    }

    /// Records an error unless one is already recorded. An error ends the hunt, but the findings are still reported.
    pub fn record_error(&self, trouble: Trouble) {
        self.first_error.borrow_mut().get_or_insert(trouble);
    }

    /// Returns the value of `result`. On an error, records that error for the report and returns the default value.
    pub fn ok_or_record<T: Default>(&self, result: Result<T, impl Display>) -> T {
        let keep = |error| self.record_error(Trouble::from_error(error));
        result.map_err(keep).unwrap_or_default()
    }

    pub fn first_error(&self) -> Option<Trouble> {
        self.first_error.borrow().clone()
    }
}
