//! Preserves type inference where the generated test infers a type from code that the scenario does not run.
//!
//! In `Test::new(|| Queue::new(2))`, only `push` may say what the queue holds. Types are not resolved here, so such
//! code is kept under `if false` whenever the constructor names no type arguments.

use super::{HandleVariables, ScenarioRunCodeWriter};
use crate::argument::closure_argument_type;
use crate::error::Error;
use crate::names::{self, IdentifierSet};
use crate::steps::ScenarioStep;
use quote::ToTokens;
use syn::{Expr, Item};

impl<'a> ScenarioRunCodeWriter<'a> {
    /// Whether the constructor has type arguments, or belongs to a type or function of this file that takes none.
    fn constructor_determines_type(&self, constructor: &Expr) -> bool {
        let text = constructor.to_token_stream().to_string();
        let text = text.trim_start_matches("move ").trim_start_matches(['|', ' ']);
        let is_plain = |item: &&Item| match item {
            Item::Struct(syn::ItemStruct { ident, generics, .. })
            | Item::Type(syn::ItemType { ident, generics, .. })
            | Item::Fn(syn::ItemFn {
                sig: syn::Signature { ident, generics, .. },
                ..
            }) => generics.params.is_empty() && text.split(' ').next().is_some_and(|first| ident == first),
            _ => false,
        };
        let has_arguments = text.contains(":: <") || text.starts_with("->") || text.starts_with('<');
        has_arguments && !names::all_identifiers(constructor).contains("_") || self.arguments.items.iter().any(is_plain)
    }

    /// Writes the expression for a constructor. If only the test's first constructor names the type, a dead branch calls that one too.
    pub(super) fn typed_constructor_expression(&mut self, constructor: &'a Expr) -> Result<String, Error> {
        let (made, first) = (
            self.inline_user_closure(constructor, &[])?.expression_source(),
            self.chain.constructors[0].1,
        );
        if self.constructor_determines_type(constructor) || !self.constructor_determines_type(first) {
            return Ok(made);
        }
        let first = self.inline_user_closure(first, &[])?.expression_source();
        self.emit_comment("The branch that is not taken only determines the type.");
        Ok(format!("if true {{ {made} }} else {{ {first} }}"))
    }

    /// Helps type inference: for each argument type that no call of the scenario uses, writes a call under `if false`.
    pub(super) fn emit_type_inference_hints(
        &mut self,
        constructor: &Expr,
        parts: &[Vec<ScenarioStep>],
        main: &HandleVariables,
    ) -> Result<(), Error> {
        if self.constructor_determines_type(constructor)
            || self.constructor_determines_type(self.chain.constructors[0].1)
        {
            return Ok(());
        }
        let types = |code: &Expr| {
            closure_argument_type(code)
                .map(names::all_identifiers)
                .unwrap_or_default()
        };
        let called = parts.iter().flatten().filter_map(|step| step.operation.code);
        let mut known: IdentifierSet = called.flat_map(types).collect();
        for operation in self.chain.operations.iter().filter(|own| own.has_argument) {
            let Some(code) = operation.code.filter(|code| !types(code).is_subset(&known)) else {
                continue;
            };
            let Ok(argument) = self.arguments.argument_expression(code, &mut std::iter::repeat(1)) else {
                continue;
            };
            let receiver = match &main[operation.receiver] {
                Some(shared) if operation.receiver == 0 => shared.clone(),
                Some(handle) => handle.clone(),
                None => match self.new_handle_expression(operation.receiver, main)? {
                    Some(made) => made,
                    None => continue,
                },
            };
            let borrow = if operation.receiver == 0 || operation.consumes_receiver {
                ""
            } else {
                "&mut "
            };
            let call = self
                .inline_user_closure(code, &[format!("{borrow}{receiver}"), argument])?
                .expression_source();
            self.emit_comment("This call is never made. It only determines the type of the elements.");
            self.emit_code(format!("if false {{ let _ = {call}; return; }}"));
            known.extend(types(code));
        }
        Ok(())
    }
}
