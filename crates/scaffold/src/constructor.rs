//! Chooses generic arguments, and finds the expressions that make the type.

use crate::argument::Filler;
use crate::catalog::{Catalog, Export};
use crate::instance::Instance;
use crate::lookup::Subject;
use crate::rustdoc::{Definition, Item};
use crate::signature::{Bindings, Function, KEY_TRAITS, NOT_VALUES, Parameter, Type};

/// Small enough for a scenario to fill a structure.
pub const CAPACITY: &str = "2";
const PAYLOAD_TRAITS: &[&str] = &[
    "Send",
    "Sync",
    "Sized",
    "Unpin",
    "Clone",
    "Debug",
    "Default",
    "PartialEq",
    "Eq",
    "PartialOrd",
    "Ord",
    "Hash",
    "Any",
];
/// The names of functions, the best first. A bounded channel has more states than an unbounded one.
const PREFERRED: &[&str] = &["new", "bounded", "channel", "unbounded", "default", "with_capacity"];

pub struct Constructor<'a> {
    pub expression: String,
    /// The type to test, or a tuple of two handles.
    pub output: Type,
    pub exports: &'a [Export],
}

/// `value` where the bounds allow it, `u8` for keys. Parameters with defaults are left to them.
fn choose(parameters: &[Parameter], value: &Type) -> Vec<Type> {
    let open: Vec<_> = parameters
        .iter()
        .take_while(|parameter| parameter.default.is_none())
        .collect();
    let choice = |parameter: &&Parameter| {
        let is_key = parameter.name.starts_with('K') || (open.len() == 1 && parameter.has_bound(KEY_TRAITS));
        let takes_payload = parameter
            .bounds
            .iter()
            .all(|bound| PAYLOAD_TRAITS.contains(&&*bound.name));
        match parameter {
            _ if parameter.is_const => Type::Primitive(CAPACITY.into()),
            _ if parameter.has_bound(NOT_VALUES) => Type::Bounded(parameter.bounds.clone()),
            _ if is_key || !takes_payload => Type::byte(),
            _ => value.clone(),
        }
    };
    open.iter().map(choice).collect()
}

fn turbofish(arguments: &[Type]) -> String {
    let name = |argument| match argument {
        &Type::Payload => "Payload",
        Type::Primitive(name) => name,
        _ => "_",
    };
    match arguments {
        [] => String::new(),
        _ => format!("::<{}>", arguments.iter().map(name).collect::<Vec<_>>().join(", ")),
    }
}

/// The parameters of a type, with those bounds of its inherent blocks that decide between a key, a number and a payload.
fn bounded_parameters(definition: &Definition) -> Vec<Parameter> {
    let mut parameters = definition.parameters.clone();
    for block in definition
        .implementations
        .iter()
        .filter(|block| block.of_trait.is_none())
    {
        let Type::Named(_, arguments) = &block.for_type else {
            continue;
        };
        for (parameter, argument) in parameters.iter_mut().zip(arguments) {
            let same = block
                .parameters
                .iter()
                .filter(|each| *argument == Type::Generic(each.name.clone()));
            let deciding = |name: &str| KEY_TRAITS.contains(&name) || (name == "Copy" && block.functions.len() > 1);
            parameter.bounds.extend(
                same.flat_map(|each| &each.bounds)
                    .filter(|bound| deciding(&bound.name))
                    .cloned(),
            );
        }
    }
    parameters
}

struct Search<'a, 'b> {
    catalog: &'b Catalog<'b>,
    subject: &'a Subject,
    /// The subject with aliases resolved.
    wanted: Type,
    /// Each with its rank; the lowest is the best.
    found: Vec<([usize; 3], Constructor<'a>)>,
}

impl Search<'_, '_> {
    fn is_wanted(&self, candidate: &Type) -> bool {
        let resolved = Instance::of(self.catalog, candidate).map(|instance| instance.full);
        matches!((resolved, &self.wanted), (Some(Type::Named(key, _)), Type::Named(wanted, _)) if key == *wanted)
    }

    fn consider(&mut self, callee: String, function: &Function, is_own: bool) {
        let (mut output, mut suffix) = (&function.output, "");
        if let Type::Named(_, arguments) = output
            && let ("Option" | "Result", [inner, ..]) = (output.name(), &arguments[..])
        {
            (output, suffix) = (inner, ".unwrap()");
        }
        if let Some(("Arc" | "Box", [inner, ..])) = output.standard() {
            output = inner;
        }
        let class = match output {
            Type::Tuple(ends) if ends.len() == 2 && ends.iter().any(|end| self.is_wanted(end)) => usize::from(is_own),
            Type::Tuple(ends) if ends.len() == 2 && is_own => 2,
            _ if self.is_wanted(output) => {
                if is_own {
                    1
                } else {
                    3
                }
            }
            _ => return,
        };
        if function.is_unsafe || function.is_async || function.receiver().is_some() {
            return;
        }
        let Ok(arguments) = Filler::constants(self.catalog).fill_all(&function.inputs) else {
            return;
        };
        let name = PREFERRED
            .iter()
            .position(|name| *name == function.name)
            .unwrap_or(PREFERRED.len());
        let constructor = Constructor {
            expression: format!("{callee}({arguments}){suffix}"),
            output: output.clone(),
            exports: &self.subject.exports,
        };
        self.found.push(([class, name, function.inputs.len()], constructor));
    }

    fn consider_all(&mut self, value: &Type) {
        // A path through the subject's own module is preferred, and other crates are not documented for this.
        let mut exports: Vec<_> = self.subject.exports.iter().collect();
        exports.retain(|export| export.key.first() == self.subject.key.first());
        exports.sort_by_key(|export| export.path != self.subject.path);
        let mut seen = std::collections::HashSet::new();
        for export in exports.into_iter().filter(|export| seen.insert(&export.key)) {
            let path = export.path.join("::");
            match self.catalog.item(&export.key).as_deref() {
                Some(Item::Function(function)) => {
                    let arguments = choose(&function.parameters, value);
                    let names = function.parameters.iter().map(|parameter| parameter.name.clone());
                    let bindings: Bindings = names.zip(arguments.iter().cloned()).collect();
                    self.consider(path + &turbofish(&arguments), &function.instantiate(&bindings), false);
                }
                Some(Item::Type(definition)) => {
                    let is_own = export.key == self.subject.key;
                    if is_own || definition.alias_of.is_none() {
                        let arguments = choose(&bounded_parameters(definition), value);
                        let owner = path + &turbofish(&arguments);
                        self.consider_type(&owner, &Type::Named(export.key.clone(), arguments), is_own);
                    }
                }
                _ => {}
            }
        }
    }

    fn consider_type(&mut self, owner: &str, named: &Type, is_own: bool) {
        let Some(instance) = Instance::of(self.catalog, named) else {
            return;
        };
        for (block, bindings) in instance.implementations() {
            if block
                .of_trait
                .as_ref()
                .is_none_or(|key| key.last().is_some_and(|name| name == "Default"))
            {
                for function in &block.functions {
                    self.consider(
                        format!("{owner}::{}", function.name),
                        &function.instantiate(&bindings),
                        is_own,
                    );
                }
            }
        }
    }
}

/// The best first. Each is followed by its variant with numbers in the place of payloads.
pub fn candidates<'a>(catalog: &Catalog, subject: &'a Subject) -> Vec<Constructor<'a>> {
    let Some(instance) = Instance::of(catalog, &Type::Named(subject.key.clone(), Vec::new())) else {
        return Vec::new();
    };
    let mut search = Search {
        catalog,
        subject,
        wanted: instance.full,
        found: Vec::new(),
    };
    search.consider_all(&Type::Payload);
    search.consider_all(&Type::byte());
    search.found.sort_by_key(|(rank, _)| *rank);
    let mut seen = std::collections::HashSet::new();
    let found = search.found.into_iter().map(|(_, constructor)| constructor);
    found
        .filter(|constructor| seen.insert(constructor.expression.clone()))
        .collect()
}
