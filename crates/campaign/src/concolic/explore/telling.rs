//! What an exploration came to, as notices and figures.

use super::{Explorer, Prune};
use crate::concolic::coverage::Branch;
use deadheat_explore::search::{Obstacles, Side, Tally};
use deadheat_report::stats;
use deadheat_report::notice::{InputsNotice, Loss, Notice};

impl Explorer<'_> {
    /// What the exploration came to.
    pub(super) fn told(&self) -> Vec<Notice> {
        let Tally {
            runs,
            paths,
            diverged,
            cut,
            infeasible,
            losses,
            ..
        } = self.search.tally;
        let asked = self.search.prover.asked;
        let (covered, sides) = self.coverage.sides();
        let by_input = |branch: &Branch| {
            let (site, seen) = (branch.site, [false, true].into_iter().zip(branch.seen));
            seen.filter(|&(taken, seen)| seen && self.search.took(Side { site, taken }))
                .count()
        };
        let mut told = vec![InputsNotice::Explored {
            inputs: runs,
            paths,
            taken: covered,
            edges: sides,
            by_input: self.coverage.branches.iter().map(by_input).sum(),
            infeasible,
            undecided: asked.unknown,
            pending: self.search.waiting(),
            only_repeats: self.search.only_repeats(),
        }];
        if self.room > self.how.room {
            told.push(InputsNotice::Grew {
                from: self.how.room,
                to: self.room,
            });
        }
        if self.mutating.made > 0 {
            told.push(InputsNotice::Mutated {
                made: self.mutating.made,
                kept: self.mutating.kept,
            });
        }
        told.extend(self.pruning_told());
        let obstacles = self.search.obstacles;
        told.extend((obstacles != Obstacles::default()).then_some(InputsNotice::NotPruned {
            no_match: obstacles.no_match,
            untracked: obstacles.untracked,
            state: obstacles.state,
            core: obstacles.core,
        }));
        let mut foreign: Vec<(String, u64)> = self.foreign.iter().map(|(name, calls)| (name.clone(), *calls)).collect();
        foreign.sort_by_key(|(_, calls)| std::cmp::Reverse(*calls));
        // An exploration that was continued may know only their number.
        let unnamed = if foreign.is_empty() { losses.foreign } else { 0 };
        told.extend((!foreign.is_empty()).then_some(InputsNotice::Blocked(foreign)));
        let lost = [
            (Loss::Diverged, diverged),
            (Loss::FlipLimit, cut),
            (Loss::Pinned, losses.pinned),
            (Loss::Concretised, losses.concretised),
            (Loss::ForeignCall, unnamed),
            (Loss::Stale, losses.stale),
            (Loss::TraceFull, losses.cut_nodes + losses.cut_constraints),
            (Loss::FixedFile, losses.files),
            (Loss::WrongExpression, losses.wrong),
            (Loss::WrongModel, asked.wrong_models),
            (Loss::SlowMutant, self.mutating.stopped),
            (Loss::NotRun, self.failures),
        ];
        let lost = lost.into_iter().filter(|(_, times)| *times > 0);
        told.extend(lost.map(|(loss, times)| InputsNotice::Lost(loss, times)));
        told.into_iter().map(Notice::Inputs).collect()
    }

    /// What was pruned.
    fn pruning_told(&self) -> Option<InputsNotice> {
        let pruned = self.search.pruned;
        (self.how.prune != Prune::Off).then(|| InputsNotice::Pruned {
            flips: pruned.turns,
            paths: pruned.paths,
            queries: self.spent_on_pruning(),
            lossy: self.how.prune == Prune::Branch,
            resumed: pruned.taken_back,
            too_large: pruned.too_large,
        })
    }

    fn spent_on_pruning(&self) -> u64 {
        self.search.pruned.implications + self.search.prover.asked.shrinking
    }

    /// The figures of the exploration for machines.
    pub(super) fn figures(&self) -> stats::Exploration {
        let (tally, asked, pruned) = (self.search.tally, self.search.prover.asked, self.search.pruned);
        stats::Exploration {
            inputs: tally.runs,
            paths: tally.paths,
            digest: format!("{:016x}", tally.digest),
            infeasible: tally.infeasible,
            undecided: asked.unknown,
            queries: asked.queries,
            conflicts: asked.conflicts,
            made_by_chance: self.mutating.made,
            pruning: stats::Pruning {
                mode: match self.how.prune {
                    Prune::Off => "off",
                    Prune::Branch => "branch",
                    Prune::RaceSafe => "race-safe",
                }
                .into(),
                turns: pruned.turns,
                paths: pruned.paths,
                taken_back: pruned.taken_back,
                too_large: pruned.too_large,
                queries: self.spent_on_pruning(),
            },
        }
    }
}
