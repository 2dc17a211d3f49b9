//! A simplified model of Rust types and function signatures, with just enough detail to generate a test. Lifetimes are left out.

use std::collections::HashMap;

/// The path at which an item is defined, which may be private. It begins with the name of the crate.
pub type DefinitionPath = Vec<String>;

/// Maps the name of each generic parameter to the type that is substituted for it.
pub type GenericBindings = HashMap<String, RustType>;

#[derive(Clone, Debug, PartialEq)]
pub enum RustType {
    /// The type `deadheat_api::Payload`, which a generated test uses for the values that it stores in the data structure.
    Payload,
    /// A primitive type, or the value of a const parameter.
    Primitive(String),
    Named(DefinitionPath, Vec<RustType>),
    Generic(String),
    Reference {
        is_mutable: bool,
        target: Box<RustType>,
    },
    Tuple(Vec<RustType>),
    Slice(Box<RustType>),
    /// A type of which only traits are known: `impl Trait`, `dyn Trait`, or a parameter of a method.
    Bounded(Vec<TraitBound>),
    Pointer,
    Other,
}

#[derive(Clone, Debug, PartialEq)]
pub struct TraitBound {
    /// The name of the trait, without its module.
    pub name: String,
    /// The generic arguments of the trait, or the parameter types of a closure trait.
    pub arguments: Vec<RustType>,
    /// The result of a closure, or an associated type such as `Item`.
    pub output: Option<RustType>,
}

#[derive(Clone)]
pub struct GenericParameter {
    pub name: String,
    pub is_const: bool,
    pub bounds: Vec<TraitBound>,
    pub default: Option<RustType>,
}

#[derive(Clone)]
pub struct FunctionSignature {
    pub name: String,
    pub parameters: Vec<GenericParameter>,
    pub inputs: Vec<(String, RustType)>,
    pub output: RustType,
    pub is_async: bool,
    pub is_unsafe: bool,
    pub is_deprecated: bool,
}

/// An `impl` block.
pub struct ImplBlock {
    pub parameters: Vec<GenericParameter>,
    pub of_trait: Option<DefinitionPath>,
    pub is_negative: bool,
    pub for_type: RustType,
    pub associated: Vec<(String, RustType)>,
    pub functions: Vec<FunctionSignature>,
}

/// How a method takes `self`.
#[derive(Clone, Copy, PartialEq)]
pub enum SelfParameterKind {
    Shared,
    Exclusive,
    Owned,
    /// The method takes `self` inside a standard wrapper, such as `Pin<&mut Self>`.
    Wrapped,
}

pub fn is_standard_library_path(key: &[String]) -> bool {
    key.first()
        .is_some_and(|name| matches!(&**name, "std" | "core" | "alloc"))
}

/// Whether one of the words of a name in snake case is among `words`.
pub fn has_snake_case_word(name: &str, words: &[&str]) -> bool {
    name.split('_').any(|word| words.contains(&word))
}

impl RustType {
    pub const UNIT: RustType = RustType::Tuple(Vec::new());

    pub fn u8_type() -> RustType {
        RustType::Primitive("u8".into())
    }

    pub fn usize_type() -> RustType {
        RustType::Primitive("usize".into())
    }

    /// The name of a struct or enum, without its module. Other types have an empty one.
    pub fn unqualified_name(&self) -> &str {
        match self {
            RustType::Named(key, _) => key.last().map_or("", |name| name),
            _ => "",
        }
    }

    /// The name and the generic arguments of this type, if it belongs to the standard library.
    pub fn std_name_and_arguments(&self) -> Option<(&str, &[RustType])> {
        match self {
            RustType::Named(key, arguments) if is_standard_library_path(key) => {
                Some((self.unqualified_name(), arguments))
            }
            _ => None,
        }
    }

    pub fn substitute_generics(&self, bindings: &GenericBindings) -> RustType {
        let all = |types: &[RustType]| types.iter().map(|each| each.substitute_generics(bindings)).collect();
        match self {
            RustType::Generic(name) => bindings.get(name).unwrap_or(self).clone(),
            RustType::Named(key, arguments) => RustType::Named(key.clone(), all(arguments)),
            RustType::Tuple(parts) => RustType::Tuple(all(parts)),
            RustType::Slice(element) => RustType::Slice(element.substitute_generics(bindings).into()),
            RustType::Reference { is_mutable, target } => RustType::Reference {
                is_mutable: *is_mutable,
                target: target.substitute_generics(bindings).into(),
            },
            RustType::Bounded(bounds) => {
                let bound = |bound: &TraitBound| TraitBound {
                    name: bound.name.clone(),
                    arguments: all(&bound.arguments),
                    output: bound.output.as_ref().map(|output| output.substitute_generics(bindings)),
                };
                RustType::Bounded(bounds.iter().map(bound).collect())
            }
            _ => self.clone(),
        }
    }

    /// Treats this type as a pattern, and binds its generic parameters to the corresponding parts of `actual`. Returns false if the two
    /// cannot be the same type.
    pub fn unify(&self, actual: &RustType, bindings: &mut GenericBindings) -> bool {
        let mut all = |patterns: &[RustType], actual: &[RustType]| {
            patterns
                .iter()
                .zip(actual)
                .all(|(pattern, actual)| pattern.unify(actual, bindings))
        };
        match (self, actual) {
            (RustType::Named(key, patterns), RustType::Named(other, arguments)) => {
                key == other && all(patterns, arguments)
            }
            (RustType::Tuple(patterns), RustType::Tuple(parts)) => {
                patterns.len() == parts.len() && all(patterns, parts)
            }
            (RustType::Generic(name), _) => {
                bindings.insert(name.clone(), actual.clone());
                true
            }
            _ => self == actual || *self == RustType::Other,
        }
    }
}

impl GenericParameter {
    pub fn has_any_trait_bound(&self, names: &[&str]) -> bool {
        self.bounds.iter().any(|bound| names.contains(&&*bound.name))
    }
}

impl FunctionSignature {
    pub fn self_parameter_kind(&self) -> Option<SelfParameterKind> {
        let (_, receiver) = self.inputs.first().filter(|(name, _)| name == "self")?;
        Some(match receiver {
            RustType::Reference { target, .. } if target.std_name_and_arguments().is_some() => {
                SelfParameterKind::Wrapped
            }
            RustType::Reference { is_mutable: true, .. } => SelfParameterKind::Exclusive,
            RustType::Reference { .. } => SelfParameterKind::Shared,
            _ if receiver.std_name_and_arguments().is_some() => SelfParameterKind::Wrapped,
            _ => SelfParameterKind::Owned,
        })
    }

    /// Whether one of the words of the function's snake case name is among `words`.
    pub fn name_has_any_word(&self, words: &[&str]) -> bool {
        has_snake_case_word(&self.name, words)
    }

    /// The function's parameters other than `self`, as names and types.
    pub fn inputs_without_self(&self) -> &[(String, RustType)] {
        &self.inputs[usize::from(self.self_parameter_kind().is_some())..]
    }

    /// The function with its generic parameters replaced according to `bindings`. Types are chosen for the parameters that are not bound.
    pub fn instantiate_generics(&self, bindings: &GenericBindings) -> FunctionSignature {
        let mut bindings = bindings.clone();
        let open = self.parameters.iter().filter(|each| !bindings.contains_key(&each.name));
        let mut open: Vec<_> = open
            .map(|each| (each, each.has_any_trait_bound(TRAITS_NEEDING_SPECIAL_ARGUMENT)))
            .collect();
        // The bounds of a closure may mention the other parameters.
        open.sort_by_key(|(_, is_bounded)| *is_bounded);
        for (parameter, is_bounded) in open {
            if is_bounded {
                let bounded = RustType::Bounded(parameter.bounds.clone()).substitute_generics(&bindings);
                bindings.insert(parameter.name.clone(), bounded);
            } else if parameter.name.starts_with(['Q', 'K']) || parameter.has_any_trait_bound(COLLECTION_KEY_TRAITS) {
                let key = bindings.get("K").or(bindings.get("Key")).cloned();
                bindings.insert(parameter.name.clone(), key.unwrap_or(RustType::u8_type()));
            }
        }
        let inputs = self
            .inputs
            .iter()
            .map(|(name, input)| (name.clone(), input.substitute_generics(&bindings)));
        FunctionSignature {
            inputs: inputs.collect(),
            output: self.output.substitute_generics(&bindings),
            ..self.clone()
        }
    }
}

/// A generic parameter with one of these bounds is treated as the key type of a collection.
pub const COLLECTION_KEY_TRAITS: &[&str] = &["Hash", "Ord", "Equivalent", "Comparable"];

/// A generic parameter with one of these bounds is not a plain value. Its argument is generated from the bound, such as a closure for `Fn`.
pub const TRAITS_NEEDING_SPECIAL_ARGUMENT: &[&str] = &[
    "Fn",
    "FnMut",
    "FnOnce",
    "Into",
    "IntoIterator",
    "Future",
    "RangeBounds",
    "AsRef",
    "Guard",
];
