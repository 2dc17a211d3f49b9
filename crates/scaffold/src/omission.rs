//! Finds the methods that a generated test cannot call, so that comments in the test can name them.

use crate::catalog::Catalog;
use crate::draft::Entry;
use crate::instance::Instance;
use crate::result::iterator_item;
use crate::signature::{Key, Type, is_standard};
use std::collections::BTreeSet;

/// The traits of the standard library whose methods can change a structure. The others, such as `Debug`, are not worth a comment.
const STANDARD_TRAITS: &[&str] = &[
    "BufRead",
    "Extend",
    "Index",
    "IndexMut",
    "IntoIterator",
    "Iterator",
    "Read",
    "Write",
];

/// A type that a method returns, and that has methods of its own.
pub struct Object {
    pub key: Key,
    pub name: String,
    pub methods: Vec<String>,
}

/// The traits of other crates that the type implements, each as `impl NAME`.
fn foreign_traits(instance: &Instance) -> BTreeSet<String> {
    let own = instance.key().unwrap_or_default();
    let blocks = instance.implementations().map(|(block, _)| block);
    let names = blocks.filter(|block| !block.functions.is_empty()).filter_map(|block| {
        let (key, name) = block.of_trait.as_ref().and_then(|key| Some((key, key.last()?)))?;
        let is_notable = !is_standard(key) || STANDARD_TRAITS.contains(&&**name);
        (key.first() != own.first() && is_notable).then(|| format!("impl {name}"))
    });
    names.collect()
}

/// "Left out" comments for what [`Instance::methods`] omits: methods that need other generic arguments, and traits of other crates.
pub fn unreached(catalog: &Catalog, instance: &Instance) -> Vec<Entry> {
    let mut known: BTreeSet<_> = instance
        .methods(catalog)
        .into_iter()
        .map(|method| method.function.name)
        .collect();
    let blocks = instance.definition().implementations.iter();
    let inherent = blocks
        .filter(|block| block.of_trait.is_none())
        .flat_map(|block| &block.functions);
    let mut entries: Vec<_> = inherent
        .filter(|function| known.insert(function.name.clone()))
        .map(|function| Entry::left_out(&function.name, "it needs other generic arguments".into()))
        .collect();
    let traits = foreign_traits(instance);
    entries.extend(
        traits
            .iter()
            .map(|name| Entry::left_out(name, "the trait belongs to another crate".into())),
    );
    entries
}

/// The types with methods of their own among the return types `outputs`, including those inside tuples, standard wrappers, iterators and
/// the variants of enums.
pub fn objects<'a>(catalog: &Catalog, outputs: impl IntoIterator<Item = &'a Type>) -> Vec<Object> {
    let mut pending: Vec<_> = outputs.into_iter().cloned().collect();
    let (mut seen, mut objects) = (BTreeSet::new(), Vec::new());
    while let Some(output) = pending.pop() {
        let Some(instance) = Instance::of(catalog, &output) else {
            pending.extend(iterator_item(catalog, &output));
            match output {
                Type::Named(_, parts) | Type::Tuple(parts) => pending.extend(parts),
                Type::Reference { target, .. } | Type::Slice(target) => pending.push(*target),
                _ => {}
            }
            continue;
        };
        if let Some((_, parts)) = instance.full.standard() {
            pending.extend_from_slice(parts);
            continue;
        }
        let Some(key) = instance.key().filter(|key| seen.insert(key.clone())) else {
            continue;
        };
        let item = iterator_item(catalog, &output);
        let mut traits = foreign_traits(&instance);
        // An operation runs a returned iterator to its end.
        traits.retain(|name| item.is_none() || name != "impl Iterator");
        pending.extend(item);
        pending.extend_from_slice(&instance.definition().variant_fields);
        if let (true, Type::Named(_, arguments)) = (instance.definition().is_enum, &instance.full) {
            pending.extend_from_slice(arguments);
        }
        let functions = instance.methods(catalog).into_iter().map(|method| method.function.name);
        let methods: Vec<_> = functions.chain(traits).collect();
        if !methods.is_empty() {
            let name = instance.full.name().into();
            objects.push(Object { key, name, methods });
        }
    }
    objects
}
