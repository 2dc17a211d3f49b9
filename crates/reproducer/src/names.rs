//! The names that code refers to, and new names that do not hide them. Tokens are searched, so macros are covered too.

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use std::collections::BTreeSet;
use syn::visit::Visit;

pub(crate) type Names = BTreeSet<String>;

/// The identifiers that may name something in scope: those that follow neither `.` nor `::`, and those in format strings.
pub(crate) fn mentioned(code: &impl ToTokens) -> Names {
    let mut names = Names::new();
    collect(code.to_token_stream(), false, &mut names);
    names
}

/// All identifiers, including methods.
pub(crate) fn all(code: &impl ToTokens) -> Names {
    let mut names = Names::new();
    collect(code.to_token_stream(), true, &mut names);
    names
}

fn collect(tokens: TokenStream, with_members: bool, names: &mut Names) {
    let mut before = String::new();
    for token in tokens {
        let is_member = before.ends_with("::") || before.ends_with('.') && !before.ends_with("..");
        match token {
            TokenTree::Punct(punct) => {
                before.push(punct.as_char());
                continue;
            }
            TokenTree::Group(group) => collect(group.stream(), with_members, names),
            TokenTree::Ident(name) if with_members || !is_member => _ = names.insert(name.to_string()),
            TokenTree::Ident(_) => {}
            TokenTree::Literal(literal) => {
                let text = literal.to_string();
                let captures = text.split('{').skip(1).filter_map(|rest| rest.split(['}', ':']).next());
                names.extend(captures.map(String::from));
            }
        }
        before.clear();
    }
}

/// Collects the variables that patterns bind.
#[derive(Default)]
pub(crate) struct Bound(pub Names);

impl Visit<'_> for Bound {
    fn visit_pat_ident(&mut self, pattern: &syn::PatIdent) {
        self.0.insert(pattern.ident.to_string());
        syn::visit::visit_pat_ident(self, pattern);
    }
}

/// The names that an expression mentions and does not bind.
pub(crate) fn free(code: &syn::Expr) -> Names {
    let mut bound = Bound::default();
    bound.visit_expr(code);
    &mentioned(code) - &bound.0
}

/// Returns an identifier that resembles `wish` and is not in `taken`, and adds it to `taken`.
pub(crate) fn fresh(taken: &mut Names, wish: &str) -> String {
    let mut stem = wish.replace(|c: char| !c.is_ascii_alphanumeric(), "_").to_lowercase();
    if syn::parse_str::<syn::Ident>(&stem).is_err() || stem == "gen" {
        stem.insert_str(0, "the_");
    }
    let mut name = stem.clone();
    for number in 2.. {
        if taken.insert(name.clone()) {
            break;
        }
        name = format!("{stem}_{number}");
    }
    name
}
