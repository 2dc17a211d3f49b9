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
pub(super) struct Totals {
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

impl Totals {
    pub fn new(has_verdict: bool) -> Totals {
        Totals {
            has_verdict,
            ..Totals::default()
        }
    }

    /// Records the store that a part of the session could write. It is kept if later writes fail, since it still has the earlier findings.
    pub fn note_store(&mut self, written: Option<PathBuf>) {
        self.was_writable |= written.is_some();
        self.store = written.or(self.store.take().filter(|_| self.was_writable));
    }

    /// Adds the results of a hunt with this input.
    pub fn take_in(&mut self, hunt: Hunt, input: Option<&ChosenInput>) {
        self.trouble = self.trouble.take().or(hunt.trouble);
        self.note_store(hunt.store);
        self.new_labels.extend(hunt.handed_on.new_labels);
        self.stats.take_in(hunt.report.stats);
        self.note(hunt.report.notices);
        for mut finding in hunt.report.findings {
            finding.input = finding.input.or_else(|| input.cloned());
            merge::add(&mut self.findings, finding);
        }
        for fingerprint in &hunt.handed_on.left_out {
            if let Some(known) = self.findings.get_mut(fingerprint) {
                known.inputs.extend(input.map(|input| input.id.clone()));
            }
        }
    }

    /// Puts notices before those collected so far.
    pub fn put_first(&mut self, notices: Vec<Notice>) {
        let later = std::mem::replace(&mut self.notices, notices);
        self.note(later);
    }

    fn note(&mut self, notices: Vec<Notice>) {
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
    pub fn leave(&mut self, reason: Remaining) {
        if self.has_verdict || reason.is_unproven_failure() {
            self.stats.leave(reason);
        }
    }

    /// Records the verdict of a session whose source had no input that needs a hunt.
    pub fn conclude_if_empty(&mut self) {
        if self.has_verdict {
            self.stats.conclude_if_empty();
        }
    }
}

/// Records in `earlier` what a hunt proved and, with `shares_work`, what it tried, so that hunts with later inputs can skip that.
pub(super) fn hand_on(earlier: &mut Earlier, hunt: &Hunt, shares_work: bool) {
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
        let mut totals = Totals::new(true);
        totals.note(vec![notice(["libz.so", "libssl.so"])]);
        totals.note(vec![notice(["libcurl.so", "libz.so"])]);
        let all = ["libcurl.so", "libssl.so", "libz.so"].map(String::from);
        assert_eq!(
            totals.notices,
            [Notice::Limit(Limit::UninstrumentedLibraries(all.into()))]
        );
    }
}
