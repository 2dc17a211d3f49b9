//! The candidates of a hunt in the groups that share their directed runs, and those runs.

use super::races::Races;
use super::subject::Subject;
use super::suspects::Suspects;
use crate::findings::describe::Names;
use crate::options::Extent;
use crate::predict::candidate::Candidate;
use crate::predict::cause::{self, Order};
use crate::predict::phase_one::PhaseOne;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::prove::allocation;
use crate::search::watched::watched;
use crate::store::StoreError;
use deadheat_confirm::candidate::{Rules, Settled};
use deadheat_confirm::deadlock::CycleCase;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::{Account, Case, RunError};
use deadheat_model::{SiteId, Verdict};
use deadheat_planner::{Allowance, Batch, Item, Observation, OpenGroup, RunEnd};
use deadheat_report::notice::Limit;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Instant;

/// The ranked candidates with their cases.
#[derive(Default)]
pub(super) struct Trials {
    /// This input's own first, then those that are shared with earlier inputs.
    pub candidates: Vec<Candidate>,
    /// One for each candidate.
    pub cases: Vec<Case>,
    /// The number of this input's own candidates.
    pub own: usize,
    pub cycles: Vec<WaitingCycle>,
    /// One for each cycle.
    pub rings: Vec<CycleCase>,
    /// The warnings of the static stage.
    pub suspects: Suspects,
    /// Which candidates get tries, and when.
    pub order: Order,
    /// The statements of those.
    pub suspicious: Arc<[SiteId]>,
    /// The revisions of detection's candidates and cycles when they were ranked, whether it has the hand-offs and the warnings,
    /// and whether runs were very long.
    revision: (u32, u32, bool, bool, bool),
    /// See [`OpenGroup::is_urgent`]; one for each candidate.
    urgent: Vec<bool>,
    /// The different causes that the candidates have.
    pub causes: usize,
    /// See [`HandedOn::left_out`](crate::predict::earlier::HandedOn::left_out).
    pub left_out: Vec<String>,
}

/// Cases that share their directed runs, by index.
#[derive(Clone, Debug)]
pub(super) enum Group {
    Cycle(usize),
    Races(Vec<usize>),
    Warnings(Vec<usize>),
}

/// The cases of a group while a worker has them.
enum Taken {
    Cycle(Box<CycleCase>),
    Pairs(Vec<Case>),
}

/// The groups of an order that have cases left to try. A case that has met while it was tried with others is tried alone.
fn open(order: &Order, cases: &[Case]) -> Vec<Vec<usize>> {
    let is_open = |index: &&usize| cases[**index].settled.is_none();
    let has_met = |index: &&usize| cases[**index].hits > 0;
    let alone = order
        .alone
        .iter()
        .chain(order.together.iter().flatten().filter(has_met));
    let together = |group: &Vec<usize>| {
        group
            .iter()
            .filter(is_open)
            .filter(|index| !has_met(index))
            .copied()
            .collect()
    };
    let groups = alone
        .filter(is_open)
        .map(|index| vec![*index])
        .chain(order.together.iter().map(together));
    groups.filter(|group: &Vec<usize>| !group.is_empty()).collect()
}

impl Trials {
    /// The groups that need directed runs, most promising first.
    pub fn open_groups(&self) -> Vec<Group> {
        let cycles = (0..self.rings.len()).filter(|index| self.rings[*index].settled.is_none());
        let races = open(&self.order, &self.cases).into_iter().map(Group::Races);
        let warnings = open(&self.suspects.order, &self.suspects.cases)
            .into_iter()
            .map(Group::Warnings);
        cycles.map(Group::Cycle).chain(races).chain(warnings).collect()
    }

    /// For each case, whether it [leads](OpenGroup::is_leading).
    pub fn leading(&self) -> Vec<bool> {
        let mut leading = Vec::from_iter(self.cases.iter().map(|case| case.harm.is_some()));
        let all = self.order.alone.iter().chain(self.order.together.iter().flatten());
        let mut objects = HashSet::new();
        for &index in all.filter(|index| self.cases[**index].shown.is_some()) {
            leading[index] |= objects.insert(self.order.objects[index]);
        }
        leading
    }

    /// The [open groups](Trials::open_groups) as the planner sees them.
    pub fn describe_open(&self) -> Vec<OpenGroup> {
        let of = |cases: &[Case], members: &[usize]| {
            let is_proven = members.iter().all(|index| cases[*index].shown.is_some());
            OpenGroup {
                tries: members.iter().map(|index| cases[*index].tries).min().unwrap_or(0),
                is_proven,
                is_leading: is_proven,
                is_urgent: true,
                ..OpenGroup::default()
            }
        };
        let leading = self.leading();
        let describe = |group: &Group| match group {
            Group::Cycle(index) => OpenGroup {
                tries: self.rings[*index].tries,
                is_urgent: true,
                ..OpenGroup::default()
            },
            Group::Races(members) => OpenGroup {
                is_urgent: members.iter().any(|index| self.urgent[*index]),
                is_shared: members[0] >= self.own,
                is_unordered: members.iter().any(|index| self.candidates[*index].precise),
                is_leading: leading[members[0]],
                ..of(&self.cases, members)
            },
            Group::Warnings(members) => of(&self.suspects.cases, members),
        };
        self.open_groups().iter().map(describe).collect()
    }

    /// Tells the unproven pairs that pass the test which proven race they [may follow from](Case::may_follow). One on their object is preferred.
    fn link_to_proven(&mut self, test: impl Fn(&Candidate) -> bool) {
        let proven = Vec::from_iter((0..self.cases.len()).filter(|index| self.cases[*index].met > 0));
        let objects = &self.order.objects;
        for index in (0..self.cases.len()).filter(|index| test(&self.candidates[*index])) {
            let other = proven.iter().min_by_key(|other| objects[**other] != objects[index]);
            self.cases[index].may_follow = other.map(|other| self.cases[*other].targets.clone());
        }
    }

    /// Settles the proven races that another test has explained. They get no further tries and no short trace.
    fn settle_known(&mut self, subject: &Subject<'_>) {
        for (candidate, case) in self.candidates.iter().zip(&mut self.cases) {
            if case.shown.is_some() && case.harm.is_none() && subject.is_known(candidate) {
                case.settled = Some(Settled::Proven);
            }
        }
    }

    fn take(&self, group: &Group) -> Taken {
        let of = |cases: &[Case], members: &[usize]| {
            Taken::Pairs(members.iter().map(|index| cases[*index].clone()).collect())
        };
        match group {
            Group::Cycle(index) => Taken::Cycle(self.rings[*index].clone().into()),
            Group::Races(members) => of(&self.cases, members),
            Group::Warnings(members) => of(&self.suspects.cases, members),
        }
    }

    fn put_back(&mut self, group: &Group, taken: Taken) {
        let put = |cases: &mut [Case], members: &[usize], taken: Vec<Case>| {
            members.iter().zip(taken).for_each(|(index, case)| cases[*index] = case)
        };
        match (group, taken) {
            (Group::Cycle(index), Taken::Cycle(case)) => self.rings[*index] = *case,
            (Group::Races(members), Taken::Pairs(taken)) => put(&mut self.cases, members, taken),
            (Group::Warnings(members), Taken::Pairs(taken)) => put(&mut self.suspects.cases, members, taken),
            _ => {}
        }
    }
}

impl Taken {
    fn has_proof(&self) -> bool {
        match self {
            Taken::Cycle(case) => case.shown.is_some(),
            Taken::Pairs(cases) => cases.iter().any(|case| case.shown.is_some()),
        }
    }

    /// Makes directed runs until the cases have had `until` tries.
    fn advance(&mut self, judge: Judge<'_>, until: u32, stop: &dyn Fn() -> bool) -> Result<(), RunError> {
        // The limit may have fallen since the last round.
        let resolved = |tries: u32| (tries >= judge.rules.tries).then_some(Settled::Tried);
        match self {
            Taken::Cycle(case) => {
                judge.advance_cycle(case, until, stop)?;
                case.settled = case.settled.or(resolved(case.tries));
            }
            Taken::Pairs(cases) => {
                match cases.as_mut_slice() {
                    [case] => judge.advance(case, until, stop)?,
                    several => judge.advance_together(&mut several.iter_mut().collect::<Vec<_>>(), until, stop)?,
                }
                cases
                    .iter_mut()
                    .for_each(|case| case.settled = case.settled.or(resolved(case.tries)));
            }
        }
        Ok(())
    }
}

impl Races {
    /// Replaces the ranking if the candidates have changed, and returns whether they have. It has the hand-offs if there is an allowance for them.
    pub(super) fn rank(
        &mut self,
        subject: &Subject<'_>,
        phase: &mut PhaseOne,
        hand_offs: Option<Allowance>,
        has_warnings: bool,
        proven: Allowance,
    ) -> bool {
        let revision = (
            phase.candidates.revision(),
            phase.cycle_revision,
            hand_offs.is_some(),
            has_warnings,
            proven.is_least(),
        );
        if self.trials.revision == revision {
            return false;
        }
        let suspects = self
            .trials
            .revision
            .3
            .then(|| std::mem::take(&mut self.trials.suspects));
        self.set_aside();
        let mut left_out = Vec::new();
        let (mut candidates, mut cycles) = match &subject.options.extent {
            Extent::Confirm(labels) => subject.stored_candidates(labels, phase),
            _ => predicted(subject, phase, hand_offs.is_some(), &mut left_out),
        };
        subject.suppress(&mut candidates, &mut cycles, phase);
        let earlier = &subject.options.earlier;
        candidates.sort_by_cached_key(|c| earlier.has(c));
        let own = candidates.partition_point(|c| !earlier.has(c));
        let mut order = cause::order(&candidates[..own], &phase.sites);
        let causes = order.different;
        if subject.options.runs.is_some() {
            // Exactly so many tries for each: none is shared.
            order.alone.extend(order.together.drain(..).flatten());
        }
        order.add_shared(&candidates[own..], &phase.sites);
        let runs = candidates.iter().filter(|c| c.is_ordered).count() * subject.rules.tries as usize;
        if !hand_offs.is_some_and(|allowance| allowance.affords(runs)) {
            allocation::leave_out_hand_offs(&mut order, &candidates);
        }
        let mut tried: Vec<usize> = order
            .alone
            .iter()
            .chain(order.together.iter().flatten())
            .copied()
            .collect();
        tried.sort_unstable();
        let had_proof_tries = |c: &Candidate| self.has_tried_library_pairs && subject.library_may_order(c);
        // An attempt that fails is no proof. Where two runs for each candidate would cost more than a suite's price, the share pays.
        let are_tries_free = subject.share.is_none() || !proven.is_least();
        let is_first = |c: &Candidate| self.first.contains(&c.fingerprint()) && !had_proof_tries(c);
        let is_urgent = |c: &Candidate| c.precise || are_tries_free && is_first(c);
        let mut trials = Trials {
            cases: candidates.iter().map(|c| self.case(subject, c, phase)).collect(),
            rings: cycles
                .iter()
                .map(|c| {
                    self.kept_cycles
                        .get(&c.fingerprint)
                        .cloned()
                        .unwrap_or_else(|| subject.cycle_case(c))
                })
                .collect(),
            suspects: suspects
                .or_else(|| has_warnings.then(|| subject.suspects(&candidates, phase)))
                .unwrap_or_default(),
            suspicious: watched(tried.iter().map(|index| &candidates[*index].targets))
                .first
                .into(),
            revision,
            urgent: candidates.iter().map(is_urgent).collect(),
            causes,
            left_out,
            candidates,
            own,
            cycles,
            order,
        };
        trials.settle_known(subject);
        let explained = if subject.explains(proven) {
            proven.races_per_object()
        } else {
            0
        };
        allocation::limit_failure_search(&trials.order, &mut trials.cases, explained);
        for case in trials.cases.iter_mut().chain(&mut trials.suspects.cases) {
            case.suspicious = trials.suspicious.clone();
        }
        subject.progress.known(&trials.cases);
        self.trials = trials;
        true
    }

    /// Keeps the cases for the next ranking. A proof that was made since the last one stands.
    fn set_aside(&mut self) {
        let trials = std::mem::take(&mut self.trials);
        for (candidate, case) in trials
            .candidates
            .iter()
            .zip(trials.cases)
            .filter(|(_, case)| case.tries > 0)
        {
            let print = candidate.fingerprint();
            let is_outdated = |(kept, precise): &(Case, bool)| kept.shown.is_none() && *precise <= candidate.precise;
            if case.shown.is_some() || self.kept.get(&print).is_none_or(is_outdated) {
                self.kept.insert(print, (case, candidate.precise));
            }
        }
        let fingerprints = trials.cycles.into_iter().map(|cycle| cycle.fingerprint);
        self.kept_cycles.extend(fingerprints.zip(trials.rings));
    }

    /// Makes the directed runs of a batch, and stores what they showed. Returns their costs, unless the hunt must stop.
    pub(super) fn direct(&mut self, subject: &Subject<'_>, phase: &PhaseOne, batch: &Batch) -> Vec<Observation> {
        let (trials, judge, stop) = (&mut self.trials, subject.judge(), subject.stopper());
        trials.link_to_proven(|candidate| phase.sites.unordered_proves() && subject.library_may_order(candidate));
        let open = trials.open_groups();
        let is_known = |index: &usize| subject.is_known(&trials.candidates[*index]);
        let job = |item: &Item| match *item {
            Item::Try {
                group,
                until,
                mut tries,
            } => {
                let group = open.get(group)?;
                // Another test has looked for the failures of these races, so their proof is all that is needed.
                if matches!(group, Group::Races(members) if members.iter().all(is_known)) {
                    (tries.if_proven, tries.both_orders) = (0, false);
                }
                Some((group, until, tries))
            }
            _ => None,
        };
        let jobs = batch.items.iter().filter_map(job).collect();
        let done = judge
            .executor
            .map(subject.options.jobs, jobs, &stop, |(group, until, tries)| {
                let rules = &Rules {
                    tries: tries.max,
                    tries_if_proven: tries.if_proven,
                    both_orders: tries.both_orders,
                    ..judge.rules.clone()
                };
                let (mut taken, account) = (trials.take(group), Account::with_limit(batch.limit));
                let (executor, begun) = (judge.executor.charging(&account), Instant::now());
                let result = taken.advance(
                    Judge {
                        executor,
                        rules,
                        ..judge
                    },
                    until,
                    &stop,
                );
                (group, taken, result, account.spent(), begun.elapsed())
            });
        let mut results = Vec::new();
        for (group, taken, result, cost, time) in done {
            let has_proof = batch.is_proof && taken.has_proof();
            if batch.is_proof && !has_proof {
                self.failed_tries += time;
            }
            trials.put_back(group, taken);
            let mut observation = Observation {
                cost: if has_proof { 0 } else { cost },
                ..Observation::default()
            };
            match result {
                Err(RunError::Cut(_)) => observation.run.end = RunEnd::Cut,
                result => subject.or_note(result),
            }
            subject.or_note(subject.save_group(group, trials, phase));
            results.extend((!stop()).then_some(observation));
        }
        trials.settle_known(subject);
        subject.progress.known(&trials.cases);
        results
    }
}

/// Detection's candidates and cycles, without those that earlier inputs have settled for good.
fn predicted(
    subject: &Subject<'_>,
    phase: &mut PhaseOne,
    with_hand_offs: bool,
    of_others: &mut Vec<String>,
) -> (Vec<Candidate>, Vec<WaitingCycle>) {
    let (mut cycles, left_out) = phase.cycles.clone().in_order(&mut Names::new(&phase.sites));
    if left_out > 0 && with_hand_offs {
        phase.limits.say(Limit::DeadlocksNotTried(left_out));
    }
    let earlier = &subject.options.earlier;
    let mut candidates: Vec<Candidate> = phase
        .candidates
        .iter()
        .filter(|c| with_hand_offs || !c.is_ordered)
        // The search of scenarios looks for further races itself.
        .filter(|c| c.precise || !subject.options.has_lead())
        .cloned()
        .collect();
    candidates.sort_by_key(|c| (!c.precise, c.is_ordered));
    let others = candidates.extract_if(.., |c| earlier.verdict(c) == Verdict::Harmful);
    *of_others = others.map(|c| c.fingerprint()).collect();
    cycles.retain(|c| !earlier.shown.contains_key(&c.fingerprint));
    (candidates, cycles)
}

impl Subject<'_> {
    fn save_group(&self, group: &Group, trials: &Trials, phase: &PhaseOne) -> Result<(), StoreError> {
        let (tried, shown) = match group {
            Group::Cycle(index) => return self.save_cycle_round(&trials.cycles[*index], &trials.rings[*index], phase),
            Group::Races(members) => {
                let tried: Vec<_> = members
                    .iter()
                    .map(|index| (&trials.candidates[*index], &trials.cases[*index]))
                    .collect();
                let shown = self.shown_races(tried.iter().copied(), phase);
                (tried, shown)
            }
            Group::Warnings(members) => {
                let proven = |index: &usize| super::suspects::shown_as(&trials.suspects.cases[*index], &phase.sites);
                let proven: Vec<_> = members.iter().filter_map(proven).collect();
                (
                    Vec::new(),
                    self.shown_races(proven.iter().map(|(candidate, case)| (candidate, case)), phase),
                )
            }
        };
        self.found(shown.iter().map(|(finding, _)| finding));
        self.save_round(&tried, shown)
    }
}
