//! A struct or enum with its generic arguments filled in: its traits and its methods.

use crate::catalog::Catalog;
use crate::rustdoc::{Definition, Item};
use crate::signature::{Bindings, Function, Implementation, Key, Type, is_standard};
use std::rc::Rc;

/// The maximum number of `Deref` steps that are followed to find methods. Types can dereference to each other in a cycle.
const MAX_DEREFERENCES: usize = 3;

pub struct Instance {
    /// The type, with aliases resolved and default arguments added.
    pub full: Type,
    item: Rc<Item>,
}

pub struct Method {
    pub function: Function,
    /// The trait that declares the method, or its type, if a call must name it, as in `Trait::method(receiver)`.
    pub of_trait: Option<Key>,
}

impl Instance {
    /// Resolves a named struct, enum or type alias. Returns `None` for other types, and for those of the standard library.
    pub fn of(catalog: &Catalog, named: &Type) -> Option<Instance> {
        let Type::Named(key, arguments) = named else {
            return None;
        };
        let item = catalog.item(key)?;
        let Item::Type(definition) = &*item else { return None };
        let (mut bindings, mut all) = (Bindings::new(), Vec::new());
        for (index, parameter) in definition.parameters.iter().enumerate() {
            let default = || Some(parameter.default.as_ref()?.substitute(&bindings));
            let argument = arguments.get(index).cloned().or_else(default).unwrap_or(Type::Other);
            bindings.insert(parameter.name.clone(), argument.clone());
            all.push(argument);
        }
        let Some(target) = &definition.alias_of else {
            let full = Type::Named(key.clone(), all);
            return Some(Instance { full, item });
        };
        let full = target.substitute(&bindings);
        Instance::of(catalog, &full).or(Some(Instance { full, item }))
    }

    /// The path at which the type is defined.
    pub fn key(&self) -> Option<Key> {
        match &self.full {
            Type::Named(key, _) => Some(key.clone()),
            _ => None,
        }
    }

    pub fn definition(&self) -> &Definition {
        match &*self.item {
            Item::Type(definition) => definition,
            _ => unreachable!("`Instance::of` accepts only types"),
        }
    }

    /// The `impl` blocks that match this type's generic arguments, with the values of their parameters. Trait bounds are not checked here;
    /// the compiler does that later.
    pub fn implementations(&self) -> impl Iterator<Item = (&Implementation, Bindings)> {
        self.definition().implementations.iter().filter_map(|block| {
            let mut bindings = Bindings::from([("Self".into(), self.full.clone())]);
            block.for_type.unify(&self.full, &mut bindings).then_some(())?;
            for (name, value) in &block.associated {
                let value = value.substitute(&bindings);
                bindings.entry(name.clone()).or_insert(value);
            }
            Some((block, bindings))
        })
    }

    fn implementation(&self, name: &str) -> Option<(&Implementation, Bindings)> {
        let is_wanted = |key: &Key| key.last().is_some_and(|last| last == name);
        self.implementations()
            .find(|(block, _)| !block.is_negative && block.of_trait.as_ref().is_some_and(is_wanted))
    }

    pub fn implements(&self, name: &str) -> bool {
        self.implementation(name).is_some()
    }

    /// An associated type, such as the `Target` of `Deref`.
    pub fn associated(&self, of_trait: &str, name: &str) -> Option<Type> {
        self.implementation(of_trait)?.1.remove(name)
    }

    /// The type's own [`Instance::methods`], followed by those that it gets through `Deref`.
    pub fn callable_methods(&self, catalog: &Catalog) -> Vec<Method> {
        let dereferenced = |own: &Instance| Instance::of(catalog, &own.associated("Deref", "Target")?);
        let mut methods = self.methods(catalog);
        for target in std::iter::successors(dereferenced(self), dereferenced).take(MAX_DEREFERENCES) {
            let mut further = target.methods(catalog);
            further.retain(|method| {
                let is_hidden = methods.iter().any(|own| own.function.name == method.function.name);
                method.function.receiver().is_some() && !is_hidden
            });
            methods.append(&mut further);
        }
        methods
    }

    /// The type's inherent functions, followed by those of the traits that its own crate defines.
    pub fn methods(&self, catalog: &Catalog) -> Vec<Method> {
        let Type::Named(own, _) = &self.full else {
            return Vec::new();
        };
        let mut methods = Vec::new();
        for (block, bindings) in self.implementations() {
            let mut functions = block.functions.clone();
            if let Some(key) = &block.of_trait {
                if is_standard(key) || key.first() != own.first() {
                    continue;
                }
                if let Some(Item::Trait(declared)) = catalog.item(key).as_deref() {
                    let is_provided = |each: &&Function| block.functions.iter().all(|other| other.name != each.name);
                    functions.extend(declared.iter().filter(is_provided).cloned());
                }
            }
            methods.extend(functions.iter().map(|function| Method {
                function: function.instantiate(&bindings),
                of_trait: block.of_trait.clone(),
            }));
        }
        methods.sort_by_key(|method| method.of_trait.is_some());
        let mut names = std::collections::HashSet::new();
        methods.retain(|method| names.insert(method.function.name.clone()));
        methods
    }
}
