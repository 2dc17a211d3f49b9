//! One hunt's access to the store: reads the results of earlier hunts of the same program and input, and saves new ones.

use crate::findings::describe::Names;
use crate::findings::identity;
use crate::options::{HuntError, Options};
use crate::predict::candidate::Candidate;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::program::input::Input;
use crate::program::site_index::SiteIndex;
use crate::store::token::Token;
use crate::store::{Execution, Store, StoreError, Stored, Tried};
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::{Case, Proof, Stage};
use deadheat_model::{ObjectKind, Verdict};
use deadheat_report::Finding;
use deadheat_report::cause::{self, Sources};
use deadheat_wire::plan::Plan;

/// A finding, and the execution that shows it.
pub(super) type FindingWithRun = (Finding, Option<Execution>);

/// The store, with the input and the options under which one hunt reads and writes it.
#[derive(Clone, Copy)]
pub(super) struct HuntStore<'a> {
    pub store: &'a Store,
    pub input: &'a Input,
    pub options: &'a Options,
}

/// Checks that each label, the id by which the user refers to a candidate, names a stored candidate of this program and input.
pub(super) fn check_candidate_labels(store: &Store, input: &Input, labels: &[String]) -> Result<(), HuntError> {
    for label in labels {
        let owners = store.owners(label)?;
        if owners.iter().any(|owner| input.is_like(owner)) {
            continue;
        }
        return Err(HuntError::Label(match owners.first() {
            Some(owner) => format!(
                "{label} does not belong to this program and input, but to {}",
                owner.told()
            ),
            None => format!("there is no candidate {label} in this store; `deadheat report --suspected` lists them"),
        }));
    }
    Ok(())
}

impl HuntStore<'_> {
    /// The findings that earlier hunts have stored.
    pub fn stored_findings(&self) -> Vec<Finding> {
        let stored = self.store.findings(self.input.program, self.input.hash());
        stored.unwrap_or_default()
    }

    /// The stored race candidates and lock cycles. Each is judged from scratch, so it may come from an input whose files have changed
    /// since: the program may have written them.
    pub fn stored_candidates(&self) -> Vec<Stored> {
        let earlier = self.store.inputs().unwrap_or_default();
        let alike = earlier.iter().filter(|earlier| self.input.is_like(earlier));
        let of = |input: &Input| self.store.suspicions(input.program, input.hash()).unwrap_or_default();
        let mut all = [self.input].into_iter().chain(alike).map(of);
        all.find(|stored| !stored.is_empty()).unwrap_or_default()
    }

    /// Returns those of the stored race candidates and lock cycles whose id is in `labels`, or all of them if `labels` is empty.
    pub fn candidates_with_labels(
        &self,
        stored: Vec<Stored>,
        labels: &[String],
        sites: &SiteIndex,
    ) -> (Vec<Candidate>, Vec<WaitingCycle>) {
        let of_label = |label: &String| self.store.fingerprint(label).ok().flatten();
        let wanted = Vec::from_iter(labels.iter().filter_map(of_label));
        let is_named = |own: &str| labels.is_empty() || wanted.iter().any(|named| cause::same_family(named, own));
        let (mut candidates, mut cycles) = (Vec::new(), Vec::new());
        for suspicion in stored {
            match suspicion {
                Stored::Pair(pair) => candidates.extend(pair.candidate(sites)),
                Stored::Cycle(cycle) => cycles.push(cycle.candidate(&mut Names::new(sites))),
            }
        }
        candidates.retain(|candidate| is_named(&candidate.fingerprint()));
        cycles.retain(|cycle| is_named(&cycle.fingerprint));
        (candidates, cycles)
    }

    /// The stored counts of attempts to prove a candidate. Ignored if this hunt checks the program's output; earlier ones may not have.
    fn stored_attempts(&self, fingerprint: &str) -> Option<Tried> {
        let may_reuse = self.options.reuse && self.options.oracle.is_empty();
        let tried = may_reuse.then(|| self.store.tried(fingerprint, self.input.program, self.input.hash()));
        tried?.ok().flatten().filter(|tried| tried.tries > 0)
    }

    /// Creates the confirmation state of a lock cycle from its stored attempts. The cycle counts as resolved after `max_tries` attempts.
    pub fn restore_cycle_case(&self, cycle: &WaitingCycle, max_tries: u32) -> CycleCase {
        let mut case = CycleCase::new(cycle.places.clone());
        case.has_library_lock = cycle.links.iter().any(|link| link.wants.kind == ObjectKind::LockWord);
        // Without its run, a cycle that was proven would be listed as suspected beside the stored finding.
        let is_proven = |tried: &Tried| (tried.settled || tried.is_done(max_tries)) && tried.hits > 0;
        if let Some(tried) = self
            .stored_attempts(&cycle.fingerprint)
            .filter(|tried| !is_proven(tried))
        {
            (case.tries, case.hits) = (tried.tries, tried.hits);
            case.settled = tried.is_done(max_tries).then_some(Settled::Tried);
        }
        case
    }

    /// Copies a race candidate's stored attempts into its new confirmation state, `case`. It is resolved after `max_tries` attempts.
    pub fn restore_race_attempts(&self, case: &mut Case, candidate: &Candidate, max_tries: u32) {
        let fingerprint = candidate.fingerprint();
        let Some(tried) = self.stored_attempts(&fingerprint) else {
            return;
        };
        // A hunt that was killed may have stored the tries without the finding.
        let has_finding = || {
            let known = self.store.finding(&fingerprint, self.input.program, self.input.hash());
            known
                .ok()
                .flatten()
                .is_some_and(|known| known.verdict > Verdict::Suspected)
        };
        // The store does not say why the tries of an unordered race failed.
        let is_done = tried.is_done(max_tries);
        if tried.hits == 0 && !candidate.precise || (tried.settled || is_done) && has_finding() {
            (case.tries, case.met, case.hits, case.reached) = (tried.tries, tried.met, tried.hits, tried.hits > 0);
            case.settled = is_done.then_some(Settled::Tried);
        }
    }

    /// The stored form of a proof's run, from which it can be replayed.
    pub fn execution_of_proof(&self, proof: &Proof) -> Execution {
        let mut plan = proof.plan.clone();
        if let Some(scenario) = &self.options.scenario {
            plan.values.clone_from(scenario);
        }
        Execution {
            program: self.input.program,
            input: self.input.hash(),
            plan,
            switches: proof.run.records.switches.to_vec(),
            schedule_hash: proof.schedule_hash(),
            meeting: proof.meeting,
        }
    }

    /// The replay token of the run with this plan and schedule hash.
    pub fn replay_token(&self, plan: &Plan, hash: u64) -> String {
        Token::new(self.input.program, self.input.hash(), plan, hash).encode()
    }

    /// Sets each finding's origin (the source location and key by which it is grouped) and its replay token.
    pub fn set_origin_and_replay_token(&self, entries: &mut [FindingWithRun]) {
        let (command, mut sources) = (identity::command(self.input), Sources::default());
        for (finding, execution) in entries {
            identity::locate(finding, &command, &mut sources);
            finding.replay =
                (execution.as_ref()).map(|execution| self.replay_token(&execution.plan, execution.schedule_hash));
        }
    }

    /// Stores the candidates' attempt counts, and these findings, whose origins must be set. The findings get their ids in this order.
    pub fn save_results<'e>(
        &self,
        stage: &Stage,
        tried: &[(&str, Tried)],
        entries: impl IntoIterator<Item = &'e mut FindingWithRun>,
    ) -> Result<(), StoreError> {
        let (store, program, input) = (self.store, self.input.program, self.input.hash());
        let mut entries = entries.into_iter().peekable();
        if entries.peek().is_some() {
            store.save_used_input(self.input, stage.asked_variables())?;
        }
        for (fingerprint, tried) in tried {
            store.save_tried(fingerprint, program, input, tried)?;
        }
        for (finding, execution) in entries {
            store.identify(finding)?;
            store.save(finding, program, input, execution.as_ref())?;
        }
        Ok(())
    }
}
