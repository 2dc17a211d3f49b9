//! Executes a scenario (the calls that each thread makes) once. The calling thread constructs the structure under test, and makes the calls
//! that come before and after the concurrent threads.
//!
//! Each thread gets the handles that it uses before it starts, and returns those that are left when it ends.

use crate::argument::Numbers;
use crate::definition::{ObjectsAvailableToThread, TestDefinition};
use crate::hooks::UninstrumentedCounter;
use crate::log::CallEventLog;
use crate::payload::LivePayloadCounter;
use crate::protocol::description::Kind;
use crate::protocol::history::{Note, SKIPPED};
use crate::protocol::scenario::Scenario;
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Decides when the calls of an execution begin.
pub(crate) trait CallPacer: Sync {
    /// Blocks until this part of the scenario (a thread, or the calls before or after the threads) may make its next call.
    fn wait_before_call(&self, _part: usize, _is_first: bool, _holdings: &ObjectsAvailableToThread) {}

    /// Called when a call of this part of the scenario (a thread, or the calls before or after the threads) has returned or panicked.
    fn on_call_ended(&self, _part: usize, _has_panicked: bool) {}

    /// Blocks until a thread that has made all its calls may exit.
    fn wait_before_thread_exit(&self) {}
}

pub(crate) struct ScenarioExecutor<'a> {
    pub definition: &'a TestDefinition,
    pub scenario: &'a Scenario,
    pub log: &'a CallEventLog,
    pub pace: &'a dyn CallPacer,
    pub checks_invariants: bool,
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("a panic without a message")
}

impl ScenarioExecutor<'_> {
    pub fn run(&self) {
        let (ledger, kinds): (LivePayloadCounter, _) = (
            Box::leak(Box::new(UninstrumentedCounter::new(0))),
            self.definition.makers.len(),
        );
        let mut own: Vec<_> = self.definition.constructors[self.scenario.constructor]()
            .into_iter()
            .map(Some)
            .collect();
        own.resize_with(kinds, || None);
        let shared = own[0].take().expect("the constructor makes the shared object");
        let mut main = ObjectsAvailableToThread { shared: &*shared, own };
        self.make_calls_on_main_thread(0, &mut main, ledger);
        let given = self.distribute_handles_to_threads(&mut main);
        let mut returned: Vec<ObjectsAvailableToThread> = std::thread::scope(|scope| {
            let start = |(part, mut holdings)| {
                scope.spawn(move || {
                    self.execute_and_log_calls(part, &mut holdings, ledger);
                    self.pace.wait_before_thread_exit();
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
        self.make_calls_on_main_thread(self.scenario.suffix(), &mut main, ledger);
        // A handle may borrow from one of an earlier kind.
        returned.push(main);
        (0..kinds)
            .rev()
            .for_each(|kind| returned.iter_mut().for_each(|holdings| holdings.own[kind] = None));
        drop(shared);
        self.log.note(Note::End, ledger.add(0).max(0) as usize, "");
    }

    fn make_calls_on_main_thread(&self, part: usize, main: &mut ObjectsAvailableToThread, ledger: LivePayloadCounter) {
        let test = &self.definition.description;
        for (kind, make) in self.definition.makers.iter().enumerate() {
            if matches!(test.kinds[kind], Kind::Derived(_))
                && main.own[kind].is_none()
                && self.scenario.needs(part, kind, test)
            {
                main.own[kind] = make.as_ref().and_then(|make| make(main));
            }
        }
        self.execute_and_log_calls(part, main, ledger);
    }

    /// Gives each thread the handles that it uses. The last thread that uses a kind of handle gets the main thread's own, so that no hidden
    /// handle keeps a channel open.
    fn distribute_handles_to_threads(&self, main: &mut ObjectsAvailableToThread) -> Vec<ObjectsAvailableToThread> {
        let empty = |_| ObjectsAvailableToThread {
            shared: main.shared,
            own: main.own.iter().map(|_| None).collect(),
        };
        let mut given: Vec<ObjectsAvailableToThread> = self.scenario.threads().iter().map(empty).collect();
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

    fn execute_and_log_calls(&self, part: usize, holdings: &mut ObjectsAvailableToThread, ledger: LivePayloadCounter) {
        let (test, start) = (&self.definition.description, self.scenario.start_of(part));
        // The guards that newer ones of their kinds cover.
        let mut covered = Vec::new();
        for (number, call) in (start..).zip(&self.scenario.parts[part]) {
            let operation = &test.operations[call.operation];
            if let Some(kind) = operation.produces.filter(|kind| test.is_guard(*kind)) {
                covered.push((kind, holdings.own[kind].take()));
            }
            self.pace.wait_before_call(part, number == start, holdings);
            self.log.note(Note::Call, number, "");
            let mut numbers = Numbers {
                remaining: &call.arguments,
                live_payloads: ledger,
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
                Err(panic) => self.log.note(Note::Panic, number, panic_message(&**panic)),
            }
            self.pace.on_call_ended(part, result.is_err());
        }
    }
}
