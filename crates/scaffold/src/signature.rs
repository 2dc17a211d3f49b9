//! Types and signatures, as far as a test needs them. Lifetimes are left out.

use std::collections::HashMap;

/// The path at which an item is defined, which may be private. It begins with the name of the crate.
pub type Key = Vec<String>;

/// The types that stand for generic parameters, by name.
pub type Bindings = HashMap<String, Type>;

#[derive(Clone, Debug, PartialEq)]
pub enum Type {
    /// `deadheat_api::Payload`.
    Payload,
    /// A primitive type, or the value of a const parameter.
    Primitive(String),
    Named(Key, Vec<Type>),
    Generic(String),
    Reference {
        is_mutable: bool,
        target: Box<Type>,
    },
    Tuple(Vec<Type>),
    Slice(Box<Type>),
    /// A type of which only traits are known: `impl Trait`, `dyn Trait`, or a parameter of a method.
    Bounded(Vec<Bound>),
    Pointer,
    Other,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Bound {
    /// The name of the trait, without its module.
    pub name: String,
    /// The generic arguments of the trait, or the parameter types of a closure trait.
    pub arguments: Vec<Type>,
    /// The result of a closure, or an associated type such as `Item`.
    pub output: Option<Type>,
}

#[derive(Clone)]
pub struct Parameter {
    pub name: String,
    pub is_const: bool,
    pub bounds: Vec<Bound>,
    pub default: Option<Type>,
}

#[derive(Clone)]
pub struct Function {
    pub name: String,
    pub parameters: Vec<Parameter>,
    pub inputs: Vec<(String, Type)>,
    pub output: Type,
    pub is_async: bool,
    pub is_unsafe: bool,
    pub is_deprecated: bool,
}

/// An `impl` block.
pub struct Implementation {
    pub parameters: Vec<Parameter>,
    pub of_trait: Option<Key>,
    pub is_negative: bool,
    pub for_type: Type,
    pub associated: Vec<(String, Type)>,
    pub functions: Vec<Function>,
}

/// How a method takes `self`.
#[derive(Clone, Copy, PartialEq)]
pub enum Receiver {
    Shared,
    Exclusive,
    Owned,
    /// The method takes `self` inside a standard wrapper, such as `Pin<&mut Self>`.
    Wrapped,
}

pub fn is_standard(key: &[String]) -> bool {
    key.first()
        .is_some_and(|name| matches!(&**name, "std" | "core" | "alloc"))
}

/// Whether one of the words of a name in snake case is among `words`.
pub fn has_word(name: &str, words: &[&str]) -> bool {
    name.split('_').any(|word| words.contains(&word))
}

impl Type {
    pub const UNIT: Type = Type::Tuple(Vec::new());

    pub fn byte() -> Type {
        Type::Primitive("u8".into())
    }

    pub fn size() -> Type {
        Type::Primitive("usize".into())
    }

    /// The name of a struct or enum, without its module. Other types have an empty one.
    pub fn name(&self) -> &str {
        match self {
            Type::Named(key, _) => key.last().map_or("", |name| name),
            _ => "",
        }
    }

    /// The name and the arguments of a type of the standard library.
    pub fn standard(&self) -> Option<(&str, &[Type])> {
        match self {
            Type::Named(key, arguments) if is_standard(key) => Some((self.name(), arguments)),
            _ => None,
        }
    }

    pub fn substitute(&self, bindings: &Bindings) -> Type {
        let all = |types: &[Type]| types.iter().map(|each| each.substitute(bindings)).collect();
        match self {
            Type::Generic(name) => bindings.get(name).unwrap_or(self).clone(),
            Type::Named(key, arguments) => Type::Named(key.clone(), all(arguments)),
            Type::Tuple(parts) => Type::Tuple(all(parts)),
            Type::Slice(element) => Type::Slice(element.substitute(bindings).into()),
            Type::Reference { is_mutable, target } => Type::Reference {
                is_mutable: *is_mutable,
                target: target.substitute(bindings).into(),
            },
            Type::Bounded(bounds) => {
                let bound = |bound: &Bound| Bound {
                    name: bound.name.clone(),
                    arguments: all(&bound.arguments),
                    output: bound.output.as_ref().map(|output| output.substitute(bindings)),
                };
                Type::Bounded(bounds.iter().map(bound).collect())
            }
            _ => self.clone(),
        }
    }

    /// Binds the parameters of this pattern to the parts of `actual`. Returns false if the two cannot be the same type.
    pub fn unify(&self, actual: &Type, bindings: &mut Bindings) -> bool {
        let mut all = |patterns: &[Type], actual: &[Type]| {
            patterns
                .iter()
                .zip(actual)
                .all(|(pattern, actual)| pattern.unify(actual, bindings))
        };
        match (self, actual) {
            (Type::Named(key, patterns), Type::Named(other, arguments)) => key == other && all(patterns, arguments),
            (Type::Tuple(patterns), Type::Tuple(parts)) => patterns.len() == parts.len() && all(patterns, parts),
            (Type::Generic(name), _) => {
                bindings.insert(name.clone(), actual.clone());
                true
            }
            _ => self == actual || *self == Type::Other,
        }
    }
}

impl Parameter {
    pub fn has_bound(&self, names: &[&str]) -> bool {
        self.bounds.iter().any(|bound| names.contains(&&*bound.name))
    }
}

impl Function {
    pub fn receiver(&self) -> Option<Receiver> {
        let (_, receiver) = self.inputs.first().filter(|(name, _)| name == "self")?;
        Some(match receiver {
            Type::Reference { target, .. } if target.standard().is_some() => Receiver::Wrapped,
            Type::Reference { is_mutable: true, .. } => Receiver::Exclusive,
            Type::Reference { .. } => Receiver::Shared,
            _ if receiver.standard().is_some() => Receiver::Wrapped,
            _ => Receiver::Owned,
        })
    }

    /// Whether one of the words of the function's snake case name is among `words`.
    pub fn has_word(&self, words: &[&str]) -> bool {
        has_word(&self.name, words)
    }

    /// The function's parameters other than `self`, as names and types.
    pub fn arguments(&self) -> &[(String, Type)] {
        &self.inputs[usize::from(self.receiver().is_some())..]
    }

    /// The function with its generic parameters replaced according to `bindings`. Types are chosen for the parameters that are not bound.
    pub fn instantiate(&self, bindings: &Bindings) -> Function {
        let mut bindings = bindings.clone();
        let open = self.parameters.iter().filter(|each| !bindings.contains_key(&each.name));
        let mut open: Vec<_> = open.map(|each| (each, each.has_bound(NOT_VALUES))).collect();
        // The bounds of a closure may mention the other parameters.
        open.sort_by_key(|(_, is_bounded)| *is_bounded);
        for (parameter, is_bounded) in open {
            if is_bounded {
                let bounded = Type::Bounded(parameter.bounds.clone()).substitute(&bindings);
                bindings.insert(parameter.name.clone(), bounded);
            } else if parameter.name.starts_with(['Q', 'K']) || parameter.has_bound(KEY_TRAITS) {
                let key = bindings.get("K").or(bindings.get("Key")).cloned();
                bindings.insert(parameter.name.clone(), key.unwrap_or(Type::byte()));
            }
        }
        let inputs = self
            .inputs
            .iter()
            .map(|(name, input)| (name.clone(), input.substitute(&bindings)));
        Function {
            inputs: inputs.collect(),
            output: self.output.substitute(&bindings),
            ..self.clone()
        }
    }
}

/// A generic parameter with one of these bounds is treated as the key type of a collection.
pub const KEY_TRAITS: &[&str] = &["Hash", "Ord", "Equivalent", "Comparable"];

/// A generic parameter with one of these bounds is not a plain value. Its argument is generated from the bound, such as a closure for `Fn`.
pub const NOT_VALUES: &[&str] = &[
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
