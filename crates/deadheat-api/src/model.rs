//! A sequential model of a structure.

use crate::argument::Argument;
use crate::definition::ModelBody;
use crate::protocol::description::Domain;
use std::fmt::Debug;
use std::marker::PhantomData;

/// The operations of a model; see [`Test::model`](crate::Test::model).
pub struct Model<M> {
    pub(crate) operations: Vec<(String, Vec<Domain>, ModelBody)>,
    pub(crate) state: PhantomData<M>,
}

impl<M: 'static> Model<M> {
    /// What the test's operation with this name does.
    pub fn op<R: Debug>(self, name: &str, body: impl Fn(&mut M) -> R + Send + Sync + 'static) -> Self {
        self.op_with(name, move |model, ()| body(model))
    }

    /// The same with an argument.
    pub fn op_with<A: Argument, R: Debug>(
        mut self,
        name: &str,
        body: impl Fn(&mut M, A) -> R + Send + Sync + 'static,
    ) -> Self {
        let body: ModelBody = Box::new(move |model, numbers| {
            let model = model.downcast_mut().expect("the model has its constructor's type");
            format!("{:?}", body(model, A::from_numbers(numbers)))
        });
        self.operations.push((name.into(), A::domains(), body));
        self
    }
}
