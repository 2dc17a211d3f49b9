//! What is tried between phase 1's schedules: single runs directed at the pairs and cycles that are new, and a few undirected
//! ones. Many failures show here, and phase 1 takes longest. After the second schedule this goes on only while no run has
//! failed and schedules add candidates.

use super::Work;
use crate::findings::describe::Names;
use crate::predict::candidate::Candidate;
use crate::predict::cause;
use crate::predict::phase_one::PhaseOne;
use crate::predict::waiting_cycle::WaitingCycle;
use crate::search::exploration::early::Aim;
use crate::search::exploration::{self, Explored, Explorer};
use deadheat_confirm::RunError;
use deadheat_report::Trouble;
use deadheat_wire::plan::{Side, Targets};
use std::collections::HashSet;
use std::ops::Range;
use std::time::Instant;

/// Early runs are made in the first 1/N of the budget, or in up to half of it where the first schedules take that long.
const BUDGET_DIVISOR: u32 = 10;
/// Schedules after which phase 1 waits for early runs.
const LOOKS: u32 = 2;
/// Most runs after a schedule; after the first [`LOOKS`], undirected runs fill this number up.
const RUNS: usize = 4;

/// A statement with more copies, say of a function that is inlined wherever it is called, is no place in what a program
/// does: pairs of others come first.
const COPIES: usize = 16;

/// What the early runs came to.
#[derive(Debug, Default)]
pub(super) struct Early {
    /// Their bad ends.
    pub explored: Explored,
    /// How many were made.
    made: u32,
    /// How many may be made.
    most: u32,
    /// Candidates at which some were directed, by their fingerprints.
    aimed: HashSet<String>,
    /// Places that were delayed.
    delayed: Vec<u64>,
    /// Candidates that phase 1 had found by then.
    found: usize,
}

impl Work<'_> {
    /// Makes the early runs; with a budget, only at its beginning.
    pub(super) fn try_early(&mut self, phase: &PhaseOne) {
        let found = std::mem::replace(&mut self.early.found, phase.candidates.len());
        let begins = phase.schedules <= LOOKS;
        let is_over = !begins && (found == phase.candidates.len() || self.first_failure().is_some());
        let with_suspects = phase.candidates.iter().any(|c| !c.is_ordered);
        let Some(effort) = self.search.early_effort(with_suspects).filter(|_| !is_over) else {
            return;
        };
        self.early.most = effort.at_most(u32::MAX);
        // Of what an earlier hunt laid to a pair other runs would tell once more.
        if self.is_harmed(&[]) {
            return;
        }
        let mut candidates = phase.candidates.clone().in_order();
        let ordered = candidates.iter().filter(|c| c.is_ordered).count();
        let tries_ordered = self.search.effort().affords(ordered * RUNS);
        candidates.retain(|c| (tries_ordered || !c.is_ordered) && !self.options.earlier.has(c));
        self.suppress(&mut candidates, &mut Vec::new(), phase);
        if let Err(error) = self.early_runs(&candidates, phase) {
            self.trouble = self.trouble.take().or(Some(Trouble::of(error)));
        }
    }

    fn early_runs(&mut self, candidates: &[Candidate], phase: &PhaseOne) -> Result<(), RunError> {
        let judge = self.judge;
        let budget = self.options.budget.filter(|_| self.options.runs.is_none());
        let after_schedule = self.search.first_schedule() * 2 * LOOKS;
        let until = budget.map(|b| self.begun + (b / BUDGET_DIVISOR).max(after_schedule).min(b / 2));
        let stage = self.stage;
        let stop = || stage.stopped() || until.is_some_and(|until| Instant::now() >= until);
        let order = cause::order(candidates, &phase.sites);
        let ordered = order.alone.iter().chain(order.together.iter().flatten());
        let mut ordered: Vec<&Candidate> = ordered.map(|i| &candidates[*i]).collect();
        ordered.sort_by_key(|c| has_many_copies(c));
        let few = ordered.iter().take_while(|c| !has_many_copies(c)).count();
        let plain = if few > 0 { &ordered[..few] } else { &ordered[..] };
        let watched = exploration::watched(plain.iter().map(|c| &c.targets));
        let (cycles, _) = phase.cycles.clone().in_order(&mut Names::new(&phase.sites));
        let aims = self.aims(plain, &cycles, &watched, RUNS);
        let numbers = self.early_numbers(if phase.schedules <= LOOKS { RUNS } else { aims.len() });
        let mut explorer = Explorer::new(judge, &watched, &judge.baseline.run.records, self.jobs(), &stop);
        explorer.early(&aims, numbers, &mut self.early.delayed)?;
        self.early.explored.take_in(explorer.done());
        Ok(())
    }

    /// The numbers of so many further early runs, as far as they are wanted.
    fn early_numbers(&mut self, many: usize) -> Range<u32> {
        let from = self.early.made;
        self.early.made = self.walks(self.early.most.min(from + many as u32)).max(from);
        from..self.early.made
    }

    /// What at most so many runs are directed at: the candidates and cycles at which none was yet. First all pairs at once, then
    /// each the other way round than it was seen. The first pair comes last: it tends to stand where its thread begins, and
    /// turning that is little more than the reverse order of threads, which phase 1 looks at anyway. Behind it still comes a
    /// statement that races with itself, which has no other way round.
    fn aims<'a>(
        &mut self,
        candidates: &[&'a Candidate],
        cycles: &'a [WaitingCycle],
        watched: &'a Targets,
        many: usize,
    ) -> Vec<Aim<'a>> {
        let aimed = &mut self.early.aimed;
        let new = |(fingerprint, _): &(String, Aim<'_>)| !aimed.contains(fingerprint);
        let pairs = candidates
            .iter()
            .map(|c| (c.fingerprint(), Aim::Pair(&c.targets, c.later())));
        let mut pairs: Vec<_> = pairs.filter(new).take(many - 1).collect();
        let all = match pairs[..] {
            [] => None,
            // No coin is needed for the order that is left.
            [(_, Aim::Pair(only, later))] => Some(Aim::Pair(only, later.map(Side::other))),
            _ => Some(Aim::Pair(watched, None)),
        };
        pairs.rotate_left(usize::from(all.is_some()));
        pairs.sort_by_key(|(_, aim)| matches!(aim, Aim::Pair(_, None)));
        let cycles = cycles.iter().map(|c| (c.fingerprint.clone(), Aim::Cycle(&c.places)));
        let mut each = by_turns(pairs.into_iter(), cycles.filter(new));
        each.truncate(many - 1);
        aimed.extend(each.iter().map(|(fingerprint, _)| fingerprint.clone()));
        all.into_iter().chain(each.into_iter().map(|(_, aim)| aim)).collect()
    }
}

fn has_many_copies(candidate: &Candidate) -> bool {
    let targets = &candidate.targets;
    targets.first.len().max(targets.second.len()) > COPIES
}

/// One of the first, one of the second, and so on.
pub(super) fn by_turns<T>(first: impl Iterator<Item = T>, second: impl Iterator<Item = T>) -> Vec<T> {
    let (mut first, mut second) = (first.fuse(), second.fuse());
    let mut all = Vec::new();
    loop {
        let before = all.len();
        all.extend(first.next());
        all.extend(second.next());
        if all.len() == before {
            return all;
        }
    }
}
