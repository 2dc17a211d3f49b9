//! Receives the findings of a session as they are proven, to print the first one early and to decide `--fail-fast`.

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
pub struct FindingCollector {
    begun: Instant,
    suppressions: Arc<Suppressions>,
    baseline: Option<Arc<Baseline>>,
    /// The lowest verdict at which a finding ends the session under `--fail-fast`; `None` without that option.
    fail_fast_verdict: Option<Verdict>,
    has_reached_fail_fast: AtomicBool,
    /// Whether the next proven finding is to be printed at once.
    announce: AtomicBool,
}

impl FindingCollector {
    /// Creates a collector that has no findings yet, with the suppressions, baseline file and `--fail-fast` setting of `options`.
    pub fn new(options: &Options) -> FindingCollector {
        FindingCollector {
            begun: Instant::now(),
            suppressions: options.suppressions.clone(),
            baseline: options.baseline.clone(),
            fail_fast_verdict: options.enough.map(|verdict| verdict.max(Verdict::Real)),
            has_reached_fail_fast: AtomicBool::new(false),
            announce: AtomicBool::new(options.announce),
        }
    }

    /// Receives findings that were just proven. Suspected, timing, suppressed and repeated ones are ignored. The iterator is advanced only
    /// while the result matters, so it may symbolise lazily.
    pub fn on_findings_proven<F: Borrow<Finding>>(&self, findings: impl IntoIterator<Item = F>, progress: &Progress) {
        // Whether a finding is new is known only when its hunt has ended and its entries are grouped.
        if self.baseline.is_some() {
            return;
        }
        let mut findings = findings.into_iter();
        while self.announce.load(Relaxed) || self.fail_fast_verdict.is_some() && !self.has_reached_fail_fast() {
            let Some(finding) = findings.next() else { return };
            let finding = finding.borrow();
            if finding.verdict < Verdict::Real || self.suppressions.suppresses(finding).is_some() {
                continue;
            }
            if self.announce.swap(false, Relaxed) {
                progress.print(&words::first_proof(finding, self.begun.elapsed()));
            }
            if self.fail_fast_verdict.is_some_and(|verdict| finding.verdict >= verdict) {
                self.has_reached_fail_fast.store(true, Relaxed);
            }
        }
    }

    /// Receives findings that may come from the store. They can end the session under `--fail-fast`, but are not printed.
    pub fn check_fail_fast(&self, findings: &[Finding]) {
        let Some(verdict) = self.fail_fast_verdict else { return };
        let new = match &self.baseline {
            Some(baseline) => baseline.new_findings(findings),
            None => findings.iter().collect(),
        };
        if new.iter().any(|finding| finding.verdict >= verdict) {
            self.has_reached_fail_fast.store(true, Relaxed);
        }
    }

    /// Whether a finding has ended the session under `--fail-fast`.
    pub fn has_reached_fail_fast(&self) -> bool {
        self.has_reached_fail_fast.load(Relaxed)
    }
}
