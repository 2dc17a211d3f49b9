//! The results of a session's hunts so far.

use crate::findings::merge;
use crate::options::Hunt;
use crate::predict::earlier::Earlier;
use deadheat_model::Verdict;
use deadheat_report::finding::ChosenInput;
use deadheat_report::notice::Limit;
use deadheat_report::stats::Stats;
use deadheat_report::{Finding, Notice, Remaining, Trouble};
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Debug, Default)]
pub(super) struct SessionTotals {
    /// Whether the command gives a verdict. `detect`, `confirm` and `explore` do not.
    has_verdict: bool,
    /// The merged findings of all hunts, by fingerprint.
    pub findings: BTreeMap<String, Finding>,
    pub stats: Stats,
    pub notices: Vec<Notice>,
    pub trouble: Option<Trouble>,
    pub store: Option<PathBuf>,
    /// Whether the session's store was writable at some time.
    was_writable: bool,
    /// The numbers of the finding ids (`F1`, `F2` and so on) that the session has assigned.
    pub new_labels: std::collections::BTreeSet<i64>,
}

impl SessionTotals {
    pub fn new(has_verdict: bool) -> SessionTotals {
        SessionTotals {
            has_verdict,
            ..SessionTotals::default()
        }
    }

    /// Records the store that a part of the session could write. It is kept if later writes fail, since it still has the earlier findings.
    pub fn record_written_store_path(&mut self, written: Option<PathBuf>) {
        self.was_writable |= written.is_some();
        self.store = written.or(self.store.take().filter(|_| self.was_writable));
    }

    /// Adds the results of a hunt with this input.
    pub fn add_hunt(&mut self, hunt: Hunt, input: Option<&ChosenInput>) {
        self.trouble = self.trouble.take().or(hunt.trouble);
        self.record_written_store_path(hunt.store);
        self.new_labels.extend(hunt.handed_on.new_labels);
        self.stats.take_in(hunt.report.stats);
        self.add_new_notices(hunt.report.notices);
        for mut finding in hunt.report.findings {
            finding.input = finding.input.or_else(|| input.cloned());
            merge::insert_or_merge(&mut self.findings, finding);
        }
        for fingerprint in &hunt.handed_on.left_out {
            if let Some(known) = self.findings.get_mut(fingerprint) {
                known.inputs.extend(input.map(|input| input.id.clone()));
            }
        }
    }

    /// Puts notices before those collected so far.
    pub fn prepend_notices(&mut self, notices: Vec<Notice>) {
        let later = std::mem::replace(&mut self.notices, notices);
        self.add_new_notices(later);
    }

    fn add_new_notices(&mut self, notices: Vec<Notice>) {
        for notice in notices {
            let libraries = self.notices.iter_mut().find_map(|known| match known {
                Notice::Limit(Limit::UninstrumentedLibraries(libraries)) => Some(libraries),
                _ => None,
            });
            // Each test enters other libraries, and one list of them is enough.
            if let (Some(libraries), Notice::Limit(Limit::UninstrumentedLibraries(more))) = (libraries, &notice) {
                libraries.extend_from_slice(more);
                libraries.sort();
                libraries.dedup();
            } else if !self.notices.contains(&notice) {
                self.notices.push(notice);
            }
        }
    }

    /// Records a reason why the session is incomplete. A command that gives no verdict records only unproven failures.
    pub fn mark_incomplete(&mut self, reason: Remaining) {
        if self.has_verdict || reason.is_unproven_failure() {
            self.stats.mark_incomplete(reason);
        }
    }

    /// Records the verdict of a session in which no input needed to be searched for bugs.
    pub fn set_verdict_if_nothing_hunted(&mut self) {
        if self.has_verdict {
            self.stats.decide_completeness_if_unset();
        }
    }
}

/// Records in `earlier` what a hunt proved and, with `shares_work`, what it tried, so that hunts with later inputs can skip that.
pub(super) fn pass_on_to_later_hunts(earlier: &mut Earlier, hunt: &Hunt, shares_work: bool) {
    earlier.sites = hunt.handed_on.sites.clone();
    let proven = hunt.report.findings.iter().filter(|f| f.verdict > Verdict::Suspected);
    for finding in proven.filter(|f| !f.is_in_shared_code()) {
        let known = earlier
            .shown
            .entry(finding.fingerprint.clone())
            .or_insert(finding.verdict);
        *known = finding.verdict.max(*known);
    }
    if shares_work {
        earlier.assigned.extend(hunt.handed_on.assigned.iter().cloned());
        earlier.barren = hunt.handed_on.barren;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_uninstrumented_libraries_of_all_tests_are_one_list() {
        let notice = |names: [&str; 2]| Notice::Limit(Limit::UninstrumentedLibraries(names.map(String::from).into()));
        let mut totals = SessionTotals::new(true);
        totals.add_new_notices(vec![notice(["libz.so", "libssl.so"])]);
        totals.add_new_notices(vec![notice(["libcurl.so", "libz.so"])]);
        let all = ["libcurl.so", "libssl.so", "libz.so"].map(String::from);
        assert_eq!(
            totals.notices,
            [Notice::Limit(Limit::UninstrumentedLibraries(all.into()))]
        );
    }
}
