//! Generates the source text for the arguments of a call in a generated test.

use crate::catalog::Catalog;
use crate::constructor::CAPACITY;
use crate::instance::{Instance, Method};
use crate::signature::{Bound, Function, Receiver, Type, has_word, is_standard};

/// The maximum number of values that one operation can take: the length of the longest tuple that implements `Argument`.
const MAX_VARIABLES: usize = 4;
/// A `usize` with one of these words in its name counts from 0, whereas the integers of a scenario begin at 1.
const INDEX_WORDS: &[&str] = &["i", "id", "idx", "index", "key", "pos", "position", "slot"];
/// A duration or instant is taken for a timeout if its name, or that of the method, has one of these words.
const TIMEOUT_WORDS: &[&str] = &["timeout", "deadline", "wait", "for", "until"];

pub struct Filler<'a> {
    catalog: &'a Catalog<'a>,
    /// The name and the methods of the receiver. A constructor has none, and takes constants instead of variables.
    receiver: Option<(&'a str, &'a [Method])>,
    /// The names and types of the values that a scenario provides.
    variables: Vec<(String, String)>,
    /// Whether the generated closures and futures return `Err` or `None`.
    pub fails: bool,
    /// Whether a closure or future has been generated that could return `Err` or `None`.
    pub is_fallible: bool,
}

/// Whether an argument is a duration or an instant. The locks of `lock_api` take these as associated types.
pub fn is_time(name: &str, input: &Type) -> bool {
    matches!(input.standard(), Some(("Duration" | "Instant", _))) || (name == "timeout" && *input == Type::Other)
}

/// The expression for a short timeout. Other times, such as the lifetime of a cache entry, are an error: they would change later results.
fn timeout(function: &Function, name: &str, input: &Type) -> Result<&'static str, &'static str> {
    if !function.has_word(TIMEOUT_WORDS) && !has_word(name, TIMEOUT_WORDS) {
        return Err("its result depends on the time");
    }
    let is_instant = input.name() == "Instant" || (*input == Type::Other && function.has_word(&["until", "deadline"]));
    Ok(if is_instant {
        "std::time::Instant::now() + TIMEOUT"
    } else {
        "TIMEOUT"
    })
}

impl<'a> Filler<'a> {
    pub fn constants(catalog: &'a Catalog<'a>) -> Self {
        Filler {
            catalog,
            receiver: None,
            variables: Vec::new(),
            fails: false,
            is_fallible: false,
        }
    }

    pub fn variables(catalog: &'a Catalog<'a>, receiver: &'a str, methods: &'a [Method]) -> Self {
        Filler {
            receiver: Some((receiver, methods)),
            ..Filler::constants(catalog)
        }
    }

    /// The pattern and type of the second parameter of an operation's closure, which receives the scenario's values. `None` if it needs
    /// none.
    pub fn pattern(&self) -> Option<String> {
        let (names, types): (Vec<_>, Vec<_>) = self.variables.iter().cloned().unzip();
        match names.len() {
            0 => None,
            1 => Some(format!("{}: {}", names[0], types[0])),
            _ => Some(format!("({}): ({})", names.join(", "), types.join(", "))),
        }
    }

    /// The source text of a method's arguments, separated by commas, or the reason why they cannot be generated.
    pub fn fill_method(&mut self, function: &Function) -> Result<String, String> {
        let mut arguments = Vec::new();
        for (name, input) in function.arguments() {
            arguments.push(match input {
                _ if is_time(name, input) => timeout(function, name, input)?.into(),
                _ if *input == Type::size() && has_word(name, INDEX_WORDS) => self.fill_one(name, input)? + " - 1",
                // These are guesses, which the compiler judges. An associated type is usually that of the items.
                Type::Other => self.fill_one(name, &Type::Payload)?,
                Type::Generic(_) => self.fill_one(name, &Type::size())?,
                Type::Bounded(_) => self
                    .fill_one(name, input)
                    .or_else(|_| self.fill_one(name, &Type::size()))?,
                _ => self.fill_one(name, input)?,
            });
        }
        match self.variables.len() > MAX_VARIABLES {
            true => Err(format!("it needs more than {MAX_VARIABLES} values")),
            false => Ok(arguments.join(", ")),
        }
    }

    /// The source text of one argument, or the reason why it cannot be generated.
    pub fn fill_one(&mut self, name: &str, input: &Type) -> Result<String, String> {
        self.fill(name, input)
            .ok_or_else(|| format!("no value is known for `{name}`"))
    }

    fn value(&mut self, name: &str, of_type: &str, constant: &str) -> String {
        let Some((receiver, _)) = self.receiver else {
            return constant.into();
        };
        let name = name.trim_start_matches('_');
        let is_name = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        let stem = if is_name { name } else { "value" };
        let (mut name, mut number) = (stem.to_owned(), 1);
        while name == receiver || self.variables.iter().any(|(other, _)| *other == name) {
            number += 1;
            name = format!("{stem}{number}");
        }
        self.variables.push((name.clone(), of_type.into()));
        name
    }

    fn fill(&mut self, name: &str, input: &Type) -> Option<String> {
        Some(match input {
            Type::Payload => self.value(name, "Payload", "Payload::new(0)"),
            Type::Primitive(primitive) => match &**primitive {
                "bool" => self.value(name, "bool", "false"),
                "f32" | "f64" => self.value(name, primitive, "1.0"),
                "str" => self.value(name, "String", "String::new()"),
                "char" => "'a'".into(),
                "never" => return None,
                _ => self.value(name, primitive, CAPACITY),
            },
            Type::Reference { is_mutable, target } => {
                let borrow = if *is_mutable { "&mut " } else { "&" };
                let target = match &**target {
                    Type::Named(key, _) if !is_standard(key) => self.made_by_receiver(target)?,
                    _ => self.fill(name, target).or_else(|| self.made_by_receiver(target))?,
                };
                format!("{borrow}{target}")
            }
            Type::Tuple(parts) => {
                let parts: Vec<_> = parts.iter().map(|part| self.fill(name, part)).collect::<Option<_>>()?;
                format!("({}{})", parts.join(", "), if parts.len() == 1 { "," } else { "" })
            }
            Type::Slice(element) => format!("[{}]", self.fill(name, element)?),
            Type::Bounded(bounds) => bounds.iter().find_map(|bound| self.fill_bound(name, bound))?,
            Type::Named(..) => match input.standard() {
                Some(("String", _)) => self.value(name, "String", "String::new()"),
                Some(("Duration", _)) => "std::time::Duration::from_secs(3600)".into(),
                Some(("Option", [inner])) if matches!(inner.name(), "Duration" | "Instant") => "None".into(),
                Some(("Option", [inner])) => format!("Some({})", self.fill(name, inner)?),
                Some(("Result", [inner, Type::Generic(_)])) => format!("Ok::<_, ()>({})", self.fill(name, inner)?),
                Some(("Result", [inner, _])) => format!("Ok({})", self.fill(name, inner)?),
                Some(("Box", [inner])) => format!("Box::new({})", self.fill(name, inner)?),
                Some(("Arc", [inner])) => format!("std::sync::Arc::new({})", self.fill(name, inner)?),
                Some(("Vec", [inner])) => format!("vec![{}]", self.fill(name, inner)?),
                Some(("Ordering", _)) => "std::sync::atomic::Ordering::SeqCst".into(),
                Some(("NonZero" | "NonZeroUsize", _)) => format!("std::num::NonZero::new({CAPACITY}).unwrap()"),
                Some(_) => return None,
                None => {
                    let instance = Instance::of(self.catalog, input)?;
                    if instance.definition().alias_of.is_some() && instance.full.name() != input.name() {
                        return self.fill(name, &instance.full);
                    }
                    instance.implements("Default").then_some("Default::default()")?.into()
                }
            },
            _ => return None,
        })
    }

    /// A call on the receiver that provides a borrowed argument of this type, such as the guard of an epoch.
    fn made_by_receiver(&self, wanted: &Type) -> Option<String> {
        let (receiver, methods) = self.receiver?;
        let is_wanted = |output: &Type| match wanted {
            Type::Bounded(bounds) => bounds.iter().any(|bound| output.name().ends_with(&bound.name)),
            _ => output.name().ends_with("Guard") && output.name() == wanted.name(),
        };
        let maker = methods.iter().map(|method| &method.function).find(|function| {
            function.receiver() == Some(Receiver::Shared)
                && function.arguments().is_empty()
                && is_wanted(&function.output)
        })?;
        Some(format!("{receiver}.{}()", maker.name))
    }

    fn fill_bound(&mut self, name: &str, bound: &Bound) -> Option<String> {
        match (&*bound.name, &bound.arguments[..], &bound.output) {
            ("Fn" | "FnMut" | "FnOnce", inputs, Some(output)) => self.closure(inputs, output, bound.name == "FnOnce"),
            ("Into" | "AsRef" | "Borrow", [target], _) => self.fill(name, target),
            ("IntoIterator", _, Some(item)) => Some(format!("[{}]", self.fill(name, item)?)),
            ("Future", _, Some(output)) => Some(format!("std::future::ready({})", self.outcome(output)?)),
            ("RangeBounds", [limit], _) => Some(format!("{}..", self.fill("start", limit)?)),
            _ => None,
        }
    }

    /// The expression that a generated closure or future returns.
    fn outcome(&mut self, output: &Type) -> Option<String> {
        let failure = match output.standard() {
            Some(("Option", _)) => "None",
            Some(("Result", [_, Type::Generic(_)])) => "Err(())",
            Some(("Result", [_, error])) if *error == Type::UNIT => "Err(())",
            _ => return self.fill("value", output),
        };
        self.is_fallible = true;
        if self.fails {
            Some(failure.into())
        } else {
            self.fill("value", output)
        }
    }

    fn closure(&mut self, inputs: &[Type], output: &Type, is_called_once: bool) -> Option<String> {
        let mut names = vec!["_"; inputs.len()];
        let referent = match inputs.last() {
            Some(Type::Reference { is_mutable, target }) => Some((*is_mutable, &**target)),
            _ => None,
        };
        let known = self.variables.len();
        let body = match (output, referent) {
            (Type::Generic(_), Some((false, _))) => "format!(\"{current:?}\")".into(),
            (_, Some((true, target))) if matches!(output, Type::Generic(_)) || *output == Type::UNIT => {
                format!("*current = {}", self.fill("value", target)?)
            }
            (Type::Generic(_), None) => "()".into(),
            (Type::Primitive(name), _) if name == "bool" => self.fill("answer", output)?,
            _ => self.outcome(output)?,
        };
        if let Some(last) = names.last_mut().filter(|_| body.contains("current")) {
            *last = "current";
        }
        let moved = self.variables[known..]
            .iter()
            .filter(|(_, of_type)| matches!(&**of_type, "Payload" | "String"));
        let body = match moved.map(|(name, _)| name).next_back() {
            Some(name) if !is_called_once => body.replacen(name, &format!("{name}.clone()"), 1),
            _ => body,
        };
        Some(format!("|{}| {body}", names.join(", ")))
    }
}
