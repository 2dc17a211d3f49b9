//! A sequential reference model of the data structure under test, whose results concurrent executions are compared with.

use crate::argument::Argument;
use crate::definition::ModelOperationFn;
use crate::protocol::description::Domain;
use std::fmt::Debug;
use std::marker::PhantomData;

/// A builder that lists the operations of a sequential reference model; see [`Test::model`](crate::Test::model).
pub struct Model<M> {
    pub(crate) operations: Vec<(String, Vec<Domain>, ModelOperationFn)>,
    pub(crate) state: PhantomData<M>,
}

impl<M: 'static> Model<M> {
    /// Defines what the test's operation with this name does to the sequential model, and what it returns.
    pub fn op<R: Debug>(self, name: &str, body: impl Fn(&mut M) -> R + Send + Sync + 'static) -> Self {
        self.op_with(name, move |model, ()| body(model))
    }

    /// Defines what the test's operation with this name, which takes an argument, does to the sequential model, and what it returns.
    pub fn op_with<A: Argument, R: Debug>(
        mut self,
        name: &str,
        body: impl Fn(&mut M, A) -> R + Send + Sync + 'static,
    ) -> Self {
        let body: ModelOperationFn = Box::new(move |model, numbers| {
            let model = model.downcast_mut().expect("the model has its constructor's type");
            format!("{:?}", body(model, A::from_numbers(numbers)))
        });
        self.operations.push((name.into(), A::domains(), body));
        self
    }
}
