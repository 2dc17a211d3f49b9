//! Generates the source text for the arguments of a call in a generated test.

use crate::catalog::CrateItemCatalog;
use crate::constructor::CAPACITY_ARGUMENT;
use crate::instance::{InstantiatedMethod, InstantiatedType};
use crate::signature::{
    FunctionSignature, RustType, SelfParameterKind, TraitBound, has_snake_case_word, is_standard_library_path,
};

/// The maximum number of input values that one operation of a generated test can take: the length of the longest tuple that implements
/// `Argument`.
const MAX_VALUES_PER_OPERATION: usize = 4;
/// A `usize` parameter with one of these words in its name is an index and counts from 0, whereas the integers that the test framework
/// generates begin at 1.
const INDEX_PARAMETER_WORDS: &[&str] = &["i", "id", "idx", "index", "key", "pos", "position", "slot"];
/// A duration or instant is taken for a timeout if its name, or that of the method, has one of these words.
const TIMEOUT_NAME_WORDS: &[&str] = &["timeout", "deadline", "wait", "for", "until"];

pub struct ArgumentGenerator<'a> {
    catalog: &'a CrateItemCatalog<'a>,
    /// The variable name and the methods of the call's receiver. `None` for a constructor, which takes constants instead of variables.
    receiver: Option<(&'a str, &'a [InstantiatedMethod])>,
    /// The names and types of the variables in the arguments, whose values the test framework generates at run time.
    variables: Vec<(String, String)>,
    /// Whether the generated closures and futures return `Err` or `None`.
    pub callbacks_fail: bool,
    /// Whether a closure or future has been generated that could return `Err` or `None`.
    pub has_fallible_callback: bool,
}

/// Whether an argument is a duration or an instant. The locks of `lock_api` take these as associated types.
pub fn is_duration_or_instant(name: &str, input: &RustType) -> bool {
    matches!(input.std_name_and_arguments(), Some(("Duration" | "Instant", _)))
        || (name == "timeout" && *input == RustType::Other)
}

/// The source text of a short timeout for this argument. A time that is not a timeout, such as the lifetime of a cache entry, gives an
/// error, because it would change the results of later calls.
fn timeout_expression(
    function: &FunctionSignature,
    name: &str,
    input: &RustType,
) -> Result<&'static str, &'static str> {
    if !function.name_has_any_word(TIMEOUT_NAME_WORDS) && !has_snake_case_word(name, TIMEOUT_NAME_WORDS) {
        return Err("its result depends on the time");
    }
    let is_instant = input.unqualified_name() == "Instant"
        || (*input == RustType::Other && function.name_has_any_word(&["until", "deadline"]));
    Ok(if is_instant {
        "std::time::Instant::now() + TIMEOUT"
    } else {
        "TIMEOUT"
    })
}

impl<'a> ArgumentGenerator<'a> {
    pub fn with_constant_arguments(catalog: &'a CrateItemCatalog<'a>) -> Self {
        ArgumentGenerator {
            catalog,
            receiver: None,
            variables: Vec::new(),
            callbacks_fail: false,
            has_fallible_callback: false,
        }
    }

    pub fn with_variable_arguments(
        catalog: &'a CrateItemCatalog<'a>,
        receiver: &'a str,
        methods: &'a [InstantiatedMethod],
    ) -> Self {
        ArgumentGenerator {
            receiver: Some((receiver, methods)),
            ..ArgumentGenerator::with_constant_arguments(catalog)
        }
    }

    /// The source text `pattern: Type` of the second parameter of an operation's closure, which receives the values that the test framework
    /// generates. `None` if the arguments use no such value.
    pub fn closure_parameter_text(&self) -> Option<String> {
        let (names, types): (Vec<_>, Vec<_>) = self.variables.iter().cloned().unzip();
        match names.len() {
            0 => None,
            1 => Some(format!("{}: {}", names[0], types[0])),
            _ => Some(format!("({}): ({})", names.join(", "), types.join(", "))),
        }
    }

    /// The source text of a method's arguments, separated by commas, or the reason why they cannot be generated.
    pub fn generate_method_arguments(&mut self, function: &FunctionSignature) -> Result<String, String> {
        let mut arguments = Vec::new();
        for (name, input) in function.inputs_without_self() {
            arguments.push(match input {
                _ if is_duration_or_instant(name, input) => timeout_expression(function, name, input)?.into(),
                _ if *input == RustType::usize_type() && has_snake_case_word(name, INDEX_PARAMETER_WORDS) => {
                    self.generate_argument(name, input)? + " - 1"
                }
                // These are guesses, which the compiler judges. An associated type is usually that of the items.
                RustType::Other => self.generate_argument(name, &RustType::Payload)?,
                RustType::Generic(_) => self.generate_argument(name, &RustType::usize_type())?,
                RustType::Bounded(_) => self
                    .generate_argument(name, input)
                    .or_else(|_| self.generate_argument(name, &RustType::usize_type()))?,
                _ => self.generate_argument(name, input)?,
            });
        }
        match self.variables.len() > MAX_VALUES_PER_OPERATION {
            true => Err(format!("it needs more than {MAX_VALUES_PER_OPERATION} values")),
            false => Ok(arguments.join(", ")),
        }
    }

    /// The source text of one argument, or the reason why it cannot be generated.
    pub fn generate_argument(&mut self, name: &str, input: &RustType) -> Result<String, String> {
        self.expression_for_type(name, input)
            .ok_or_else(|| format!("no value is known for `{name}`"))
    }

    fn new_variable_or_constant(&mut self, name: &str, of_type: &str, constant: &str) -> String {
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

    fn expression_for_type(&mut self, name: &str, input: &RustType) -> Option<String> {
        Some(match input {
            RustType::Payload => self.new_variable_or_constant(name, "Payload", "Payload::new(0)"),
            RustType::Primitive(primitive) => match &**primitive {
                "bool" => self.new_variable_or_constant(name, "bool", "false"),
                "f32" | "f64" => self.new_variable_or_constant(name, primitive, "1.0"),
                "str" => self.new_variable_or_constant(name, "String", "String::new()"),
                "char" => "'a'".into(),
                "never" => return None,
                _ => self.new_variable_or_constant(name, primitive, CAPACITY_ARGUMENT),
            },
            RustType::Reference { is_mutable, target } => {
                let borrow = if *is_mutable { "&mut " } else { "&" };
                let target = match &**target {
                    RustType::Named(key, _) if !is_standard_library_path(key) => {
                        self.receiver_call_returning(target)?
                    }
                    _ => self
                        .expression_for_type(name, target)
                        .or_else(|| self.receiver_call_returning(target))?,
                };
                format!("{borrow}{target}")
            }
            RustType::Tuple(parts) => {
                let parts: Vec<_> = parts
                    .iter()
                    .map(|part| self.expression_for_type(name, part))
                    .collect::<Option<_>>()?;
                format!("({}{})", parts.join(", "), if parts.len() == 1 { "," } else { "" })
            }
            RustType::Slice(element) => format!("[{}]", self.expression_for_type(name, element)?),
            RustType::Bounded(bounds) => bounds
                .iter()
                .find_map(|bound| self.expression_for_trait_bound(name, bound))?,
            RustType::Named(..) => match input.std_name_and_arguments() {
                Some(("String", _)) => self.new_variable_or_constant(name, "String", "String::new()"),
                Some(("Duration", _)) => "std::time::Duration::from_secs(3600)".into(),
                Some(("Option", [inner])) if matches!(inner.unqualified_name(), "Duration" | "Instant") => {
                    "None".into()
                }
                Some(("Option", [inner])) => format!("Some({})", self.expression_for_type(name, inner)?),
                Some(("Result", [inner, RustType::Generic(_)])) => {
                    format!("Ok::<_, ()>({})", self.expression_for_type(name, inner)?)
                }
                Some(("Result", [inner, _])) => format!("Ok({})", self.expression_for_type(name, inner)?),
                Some(("Box", [inner])) => format!("Box::new({})", self.expression_for_type(name, inner)?),
                Some(("Arc", [inner])) => format!("std::sync::Arc::new({})", self.expression_for_type(name, inner)?),
                Some(("Vec", [inner])) => format!("vec![{}]", self.expression_for_type(name, inner)?),
                Some(("Ordering", _)) => "std::sync::atomic::Ordering::SeqCst".into(),
                Some(("NonZero" | "NonZeroUsize", _)) => {
                    format!("std::num::NonZero::new({CAPACITY_ARGUMENT}).unwrap()")
                }
                Some(_) => return None,
                None => {
                    let instance = InstantiatedType::resolve_named_type(self.catalog, input)?;
                    if instance.type_definition().alias_of.is_some()
                        && instance.resolved_type.unqualified_name() != input.unqualified_name()
                    {
                        return self.expression_for_type(name, &instance.resolved_type);
                    }
                    instance
                        .implements_trait("Default")
                        .then_some("Default::default()")?
                        .into()
                }
            },
            _ => return None,
        })
    }

    /// The source text of a method call on the receiver that produces an argument of this type, such as the guard of an epoch, for the
    /// caller to borrow.
    fn receiver_call_returning(&self, wanted: &RustType) -> Option<String> {
        let (receiver, methods) = self.receiver?;
        let is_wanted = |output: &RustType| match wanted {
            RustType::Bounded(bounds) => bounds
                .iter()
                .any(|bound| output.unqualified_name().ends_with(&bound.name)),
            _ => output.unqualified_name().ends_with("Guard") && output.unqualified_name() == wanted.unqualified_name(),
        };
        let maker = methods.iter().map(|method| &method.function).find(|function| {
            function.self_parameter_kind() == Some(SelfParameterKind::Shared)
                && function.inputs_without_self().is_empty()
                && is_wanted(&function.output)
        })?;
        Some(format!("{receiver}.{}()", maker.name))
    }

    fn expression_for_trait_bound(&mut self, name: &str, bound: &TraitBound) -> Option<String> {
        match (&*bound.name, &bound.arguments[..], &bound.output) {
            ("Fn" | "FnMut" | "FnOnce", inputs, Some(output)) => {
                self.closure_expression(inputs, output, bound.name == "FnOnce")
            }
            ("Into" | "AsRef" | "Borrow", [target], _) => self.expression_for_type(name, target),
            ("IntoIterator", _, Some(item)) => Some(format!("[{}]", self.expression_for_type(name, item)?)),
            ("Future", _, Some(output)) => Some(format!(
                "std::future::ready({})",
                self.callback_return_expression(output)?
            )),
            ("RangeBounds", [limit], _) => Some(format!("{}..", self.expression_for_type("start", limit)?)),
            _ => None,
        }
    }

    /// The expression that a generated closure or future returns.
    fn callback_return_expression(&mut self, output: &RustType) -> Option<String> {
        let failure = match output.std_name_and_arguments() {
            Some(("Option", _)) => "None",
            Some(("Result", [_, RustType::Generic(_)])) => "Err(())",
            Some(("Result", [_, error])) if *error == RustType::UNIT => "Err(())",
            _ => return self.expression_for_type("value", output),
        };
        self.has_fallible_callback = true;
        if self.callbacks_fail {
            Some(failure.into())
        } else {
            self.expression_for_type("value", output)
        }
    }

    fn closure_expression(&mut self, inputs: &[RustType], output: &RustType, is_called_once: bool) -> Option<String> {
        let mut names = vec!["_"; inputs.len()];
        let referent = match inputs.last() {
            Some(RustType::Reference { is_mutable, target }) => Some((*is_mutable, &**target)),
            _ => None,
        };
        let known = self.variables.len();
        let body = match (output, referent) {
            (RustType::Generic(_), Some((false, _))) => "format!(\"{current:?}\")".into(),
            (_, Some((true, target))) if matches!(output, RustType::Generic(_)) || *output == RustType::UNIT => {
                format!("*current = {}", self.expression_for_type("value", target)?)
            }
            (RustType::Generic(_), None) => "()".into(),
            (RustType::Primitive(name), _) if name == "bool" => self.expression_for_type("answer", output)?,
            _ => self.callback_return_expression(output)?,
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
