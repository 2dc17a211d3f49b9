//! What earlier hunts left in the store: suspicions to confirm, and how far each was tried.

use crate::options::HuntError;
use super::results::Found;
use super::subject::Subject;
use crate::findings::describe::Names;
use crate::findings::identity;
use crate::predict::candidate::Candidate;
use crate::predict::phase_one::PhaseOne;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::program::input::Input;
use crate::store::{Store, StoreError, Stored, Tried};
use deadheat_confirm::Case;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::deadlock::CycleCase;
use deadheat_model::Verdict;
use deadheat_report::Notice;
use deadheat_report::cause::{self, Sources};
use std::sync::Arc;

/// Whether every label names a suspicion of this program and input.
pub(super) fn known(store: &Store, input: &Input, labels: &[String]) -> Result<(), HuntError> {
    for label in labels {
        let owners = store.owners(label)?;
        if owners.iter().any(|owner| input.is_like(owner)) {
            continue;
        }
        return Err(HuntError::Label(match owners.first() {
            Some(owner) => format!("{label} does not belong to this program and input, but to {}", owner.told()),
            None => format!("there is no candidate {label} in this store; `deadheat report --suspected` lists them"),
        }));
    }
    Ok(())
}

/// The tries of this case look only for a meeting of the two threads, and not for the lack of an order.
pub(super) fn aim_at_meeting(case: &mut Case, candidate: &Candidate) {
    let starts = [&candidate.pair.first, &candidate.pair.second].map(|witness| witness.access.bytes.start);
    (case.targets.unordered, case.address) = (false, starts.into_iter().max());
}

impl Subject<'_> {
    /// The suspicions with these labels, or all, as candidates.
    pub(super) fn stored_candidates(
        &self,
        labels: &[String],
        phase: &mut PhaseOne,
    ) -> (Vec<Candidate>, Vec<WaitingCycle>) {
        // A verification tries only the statements of its finding, which are the warnings.
        if self.options.first_schedule.is_some() {
            phase.know(&self.baseline.run);
            return Default::default();
        }
        // A suspicion is judged anew, so it may be of files that have changed since: the program may have written them.
        let earlier = self.store.inputs().unwrap_or_default();
        let alike = earlier.iter().filter(|earlier| self.input.is_like(earlier));
        let of = |input: &Input| self.store.suspicions(input.program, input.hash()).unwrap_or_default();
        let stored = [self.input]
            .into_iter()
            .chain(alike)
            .map(of)
            .find(|all| !all.is_empty());
        let stored = stored.unwrap_or_default();
        if stored.is_empty() {
            self.note(Notice::NoStoredCandidates);
        }
        let (mut wanted, mut cycles) = (Vec::new(), Vec::new());
        let prints = labels
            .iter()
            .filter_map(|label| self.store.fingerprint(label).ok().flatten());
        let prints: Vec<String> = prints.collect();
        let named = |print: &str| labels.is_empty() || prints.iter().any(|named| cause::same_family(named, print));
        for suspicion in stored {
            let context = match &suspicion {
                Stored::Pair(pair) => &pair.context,
                Stored::Cycle(cycle) => &cycle.context,
            };
            Arc::make_mut(&mut phase.sites).extend(&context.modules);
            self.stage.know_modules(&context.modules);
            match suspicion {
                Stored::Pair(pair) => {
                    wanted.extend(pair.candidate(&phase.sites).filter(|c| named(&c.fingerprint())));
                }
                Stored::Cycle(cycle) => {
                    let cycle = cycle.candidate(&mut Names::new(&phase.sites));
                    cycles.extend(Some(cycle).filter(|c| named(&c.fingerprint)));
                }
            }
        }
        wanted.sort_by(|a, b| (!a.precise, &a.first, &a.second).cmp(&(!b.precise, &b.first, &b.second)));
        (wanted, cycles)
    }

    /// Whether the store has the finding of a candidate that was shown: a hunt that was killed may have left it out.
    fn stored_as_real(&self, fingerprint: &str) -> bool {
        let known = self.store.finding(fingerprint, self.input.program, self.input.hash());
        known.ok().flatten().is_some_and(|f| f.verdict > Verdict::Suspected)
    }

    /// The case of a cycle, going on from what the store knows of it.
    pub(super) fn cycle_case(&self, cycle: &WaitingCycle) -> CycleCase {
        let mut case = CycleCase::new(cycle.places.clone());
        case.has_library_lock = cycle.links.iter().any(|link| link.wants.kind == deadheat_model::ObjectKind::LockWord);
        let known = self
            .store
            .tried(&cycle.fingerprint, self.input.program, self.input.hash());
        if let Some(t) = known
            .ok()
            .flatten()
            .filter(|t| t.tries > 0 && self.options.reuse && self.options.oracle.is_empty())
        {
            let done = t.is_done(self.rules.tries);
            // Without its run, a cycle that was proven would be listed as suspected beside the stored finding.
            if (t.settled || done) && t.hits > 0 {
                return case;
            }
            (case.tries, case.hits) = (t.tries, t.hits);
            if done {
                case.settled = Some(Settled::Tried);
            }
        }
        case
    }

    /// The case of a candidate, going on from what the store knows of it.
    pub(super) fn stored_case(&self, candidate: &Candidate, phase: &PhaseOne) -> Case {
        let print = candidate.fingerprint();
        let mut case = Case::new(candidate.targets.clone());
        case.run_steps = self.baseline.run.records.counts().steps;
        // Beside a prebuilt library the lack of an order rarely shows, and looking for it takes a trap at each entry.
        case.targets.unordered = phase.sites.unordered_proves() && (candidate.precise || self.baseline.entered_libraries().next().is_none());
        if !case.targets.unordered {
            aim_at_meeting(&mut case, candidate);
        } else if candidate.precise {
            // That schedule shows the pair as unordered, which proves it if the runtime can follow all code.
            case.seen = candidate.context.schedule.clone();
        }
        let known = self
            .store
            .tried(&print, self.input.program, self.input.hash())
            .ok()
            .flatten();
        // What was settled may be so without the oracle.
        if let Some(t) = known.filter(|t| t.tries > 0 && self.options.reuse && self.options.oracle.is_empty()) {
            let done = t.is_done(self.rules.tries);
            // The store does not say why the tries of an unordered race failed.
            if (t.hits > 0 || candidate.precise) && !((t.settled || done) && self.stored_as_real(&print)) {
                return case;
            }
            (case.tries, case.met, case.hits) = (t.tries, t.met, t.hits);
            case.reached = t.hits > 0;
            if done {
                case.settled = Some(Settled::Tried);
            }
        }
        case
    }

    /// Keeps how far each candidate was tried, and what was shown meanwhile: whoever ends this process, it is not lost.
    pub(super) fn save_round(&self, tried: &[(&Candidate, &Case)], shown: Vec<Found>) -> Result<(), StoreError> {
        self.store.together(|| {
            for (candidate, case) in tried.iter().filter(|(_, case)| case.tries > 0) {
                let tried = Tried {
                    tries: case.tries,
                    met: case.met,
                    hits: case.hits,
                    settled: case.settled.is_some(),
                    allowed: self.rules.tries,
                };
                self.store
                    .save_tried(&candidate.fingerprint(), self.input.program, self.input.hash(), &tried)?;
            }
            self.save_shown(shown)
        })
    }

    /// Keeps findings as they are now; within a transaction.
    pub(super) fn save_shown(&self, shown: Vec<Found>) -> Result<(), StoreError> {
        if !shown.is_empty() {
            self.store.save_used_input(self.input, self.stage.asked_variables())?;
        }
        let (command, mut sources) = (identity::command(self.input), Sources::default());
        for (mut finding, execution) in shown {
            identity::locate(&mut finding, &command, &mut sources);
            finding.replay = execution.as_ref().map(|e| self.token(e));
            self.store.identify(&mut finding)?;
            self.store
                .save(&finding, self.input.program, self.input.hash(), execution.as_ref())?;
        }
        Ok(())
    }

    /// Findings of the candidates that are shown.
    pub(super) fn shown_races<'c>(&self, cases: impl Iterator<Item = (&'c Candidate, &'c Case)>, phase: &PhaseOne) -> Vec<Found> {
        let mut names = Names::new(&phase.sites);
        let found = |(candidate, case): (_, &Case)| {
            let execution = self.execution(case.shown.as_ref()?);
            Some((names.race(candidate, case), Some(execution)))
        };
        cases.filter_map(found).collect()
    }

    /// Keeps how far a cycle was tried, and its deadlock if that happened.
    pub(super) fn save_cycle_round(&self, cycle: &WaitingCycle, case: &CycleCase, phase: &PhaseOne) -> Result<(), StoreError> {
        let tried = Tried {
            tries: case.tries,
            met: case.hits,
            hits: case.hits,
            settled: case.settled.is_some(),
            allowed: self.rules.tries,
        };
        let shown = Vec::from_iter(case.shown.as_ref().map(|_| self.cycle(&mut Names::new(&phase.sites), cycle, case)));
        self.found(shown.iter().map(|(finding, _)| finding));
        self.store.together(|| {
            self.store.save_tried(&cycle.fingerprint, self.input.program, self.input.hash(), &tried)?;
            self.save_shown(shown)
        })
    }
}
