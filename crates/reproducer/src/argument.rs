//! Generates the source of a call's argument from its type and the numbers recorded for the call, with the value that
//! `deadheat_api::Argument` gives it.

use crate::error::Error;
use quote::ToTokens;
use syn::{Expr, Item, Pat, Type};

/// The maximum depth to which type aliases are followed, so that a cycle of aliases ends.
const MAX_TYPE_ALIAS_DEPTH: usize = 16;

/// The annotated type of an operation's argument.
pub(crate) fn closure_argument_type(code: &Expr) -> Option<&Type> {
    let Expr::Closure(closure) = code else { return None };
    match closure.inputs.iter().nth(1)? {
        Pat::Type(typed) => Some(&typed.ty),
        _ => None,
    }
}

pub(crate) struct ArgumentWriter<'a> {
    /// The items in scope, for their type aliases.
    pub items: &'a [&'a Item],
    /// The name of the generated variable that counts live `Payload` values, if the test checks for leaks.
    pub live_payload_counter: Option<String>,
}

impl ArgumentWriter<'_> {
    /// Writes the expression for the argument of the closure `code`. Each scalar in the argument takes one of `numbers`.
    pub fn argument_expression(&self, code: &Expr, numbers: &mut dyn Iterator<Item = u8>) -> Result<String, Error> {
        let reason = "the argument has no written type. Use a closure such as `|queue, item: u8| ..`";
        self.expression_for_type(
            closure_argument_type(code).ok_or_else(|| Error::unsupported_code(code, reason))?,
            numbers,
            0,
        )
    }

    fn expression_for_type(
        &self,
        of: &Type,
        numbers: &mut dyn Iterator<Item = u8>,
        depth: usize,
    ) -> Result<String, Error> {
        let written = of.to_token_stream();
        let unknown = || {
            let reason =
                format!("`{written}` is not a built-in argument. Take integers, and convert them in the closure");
            Error::unsupported_code(of, reason)
        };
        let name = match of {
            _ if depth > MAX_TYPE_ALIAS_DEPTH => return Err(unknown()),
            Type::Paren(inner) => return self.expression_for_type(&inner.elem, numbers, depth + 1),
            Type::Tuple(tuple) => {
                let values = tuple
                    .elems
                    .iter()
                    .map(|element| self.expression_for_type(element, numbers, depth + 1));
                return Ok(format!("({})", values.collect::<Result<Vec<_>, _>>()?.join(", ")));
            }
            Type::Path(path) => &path.path.segments.last().ok_or_else(unknown)?.ident,
            _ => return Err(unknown()),
        };
        for item in self.items.iter().rev() {
            match item {
                Item::Type(alias) if alias.ident == *name => {
                    return self.expression_for_type(&alias.ty, numbers, depth + 1);
                }
                Item::Struct(syn::ItemStruct { ident, .. }) | Item::Enum(syn::ItemEnum { ident, .. })
                    if ident == name =>
                {
                    return Err(unknown());
                }
                _ => {}
            }
        }
        let number = (numbers.next()).ok_or_else(|| Error::Mismatch("a call has too few arguments".into()))?;
        Ok(match (&*name.to_string(), &self.live_payload_counter) {
            ("i8", _) => (number as i8).to_string(),
            ("u8" | "u16" | "u32" | "u64" | "u128" | "usize" | "i16" | "i32" | "i64" | "i128" | "isize", _) => {
                number.to_string()
            }
            ("f32" | "f64", _) => format!("{number}.0"),
            ("bool", _) => (number != 0).to_string(),
            ("String", _) => format!("String::from(\"{number}\")"),
            ("Payload", Some(counter)) => format!("{written}::counted({number}, Some({counter}))"),
            ("Payload", None) => format!("{written}::new({number})"),
            _ => return Err(unknown()),
        })
    }
}
