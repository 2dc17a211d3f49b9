//! Searches a program for bugs with many inputs: only with a selected subset of them, and with race detection only in the functions
//! selected for each.
//!
//! The cheapest input comes first, and a candidate belongs to the first input that predicts it. So a candidate that several inputs reach
//! gets its own directed runs with the cheapest, and shared runs with the others. A finding names its input, and the other inputs that
//! reach it.

use crate::budget::Budget;
use crate::options::{HuntError, Options};
use crate::program::explored_input::told;
use crate::source::{HuntRequest, HuntRequestOrFindings, InputSource, InputSourceSummary};
use crate::store::Store;
use crate::suite::inputs::List;
use crate::suite::left_out::{self, LeftOut, Reading};
use crate::suite::measuring::{Inputs, measure};
use crate::suite::selecting::{self, Granularity};
use deadheat_confirm::Program;
use deadheat_pairs::Chosen;
use deadheat_report::notice::InputsNotice;
use deadheat_report::selection::SelectionReport;
use deadheat_report::{Finding, Notice, Stop, Verdict};
use std::collections::BTreeMap;

/// The part of the budget, in tenths, that measuring the inputs may take.
const INPUT_MEASURING_BUDGET_TENTHS: u32 = 3;

/// Options for measuring which functions run concurrently under each input, which decides the inputs that are selected.
#[derive(Clone, Debug)]
pub struct Measuring {
    /// How to read the program's bitcode to find functions that need no measuring. If None, every function is measured.
    pub leaving_out: Option<Reading>,
    /// What the chosen inputs must cover.
    pub granularity: Granularity,
}

/// Runs the program with each input to measure which functions run concurrently, and selects the inputs that cover those.
pub fn select(
    program: &Program,
    list: List,
    options: &Options,
    measuring: &Measuring,
    budget: &Budget,
) -> Result<(Inputs, Vec<Chosen>, SelectionReport), HuntError> {
    let directory = options.store_directory(program);
    let store = Store::open(&directory)?;
    let mut left_out = LeftOut::default();
    if let Some(reading) = &measuring.leaving_out {
        let cache = reading.cache.clone().or(Some(directory.join("modules")));
        let (file, reading) = (
            program.file.clone(),
            Reading {
                cache,
                ..reading.clone()
            },
        );
        let decided = budget.run_until_deadline(move || left_out::decide(&file, &reading))?;
        left_out = decided.unwrap_or_else(LeftOut::undecided);
    }
    let inputs = measure(list.programs, program, options, budget, &store, left_out)?;
    let selection = selecting::select(&inputs, measuring.granularity);
    let mut report = selecting::report(program, &inputs, &selection);
    report.notices.extend(list.notices);
    report.notices.extend(store.warnings.iter().cloned());
    Ok((inputs, selection.chosen, report))
}

/// The indices of the inputs to test, cheapest first, each with the functions to check. None means all functions, for an input whose
/// measurement is in doubt.
fn inputs_cheapest_first(inputs: &Inputs, chosen: Vec<Chosen>) -> Vec<(usize, Option<Vec<u32>>)> {
    let mut all: BTreeMap<_, _> = chosen.into_iter().map(|c| (c.input, Some(c.functions))).collect();
    let in_doubt = (0..inputs.inputs.len()).filter(|input| inputs.inputs[*input].is_in_doubt());
    all.extend(in_doubt.map(|input| (input, None)));
    let mut all: Vec<_> = all.into_iter().collect();
    all.sort_by_key(|(input, _)| inputs.inputs[*input].measured.as_ref().map_or(u64::MAX, |m| m.steps));
    all
}

/// Inputs that the selection left out can be added back, after a bug in the order of calls, only if at most this many inputs remain.
const MAX_DESELECTED_INPUTS_TO_ADD_BACK: usize = 16;

/// The inputs of a list, a directory, a store or a test suite, as a source for a session.
#[derive(Debug)]
pub struct Suite {
    original_program: Program,
    inputs: Inputs,
    chosen: Vec<(usize, Option<Vec<u32>>)>,
    /// How many of the chosen inputs were yielded.
    yielded: usize,
    is_selected: bool,
    /// Whether the remaining inputs are searched in full, as if there were no selection.
    searches_in_full: bool,
    notices: Vec<Notice>,
}

impl Suite {
    /// Prepares the inputs of `list`, measuring them and choosing a subset. Without `measuring`, all are used, with detection in all
    /// functions.
    pub fn open(
        given: &Program,
        list: List,
        options: &Options,
        measuring: Option<&Measuring>,
        budget: &Budget,
    ) -> Result<Suite, HuntError> {
        let (inputs, chosen, selection) = match measuring {
            Some(measuring) => select(
                given,
                list,
                options,
                measuring,
                &budget.first_part(INPUT_MEASURING_BUDGET_TENTHS, 10),
            )?,
            None => {
                let report = SelectionReport {
                    notices: list.notices,
                    ..SelectionReport::default()
                };
                (Inputs::unmeasured(list.programs, options)?, Vec::new(), report)
            }
        };
        let mut chosen = inputs_cheapest_first(&inputs, chosen);
        if chosen.is_empty() && !inputs.inputs.is_empty() && !options.warnings.is_empty() {
            // Static warnings are tried even if no input ran two functions at the same time.
            chosen.push((0, None));
        }
        let mut notices: Vec<Notice> = Vec::new();
        if measuring.is_some() {
            let (functions, functions_chosen) = selection.functions_in_all();
            let (pairs, chosen, listed) = (selection.pairs.len(), chosen.len(), inputs.inputs.len());
            notices.push(
                InputsNotice::Selected {
                    pairs,
                    chosen,
                    listed,
                    functions_chosen,
                    functions,
                }
                .into(),
            );
            notices.extend((chosen < listed).then_some(InputsNotice::OthersSkipped.into()));
        }
        notices.extend(selection.notices.into_iter().map(Notice::Text));
        Ok(Suite {
            original_program: given.clone(),
            inputs,
            chosen,
            yielded: 0,
            is_selected: measuring.is_some(),
            searches_in_full: false,
            notices,
        })
    }

    fn remaining_input_count(&self) -> u32 {
        (self.chosen.len() - self.yielded) as u32
    }
}

impl InputSource for Suite {
    fn next_item(&mut self) -> Result<Option<HuntRequestOrFindings>, HuntError> {
        let Some((input, functions)) = self.chosen.get(self.yielded) else {
            return Ok(None);
        };
        let input = &self.inputs.inputs[*input];
        let task = HuntRequest {
            input: Some(told(input.input.id(), &self.original_program, &input.program)),
            budget_divisor: self.remaining_input_count(),
            functions: functions
                .as_ref()
                .map(|chosen| self.inputs.watched(input, chosen).into()),
            shares_work: self.is_selected,
            searches_in_full: self.searches_in_full,
            ..HuntRequest::new(input.program.clone())
        };
        self.yielded += 1;
        Ok(Some(HuntRequestOrFindings::Hunt(Box::new(task))))
    }

    /// The selection covers memory accesses, so it cannot tell apart inputs whose bugs are in the order of their calls.
    /// Once such a bug has shown and few inputs remain, each of them gets a full hunt.
    fn on_hunt_finished(&mut self, findings: &[Finding]) {
        let is_of_calls = |finding: &Finding| finding.verdict == Verdict::Harmful && finding.accesses.is_empty();
        let left_out =
            (0..self.inputs.inputs.len()).filter(|input| self.chosen.iter().all(|(chosen, _)| chosen != input));
        let is_few = self.inputs.inputs.len().saturating_sub(self.yielded) <= MAX_DESELECTED_INPUTS_TO_ADD_BACK;
        if is_few && findings.iter().any(is_of_calls) {
            let added: Vec<_> = left_out.map(|input| (input, None)).collect();
            let skipped = Notice::from(InputsNotice::OthersSkipped);
            for notice in self.notices.iter_mut().filter(|notice| **notice == skipped) {
                *notice = InputsNotice::OthersAdded.into();
            }
            self.chosen.extend(added);
            self.searches_in_full = true;
        }
    }

    fn finish(&mut self) -> Result<InputSourceSummary, HuntError> {
        Ok(InputSourceSummary {
            known_inputs: self.inputs.inputs.len() as u32,
            inputs_left: self.remaining_input_count(),
            runs: self.inputs.runs,
            notices: std::mem::take(&mut self.notices),
            ..InputSourceSummary::default()
        })
    }

    fn stop_reason(&self, left: u32, interrupted: bool) -> Stop {
        let all = self.chosen.len() as u32;
        if interrupted {
            Stop::Interrupted
        } else {
            Stop::InputsLeftOut { left, all }
        }
    }
}
