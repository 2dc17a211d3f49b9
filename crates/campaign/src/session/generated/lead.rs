//! The symptoms (signs) that runs of a scenario show, and the runs that show them (leads), which a hunt may then prove.

use crate::findings::scenario::{blame, is_plainly_wrong, not_atomic, violation};
use crate::predict::detection::Detection;
use crate::program::site_index::SiteIndex;
use deadheat_api::protocol::scenario::Scenario;
use deadheat_confirm::{BadEnd, Executed, Outcome, Run, Stage};
use deadheat_model::{MisuseKind, SiteId};
use deadheat_planner::scenarios::{Probe, has_calls_of};
use deadheat_report::scenario::Violation;
use deadheat_wire::plan::Plan;
use std::mem::discriminant;

/// A symptom of a bug that a run has shown, described so that it can be compared across scenarios.
#[derive(Clone, Debug)]
pub(super) enum Sign {
    /// Unordered accesses at these statements.
    Race([SiteId; 2]),
    /// A behaviour that no serial run explains, and the operations to which it is attributed.
    Violation(Violation, Vec<String>),
    /// Non-atomic results of these operations with nothing else wrong, and whether they are [plainly wrong](is_plainly_wrong).
    NotAtomic(Vec<String>, bool),
    Failure(BadEnd),
    Misuse(MisuseKind),
    /// An access to a freed heap block, by the instruction at this address.
    FreedUse(u64),
    /// A panic with this message in a scenario's serial trial runs (probe), while another call was blocked.
    SerialPanic(String),
}

/// When a symptom found in a scenario is to be examined by a hunt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    Now,
    /// The symptom is deferred until the search has had more runs, or is over.
    Later,
    /// The symptom is never examined, because it is assumed to be a duplicate of a finding that it resembles.
    Assumed,
    /// The symptom is not examined again, because a hunt has already done that.
    Known,
}

/// A run of a scenario that has shown a symptom of a bug, which a hunt may prove.
#[derive(Clone, Debug)]
pub(super) struct Lead {
    pub scenario: Scenario,
    /// The plan that repeats the run. `None` for a failure under the default schedule or in a serial trial run (probe), which a full hunt
    /// explains by a run that passes.
    pub plan: Option<Plan>,
    pub sign: Sign,
    /// The number of runs of the scenario before this one.
    pub runs: u64,
    /// All races that the run showed, which a hunt also tries to prove.
    pub races: Vec<Sign>,
    /// Whether the run's memory behaviour is possible on x86-64.
    pub is_on_x86: bool,
}

impl Lead {
    /// The lead for a probe (the serial trial runs of a scenario) in which a call panicked; `None` if no call did.
    pub fn of_probe(probe: &Probe) -> Option<Lead> {
        let (_, message) = probe.runs.iter().find_map(|(run, _)| run.panic())?;
        Some(Lead {
            scenario: probe.scenario.clone(),
            plan: None,
            sign: Sign::SerialPanic(message.into()),
            runs: 0,
            races: Vec::new(),
            is_on_x86: true,
        })
    }

    /// Whether `sign` probably has the same cause as this shrunk lead: it is of a like kind, and its scenario makes all of this lead's
    /// concurrent calls too.
    pub fn resembles(&self, sign: &Sign, scenario: &Scenario) -> bool {
        let is_wrong_result = matches!(self.sign, Sign::Violation(Violation::NotLinearizable, _));
        let is_like = if sign.is_minor() {
            is_wrong_result
        } else {
            self.sign.is_of_kind(sign)
        };
        is_like && has_calls_of(scenario, &self.scenario)
    }
}

impl Sign {
    /// Whether the symptom is only a result that is not atomic.
    pub fn is_minor(&self) -> bool {
        matches!(self, Sign::NotAtomic(..))
    }

    /// Whether the symptom is a non-atomic result that is also [plainly wrong](is_plainly_wrong).
    pub fn is_plain(&self) -> bool {
        matches!(self, Sign::NotAtomic(_, true))
    }

    /// The symptoms in the detection runs under one schedule. A race is listed before the failure that it may have caused.
    pub fn of(stage: &Stage, sites: &SiteIndex, detection: &Detection) -> Vec<Sign> {
        let (run, records) = (&detection.first, &detection.first.records);
        let pairs = detection.listings.iter().flat_map(|listing| &listing.run.records.pairs);
        let mut signs = Vec::from_iter(pairs.filter(|pair| pair.precise).map(|pair| {
            let sites =
                [pair.first.access.site, pair.second.access.site].map(|site| sites.first_copy(site).unwrap_or(site));
            Sign::Race([sites[0].min(sites[1]), sites[0].max(sites[1])])
        }));
        let misuses = records.misuses.iter().map(|misuse| misuse.record.kind);
        signs.extend(misuses.filter(|kind| !kind.is_hazard()).map(Sign::Misuse));
        match violation(run).and_then(|violation| Some((violation, Executed::of(run, &detection.plan.values)?))) {
            Some((violation, executed)) => {
                let operations = (violation != Violation::Leak).then(|| not_atomic(stage, &executed));
                signs.push(match operations.flatten() {
                    Some(operations) => {
                        let is_plain = is_plainly_wrong(stage, &executed, &operations);
                        Sign::NotAtomic(operations, is_plain)
                    }
                    None => Sign::Violation(violation, blame(stage, &executed, violation).0),
                })
            }
            None if records.freed_twice || !records.ended_early && Outcome::of(run).as_harm().is_some() => {
                signs.push(Sign::Failure(BadEnd::of(run)))
            }
            None => {}
        }
        signs
    }

    /// The use-after-free symptoms in a run that has listed the accesses to freed blocks.
    pub fn of_listing(run: &Run) -> Vec<Sign> {
        run.records
            .freed_uses
            .iter()
            .filter_map(|used| Some(Sign::FreedUse(*used.stack.first()?)))
            .collect()
    }

    pub fn is_of_kind(&self, other: &Sign) -> bool {
        match (self, other) {
            (Sign::Violation(a, _), Sign::Violation(b, _)) => a == b,
            _ => discriminant(self) == discriminant(other),
        }
    }

    /// Whether both are races with a statement in common.
    pub fn shares_statement(&self, other: &Sign) -> bool {
        matches!((self, other), (Sign::Race(own), Sign::Race(others)) if own.iter().any(|site| others.contains(site)))
    }

    pub fn is_same(&self, other: &Sign) -> bool {
        match (self, other) {
            (Sign::Race(a), Sign::Race(b)) => a == b,
            (Sign::Violation(a, own), Sign::Violation(b, others)) => (a, own) == (b, others),
            (Sign::NotAtomic(own, _), Sign::NotAtomic(others, _)) => others.iter().any(|other| own.contains(other)),
            (Sign::Failure(a), Sign::Failure(b)) => a.same(b),
            (Sign::Misuse(a), Sign::Misuse(b)) => a == b,
            (Sign::SerialPanic(a), Sign::SerialPanic(b)) => a == b,
            (Sign::FreedUse(a), Sign::FreedUse(b)) => a == b,
            _ => false,
        }
    }

    /// Whether a smaller scenario with this symptom can replace a scenario with the `other` symptom during shrinking.
    pub fn stands_for(&self, other: &Sign) -> bool {
        match (self, other) {
            (Sign::Violation(a, _), Sign::Violation(b, _)) => a == b,
            (Sign::NotAtomic(own, a), Sign::NotAtomic(others, b)) => own == others && a >= b,
            _ => self.is_same(other),
        }
    }
}
