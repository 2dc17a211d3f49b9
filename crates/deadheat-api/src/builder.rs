//! The types with which a test lists its operations.

mod operations;

use crate::argument::Argument;
use crate::definition::{ConstructorFn, HandleFactory, TestDefinition, TypeErasedTestObject};
use crate::model::Model;
use crate::protocol::description::{Description, Kind, REVISION};
use crate::protocol::scenario::Scenario;
use operations::{OperationListBuilder, operations, owned_operations};
use std::fmt::Debug;
use std::future::Future;
use std::marker::PhantomData;
use std::panic::Location;

/// The maximum number of ways to order the calls of a scenario serially, for a scenario that the user writes out with `Test::scenario`.
const MAX_SERIAL_ORDERS: u64 = 5000;

/// A generated test of a structure. `S` is the object that its threads share, and `P` the pair of handles that come with it.
#[must_use = "call `run`"]
pub struct Test<S, P = ()>(OperationListBuilder, PhantomData<(S, P)>);

/// A builder that lists the operations of a handle: an object that one thread owns, such as a channel's sender. `drop` is one of the
/// operations.
#[must_use]
pub struct Handle<H>(OperationListBuilder, PhantomData<H>);

/// A builder that lists the operations of a guard, such as a lock guard. `drop` is one of the operations. A thread may keep several guards,
/// but does not use a handle while it has a guard from that handle.
#[must_use]
pub struct Guard<G>(OperationListBuilder, PhantomData<G>);

#[track_caller]
fn new_test_builder(kinds: &[Kind], construct: ConstructorFn<Vec<TypeErasedTestObject>>) -> OperationListBuilder {
    let location = Location::caller();
    let mut definition = TestDefinition {
        description: Description {
            revision: REVISION,
            file: location.file().into(),
            lines: (location.line(), 0),
            ..Description::default()
        },
        constructors: vec![construct],
        bodies: Vec::new(),
        makers: Vec::new(),
        invariants: Vec::new(),
        model: None,
    };
    kinds.iter().for_each(|kind| _ = definition.add_kind(*kind, None));
    OperationListBuilder {
        definition,
        kind: 0,
        prefix: String::new(),
    }
}

fn handle_pair_constructor<A: 'static, B: 'static>(
    construct: impl Fn() -> (A, B) + Send + Sync + 'static,
) -> ConstructorFn<Vec<TypeErasedTestObject>> {
    Box::new(move || {
        let (first, second) = construct();
        vec![Box::new(()), Box::new(first), Box::new(second)]
    })
}

impl<S: Sync + 'static> Test<S> {
    /// A test of an object that all threads share. Each execution makes a new one.
    #[track_caller]
    pub fn new(construct: impl Fn() -> S + Send + Sync + 'static) -> Self {
        Test(
            new_test_builder(&[Kind::Shared], Box::new(move || vec![Box::new(construct())])),
            PhantomData,
        )
    }

    /// Adds another named constructor of the shared object. Each generated scenario (set of concurrent calls) uses one of the constructors.
    #[track_caller]
    pub fn constructor(mut self, name: &str, construct: impl Fn() -> S + Send + Sync + 'static) -> Self {
        self.0
            .definition
            .add_constructor(name, Box::new(move || vec![Box::new(construct())]));
        self
    }
}

impl<A: Send + 'static, B: Send + 'static> Test<(), (A, B)> {
    /// A test of two handles, such as the ends of a channel. [`first`](Test::first) and [`second`](Test::second) list their operations.
    #[track_caller]
    pub fn pair(construct: impl Fn() -> (A, B) + Send + Sync + 'static) -> Self {
        Test(
            new_test_builder(
                &[Kind::Shared, Kind::Unique, Kind::Unique],
                handle_pair_constructor(construct),
            ),
            PhantomData,
        )
    }

    /// Adds another named constructor of the pair of handles. Each generated scenario (set of concurrent calls) uses one of the
    /// constructors.
    #[track_caller]
    pub fn constructor(mut self, name: &str, construct: impl Fn() -> (A, B) + Send + Sync + 'static) -> Self {
        self.0
            .definition
            .add_constructor(name, handle_pair_constructor(construct));
        self
    }

    /// Names the first of the two handles that the constructor returns, and lists its operations.
    #[track_caller]
    pub fn first(self, name: &str, list: impl FnOnce(Handle<A>) -> Handle<A>) -> Self {
        Test(
            self.0.within(1, name, |scope| list(Handle(scope, PhantomData)).0),
            PhantomData,
        )
    }

    /// Names the second of the two handles that the constructor returns, and lists its operations.
    #[track_caller]
    pub fn second(self, name: &str, list: impl FnOnce(Handle<B>) -> Handle<B>) -> Self {
        Test(
            self.0.within(2, name, |scope| list(Handle(scope, PhantomData)).0),
            PhantomData,
        )
    }
}

impl<S: Sync + 'static, P> Test<S, P> {
    operations!(&'static S, |holdings, _| holdings.shared());

    /// A handle that is made from the shared object for each thread that uses it. Making another is the operation `NAME.new`.
    #[track_caller]
    pub fn handle<H: Send + 'static>(
        self,
        name: &str,
        make: impl Fn(&'static S) -> H + Clone + Send + Sync + 'static,
        list: impl FnOnce(Handle<H>) -> Handle<H>,
    ) -> Self {
        let maker = || -> HandleFactory {
            let make = make.clone();
            Box::new(move |holdings| Some(Box::new(make(holdings.shared()?))))
        };
        Test(
            self.0.derived(name, maker, |scope| list(Handle(scope, PhantomData)).0),
            PhantomData,
        )
    }

    /// Adds a named condition that must be true of the shared object when the threads have ended.
    pub fn invariant(mut self, name: &str, holds: impl Fn(&S) -> bool + Send + Sync + 'static) -> Self {
        let name = name.to_owned();
        self.0.definition.invariants.push(Box::new(move |holdings| {
            assert!(
                holdings.shared().is_some_and(&holds),
                "the invariant `{name}` does not hold"
            );
        }));
        self
    }

    /// A sequential model, whose results take the place of those of serial runs. They are compared as `Debug` prints them.
    ///
    /// List each operation that changes the structure. The model does not apply to a serial run with a blocked call, a future or a further
    /// constructor.
    #[track_caller]
    pub fn model<M: 'static>(
        mut self,
        construct: impl Fn() -> M + Send + Sync + 'static,
        list: impl FnOnce(Model<M>) -> Model<M>,
    ) -> Self {
        let (definition, mut bodies) = (&mut self.0.definition, Vec::new());
        for (name, domains, body) in list(Model {
            operations: Vec::new(),
            state: PhantomData,
        })
        .operations
        {
            let operation = definition.named(&name)[0];
            assert!(
                definition.description.operations[operation].name == name,
                "a model cannot list the future `{name}`"
            );
            assert!(
                definition.description.operations[operation].arguments == domains,
                "the model's `{name}` takes other arguments"
            );
            bodies.push((operation, body));
        }
        definition.model = Some((Box::new(move || Box::new(construct())), bodies));
        self
    }

    /// Does not compare the results of this operation, such as a `len` that is only an estimate.
    #[track_caller]
    pub fn ignore_result(mut self, name: &str) -> Self {
        for operation in self.0.definition.named(name) {
            self.0.definition.description.operations[operation].is_ignored = true;
        }
        self
    }

    /// Ignores the results of all operations listed so far when runs are compared, as a cache that may evict at any time needs.
    pub fn ignore_results(mut self) -> Self {
        self.0
            .definition
            .description
            .operations
            .iter_mut()
            .for_each(|operation| operation.is_ignored = true);
        self
    }

    /// Lets this operation fail without a reason and without an effect, with a result whose `Debug` text begins with `result`.
    #[track_caller]
    pub fn may_fail(mut self, name: &str, result: &str) -> Self {
        for operation in self.0.definition.named(name) {
            self.0.definition.description.operations[operation]
                .failures
                .push(result.into());
        }
        self
    }

    /// Allows a call of this operation to stay blocked even though a new call of it would return. This is then not reported as a lost
    /// wake-up.
    #[track_caller]
    pub fn may_block(mut self, name: &str) -> Self {
        for operation in self.0.definition.named(name) {
            self.0.definition.description.operations[operation].may_block = true;
        }
        self
    }

    /// Allows `Payload` values to stay undropped after the structure is dropped, as with deferred reclamation. This is then not reported as
    /// a leak.
    pub fn may_leak(mut self) -> Self {
        self.0.definition.description.may_leak = true;
        self
    }

    /// Tries only this scenario, and those of further such calls: `"[push(1)] push(2), pop() | pop() [len()]"`.
    ///
    /// `|` separates threads. The calls in brackets run before and after them. `"NAME: "` in front selects a further constructor.
    #[track_caller]
    pub fn scenario(mut self, text: &str) -> Self {
        let test = &mut self.0.definition.description;
        match Scenario::parse(text, test) {
            Err(error) => panic!("the scenario cannot be read: {error}"),
            Ok(scenario) if scenario.orders() > MAX_SERIAL_ORDERS => {
                panic!("the scenario has more than {MAX_SERIAL_ORDERS} serial orders")
            }
            Ok(scenario) if !scenario.is_valid(test) => {
                panic!(
                    "a thread of the scenario uses a handle that it cannot have, or lacks the `NAME.drop()` of a guard or future"
                )
            }
            Ok(_) => test.scenarios.push(text.into()),
        }
        self
    }

    /// Runs the test: as deadheat asks, or else as a stress test of about a second.
    ///
    /// # Panics
    /// If the stress test fails.
    #[track_caller]
    pub fn run(mut self) {
        let test = &mut self.0.definition.description;
        assert!(!test.operations.is_empty(), "the test has no operations");
        test.lines.1 = Location::caller().line();
        if let Err(report) = crate::request::run_requested_or_stress_test(self.0.definition) {
            panic!("{report}");
        }
    }
}

impl<H: Send + 'static> Handle<H> {
    operations!(&'static mut H, |holdings, kind| holdings.exclusive(kind));
    owned_operations!(H);

    /// An operation that turns the handle into a future, as awaiting a one-shot receiver does.
    #[track_caller]
    pub fn consume_future<F: Future<Output: Debug> + 'static>(
        self,
        name: &str,
        start: impl Fn(H) -> F + Send + Sync + 'static,
    ) -> Self {
        Handle(
            self.0.future(
                name,
                true,
                |holdings, kind| holdings.take(kind),
                move |handle, ()| start(handle),
            ),
            PhantomData,
        )
    }

    /// Gives each thread a clone, so that several can use the handle. Replacing it by a clone is the operation `NAME.clone`.
    #[track_caller]
    pub fn cloneable(mut self) -> Self
    where
        H: Clone,
    {
        let kind = self.0.kind;
        self.0
            .cloneable(|| Box::new(move |holdings| Some(Box::new(holdings.borrow::<H>(kind)?.clone()))));
        self
    }

    /// A handle that is made from this one for each thread that uses it. Making another is the operation `NAME.new`.
    #[track_caller]
    pub fn handle<D: Send + 'static>(
        self,
        name: &str,
        make: impl Fn(&H) -> D + Clone + Send + Sync + 'static,
        list: impl FnOnce(Handle<D>) -> Handle<D>,
    ) -> Self {
        let kind = self.0.kind;
        let maker = || -> HandleFactory {
            let make = make.clone();
            Box::new(move |holdings| Some(Box::new(make(holdings.borrow(kind)?))))
        };
        Handle(
            self.0.derived(name, maker, |scope| list(Handle(scope, PhantomData)).0),
            PhantomData,
        )
    }
}

impl<G: 'static> Guard<G> {
    owned_operations!(G);

    /// Adds an operation that a thread can call on the guard while it holds it.
    #[track_caller]
    pub fn op<R: Debug>(self, name: &str, body: impl Fn(&'static mut G) -> R + Send + Sync + 'static) -> Self {
        self.op_with(name, move |guard, ()| body(guard))
    }

    /// Adds an operation with an argument that a thread can call on the guard while it holds it.
    #[track_caller]
    pub fn op_with<A: Argument, R: Debug>(
        mut self,
        name: &str,
        body: impl Fn(&'static mut G, A) -> R + Send + Sync + 'static,
    ) -> Self {
        self.0
            .call(name, false, |holdings, kind| holdings.exclusive(kind), body);
        self
    }
}
