//! From cases to a report: findings described, labelled, stored, and joined with what is known already.

use crate::options::{Extent, Hunt};
use crate::predict::earlier::HandedOn;
use deadheat_report::document;
use super::subject::Subject;
use super::suspects::Suspects;
use crate::findings::describe::Names;
use crate::findings::{bad_end, identity};
use crate::predict::candidate::{Candidate, Context};
use crate::predict::phase_one::PhaseOne;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::store::token::Token;
use crate::store::{Execution, StoreError};
use deadheat_confirm::candidate::{BadRun, Shown};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::misuse::SeenMisuse;
use deadheat_confirm::{BadEnd, Case, Outcome};
use deadheat_model::{FindingKind, Harm, HarmKind, Verdict};
use deadheat_planner::{Allowance, Progress};
use deadheat_report::Notice;
use deadheat_report::cause::{self, Sources};
use deadheat_report::finding::Finding;
use deadheat_report::document::Report;
use deadheat_report::notice::{BaselineNotice, Limit};
use deadheat_wire::record::FreedUseKind;
use std::collections::HashSet;

/// How far the search of a hunt has come.
pub(super) struct SearchOutcome {
    pub progress: Progress,
    /// That of the runs which explain findings.
    pub allowance: Allowance,
    /// The search has ended because its share of the price was spent.
    pub has_had_share: bool,
}

/// What a hunt has judged.
pub(super) struct Judged {
    pub candidates: Vec<Candidate>,
    /// One each.
    pub cases: Vec<Case>,
    pub cycles: Vec<WaitingCycle>,
    /// One each.
    pub rings: Vec<CycleCase>,
    /// Bad ends of other runs.
    pub bad: Vec<BadRun>,
    /// The end of every run, whatever the schedule.
    pub crash: Option<BadRun>,
    /// Misuses of synchronisation, of all runs.
    pub misuses: Vec<SeenMisuse>,
    /// For the first uses of freed blocks in ordinary runs: the repetition that showed it, if it did.
    pub ordinary_uses: Vec<Option<BadRun>>,
    /// Warnings of the static stage.
    pub suspects: Suspects,
    /// The candidates whose failures and other callers other tests have not sought.
    pub own: Vec<Candidate>,
    /// The different causes that the candidates have.
    pub causes: usize,
    /// See [`HandedOn::left_out`].
    pub left_out: Vec<String>,
}

/// The failures that are findings of their own, or are attributed to a race.
pub(super) fn proven_ends(bad: &[BadRun], cases: &[Case], rings: &[CycleCase]) -> Vec<BadEnd> {
    let of_cases = cases.iter().flat_map(|case| &case.bad);
    let bad = bad
        .iter()
        .chain(of_cases)
        .chain(rings.iter().flat_map(|ring| &ring.bad));
    let harmful = cases.iter().filter(|case| case.harm.is_some());
    let attributed = harmful.filter_map(|case| case.shown.as_ref());
    bad.map(BadRun::end)
        .chain(attributed.map(|shown| BadEnd::of(&shown.run)))
        .collect()
}

impl Judged {
    /// See [`proven_ends`].
    pub fn ends(&self) -> Vec<BadEnd> {
        proven_ends(&self.bad, &self.cases, &self.rings)
    }
}

/// A finding and the execution that shows it.
pub(super) type Found = (Finding, Option<Execution>);

/// What ordinary runs come to, each once: a crash by way of a freed block is told as the fault, and that as the use of a
/// block which was freed at the same place, where one was seen.
fn in_every_run<'a>(crash: Option<&'a BadRun>, uses: &'a [Option<BadRun>]) -> impl Iterator<Item = &'a BadRun> {
    let uses = move || uses.iter().flatten();
    let faults = |end: &BadRun| end.shown.run.records.freed_uses[0].kind == FreedUseKind::Fault;
    let freed = |end: &'a BadRun| match &end.outcome {
        Outcome::FreedUse { place, .. } => place.freed.as_ref(),
        _ => None,
    };
    let told = move |fault: &'a BadRun| uses().any(|end| !faults(end) && freed(end) == freed(fault));
    let crash = crash.filter(|_| !uses().any(faults));
    crash
        .into_iter()
        .chain(uses().filter(move |end| !(faults(end) && told(end))))
}

impl Subject<'_> {
    pub(super) fn report(&self, judged: Judged, phase: &PhaseOne, search: &SearchOutcome) -> Hunt {
        let (progress, allowance) = (&search.progress, search.allowance);
        let Judged {
            candidates,
            cases,
            cycles,
            rings,
            bad,
            crash,
            misuses,
            ordinary_uses,
            suspects,
            ..
        } = &judged;
        // Before the runs that ask which failures the suppressed races cause.
        let account = self.account(&judged, phase, search.has_had_share);
        let mut names = Names::new(&phase.sites);
        let mut found: Vec<Found> = Vec::new();
        for (cycle, case) in cycles.iter().zip(rings) {
            found.push(self.cycle(&mut names, cycle, case));
        }
        for (candidate, case) in candidates.iter().zip(cases) {
            let finding = Finding {
                unproven: self.unproven(candidate, case, phase),
                ..names.race(candidate, case)
            };
            let execution = case.shown.as_ref().map(|s| self.execution(s));
            found.push((finding, execution));
        }
        let ends = bad.iter().chain(cases.iter().flat_map(|c| &c.bad));
        let mut ends: Vec<&BadRun> = ends.chain(rings.iter().flat_map(|c| &c.bad)).collect();
        // Of the runs with one failure the first is reported, so the minimised ones come first.
        ends.sort_by_key(|end| end.shown.story.is_none());
        for end in ends {
            let finding = bad_end::finding(&mut names, end);
            // Without optimisation a predicted cycle may name another call of the same function than the one that waits.
            let places = |f: &Finding| bad_end::place_names(f.threads.iter().map(|t| &t.stack));
            let is_alike = |(cycle, shown): &Found| shown.is_some() && places(cycle) == places(&finding);
            let is_known = finding.kind == FindingKind::Deadlock && found[..cycles.len()].iter().any(is_alike);
            if !is_known && !shown_cycle(&finding, cycles, rings) {
                found.push((finding, Some(self.execution(&end.shown))));
            }
        }
        for end in in_every_run(crash.as_ref(), ordinary_uses) {
            found.push((bad_end::crash(&mut names, end), Some(self.execution(&end.shown))));
        }
        // One that repeated stands for all at its statement.
        let (repeated, others): (Vec<&SeenMisuse>, Vec<_>) = misuses.iter().partition(|m| m.repeated);
        for misuse in repeated.into_iter().chain(others) {
            let execution = misuse.repeated.then(|| Execution {
                meeting: Some(misuse.misuse.number),
                ..self.execution(&misuse.shown)
            });
            found.push((names.misuse(misuse), execution));
        }
        found.extend(self.timing_findings(&mut names, &judged));
        found.extend(suspects.unproven().map(|finding| (finding, None)));
        if !self.options.warnings.is_empty() {
            self.note(suspects.told());
        }
        let cut = self.stage.misuses_cut();
        if cut > 0 {
            self.note(Limit::MisusesDropped(cut).into());
        }
        // A deadlock may have happened in another run than the tries of its cycle.
        let shown = found.iter().filter(|(f, _)| f.verdict > Verdict::Suspected);
        let shown: HashSet<String> = shown.map(|(f, _)| f.fingerprint.clone()).collect();
        found.retain(|(f, _)| f.verdict > Verdict::Suspected || !shown.contains(&f.fingerprint));
        let mut seen = HashSet::new();
        found.retain(|(f, _)| seen.insert(f.fingerprint.clone()));
        self.add_other_callers(&judged.own, &mut found, &mut names, allowance);
        self.suppress_found(&mut found, &mut names, phase);
        let hazards = found.extract_if(.., |(f, _)| f.misuse.as_ref().is_some_and(|m| m.kind.is_hazard()));
        self.note_all(hazards.filter_map(|(f, _)| f.misuse.map(|misuse| Notice::Hazard(Box::new(misuse)))));
        bad_end::leave_out_laid(&mut found, |(f, _)| f);
        self.add_scenarios(&mut found);
        let (command, mut sources) = (identity::command(self.input), Sources::default());
        for (finding, _) in &mut found {
            identity::locate(finding, &command, &mut sources);
        }
        cause::assign(found.iter_mut().map(|(finding, _)| finding));
        if let Err(error) = self.keep(&judged, &mut found) {
            self.note_error(error);
        }
        self.collector
            .proven(found.iter().map(|(finding, _)| finding), &self.progress);
        let findings = self.joined(found);
        self.note_all(self.stage.freed_uses.told().iter().map(|seen| {
            let context = Context::of(&seen.context, seen.freed_use.process);
            BaselineNotice::FreedUse(Box::new(names.of(&context).freed_use(&seen.freed_use))).into()
        }));
        let shared = self.unreset_file().map(|file| Notice::SharedFile(file.into()));
        self.note_all(shared);
        let mut stats = self.stats(&judged, &findings, account, phase, progress);
        if let Some(records) = self
            .stage
            .first_stopped
            .get()
            .filter(|_| stats.inconclusive > 0 || !stats.remaining.is_empty())
            && let Some(snapshot) = &records.snapshot
        {
            let context = Context::of(records, snapshot.process);
            let threads = names.of(&context).waiting(&snapshot.threads);
            self.note(Notice::StoppedRun(threads));
        }
        // One schedule does not show that a bug is fixed.
        stats.commands.push((command, stats.complete.get() && self.searches()));
        stats.suppressions.extend(&self.options.suppressions);
        self.note_all(self.suppressed.borrow_mut().told());
        if self.searches() {
            self.note_all(self.store.report_fixed(self.input, &findings));
        }
        let mut report = Report {
            version: document::VERSION,
            tests: Vec::new(),
            program: self.program(),
            findings,
            stats,
            notices: self.log.notices.take(),
        };
        report.sort();
        let store = self.store.directory().map(Into::into);
        let handed_on = self.handed_on(&judged, &report.findings, phase, progress);
        Hunt {
            report,
            interrupted: self.interrupted(),
            trouble: self.log.trouble.take(),
            store,
            handed_on,
        }
    }

    /// A candidate for which no time was left may have its turn with another input.
    fn handed_on(&self, judged: &Judged, findings: &[Finding], phase: &PhaseOne, progress: &Progress) -> HandedOn {
        let detects = self.options.extent == Extent::Detect;
        let all = judged.candidates.iter().zip(&judged.cases);
        let tried = all.filter(|(_, case)| detects || case.settled.is_some() || case.tries >= self.rules.tries);
        // Under another input the same statements of a library or a helper may be another bug.
        let shared = findings
            .iter()
            .filter(|f| f.verdict > Verdict::Suspected && f.is_in_shared_code());
        let is_shared = |print: &str| shared.clone().any(|f| cause::same_family(&f.fingerprint, print));
        let assigned = tried.map(|(c, _)| (c.fingerprint(), c.precise));
        HandedOn {
            input: self.input.hash(),
            threads: self.baseline.run.records.started_threads(),
            new_labels: self.store.new_labels.take(),
            sites: phase.sites.clone(),
            assigned: assigned.filter(|(print, _)| !is_shared(print)).collect(),
            barren: progress.quiet,
            places: progress.places.clone(),
            left_out: judged.left_out.clone(),
        }
    }

    pub(super) fn execution(&self, shown: &Shown) -> Execution {
        let mut plan = shown.plan.clone();
        self.options
            .scenario
            .iter()
            .for_each(|scenario| plan.values.clone_from(&scenario.values));
        Execution {
            program: self.input.program,
            input: self.input.hash(),
            plan,
            switches: shown.run.records.switches.to_vec(),
            schedule_hash: shown.hash,
            meeting: shown.meeting,
        }
    }

    pub(super) fn token(&self, e: &Execution) -> String {
        Token::new(self.input.program, self.input.hash(), &e.plan, e.schedule_hash).encode()
    }

    /// The finding of a cycle of waiting: the deadlock it ended in, or the suspicion.
    pub(super) fn cycle(&self, names: &mut Names<'_>, cycle: &WaitingCycle, case: &CycleCase) -> Found {
        let Some(shown) = &case.shown else {
            return (cycle.suspected(names, case), None);
        };
        let outcome = deadheat_confirm::Outcome::of(&shown.run);
        let harm = outcome.as_harm().unwrap_or(Harm {
            kind: HarmKind::Deadlock,
            detail: String::new(),
        });
        let end = BadRun {
            outcome,
            harm,
            shown: shown.clone(),
            met: false,
        };
        let finding = Finding {
            kind: FindingKind::Deadlock,
            tries: case.tries,
            hits: case.hits,
            fingerprint: cycle.fingerprint.clone(),
            ..bad_end::finding(names, &end)
        };
        (finding, Some(self.execution(shown)))
    }

    /// Gives labels and replay tokens, and stores everything.
    fn keep(&self, judged: &Judged, found: &mut [Found]) -> Result<(), StoreError> {
        let (program, input) = (self.input.program, self.input.hash());
        let mut number = 0;
        for (finding, execution) in found.iter_mut() {
            number += 1;
            finding.id = format!("F{number}");
            finding.replay = execution.as_ref().map(|e| self.token(e));
        }
        self.store.together(|| {
            self.store.save_used_input(self.input, self.stage.asked_variables())?;
            for candidate in &judged.candidates {
                self.store.save_suspicion(candidate, program, input)?;
            }
            for cycle in &judged.cycles {
                self.store.save_cycle(cycle, program, input)?;
            }
            // What is shown has the first labels.
            let (shown, mut suspected): (Vec<&mut Found>, Vec<&mut Found>) =
                found.iter_mut().partition(|(f, _)| f.verdict > Verdict::Suspected);
            // The statements that a verification tries in vain are not suspected in the new build.
            suspected.retain(|_| self.options.first_schedule.is_none());
            for (finding, execution) in shown.into_iter().chain(suspected) {
                self.store.identify(finding)?;
                self.store.save(finding, program, input, execution.as_ref())?;
            }
            Ok(())
        })
    }

    /// What was found now, with what the store knows of the same program and input. A stored verdict
    /// that is stronger stands.
    fn joined(&self, found: Vec<Found>) -> Vec<Finding> {
        let mut all: Vec<Finding> = found.into_iter().map(|(f, _)| f).collect();
        if let Extent::Confirm(labels) = &self.options.extent
            && !labels.is_empty()
        {
            return all;
        }
        let stored = self.store.findings(self.input.program, self.input.hash());
        let (mut stored, mut unasked) = (stored.unwrap_or_default(), 0);
        stored.retain_mut(|known| {
            let asked = !self.options.oracle.is_empty() || self.stage.harness.is_some() || !harms_by_oracle(known);
            unasked += usize::from(!asked);
            asked || without_oracle(known)
        });
        if unasked > 0 {
            self.note(Notice::StoredOracleFindings(unasked));
        }
        // A hunt that was stopped while it minimised a failure has blamed other statements for it, or none.
        let failure = |f: &Finding| {
            let is_order = matches!(f.kind, FindingKind::OrderViolation | FindingKind::AtomicityViolation);
            Some((f.origin.as_ref().filter(|_| is_order)?.failure.clone()?, f.verdict))
        };
        let failures: Vec<_> = all.iter().filter(|f| f.story.is_some()).filter_map(failure).collect();
        for known in stored {
            match all.iter_mut().find(|f| f.fingerprint == known.fingerprint) {
                Some(now) if known.verdict > now.verdict => {
                    let most = std::cmp::max_by_key(&*now, &known, |f| f.tries).clone();
                    *now = Finding {
                        tries: most.tries,
                        hits: most.hits,
                        directed_tries: most.directed_tries,
                        directed_hits: most.directed_hits,
                        ..known
                    };
                }
                Some(_) => {}
                None if self.suppresses(&known) => {}
                None if failure(&known).is_some_and(|earlier| failures.contains(&earlier)) => {}
                None => all.push(known),
            }
        }
        all.retain(|finding| !self.suppressed.borrow_mut().explains(finding));
        bad_end::leave_out_laid(&mut all, |f| f);
        all
    }

    fn program(&self) -> document::Program {
        let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        document::Program {
            file: lossy(&self.input.file),
            args: self.input.args.iter().map(|a| lossy(a)).collect(),
            hash: format!("{:016x}", self.input.program),
        }
    }
}

/// Whether a finding is harmful by the word of an oracle alone.
fn harms_by_oracle(finding: &Finding) -> bool {
    finding.harm.as_ref().is_some_and(|h| h.kind == HarmKind::Check)
}

/// Makes of such a finding what it is without the oracle: a race is real; of others nothing is left.
fn without_oracle(finding: &mut Finding) -> bool {
    finding.verdict = Verdict::Real;
    finding.harm = None;
    finding.orders.clear();
    finding.story = None;
    finding.kind == FindingKind::DataRace
}

/// Whether a bad end is a deadlock that was shown already.
fn shown_cycle(end: &Finding, cycles: &[WaitingCycle], rings: &[CycleCase]) -> bool {
    let mut shown = cycles.iter().zip(rings).filter(|(_, case)| case.shown.is_some());
    let stuck = matches!(end.kind, FindingKind::Deadlock | FindingKind::LostWakeup);
    stuck && shown.any(|(cycle, _)| cycle.is(end))
}
