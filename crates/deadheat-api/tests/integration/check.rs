//! The checker and the scenario's text, on generated scenarios and histories.

use deadheat_api::protocol::check::{Check, SerialRuns, Verdict};
use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::generate::{Generator, smaller};
use deadheat_api::protocol::history::{History, Note, Outcome};
use deadheat_api::protocol::orders;
use deadheat_api::protocol::scenario::{Call, Scenario};
use std::collections::VecDeque;

/// A queue with room for two. `push` may fail without a reason.
const QUEUE: &str = "deadheat-api\t1\nkind\tshared\nop\tpush\t0\tkeeps\t-\t1-2\nfailure\tfalse\nop\tpop\t0\tkeeps\t-\nop\tlen\t0\tkeeps\t-\n";
const CHANNEL: &str = "deadheat-api\t1\nkind\tshared\nkind\tcloneable\nkind\tunique\nkind\tguard\nop\ttx.send\t1\tkeeps\t-\tunique\t0-1\n\
    op\ttx.drop\t1\tconsumes\t-\nop\trx.peek\t2\tkeeps\t3\nop\trx.peek.get\t3\tkeeps\t-\nop\trx.peek.drop\t3\tconsumes\t-\n";

fn apply(queue: &mut VecDeque<u8>, call: &Call) -> String {
    match call.operation {
        0 => (queue.len() < 2 && {
            queue.push_back(call.arguments[0]);
            true
        })
        .to_string(),
        1 => format!("{:?}", queue.pop_front()),
        _ => queue.len().to_string(),
    }
}

/// Every permutation of the calls that keeps the order of each thread, with the prefix first and the suffix last.
fn orders(scenario: &Scenario, made: &mut Vec<usize>, all: &mut Vec<Vec<usize>>) {
    let parts = Vec::from_iter(scenario.calls().map(|(part, _)| part));
    if made.len() == parts.len() {
        return all.push(made.clone());
    }
    for next in 0..parts.len() {
        let must_precede = |call: &usize| [parts[next], 0].contains(&parts[*call]) || parts[next] == scenario.suffix();
        if !made.contains(&next) && (0..next).filter(must_precede).all(|call| made.contains(&call)) {
            made.push(next);
            orders(scenario, made, all);
            made.pop();
        }
    }
}

fn serial_runs(scenario: &Scenario) -> SerialRuns {
    let (mut all, calls) = (Vec::new(), Vec::from_iter(scenario.calls().map(|(_, call)| call)));
    orders(scenario, &mut Vec::new(), &mut all);
    assert_eq!(all.len() as u64, scenario.orders());
    let run = |order: &Vec<usize>| {
        let (mut queue, mut history) = (VecDeque::new(), History::new(calls.len()));
        for (time, call) in (0..).zip(order) {
            let result = if calls[*call].is_omitted {
                String::new()
            } else {
                apply(&mut queue, calls[*call])
            };
            history.add(Note::Call, *call as u64, "", 2 * time);
            history.add(Note::Return, *call as u64, &result, 2 * time + 1);
        }
        history
    };
    all.iter().chain(all.first()).map(run).collect()
}

/// Wing and Gong's search: any call that no other has returned before may take effect next.
fn is_linearizable(calls: &[&Call], history: &History, left: &[usize], queue: &VecDeque<u8>) -> bool {
    let entries = &history.entries;
    left.is_empty()
        || left.iter().any(|next| {
            let rest = Vec::from_iter(left.iter().copied().filter(|call| call != next));
            let (mut changed, has_result) = (queue.clone(), |result: &str| {
                entries[*next].outcome == Outcome::Returned(result.into())
            });
            rest.iter()
                .all(|other| entries[*other].returned > entries[*next].called)
                && (has_result("false") && is_linearizable(calls, history, &rest, queue)
                    || has_result(&apply(&mut changed, calls[*next]))
                        && is_linearizable(calls, history, &rest, &changed))
        })
}

/// The results of one serial run, some of them from another, with random times.
fn random_history(scenario: &Scenario, runs: &SerialRuns, random: &mut Generator<'_>) -> History {
    let (usual, mut history) = (random.below(runs.len()), History::new(scenario.calls().count()));
    let mut events = vec![0; scenario.parts.len()];
    for time in 0..2 * history.entries.len() as u64 {
        let open = Vec::from_iter((0..events.len()).filter(|part| events[*part] < 2 * scenario.parts[*part].len()));
        let threads = open.iter().filter(|part| **part < scenario.suffix()).count();
        let part = if open[0] == 0 { 0 } else { open[random.below(threads)] };
        let (call, run) = (
            scenario.start_of(part) + events[part] / 2,
            if random.below(4) == 0 {
                random.below(runs.len())
            } else {
                usual
            },
        );
        let Outcome::Returned(result) = &runs[run].entries[call].outcome else {
            unreachable!()
        };
        let fails = result == "true" && random.below(8) == 0;
        history.add(
            [Note::Call, Note::Return][events[part] % 2],
            call as u64,
            if fails { "false" } else { result },
            time,
        );
        events[part] += 1;
    }
    history
}

#[test]
fn the_checker_agrees_with_brute_force() {
    let test = Description::parse(QUEUE).unwrap();
    let (mut random, mut verdicts) = (Generator::new(&test, 1), [0; 2]);
    for steps in [&[0, 1, 1, 1][..], &[1, 2, 2, 1], &[1, 1, 1, 2, 0], &[2, 3, 1, 2]]
        .iter()
        .cycle()
        .take(200)
    {
        let scenario = random.scenario(steps).unwrap();
        let (runs, calls) = (
            serial_runs(&scenario),
            Vec::from_iter(scenario.calls().map(|(_, call)| call)),
        );
        for _ in 0..10 {
            let history = random_history(&scenario, &runs, &mut random);
            let expected = is_linearizable(&calls, &history, &Vec::from_iter(0..calls.len()), &VecDeque::new());
            let check = Check {
                excused: &[],
                test: &test,
                scenario: &scenario,
                history: &history,
                is_real_time: true,
            };
            let verdict = check.verdict(&mut |scenario: &Scenario| Some(serial_runs(scenario)));
            assert_eq!(
                verdict == Verdict::Allowed,
                expected,
                "{}: {history:?}",
                scenario.text(&test)
            );
            verdicts[usize::from(expected)] += 1;
        }
    }
    assert!(verdicts.iter().all(|count| *count > 300), "{verdicts:?}");
}

#[test]
fn orders_that_begin_with_a_wrong_result_are_not_run() {
    let test = Description::parse(QUEUE).unwrap();
    let scenario = Scenario::parse("pop(), pop(), pop(), pop() | len(), len(), len(), len()", &test).unwrap();
    let (runs, mut history, mut requests) = (serial_runs(&scenario), History::new(8), 0);
    for call in 0..8 {
        history.add(Note::Call, call, "", call);
        history.add(Note::Return, call, if call < 4 { "Some(1)" } else { "1" }, 8 + call);
    }
    let check = Check {
        excused: &[],
        test: &test,
        scenario: &scenario,
        history: &history,
        is_real_time: true,
    };
    let verdict = check.verdict(&mut |_: &Scenario| {
        requests += 1;
        Some(runs.clone())
    });
    assert_eq!((verdict, scenario.orders()), (Verdict::WrongResults, 70));
    assert!(requests < 10, "{requests}");
}

#[test]
fn only_a_count_of_handles_may_include_both_of_a_replacement() {
    let text = "deadheat-api\t1\nkind\tshared\nkind\tcloneable\nop\ttx.send\t1\tkeeps\t-\nop\ttx.clone\t1\tkeeps\t1\n\
        op\ttx.drop\t1\tconsumes\t-\n";
    let test = Description::parse(text).unwrap();
    let scenario = Scenario::parse("tx.send() | tx.clone()", &test).unwrap();
    let history = |result: &str, times: &[[u64; 2]]| {
        let mut history = History::new(times.len());
        for (call, [called, returned]) in (0..).zip(times) {
            history.add(Note::Call, call, "", *called);
            history.add(Note::Return, call, if call == 0 { result } else { "()" }, *returned);
        }
        history
    };
    let (after, during) = ([[2, 3], [0, 1]], [[1, 2], [0, 3]]);
    for (is_count, result, times, expected) in [
        (true, "Ok(3)", during, Verdict::Allowed),
        (false, "Ok(3)", during, Verdict::WrongResults),
        (true, "Ok(3)", after, Verdict::WrongResults),
        (true, "Ok(4)", during, Verdict::WrongResults),
        (true, "Ok(1)", during, Verdict::WrongResults),
        (true, "Some(3)", during, Verdict::WrongResults),
    ] {
        let mut serial = |scenario: &Scenario| {
            let threads = scenario.threads().len();
            let run = |order: Vec<usize>| {
                let at = |part| 2 * order.iter().position(|own| *own == part).unwrap() as u64;
                let times = Vec::from_iter((1..=threads).map(|part| [at(part), at(part) + 1]));
                history(&format!("Ok({})", if is_count { threads } else { 2 }), &times)
            };
            let all = orders::all(scenario).into_iter().chain([orders::first(scenario)]);
            Some(SerialRuns::from_iter(all.map(run)))
        };
        let check = Check {
            excused: &[],
            test: &test,
            scenario: &scenario,
            history: &history(result, &times),
            is_real_time: true,
        };
        assert_eq!(check.verdict(&mut serial), expected, "{result} {is_count}");
    }
}

#[test]
fn scenarios_and_descriptions_survive_their_text_and_shrink_to_valid_ones() {
    let test = Description::parse(CHANNEL).unwrap();
    assert_eq!(Description::parse(&test.to_string()).as_ref(), Some(&test));
    let mut random = Generator::new(&test, 2);
    let scenarios = Vec::from_iter((0..200).filter_map(|_| random.scenario(&[1, 2, 1, 1, 1])));
    assert!(scenarios.len() > 50);
    for scenario in scenarios {
        assert_eq!(Scenario::parse(&scenario.text(&test), &test).as_ref(), Ok(&scenario));
        let size = |of: &Scenario| (of.calls().count(), of.threads().concat().len());
        let is_smaller = |less: &Scenario| less.is_valid(&test) && size(less) < size(&scenario);
        assert!(smaller(&scenario, &test).iter().all(is_smaller));
    }
}

#[test]
fn a_call_needs_its_receiver() {
    let test = Description::parse(CHANNEL).unwrap();
    for (text, is_valid) in [
        ("tx.send(1, 0), tx.drop() | tx.send(2, 0) [tx.drop()]", true),
        ("tx.drop() | tx.drop() [tx.drop()]", false),
        ("[tx.drop()] tx.send(1, 0) | rx.peek(), rx.peek.drop()", false),
        ("rx.peek(), rx.peek.drop() | rx.peek(), rx.peek.drop()", false),
        ("rx.peek(), tx.drop(), rx.peek.drop() | tx.drop()", false),
        ("rx.peek() | tx.drop()", false),
    ] {
        assert_eq!(
            Scenario::parse(text, &test).unwrap().is_valid(&test),
            is_valid,
            "{text}"
        );
    }
}
