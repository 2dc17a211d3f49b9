//! Finds the methods that a generated test cannot call, so that comments in the test can name them.

use crate::catalog::CrateItemCatalog;
use crate::draft::TestBuilderCall;
use crate::instance::InstantiatedType;
use crate::result::iterator_item_type;
use crate::signature::{DefinitionPath, RustType, is_standard_library_path};
use std::collections::BTreeSet;

/// The traits of the standard library whose methods can change a structure. The others, such as `Debug`, are not worth a comment.
const MUTATING_STD_TRAITS: &[&str] = &[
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
pub struct ReturnedObjectType {
    pub key: DefinitionPath,
    pub name: String,
    pub methods: Vec<String>,
}

/// The traits of other crates that the type implements, each as `impl NAME`.
fn foreign_trait_impls(instance: &InstantiatedType) -> BTreeSet<String> {
    let own = instance.definition_path().unwrap_or_default();
    let blocks = instance.matching_impl_blocks().map(|(block, _)| block);
    let names = blocks.filter(|block| !block.functions.is_empty()).filter_map(|block| {
        let (key, name) = block.of_trait.as_ref().and_then(|key| Some((key, key.last()?)))?;
        let is_notable = !is_standard_library_path(key) || MUTATING_STD_TRAITS.contains(&&**name);
        (key.first() != own.first() && is_notable).then(|| format!("impl {name}"))
    });
    names.collect()
}

/// The "Left out" comments of the generated test for what [`InstantiatedType::inherent_and_trait_methods`] omits: methods that need other generic arguments, and
/// traits of other crates.
pub fn uncallable_method_comments(catalog: &CrateItemCatalog, instance: &InstantiatedType) -> Vec<TestBuilderCall> {
    let mut known: BTreeSet<_> = instance
        .inherent_and_trait_methods(catalog)
        .into_iter()
        .map(|method| method.function.name)
        .collect();
    let blocks = instance.type_definition().implementations.iter();
    let inherent = blocks
        .filter(|block| block.of_trait.is_none())
        .flat_map(|block| &block.functions);
    let mut entries: Vec<_> = inherent
        .filter(|function| known.insert(function.name.clone()))
        .map(|function| TestBuilderCall::omitted_with_reason(&function.name, "it needs other generic arguments".into()))
        .collect();
    let traits = foreign_trait_impls(instance);
    entries.extend(
        traits
            .iter()
            .map(|name| TestBuilderCall::omitted_with_reason(name, "the trait belongs to another crate".into())),
    );
    entries
}

/// The types with methods of their own among the return types `outputs`, including those inside tuples, standard wrappers, iterators and
/// the variants of enums.
pub fn returned_types_with_methods<'a>(
    catalog: &CrateItemCatalog,
    outputs: impl IntoIterator<Item = &'a RustType>,
) -> Vec<ReturnedObjectType> {
    let mut pending: Vec<_> = outputs.into_iter().cloned().collect();
    let (mut seen, mut objects) = (BTreeSet::new(), Vec::new());
    while let Some(output) = pending.pop() {
        let Some(instance) = InstantiatedType::resolve_named_type(catalog, &output) else {
            pending.extend(iterator_item_type(catalog, &output));
            match output {
                RustType::Named(_, parts) | RustType::Tuple(parts) => pending.extend(parts),
                RustType::Reference { target, .. } | RustType::Slice(target) => pending.push(*target),
                _ => {}
            }
            continue;
        };
        if let Some((_, parts)) = instance.resolved_type.std_name_and_arguments() {
            pending.extend_from_slice(parts);
            continue;
        }
        let Some(key) = instance.definition_path().filter(|key| seen.insert(key.clone())) else {
            continue;
        };
        let item = iterator_item_type(catalog, &output);
        let mut traits = foreign_trait_impls(&instance);
        // An operation runs a returned iterator to its end.
        traits.retain(|name| item.is_none() || name != "impl Iterator");
        pending.extend(item);
        pending.extend_from_slice(&instance.type_definition().variant_fields);
        if let (true, RustType::Named(_, arguments)) = (instance.type_definition().is_enum, &instance.resolved_type) {
            pending.extend_from_slice(arguments);
        }
        let functions = instance
            .inherent_and_trait_methods(catalog)
            .into_iter()
            .map(|method| method.function.name);
        let methods: Vec<_> = functions.chain(traits).collect();
        if !methods.is_empty() {
            let name = instance.resolved_type.unqualified_name().into();
            objects.push(ReturnedObjectType { key, name, methods });
        }
    }
    objects
}
