//! Writes the calls of one thread, and tracks the guards and futures that the thread holds.

use super::{Handles, Writer};
use crate::chain::{Action, Operation, Origin};
use crate::closure::{Inlined, inline, on_place};
use crate::error::Error;
use crate::steps::Step;
use crate::symptom;

/// A guard or a future that its thread has not consumed.
struct Held<'s, 'a> {
    variable: String,
    /// The call that returned the guard or future.
    origin: &'s Step<'a>,
    /// The call that would have returned the guard or future was skipped, so the variable does not exist.
    is_missing: bool,
}

/// For each call on a guard or future, the position of the call that returned its receiver, which is the newest one not yet consumed.
fn origins(part: &[Step], is_held: impl Fn(usize) -> bool) -> Result<Vec<Option<usize>>, Error> {
    let (mut open, mut origins) = (Vec::<usize>::new(), Vec::new());
    for (position, Step { operation, call, .. }) in part.iter().enumerate() {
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
            if operation.consumes {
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

/// The positions of the calls that use a handle while a guard or future from it is held, and of the calls that returned those.
fn overlapping(part: &[Step], origins: &[Option<usize>]) -> Vec<usize> {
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

impl<'a> Writer<'a> {
    pub(super) fn calls(&mut self, part: &[Step<'a>], handles: &mut Handles) -> Result<(), Error> {
        let origins = origins(part, |kind| matches!(self.chain.kinds[kind].origin, Origin::Held))?;
        let overlapping = overlapping(part, &origins);
        let restarted =
            (self.restarted.as_ref()).and_then(|(index, _)| part.iter().position(|own| own.index == *index));
        // An await is started afresh from the call that made its future.
        let restart_from = restarted.map(|own| {
            origins[own]
                .filter(|_| part[own].operation.action == Action::Await)
                .unwrap_or(own)
        });
        let mut held: Vec<Option<Held>> = Vec::new();
        for (position, step) in part.iter().enumerate() {
            if let Some(restarted) = restarted.filter(|_| restart_from == Some(position)) {
                self.prepare_restart(step, part[restarted].index, handles)?;
            }
            match symptom::outcome(&step.call.outcome) {
                "()" => self.comment(&step.call.call),
                outcome => self.comment(&format!("{} -> {outcome}", step.call.call)),
            }
            let returned = match origins[position].and_then(|origin| held[origin].as_ref()) {
                Some(receiver) => self.on_held(step, receiver).map(|()| None)?,
                None => self.on_handle(step, handles, overlapping.contains(&position))?,
            };
            held.push(returned);
            if let Some((_, spare)) = self.restarted.clone().filter(|_| restarted == Some(position)) {
                self.emit(format!("drop({spare}.lock().unwrap().take());"));
            }
        }
        Ok(())
    }

    fn skip(&mut self, step: &Step) -> String {
        self.body.keeps = true;
        format!("{}.skip({})", self.body.round, step.index)
    }

    /// Inlines the user's code for a call. `borrow` is the prefix for the receiver, such as `&mut `; with `None`, each method call borrows
    /// it.
    fn apply(&mut self, step: &Step<'a>, borrow: Option<&str>, receiver: &str) -> Result<Inlined, Error> {
        let mismatch = || Error::Mismatch(format!("`{}` does not match its operation", step.call.call));
        let code = step.operation.code.ok_or_else(mismatch)?;
        let mut numbers = step.numbers.iter().copied();
        let mut values = vec![format!("{}{receiver}", borrow.unwrap_or("&"))];
        if step.operation.has_argument {
            values.push(self.arguments.write(code, &mut numbers)?);
        }
        if numbers.next().is_some() {
            return Err(mismatch());
        }
        self.body.inlined.push(code);
        match on_place(code, receiver).filter(|_| borrow.is_none()) {
            Some(code) => inline(&code, &values[1..]),
            // The braces keep the binding, so that the receiver is moved even if the code only borrows it.
            None if step.operation.consumes => {
                values[0] = format!("{{ {receiver} }}");
                inline(code, &values)
            }
            None => inline(code, &values),
        }
    }

    fn on_held(&mut self, step: &Step<'a>, held: &Held) -> Result<(), Error> {
        let (round, index, variable) = (self.body.round.clone(), step.index, &held.variable);
        let is_awaited = held.origin.operation.action == Action::StartGuard;
        let may_be_none =
            held.origin.operation.action == Action::TryGuard || is_awaited && step.operation.action == Action::Call;
        let (is_optional, field) = (may_be_none && !held.is_missing, if is_awaited { ".guard" } else { "" });
        let borrow = match (step.operation.consumes, is_optional) {
            (true, _) => "",
            (false, true) => "&mut *",
            (false, false) => "&mut ",
        };
        let call = match step.operation.action {
            _ if held.is_missing => self.skip(step),
            Action::Poll if is_awaited => format!("{round}.poll_guard({index}, &mut {variable})"),
            Action::Await if is_awaited => format!("{round}.wait_for_guard({index}, &mut {variable})"),
            Action::Poll => format!("{round}.poll({index}, &mut {variable})"),
            Action::Await => format!("{round}.wait({index}, {variable})"),
            Action::Drop => format!("{round}.call({index}, || drop({variable}))"),
            _ => format!(
                "{round}.call({index}, {})",
                self.apply(step, Some(borrow), variable)?.closure()
            ),
        };
        let skip = if is_optional { self.skip(step) } else { String::new() };
        self.emit(match (is_optional, step.operation.consumes) {
            (false, _) => format!("{call};"),
            (true, true) => format!("match {{ {variable} }}{field} {{ Some({variable}) => {call}, None => {skip} }}"),
            (true, false) => format!("match &mut {variable}{field} {{ Some({variable}) => {call}, None => {skip} }}"),
        });
        Ok(())
    }

    /// Writes a call on a handle or the shared object, and returns the guard or future that it gives the thread.
    fn on_handle<'s>(
        &mut self,
        step: &'s Step<'a>,
        handles: &mut Handles,
        overlaps: bool,
    ) -> Result<Option<Held<'s, 'a>>, Error> {
        let (round, index, operation) = (self.body.round.clone(), step.index, step.operation);
        let variable = (operation.produces).map_or_else(String::new, |kind| self.fresh(&self.chain.kinds[kind].name));
        let receiver = handles[operation.receiver].clone();
        let borrow = match operation.receiver == 0 || operation.consumes {
            true => Some(""),
            false => (!overlaps).then_some("&mut "),
        };
        let statement = match (&receiver, operation.action, operation.produces) {
            (None, ..) => self.skip(step),
            (Some(handle), Action::Drop, _) => format!("{round}.call({index}, || drop({handle}))"),
            (Some(_), Action::Replace, Some(kind)) => {
                let made = match &handles[kind] {
                    Some(original) if kind == operation.receiver => format!("{original}.clone()"),
                    _ => self.make(kind, handles)?.unwrap_or_default(),
                };
                let code = match handles[kind].replace(variable.clone()) {
                    Some(old) => format!("{{ let {variable} = {made}; drop({old}); {variable} }}"),
                    None => made,
                };
                format!("let mut {variable} = {round}.keep({index}, || {code})")
            }
            (Some(receiver), action, _) => {
                let code = self.apply(step, borrow, receiver)?.closure();
                match action {
                    Action::Guard => format!("let mut {variable} = {round}.keep({index}, {code})"),
                    Action::TryGuard => format!("let mut {variable} = {round}.try_keep({index}, {code})"),
                    Action::Start => format!("let mut {variable} = {round}.start({index}, {code})"),
                    Action::StartGuard => format!("let mut {variable} = {round}.start_guard({index}, {code})"),
                    _ => format!("{round}.call({index}, {code})"),
                }
            }
        };
        self.emit(format!("{statement};"));
        self.body.keeps |= operation.produces.is_some();
        self.body.has_futures |= operation.action.starts();
        self.body.awaits_guards |= operation.action == Action::StartGuard;
        handles[operation.receiver].take_if(|_| operation.consumes);
        let is_held = matches!(operation.action, Action::Guard | Action::TryGuard) || operation.action.starts();
        Ok(is_held.then_some(Held {
            variable,
            origin: step,
            is_missing: receiver.is_none(),
        }))
    }

    /// Saves a spare receiver for the blocked call `index`, which begins with `step`, and prepares the statement that retries the call.
    ///
    /// The spare handle lives only as long as the call, so that it keeps no channel open.
    fn prepare_restart(&mut self, step: &Step<'a>, index: usize, handles: &Handles) -> Result<(), Error> {
        let (kind, round) = (step.operation.receiver, self.body.round.clone());
        let spare = self.restarted.clone().unwrap_or_default().1;
        let is_clone = |own: &Operation| own.receiver == kind && own.produces == Some(kind);
        let made = match &handles[kind] {
            Some(shared) if kind == 0 => Some(shared.clone()),
            Some(handle) if self.chain.operations.iter().any(is_clone) => Some(format!("{handle}.clone()")),
            _ => self.make(kind, handles)?,
        };
        let made = made.ok_or_else(|| {
            let call = &step.call.call;
            Error::Indistinct(format!(
                "`{call}` may block with these results, and has no second receiver to start it afresh"
            ))
        })?;
        self.emit(format!("*{spare}.lock().unwrap() = Some({made});"));
        let receiver = self.fresh("receiver");
        let borrow = if kind == 0 || step.operation.consumes {
            ""
        } else {
            "&mut "
        };
        let mut call = self.apply(step, Some(borrow), &receiver)?.expression();
        if step.operation.action.starts() {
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
