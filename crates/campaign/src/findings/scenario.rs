//! Describes a finding of a generated test: its scenario (the calls that each thread makes), and the operations to which its violation,
//! such as a result that is not linearizable, is attributed.

use deadheat_api::protocol::check::{Specification, Verdict, is_failure, is_final};
use deadheat_api::protocol::description::{Description, Domain, Operation};
use deadheat_api::protocol::history::{self, History};
use deadheat_api::protocol::orders;
use deadheat_confirm::{Executed, Run, Stage};
use deadheat_report::Finding;
use deadheat_report::scenario::{Call, Exemption, Outcome, Scenario, Source, Violation, regression_test};
use std::collections::BTreeSet;

/// The maximum number of distinct outcomes of serial runs, which make the same calls one at a time, that a finding lists as allowed.
const MAX_LISTED_SERIAL_OUTCOMES: usize = 64;
const MAX_SUGGESTED_EXEMPTIONS: usize = 2;

/// The violation, if any, that was found by comparing a concurrent run with serial runs of the same calls.
pub fn violation_of_run(run: &Run) -> Option<Violation> {
    match run.records.generated.verdict? {
        Verdict::WrongResults => Some(Violation::NotLinearizable),
        Verdict::Blocked => Some(Violation::Blocked),
        Verdict::Leak => Some(Violation::Leak),
        Verdict::Allowed | Verdict::Unknown => None,
    }
}

fn call_outcomes(history: &History) -> Vec<Outcome> {
    let outcome = |entry: &history::Entry| match &entry.outcome {
        history::Outcome::NotCalled => Outcome::NotCalled,
        history::Outcome::Pending => Outcome::Pending,
        history::Outcome::Returned(result) => Outcome::Returned(result.clone()),
        history::Outcome::Panicked(message) => Outcome::Panicked(message.clone()),
    };
    history.entries.iter().map(outcome).collect()
}

/// The text of a call's result up to its first digit. The number is cut off because it may be a payload value.
fn prefix_before_first_digit(result: &str) -> &str {
    result.split(|c: char| c.is_ascii_digit()).next().unwrap_or_default()
}

/// Whether a call's result, or the first part of a tuple, usually means that the call failed for now, as `None` or an error does. This only
/// decides how a violation is reported.
fn looks_like_failed_call(arguments: &[Domain], result: &str) -> bool {
    // An operation that takes a payload returns the value that it has replaced or refused, so `None` is its success.
    let has_added = result == "None" && arguments.contains(&Domain::Unique);
    !has_added && is_failure(result.trim_start_matches('('))
}

/// The name by which exemption rules, which relax the linearizability check, refer to an operation. The `.poll` and `.await` operations of
/// a future use the future's name.
fn operation_name_in_rules(test: &Description, operation: usize) -> &str {
    let name = &*test.operations[operation].name;
    let future = name.strip_suffix(".poll").or(name.strip_suffix(".await"));
    future
        .filter(|future| test.find(&format!("{future}.start")).is_some())
        .unwrap_or(name)
}

/// The exemption rules (relaxations of the linearizability check) each of which would alone make the run's wrong results pass. The
/// narrowest rules come first.
fn exemptions_that_make_run_pass(stage: &Stage, executed: &Executed) -> Vec<Exemption> {
    let test = &executed.test.description;
    let passes = |change: &dyn Fn(&mut Description)| {
        let mut rules = test.clone();
        change(&mut rules);
        matches!(
            executed.check_against_serial_runs(stage, &rules, &[]),
            Verdict::Allowed | Verdict::Leak
        )
    };
    let (mut failing, mut ignored, mut tried) = (Vec::new(), Vec::new(), BTreeSet::new());
    for ((_, call), entry) in executed.scenario.calls().zip(&executed.history.entries) {
        let (history::Outcome::Returned(result), own) = (&entry.outcome, call.operation) else {
            continue;
        };
        let (operation, result) = (
            operation_name_in_rules(test, own).to_owned(),
            prefix_before_first_digit(result).to_owned(),
        );
        if looks_like_failed_call(&test.operations[own].arguments, &result)
            && tried.insert((own, Some(result.clone())))
            && passes(&|rules| rules.operations[own].failures.push(result.clone()))
        {
            failing.push(Exemption::MayFail { operation, result });
        } else if tried.insert((own, None)) && passes(&|rules| rules.operations[own].is_ignored = true) {
            ignored.push(Exemption::IgnoreResult { operation });
        }
    }
    failing.extend(ignored);
    failing.dedup();
    failing
}

/// Whether a call only observes the data structure: it adds nothing, and repeating it at once gives the same result.
fn is_read_only_call(stage: &Stage, executed: &Executed, number: usize) -> bool {
    let (scenario, test) = (&executed.scenario, &executed.test.description);
    let Some((part, call)) = scenario.calls().nth(number) else {
        return false;
    };
    let operation = &test.operations[call.operation];
    if operation.consumes || operation.produces.is_some() || operation.arguments.contains(&Domain::Unique) {
        return false;
    }
    let mut twice = scenario.clone();
    twice.parts[part].insert(number - scenario.start_of(part), call.clone());
    let is_same = |run: History| run.entries[number].outcome == run.entries[number + 1].outcome;
    let mut both = [orders::first(&twice), orders::last(&twice)].into_iter();
    both.all(|order| {
        stage
            .serial_run_provider(&executed.test)
            .run(&twice, &order, &[])
            .is_some_and(is_same)
    })
}

/// Returns the operations whose results are not atomic, if nothing else is wrong: while overlapping another call, they observed a state
/// that never existed, or failed without an effect. The data structure's state is then still correct.
pub fn non_atomic_operations(stage: &Stage, executed: &Executed) -> Option<Vec<String>> {
    let (test, history) = (&executed.test.description, &executed.history);
    let passes = |calls: &[usize]| {
        matches!(
            executed.check_against_serial_runs(stage, test, calls),
            Verdict::Allowed | Verdict::Leak
        )
    };
    let operations = Vec::from_iter(executed.scenario.calls().map(|(_, call)| call.operation));
    // A caller loses a value if a lookup misses its key, or if a call reports that the structure is closed.
    let is_lookup = |operation: &Operation| {
        let has_key = operation.arguments.iter().any(|domain| *domain != Domain::Unique);
        has_key && !operation.name.contains("try_")
    };
    let is_harmless = |number: &usize| match &history.entries[*number].outcome {
        _ if is_lookup(&test.operations[operations[*number]]) => false,
        history::Outcome::Returned(result) if is_final(result) => false,
        history::Outcome::Returned(result) if result != "()" && history.overlaps(*number) => {
            let mut alike = (0..operations.len()).filter(|other| operations[*other] == operations[*number]);
            looks_like_failed_call(&test.operations[operations[*number]].arguments, result)
                || alike.all(|call| is_read_only_call(stage, executed, call))
        }
        _ => false,
    };
    let harmless = Vec::from_iter((0..history.entries.len()).filter(is_harmless));
    let single = harmless.iter().find(|call| passes(&[**call])).map(|call| vec![*call]);
    let excused = single.or_else(|| (harmless.len() > 1 && passes(&harmless)).then_some(harmless))?;
    let calls = executed
        .scenario
        .calls()
        .enumerate()
        .filter(|(number, _)| excused.contains(number));
    let names =
        BTreeSet::from_iter(calls.map(|(_, (_, call))| operation_name_in_rules(test, call.operation).to_owned()));
    Some(names.into_iter().collect())
}

/// Whether no serial order gives the results of these operations, whatever the other calls return. An example is an empty queue after a
/// finished push. Callers rely on such results more often than on those that only contradict other results.
pub fn are_results_wrong_in_isolation(stage: &Stage, executed: &Executed, operations: &[String]) -> bool {
    let test = &executed.test.description;
    let mut rules = test.clone();
    for (number, operation) in rules.operations.iter_mut().enumerate() {
        operation.is_ignored |= !operations
            .iter()
            .any(|name| name == operation_name_in_rules(test, number));
    }
    executed.check_against_serial_runs(stage, &rules, &[]) == Verdict::WrongResults
}

/// The operations to which a generated test's violation is attributed, and the exemption rules that would make the check accept it.
pub fn attribute_violation(stage: &Stage, executed: &Executed, violation: Violation) -> (Vec<String>, Vec<Exemption>) {
    let calls = || executed.scenario.calls().zip(&executed.history.entries);
    let name = |operation: usize| executed.test.description.operations[operation].name.clone();
    let (blamed, mut exemptions): (BTreeSet<String>, _) = match violation {
        Violation::Leak => (BTreeSet::new(), vec![Exemption::MayLeak]),
        Violation::Blocked => {
            let pending = calls().filter(|(_, entry)| entry.outcome == history::Outcome::Pending);
            (pending.map(|((_, call), _)| name(call.operation)).collect(), Vec::new())
        }
        Violation::NotLinearizable => match exemptions_that_make_run_pass(stage, executed) {
            none if none.is_empty() => {
                let concurrent = executed.scenario.threads().iter().flatten();
                (
                    concurrent.map(|call| name(call.operation)).collect(),
                    vec![Exemption::IgnoreResults],
                )
            }
            exemptions => {
                let is_named = |own: &str| {
                    exemptions.iter().any(|exemption| match exemption {
                        Exemption::MayFail { operation, .. } | Exemption::IgnoreResult { operation } => {
                            operation == own
                        }
                        _ => false,
                    })
                };
                let named = calls().filter_map(|((_, call), entry)| match &entry.outcome {
                    history::Outcome::Returned(result) => {
                        let operation = operation_name_in_rules(&executed.test.description, call.operation);
                        is_named(operation).then(|| format!("{operation} -> {}", prefix_before_first_digit(result)))
                    }
                    _ => None,
                });
                let named = BTreeSet::from_iter(named);
                // The same behaviour may show in the results of other operations too.
                (named, [exemptions, vec![Exemption::IgnoreResults]].concat())
            }
        },
    };
    // A caller does not try again after such a result, so allowing it would hide lost values.
    exemptions.retain(|own| !matches!(own, Exemption::MayFail { result, .. } if is_final(result)));
    exemptions.truncate(MAX_SUGGESTED_EXEMPTIONS);
    (blamed.into_iter().collect(), exemptions)
}

/// Chooses pairs of calls that were ordered in real time, such that every serial run with the same results reverses one of them.
fn violated_real_time_orders(history: &History, serial: &[History]) -> Vec<(usize, usize)> {
    let is_before = |a: Option<u64>, b: Option<u64>| a.zip(b).is_some_and(|(a, b)| a < b);
    let reverses = |run: &History, &(a, b): &(usize, usize)| is_before(run.entries[b].called, run.entries[a].called);
    let calls = 0..history.entries.len();
    let mut pairs = Vec::from_iter(calls.clone().flat_map(|a| calls.clone().map(move |b| (a, b))));
    pairs.retain(|&(a, b)| is_before(history.entries[a].returned, history.entries[b].called));
    let (mut left, mut chosen) = (
        Vec::from_iter(
            serial
                .iter()
                .filter(|run| call_outcomes(run) == call_outcomes(history) && run.restarted.is_none()),
        ),
        Vec::new(),
    );
    loop {
        let counted = pairs
            .iter()
            .map(|pair| (left.iter().filter(|run| reverses(run, pair)).count(), *pair));
        let Some((1.., pair)) = counted.max() else {
            return chosen;
        };
        left.retain(|run| !reverses(run, &pair));
        chosen.push(pair);
    }
}

/// Describes the scenario (the calls of each thread and their results) of the run that shows this finding.
pub fn describe_scenario(stage: &Stage, run: &Run, executed: &Executed, finding: &Finding) -> Scenario {
    let (test, violation) = (&executed.test.description, violation_of_run(run));
    // A call may also stay blocked because another has failed without a reason.
    let may_be_minor =
        violation.is_some_and(|own| own != Violation::Leak) && finding.freed.is_none() && finding.accesses.is_empty();
    let only_not_atomic = may_be_minor && non_atomic_operations(stage, executed).is_some();
    let violation = violation.map(|own| {
        if only_not_atomic {
            Violation::NotLinearizable
        } else {
            own
        }
    });
    let serial = violation
        .and_then(|_| {
            stage
                .serial_run_provider(&executed.test)
                .run_all_call_orders(&executed.scenario)
        })
        .unwrap_or_default();
    let (blamed, mut exemptions) = violation
        .map(|violation| attribute_violation(stage, executed, violation))
        .unwrap_or_default();
    let alike = serial
        .iter()
        .filter(|run| call_outcomes(run) == call_outcomes(&executed.history));
    let restarted = alike.filter_map(|run| run.restarted.as_ref()).next();
    if let Some((_, call)) = restarted.and_then(|(call, _)| executed.scenario.calls().nth(*call)) {
        let operation = operation_name_in_rules(test, call.operation).into();
        exemptions.push(Exemption::MayBlock { operation });
    }
    let calls = executed.scenario.calls().zip(call_outcomes(&executed.history));
    let stacks = finding
        .accesses
        .iter()
        .map(|access| &access.stack)
        .chain(finding.threads.iter().map(|waiting| &waiting.stack));
    let stacks = stacks.chain(
        finding
            .story
            .iter()
            .flat_map(|story| &story.swap)
            .map(|swap| &swap.first_stack),
    );
    let frames = Vec::from_iter(stacks.chain(finding.ended_at.iter().map(|end| &end.stack)).flatten());
    let text = executed.scenario.text(test);
    Scenario {
        calls: calls
            .map(|((part, call), outcome)| Call {
                part,
                call: call.text(test),
                outcome,
            })
            .collect(),
        threads: executed.scenario.threads().len(),
        violation,
        blamed,
        restarted: restarted.map(|(call, _)| *call),
        only_not_atomic,
        source: Some(Source {
            file: test.file.clone(),
            line: test.lines.0,
        }),
        allowed: serial
            .iter()
            .filter(|run| run.restarted.is_none())
            .map(call_outcomes)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .take(MAX_LISTED_SERIAL_OUTCOMES)
            .collect(),
        order: violated_real_time_orders(&executed.history, &serial),
        exemptions,
        test: test
            .scenarios
            .is_empty()
            .then(|| regression_test(&test.file, test.lines, &text, &frames, &stage.program.directory))
            .flatten(),
        text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn none_is_no_failure_of_an_operation_that_takes_a_payload() {
        let (insert, get) = ([Domain::Range(1, 3), Domain::Unique], [Domain::Range(1, 3)]);
        assert!(!looks_like_failed_call(&insert, "None"));
        assert!(looks_like_failed_call(&insert, "Err(Full("));
        assert!(looks_like_failed_call(&get, "None"));
    }
}
