//! Merges the statistics of several hunts.

use crate::completeness::{Remaining, Search};
use crate::executions::Executions;
use crate::scenario::Scenarios;
use crate::stats::Stats;

impl Stats {
    /// Adds the statistics of a hunt that ran after those counted so far. The sum is complete only if both are.
    pub fn take_in(&mut self, later: Stats) {
        // No `..` here, so that a new field cannot be forgotten.
        let Stats {
            runs,
            seconds,
            schedules,
            candidates,
            causes,
            settled,
            untried,
            inconclusive,
            suppressed,
            stopped,
            complete,
            checked: _,
            price,
            record,
            exhaustive: _,
            executions,
            scenarios,
            remaining,
            search,
            effort,
            inputs,
            plain_seconds,
            detecting_seconds,
            confirming_seconds,
            exploring_seconds,
            proving_seconds,
            expected_seconds,
            plain_runs,
            plain_failures,
            first_failure,
            harmless,
            exploration,
            baseline,
            disabled,
            concurrency,
            commands,
            suppressions,
        } = later;
        self.first_failure = self.first_failure.or(first_failure.map(|run| self.runs + run));
        self.price = self
            .price
            .into_iter()
            .chain(price)
            .reduce(|sum, more| crate::stats::Price {
                seconds: sum.seconds + more.seconds,
                spent_seconds: sum.spent_seconds + more.spent_seconds,
            });
        self.runs += runs;
        self.seconds += seconds;
        self.schedules += schedules;
        self.candidates += candidates;
        self.causes += causes;
        self.settled += settled;
        self.untried += untried;
        self.inconclusive += inconclusive;
        self.suppressed += suppressed;
        self.plain_seconds += plain_seconds;
        self.detecting_seconds += detecting_seconds;
        self.confirming_seconds += confirming_seconds;
        self.exploring_seconds += exploring_seconds;
        self.proving_seconds += proving_seconds;
        self.expected_seconds = self
            .expected_seconds
            .into_iter()
            .chain(expected_seconds)
            .reduce(|sum, more| sum + more);
        self.plain_runs += plain_runs;
        self.plain_failures += plain_failures;
        self.harmless.extend(harmless);
        self.stopped = self.stopped.take().or(stopped);
        self.inputs = self.inputs.or(inputs);
        self.exploration = self.exploration.take().or(exploration);
        if let Some(later) = baseline {
            crate::accepted::merge_baseline_statuses(self.baseline.get_or_insert_default(), later);
        }
        if let Some(later) = concurrency {
            self.concurrency.get_or_insert_default().merge(later);
        }
        self.disabled.extend(disabled);
        self.disabled.sort();
        self.disabled.dedup();
        self.commands.extend(commands);
        self.suppressions.extend(&suppressions);
        (self.complete, self.record) = (self.complete.combined_with(complete), self.record.or(record));
        self.executions = self
            .executions
            .into_iter()
            .chain(executions)
            .reduce(Executions::combined_with);
        self.scenarios = self
            .scenarios
            .into_iter()
            .chain(scenarios)
            .reduce(Scenarios::merged_with);
        self.recompute_exhaustive_flag();
        for reason in remaining {
            reason.merge_into(&mut self.remaining);
        }
        self.search.merge(search);
        self.effort = self.effort.into_iter().chain(effort).min();
        for reason in &self.remaining {
            if let Remaining::NotQuiet { quiet } = reason {
                self.search.quiet_schedules = *quiet;
            }
        }
    }
}

impl Search {
    /// Adds the coverage counters of a later schedule search to these.
    pub fn merge(&mut self, later: Search) {
        let Search {
            edges,
            edges_reversed,
            edges_forced,
            weak_runs,
            stale_reads,
            occurrences,
            occurrences_tested,
            hand_offs,
            beside_libraries,
            quiet_schedules,
            edges_shared,
            edges_in_runtime,
            operations_skipped,
            schedules_reused,
            tests_reused,
            ended_by_budget,
            ended_by_runs,
            tests_with_few_schedules,
        } = later;
        self.ended_by_budget += ended_by_budget;
        self.ended_by_runs += ended_by_runs;
        self.tests_with_few_schedules += tests_with_few_schedules;
        self.edges_shared += edges_shared;
        self.edges_in_runtime += edges_in_runtime;
        self.operations_skipped += operations_skipped;
        self.schedules_reused += schedules_reused;
        self.tests_reused += tests_reused;
        self.edges += edges;
        self.edges_reversed += edges_reversed;
        self.edges_forced += edges_forced;
        self.weak_runs += weak_runs;
        self.stale_reads += stale_reads;
        self.occurrences += occurrences;
        self.occurrences_tested += occurrences_tested;
        self.hand_offs += hand_offs;
        self.beside_libraries += beside_libraries;
        // An input with one thread needs no quiet schedules, so the minimum would mislead.
        self.quiet_schedules = self.quiet_schedules.max(quiet_schedules);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(remaining: Vec<Remaining>, quiet_schedules: u32) -> Stats {
        let search = Search {
            edges: 3,
            quiet_schedules,
            ..Search::default()
        };
        let mut stats = Stats {
            runs: 10,
            search,
            ..Stats::default()
        };
        stats.decide_completeness(crate::run_record::tests::PASSING_RUN_RECORD, remaining);
        stats
    }

    #[test]
    fn a_sum_is_complete_only_if_every_part_is() {
        let untried = |count| Remaining::UntriedCandidates { count };
        let mut sum = part(vec![], 20);
        sum.take_in(part(vec![], 0));
        assert!(sum.complete.get() && sum.search.quiet_schedules == 20);
        sum.take_in(part(vec![untried(2), Remaining::NotQuiet { quiet: 7 }], 7));
        sum.take_in(Stats {
            first_failure: Some(4),
            ..part(vec![untried(3)], 20)
        });
        sum.take_in(part(vec![], 20));
        assert!(!sum.complete.get());
        assert_eq!(sum.remaining, [untried(5), Remaining::NotQuiet { quiet: 7 }]);
        assert_eq!(
            (sum.search.edges, sum.search.quiet_schedules, sum.first_failure),
            (15, 7, Some(34))
        );
    }
}
