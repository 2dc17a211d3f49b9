//! Adds the race warnings of the static analysis to the hunt's possible bugs, so that runs can try to prove them.
//!
//! A warning names two source locations. Directed runs target all copies of the instrumented accesses there, and prove the warning by the
//! same rules as a predicted pair. A warning that the dynamic detector has predicted too is left to that candidate.

use crate::predict::candidate::Candidate;
use crate::program::site_index::SiteIndex;
use crate::program::statement::Statement;
use crate::session::hunt::claim::{TestableWarning, TrackedBug};
use crate::session::hunt::hunter::HuntState;
use deadheat_confirm::Case;
use deadheat_model::{AccessKind, FindingKind, SiteKind};
use deadheat_report::finding::Access;
use deadheat_report::notice::StaticWarningOutcomes;
use deadheat_wire::plan::Targets;
use std::collections::{HashMap, HashSet};

/// An index of the instrumented statements by source file and line.
struct StatementsByLine<'a>(HashMap<(&'a str, u32), Vec<&'a Statement>>);

impl<'a> StatementsByLine<'a> {
    fn from_sites(sites: &'a SiteIndex) -> StatementsByLine<'a> {
        let mut places: HashMap<_, Vec<_>> = HashMap::new();
        for statement in sites.all().filter(|s| s.line > 0) {
            places
                .entry((&*statement.file, statement.line))
                .or_default()
                .push(statement);
        }
        StatementsByLine(places)
    }

    /// The statements that can perform `access`: those at its exact column, or else all matching ones on its line.
    fn statements_for(&self, access: &Access) -> Vec<&'a Statement> {
        let on_line = self.0.get(&(&*access.file, access.line)).into_iter().flatten();
        let makes: Vec<&Statement> = on_line
            .copied()
            .filter(|s| can_perform_access(s.kind, access))
            .collect();
        let exact: Vec<&Statement> = makes.iter().copied().filter(|s| s.column == access.column).collect();
        if exact.is_empty() { makes } else { exact }
    }
}

fn can_perform_access(kind: SiteKind, access: &Access) -> bool {
    let does = match access.kind {
        AccessKind::Read => kind != SiteKind::Write && kind != SiteKind::AtomicStore && kind != SiteKind::Free,
        AccessKind::Write | AccessKind::ReadWrite => kind.writes() && kind != SiteKind::Free,
        AccessKind::Free => kind == SiteKind::Free,
    };
    does && kind.is_atomic() == access.atomic
}

/// Adds the static analysis's race warnings to the hunt's possible bugs. Does nothing if they were already added.
pub(in crate::session::hunt) fn add_static_warnings(hunter: &mut HuntState<'_>) {
    if hunter.options.warnings.is_empty() || hunter.proofs.warnings.is_some() {
        return;
    }
    let (sites, ledger) = (&hunter.phase.sites, &mut hunter.ledger);
    let races = ledger.races.iter().filter(|claim| claim.is_reportable());
    let statements = |candidate: &Candidate| (candidate.first.clone(), candidate.second.clone());
    let predicted = HashSet::<_>::from_iter(races.map(|claim| statements(&claim.about.candidate)));
    let (places, mut counts, mut without_sites) = (
        StatementsByLine::from_sites(sites),
        StaticWarningOutcomes::default(),
        Vec::new(),
    );
    let copies = |statements: &[&Statement]| {
        let mut all = Vec::from_iter(statements.iter().flat_map(|statement| sites.copies(statement)));
        all.sort_unstable();
        all.dedup();
        all
    };
    for warning in hunter.options.warnings.iter() {
        let is_wanted = ledger.apply_suppressions(warning).is_none() && warning.kind == FindingKind::DataRace;
        let ([first, second], true) = (&warning.accesses[..], is_wanted) else {
            continue;
        };
        let (first, second) = (places.statements_for(first), places.statements_for(second));
        let is_predicted = |a: &Statement, b: &Statement| predicted.contains(&(a.min(b).clone(), a.max(b).clone()));
        if first.is_empty() || second.is_empty() {
            without_sites.push(warning.clone());
        } else if first.iter().any(|a| second.iter().any(|b| is_predicted(a, b))) {
            counts.predicted += 1;
        } else {
            let case = Case::new(Targets {
                first: copies(&first),
                second: copies(&second),
                atomics: true,
                unordered: sites.unordered_proves(),
                ..Targets::default()
            });
            let finding = warning.clone();
            ledger.warnings.push(TrackedBug::new(TestableWarning { finding, case }));
        }
    }
    hunter.proofs.warnings = Some((counts, without_sites));
}

/// Converts a proven static warning into a race candidate for the two statements that raced, with a copy of `case` aimed at them.
pub(in crate::session::hunt) fn warning_to_race(case: &Case, sites: &SiteIndex) -> Option<(Candidate, Case)> {
    let candidate = Candidate::shown_by(case, sites)?;
    let mut case = case.clone();
    case.targets = Targets {
        unordered: case.targets.unordered,
        ..candidate.targets.clone()
    };
    Some((candidate, case))
}
