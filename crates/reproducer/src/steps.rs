//! Matches the calls of a finding's scenario with the operations of its test.

use crate::chain::{BuilderChain, ParsedOperation};
use crate::error::Error;
use deadheat_report::scenario::{Call, Scenario};
use syn::Expr;

/// One call of a scenario, with the test's operation that it invokes.
pub(crate) struct ScenarioStep<'a> {
    /// The index of the call among all calls of the scenario.
    pub index: usize,
    pub call: &'a Call,
    pub operation: &'a ParsedOperation<'a>,
    pub argument_numbers: Vec<u8>,
}

/// Splits the scenario's calls into parts: those before the threads start, those of each thread, and those after the threads end.
pub(crate) fn steps_by_thread<'a>(
    chain: &'a BuilderChain<'a>,
    scenario: &'a Scenario,
) -> Result<Vec<Vec<ScenarioStep<'a>>>, Error> {
    if scenario.threads > scenario.text.len() + 1 {
        return Err(Error::Mismatch("it has more threads than its text".into()));
    }
    let mut parts = Vec::from_iter((0..scenario.threads + 2).map(|_| Vec::new()));
    for (index, call) in scenario.calls.iter().enumerate() {
        let unreadable = || Error::Mismatch(format!("the call `{}` cannot be read", call.call));
        let (name, numbers) =
            (call.call.strip_suffix(')').and_then(|text| text.split_once('('))).ok_or_else(unreadable)?;
        let numbers = numbers.split_terminator(',').map(|number| number.trim().parse());
        let operation = (chain.operations.iter().find(|operation| operation.name == name))
            .ok_or_else(|| Error::Mismatch(format!("the test has no operation `{name}`")))?;
        parts.get_mut(call.part).ok_or_else(unreadable)?.push(ScenarioStep {
            index,
            call,
            operation,
            argument_numbers: numbers.collect::<Result<_, _>>().map_err(|_| unreadable())?,
        });
    }
    Ok(parts)
}

/// The constructor whose name starts the scenario's text (`name: ...`), or the test's first constructor if none is named.
pub(crate) fn constructor_of_scenario<'a>(chain: &BuilderChain<'a>, scenario: &Scenario) -> Result<&'a Expr, Error> {
    let name = scenario.text.split_once(": ").map_or("", |(name, _)| name.trim());
    let found = chain.constructors.iter().find(|(own, _)| own == name);
    found
        .map(|(_, make)| *make)
        .ok_or_else(|| Error::Mismatch(format!("the test has no constructor `{name}`")))
}

/// Whether a sequence of calls uses an object of this kind before it creates one.
pub(crate) fn uses_object_before_creating_it(part: &[ScenarioStep], kind: usize) -> bool {
    let mut operations = part.iter().map(|step| step.operation);
    let first = operations.find(|operation| operation.receiver == kind || operation.produces == Some(kind));
    first.is_some_and(|operation| operation.receiver == kind)
}
