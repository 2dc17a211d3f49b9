//! Suspicions of the static stage before the judge.
//!
//! A warning names two places of the source; the sites there, all copies, are the targets of tries like those of a
//! predicted pair. What such a try shows is judged by the sites alone: a warning is proven on the same grounds as any
//! pair, and is a candidate like any other from then on. Warnings that phase 1 predicted too are left to its candidates.
//! What no run showed stays suspected, with how far it was tried.

use super::subject::Subject;
use crate::predict::candidate::Candidate;
use crate::predict::cause::{MOST_TOGETHER, Order};
use crate::predict::phase_one::PhaseOne;
use crate::program::site_index::SiteIndex;
use crate::program::statement::Statement;
use deadheat_confirm::Case;
use deadheat_confirm::candidate::BadRun;
use deadheat_model::{AccessKind, FindingKind, SiteKind};
use deadheat_report::Finding;
use deadheat_report::finding::Access;
use deadheat_report::notice::{Notice, StaticWarnings};
use deadheat_report::words::count;
use deadheat_wire::plan::Targets;
use std::collections::{HashMap, HashSet};

/// So many warnings are tried one by one; more are tried together, as many at once as keeps the tries to that.
const ALONE: usize = 20;

/// The static stage's warnings in a hunt.
#[derive(Default)]
pub(super) struct Suspects {
    /// What the cases below were warned of.
    findings: Vec<Finding>,
    /// One each.
    pub cases: Vec<Case>,
    /// Which of them are tried together.
    pub order: Order,
    /// Warnings one of whose places has no site.
    without_sites: Vec<Finding>,
    /// Warnings that phase 1 predicted too.
    predicted: usize,
    /// Warnings that were shown.
    shown: usize,
}

/// Statements by place.
struct Places<'a>(HashMap<(&'a str, u32), Vec<&'a Statement>>);

impl<'a> Places<'a> {
    fn of(sites: &'a SiteIndex) -> Places<'a> {
        let mut places: HashMap<_, Vec<_>> = HashMap::new();
        for statement in sites.all().filter(|s| s.line > 0) {
            places
                .entry((&*statement.file, statement.line))
                .or_default()
                .push(statement);
        }
        Places(places)
    }

    /// The statements that make an access: at its column, else on its line (`x++` reads and writes at one site).
    fn making(&self, access: &Access) -> Vec<&'a Statement> {
        let on_line = self.0.get(&(&*access.file, access.line)).into_iter().flatten();
        let makes: Vec<&Statement> = on_line.copied().filter(|s| makes(s.kind, access)).collect();
        let exact: Vec<&Statement> = makes.iter().copied().filter(|s| s.column == access.column).collect();
        if exact.is_empty() { makes } else { exact }
    }
}

fn makes(kind: SiteKind, access: &Access) -> bool {
    let does = match access.kind {
        AccessKind::Read => kind != SiteKind::Write && kind != SiteKind::AtomicStore && kind != SiteKind::Free,
        AccessKind::Write | AccessKind::ReadWrite => kind.writes() && kind != SiteKind::Free,
        AccessKind::Free => kind == SiteKind::Free,
    };
    does && kind.is_atomic() == access.atomic
}

impl Suspects {
    /// The warnings, joined with the sites of a run; `unordered` says whether that is evidence here.
    pub fn of(warnings: &[Finding], sites: &SiteIndex, candidates: &[Candidate], unordered: bool) -> Suspects {
        let mut suspects = Suspects::default();
        if warnings.is_empty() {
            return suspects;
        }
        let places = Places::of(sites);
        let predicted: HashSet<_> = candidates.iter().map(|c| (&c.first, &c.second)).collect();
        for warning in warnings.iter().filter(|w| w.kind == FindingKind::DataRace) {
            let [first, second] = &warning.accesses[..] else {
                continue;
            };
            let (first, second) = (places.making(first), places.making(second));
            if first.is_empty() || second.is_empty() {
                suspects.without_sites.push(warning.clone());
                continue;
            }
            let mut pairs = first
                .iter()
                .flat_map(|a| second.iter().map(move |b| (*a.min(b), *a.max(b))));
            if pairs.any(|pair| predicted.contains(&pair)) {
                suspects.predicted += 1;
                continue;
            }
            let copies = |statements: &[&Statement]| {
                let mut all: Vec<_> = statements.iter().flat_map(|s| sites.copies(s)).collect();
                all.sort_unstable();
                all.dedup();
                all
            };
            suspects.cases.push(Case::new(Targets {
                first: copies(&first),
                second: copies(&second),
                atomics: true,
                unordered,
                ..Targets::default()
            }));
            suspects.findings.push(warning.clone());
        }
        suspects
    }

    /// Takes out what was shown, as candidates.
    fn take_shown(&mut self, sites: &SiteIndex) -> Vec<(Candidate, Case)> {
        let all = std::mem::take(&mut self.findings)
            .into_iter()
            .zip(std::mem::take(&mut self.cases));
        let mut shown: Vec<(Candidate, Case)> = Vec::new();
        for (finding, case) in all {
            match shown_as(&case, sites) {
                Some((candidate, case)) => {
                    self.shown += 1;
                    let key = (&candidate.first, &candidate.second);
                    if !shown.iter().any(|(c, _)| (&c.first, &c.second) == key) {
                        shown.push((candidate, case));
                    }
                }
                None => {
                    self.findings.push(finding);
                    self.cases.push(case);
                }
            }
        }
        shown
    }

    /// What was not shown, with how far it was tried.
    pub fn unproven(&self) -> impl Iterator<Item = Finding> {
        let tried = self.findings.iter().zip(&self.cases).map(|(finding, case)| {
            let told = match case.tries {
                0 => "not tried, because time ran out".into(),
                tries if !case.reached => {
                    format!("in {} none of its statements was executed", count(tries.into(), "run"))
                }
                tries if case.together == tries => {
                    format!(
                        "in {} directed at it and others, the threads were never at both accesses at once",
                        count(tries.into(), "run")
                    )
                }
                tries => format!("in {} directed at it, the threads were never at both accesses at once", count(tries.into(), "run")),
            };
            (finding, case.tries, told)
        });
        let others = self.without_sites.iter().map(|finding| {
            let told = "not tried, because one of its statements is not instrumented".into();
            (finding, 0, told)
        });
        tried.chain(others).map(|(finding, tries, told)| {
            let mut finding = finding.clone();
            finding.tries = tries;
            finding.reasons.push(told);
            finding
        })
    }

    /// What became of the warnings.
    pub fn told(&self) -> Notice {
        let reached = self.cases.iter().filter(|c| c.reached).count();
        let untried = self.cases.iter().filter(|c| c.tries == 0).count();
        Notice::StaticWarnings(StaticWarnings {
            predicted: self.predicted,
            proven: self.shown,
            tried: reached,
            unreached: self.cases.len() - reached - untried,
            untried,
            uninstrumented: self.without_sites.len(),
        })
    }
}

/// A case that a run showed, as the candidate that it is.
pub(super) fn shown_as(case: &Case, sites: &SiteIndex) -> Option<(Candidate, Case)> {
    let candidate = Candidate::shown_by(case, sites)?;
    let mut case = case.clone();
    // From now on it is about the two statements that were shown.
    let unordered = case.targets.unordered;
    case.targets = Targets {
        unordered,
        ..candidate.targets.clone()
    };
    Some((candidate, case))
}

impl Subject<'_> {
    /// What the static stage warned of, joined with the sites of phase 1's runs.
    pub(super) fn suspects(&self, candidates: &[Candidate], phase: &PhaseOne) -> Suspects {
        if self.options.warnings.is_empty() {
            return Suspects::default();
        }
        let mut warnings = self.options.warnings.to_vec();
        warnings.retain(|w| !self.suppresses(w));
        let unordered = phase.sites.unordered_proves();
        let mut suspects = Suspects::of(&warnings, &phase.sites, candidates, unordered);
        let confident = suspects.findings.iter().take_while(|warning| warning.confident).count();
        suspects.order = order(suspects.cases.len(), confident, self.options.runs.is_some());
        suspects
    }
}

impl Suspects {
    /// The warnings that were shown join the candidates, and the failures of the others join `bad`.
    pub fn add_to(
        &mut self,
        candidates: &mut Vec<Candidate>,
        cases: &mut Vec<Case>,
        bad: &mut Vec<BadRun>,
        phase: &PhaseOne,
    ) {
        for (candidate, case) in self.take_shown(&phase.sites) {
            candidates.push(candidate);
            cases.push(case);
        }
        for end in self.cases.iter_mut().flat_map(|c| c.bad.drain(..)) {
            if !end.is_among(bad) {
                bad.push(end);
            }
        }
    }
}

/// The confident warnings first, each alone; the others alone if they are few or each has its own tries. What meets together is tried alone.
fn order(count: usize, confident: usize, exact: bool) -> Order {
    let alone = if exact || count <= ALONE { count } else { confident };
    let size = count.div_ceil(ALONE).clamp(1, MOST_TOGETHER);
    let rest: Vec<usize> = (alone..count).collect();
    Order {
        objects: Vec::new(),
        alone: (0..alone).collect(),
        together: rest.chunks(size).map(<[usize]>::to_vec).collect(),
        causes: (0..count).collect(),
        different: count,
    }
}
