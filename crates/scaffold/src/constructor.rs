//! Chooses generic arguments, and finds the expressions that construct the type under test.

use crate::argument::Filler;
use crate::catalog::Catalog;
use crate::instance::Instance;
use crate::lookup::Subject;
use crate::rustdoc::{Definition, Item};
use crate::signature::{Bindings, Function, Implementation, KEY_TRAITS, Key, NOT_VALUES, Parameter, Type, has_word};

/// The capacity passed to constructors. It is small enough for a scenario to fill the data structure.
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
/// The preferred names of constructors, the best first. A bounded channel has more states than an unbounded one.
const PREFERRED: &[&str] = &["new", "bounded", "channel", "unbounded", "default", "with_capacity"];

/// A `usize` with one of these words in its name is a capacity.
const CAPACITY_WORDS: &[&str] = &["bound", "buffer", "cap", "capacity", "len", "limit", "permits", "size"];

/// A function that constructs the type under test, or a pair of handles such as the ends of a channel.
#[derive(Clone)]
pub struct Constructor {
    pub name: String,
    /// The type of which this constructor is an associated function, if it is one.
    pub owner: Option<Key>,
    /// The function's path, with generic arguments.
    pub callee: String,
    /// The arguments, or the reason why the function cannot be called.
    pub arguments: Result<Vec<String>, String>,
    /// The index of the argument that is a capacity.
    pub capacity: Option<usize>,
    /// Whether the constructor returns an `Option` or a `Result`.
    pub is_fallible: bool,
    /// The name of the smart pointer (`Arc` or `Box`) in which the constructor returns its output, if any.
    pub pointer: Option<String>,
    /// The type to test, or a tuple of two handles.
    pub output: Type,
    /// The type that was chosen for values: a payload or a number.
    pub value: Type,
    /// The constructor's sort key; the lowest is the best. `None` if it makes a pair of other types, and is only named in a comment.
    rank: Option<[usize; 3]>,
}

impl Constructor {
    pub fn is_pair(&self) -> bool {
        matches!(self.output, Type::Tuple(_))
    }

    /// The source text of a call with this capacity, or the reason why the constructor cannot be called.
    pub fn call(&self, capacity: &str) -> Result<String, String> {
        let mut arguments = self.arguments.clone()?;
        if let Some(index) = self.capacity {
            arguments[index] = capacity.into();
        }
        let suffix = if self.is_fallible { ".unwrap()" } else { "" };
        Ok(format!("{}({}){suffix}", self.callee, arguments.join(", ")))
    }
}

fn capacity_index(function: &Function) -> Option<usize> {
    let is_sized = function.inputs.len() == 1 && function.has_word(&["bounded", "capacity", "channel"]);
    let is_capacity =
        |(name, input): &(String, Type)| *input == Type::size() && (is_sized || has_word(name, CAPACITY_WORDS));
    function.inputs.iter().position(is_capacity)
}

/// Ranks a constructor by its name, lowest first: the `PREFERRED` names, and then names that contain one, such as `bounded_async`.
fn name_rank(function: &Function) -> usize {
    let exact = PREFERRED.iter().map(|name| *name == function.name);
    let partial = PREFERRED.iter().map(|name| function.has_word(&[name]));
    exact.chain(partial).take_while(|matches| !matches).count()
}

/// Chooses generic arguments: `value` where the bounds allow it, and `u8` for keys. Parameters with defaults keep them.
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

/// The generic parameters of a type, with those bounds of its inherent `impl` blocks that decide between a key, a number and a payload.
fn bounded_parameters(definition: &Definition) -> Vec<Parameter> {
    let mut parameters = definition.parameters.clone();
    // A value of `()` would hide races and double drops, so that default counts only if some methods need it.
    let needs_unit =
        |block: &Implementation| matches!(&block.for_type, Type::Named(_, all) if all.contains(&Type::UNIT));
    if !definition.implementations.iter().any(needs_unit) {
        for parameter in &mut parameters {
            parameter.default.take_if(|default| *default == Type::UNIT);
        }
    }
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
    /// The type under test, with aliases resolved.
    wanted: Type,
    found: Vec<Constructor>,
}

impl Search<'_, '_> {
    fn is_wanted(&self, candidate: &Type) -> bool {
        let resolved = Instance::of(self.catalog, candidate).map(|instance| instance.full);
        matches!((resolved, &self.wanted), (Some(Type::Named(key, _)), Type::Named(wanted, _)) if key == *wanted)
    }

    fn arguments(&self, function: &Function) -> Result<Vec<String>, String> {
        let mut filler = Filler::constants(self.catalog);
        match function {
            _ if function.is_unsafe => Err("it is unsafe".into()),
            _ if function.is_deprecated => Err("it is deprecated".into()),
            _ if function.is_async => Err("a constructor cannot be async".into()),
            _ => function
                .inputs
                .iter()
                .map(|(name, input)| filler.fill_one(name, input))
                .collect(),
        }
    }

    fn consider(&mut self, callee: String, function: &Function, value: &Type, owner: Option<Key>, is_own: bool) {
        let (mut output, mut is_fallible, mut pointer) = (&function.output, false, None);
        if let Type::Named(_, arguments) = output
            && let ("Option" | "Result", [inner, ..]) = (output.name(), &arguments[..])
        {
            (output, is_fallible) = (inner, true);
        }
        if let Some((name @ ("Arc" | "Box"), [inner, ..])) = output.standard() {
            (output, pointer) = (inner, Some(name.into()));
        }
        if function.receiver().is_some() {
            return;
        }
        let is_handle = |end: &Type| matches!(end, Type::Named(..)) && end.standard().is_none();
        let class = match output {
            Type::Tuple(ends) if ends.len() != 2 => return,
            Type::Tuple(ends) if ends.iter().any(|end| self.is_wanted(end)) => Some(usize::from(is_own)),
            Type::Tuple(_) if is_own => Some(2),
            Type::Tuple(ends) if ends.iter().all(is_handle) => None,
            _ if self.is_wanted(output) => Some(if is_own { 1 } else { 3 }),
            _ => return,
        };
        self.found.push(Constructor {
            name: function.name.clone(),
            owner,
            callee,
            arguments: self.arguments(function),
            capacity: capacity_index(function),
            is_fallible,
            pointer,
            output: output.clone(),
            value: value.clone(),
            rank: class.map(|class| [class, name_rank(function), function.inputs.len()]),
        });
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
                    self.consider(
                        path + &turbofish(&arguments),
                        &function.instantiate(&bindings),
                        value,
                        None,
                        false,
                    );
                }
                Some(Item::Type(definition)) => {
                    let is_own = export.key == self.subject.key;
                    if is_own || definition.alias_of.is_none() {
                        let arguments = choose(&bounded_parameters(definition), value);
                        let owner = path + &turbofish(&arguments);
                        self.consider_type(&owner, &Type::Named(export.key.clone(), arguments), value, is_own);
                    }
                }
                _ => {}
            }
        }
    }

    fn consider_type(&mut self, owner: &str, named: &Type, value: &Type, is_own: bool) {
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
                        value,
                        instance.key(),
                        is_own,
                    );
                }
            }
        }
    }
}

/// All constructors of the type under test, the best first. Each appears twice: with payloads as values, and later with numbers.
pub fn all(catalog: &Catalog, subject: &Subject) -> Vec<Constructor> {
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
    search
        .found
        .sort_by_key(|constructor| constructor.rank.unwrap_or([usize::MAX; 3]));
    search.found
}

/// The constructors with which a test can begin, each with the source text of its call.
pub fn candidates(all: &[Constructor]) -> Vec<(&Constructor, String)> {
    let mut seen = std::collections::HashSet::new();
    all.iter()
        .filter(|constructor| constructor.rank.is_some())
        .filter_map(|constructor| Some((constructor, constructor.call(CAPACITY).ok()?)))
        .filter(|(_, call)| seen.insert(call.clone()))
        .collect()
}

/// The other constructors that the test should use or name. A pair of other types counts only beside a pair from the same module.
pub fn others<'a>(all: &'a [Constructor], first: &Constructor) -> Vec<&'a Constructor> {
    let parent = |constructor: &Constructor| {
        let end = constructor.callee.rfind(&format!("::{}", constructor.name))?;
        Some(constructor.callee[..end].to_owned())
    };
    let is_related = |other: &Constructor| other.rank.is_some() || (first.is_pair() && parent(other) == parent(first));
    all.iter()
        .filter(|other| other.value == first.value && other.callee != first.callee && is_related(other))
        .collect()
}
