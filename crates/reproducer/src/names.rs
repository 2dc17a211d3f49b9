//! The names that code refers to, and new names that do not hide them. Tokens are searched, so macros are covered too.

use proc_macro2::{TokenStream, TokenTree};
use quote::ToTokens;
use std::collections::BTreeSet;
use syn::visit::Visit;

pub(crate) type IdentifierSet = BTreeSet<String>;

/// The identifiers that may name something in scope: those that follow neither `.` nor `::`, and those in format strings.
pub(crate) fn referenced_names(code: &impl ToTokens) -> IdentifierSet {
    let mut names = IdentifierSet::new();
    collect_identifiers(code.to_token_stream(), false, &mut names);
    names
}

/// All identifiers in the code, including the names of methods and fields.
pub(crate) fn all_identifiers(code: &impl ToTokens) -> IdentifierSet {
    let mut names = IdentifierSet::new();
    collect_identifiers(code.to_token_stream(), true, &mut names);
    names
}

fn collect_identifiers(tokens: TokenStream, with_members: bool, names: &mut IdentifierSet) {
    let mut before = String::new();
    for token in tokens {
        let is_member = before.ends_with("::") || before.ends_with('.') && !before.ends_with("..");
        match token {
            TokenTree::Punct(punct) => {
                before.push(punct.as_char());
                continue;
            }
            TokenTree::Group(group) => collect_identifiers(group.stream(), with_members, names),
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
pub(crate) struct PatternBindingCollector(pub IdentifierSet);

impl Visit<'_> for PatternBindingCollector {
    fn visit_pat_ident(&mut self, pattern: &syn::PatIdent) {
        self.0.insert(pattern.ident.to_string());
        syn::visit::visit_pat_ident(self, pattern);
    }
}

/// The names that an expression mentions and does not bind.
pub(crate) fn free_variables(code: &syn::Expr) -> IdentifierSet {
    let mut bound = PatternBindingCollector::default();
    bound.visit_expr(code);
    &referenced_names(code) - &bound.0
}

/// Returns an identifier that resembles `wish` and is not in `taken`, and adds it to `taken`.
pub(crate) fn fresh_identifier(taken: &mut IdentifierSet, wish: &str) -> String {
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
