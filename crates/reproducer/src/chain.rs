//! Parses a test's builder chain into operations and the kinds of objects they act on, numbered and named as in `deadheat-api`.

use crate::error::Error;
use crate::location::{Location, unchain};
use syn::{Expr, ExprMethodCall, Lit, Pat};

/// A kind of object that operations are called on: the shared object, a handle, a guard or a future.
pub(crate) struct Kind<'a> {
    pub name: String,
    pub origin: Origin<'a>,
}

/// How a thread gets an object of a kind.
#[derive(Clone, Copy)]
pub(crate) enum Origin<'a> {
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
pub(crate) enum Action {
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

impl Action {
    /// Whether the action creates a future.
    pub fn starts(self) -> bool {
        matches!(self, Action::Start | Action::StartGuard)
    }
}

pub(crate) struct Operation<'a> {
    pub name: String,
    pub action: Action,
    pub receiver: usize,
    pub consumes: bool,
    pub produces: Option<usize>,
    /// The user's closure or function, if the operation has one.
    pub code: Option<&'a Expr>,
    pub has_argument: bool,
}

/// The parsed builder chain of a generated test: its constructors, kinds of objects, operations and invariants.
pub(crate) struct Chain<'a> {
    pub is_pair: bool,
    /// The constructors with their names. The first one has an empty name.
    pub constructors: Vec<(String, &'a Expr)>,
    pub kinds: Vec<Kind<'a>>,
    pub operations: Vec<Operation<'a>>,
    pub invariants: Vec<(String, &'a Expr)>,
    /// The operations whose results are not compared.
    pub ignored: Vec<String>,
}

impl<'a> Chain<'a> {
    pub fn read(test: &Location<'a>) -> Result<Chain<'a>, Error> {
        let is_whole = test.methods.last().is_some_and(|last| last.method == "run");
        let Some(constructor) = test.root.args.first().filter(|_| is_whole) else {
            let reason = "the chain does not end in `.run()`. List all operations in one expression";
            return Err(Error::unsupported(test.root, reason));
        };
        let mut chain = Chain {
            is_pair: test.is_pair,
            constructors: vec![(String::new(), constructor)],
            kinds: Vec::new(),
            operations: Vec::new(),
            invariants: Vec::new(),
            ignored: Vec::new(),
        };
        chain.add_kind("shared", Origin::Shared);
        if test.is_pair {
            chain.add_kind("first", Origin::Unique);
            chain.add_kind("second", Origin::Unique);
        }
        test.methods.iter().try_for_each(|call| chain.method(call, 0, ""))?;
        Ok(chain)
    }

    fn add_kind(&mut self, name: &str, origin: Origin<'a>) -> usize {
        let name = name.into();
        self.kinds.push(Kind { name, origin });
        self.kinds.len() - 1
    }

    fn add(&mut self, name: String, action: Action, receiver: usize) -> &mut Operation<'a> {
        self.operations.push_mut(Operation {
            name,
            action,
            receiver,
            consumes: matches!(action, Action::Drop | Action::Await),
            produces: None,
            code: None,
            has_argument: false,
        })
    }

    fn method(&mut self, call: &'a ExprMethodCall, kind: usize, prefix: &str) -> Result<(), Error> {
        let method = call.method.to_string();
        let stem = method.strip_suffix("_with").unwrap_or(&method);
        let listed = |chain: &mut Self, name: String, action, code, produces| {
            let operation = chain.add(format!("{prefix}{name}"), action, kind);
            (operation.code, operation.produces) = (Some(code), produces);
            (operation.consumes, operation.has_argument) = (stem.starts_with("consume"), stem != method);
        };
        match (stem, &Vec::from_iter(&call.args)[..]) {
            ("op" | "consume", &[name, code]) => listed(self, text(name)?, Action::Call, code, None),
            ("guard" | "try_guard", &[name, code, list]) => {
                let name = text(name)?;
                let guard = self.add_kind(&format!("{name}_guard"), Origin::Held);
                let action = if stem == "guard" {
                    Action::Guard
                } else {
                    Action::TryGuard
                };
                listed(self, name.clone(), action, code, Some(guard));
                self.list(list, guard, &format!("{prefix}{name}."))?;
            }
            ("future" | "consume_future", &[name, code]) => {
                let name = text(name)?;
                let future = self.add_kind(&format!("{name}_future"), Origin::Held);
                listed(self, format!("{name}.start"), Action::Start, code, Some(future));
                for (suffix, action) in [("poll", Action::Poll), ("await", Action::Await), ("drop", Action::Drop)] {
                    self.add(format!("{prefix}{name}.{suffix}"), action, future);
                }
            }
            ("future_guard", &[name, code, list]) => {
                let name = text(name)?;
                let guard = self.add_kind(&format!("{name}_guard"), Origin::Held);
                listed(self, format!("{name}.start"), Action::StartGuard, code, Some(guard));
                self.add(format!("{prefix}{name}.poll"), Action::Poll, guard);
                self.add(format!("{prefix}{name}.await"), Action::Await, guard).consumes = false;
                self.list(list, guard, &format!("{prefix}{name}."))?;
            }
            ("first" | "second", &[name, list]) if self.is_pair => {
                let (name, handle) = (text(name)?, if stem == "first" { 1 } else { 2 });
                self.list(list, handle, &format!("{name}."))?;
                self.kinds[handle].name = name;
            }
            ("handle", &[name, make, list]) => {
                let name = text(name)?;
                let handle = self.add_kind(&name, Origin::Derived(kind, make));
                self.add(format!("{name}.new"), Action::Replace, kind).produces = Some(handle);
                self.list(list, handle, &format!("{name}."))?;
            }
            ("cloneable", []) => {
                if matches!(self.kinds[kind].origin, Origin::Unique) {
                    self.kinds[kind].origin = Origin::Cloneable;
                }
                self.add(format!("{prefix}clone"), Action::Replace, kind).produces = Some(kind);
            }
            ("constructor", &[name, make]) => self.constructors.push((text(name)?, make)),
            ("invariant", &[name, holds]) => self.invariants.push((text(name)?, holds)),
            ("ignore_result", &[name]) => {
                let name = text(name)?;
                self.ignored
                    .extend(["", ".poll", ".await"].map(|variant| format!("{name}{variant}")));
            }
            ("ignore_results", []) => self.ignored = self.operations.iter().map(|own| own.name.clone()).collect(),
            ("model" | "may_block" | "may_fail" | "may_leak" | "scenario" | "run", _) => {}
            _ => {
                let reason = format!("`{method}` is not a known method of the builder. List the operations in place");
                return Err(Error::unsupported(&call.method, reason));
            }
        }
        Ok(())
    }

    /// Parses a closure that lists the operations of a kind, such as `|tx| tx.op(..).op(..)`, and adds the kind's `drop` operation.
    fn list(&mut self, list: &'a Expr, kind: usize, prefix: &str) -> Result<(), Error> {
        let methods = listed_methods(list).ok_or_else(|| {
            let reason = "a function, a macro or several statements list these operations. \
                          Write them as one chain, as in `|tx| tx.op(..).op(..)`";
            Error::unsupported(list, reason)
        })?;
        methods.iter().try_for_each(|call| self.method(call, kind, prefix))?;
        self.add(format!("{prefix}drop"), Action::Drop, kind);
        Ok(())
    }
}

fn listed_methods(list: &Expr) -> Option<Vec<&ExprMethodCall>> {
    let Expr::Closure(closure) = list else { return None };
    let (Expr::Path(root), methods) = unchain(&closure.body) else {
        return None;
    };
    root.path
        .is_ident(variable(closure.inputs.first()?)?)
        .then_some(methods)
}

/// The variable of a pattern such as `x` or `x: T`.
pub(crate) fn variable(pattern: &Pat) -> Option<&syn::Ident> {
    match pattern {
        Pat::Ident(plain) => Some(&plain.ident),
        Pat::Type(typed) => variable(&typed.pat),
        _ => None,
    }
}

fn text(name: &Expr) -> Result<String, Error> {
    match name {
        Expr::Lit(syn::ExprLit {
            lit: Lit::Str(text), ..
        }) => Ok(text.value()),
        _ => Err(Error::unsupported(
            name,
            "the name is computed. Write it as a string literal",
        )),
    }
}
