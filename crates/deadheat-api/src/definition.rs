//! The definition of a generated test: its description, and its constructors and operations as type-erased closures.

use crate::argument::Numbers;
use crate::protocol::description::{Description, Domain, Kind, Operation};
use std::any::Any;

/// A type-erased object that operations are called on: the object that all threads share, a thread's handle, or a guard.
pub(crate) type TypeErasedTestObject = Box<dyn Any>;
/// The type-erased code of an operation. It returns its result as text, or `None` if the thread lacks the object to call it on.
pub(crate) type OperationFn =
    Box<dyn Fn(&mut ObjectsAvailableToThread, &mut Numbers<'_>) -> Option<String> + Send + Sync>;
/// Makes a new handle from the objects that a thread holds. Returns `None` if they lack the object that the handle is derived or cloned
/// from.
pub(crate) type HandleFactory = Box<dyn Fn(&ObjectsAvailableToThread) -> Option<TypeErasedTestObject> + Send + Sync>;
/// The type-erased code of an operation of the sequential reference model. It returns its result as text.
pub(crate) type ModelOperationFn = Box<dyn Fn(&mut dyn Any, &mut Numbers<'_>) -> String + Send + Sync>;
pub(crate) type ConstructorFn<T> = Box<dyn Fn() -> T + Send + Sync>;
/// A sequential reference model: its constructor, and its code for operations of the test, each with the operation's index.
pub(crate) type ErasedSequentialModel = (ConstructorFn<TypeErasedTestObject>, Vec<(usize, ModelOperationFn)>);
pub(crate) type InvariantCheckFn = Box<dyn Fn(&ObjectsAvailableToThread) + Send + Sync>;

/// The objects that one thread can call operations on: the shared object, and its own handles and guards.
pub(crate) struct ObjectsAvailableToThread {
    pub shared: *const dyn Any,
    /// The thread's own handle or guard of each kind, indexed by kind. Of several guards of one kind, this is the newest.
    pub own: Vec<Option<TypeErasedTestObject>>,
}

// SAFETY: the builder requires `Sync` of the shared object and `Send` of handles. Guards are dropped by the thread that made them.
unsafe impl Send for ObjectsAvailableToThread {}

impl ObjectsAvailableToThread {
    pub fn shared<T: 'static>(&self) -> Option<&'static T> {
        // SAFETY: the execution keeps the object until all threads have ended; see "References" in the crate's documentation.
        unsafe { &*self.shared }.downcast_ref()
    }

    pub fn exclusive<T: 'static>(&mut self, kind: usize) -> Option<&'static mut T> {
        let object: *mut T = self.own[kind].as_mut()?.downcast_mut()?;
        // SAFETY: the object is boxed, and is not used again while a guard borrows it; see "References" in the crate's documentation.
        Some(unsafe { &mut *object })
    }

    pub fn borrow<T: 'static>(&self, kind: usize) -> Option<&T> {
        self.own[kind].as_ref()?.downcast_ref()
    }

    pub fn take<T: 'static>(&mut self, kind: usize) -> Option<T> {
        Some(*self.own[kind].take()?.downcast().ok()?)
    }
}

/// A generated test: its description for deadheat, and the type-erased code of its constructors, operations, invariants and model.
pub(crate) struct TestDefinition {
    pub description: Description,
    /// The constructors of the test. Each makes the shared object, and the handles that come with it.
    pub constructors: Vec<ConstructorFn<Vec<TypeErasedTestObject>>>,
    /// The code of each operation, indexed like the operations of the description.
    pub bodies: Vec<OperationFn>,
    /// For each kind of object, the function that makes a new handle of that kind, if threads can clone or derive one.
    pub makers: Vec<Option<HandleFactory>>,
    pub invariants: Vec<InvariantCheckFn>,
    pub model: Option<ErasedSequentialModel>,
}

/// Which kind of object an operation is called on, whether it consumes that object, and which kind of object it produces.
#[derive(Clone, Copy)]
pub(crate) struct OperationOwnershipSignature {
    pub receiver: usize,
    pub consumes: bool,
    pub produces: Option<usize>,
}

#[track_caller]
fn assert_valid_name(name: &str) {
    let is_allowed = |c: char| c.is_alphanumeric() || "_.:-".contains(c);
    assert!(
        !name.is_empty() && name.chars().all(is_allowed),
        "the name {name:?} may only have letters, digits and `_.:-`"
    );
}

impl TestDefinition {
    #[track_caller]
    pub fn add_constructor(&mut self, name: &str, construct: ConstructorFn<Vec<TypeErasedTestObject>>) {
        assert_valid_name(name);
        let names = &mut self.description.constructors;
        assert!(
            names.iter().all(|own| own != name),
            "two constructors are named `{name}`"
        );
        names.push(name.into());
        self.constructors.push(construct);
    }

    pub fn add_kind(&mut self, kind: Kind, maker: Option<HandleFactory>) -> usize {
        self.description.kinds.push(kind);
        self.makers.push(maker);
        self.makers.len() - 1
    }

    #[track_caller]
    pub fn add_operation(
        &mut self,
        name: String,
        usage: OperationOwnershipSignature,
        arguments: Vec<Domain>,
        body: OperationFn,
    ) {
        assert_valid_name(&name);
        assert!(
            self.description.find(&name).is_none(),
            "two operations are named `{name}`"
        );
        let is_empty = |domain: &Domain| matches!(domain, Domain::Range(first, last) if first > last);
        assert!(
            !arguments.iter().any(is_empty),
            "an argument of `{name}` has an empty domain"
        );
        let OperationOwnershipSignature {
            receiver,
            consumes,
            produces,
        } = usage;
        self.description.operations.push(Operation {
            name,
            receiver,
            consumes,
            produces,
            arguments,
            is_ignored: false,
            failures: Vec::new(),
            may_block: false,
        });
        self.bodies.push(body);
    }

    /// The index of the operation with this name. For the name of a future, the indices of its `poll` and `await` operations. Panics if
    /// there is none.
    #[track_caller]
    pub fn named(&self, name: &str) -> Vec<usize> {
        let test = &self.description;
        let own = ["", ".poll", ".await"].map(|variant| test.find(&format!("{name}{variant}")));
        let names: Vec<&str> = test.operations.iter().map(|operation| &*operation.name).collect();
        assert!(
            own.iter().any(Option::is_some),
            "the test has no operation `{name}` so far, only {}",
            names.join(", ")
        );
        own.into_iter().flatten().collect()
    }
}
