//! Converts the static analysis's evidence for and against a warning to the types of the report.

use deadheat_relay::program::subject::Subject;
use deadheat_relay::warnings::evidence::{LowConfidenceReason, RaceEvidence};
use deadheat_relay::warnings::lock_names;
use deadheat_report::confidence::{WarningEvidence, WarningLowConfidenceReason};

use super::static_findings::readable;

pub(super) fn support(subject: &Subject<'_>, evidence: &RaceEvidence) -> WarningEvidence {
    match evidence {
        RaceEvidence::Proven => WarningEvidence::Proven,
        RaceEvidence::Declared(lock) => WarningEvidence::Declared(lock.clone()),
        RaceEvidence::Outlier(rule) => {
            let lock = lock_names::source_name_of_lock(subject, &rule.lock, &rule.example.0, rule.example.1);
            let support = if rule.counts_writes {
                WarningEvidence::WritesHold
            } else {
                WarningEvidence::Outlier
            };
            support(readable(&lock), rule.holding, rule.total)
        }
        RaceEvidence::Polled => WarningEvidence::Polled,
        RaceEvidence::SeveralWriters => WarningEvidence::SeveralWriters,
        RaceEvidence::Unordered => WarningEvidence::Unordered,
        RaceEvidence::SignalHandler => WarningEvidence::SignalHandler,
    }
}

pub(super) fn objection(doubt: LowConfidenceReason) -> WarningLowConfidenceReason {
    match doubt {
        LowConfidenceReason::NoEvidence => WarningLowConfidenceReason::NoEvidence,
        LowConfidenceReason::Route => WarningLowConfidenceReason::Route,
        LowConfidenceReason::SignalHandler => WarningLowConfidenceReason::SignalHandler,
        LowConfidenceReason::Threads => WarningLowConfidenceReason::Threads,
        LowConfidenceReason::Locks => WarningLowConfidenceReason::Locks,
        LowConfidenceReason::Phase => WarningLowConfidenceReason::Phase,
        LowConfidenceReason::Ownership => WarningLowConfidenceReason::Ownership,
        LowConfidenceReason::HandOff => WarningLowConfidenceReason::HandOff,
        LowConfidenceReason::Tested => WarningLowConfidenceReason::Tested,
    }
}
