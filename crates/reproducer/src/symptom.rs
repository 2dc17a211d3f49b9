//! Decides how a native execution of a finding's calls reveals the bug, and writes the constants that the reproducer checks each execution
//! against.

use crate::chain::BuilderChain;
use crate::error::Error;
use deadheat_report::scenario::{Outcome, Scenario, Violation};

/// Describes when the reproducer fails, for the comment at the top of its file.
pub(crate) fn failure_condition_text(scenario: &Scenario) -> &'static str {
    let has_panic = (scenario.calls.iter()).any(|call| matches!(call.outcome, Outcome::Panicked(_)));
    match scenario.violation {
        Some(Violation::NotLinearizable) => {
            "It fails on a panic, or if the calls give the results in `WRONG`, which no serial order of them gives."
        }
        Some(Violation::Blocked) if scenario.restarted.is_some() => {
            "It fails on a panic, or if the calls end as in `WRONG` and one stays blocked although the same call\n\
             returns when it is started afresh. Rounds that block in another way are abandoned."
        }
        Some(Violation::Blocked) => {
            "It fails on a panic, or if the calls end as in `WRONG` and stay blocked for a second.\n\
             Rounds that block in another way are abandoned."
        }
        Some(Violation::Leak) => "It fails on a panic, or if a payload is still alive after the structure was dropped.",
        None if has_panic => "It fails on a panic.",
        None => {
            "It fails on a panic or a crash. A data race or a use after free may cause neither, so run it under\n\
             Miri or a sanitizer (`-Zsanitizer=thread` or `-Zsanitizer=address`):\n\n    \
             MIRIFLAGS=\"-Zmiri-ignore-leaks -Zmiri-many-seeds\" cargo +nightly miri test\n"
        }
    }
}

/// The outcome of a call as the reproducer's harness prints it, such as its result or `(panics)`.
pub(crate) fn outcome_text(outcome: &Outcome) -> &str {
    match outcome {
        Outcome::NotCalled => "(not reached)",
        Outcome::Pending => "(has not returned)",
        Outcome::Returned(result) => result,
        Outcome::Panicked(_) => "(panics)",
    }
}

fn is_violation_shown_by_call_results(scenario: &Scenario) -> bool {
    matches!(
        scenario.violation,
        Some(Violation::NotLinearizable | Violation::Blocked)
    )
}

/// Returns an error if a correct data structure could give the finding's outcomes too, or if the scenario refers to a missing call.
pub(crate) fn check_finding_is_detectable(chain: &BuilderChain, scenario: &Scenario) -> Result<(), Error> {
    let calls = &scenario.calls;
    let is_pending = |index: usize| calls.get(index).is_some_and(|call| call.outcome == Outcome::Pending);
    if scenario.order.iter().any(|&(a, b)| a.max(b) >= calls.len()) || !scenario.restarted.is_none_or(is_pending) {
        return Err(Error::Mismatch("it refers to a call that it does not have".into()));
    }
    let is_like = |serial: &Vec<Outcome>| {
        calls
            .iter()
            .zip(serial)
            .all(|(call, serial)| match (&call.outcome, serial) {
                (Outcome::Returned(own), Outcome::Returned(other)) if own != other => (call.call.split_once('('))
                    .is_some_and(|(name, _)| chain.ignored_results.iter().any(|own| own == name)),
                (own, other) => own == other,
            })
    };
    let rests_on_outcomes =
        is_violation_shown_by_call_results(scenario) && scenario.order.is_empty() && scenario.restarted.is_none();
    if rests_on_outcomes && scenario.allowed.iter().any(is_like) {
        let reason =
            "a serial run has the same results, apart from ignored ones, and the finding names no order of calls";
        return Err(Error::Indistinct(reason.into()));
    }
    Ok(())
}

/// Generates the source of the constants that the harness code in `templates` refers to.
pub(crate) fn harness_constants_source(scenario: &Scenario) -> String {
    let (mut names, mut wrong) = (String::new(), String::new());
    for (index, call) in scenario.calls.iter().enumerate() {
        let part = match call.part {
            0 => "before".into(),
            part if part > scenario.threads => "after".into(),
            part => format!("thread {part}"),
        };
        names += &format!("    {:?},\n", format!("{part}: {}", call.call));
        wrong += &format!("    {:?}, // {index}: {}\n", outcome_text(&call.outcome), call.call);
    }
    let wrong = if is_violation_shown_by_call_results(scenario) {
        format!("Some([\n{wrong}])")
    } else {
        "None".into()
    };
    format!(
        "const THREADS: usize = {};\n\
         const CALLS: usize = {};\n\
         const NAMES: [&str; CALLS] = [\n{names}];\n\
         /// A round fails if every call has this outcome.\n\
         const WRONG: Option<[&str; CALLS]> = {wrong};\n\
         /// Those outcomes are wrong only if the first call of each pair returned before the second began.\n\
         const ORDER: &[(usize, usize)] = &{:?};\n\
         /// The blocked call that must return when it is started afresh.\n\
         const RESTARTED: Option<usize> = {:?};\n",
        scenario.threads,
        scenario.calls.len(),
        scenario.order,
        scenario.restarted,
    )
}
