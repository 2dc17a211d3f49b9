//! Executes a scenario once. The calling thread makes the structure, the prefix and the suffix.
//!
//! Each thread gets the handles that it uses before it starts, and gives back those that are left when it ends.

use crate::argument::Numbers;
use crate::definition::{Definition, Holdings};
use crate::hooks::Counter;
use crate::log::Log;
use crate::payload::Ledger;
use crate::protocol::description::Kind;
use crate::protocol::history::{Note, SKIPPED};
use crate::protocol::scenario::Scenario;
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Decides when the calls of an execution begin.
pub(crate) trait Pace: Sync {
    /// Returns when this part may make its next call, with these holdings.
    fn before(&self, _part: usize, _is_first: bool, _holdings: &Holdings) {}

    /// The part's call has ended.
    fn after(&self, _part: usize, _has_panicked: bool) {}

    /// Returns when a thread that has made its calls may end.
    fn before_exit(&self) {}
}

pub(crate) struct Execution<'a> {
    pub definition: &'a Definition,
    pub scenario: &'a Scenario,
    pub log: &'a Log,
    pub pace: &'a dyn Pace,
    pub checks_invariants: bool,
}

pub(crate) fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("a panic without a message")
}

impl Execution<'_> {
    pub fn run(&self) {
        let (ledger, kinds): (Ledger, _) = (Box::leak(Box::new(Counter::new(0))), self.definition.makers.len());
        let mut own: Vec<_> = self.definition.constructors[self.scenario.constructor]()
            .into_iter()
            .map(Some)
            .collect();
        own.resize_with(kinds, || None);
        let shared = own[0].take().expect("the constructor makes the shared object");
        let mut main = Holdings { shared: &*shared, own };
        self.on_main(0, &mut main, ledger);
        let given = self.distribute(&mut main);
        let mut returned: Vec<Holdings> = std::thread::scope(|scope| {
            let start = |(part, mut holdings)| {
                scope.spawn(move || {
                    self.make_calls(part, &mut holdings, ledger);
                    self.pace.before_exit();
                    holdings
                })
            };
            let threads: Vec<_> = (1..).zip(given).map(start).collect();
            threads
                .into_iter()
                .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        });
        for (kind, slot) in main.own.iter_mut().enumerate().filter(|(_, slot)| slot.is_none()) {
            *slot = returned.iter_mut().find_map(|holdings| holdings.own[kind].take());
        }
        self.definition
            .invariants
            .iter()
            .filter(|_| self.checks_invariants)
            .for_each(|check| check(&main));
        self.on_main(self.scenario.suffix(), &mut main, ledger);
        // A handle may borrow from one of an earlier kind.
        returned.push(main);
        (0..kinds)
            .rev()
            .for_each(|kind| returned.iter_mut().for_each(|holdings| holdings.own[kind] = None));
        drop(shared);
        self.log.note(Note::End, ledger.add(0).max(0) as usize, "");
    }

    fn on_main(&self, part: usize, main: &mut Holdings, ledger: Ledger) {
        let test = &self.definition.description;
        for (kind, make) in self.definition.makers.iter().enumerate() {
            if matches!(test.kinds[kind], Kind::Derived(_))
                && main.own[kind].is_none()
                && self.scenario.needs(part, kind, test)
            {
                main.own[kind] = make.as_ref().and_then(|make| make(main));
            }
        }
        self.make_calls(part, main, ledger);
    }

    /// The last thread that uses a kind gets the main thread's handle, so that no hidden one keeps a channel open.
    fn distribute(&self, main: &mut Holdings) -> Vec<Holdings> {
        let empty = |_| Holdings {
            shared: main.shared,
            own: main.own.iter().map(|_| None).collect(),
        };
        let mut given: Vec<Holdings> = self.scenario.threads().iter().map(empty).collect();
        for (kind, make) in self.definition.makers.iter().enumerate().skip(1).rev() {
            let users = Vec::from_iter(
                (0..given.len()).filter(|thread| self.scenario.needs(thread + 1, kind, &self.definition.description)),
            );
            for thread in &users {
                let original = if users.last() == Some(thread) {
                    main.own[kind].take()
                } else {
                    None
                };
                given[*thread].own[kind] = original.or_else(|| make.as_ref()?(main));
            }
        }
        given
    }

    fn make_calls(&self, part: usize, holdings: &mut Holdings, ledger: Ledger) {
        let (test, start) = (&self.definition.description, self.scenario.start_of(part));
        // The guards that newer ones of their kinds cover.
        let mut covered = Vec::new();
        for (number, call) in (start..).zip(&self.scenario.parts[part]) {
            let operation = &test.operations[call.operation];
            if let Some(kind) = operation.produces.filter(|kind| test.is_guard(*kind)) {
                covered.push((kind, holdings.own[kind].take()));
            }
            self.pace.before(part, number == start, holdings);
            self.log.note(Note::Call, number, "");
            let mut numbers = Numbers {
                left: &call.arguments,
                ledger,
            };
            let body = (!call.is_omitted).then_some(&self.definition.bodies[call.operation]);
            let result = catch_unwind(AssertUnwindSafe(|| body?(holdings, &mut numbers)));
            let released = covered
                .iter()
                .rposition(|(kind, _)| operation.consumes && *kind == operation.receiver);
            if let Some(at) = released {
                holdings.own[operation.receiver] = covered.remove(at).1;
            }
            match &result {
                Ok(result) => self
                    .log
                    .note(Note::Return, number, result.as_deref().unwrap_or(SKIPPED)),
                Err(panic) => self.log.note(Note::Panic, number, message(&**panic)),
            }
            self.pace.after(part, result.is_err());
        }
    }
}
