//! Writes the statements of one round, which is one execution of the scenario. Handles are created, cloned, moved and dropped as in
//! `deadheat-api`'s `execution.rs`.
//!
//! Which thread has which handle is known from the scenario alone, so each becomes a plain variable.

mod calls;
mod inference;

use crate::argument::Arguments;
use crate::chain::{Chain, Origin};
use crate::closure::{self, inline};
use crate::error::Error;
use crate::location::Scope;
use crate::names::{self, Names};
use crate::steps::{self, Step, needs};
use deadheat_report::scenario::{Scenario, Violation};
use syn::Expr;

/// The macro that stands for a comment until the code is formatted, because the formatter drops comments.
pub(crate) const COMMENT: &str = "reproducer_comment!";

/// The generated statements of one round (one execution of the scenario), and the support code that they need.
#[derive(Default)]
pub(crate) struct Body<'a> {
    pub code: String,
    /// The text for each use of [`COMMENT`]. An empty one is a blank line.
    pub comments: Vec<String>,
    /// The user's closures that were inlined.
    pub inlined: Vec<&'a Expr>,
    /// The name of the generated variable that holds the harness's `Round`.
    pub round: String,
    pub keeps: bool,
    pub has_futures: bool,
    pub awaits_guards: bool,
}

/// For each kind of handle, the name of the variable in which a thread holds one, if it does.
type Handles = Vec<Option<String>>;

struct Writer<'a> {
    chain: &'a Chain<'a>,
    arguments: Arguments<'a>,
    taken: Names,
    /// The name of the generated variable that refers to the shared object.
    shared: String,
    /// The index of the blocked call that is retried to show a missed wakeup, and the variable that holds a spare handle for the retry.
    restarted: Option<(usize, String)>,
    /// The statement that retries the blocked call. It is empty until that call has been written.
    restart: String,
    body: Body<'a>,
}

/// Writes the statements that execute the scenario once. New variables avoid the names in `taken`.
pub(crate) fn write<'a>(
    chain: &'a Chain<'a>,
    scope: &'a Scope<'a>,
    scenario: &'a Scenario,
    mut taken: Names,
) -> Result<Body<'a>, Error> {
    let parts = steps::parts(chain, scenario)?;
    let on_shared = parts.iter().flatten().filter(|step| step.operation.receiver == 0);
    let parameter = on_shared
        .filter_map(|step| closure::receiver(step.operation.code?))
        .next();
    let mut fresh = |wish: &str| names::fresh(&mut taken, wish);
    let (round, owner) = (fresh("round"), fresh("object"));
    let mut writer = Writer {
        chain,
        arguments: Arguments {
            items: &scope.items,
            counter: (scenario.violation == Some(Violation::Leak)).then(|| fresh("live_payloads")),
        },
        shared: fresh(&parameter.map_or("shared".into(), ToString::to_string)),
        restarted: scenario.restarted.map(|index| (index, fresh("spare"))),
        restart: String::new(),
        taken,
        body: Body {
            round,
            ..Body::default()
        },
    };
    writer.round(steps::constructor(chain, scenario)?, &owner, &parts)?;
    Ok(writer.body)
}

impl<'a> Writer<'a> {
    fn emit(&mut self, code: impl AsRef<str>) {
        self.body.code += code.as_ref();
    }

    fn comment(&mut self, text: &str) {
        self.emit(format!("{COMMENT}({});", self.body.comments.len()));
        self.body.comments.push(text.into());
    }

    fn fresh(&mut self, wish: &str) -> String {
        names::fresh(&mut self.taken, wish)
    }

    fn inline(&mut self, code: &'a Expr, values: &[String]) -> Result<closure::Inlined, Error> {
        self.body.inlined.push(code);
        inline(code, values)
    }

    fn round(&mut self, constructor: &'a Expr, owner: &str, parts: &[Vec<Step<'a>>]) -> Result<(), Error> {
        let [prefix, threads @ .., suffix] = parts else {
            return Ok(());
        };
        if let Some(counter) = self.arguments.counter.clone() {
            self.emit(format!(
                "let {counter} = &*Box::leak(Box::new(std::sync::atomic::AtomicIsize::new(0)));"
            ));
        }
        let mut main = self.construct(constructor, owner)?;
        self.hint_types(constructor, parts, &main)?;
        self.on_main(prefix, &mut main)?;
        let mut returned = self.threads(threads, &mut main)?;
        for (kind, slot) in main.iter_mut().enumerate().filter(|(_, slot)| slot.is_none()) {
            *slot = returned.iter_mut().find_map(|handles| handles[kind].take());
        }
        for (name, holds) in &self.chain.invariants {
            let shared = self.shared.clone();
            let holds = self.inline(holds, &[shared])?.expression();
            let (variable, message) = (self.fresh("holds"), format!("the invariant `{name}` does not hold"));
            self.emit(format!(
                "let {variable} = {holds}; assert!({variable}, \"{{}}\", {message:?});"
            ));
        }
        self.on_main(suffix, &mut main)?;
        returned.push(main);
        for kind in (1..self.chain.kinds.len()).rev() {
            for handle in returned.iter().filter_map(|handles| handles[kind].as_ref()) {
                self.emit(format!("drop({handle});"));
            }
        }
        if !self.chain.is_pair {
            self.emit(format!("drop({owner});"));
        }
        if let Some(counter) = self.arguments.counter.clone() {
            let round = self.body.round.clone();
            self.emit(format!(
                "if {counter}.load(std::sync::atomic::Ordering::Relaxed) > 0 {{ {round}.fail(\"a payload is never dropped\"); }}"
            ));
        }
        Ok(())
    }

    fn construct(&mut self, constructor: &'a Expr, owner: &str) -> Result<Handles, Error> {
        let (chain, shared) = (self.chain, self.shared.clone());
        let mut main = vec![None; chain.kinds.len()];
        let made = self.typed_constructor(constructor)?;
        if chain.is_pair {
            let [first, second] = [1, 2].map(|kind| main[kind].insert(self.fresh(&chain.kinds[kind].name)).clone());
            self.emit(format!("let (mut {first}, mut {second}) = {made};"));
            let is_derived = chain
                .kinds
                .iter()
                .any(|kind| matches!(kind.origin, Origin::Derived(0, _)));
            if is_derived || !chain.invariants.is_empty() || chain.operations.iter().any(|own| own.receiver == 0) {
                self.emit(format!("let {shared} = &();"));
            }
        } else {
            self.emit(format!("let {owner} = {made}; let {shared} = &{owner};"));
        }
        main[0] = Some(shared);
        Ok(main)
    }

    /// The expression that creates a handle of this kind from a thread's `handles`. `None` if there is none to clone or derive it from.
    fn make(&mut self, kind: usize, handles: &Handles) -> Result<Option<String>, Error> {
        Ok(match self.chain.kinds[kind].origin {
            Origin::Cloneable => handles[kind].as_ref().map(|original| format!("{original}.clone()")),
            Origin::Derived(parent, make) => match &handles[parent] {
                Some(shared) if parent == 0 => Some(self.inline(make, std::slice::from_ref(shared))?.expression()),
                Some(handle) => Some(self.inline(make, &[format!("&{handle}")])?.expression()),
                None => None,
            },
            Origin::Shared | Origin::Unique | Origin::Held => None,
        })
    }

    fn declare(&mut self, kind: usize, name: &str, handles: &Handles) -> Result<Option<String>, Error> {
        Ok(self.make(kind, handles)?.map(|made| {
            let variable = self.fresh(name);
            self.emit(format!("let mut {variable} = {made};"));
            variable
        }))
    }

    fn on_main(&mut self, part: &[Step<'a>], main: &mut Handles) -> Result<(), Error> {
        for (number, kind) in self.chain.kinds.iter().enumerate() {
            if matches!(kind.origin, Origin::Derived(..)) && main[number].is_none() && needs(part, number) {
                main[number] = self.declare(number, &kind.name, main)?;
            }
        }
        if (self.restarted.as_ref()).is_some_and(|(index, _)| part.iter().any(|step| step.index == *index)) {
            return Err(Error::Indistinct(
                "the call to start afresh is not in one of the threads".into(),
            ));
        }
        self.calls(part, main)
    }

    /// Gives each thread the handles that it needs. The last user of a kind gets the main thread's handle, so that no unused handle keeps a
    /// channel open.
    fn distribute(&mut self, threads: &[Vec<Step>], main: &mut Handles) -> Result<Vec<Handles>, Error> {
        let mut given = vec![vec![None; main.len()]; threads.len()];
        given.iter_mut().for_each(|handles| handles[0] = main[0].clone());
        for (number, kind) in self.chain.kinds.iter().enumerate().skip(1).rev() {
            let users = Vec::from_iter((0..threads.len()).filter(|thread| needs(&threads[*thread], number)));
            for &thread in &users {
                given[thread][number] = match main[number].take_if(|_| users.last() == Some(&thread)) {
                    None => self.declare(number, &format!("{}_{}", kind.name, thread + 1), main)?,
                    original => original,
                };
            }
        }
        Ok(given)
    }

    /// Writes the code that spawns and joins the threads, and returns the handles that each thread still has at its end.
    fn threads(&mut self, threads: &[Vec<Step<'a>>], main: &mut Handles) -> Result<Vec<Handles>, Error> {
        let mut given = self.distribute(threads, main)?;
        let (round, scope) = (self.body.round.clone(), self.fresh("scope"));
        if let Some((_, spare)) = self.restarted.clone() {
            self.comment("This slot holds the receiver for the call that is started afresh.");
            self.emit(format!("let {spare} = &std::sync::Mutex::new(None);"));
        }
        self.comment("");
        let before = std::mem::take(&mut self.body.code);
        let (mut patterns, mut joins) = (Vec::new(), Vec::new());
        for (number, (part, handles)) in (1..).zip(threads.iter().zip(&mut given)) {
            let thread = self.fresh(&format!("thread_{number}"));
            self.emit(format!("let {thread} = {round}.spawn({scope}, move || {{"));
            self.calls(part, handles)?;
            let left = Vec::from_iter(handles.iter().skip(1).flatten().cloned());
            self.emit(format!(
                "{} }});",
                if left.is_empty() { String::new() } else { tuple(&left) }
            ));
            patterns.push(tuple(&Vec::from_iter(
                left.iter().map(|handle| format!("mut {handle}")),
            )));
            joins.push(format!("{thread}.join()"));
        }
        let inside = std::mem::replace(&mut self.body.code, before) + &self.restart;
        let patterns = Vec::from_iter(patterns.iter().map(|pattern| format!("Ok({pattern})")));
        let (patterns, joins, ends) = (tuple(&patterns), tuple(&joins), self.fresh("ends"));
        self.emit(format!(
            "let {ends} = std::thread::scope(|{scope}| {{ {inside} {joins} }});"
        ));
        if !threads.is_empty() {
            self.emit(format!("let {patterns} = {ends} else {{ return }};"));
        }
        self.comment("");
        Ok(given)
    }
}

/// Formats the elements as a tuple, or returns the element itself if there is only one.
fn tuple(elements: &[String]) -> String {
    match elements {
        [only] => only.clone(),
        _ => format!("({})", elements.join(", ")),
    }
}
