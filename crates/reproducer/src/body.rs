//! Writes the statements of one round, which is one execution of the scenario (the calls that each thread makes). Handles, such as the ends
//! of a channel, are created, cloned, moved and dropped as in `deadheat-api`'s `execution.rs`.
//!
//! The scenario alone determines which thread has which handle, so each handle becomes a plain variable.

mod calls;
mod inference;

use crate::argument::ArgumentWriter;
use crate::chain::{BuilderChain, ReceiverOrigin};
use crate::closure::{self, inline_call};
use crate::error::Error;
use crate::location::LexicalScope;
use crate::names::{self, IdentifierSet};
use crate::steps::{self, ScenarioStep, uses_object_before_creating_it};
use deadheat_report::scenario::{Scenario, Violation};
use syn::Expr;

/// The macro that stands for a comment until the code is formatted, because the formatter drops comments.
pub(crate) const COMMENT_PLACEHOLDER_MACRO: &str = "reproducer_comment!";

/// The generated statements of one round (one execution of the scenario), and the support code that they need.
#[derive(Default)]
pub(crate) struct ScenarioRunCode<'a> {
    pub code: String,
    /// The text for each use of [`COMMENT_PLACEHOLDER_MACRO`]. An empty one is a blank line.
    pub comments: Vec<String>,
    /// The user's closures that were inlined.
    pub inlined: Vec<&'a Expr>,
    /// The name of the generated variable that holds the harness's `Round`.
    pub round: String,
    pub needs_keep_support: bool,
    pub has_futures: bool,
    pub awaits_guards: bool,
}

/// For each kind of handle, the name of the variable in which a thread holds one, if it does.
type HandleVariables = Vec<Option<String>>;

struct ScenarioRunCodeWriter<'a> {
    chain: &'a BuilderChain<'a>,
    arguments: ArgumentWriter<'a>,
    used_names: IdentifierSet,
    /// The name of the generated variable that refers to the shared object.
    shared: String,
    /// The index of the blocked call that is retried to show a missed wakeup, and the variable that holds a spare handle for the retry.
    restarted: Option<(usize, String)>,
    /// The statement that retries the blocked call. It is empty until that call has been written.
    restart: String,
    body: ScenarioRunCode<'a>,
}

/// Writes the statements that execute the scenario once. New variables avoid the names in `taken`.
pub(crate) fn write_scenario_run_code<'a>(
    chain: &'a BuilderChain<'a>,
    scope: &'a LexicalScope<'a>,
    scenario: &'a Scenario,
    mut taken: IdentifierSet,
) -> Result<ScenarioRunCode<'a>, Error> {
    let parts = steps::steps_by_thread(chain, scenario)?;
    let on_shared = parts.iter().flatten().filter(|step| step.operation.receiver == 0);
    let parameter = on_shared
        .filter_map(|step| closure::first_parameter_name(step.operation.code?))
        .next();
    let mut fresh = |wish: &str| names::fresh_identifier(&mut taken, wish);
    let (round, owner) = (fresh("round"), fresh("object"));
    let mut writer = ScenarioRunCodeWriter {
        chain,
        arguments: ArgumentWriter {
            items: &scope.items,
            live_payload_counter: (scenario.violation == Some(Violation::Leak)).then(|| fresh("live_payloads")),
        },
        shared: fresh(&parameter.map_or("shared".into(), ToString::to_string)),
        restarted: scenario.restarted.map(|index| (index, fresh("spare"))),
        restart: String::new(),
        used_names: taken,
        body: ScenarioRunCode {
            round,
            ..ScenarioRunCode::default()
        },
    };
    writer.emit_scenario_execution(steps::constructor_of_scenario(chain, scenario)?, &owner, &parts)?;
    Ok(writer.body)
}

impl<'a> ScenarioRunCodeWriter<'a> {
    fn emit_code(&mut self, code: impl AsRef<str>) {
        self.body.code += code.as_ref();
    }

    fn emit_comment(&mut self, text: &str) {
        self.emit_code(format!("{COMMENT_PLACEHOLDER_MACRO}({});", self.body.comments.len()));
        self.body.comments.push(text.into());
    }

    fn fresh_variable_name(&mut self, wish: &str) -> String {
        names::fresh_identifier(&mut self.used_names, wish)
    }

    fn inline_user_closure(&mut self, code: &'a Expr, values: &[String]) -> Result<closure::InlinedCall, Error> {
        self.body.inlined.push(code);
        inline_call(code, values)
    }

    fn emit_scenario_execution(
        &mut self,
        constructor: &'a Expr,
        owner: &str,
        parts: &[Vec<ScenarioStep<'a>>],
    ) -> Result<(), Error> {
        let [prefix, threads @ .., suffix] = parts else {
            return Ok(());
        };
        if let Some(counter) = self.arguments.live_payload_counter.clone() {
            self.emit_code(format!(
                "let {counter} = &*Box::leak(Box::new(std::sync::atomic::AtomicIsize::new(0)));"
            ));
        }
        let mut main = self.emit_object_construction(constructor, owner)?;
        self.emit_type_inference_hints(constructor, parts, &main)?;
        self.emit_main_thread_calls(prefix, &mut main)?;
        let mut returned = self.emit_spawn_and_join(threads, &mut main)?;
        for (kind, slot) in main.iter_mut().enumerate().filter(|(_, slot)| slot.is_none()) {
            *slot = returned.iter_mut().find_map(|handles| handles[kind].take());
        }
        for (name, holds) in &self.chain.invariants {
            let shared = self.shared.clone();
            let holds = self.inline_user_closure(holds, &[shared])?.expression_source();
            let (variable, message) = (
                self.fresh_variable_name("holds"),
                format!("the invariant `{name}` does not hold"),
            );
            self.emit_code(format!(
                "let {variable} = {holds}; assert!({variable}, \"{{}}\", {message:?});"
            ));
        }
        self.emit_main_thread_calls(suffix, &mut main)?;
        returned.push(main);
        for kind in (1..self.chain.kinds.len()).rev() {
            for handle in returned.iter().filter_map(|handles| handles[kind].as_ref()) {
                self.emit_code(format!("drop({handle});"));
            }
        }
        if !self.chain.is_pair {
            self.emit_code(format!("drop({owner});"));
        }
        if let Some(counter) = self.arguments.live_payload_counter.clone() {
            let round = self.body.round.clone();
            self.emit_code(format!(
                "if {counter}.load(std::sync::atomic::Ordering::Relaxed) > 0 {{ {round}.fail(\"a payload is never dropped\"); }}"
            ));
        }
        Ok(())
    }

    fn emit_object_construction(&mut self, constructor: &'a Expr, owner: &str) -> Result<HandleVariables, Error> {
        let (chain, shared) = (self.chain, self.shared.clone());
        let mut main = vec![None; chain.kinds.len()];
        let made = self.typed_constructor_expression(constructor)?;
        if chain.is_pair {
            let [first, second] = [1, 2].map(|kind| {
                main[kind]
                    .insert(self.fresh_variable_name(&chain.kinds[kind].name))
                    .clone()
            });
            self.emit_code(format!("let (mut {first}, mut {second}) = {made};"));
            let is_derived = chain
                .kinds
                .iter()
                .any(|kind| matches!(kind.origin, ReceiverOrigin::Derived(0, _)));
            if is_derived || !chain.invariants.is_empty() || chain.operations.iter().any(|own| own.receiver == 0) {
                self.emit_code(format!("let {shared} = &();"));
            }
        } else {
            self.emit_code(format!("let {owner} = {made}; let {shared} = &{owner};"));
        }
        main[0] = Some(shared);
        Ok(main)
    }

    /// The expression that creates a handle (a value through which a thread uses the tested object) of this kind from a thread's `handles`.
    /// `None` if there is none to clone or derive it from.
    fn new_handle_expression(&mut self, kind: usize, handles: &HandleVariables) -> Result<Option<String>, Error> {
        Ok(match self.chain.kinds[kind].origin {
            ReceiverOrigin::Cloneable => handles[kind].as_ref().map(|original| format!("{original}.clone()")),
            ReceiverOrigin::Derived(parent, make) => match &handles[parent] {
                Some(shared) if parent == 0 => Some(
                    self.inline_user_closure(make, std::slice::from_ref(shared))?
                        .expression_source(),
                ),
                Some(handle) => Some(
                    self.inline_user_closure(make, &[format!("&{handle}")])?
                        .expression_source(),
                ),
                None => None,
            },
            ReceiverOrigin::Shared | ReceiverOrigin::Unique | ReceiverOrigin::Held => None,
        })
    }

    fn declare_handle_variable(
        &mut self,
        kind: usize,
        name: &str,
        handles: &HandleVariables,
    ) -> Result<Option<String>, Error> {
        Ok(self.new_handle_expression(kind, handles)?.map(|made| {
            let variable = self.fresh_variable_name(name);
            self.emit_code(format!("let mut {variable} = {made};"));
            variable
        }))
    }

    fn emit_main_thread_calls(&mut self, part: &[ScenarioStep<'a>], main: &mut HandleVariables) -> Result<(), Error> {
        for (number, kind) in self.chain.kinds.iter().enumerate() {
            if matches!(kind.origin, ReceiverOrigin::Derived(..))
                && main[number].is_none()
                && uses_object_before_creating_it(part, number)
            {
                main[number] = self.declare_handle_variable(number, &kind.name, main)?;
            }
        }
        if (self.restarted.as_ref()).is_some_and(|(index, _)| part.iter().any(|step| step.index == *index)) {
            return Err(Error::Indistinct(
                "the call to start afresh is not in one of the threads".into(),
            ));
        }
        self.emit_thread_calls(part, main)
    }

    /// Gives each thread the handles that it needs. The last user of a kind gets the main thread's handle, so that no unused handle keeps a
    /// channel open.
    fn distribute_handles(
        &mut self,
        threads: &[Vec<ScenarioStep>],
        main: &mut HandleVariables,
    ) -> Result<Vec<HandleVariables>, Error> {
        let mut given = vec![vec![None; main.len()]; threads.len()];
        given.iter_mut().for_each(|handles| handles[0] = main[0].clone());
        for (number, kind) in self.chain.kinds.iter().enumerate().skip(1).rev() {
            let users = Vec::from_iter(
                (0..threads.len()).filter(|thread| uses_object_before_creating_it(&threads[*thread], number)),
            );
            for &thread in &users {
                given[thread][number] = match main[number].take_if(|_| users.last() == Some(&thread)) {
                    None => self.declare_handle_variable(number, &format!("{}_{}", kind.name, thread + 1), main)?,
                    original => original,
                };
            }
        }
        Ok(given)
    }

    /// Writes the code that spawns and joins the threads, and returns the handles that each thread still has at its end.
    fn emit_spawn_and_join(
        &mut self,
        threads: &[Vec<ScenarioStep<'a>>],
        main: &mut HandleVariables,
    ) -> Result<Vec<HandleVariables>, Error> {
        let mut given = self.distribute_handles(threads, main)?;
        let (round, scope) = (self.body.round.clone(), self.fresh_variable_name("scope"));
        if let Some((_, spare)) = self.restarted.clone() {
            self.emit_comment("This slot holds the receiver for the call that is started afresh.");
            self.emit_code(format!("let {spare} = &std::sync::Mutex::new(None);"));
        }
        self.emit_comment("");
        let before = std::mem::take(&mut self.body.code);
        let (mut patterns, mut joins) = (Vec::new(), Vec::new());
        for (number, (part, handles)) in (1..).zip(threads.iter().zip(&mut given)) {
            let thread = self.fresh_variable_name(&format!("thread_{number}"));
            self.emit_code(format!("let {thread} = {round}.spawn({scope}, move || {{"));
            self.emit_thread_calls(part, handles)?;
            let left = Vec::from_iter(handles.iter().skip(1).flatten().cloned());
            self.emit_code(format!(
                "{} }});",
                if left.is_empty() {
                    String::new()
                } else {
                    format_tuple(&left)
                }
            ));
            patterns.push(format_tuple(&Vec::from_iter(
                left.iter().map(|handle| format!("mut {handle}")),
            )));
            joins.push(format!("{thread}.join()"));
        }
        let inside = std::mem::replace(&mut self.body.code, before) + &self.restart;
        let patterns = Vec::from_iter(patterns.iter().map(|pattern| format!("Ok({pattern})")));
        let (patterns, joins, ends) = (
            format_tuple(&patterns),
            format_tuple(&joins),
            self.fresh_variable_name("ends"),
        );
        self.emit_code(format!(
            "let {ends} = std::thread::scope(|{scope}| {{ {inside} {joins} }});"
        ));
        if !threads.is_empty() {
            self.emit_code(format!("let {patterns} = {ends} else {{ return }};"));
        }
        self.emit_comment("");
        Ok(given)
    }
}

/// Formats the elements as a tuple, or returns the element itself if there is only one.
fn format_tuple(elements: &[String]) -> String {
    match elements {
        [only] => only.clone(),
        _ => format!("({})", elements.join(", ")),
    }
}
