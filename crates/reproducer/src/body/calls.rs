//! Writes the calls of one thread, and tracks the guards and futures that the thread holds.

use super::{HandleVariables, ScenarioRunCodeWriter};
use crate::chain::{OperationAction, ParsedOperation, ReceiverOrigin};
use crate::closure::{InlinedCall, inline_call, substitute_receiver};
use crate::error::Error;
use crate::steps::ScenarioStep;
use crate::symptom;

/// A guard or a future that its thread has not consumed.
struct HeldGuardOrFuture<'s, 'a> {
    variable: String,
    /// The call that returned the guard or future.
    origin: &'s ScenarioStep<'a>,
    /// The call that would have returned the guard or future was skipped, so the variable does not exist.
    is_missing: bool,
}

/// For each call on a guard or future, the position of the call that returned its receiver, which is the newest one not yet consumed.
fn positions_of_calls_creating_receiver(
    part: &[ScenarioStep],
    is_held: impl Fn(usize) -> bool,
) -> Result<Vec<Option<usize>>, Error> {
    let (mut open, mut origins) = (Vec::<usize>::new(), Vec::new());
    for (position, ScenarioStep { operation, call, .. }) in part.iter().enumerate() {
        let newest = open
            .iter()
            .rposition(|origin| part[*origin].operation.produces == Some(operation.receiver));
        let newest = newest.filter(|_| is_held(operation.receiver));
        if newest.is_none() && is_held(operation.receiver) {
            return Err(Error::Mismatch(format!(
                "`{}` has no guard or future to act on",
                call.call
            )));
        }
        origins.push(newest.map(|newest| {
            if operation.consumes_receiver {
                open.remove(newest)
            } else {
                open[newest]
            }
        }));
        if operation.produces.is_some_and(&is_held) {
            open.push(position);
        }
    }
    match open.first() {
        Some(origin) => Err(Error::Mismatch(format!(
            "the result of `{}` is never released",
            part[*origin].call.call
        ))),
        None => Ok(origins),
    }
}

/// The positions of the calls that use a handle while a guard or future from it is held, and of the calls that returned that guard or
/// future.
fn calls_with_overlapping_borrows(part: &[ScenarioStep], origins: &[Option<usize>]) -> Vec<usize> {
    let mut found = Vec::new();
    for (end, start) in origins
        .iter()
        .enumerate()
        .filter_map(|(end, start)| Some((end, (*start)?)))
    {
        for between in (start + 1..end).filter(|own| part[*own].operation.receiver == part[start].operation.receiver) {
            found.extend([start, between]);
        }
    }
    found
}

impl<'a> ScenarioRunCodeWriter<'a> {
    pub(super) fn emit_thread_calls(
        &mut self,
        part: &[ScenarioStep<'a>],
        handles: &mut HandleVariables,
    ) -> Result<(), Error> {
        let origins = positions_of_calls_creating_receiver(part, |kind| {
            matches!(self.chain.kinds[kind].origin, ReceiverOrigin::Held)
        })?;
        let overlapping = calls_with_overlapping_borrows(part, &origins);
        let restarted =
            (self.restarted.as_ref()).and_then(|(index, _)| part.iter().position(|own| own.index == *index));
        // An await is started afresh from the call that made its future.
        let restart_from = restarted.map(|own| {
            origins[own]
                .filter(|_| part[own].operation.action == OperationAction::Await)
                .unwrap_or(own)
        });
        let mut held: Vec<Option<HeldGuardOrFuture>> = Vec::new();
        for (position, step) in part.iter().enumerate() {
            if let Some(restarted) = restarted.filter(|_| restart_from == Some(position)) {
                self.prepare_blocked_call_retry(step, part[restarted].index, handles)?;
            }
            match symptom::outcome_text(&step.call.outcome) {
                "()" => self.emit_comment(&step.call.call),
                outcome => self.emit_comment(&format!("{} -> {outcome}", step.call.call)),
            }
            let returned = match origins[position].and_then(|origin| held[origin].as_ref()) {
                Some(receiver) => self.emit_call_on_guard_or_future(step, receiver).map(|()| None)?,
                None => self.emit_call_on_handle(step, handles, overlapping.contains(&position))?,
            };
            held.push(returned);
            if let Some((_, spare)) = self.restarted.clone().filter(|_| restarted == Some(position)) {
                self.emit_code(format!("drop({spare}.lock().unwrap().take());"));
            }
        }
        Ok(())
    }

    fn skipped_call_expression(&mut self, step: &ScenarioStep) -> String {
        self.body.needs_keep_support = true;
        format!("{}.skip({})", self.body.round, step.index)
    }

    /// Inlines the user's code for a call. `borrow` is the prefix for the receiver, such as `&mut `; with `None`, each method call borrows
    /// the receiver itself.
    fn inline_operation_code(
        &mut self,
        step: &ScenarioStep<'a>,
        borrow: Option<&str>,
        receiver: &str,
    ) -> Result<InlinedCall, Error> {
        let mismatch = || Error::Mismatch(format!("`{}` does not match its operation", step.call.call));
        let code = step.operation.code.ok_or_else(mismatch)?;
        let mut numbers = step.argument_numbers.iter().copied();
        let mut values = vec![format!("{}{receiver}", borrow.unwrap_or("&"))];
        if step.operation.has_argument {
            values.push(self.arguments.argument_expression(code, &mut numbers)?);
        }
        if numbers.next().is_some() {
            return Err(mismatch());
        }
        self.body.inlined.push(code);
        match substitute_receiver(code, receiver).filter(|_| borrow.is_none()) {
            Some(code) => inline_call(&code, &values[1..]),
            // The braces keep the binding, so that the receiver is moved even if the code only borrows it.
            None if step.operation.consumes_receiver => {
                values[0] = format!("{{ {receiver} }}");
                inline_call(code, &values)
            }
            None => inline_call(code, &values),
        }
    }

    fn emit_call_on_guard_or_future(&mut self, step: &ScenarioStep<'a>, held: &HeldGuardOrFuture) -> Result<(), Error> {
        let (round, index, variable) = (self.body.round.clone(), step.index, &held.variable);
        let is_awaited = held.origin.operation.action == OperationAction::StartGuard;
        let may_be_none = held.origin.operation.action == OperationAction::TryGuard
            || is_awaited && step.operation.action == OperationAction::Call;
        let (is_optional, field) = (may_be_none && !held.is_missing, if is_awaited { ".guard" } else { "" });
        let borrow = match (step.operation.consumes_receiver, is_optional) {
            (true, _) => "",
            (false, true) => "&mut *",
            (false, false) => "&mut ",
        };
        let call = match step.operation.action {
            _ if held.is_missing => self.skipped_call_expression(step),
            OperationAction::Poll if is_awaited => format!("{round}.poll_guard({index}, &mut {variable})"),
            OperationAction::Await if is_awaited => format!("{round}.wait_for_guard({index}, &mut {variable})"),
            OperationAction::Poll => format!("{round}.poll({index}, &mut {variable})"),
            OperationAction::Await => format!("{round}.wait({index}, {variable})"),
            OperationAction::Drop => format!("{round}.call({index}, || drop({variable}))"),
            _ => format!(
                "{round}.call({index}, {})",
                self.inline_operation_code(step, Some(borrow), variable)?
                    .closure_source()
            ),
        };
        let skip = if is_optional {
            self.skipped_call_expression(step)
        } else {
            String::new()
        };
        self.emit_code(match (is_optional, step.operation.consumes_receiver) {
            (false, _) => format!("{call};"),
            (true, true) => format!("match {{ {variable} }}{field} {{ Some({variable}) => {call}, None => {skip} }}"),
            (true, false) => format!("match &mut {variable}{field} {{ Some({variable}) => {call}, None => {skip} }}"),
        });
        Ok(())
    }

    /// Writes a call on a handle or the shared object, and returns the guard or future that it gives the thread.
    fn emit_call_on_handle<'s>(
        &mut self,
        step: &'s ScenarioStep<'a>,
        handles: &mut HandleVariables,
        overlaps: bool,
    ) -> Result<Option<HeldGuardOrFuture<'s, 'a>>, Error> {
        let (round, index, operation) = (self.body.round.clone(), step.index, step.operation);
        let variable = (operation.produces).map_or_else(String::new, |kind| {
            self.fresh_variable_name(&self.chain.kinds[kind].name)
        });
        let receiver = handles[operation.receiver].clone();
        let borrow = match operation.receiver == 0 || operation.consumes_receiver {
            true => Some(""),
            false => (!overlaps).then_some("&mut "),
        };
        let statement = match (&receiver, operation.action, operation.produces) {
            (None, ..) => self.skipped_call_expression(step),
            (Some(handle), OperationAction::Drop, _) => format!("{round}.call({index}, || drop({handle}))"),
            (Some(_), OperationAction::Replace, Some(kind)) => {
                let made = match &handles[kind] {
                    Some(original) if kind == operation.receiver => format!("{original}.clone()"),
                    _ => self.new_handle_expression(kind, handles)?.unwrap_or_default(),
                };
                let code = match handles[kind].replace(variable.clone()) {
                    Some(old) => format!("{{ let {variable} = {made}; drop({old}); {variable} }}"),
                    None => made,
                };
                format!("let mut {variable} = {round}.keep({index}, || {code})")
            }
            (Some(receiver), action, _) => {
                let code = self.inline_operation_code(step, borrow, receiver)?.closure_source();
                match action {
                    OperationAction::Guard => format!("let mut {variable} = {round}.keep({index}, {code})"),
                    OperationAction::TryGuard => format!("let mut {variable} = {round}.try_keep({index}, {code})"),
                    OperationAction::Start => format!("let mut {variable} = {round}.start({index}, {code})"),
                    OperationAction::StartGuard => format!("let mut {variable} = {round}.start_guard({index}, {code})"),
                    _ => format!("{round}.call({index}, {code})"),
                }
            }
        };
        self.emit_code(format!("{statement};"));
        self.body.needs_keep_support |= operation.produces.is_some();
        self.body.has_futures |= operation.action.starts_future();
        self.body.awaits_guards |= operation.action == OperationAction::StartGuard;
        handles[operation.receiver].take_if(|_| operation.consumes_receiver);
        let is_held = matches!(operation.action, OperationAction::Guard | OperationAction::TryGuard)
            || operation.action.starts_future();
        Ok(is_held.then_some(HeldGuardOrFuture {
            variable,
            origin: step,
            is_missing: receiver.is_none(),
        }))
    }

    /// Saves a spare receiver for the blocked call `index`, which begins with `step`, and prepares the statement that retries the call.
    ///
    /// The spare handle lives only as long as the call, so that it keeps no channel open.
    fn prepare_blocked_call_retry(
        &mut self,
        step: &ScenarioStep<'a>,
        index: usize,
        handles: &HandleVariables,
    ) -> Result<(), Error> {
        let (kind, round) = (step.operation.receiver, self.body.round.clone());
        let spare = self.restarted.clone().unwrap_or_default().1;
        let is_clone = |own: &ParsedOperation| own.receiver == kind && own.produces == Some(kind);
        let made = match &handles[kind] {
            Some(shared) if kind == 0 => Some(shared.clone()),
            Some(handle) if self.chain.operations.iter().any(is_clone) => Some(format!("{handle}.clone()")),
            _ => self.new_handle_expression(kind, handles)?,
        };
        let made = made.ok_or_else(|| {
            let call = &step.call.call;
            Error::Indistinct(format!(
                "`{call}` may block with these results, and has no second receiver to start it afresh"
            ))
        })?;
        self.emit_code(format!("*{spare}.lock().unwrap() = Some({made});"));
        let receiver = self.fresh_variable_name("receiver");
        let borrow = if kind == 0 || step.operation.consumes_receiver {
            ""
        } else {
            "&mut "
        };
        let mut call = self
            .inline_operation_code(step, Some(borrow), &receiver)?
            .expression_source();
        if step.operation.action.starts_future() {
            call = format!("{round}.block_on(Box::pin({call}))");
        }
        self.restart = format!(
            "if {round}.stays_blocked({index}) {{ \
                 let {receiver} = {spare}.lock().unwrap().take(); \
                 if let Some(mut {receiver}) = {receiver} {{ let _result = {call}; {round}.fail_if_still_blocked(); }} \
             }}"
        );
        Ok(())
    }
}
