//! The messages that a run's generated tests (tests that call an API concurrently, through `deadheat-api`) have sent to the tool.

use deadheat_api::protocol::check::Verdict;
use deadheat_api::protocol::description::Description;
use deadheat_api::protocol::history::{History, Note};
use deadheat_api::protocol::scenario::Scenario;
use deadheat_wire::scenario::Message;

/// One execution of a scenario (the calls that each thread of a generated test makes): its history of calls and results, and the number of
/// scheduling points in each call.
pub type ScenarioExecution = (History, Vec<u64>);

/// The messages that the generated tests of a run have reported, and the verdict on their execution.
#[derive(Clone, Debug, Default)]
pub struct Generated {
    /// The messages of the generated tests, in order.
    pub messages: Vec<Message>,
    /// The result of comparing the execution with serial executions of the same calls, if the run executed a scenario (a set of concurrent
    /// API calls).
    pub verdict: Option<Verdict>,
}

impl Generated {
    /// The description of each generated test, or `None` for one that cannot be parsed.
    pub fn test_descriptions(&self) -> impl Iterator<Item = Option<Description>> {
        self.messages.iter().filter_map(|message| match message {
            Message::Description(text) => Some(Description::parse(text)),
            Message::Note { .. } => None,
        })
    }

    /// For each of the scenarios (sets of concurrent API calls) that the run was asked to execute, the executions that it reported.
    pub fn executions_per_scenario(&self, scenarios: &[Scenario]) -> Vec<Vec<ScenarioExecution>> {
        let mut all: Vec<Vec<ScenarioExecution>> = vec![Vec::new(); scenarios.len()];
        let mut current = scenarios.len();
        for (time, message) in (0..).zip(&self.messages) {
            let Message::Note {
                kind,
                number,
                text,
                points,
            } = message
            else {
                continue;
            };
            let (Some(note), at) = (Note::from_u8(*kind), *number as usize) else {
                continue;
            };
            if let (Note::Begin, Some(scenario)) = (note, scenarios.get(at)) {
                let calls = scenario.calls().count();
                all[at].push((History::new(calls), vec![0; calls]));
                current = at;
            }
            let Some((history, paths)) = all.get_mut(current).and_then(|executions| executions.last_mut()) else {
                continue;
            };
            history.add(note, *number, text, time);
            if let (Note::Panic, Some(entry)) = (note, history.entries.get_mut(at)) {
                entry.returned = Some(time);
            }
            if let (Note::Call | Note::Return, Some(path)) = (note, paths.get_mut(at)) {
                *path = points.saturating_sub(*path);
            }
        }
        all
    }
}
