//! The search for failures and races that need stale reads.
//!
//! Each run detects under a random schedule or one that tested an edge, and makes some or all loads stale that may be. What it shows
//! is then repeated with the fewest stale reads. The first runs use `tso`, so that a bug which x86-64 can show is found as that.

use crate::predict::candidate::{Candidate, Candidates};
use crate::predict::detection::{Detection, Examined, Passes};
use crate::predict::phase_one::PhaseOne;
use crate::prove::confirmation::in_parallel;
use crate::search::schedules::Schedule;
use deadheat_confirm::candidate::{BadRun, Settled, Shown, meetings};
use deadheat_confirm::ends::stalled::is_stalled_failure;
use deadheat_confirm::judge::Judge;
use deadheat_confirm::weak::choices;
use deadheat_confirm::{BadEnd, Case, Outcome, Run, RunError};
use deadheat_model::Evidence;
use deadheat_model::search::Reversals;
use deadheat_model::weak::MemoryModel;
use deadheat_schedule::Rng;
use deadheat_wire::plan::{Base, Mode, Plan, Policy, Search, Targets};
use deadheat_wire::weak::{Choices, Weak};
use std::collections::HashSet;
use std::ops::Range;

/// Runs between two looks at what they showed.
const BATCH: u32 = 8;
/// Under `c11`, this many batches use `tso` first.
const TSO_BATCHES: u32 = 2;
/// The search ends if no load could be stale in this many runs.
const BARREN_RUNS: u32 = 16;
/// The probabilities of a stale read, in 1/1024, which take turns. 0 stands for about [`FEW`] stale reads in a run.
const CHANCES: [u32; 5] = [512, 1024, 0, 512, 256];
const FEW: u64 = 8;
/// Under `c11`, every second run follows a [`Choices::Pattern`]. These are the shapes of common bugs, lowest bit first: a flag is seen
/// and its data missed; one of a sequence lock's data is seen; everything is missed; the data is missed after two hops.
const PATTERNS: [u8; 4] = [0b1010_1010, 0b1101_1101, 0b1111_1111, 0b0010_0100];
/// The first of those runs give each pattern the two orders in which threads run without preemption.
const UNPREEMPTED_RUNS: u32 = 8 * PATTERNS.len() as u32;
/// The probabilities of a switch, in 1/1024.
const SWITCHES: [u32; 3] = [100, 300, 500];
/// A run should not switch threads much more often than this.
const MAX_SWITCHES: u64 = 2000;
/// The most races that are proven, or tried to be.
const MAX_RACES: usize = 4;
/// Directed runs for a race that must be proven by a meeting of its accesses.
const MEETING_RUNS: u32 = 8;

/// What the search found.
#[derive(Debug, Default)]
pub struct WeakFindings {
    /// The runs that were made.
    pub runs: u32,
    /// Those that a limit stopped.
    pub inconclusive: u32,
    /// The stale reads and spurious failures in them.
    pub stale_reads: u64,
    /// Whether the search was stopped before its end.
    pub is_cut: bool,
    /// A failure.
    pub bad: Option<BadRun>,
    /// The races that stale reads left unordered. Those that are not proven have no `shown`.
    pub races: Vec<(Candidate, Case)>,
    /// How many of the first runs use `tso`, once that is decided.
    tso_runs: Option<u32>,
    /// The most choices that a run had.
    opportunities: u64,
}

/// One search.
pub struct WeakSearch<'a> {
    /// Makes the runs.
    pub judge: Judge<'a>,
    /// What detection has found without stale reads.
    pub phase: &'a PhaseOne,
    /// Schedules that pause a thread between two of its operations, where most bugs of this kind need a switch.
    pub edge_tests: &'a [Schedule],
    /// The weakest model to use.
    pub model: MemoryModel,
    /// The fingerprints of the races that need no proof.
    pub known: HashSet<String>,
    /// Whether a lack of happens-before proves a race.
    pub proves_races: bool,
}

impl WeakSearch<'_> {
    /// Goes on from what was `found` before, up to this many runs in all. It ends with the first failure.
    pub fn run(
        mut self,
        found: &mut WeakFindings,
        runs: u32,
        jobs: usize,
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), RunError> {
        let (mut examined, mut attempts) = (Examined::default(), 0);
        let tso_runs = *found.tso_runs.get_or_insert((TSO_BATCHES * BATCH).min(runs / 3));
        found.is_cut = false;
        for from in (found.runs..runs).step_by(BATCH as usize) {
            let opportunities = found.opportunities;
            let is_barren = opportunities == 0 && from >= BARREN_RUNS.max(tso_runs + BATCH);
            if is_barren || found.bad.is_some() {
                break;
            }
            let plan = |number: u32| match number.checked_sub(tso_runs) {
                None => (self.plan(number, true, opportunities), None),
                Some(later) => (self.plan(later, false, opportunities), None),
            };
            let mut batch: Vec<(Plan, Option<Detection>)> = (from..runs.min(from + BATCH)).map(plan).collect();
            in_parallel(batch.iter_mut().collect(), jobs, stop, &|(plan, result), _| {
                *result = Some(Detection::run(
                    self.judge.stage,
                    plan.clone(),
                    Passes::ReadsFrom,
                    &examined,
                )?);
                Ok(())
            })?;
            for detection in batch.into_iter().filter_map(|(_, detection)| detection) {
                let run = &detection.first;
                found.runs += 1;
                found.inconclusive += u32::from(Outcome::of(run).inconclusive() && !stop());
                found.stale_reads += choices(run).len() as u64;
                let had = run.records.weak.as_ref().map_or(0, |weak| weak.opportunities);
                found.opportunities = found.opportunities.max(had);
                if found.bad.is_none() {
                    found.bad = self.failure(&detection)?;
                }
                // A suspicion without stale reads says nothing about the same suspicion with them.
                if found.bad.is_some() || choices(run).is_empty() {
                    continue;
                }
                examined.add(&run.records);
                for candidate in self.new_races(&detection) {
                    let case = match attempts < MAX_RACES {
                        true => self.prove(&candidate, &detection)?,
                        false => Case::new(candidate.targets.clone()),
                    };
                    attempts += 1;
                    found.races.push((candidate, case));
                }
            }
            if stop() {
                found.is_cut = found.bad.is_none();
                break;
            }
        }
        if let Some(bad) = found.bad.as_mut().filter(|bad| !is_on_x86(&bad.shown.run)) {
            self.find_on_x86(bad, runs..2 * runs, found.opportunities, stop)?;
        }
        Ok(())
    }

    /// Replaces a failure by the same one under `tso`, if one of these runs has that.
    fn find_on_x86(
        &self,
        bad: &mut BadRun,
        numbers: Range<u32>,
        opportunities: u64,
        stop: &dyn Fn() -> bool,
    ) -> Result<(), RunError> {
        for number in numbers.take_while(|_| !stop()) {
            let plan = self.plan(number, true, opportunities);
            let detection = Detection::first_run(self.judge.stage, plan, true)?;
            if let Some(other) = self
                .failure(&detection)?
                .filter(|other| other.end().same_cause(&bad.end()))
            {
                *bad = other;
                break;
            }
        }
        Ok(())
    }

    fn plan(&self, number: u32, is_tso: bool, opportunities: u64) -> Plan {
        let seed = Rng::new(self.judge.rules.seed ^ u64::from(number) << 32 ^ u64::from(is_tso) << 31).bits();
        let steps = self
            .judge
            .baseline
            .run
            .records
            .ended
            .as_ref()
            .map_or(0, |ended| ended.steps);
        let most_switches = (1024 * MAX_SWITCHES / steps.max(1)).clamp(1, 1024) as u32;
        let switch = SWITCHES[number as usize % SWITCHES.len()].min(most_switches);
        let is_c11 = !is_tso && self.model == MemoryModel::C11;
        let base = match number % BATCH {
            0 if is_c11 && number < UNPREEMPTED_RUNS => Base::Fifo,
            4 if is_c11 && number < UNPREEMPTED_RUNS => Base::Newest,
            0 if number.is_multiple_of(2 * BATCH) => Base::Fifo,
            0 => Base::Newest,
            2 | 4 | 6 if steps <= MAX_SWITCHES => Base::Pos { seed },
            _ => Base::Random { seed, switch },
        };
        let chance = match CHANCES[number as usize % CHANCES.len()] {
            0 => (1024 * FEW / opportunities.max(1)).clamp(1, 512) as u32,
            chance => chance,
        };
        // Three of four runs under `tso` repeat an edge test, and half of the others.
        let test = match (is_c11, number % 4) {
            (_, 0) | (true, 3) => None,
            (true, _) => Some(number / 4),
            (false, _) => Some(number - number / 4 - 1),
        };
        let test = test.and_then(|n| self.edge_tests.get((n as usize).checked_rem(self.edge_tests.len())?));
        let choices = match is_c11 && number.is_multiple_of(2) {
            true => Choices::Pattern(PATTERNS[(number / BATCH + number % 4) as usize % PATTERNS.len()]),
            false if test.is_some() && !is_c11 => Choices::Random { seed, chance: 1024 },
            false => Choices::Random { seed, chance },
        };
        let mut plan = self.phase.plan(&self.judge.rules.plan);
        match test {
            Some(test) => plan = test.apply(&plan),
            None => {
                plan.policy = Policy::Search(Box::new(Search {
                    base,
                    prefixes: Default::default(),
                    reversals: Reversals::default(),
                }));
            }
        }
        plan.extension.weak = Some(Weak {
            model: if is_tso { MemoryModel::Tso } else { self.model },
            choices,
            strengthened: Vec::new(),
        });
        // A timing assumption that is known would end most of these runs early.
        match self.judge.stage.ends.stalled.all().is_empty() {
            true => plan,
            false => plan.with_stall_limit(self.judge.stall_limit(&self.judge.baseline.run)),
        }
    }

    /// The same schedule in a run that watches these statements.
    fn watching(&self, detection: &Detection, targets: Targets) -> Plan {
        Plan {
            functions: None,
            poison: self.judge.rules.plan.poison,
            ..detection.plan_in(Mode::Confirm(targets))
        }
    }

    fn failure(&self, detection: &Detection) -> Result<Option<BadRun>, RunError> {
        let (judge, first) = (self.judge, &detection.first);
        let outcome = Outcome::of(first);
        let is_ordinary = self
            .phase
            .ordinary
            .as_ref()
            .is_some_and(|fifo| fifo.outcome.alike(&outcome) && !is_stalled_failure(&fifo.run));
        if is_ordinary || judge.baseline.harm(&outcome).is_none() {
            return Ok(None);
        }
        if is_stalled_failure(first) {
            return match judge.set_aside(&detection.plan, first) {
                Some(limited) => self.failure(&Detection::first_run(judge.stage, limited, true)?),
                None => Ok(None),
            };
        }
        let atomics = Targets {
            atomics: true,
            ..Targets::default()
        };
        // With the quarantine the same bug may end in another way.
        let end = BadEnd::of(first);
        let fails = |run: &Run| judge.baseline.harm(&Outcome::of(run)).is_some() && !is_stalled_failure(run);
        let fails_alike = |run: &Run| BadEnd::of(run).same(&end) && !is_stalled_failure(run);
        let fewest = match judge.with_fewest(&self.watching(detection, atomics), choices(first), &fails)? {
            None => judge.with_fewest(&detection.plan, choices(first), &fails_alike)?,
            fewest => fewest,
        };
        fewest.map_or(Ok(None), |(plan, run)| judge.failure(&plan, &run))
    }

    fn new_races(&mut self, detection: &Detection) -> Vec<Candidate> {
        let mut candidates = Candidates::default();
        for listing in &detection.listings {
            candidates.add(listing, &detection.schedule, &self.phase.sites, &Default::default());
        }
        let precise = candidates.in_order().into_iter().filter(|candidate| candidate.precise);
        precise
            .filter(|candidate| self.known.insert(candidate.fingerprint()))
            .collect()
    }

    fn prove(&self, candidate: &Candidate, detection: &Detection) -> Result<Case, RunError> {
        let mut case = Case::new(candidate.targets.clone());
        case.shown = match self.proves_races {
            true => self.unordered(&case, detection)?,
            false => self.meeting(&case, detection)?,
        };
        if case.shown.is_none() {
            let plan = self.watching(detection, case.targets.clone());
            case.note_unseen(&self.judge.stage.run(&plan)?);
        }
        (case.tries, case.hits) = (1, case.shown.is_some().into());
        (case.reached, case.settled) = (true, Some(Settled::Tried));
        Ok(case)
    }

    /// The detection run again, with the fewest stale reads that leave the accesses unordered.
    fn unordered(&self, case: &Case, detection: &Detection) -> Result<Option<Shown>, RunError> {
        let plan = self.watching(detection, case.targets.clone());
        let races = |run: &Run| case.unordered(run).is_some() && !Outcome::of(run).inconclusive();
        let Some((plan, run)) = self.judge.with_fewest(&plan, choices(&detection.first), &races)? else {
            return Ok(None);
        };
        Ok(self.judge.happened(&plan, &run)?.map(|shown| Shown {
            evidence: Evidence::Unordered,
            ..shown
        }))
    }

    /// A directed run in which stale reads let both threads stand at their accesses.
    fn meeting(&self, case: &Case, detection: &Detection) -> Result<Option<Shown>, RunError> {
        let targets = Targets {
            unordered: false,
            ..case.targets.clone()
        };
        let met = |run: &Run| meetings(&targets, run).next().map(|meeting| meeting.number);
        let races = |run: &Run| met(run).is_some() && !Outcome::of(run).inconclusive();
        for number in 0..MEETING_RUNS {
            let mut plan = self.judge.rules.directed(&targets, number);
            plan.extension.weak.clone_from(&detection.plan.extension.weak);
            let run = self.judge.stage.run(&plan)?;
            if races(&run)
                && let Some((plan, run)) = self.judge.with_fewest(&plan, choices(&run), &races)?
            {
                return Ok(self.judge.happened(&plan, &run)?.map(|shown| Shown {
                    evidence: Evidence::Created,
                    meeting: met(&run),
                    ..shown
                }));
            }
        }
        Ok(None)
    }
}

fn is_on_x86(run: &Run) -> bool {
    run.records.weak.as_ref().is_none_or(|weak| weak.on_x86)
}
