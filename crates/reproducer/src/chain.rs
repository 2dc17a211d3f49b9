//! Parses a test's builder chain into operations and the kinds of objects they act on, numbered and named as in `deadheat-api`.

use crate::error::Error;
use crate::location::{LocatedTest, split_method_chain};
use syn::{Expr, ExprMethodCall, Lit, Pat};

/// A kind of object that operations are called on: the shared object, a handle, a guard or a future.
pub(crate) struct ReceiverKind<'a> {
    pub name: String,
    pub origin: ReceiverOrigin<'a>,
}

/// How a thread obtains an object on which operations are called, such as a handle or a guard.
#[derive(Clone, Copy)]
pub(crate) enum ReceiverOrigin<'a> {
    Shared,
    Unique,
    Cloneable,
    /// The closure creates the object from an object of the kind with this index.
    Derived(usize, &'a Expr),
    /// The object is a guard or a future, which a call returns.
    Held,
}

/// What an operation does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperationAction {
    Call,
    Guard,
    TryGuard,
    Start,
    /// The operation starts a future that may resolve to a guard.
    StartGuard,
    Poll,
    Await,
    Drop,
    /// The operation replaces a handle by a new one or a clone.
    Replace,
}

impl OperationAction {
    /// Whether the action creates a future.
    pub fn starts_future(self) -> bool {
        matches!(self, OperationAction::Start | OperationAction::StartGuard)
    }
}

pub(crate) struct ParsedOperation<'a> {
    pub name: String,
    pub action: OperationAction,
    pub receiver: usize,
    pub consumes_receiver: bool,
    pub produces: Option<usize>,
    /// The user's closure or function, if the operation has one.
    pub code: Option<&'a Expr>,
    pub has_argument: bool,
}

/// The parsed builder chain of a generated test: its constructors, kinds of objects, operations and invariants.
pub(crate) struct BuilderChain<'a> {
    pub is_pair: bool,
    /// The constructors with their names. The first one has an empty name.
    pub constructors: Vec<(String, &'a Expr)>,
    pub kinds: Vec<ReceiverKind<'a>>,
    pub operations: Vec<ParsedOperation<'a>>,
    pub invariants: Vec<(String, &'a Expr)>,
    /// The operations whose results are not compared.
    pub ignored_results: Vec<String>,
}

impl<'a> BuilderChain<'a> {
    pub fn parse(test: &LocatedTest<'a>) -> Result<BuilderChain<'a>, Error> {
        let is_whole = test.methods.last().is_some_and(|last| last.method == "run");
        let Some(constructor) = test.root.args.first().filter(|_| is_whole) else {
            let reason = "the chain does not end in `.run()`. List all operations in one expression";
            return Err(Error::unsupported_code(test.root, reason));
        };
        let mut chain = BuilderChain {
            is_pair: test.is_pair,
            constructors: vec![(String::new(), constructor)],
            kinds: Vec::new(),
            operations: Vec::new(),
            invariants: Vec::new(),
            ignored_results: Vec::new(),
        };
        chain.add_receiver_kind("shared", ReceiverOrigin::Shared);
        if test.is_pair {
            chain.add_receiver_kind("first", ReceiverOrigin::Unique);
            chain.add_receiver_kind("second", ReceiverOrigin::Unique);
        }
        test.methods
            .iter()
            .try_for_each(|call| chain.parse_builder_method(call, 0, ""))?;
        Ok(chain)
    }

    fn add_receiver_kind(&mut self, name: &str, origin: ReceiverOrigin<'a>) -> usize {
        let name = name.into();
        self.kinds.push(ReceiverKind { name, origin });
        self.kinds.len() - 1
    }

    fn add_operation(&mut self, name: String, action: OperationAction, receiver: usize) -> &mut ParsedOperation<'a> {
        self.operations.push_mut(ParsedOperation {
            name,
            action,
            receiver,
            consumes_receiver: matches!(action, OperationAction::Drop | OperationAction::Await),
            produces: None,
            code: None,
            has_argument: false,
        })
    }

    fn parse_builder_method(&mut self, call: &'a ExprMethodCall, kind: usize, prefix: &str) -> Result<(), Error> {
        let method = call.method.to_string();
        let stem = method.strip_suffix("_with").unwrap_or(&method);
        let listed = |chain: &mut Self, name: String, action, code, produces| {
            let operation = chain.add_operation(format!("{prefix}{name}"), action, kind);
            (operation.code, operation.produces) = (Some(code), produces);
            (operation.consumes_receiver, operation.has_argument) = (stem.starts_with("consume"), stem != method);
        };
        match (stem, &Vec::from_iter(&call.args)[..]) {
            ("op" | "consume", &[name, code]) => {
                listed(self, string_literal_value(name)?, OperationAction::Call, code, None)
            }
            ("guard" | "try_guard", &[name, code, list]) => {
                let name = string_literal_value(name)?;
                let guard = self.add_receiver_kind(&format!("{name}_guard"), ReceiverOrigin::Held);
                let action = if stem == "guard" {
                    OperationAction::Guard
                } else {
                    OperationAction::TryGuard
                };
                listed(self, name.clone(), action, code, Some(guard));
                self.parse_operation_list(list, guard, &format!("{prefix}{name}."))?;
            }
            ("future" | "consume_future", &[name, code]) => {
                let name = string_literal_value(name)?;
                let future = self.add_receiver_kind(&format!("{name}_future"), ReceiverOrigin::Held);
                listed(
                    self,
                    format!("{name}.start"),
                    OperationAction::Start,
                    code,
                    Some(future),
                );
                for (suffix, action) in [
                    ("poll", OperationAction::Poll),
                    ("await", OperationAction::Await),
                    ("drop", OperationAction::Drop),
                ] {
                    self.add_operation(format!("{prefix}{name}.{suffix}"), action, future);
                }
            }
            ("future_guard", &[name, code, list]) => {
                let name = string_literal_value(name)?;
                let guard = self.add_receiver_kind(&format!("{name}_guard"), ReceiverOrigin::Held);
                listed(
                    self,
                    format!("{name}.start"),
                    OperationAction::StartGuard,
                    code,
                    Some(guard),
                );
                self.add_operation(format!("{prefix}{name}.poll"), OperationAction::Poll, guard);
                self.add_operation(format!("{prefix}{name}.await"), OperationAction::Await, guard)
                    .consumes_receiver = false;
                self.parse_operation_list(list, guard, &format!("{prefix}{name}."))?;
            }
            ("first" | "second", &[name, list]) if self.is_pair => {
                let (name, handle) = (string_literal_value(name)?, if stem == "first" { 1 } else { 2 });
                self.parse_operation_list(list, handle, &format!("{name}."))?;
                self.kinds[handle].name = name;
            }
            ("handle", &[name, make, list]) => {
                let name = string_literal_value(name)?;
                let handle = self.add_receiver_kind(&name, ReceiverOrigin::Derived(kind, make));
                self.add_operation(format!("{name}.new"), OperationAction::Replace, kind)
                    .produces = Some(handle);
                self.parse_operation_list(list, handle, &format!("{name}."))?;
            }
            ("cloneable", []) => {
                if matches!(self.kinds[kind].origin, ReceiverOrigin::Unique) {
                    self.kinds[kind].origin = ReceiverOrigin::Cloneable;
                }
                self.add_operation(format!("{prefix}clone"), OperationAction::Replace, kind)
                    .produces = Some(kind);
            }
            ("constructor", &[name, make]) => self.constructors.push((string_literal_value(name)?, make)),
            ("invariant", &[name, holds]) => self.invariants.push((string_literal_value(name)?, holds)),
            ("ignore_result", &[name]) => {
                let name = string_literal_value(name)?;
                self.ignored_results
                    .extend(["", ".poll", ".await"].map(|variant| format!("{name}{variant}")));
            }
            ("ignore_results", []) => {
                self.ignored_results = self.operations.iter().map(|own| own.name.clone()).collect()
            }
            ("model" | "may_block" | "may_fail" | "may_leak" | "scenario" | "run", _) => {}
            _ => {
                let reason = format!("`{method}` is not a known method of the builder. List the operations in place");
                return Err(Error::unsupported_code(&call.method, reason));
            }
        }
        Ok(())
    }

    /// Parses a closure that lists the operations on one kind of handle or guard, such as `|tx| tx.op(..).op(..)`, and adds that kind's
    /// `drop` operation.
    fn parse_operation_list(&mut self, list: &'a Expr, kind: usize, prefix: &str) -> Result<(), Error> {
        let methods = chained_calls_on_parameter(list).ok_or_else(|| {
            let reason = "a function, a macro or several statements list these operations. \
                          Write them as one chain, as in `|tx| tx.op(..).op(..)`";
            Error::unsupported_code(list, reason)
        })?;
        methods
            .iter()
            .try_for_each(|call| self.parse_builder_method(call, kind, prefix))?;
        self.add_operation(format!("{prefix}drop"), OperationAction::Drop, kind);
        Ok(())
    }
}

fn chained_calls_on_parameter(list: &Expr) -> Option<Vec<&ExprMethodCall>> {
    let Expr::Closure(closure) = list else { return None };
    let (Expr::Path(root), methods) = split_method_chain(&closure.body) else {
        return None;
    };
    root.path
        .is_ident(pattern_variable(closure.inputs.first()?)?)
        .then_some(methods)
}

/// The variable of a pattern such as `x` or `x: T`.
pub(crate) fn pattern_variable(pattern: &Pat) -> Option<&syn::Ident> {
    match pattern {
        Pat::Ident(plain) => Some(&plain.ident),
        Pat::Type(typed) => pattern_variable(&typed.pat),
        _ => None,
    }
}

fn string_literal_value(name: &Expr) -> Result<String, Error> {
    match name {
        Expr::Lit(syn::ExprLit {
            lit: Lit::Str(text), ..
        }) => Ok(text.value()),
        _ => Err(Error::unsupported_code(
            name,
            "the name is computed. Write it as a string literal",
        )),
    }
}
