//! Converts the static analysis's evidence for and against a warning to the types of the report.

use deadheat_relay::program::subject::Subject;
use deadheat_relay::warnings::evidence::{Doubt, Evidence};
use deadheat_relay::warnings::lock_names;
use deadheat_report::confidence::{Objection, Support};

use super::static_findings::readable;

pub(super) fn support(subject: &Subject<'_>, evidence: &Evidence) -> Support {
    match evidence {
        Evidence::Proven => Support::Proven,
        Evidence::Declared(lock) => Support::Declared(lock.clone()),
        Evidence::Outlier(rule) => {
            let lock = lock_names::name(subject, &rule.lock, &rule.example.0, rule.example.1);
            let support = if rule.counts_writes {
                Support::WritesHold
            } else {
                Support::Outlier
            };
            support(readable(&lock), rule.holding, rule.total)
        }
        Evidence::Polled => Support::Polled,
        Evidence::SeveralWriters => Support::SeveralWriters,
        Evidence::Unordered => Support::Unordered,
        Evidence::SignalHandler => Support::SignalHandler,
    }
}

pub(super) fn objection(doubt: Doubt) -> Objection {
    match doubt {
        Doubt::NoEvidence => Objection::NoEvidence,
        Doubt::Route => Objection::Route,
        Doubt::SignalHandler => Objection::SignalHandler,
        Doubt::Threads => Objection::Threads,
        Doubt::Locks => Objection::Locks,
        Doubt::Phase => Objection::Phase,
        Doubt::Ownership => Objection::Ownership,
        Doubt::HandOff => Objection::HandOff,
        Doubt::Tested => Objection::Tested,
    }
}
