//! A struct or enum with its generic arguments filled in: its traits and its methods.

use crate::catalog::CrateItemCatalog;
use crate::rustdoc::{CrateItem, TypeDefinition};
use crate::signature::{
    DefinitionPath, FunctionSignature, GenericBindings, ImplBlock, RustType, is_standard_library_path,
};
use std::rc::Rc;

/// The maximum number of `Deref` steps that are followed to find methods. Types can dereference to each other in a cycle.
const MAX_DEREF_STEPS: usize = 3;

pub struct InstantiatedType {
    /// The type, with aliases resolved and default arguments added.
    pub resolved_type: RustType,
    item: Rc<CrateItem>,
}

pub struct InstantiatedMethod {
    pub function: FunctionSignature,
    /// The path of the trait that declares the method, or of the type that owns it, if a call must name it, as in
    /// `Trait::method(receiver)`.
    pub of_trait: Option<DefinitionPath>,
}

impl InstantiatedType {
    /// Resolves a named struct, enum or type alias. Returns `None` for other types, and for those of the standard library.
    pub fn resolve_named_type(catalog: &CrateItemCatalog, named: &RustType) -> Option<InstantiatedType> {
        let RustType::Named(key, arguments) = named else {
            return None;
        };
        let item = catalog.look_up_item(key)?;
        let CrateItem::Type(definition) = &*item else {
            return None;
        };
        let (mut bindings, mut all) = (GenericBindings::new(), Vec::new());
        for (index, parameter) in definition.parameters.iter().enumerate() {
            let default = || Some(parameter.default.as_ref()?.substitute_generics(&bindings));
            let argument = arguments
                .get(index)
                .cloned()
                .or_else(default)
                .unwrap_or(RustType::Other);
            bindings.insert(parameter.name.clone(), argument.clone());
            all.push(argument);
        }
        let Some(target) = &definition.alias_of else {
            let full = RustType::Named(key.clone(), all);
            return Some(InstantiatedType {
                resolved_type: full,
                item,
            });
        };
        let full = target.substitute_generics(&bindings);
        InstantiatedType::resolve_named_type(catalog, &full).or(Some(InstantiatedType {
            resolved_type: full,
            item,
        }))
    }

    /// The path at which the type is defined.
    pub fn definition_path(&self) -> Option<DefinitionPath> {
        match &self.resolved_type {
            RustType::Named(key, _) => Some(key.clone()),
            _ => None,
        }
    }

    pub fn type_definition(&self) -> &TypeDefinition {
        match &*self.item {
            CrateItem::Type(definition) => definition,
            _ => unreachable!("`Instance::of` accepts only types"),
        }
    }

    /// The `impl` blocks that match this type's generic arguments, with the values of their parameters. Trait bounds are not checked here;
    /// the compiler does that later.
    pub fn matching_impl_blocks(&self) -> impl Iterator<Item = (&ImplBlock, GenericBindings)> {
        self.type_definition().implementations.iter().filter_map(|block| {
            let mut bindings = GenericBindings::from([("Self".into(), self.resolved_type.clone())]);
            block.for_type.unify(&self.resolved_type, &mut bindings).then_some(())?;
            for (name, value) in &block.associated {
                let value = value.substitute_generics(&bindings);
                bindings.entry(name.clone()).or_insert(value);
            }
            Some((block, bindings))
        })
    }

    fn find_trait_impl(&self, name: &str) -> Option<(&ImplBlock, GenericBindings)> {
        let is_wanted = |key: &DefinitionPath| key.last().is_some_and(|last| last == name);
        self.matching_impl_blocks()
            .find(|(block, _)| !block.is_negative && block.of_trait.as_ref().is_some_and(is_wanted))
    }

    pub fn implements_trait(&self, name: &str) -> bool {
        self.find_trait_impl(name).is_some()
    }

    /// An associated type, such as the `Target` of `Deref`.
    pub fn associated_type(&self, of_trait: &str, name: &str) -> Option<RustType> {
        self.find_trait_impl(of_trait)?.1.remove(name)
    }

    /// The type's own [`InstantiatedType::inherent_and_trait_methods`], followed by those that it gets through `Deref`.
    pub fn callable_methods(&self, catalog: &CrateItemCatalog) -> Vec<InstantiatedMethod> {
        let dereferenced = |own: &InstantiatedType| {
            InstantiatedType::resolve_named_type(catalog, &own.associated_type("Deref", "Target")?)
        };
        let mut methods = self.inherent_and_trait_methods(catalog);
        for target in std::iter::successors(dereferenced(self), dereferenced).take(MAX_DEREF_STEPS) {
            let mut further = target.inherent_and_trait_methods(catalog);
            further.retain(|method| {
                let is_hidden = methods.iter().any(|own| own.function.name == method.function.name);
                method.function.self_parameter_kind().is_some() && !is_hidden
            });
            methods.append(&mut further);
        }
        methods
    }

    /// The type's inherent functions, followed by those of the traits that its own crate defines.
    pub fn inherent_and_trait_methods(&self, catalog: &CrateItemCatalog) -> Vec<InstantiatedMethod> {
        let RustType::Named(own, _) = &self.resolved_type else {
            return Vec::new();
        };
        let mut methods = Vec::new();
        for (block, bindings) in self.matching_impl_blocks() {
            let mut functions = block.functions.clone();
            if let Some(key) = &block.of_trait {
                if is_standard_library_path(key) || key.first() != own.first() {
                    continue;
                }
                if let Some(CrateItem::Trait(declared)) = catalog.look_up_item(key).as_deref() {
                    let is_provided =
                        |each: &&FunctionSignature| block.functions.iter().all(|other| other.name != each.name);
                    functions.extend(declared.iter().filter(is_provided).cloned());
                }
            }
            methods.extend(functions.iter().map(|function| InstantiatedMethod {
                function: function.instantiate_generics(&bindings),
                of_trait: block.of_trait.clone(),
            }));
        }
        methods.sort_by_key(|method| method.of_trait.is_some());
        let mut names = std::collections::HashSet::new();
        methods.retain(|method| names.insert(method.function.name.clone()));
        methods
    }
}
