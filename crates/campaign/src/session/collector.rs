//! The findings of a session.

use crate::options::Options;
use crate::progress::Progress;
use deadheat_model::Verdict;
use deadheat_report::baseline::Baseline;
use deadheat_report::{Finding, Suppressions, words};
use std::borrow::Borrow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;

/// Receives each finding as soon as it is proven: prints the first, and decides when `--fail-fast` ends the session.
#[derive(Debug)]
pub struct Collector {
    begun: Instant,
    suppressions: Arc<Suppressions>,
    baseline: Option<Arc<Baseline>>,
    /// The lowest verdict at which a finding ends the session under `--fail-fast`; `None` without that option.
    ends_at: Option<Verdict>,
    has_enough: AtomicBool,
    /// Whether the next proven finding is to be printed at once.
    announce: AtomicBool,
}

impl Collector {
    /// A collector that has received nothing.
    pub fn new(options: &Options) -> Collector {
        Collector {
            begun: Instant::now(),
            suppressions: options.suppressions.clone(),
            baseline: options.baseline.clone(),
            ends_at: options.enough.map(|verdict| verdict.max(Verdict::Real)),
            has_enough: AtomicBool::new(false),
            announce: AtomicBool::new(options.announce),
        }
    }

    /// Receives findings that were just proven. Suspected, timing, suppressed and repeated ones are ignored. The iterator is advanced only
    /// while the result matters, so it may symbolise lazily.
    pub fn proven<F: Borrow<Finding>>(&self, findings: impl IntoIterator<Item = F>, progress: &Progress) {
        // Whether a finding is new is known only when its hunt has ended and its entries are grouped.
        if self.baseline.is_some() {
            return;
        }
        let mut findings = findings.into_iter();
        while self.announce.load(Relaxed) || self.ends_at.is_some() && !self.has_enough() {
            let Some(finding) = findings.next() else { return };
            let finding = finding.borrow();
            if finding.verdict < Verdict::Real || self.suppressions.suppresses(finding).is_some() {
                continue;
            }
            if self.announce.swap(false, Relaxed) {
                progress.print(&words::first_proof(finding, self.begun.elapsed()));
            }
            if self.ends_at.is_some_and(|verdict| finding.verdict >= verdict) {
                self.has_enough.store(true, Relaxed);
            }
        }
    }

    /// Receives findings that may come from the store. They can end the session under `--fail-fast`, but are not printed.
    pub fn known(&self, findings: &[Finding]) {
        let Some(verdict) = self.ends_at else { return };
        let new = match &self.baseline {
            Some(baseline) => baseline.new_entries(findings),
            None => findings.iter().collect(),
        };
        if new.iter().any(|finding| finding.verdict >= verdict) {
            self.has_enough.store(true, Relaxed);
        }
    }

    /// Whether a finding has ended the session.
    pub fn has_enough(&self) -> bool {
        self.has_enough.load(Relaxed)
    }
}
