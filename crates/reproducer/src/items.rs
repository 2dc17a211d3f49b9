//! Chooses the imports, helper functions and types of the user's file that the reproducer needs.
//!
//! Names are not resolved, so the choice errs towards keeping an item. A trait is used without being named, so an
//! import that may be one is kept.

use crate::error::Error;
use crate::location::LexicalScope;
use crate::names::{self, IdentifierSet};
use quote::ToTokens;
use syn::visit::Visit;
use syn::{Item, UseTree};

const API_CRATE_NAME: &str = "deadheat_api";

/// One name that a `use` item imports.
struct ImportedName<'a> {
    item: &'a syn::ItemUse,
    path: Vec<String>,
    /// The name in scope, or `*`.
    name: String,
}

/// The name that an item defines.
pub(crate) fn item_name(item: &Item) -> Option<String> {
    let name = match item {
        Item::Const(item) => &item.ident,
        Item::Enum(item) => &item.ident,
        Item::Fn(item) => &item.sig.ident,
        Item::Macro(item) => item.ident.as_ref()?,
        Item::Mod(item) => &item.ident,
        Item::Static(item) => &item.ident,
        Item::Struct(item) => &item.ident,
        Item::Trait(item) => &item.ident,
        Item::Type(item) => &item.ident,
        Item::Union(item) => &item.ident,
        _ => return None,
    };
    Some(name.to_string())
}

fn flatten_use_tree<'a>(
    item: &'a syn::ItemUse,
    tree: &UseTree,
    mut path: Vec<String>,
    imports: &mut Vec<ImportedName<'a>>,
) {
    let (last, alias) = match tree {
        UseTree::Path(inner) => {
            path.push(inner.ident.to_string());
            return flatten_use_tree(item, &inner.tree, path, imports);
        }
        UseTree::Group(group) => {
            return group
                .items
                .iter()
                .for_each(|tree| flatten_use_tree(item, tree, path.clone(), imports));
        }
        UseTree::Name(leaf) => (leaf.ident.to_string(), None),
        UseTree::Rename(leaf) => (leaf.ident.to_string(), Some(leaf.rename.to_string())),
        UseTree::Glob(_) => ("*".into(), None),
    };
    path.extend(Some(last).filter(|last| last != "self"));
    let name = alias.or(path.last().cloned()).unwrap_or_default();
    imports.push(ImportedName { item, path, name });
}

/// Collects the names that the file uses as traits.
#[derive(Default)]
struct TraitNameCollector(IdentifierSet);

impl Visit<'_> for TraitNameCollector {
    fn visit_trait_bound(&mut self, bound: &syn::TraitBound) {
        self.0
            .extend(bound.path.segments.first().map(|first| first.ident.to_string()));
    }

    fn visit_item_impl(&mut self, item: &syn::ItemImpl) {
        self.0
            .extend(item.trait_.iter().flat_map(|(path, _)| names::referenced_names(path)));
        syn::visit::visit_item_impl(self, item);
    }
}

/// The names that the code copied into the reproducer refers to.
struct UsedNames {
    mentioned: IdentifierSet,
    /// All identifiers in the copied code, including method names.
    all: IdentifierSet,
    /// The names of the file's items.
    defined: IdentifierSet,
}

impl UsedNames {
    fn needs_item(&self, item: &Item) -> bool {
        let has_used_method = |member: &syn::TraitItem| matches!(member, syn::TraitItem::Fn(method) if self.all.contains(&method.sig.ident.to_string()));
        match item {
            Item::Impl(item) => {
                let mut header = names::referenced_names(&item.self_ty);
                let implemented = item.trait_.as_ref().map(|(path, _)| path);
                header.extend(implemented.into_iter().flat_map(names::referenced_names));
                let is_argument = implemented.is_some_and(|path| names::all_identifiers(path).contains("Argument"));
                !is_argument && (&header & &self.defined).is_subset(&self.mentioned)
            }
            Item::Trait(item) if item.items.iter().any(has_used_method) => true,
            Item::ExternCrate(item) => item.ident != API_CRATE_NAME,
            // A macro such as `thread_local!` defines names that follow `static`.
            Item::Macro(call) if call.ident.is_none() => {
                let text = call.mac.tokens.to_string();
                let words = Vec::from_iter(text.split([' ', ':', '\n']));
                (words.windows(2)).any(|pair| matches!(pair[0], "static" | "ref") && self.mentioned.contains(pair[1]))
            }
            _ => item_name(item).is_some_and(|name| self.mentioned.contains(&name)),
        }
    }

    fn add_names_from(&mut self, code: &impl ToTokens) {
        self.mentioned.extend(names::referenced_names(code));
        self.all.extend(names::all_identifiers(code));
    }
}

/// Returns the source of the imports, and the other items in scope, that the user's expressions in `code` need.
pub(crate) fn needed_imports_and_items(
    scope: &LexicalScope,
    code: &[&syn::Expr],
) -> Result<(String, Vec<Item>), Error> {
    let mut usage = UsedNames {
        mentioned: code.iter().flat_map(|code| names::free_variables(code)).collect(),
        all: code.iter().flat_map(names::all_identifiers).collect(),
        defined: scope.items.iter().filter_map(|item| item_name(item)).collect(),
    };
    code.iter().try_for_each(reject_non_public_paths)?;
    let (mut imports, mut traits, mut named) = (Vec::new(), TraitNameCollector::default(), IdentifierSet::new());
    for item in &scope.items {
        traits.visit_item(item);
        match item {
            Item::Use(item) => flatten_use_tree(item, &item.tree, Vec::new(), &mut imports),
            _ => named.extend(names::referenced_names(item)),
        }
    }
    // Enclosing modules are merged into one, so imports from them are not needed.
    imports.retain(|import| scope.module_depth == 0 || import.path[0] != "super" || import.path.len() > 2);
    let may_be_trait = |import: &ImportedName| {
        let is_unnamed = import.name.starts_with(char::is_uppercase) && !named.contains(&import.name);
        import.path[0] != API_CRATE_NAME
            && (is_unnamed || traits.0.contains(&import.name) || ["*", "_"].contains(&&*import.name))
    };
    let (mut kept, mut kept_imports) = (vec![false; scope.items.len()], vec![false; imports.len()]);
    loop {
        if let Some(next) = (0..kept.len()).find(|own| !kept[*own] && usage.needs_item(scope.items[*own])) {
            kept[next] = true;
            usage.add_names_from(scope.items[next]);
            continue;
        }
        let is_needed = |import: &ImportedName| usage.mentioned.contains(&import.name) || may_be_trait(import);
        let Some(next) = (0..imports.len()).find(|own| !kept_imports[*own] && is_needed(&imports[*own])) else {
            break;
        };
        kept_imports[next] = true;
        usage.mentioned.insert(imports[next].path[0].clone());
    }
    let mut lines = IdentifierSet::new();
    for (import, is_kept) in imports.iter().zip(kept_imports) {
        if import.path == [API_CRATE_NAME, "*"] && usage.mentioned.contains("Payload") {
            lines.insert(format!("use {API_CRATE_NAME}::Payload;\n"));
        } else if is_kept {
            lines.insert(import.use_statement()?);
        }
    }
    let items = Vec::from_iter(
        scope
            .items
            .iter()
            .zip(kept)
            .filter(|(_, is_kept)| *is_kept)
            .map(|(item, _)| (*item).clone()),
    );
    items.iter().try_for_each(check_item_is_copyable)?;
    Ok((lines.into_iter().collect(), items))
}

impl ImportedName<'_> {
    fn use_statement(&self) -> Result<String, Error> {
        let path = self.path.join("::");
        if ["crate", "super"].contains(&&*self.path[0])
            || self.path[0] == API_CRATE_NAME && path != format!("{API_CRATE_NAME}::Payload")
        {
            let reason = format!("`{path}` does not exist in a separate test. Use only the library's public names");
            return Err(Error::unsupported_code(self.item, reason));
        }
        let attributes = String::from_iter(self.item.attrs.iter().map(|own| format!("{}\n", own.to_token_stream())));
        Ok(match self.path.last() == Some(&self.name) {
            true => format!("{attributes}use {path};\n"),
            false => format!("{attributes}use {path} as {};\n", self.name),
        })
    }
}

fn check_item_is_copyable(item: &Item) -> Result<(), Error> {
    match item {
        Item::Mod(module) if module.content.is_none() => {
            let reason = format!(
                "the module `{}` is in another file. Move what the test uses into this one",
                module.ident
            );
            Err(Error::unsupported_code(item, reason))
        }
        _ => reject_deadheat_api_use(item),
    }
}

fn reject_deadheat_api_use(code: &impl ToTokens) -> Result<(), Error> {
    let text = code
        .to_token_stream()
        .to_string()
        .replace(&format!("{API_CRATE_NAME} :: Payload"), "");
    if text.contains(API_CRATE_NAME) {
        return Err(Error::unsupported_code(
            code,
            "it uses a part of `deadheat_api` other than `Payload`",
        ));
    }
    Ok(())
}

fn reject_non_public_paths(code: &&syn::Expr) -> Result<(), Error> {
    let names = names::referenced_names(code);
    if names.contains("crate") || names.contains("super") {
        let reason = "a path begins with `crate` or `super`. Use only the library's public names";
        return Err(Error::unsupported_code(code, reason));
    }
    reject_deadheat_api_use(code)
}
