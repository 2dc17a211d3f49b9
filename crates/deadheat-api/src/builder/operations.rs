//! Turns typed closures into the operations of a [`TestDefinition`].

use crate::argument::Argument;
use crate::definition::{
    HandleFactory, ObjectsAvailableToThread, OperationFn, OperationOwnershipSignature, TestDefinition,
    TypeErasedTestObject,
};
use crate::future::{block_on, poll_once};
use crate::protocol::description::Kind;
use crate::protocol::history::PENDING;
use std::fmt::Debug;
use std::future::Future;
use std::pin::Pin;
use std::task::Poll;

/// A function that fetches an operation's receiver (the shared object, a handle or a guard) from the objects of a thread, by the index of
/// its kind.
type ReceiverAccessor<T> = fn(&mut ObjectsAvailableToThread, usize) -> Option<T>;

/// The result text of an operation that returns nothing.
const UNIT_RESULT_TEXT: &str = "()";

/// A placeholder that a thread holds in place of a future that has completed without producing a guard.
struct CompletedFuture;

/// A test under construction, and the kind of receiver (shared object, handle or guard) whose operations are being listed.
pub(super) struct OperationListBuilder {
    pub definition: TestDefinition,
    pub kind: usize,
    /// The prefix of the names of the operations that are being listed, such as `sender.`.
    pub prefix: String,
}

/// Formats an operation's result with `Debug`. This reads the result and drops it, both within the operation's call.
fn format_result(result: impl Debug) -> String {
    format!("{result:?}")
}

impl OperationListBuilder {
    #[track_caller]
    fn register_operation<A: Argument>(
        &mut self,
        name: &str,
        consumes: bool,
        produces: Option<usize>,
        body: OperationFn,
    ) {
        let usage = OperationOwnershipSignature {
            receiver: self.kind,
            consumes,
            produces,
        };
        self.definition
            .add_operation(format!("{}{name}", self.prefix), usage, A::domains(), body);
    }

    /// Lets `list` add the operations of another kind of receiver (a handle or a guard), with `name` as their prefix, and adds its `drop`
    /// operation.
    #[track_caller]
    pub fn within(
        self,
        kind: usize,
        name: &str,
        list: impl FnOnce(OperationListBuilder) -> OperationListBuilder,
    ) -> OperationListBuilder {
        let mut inner = list(OperationListBuilder {
            definition: self.definition,
            kind,
            prefix: format!("{name}."),
        });
        inner.register_operation::<()>(
            "drop",
            true,
            None,
            Box::new(move |holdings, _| holdings.own[kind].take().map(|_| UNIT_RESULT_TEXT.into())),
        );
        OperationListBuilder {
            definition: inner.definition,
            ..self
        }
    }

    #[track_caller]
    pub fn derived(
        mut self,
        name: &str,
        maker: impl Fn() -> HandleFactory,
        list: impl FnOnce(OperationListBuilder) -> OperationListBuilder,
    ) -> OperationListBuilder {
        let kind = self.definition.add_kind(Kind::Derived(self.kind), Some(maker()));
        let usage = OperationOwnershipSignature {
            receiver: self.kind,
            consumes: false,
            produces: Some(kind),
        };
        self.definition.add_operation(
            format!("{name}.new"),
            usage,
            Vec::new(),
            handle_replacing_operation(kind, maker()),
        );
        self.within(kind, name, list)
    }

    #[track_caller]
    pub fn cloneable(&mut self, maker: impl Fn() -> HandleFactory) {
        let kind = self.kind;
        if self.definition.description.kinds[kind] == Kind::Unique {
            (self.definition.description.kinds[kind], self.definition.makers[kind]) = (Kind::Cloneable, Some(maker()));
        }
        self.register_operation::<()>("clone", false, Some(kind), handle_replacing_operation(kind, maker()));
    }

    #[track_caller]
    pub fn call<T: 'static, A: Argument, R: Debug>(
        &mut self,
        name: &str,
        consumes: bool,
        access: ReceiverAccessor<T>,
        body: impl Fn(T, A) -> R + Send + Sync + 'static,
    ) {
        let kind = self.kind;
        let body: OperationFn = Box::new(move |holdings, numbers| {
            Some(format_result(body(access(holdings, kind)?, A::from_numbers(numbers))))
        });
        self.register_operation::<A>(name, consumes, None, body);
    }

    #[track_caller]
    pub fn guard<T: 'static, A: Argument, G: 'static>(
        mut self,
        name: &str,
        success: &'static str,
        access: ReceiverAccessor<T>,
        acquire: impl Fn(T, A) -> Option<G> + Send + Sync + 'static,
        list: impl FnOnce(OperationListBuilder) -> OperationListBuilder,
    ) -> OperationListBuilder {
        let (kind, guard) = (self.kind, self.definition.add_kind(Kind::Guard, None));
        let body: OperationFn = Box::new(move |holdings, numbers| {
            holdings.own[guard] =
                acquire(access(holdings, kind)?, A::from_numbers(numbers)).map(|guard| Box::new(guard) as _);
            Some(if holdings.own[guard].is_some() { success } else { "None" }.into())
        });
        self.register_operation::<A>(name, false, Some(guard), body);
        let name = format!("{}{name}", self.prefix);
        self.within(guard, &name, list)
    }

    /// Adds `NAME.start`, which leaves the future to `NAME.poll`, `NAME.await` and `NAME.drop`. It is a call of its own, because making a
    /// future can have an effect.
    #[track_caller]
    pub fn future<T: 'static, A: Argument, F: Future<Output: Debug> + 'static>(
        self,
        name: &str,
        consumes: bool,
        access: ReceiverAccessor<T>,
        start: impl Fn(T, A) -> F + Send + Sync + 'static,
    ) -> OperationListBuilder {
        self.add_future_start_operation(name, consumes, access, start, |scope| {
            scope.add_poll_and_await_operations::<F>(true, |output| (format_result(output), None))
        })
    }

    /// Adds the operations of a future that may produce a guard, beginning with `NAME.start`. The guard takes the future's place, so
    /// `NAME.await` releases nothing.
    #[track_caller]
    pub fn future_guard<T: 'static, A: Argument, G: 'static, F: Future<Output = Option<G>> + 'static>(
        self,
        name: &str,
        access: ReceiverAccessor<T>,
        start: impl Fn(T, A) -> F + Send + Sync + 'static,
        list: impl FnOnce(OperationListBuilder) -> OperationListBuilder,
    ) -> OperationListBuilder {
        self.add_future_start_operation(name, false, access, start, |scope| {
            list(scope.add_poll_and_await_operations::<F>(false, |output| match output {
                Some(guard) => ("Some".into(), Some(Box::new(guard))),
                None => ("None".into(), None),
            }))
        })
    }

    #[track_caller]
    fn add_future_start_operation<T: 'static, A: Argument, F: Future + 'static>(
        mut self,
        name: &str,
        consumes: bool,
        access: ReceiverAccessor<T>,
        start: impl Fn(T, A) -> F + Send + Sync + 'static,
        list: impl FnOnce(OperationListBuilder) -> OperationListBuilder,
    ) -> OperationListBuilder {
        let (kind, started) = (self.kind, self.definition.add_kind(Kind::Guard, None));
        let body: OperationFn = Box::new(move |holdings, numbers| {
            let future = start(access(holdings, kind)?, A::from_numbers(numbers));
            holdings.own[started] = Some(Box::new(Box::pin(future)));
            Some(UNIT_RESULT_TEXT.into())
        });
        self.register_operation::<A>(&format!("{name}.start"), consumes, Some(started), body);
        let name = format!("{}{name}", self.prefix);
        self.within(started, &name, list)
    }

    /// Adds the `poll` and `await` operations of a future. `finish` turns the future's output into the call's result and the object that
    /// the thread keeps.
    fn add_poll_and_await_operations<F: Future + 'static>(
        mut self,
        releases: bool,
        finish: fn(F::Output) -> (String, Option<TypeErasedTestObject>),
    ) -> OperationListBuilder {
        let kind = self.kind;
        let complete = move |holdings: &mut ObjectsAvailableToThread, output| {
            // The future is dropped before its output.
            holdings.own[kind] = None;
            let (result, kept) = finish(output);
            holdings.own[kind] = kept.or_else(|| Some(Box::new(CompletedFuture)));
            result
        };
        let poll: OperationFn = Box::new(move |holdings, _| {
            Some(match poll_once(holdings.exclusive::<Pin<Box<F>>>(kind)?.as_mut()) {
                Poll::Ready(output) => complete(holdings, output),
                Poll::Pending => PENDING.into(),
            })
        });
        self.register_operation::<()>("poll", false, None, poll);
        // A future may be pending without a reason, if it wakes its task later.
        let operations = &mut self.definition.description.operations;
        operations
            .last_mut()
            .into_iter()
            .for_each(|poll| poll.failures.push(PENDING.into()));
        let wait: OperationFn = Box::new(move |holdings, _| {
            let output = block_on(holdings.exclusive::<Pin<Box<F>>>(kind)?.as_mut());
            Some(complete(holdings, output))
        });
        self.register_operation::<()>("await", releases, None, wait);
        self
    }
}

/// The operation that makes a new handle, and drops the thread's old one.
fn handle_replacing_operation(kind: usize, make: HandleFactory) -> OperationFn {
    Box::new(move |holdings, _| {
        holdings.own[kind] = Some(make(holdings)?);
        Some(UNIT_RESULT_TEXT.into())
    })
}

/// Defines the builder methods that add operations and that the shared object (`Test`) and handles (`Handle`) have in common.
macro_rules! operations {
    ($receiver:ty, $access:expr) => {
        /// An operation, which may block. Its result is compared as `Debug` prints it.
        #[track_caller]
        pub fn op<R: Debug>(self, name: &str, body: impl Fn($receiver) -> R + Send + Sync + 'static) -> Self {
            self.op_with(name, move |receiver, ()| body(receiver))
        }

        /// An operation with an [`Argument`].
        #[track_caller]
        pub fn op_with<A: Argument, R: Debug>(
            mut self,
            name: &str,
            body: impl Fn($receiver, A) -> R + Send + Sync + 'static,
        ) -> Self {
            self.0.call(name, false, $access, body);
            self
        }

        /// An operation that returns a future. Scenarios await it, poll it with other wakers and without a wake-up, or drop it.
        #[track_caller]
        pub fn future<F: Future<Output: Debug> + 'static>(
            self,
            name: &str,
            start: impl Fn($receiver) -> F + Send + Sync + 'static,
        ) -> Self {
            self.future_with(name, move |receiver, ()| start(receiver))
        }

        /// Adds an operation that takes an [`Argument`] and returns a future.
        #[track_caller]
        pub fn future_with<A: Argument, F: Future<Output: Debug> + 'static>(
            self,
            name: &str,
            start: impl Fn($receiver, A) -> F + Send + Sync + 'static,
        ) -> Self {
            Self(self.0.future(name, false, $access, start), PhantomData)
        }

        /// An operation whose future may give a guard, as that of an asynchronous lock does. Its result is `Some` or `None`, and the
        /// thread keeps the guard for the operations that `list` gives.
        #[track_caller]
        pub fn future_guard<G: 'static, F: Future<Output = Option<G>> + 'static>(
            self,
            name: &str,
            start: impl Fn($receiver) -> F + Send + Sync + 'static,
            list: impl FnOnce(Guard<G>) -> Guard<G>,
        ) -> Self {
            self.future_guard_with(name, move |receiver, ()| start(receiver), list)
        }

        /// Adds an operation that takes an [`Argument`] and returns a future that may produce a guard, as that of an asynchronous lock
        /// does.
        #[track_caller]
        pub fn future_guard_with<A: Argument, G: 'static, F: Future<Output = Option<G>> + 'static>(
            self,
            name: &str,
            start: impl Fn($receiver, A) -> F + Send + Sync + 'static,
            list: impl FnOnce(Guard<G>) -> Guard<G>,
        ) -> Self {
            let list = |scope| list(Guard(scope, PhantomData)).0;
            Self(self.0.future_guard(name, $access, start, list), PhantomData)
        }

        /// An operation that returns a guard, which the thread keeps for the operations that `list` gives.
        #[track_caller]
        pub fn guard<G: 'static>(
            self,
            name: &str,
            acquire: impl Fn($receiver) -> G + Send + Sync + 'static,
            list: impl FnOnce(Guard<G>) -> Guard<G>,
        ) -> Self {
            self.guard_with(name, move |receiver, ()| acquire(receiver), list)
        }

        /// Adds an operation that takes an [`Argument`] and returns a guard, which the thread keeps for the operations that `list` gives.
        #[track_caller]
        pub fn guard_with<A: Argument, G: 'static>(
            self,
            name: &str,
            acquire: impl Fn($receiver, A) -> G + Send + Sync + 'static,
            list: impl FnOnce(Guard<G>) -> Guard<G>,
        ) -> Self {
            let acquire = move |receiver, argument| Some(acquire(receiver, argument));
            Self(
                self.0.guard(name, "()", $access, acquire, |scope| {
                    list(Guard(scope, PhantomData)).0
                }),
                PhantomData,
            )
        }

        /// An operation that may return a guard. Its result is `Some` or `None`.
        #[track_caller]
        pub fn try_guard<G: 'static>(
            self,
            name: &str,
            acquire: impl Fn($receiver) -> Option<G> + Send + Sync + 'static,
            list: impl FnOnce(Guard<G>) -> Guard<G>,
        ) -> Self {
            self.try_guard_with(name, move |receiver, ()| acquire(receiver), list)
        }

        /// Adds an operation that takes an [`Argument`] and may return a guard. Its result is `Some` or `None`.
        #[track_caller]
        pub fn try_guard_with<A: Argument, G: 'static>(
            self,
            name: &str,
            acquire: impl Fn($receiver, A) -> Option<G> + Send + Sync + 'static,
            list: impl FnOnce(Guard<G>) -> Guard<G>,
        ) -> Self {
            Self(
                self.0.guard(name, "Some", $access, acquire, |scope| {
                    list(Guard(scope, PhantomData)).0
                }),
                PhantomData,
            )
        }
    };
}

/// Defines the builder methods for operations that consume their receiver, which handles and guards have in common.
macro_rules! owned_operations {
    ($owned:ty) => {
        /// An operation that takes its receiver by value.
        #[track_caller]
        pub fn consume<R: Debug>(self, name: &str, body: impl Fn($owned) -> R + Send + Sync + 'static) -> Self {
            self.consume_with(name, move |receiver, ()| body(receiver))
        }

        /// Adds an operation that takes its receiver by value, and an [`Argument`].
        #[track_caller]
        pub fn consume_with<A: Argument, R: Debug>(
            mut self,
            name: &str,
            body: impl Fn($owned, A) -> R + Send + Sync + 'static,
        ) -> Self {
            self.0
                .call(name, true, |holdings, kind| holdings.take(kind), body);
            self
        }
    };
}

pub(super) use {operations, owned_operations};
