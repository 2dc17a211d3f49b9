//! Inlines the user's closures: their parameters become `let` statements in front of their bodies.

use crate::chain::pattern_variable;
use crate::error::Error;
use crate::names;
use proc_macro2::{Group, Ident, Span, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{Expr, Pat, ReturnType, Type};

/// The source code of one call, with the user's closure inlined.
pub(crate) struct InlinedCall {
    /// Statements and a final expression.
    statements: String,
    is_expression: bool,
    /// The closure's return type annotation `-> T`, or an empty string.
    return_annotation: String,
    /// The code has `return` or `?`, which must not leave the surrounding function.
    may_return: bool,
}

impl InlinedCall {
    /// The code as a closure without parameters.
    pub fn closure_source(&self) -> String {
        if self.is_expression && self.return_annotation.is_empty() {
            format!("|| {}", self.statements)
        } else {
            format!("|| {} {{ {} }}", self.return_annotation, self.statements)
        }
    }

    /// The code as an expression.
    pub fn expression_source(&self) -> String {
        if self.may_return || !self.return_annotation.is_empty() {
            format!("({})()", self.closure_source())
        } else if self.is_expression {
            self.statements.clone()
        } else {
            format!("{{ {} }}", self.statements)
        }
    }
}

/// Generates the code that applies a closure or a function to the argument expressions in `values`.
pub(crate) fn inline_call(code: &Expr, values: &[String]) -> Result<InlinedCall, Error> {
    let closure = match code {
        Expr::Closure(closure) if closure.inputs.len() == values.len() && closure.asyncness.is_none() => closure,
        Expr::Path(function) => {
            return Ok(InlinedCall {
                statements: format!("{}({})", function.to_token_stream(), values.join(", ")),
                is_expression: true,
                return_annotation: String::new(),
                may_return: false,
            });
        }
        _ => {
            let reason = "this is neither a plain closure nor the name of a function. Write the closure in place";
            return Err(Error::unsupported_code(code, reason));
        }
    };
    let mut statements = String::new();
    for (pattern, value) in closure.inputs.iter().zip(values) {
        let mut pattern = pattern.clone();
        // The builder lends `'static` references, but here the receiver is a local variable.
        if let Pat::Type(typed) = &mut pattern
            && let Type::Reference(reference) = &mut *typed.ty
        {
            reference.lifetime = None;
        }
        let pattern = pattern.to_token_stream().to_string();
        if pattern != *value {
            statements += &format!("let {pattern} = {value};");
        }
    }
    let mut is_expression = statements.is_empty();
    match &*closure.body {
        Expr::Block(body) if body.label.is_none() => {
            is_expression = false;
            statements.extend(body.block.stmts.iter().map(|own| format!("{} ", own.to_token_stream())));
        }
        body => statements += &body.to_token_stream().to_string(),
    }
    Ok(InlinedCall {
        may_return: statements.contains('?') || names::all_identifiers(code).contains("return"),
        statements,
        is_expression,
        return_annotation: match &closure.output {
            ReturnType::Default => String::new(),
            output => output.to_token_stream().to_string(),
        },
    })
}

/// The name of a closure's first parameter.
pub(crate) fn first_parameter_name(code: &Expr) -> Option<&Ident> {
    match code {
        Expr::Closure(closure) => pattern_variable(closure.inputs.first()?),
        _ => None,
    }
}

/// Removes a closure's first parameter and calls its methods on the variable `place` instead, so that each borrows only what it needs.
///
/// None if the closure uses the parameter in another way, or could move or hide the variable.
pub(crate) fn substitute_receiver(code: &Expr, place: &str) -> Option<Expr> {
    let (Expr::Closure(closure), parameter) = (code, first_parameter_name(code)?) else {
        return None;
    };
    let names = names::referenced_names(code);
    if names::all_identifiers(&closure.body).contains("move") || parameter != place && names.contains(place) {
        return None;
    }
    let mut closure = closure.clone();
    closure.inputs = closure.inputs.into_iter().skip(1).collect();
    closure.body = syn::parse2(rename_method_receiver(
        closure.body.to_token_stream(),
        parameter,
        place,
    )?)
    .ok()?;
    Some(Expr::Closure(closure))
}

fn rename_method_receiver(tokens: TokenStream, old: &Ident, new: &str) -> Option<TokenStream> {
    let tokens = Vec::from_iter(tokens);
    let is_dot = |index: usize| matches!(tokens.get(index), Some(TokenTree::Punct(dot)) if dot.as_char() == '.');
    let renamed = tokens.iter().enumerate().map(|(index, token)| match token {
        TokenTree::Group(group) => {
            Some(Group::new(group.delimiter(), rename_method_receiver(group.stream(), old, new)?).into())
        }
        TokenTree::Ident(name) if name == old => {
            (is_dot(index + 1) && !is_dot(index.wrapping_sub(1))).then(|| Ident::new(new, Span::call_site()).into())
        }
        other => Some(other.clone()),
    });
    renamed.collect()
}
