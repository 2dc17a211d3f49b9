//! Describes what a search covered, what it left undone, and how to continue it. The verdict line, which uses the published verdict names,
//! is for JUnit.

use crate::completeness::{Effort, MIN_SCHEDULES_PER_TEST, Remaining};
use crate::stats::Stats;
use crate::stop::Stop;
use crate::words::count;

const RAISE_TOTAL_BUDGET_ADVICE: &str = "run the command again with a larger --total-budget";

/// The line that says whether the search was complete, what it covered and how to continue. `None` for commands that do not search for
/// bugs.
pub fn line(stats: &Stats) -> Option<String> {
    let disabled = crate::unproven::describe_disabled_searches(&stats.disabled);
    if let Some(executions) = stats.executions.filter(|_| stats.exhaustive && stats.complete.get()) {
        return Some(format!(
            "exhaustive: {}; {}",
            executions.describe_full_coverage(),
            describe_search_coverage(stats)
        ));
    }
    if stats.complete.get() {
        let more = match stats.effort {
            Some(Effort::Quick) => ". Only a few schedules were checked (--effort quick).",
            _ if disabled.is_empty() => "",
            _ => ".",
        };
        return Some(format!("complete: {}{more}{disabled}", describe_search_coverage(stats)));
    }
    if stats.remaining.is_empty() {
        return None;
    }
    if stats.checked {
        let price = stats.price.map(|price| format!("; {}", price.summary_text()));
        return Some(format!(
            "checked: {}{}. To search further: --require-complete, or a --budget.{disabled}",
            describe_search_coverage(stats),
            price.unwrap_or_default()
        ));
    }
    let mut advice: Vec<&str> = Vec::new();
    for reason in &stats.remaining {
        let step = advice_for_remaining_work(*reason, stats);
        if !advice.contains(&step) {
            advice.push(step);
        }
    }
    let coverage = match has_schedule_search_statistics(stats) {
        true => format!(": {}", describe_search_coverage(stats)),
        false => String::new(),
    };
    let (left, advice) = (left(&stats.remaining), advice.join("; "));
    Some(format!(
        "incomplete{coverage}. Left: {left}. To go on: {advice}.{disabled}"
    ))
}

/// Whether there is search coverage to report. A static scan or a stored report can be incomplete without having any.
fn has_schedule_search_statistics(stats: &Stats) -> bool {
    let is_missing = |left: &Remaining| {
        matches!(
            left,
            Remaining::MissingShards { .. } | Remaining::FilesNotScanned | Remaining::UnfinishedTests { .. }
        )
    };
    stats.schedules > 0 || stats.complete.get() || !stats.remaining.iter().all(is_missing)
}

/// Says whether a search was complete and, if not, what is left, for one row of a list of programs or tests.
pub fn short(complete: bool, remaining: &[Remaining]) -> String {
    match (complete, remaining) {
        (true, _) => "complete".into(),
        (false, []) => "incomplete".into(),
        (false, remaining) => format!("incomplete: {}", left(remaining)),
    }
}

pub(crate) fn describe_search_coverage(stats: &Stats) -> String {
    let search = &stats.search;
    let mut parts = Vec::from_iter(stats.scenarios.map(|scenarios| scenarios.summary_text()));
    // Without other tests, the further figures would only be those of the runs that describe the generated ones.
    if !parts.is_empty() && search.edges == 0 && stats.candidates == 0 {
        return parts.remove(0);
    }
    if let Some(inputs) = stats.inputs {
        parts.push(format!(
            "{} of {} hunted",
            inputs.hunted,
            count(inputs.known.into(), "input")
        ));
    }
    let open = stats.remaining.iter().find_map(|reason| match reason {
        Remaining::UntriedCandidates { count } => Some(*count),
        _ => None,
    });
    let resolved = stats.candidates.saturating_sub(open.unwrap_or(0));
    let candidates = count(stats.candidates.into(), "candidate");
    let ways = [
        (search.hand_offs, "by tested hand-offs"),
        (search.beside_libraries, "that a prebuilt library may order"),
    ];
    let ways = Vec::from_iter(
        ways.iter()
            .filter(|way| way.0 > 0)
            .map(|(number, way)| format!("{number} {way}")),
    );
    parts.push(match (stats.candidates, &ways[..]) {
        (0, _) => "no candidates".into(),
        (_, []) => format!("{resolved} of {candidates} resolved"),
        _ => format!("{resolved} of {candidates} resolved ({})", ways.join(", ")),
    });
    if search.edges > 0 {
        parts.push(format!(
            "{} of {} tested ({} reversed, {} forced, at {} of {})",
            search.edges_reversed + search.edges_forced,
            count(search.edges.into(), "edge"),
            search.edges_reversed,
            search.edges_forced,
            search.occurrences_tested,
            count(search.occurrences, "occurrence")
        ));
    }
    if search.edges_shared > 0 {
        parts.push(format!("{} shared", count(search.edges_shared.into(), "edge")));
    }
    if search.edges_in_runtime > 0 {
        parts.push(format!(
            "{} of a runtime or harness sampled",
            count(search.edges_in_runtime.into(), "edge")
        ));
    }
    if search.operations_skipped > 0 {
        let operations = count(search.operations_skipped, "operation");
        parts.push(format!("{operations} in long loops not searched for edges"));
    }
    let schedules = count(stats.schedules.into(), "schedule");
    parts.push(match search.quiet_schedules {
        0 => schedules,
        quiet => format!("{schedules} (nothing new in the last {quiet})"),
    });
    parts.extend(
        stats
            .executions
            .and_then(|executions| executions.describe_partial_coverage()),
    );
    if search.tests_with_few_schedules > 0 {
        let tests = count(search.tests_with_few_schedules.into(), "test");
        parts.push(format!("{tests} with fewer than {MIN_SCHEDULES_PER_TEST} schedules"));
    }
    if search.tests_reused > 0 {
        parts.push(format!(
            "the search of {} reused",
            count(search.tests_reused.into(), "unchanged test")
        ));
    }
    if search.schedules_reused > 0 {
        parts.push(format!(
            "{} of an earlier search reused",
            count(search.schedules_reused.into(), "run")
        ));
    }
    parts.join(", ")
}

pub(crate) fn left(remaining: &[Remaining]) -> String {
    let describe = |reason: &Remaining| match *reason {
        Remaining::UntriedCandidates { count: n } => {
            format!("{} without all directed tries", count(n.into(), "candidate"))
        }
        Remaining::UntestedEdges { count: n } => format!("{} not tested", count(n.into(), "edge")),
        Remaining::StoppedRuns { count: n } => format!("{} that did not end in time", count(n.into(), "run")),
        Remaining::NotQuiet { .. } => "more schedules with detection".into(),
        Remaining::RandomSchedules => "further runs that look for failures".into(),
        Remaining::InputsNotHunted { count: n } => count(n.into(), "input"),
        Remaining::UnexploredBranches { count: n } => format!("{} not tried", count(n.into(), "branch flip")),
        Remaining::InputLost => "what code without bitcode decides about the input".into(),
        Remaining::PathsLost { .. } => "paths that the exploration could not follow".into(),
        Remaining::FilesNotScanned => "files that were not scanned".into(),
        Remaining::SharedFiles => "runs that earlier runs have not affected".into(),
        Remaining::FilesNotVaried => "other contents of the input files".into(),
        Remaining::Mutations => "further mutations of inputs".into(),
        Remaining::BoundedRuns => "what the program does after its runs were ended".into(),
        Remaining::StaleReads => "runs with stale atomic reads".into(),
        Remaining::DetectionLimit => "accesses beyond an internal limit".into(),
        Remaining::Interrupted => "the rest of the search, which was interrupted".into(),
        Remaining::FailFast => "the rest of the search, because of --fail-fast".into(),
        Remaining::Error => "the rest of the search, because of an error".into(),
        Remaining::MissingShards { count: n } => count(n.into(), "missing shard"),
        Remaining::FailingTests { count: n } => count(n.into(), "failing test"),
        Remaining::UninstrumentedTests { count: n } => count(n.into(), "uninstrumented test"),
        Remaining::TestsNotExecuted { count: n } => {
            format!("{} without an executed test case", count(n.into(), "test"))
        }
        Remaining::UnfinishedTests { count: n } => count(n.into(), "unfinished test"),
        Remaining::UnrepeatableTests { count: n } => format!("{} that cannot be repeated", count(n.into(), "test")),
        Remaining::UnprovenRaces { count: n } => format!("{} not proven", count(n.into(), "possible race")),
        Remaining::NoPassingRun => "a run that passes".into(),
        Remaining::UnprovenFailures { count: n } => format!("{} not proven", count(n.into(), "failure")),
        Remaining::TooFewThreads { count: n } => format!("{} in too few threads", count(n.into(), "test")),
        Remaining::ChangedLibraries { count: n } => {
            format!(
                "{} with a library that the command has since changed",
                count(n.into(), "test")
            )
        }
        Remaining::UncheckedOutput { count: n } => {
            format!("{} whose output varies and was not checked", count(n.into(), "test"))
        }
        Remaining::UncontrolledExec => "what the program does after exec".into(),
        Remaining::Executions => "further schedules".into(),
        Remaining::Scenarios => "further scenarios".into(),
        Remaining::ScenariosAfterFinding => "the scenarios after the finding".into(),
        Remaining::FailingScenarios { count: n } => format!("{} whose serial runs fail", count(n.into(), "scenario")),
        Remaining::UnprovenScenarios { count: n } => {
            format!("{} whose failure or race is not proven", count(n.into(), "scenario"))
        }
        Remaining::BlockedOperations { count: n } => format!("{} that stayed blocked", count(n.into(), "operation")),
        Remaining::NotExhaustive { count: 1 } => "the schedules that require-exhaustive demands".into(),
        Remaining::NotExhaustive { count: n } => format!("the schedules that require-exhaustive demands of {n} tests"),
    };
    remaining.iter().map(describe).collect::<Vec<_>>().join(", ")
}

pub(crate) fn advice_for_remaining_work(reason: Remaining, stats: &Stats) -> &'static str {
    let has = |reason| stats.remaining.contains(&reason);
    // A suite is not stopped when one of its tests is.
    let is_out_of_runs = stats.stopped == Some(Stop::Tries) || stats.search.ended_by_runs > 0;
    let is_out_of_time = stats.stopped == Some(Stop::Budget) || stats.search.ended_by_budget > 0;
    let is_cut = stats.stopped.is_some() || is_out_of_runs || is_out_of_time;
    match reason {
        Remaining::DetectionLimit => "use a smaller input (--verbose names the limit)",
        Remaining::BoundedRuns => "give the program arguments with which it ends, or a client (--with)",
        Remaining::FilesNotScanned => "correct the errors that the notes name",
        Remaining::SharedFiles => "reset what runs share before each run (--setup)",
        Remaining::FilesNotVaried => "put input files into a small working directory, and name them by relative paths",
        Remaining::Error => "correct the error",
        Remaining::FailingTests { .. } => "fix the failing tests, or skip them in deadheat.toml",
        Remaining::UninstrumentedTests { .. } => "build those tests with deadheat, or skip them in deadheat.toml",
        Remaining::TestsNotExecuted { .. } => "correct the commands that select no test case",
        Remaining::UnfinishedTests { .. } => "run those tests again",
        Remaining::UnrepeatableTests { .. } => {
            "run `deadheat hunt` on each of those programs, or skip them in deadheat.toml"
        }
        Remaining::UnprovenRaces { .. } => {
            "see why each is not proven; if the reason names code, build that with deadheat or annotate it"
        }
        Remaining::UncontrolledExec => "build the executed program with deadheat, and pass the environment on to it",
        Remaining::TooFewThreads { .. } => "make those tests safe to run in threads, or skip them in deadheat.toml",
        Remaining::ChangedLibraries { .. } => "test each configuration with a command of its own",
        Remaining::UncheckedOutput { .. } => {
            "let the test's own check judge every run (hunt --check, or --whole-scripts for CTest and Meson)"
        }
        Remaining::ScenariosAfterFinding => "fix or exempt the finding, and run the test again",
        Remaining::FailingScenarios { .. } => {
            "see the notes: either an operation of the test is wrong, or the structure fails in one thread"
        }
        Remaining::BlockedOperations { .. } => {
            "check whether the operations in the notes hang; if they only wait, list one that wakes them, or add `.may_block`"
        }
        Remaining::UnprovenScenarios { .. } => "run the test again with another --seed",
        // Whatever else is left then may well be a consequence.
        _ if has(Remaining::Interrupted) => "run the command again",
        _ if has(Remaining::FailFast) => "leave out --fail-fast",
        Remaining::NoPassingRun => "fix the failure or the program's arguments; --check can accept another exit status",
        Remaining::UnprovenFailures { .. } => "replay the runs that the notes name",
        Remaining::MissingShards { .. } => "run the missing shards and merge again",
        // The end of a budget also stops the runs that are under way, and a longer timeout would not help those.
        Remaining::StoppedRuns { .. } if !is_out_of_time => "raise --timeout and --budget",
        Remaining::PathsLost { .. } => "list inputs for those paths (--inputs); --verbose says how they were lost",
        Remaining::InputLost => {
            "build the code that the notes name with deadheat, or keep its input as it is (--fixed)"
        }
        Remaining::UnexploredBranches { .. } => "run the command again, which continues the exploration",
        Remaining::Executions => "run the command again, which continues the search",
        Remaining::NotExhaustive { .. } if has(Remaining::Executions) => {
            "run the command again, which continues the search"
        }
        Remaining::NotExhaustive { .. } if stats.effort == Some(crate::completeness::Effort::Exhaustive) => {
            "change what keeps the test from being exhaustive"
        }
        Remaining::NotExhaustive { .. } => "use --effort exhaustive",
        // The search has ended by itself: it leaves some edges after a finding, and those that it could not reach again.
        Remaining::UntestedEdges { .. } if !is_cut && stats.price.is_none() => {
            "fix any finding, and run the command again with another --seed"
        }
        // Tests that a suite has not started count as its inputs.
        Remaining::InputsNotHunted { .. } if stats.inputs.is_none() => RAISE_TOTAL_BUDGET_ADVICE,
        _ if stats.expected_seconds.is_some() && stats.stopped == Some(Stop::Budget) => RAISE_TOTAL_BUDGET_ADVICE,
        _ if is_out_of_runs => "raise --runs, or use --budget instead",
        // A total budget is divided among the tests, so either option may have stopped one.
        _ if stats.expected_seconds.is_some() => "raise --budget or --total-budget, whichever you have set",
        _ => "run the command again with a larger --budget",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::completeness::Search;

    fn hunt(remaining: Vec<Remaining>) -> Stats {
        let mut stats = Stats {
            candidates: 12,
            schedules: 31,
            search: Search {
                edges: 5,
                edges_reversed: 3,
                edges_forced: 2,
                occurrences: 90,
                occurrences_tested: 14,
                hand_offs: 9,
                quiet_schedules: 20,
                ..Search::default()
            },
            ..Stats::default()
        };
        stats.decide_completeness(crate::run_record::tests::PASSING_RUN_RECORD, remaining);
        stats
    }

    #[test]
    fn a_complete_hunt_states_its_coverage() {
        assert_eq!(
            line(&hunt(vec![])).unwrap(),
            "complete: 12 of 12 candidates resolved (9 by tested hand-offs), 5 of 5 edges tested (3 reversed, 2 forced, at \
             14 of 90 occurrences), 31 schedules (nothing new in the last 20)"
        );
    }

    #[test]
    fn an_incomplete_hunt_says_what_is_left_and_how_to_go_on() {
        let mut remaining = vec![
            Remaining::UntriedCandidates { count: 2 },
            Remaining::UntestedEdges { count: 1 },
        ];
        let mut stats = hunt(remaining.clone());
        stats.stopped = Some(Stop::Budget);
        let text = line(&stats).unwrap();
        assert!(text.starts_with("incomplete: 10 of 12 candidates resolved"), "{text}");
        let end = "Left: 2 candidates without all directed tries, 1 edge not tested. To go on: run the command again with a larger --budget.";
        assert!(text.ends_with(end), "{text}");
        remaining.push(Remaining::FailFast);
        assert!(
            line(&hunt(remaining))
                .unwrap()
                .ends_with("To go on: leave out --fail-fast.")
        );
    }

    #[test]
    fn a_suite_that_ran_out_of_time_is_told_to_raise_its_total_budget() {
        let (unstarted, edges) = (
            Remaining::InputsNotHunted { count: 5 },
            Remaining::UntestedEdges { count: 2 },
        );
        let mut suite = hunt(vec![unstarted, edges]);
        assert_eq!(advice_for_remaining_work(unstarted, &suite), RAISE_TOTAL_BUDGET_ADVICE);
        (suite.expected_seconds, suite.stopped) = (Some(20.0), Some(Stop::Budget));
        assert_eq!(advice_for_remaining_work(edges, &suite), RAISE_TOTAL_BUDGET_ADVICE);
        (suite.stopped, suite.search.ended_by_budget) = (None, 1);
        assert!(advice_for_remaining_work(edges, &suite).contains("--budget or --total-budget"));
    }

    #[test]
    fn a_run_that_the_budget_has_stopped_needs_no_longer_timeout() {
        let stopped = Remaining::StoppedRuns { count: 1 };
        let mut stats = hunt(vec![stopped]);
        assert_eq!(
            advice_for_remaining_work(stopped, &stats),
            "raise --timeout and --budget"
        );
        stats.search.ended_by_budget = 1;
        assert_eq!(
            advice_for_remaining_work(stopped, &stats),
            "run the command again with a larger --budget"
        );
    }

    #[test]
    fn a_command_that_does_not_hunt_claims_nothing() {
        assert_eq!(line(&Stats::default()), None);
    }

    #[test]
    fn another_seed_is_advised_only_if_no_search_was_cut() {
        let edges = Remaining::UntestedEdges { count: 2 };
        let mut suite = hunt(vec![edges]);
        assert!(advice_for_remaining_work(edges, &suite).contains("another --seed"));
        suite.search.ended_by_budget = 1;
        assert_eq!(
            advice_for_remaining_work(edges, &suite),
            "run the command again with a larger --budget"
        );
        (suite.search.ended_by_budget, suite.search.ended_by_runs) = (0, 1);
        assert!(advice_for_remaining_work(edges, &suite).starts_with("raise --runs"));
    }
}
