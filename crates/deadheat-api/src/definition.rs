//! A test with its code, with the types erased.

use crate::argument::Numbers;
use crate::protocol::description::{Description, Domain, Kind, Operation};
use std::any::Any;

/// The shared object, a handle or a guard.
pub(crate) type Object = Box<dyn Any>;
/// The code of an operation. It returns its result as text, or none if the thread lacks the receiver.
pub(crate) type Body = Box<dyn Fn(&mut Holdings, &mut Numbers<'_>) -> Option<String> + Send + Sync>;
/// Makes a handle from a thread's own holdings, if they have its parent.
pub(crate) type Maker = Box<dyn Fn(&Holdings) -> Option<Object> + Send + Sync>;
/// The code of an operation of the model.
pub(crate) type ModelBody = Box<dyn Fn(&mut dyn Any, &mut Numbers<'_>) -> String + Send + Sync>;
pub(crate) type Constructor<T> = Box<dyn Fn() -> T + Send + Sync>;
/// A model's constructor, and its code for the operations with these numbers.
pub(crate) type ModelParts = (Constructor<Object>, Vec<(usize, ModelBody)>);
pub(crate) type Invariant = Box<dyn Fn(&Holdings) + Send + Sync>;

/// What one thread can use.
pub(crate) struct Holdings {
    pub shared: *const dyn Any,
    /// Its own object of each kind; of guards, the newest.
    pub own: Vec<Option<Object>>,
}

// SAFETY: the builder requires `Sync` of the shared object and `Send` of handles. Guards are dropped by the thread that made them.
unsafe impl Send for Holdings {}

impl Holdings {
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

/// See the module.
pub(crate) struct Definition {
    pub description: Description,
    /// Each makes the shared object, and the handles that come with it.
    pub constructors: Vec<Constructor<Vec<Object>>>,
    /// For each operation.
    pub bodies: Vec<Body>,
    /// For each kind.
    pub makers: Vec<Option<Maker>>,
    pub invariants: Vec<Invariant>,
    pub model: Option<ModelParts>,
}

/// The signature of an operation, without its arguments.
#[derive(Clone, Copy)]
pub(crate) struct Usage {
    pub receiver: usize,
    pub consumes: bool,
    pub produces: Option<usize>,
}

#[track_caller]
fn check_name(name: &str) {
    let is_allowed = |c: char| c.is_alphanumeric() || "_.:-".contains(c);
    assert!(
        !name.is_empty() && name.chars().all(is_allowed),
        "the name {name:?} may only have letters, digits and `_.:-`"
    );
}

impl Definition {
    #[track_caller]
    pub fn add_constructor(&mut self, name: &str, construct: Constructor<Vec<Object>>) {
        check_name(name);
        let names = &mut self.description.constructors;
        assert!(
            names.iter().all(|own| own != name),
            "two constructors are named `{name}`"
        );
        names.push(name.into());
        self.constructors.push(construct);
    }

    pub fn add_kind(&mut self, kind: Kind, maker: Option<Maker>) -> usize {
        self.description.kinds.push(kind);
        self.makers.push(maker);
        self.makers.len() - 1
    }

    #[track_caller]
    pub fn add_operation(&mut self, name: String, usage: Usage, arguments: Vec<Domain>, body: Body) {
        check_name(&name);
        assert!(
            self.description.find(&name).is_none(),
            "two operations are named `{name}`"
        );
        let is_empty = |domain: &Domain| matches!(domain, Domain::Range(first, last) if first > last);
        assert!(
            !arguments.iter().any(is_empty),
            "an argument of `{name}` has an empty domain"
        );
        let Usage {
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

    /// The number of the operation with this name, or those of the polls of the future with it.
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
