//! Formats the scenario of a finding (the calls of a generated test and their results) for the terminal and the HTML page.

use super::{Call, Exemption, Outcome, Scenario, Violation};
use deadheat_api::protocol::{history, table};
use std::collections::BTreeSet;

/// The maximum number of serial outcomes that a report lists.
const MAX_LISTED_SERIAL_OUTCOMES: usize = 6;
/// The number of calls shown of a long prefix (the calls before the threads start): half from its start, half from its end.
const MAX_SHOWN_PREFIX_CALLS: usize = 6;
/// The maximum number of characters shown of a call's result.
const MAX_RESULT_CHARS: usize = 60;

fn format_call_outcome(call: &Call, outcome: &Outcome) -> String {
    let outcome = match outcome {
        Outcome::NotCalled => history::Outcome::NotCalled,
        Outcome::Pending => history::Outcome::Pending,
        Outcome::Panicked(_) => history::Outcome::Panicked(String::new()),
        Outcome::Returned(result) => history::Outcome::Returned(match result.char_indices().nth(MAX_RESULT_CHARS) {
            Some((end, _)) => format!("{}...", &result[..end]),
            None => result.clone(),
        }),
    };
    table::cell(&call.call, &outcome)
}

impl Violation {
    /// The title of a finding with this violation. `None` if the finding's kind already describes it.
    pub(crate) fn title(self) -> Option<&'static str> {
        match self {
            Violation::NotLinearizable => Some("linearizability violation"),
            Violation::Leak => Some("leak"),
            Violation::Blocked => None,
        }
    }
}

impl Scenario {
    /// The calls and their results, with one column for each thread.
    pub(crate) fn call_table_lines(&self) -> Vec<String> {
        let mut parts = vec![Vec::new(); self.threads.min(self.calls.len()) + 2];
        for call in &self.calls {
            let text = match call.outcome {
                Outcome::Pending if self.violation != Some(Violation::Blocked) => format!("{}, unfinished", call.call),
                _ => format_call_outcome(call, &call.outcome),
            };
            parts
                .get_mut(call.part)
                .into_iter()
                .for_each(|cells| cells.push(text.clone()));
        }
        if let Some(more) = parts[0]
            .len()
            .checked_sub(MAX_SHOWN_PREFIX_CALLS)
            .filter(|more| *more > 1)
        {
            parts[0].splice(
                MAX_SHOWN_PREFIX_CALLS / 2..MAX_SHOWN_PREFIX_CALLS / 2 + more,
                [format!("({more} more calls)")],
            );
        }
        let constructor = self.text.split_once(": ").map(|(name, _)| format!("made by {name}"));
        constructor.into_iter().chain(table::lines(&parts)).collect()
    }

    fn caller_label(&self, call: &Call) -> String {
        match call.part {
            0 => "before".into(),
            part if part > self.threads => "after".into(),
            thread => format!("thread {thread}"),
        }
    }

    /// Lists the results of serial runs, for the calls where some serial run differs from the failing execution. Empty without a violation.
    pub(crate) fn serial_result_lines(&self) -> Vec<String> {
        let differs = |at: &usize| {
            self.allowed
                .iter()
                .any(|run| run.get(*at) != Some(&self.calls[*at].outcome))
        };
        let shown = Vec::from_iter((0..self.calls.len()).filter(differs));
        let line = |run: &Vec<Outcome>| {
            let made = shown.iter().filter_map(|at| Some((&self.calls[*at], run.get(*at)?)));
            let made =
                Vec::from_iter(made.filter(|(_, outcome)| **outcome != Outcome::Returned(history::SKIPPED.into())));
            let describe = |(call, outcome): &(&Call, &Outcome)| {
                let returns = if **outcome == Outcome::Returned("()".into()) {
                    " returns"
                } else {
                    ""
                };
                format_call_outcome(call, outcome) + returns
            };
            let part = |calls: &[(&Call, &Outcome)]| {
                format!(
                    "{}: {}",
                    self.caller_label(calls[0].0),
                    Vec::from_iter(calls.iter().map(describe)).join(", ")
                )
            };
            Vec::from_iter(made.chunk_by(|a, b| a.0.part == b.0.part).map(part)).join("; ")
        };
        let lines: BTreeSet<String> = self.allowed.iter().map(line).filter(|line| !line.is_empty()).collect();
        let more = lines
            .len()
            .checked_sub(MAX_LISTED_SERIAL_OUTCOMES)
            .filter(|more| *more > 0)
            .map(|more| format!("and {more} more"));
        lines.into_iter().take(MAX_LISTED_SERIAL_OUTCOMES).chain(more).collect()
    }

    /// Explains why a serial run with the same results does not excuse the execution: real-time order, or a call that should have woken.
    pub(crate) fn explain_serial_mismatch(&self) -> Option<String> {
        if let Some(call) = self.restarted.and_then(|at| self.calls.get(at)) {
            let (whose, call) = (self.caller_label(call), &call.call);
            return Some(format!(
                "`{call}` ({whose}) should have woken: the same call returns if it is started afresh"
            ));
        }
        let name = |at: &usize| {
            self.calls
                .get(*at)
                .map(|call| format!("`{}` ({})", call.call, self.caller_label(call)))
        };
        let pairs = self
            .order
            .iter()
            .filter_map(|(a, b)| Some(format!("{} returned before {} began", name(a)?, name(b)?)));
        let pairs = Vec::from_iter(pairs);
        (!pairs.is_empty()).then(|| {
            format!(
                "serial runs with these results have another order: here, {}",
                pairs.join(", and ")
            )
        })
    }

    /// Advises which exemption to add to the test if the behaviour is intended. `others` are the scenarios of the bug's other findings.
    pub(crate) fn hint_to_allow_intended_behaviour<'a>(
        &'a self,
        others: impl Iterator<Item = &'a Scenario>,
    ) -> Option<String> {
        let line = |exemption: &Exemption| match exemption {
            Exemption::MayFail { operation, result } => format!("`.may_fail({operation:?}, {result:?})`"),
            Exemption::IgnoreResult { operation } => format!("`.ignore_result({operation:?})`"),
            Exemption::IgnoreResults => "`.ignore_results()`".into(),
            Exemption::MayBlock { operation } => format!("`.may_block({operation:?})`"),
            Exemption::MayLeak => "`.may_leak()`".into(),
        };
        if self.only_not_atomic {
            let all = [self].into_iter().chain(others).filter(|own| own.only_not_atomic);
            let lines = BTreeSet::from_iter(all.filter_map(|own| own.exemptions.first()).map(line));
            let lines = Vec::from_iter(lines).join(" and ");
            return Some(format!(
                "only results are wrong, and only beside other calls; if they need not be atomic, add {lines} before `.run()`"
            ));
        }
        let lines = Vec::from_iter(self.exemptions.iter().map(line));
        (!lines.is_empty()).then(|| {
            format!(
                "if the structure is meant to allow this, add {} before `.run()`",
                lines.join(" or ")
            )
        })
    }
}
