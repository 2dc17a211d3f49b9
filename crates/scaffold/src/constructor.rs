//! Chooses generic arguments, and finds the expressions that construct the type under test.

use crate::argument::ArgumentGenerator;
use crate::catalog::CrateItemCatalog;
use crate::instance::InstantiatedType;
use crate::lookup::TypeUnderTest;
use crate::rustdoc::{CrateItem, TypeDefinition};
use crate::signature::{
    COLLECTION_KEY_TRAITS, DefinitionPath, FunctionSignature, GenericBindings, GenericParameter, ImplBlock, RustType,
    TRAITS_NEEDING_SPECIAL_ARGUMENT, has_snake_case_word,
};

/// The capacity passed to constructors. It is small enough for the few calls of one generated test case to fill the data structure.
pub const CAPACITY_ARGUMENT: &str = "2";
const TRAITS_OF_PAYLOAD_TYPE: &[&str] = &[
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
const PREFERRED_CONSTRUCTOR_NAMES: &[&str] = &["new", "bounded", "channel", "unbounded", "default", "with_capacity"];

/// A `usize` with one of these words in its name is a capacity.
const CAPACITY_PARAMETER_WORDS: &[&str] = &["bound", "buffer", "cap", "capacity", "len", "limit", "permits", "size"];

/// A function that constructs the type under test, or a pair of handles such as the ends of a channel.
#[derive(Clone)]
pub struct ConstructorCandidate {
    pub name: String,
    /// The type of which this constructor is an associated function, if it is one.
    pub owner: Option<DefinitionPath>,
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
    pub output: RustType,
    /// The type that was chosen for the values stored in the object: `Payload`, the test framework's own value type, or a number.
    pub value: RustType,
    /// The constructor's sort key; the lowest is the best. `None` if it returns a pair of handles of which neither is the type under test.
    /// Such a constructor is only named in a comment.
    rank: Option<[usize; 3]>,
}

impl ConstructorCandidate {
    pub fn returns_handle_pair(&self) -> bool {
        matches!(self.output, RustType::Tuple(_))
    }

    /// The source text of a call with this capacity, or the reason why the constructor cannot be called.
    pub fn call_expression(&self, capacity: &str) -> Result<String, String> {
        let mut arguments = self.arguments.clone()?;
        if let Some(index) = self.capacity {
            arguments[index] = capacity.into();
        }
        let suffix = if self.is_fallible { ".unwrap()" } else { "" };
        Ok(format!("{}({}){suffix}", self.callee, arguments.join(", ")))
    }
}

fn capacity_parameter_index(function: &FunctionSignature) -> Option<usize> {
    let is_sized = function.inputs.len() == 1 && function.name_has_any_word(&["bounded", "capacity", "channel"]);
    let is_capacity = |(name, input): &(String, RustType)| {
        *input == RustType::usize_type() && (is_sized || has_snake_case_word(name, CAPACITY_PARAMETER_WORDS))
    };
    function.inputs.iter().position(is_capacity)
}

/// Ranks a constructor by its name, lowest first: the `PREFERRED_CONSTRUCTOR_NAMES` names, and then names that contain one, such as `bounded_async`.
fn rank_by_name_preference(function: &FunctionSignature) -> usize {
    let exact = PREFERRED_CONSTRUCTOR_NAMES.iter().map(|name| *name == function.name);
    let partial = PREFERRED_CONSTRUCTOR_NAMES
        .iter()
        .map(|name| function.name_has_any_word(&[name]));
    exact.chain(partial).take_while(|matches| !matches).count()
}

/// Chooses a generic argument for each parameter: the type `value` where the bounds allow it, and `u8` for keys. Parameters with defaults
/// keep them.
fn choose_generic_arguments(parameters: &[GenericParameter], value: &RustType) -> Vec<RustType> {
    let open: Vec<_> = parameters
        .iter()
        .take_while(|parameter| parameter.default.is_none())
        .collect();
    let choice = |parameter: &&GenericParameter| {
        let is_key = parameter.name.starts_with('K')
            || (open.len() == 1 && parameter.has_any_trait_bound(COLLECTION_KEY_TRAITS));
        let takes_payload = parameter
            .bounds
            .iter()
            .all(|bound| TRAITS_OF_PAYLOAD_TYPE.contains(&&*bound.name));
        match parameter {
            _ if parameter.is_const => RustType::Primitive(CAPACITY_ARGUMENT.into()),
            _ if parameter.has_any_trait_bound(TRAITS_NEEDING_SPECIAL_ARGUMENT) => {
                RustType::Bounded(parameter.bounds.clone())
            }
            _ if is_key || !takes_payload => RustType::u8_type(),
            _ => value.clone(),
        }
    };
    open.iter().map(choice).collect()
}

fn format_turbofish(arguments: &[RustType]) -> String {
    let name = |argument| match argument {
        &RustType::Payload => "Payload",
        RustType::Primitive(name) => name,
        _ => "_",
    };
    match arguments {
        [] => String::new(),
        _ => format!("::<{}>", arguments.iter().map(name).collect::<Vec<_>>().join(", ")),
    }
}

/// The generic parameters of a type, extended by those bounds from its inherent `impl` blocks that decide which argument is chosen: a key,
/// a number or the test framework's `Payload` type.
fn parameters_with_impl_bounds(definition: &TypeDefinition) -> Vec<GenericParameter> {
    let mut parameters = definition.parameters.clone();
    // A value of `()` would hide races and double drops, so that default counts only if some methods need it.
    let needs_unit =
        |block: &ImplBlock| matches!(&block.for_type, RustType::Named(_, all) if all.contains(&RustType::UNIT));
    if !definition.implementations.iter().any(needs_unit) {
        for parameter in &mut parameters {
            parameter.default.take_if(|default| *default == RustType::UNIT);
        }
    }
    for block in definition
        .implementations
        .iter()
        .filter(|block| block.of_trait.is_none())
    {
        let RustType::Named(_, arguments) = &block.for_type else {
            continue;
        };
        for (parameter, argument) in parameters.iter_mut().zip(arguments) {
            let same = block
                .parameters
                .iter()
                .filter(|each| *argument == RustType::Generic(each.name.clone()));
            let deciding =
                |name: &str| COLLECTION_KEY_TRAITS.contains(&name) || (name == "Copy" && block.functions.len() > 1);
            parameter.bounds.extend(
                same.flat_map(|each| &each.bounds)
                    .filter(|bound| deciding(&bound.name))
                    .cloned(),
            );
        }
    }
    parameters
}

struct ConstructorSearch<'a, 'b> {
    catalog: &'b CrateItemCatalog<'b>,
    subject: &'a TypeUnderTest,
    /// The type under test, with aliases resolved.
    wanted: RustType,
    found: Vec<ConstructorCandidate>,
}

impl ConstructorSearch<'_, '_> {
    fn is_type_under_test(&self, candidate: &RustType) -> bool {
        let resolved =
            InstantiatedType::resolve_named_type(self.catalog, candidate).map(|instance| instance.resolved_type);
        matches!((resolved, &self.wanted), (Some(RustType::Named(key, _)), RustType::Named(wanted, _)) if key == *wanted)
    }

    fn generate_constant_arguments(&self, function: &FunctionSignature) -> Result<Vec<String>, String> {
        let mut filler = ArgumentGenerator::with_constant_arguments(self.catalog);
        match function {
            _ if function.is_unsafe => Err("it is unsafe".into()),
            _ if function.is_deprecated => Err("it is deprecated".into()),
            _ if function.is_async => Err("a constructor cannot be async".into()),
            _ => function
                .inputs
                .iter()
                .map(|(name, input)| filler.generate_argument(name, input))
                .collect(),
        }
    }

    fn add_if_constructor(
        &mut self,
        callee: String,
        function: &FunctionSignature,
        value: &RustType,
        owner: Option<DefinitionPath>,
        is_own: bool,
    ) {
        let (mut output, mut is_fallible, mut pointer) = (&function.output, false, None);
        if let RustType::Named(_, arguments) = output
            && let ("Option" | "Result", [inner, ..]) = (output.unqualified_name(), &arguments[..])
        {
            (output, is_fallible) = (inner, true);
        }
        if let Some((name @ ("Arc" | "Box"), [inner, ..])) = output.std_name_and_arguments() {
            (output, pointer) = (inner, Some(name.into()));
        }
        if function.self_parameter_kind().is_some() {
            return;
        }
        let is_handle = |end: &RustType| matches!(end, RustType::Named(..)) && end.std_name_and_arguments().is_none();
        let class = match output {
            RustType::Tuple(ends) if ends.len() != 2 => return,
            RustType::Tuple(ends) if ends.iter().any(|end| self.is_type_under_test(end)) => Some(usize::from(is_own)),
            RustType::Tuple(_) if is_own => Some(2),
            RustType::Tuple(ends) if ends.iter().all(is_handle) => None,
            _ if self.is_type_under_test(output) => Some(if is_own { 1 } else { 3 }),
            _ => return,
        };
        self.found.push(ConstructorCandidate {
            name: function.name.clone(),
            owner,
            callee,
            arguments: self.generate_constant_arguments(function),
            capacity: capacity_parameter_index(function),
            is_fallible,
            pointer,
            output: output.clone(),
            value: value.clone(),
            rank: class.map(|class| [class, rank_by_name_preference(function), function.inputs.len()]),
        });
    }

    fn collect_from_exports(&mut self, value: &RustType) {
        // A path through the subject's own module is preferred, and other crates are not documented for this.
        let mut exports: Vec<_> = self.subject.exports.iter().collect();
        exports.retain(|export| export.key.first() == self.subject.key.first());
        exports.sort_by_key(|export| export.path != self.subject.path);
        let mut seen = std::collections::HashSet::new();
        for export in exports.into_iter().filter(|export| seen.insert(&export.key)) {
            let path = export.path.join("::");
            match self.catalog.look_up_item(&export.key).as_deref() {
                Some(CrateItem::Function(function)) => {
                    let arguments = choose_generic_arguments(&function.parameters, value);
                    let names = function.parameters.iter().map(|parameter| parameter.name.clone());
                    let bindings: GenericBindings = names.zip(arguments.iter().cloned()).collect();
                    self.add_if_constructor(
                        path + &format_turbofish(&arguments),
                        &function.instantiate_generics(&bindings),
                        value,
                        None,
                        false,
                    );
                }
                Some(CrateItem::Type(definition)) => {
                    let is_own = export.key == self.subject.key;
                    if is_own || definition.alias_of.is_none() {
                        let arguments = choose_generic_arguments(&parameters_with_impl_bounds(definition), value);
                        let owner = path + &format_turbofish(&arguments);
                        self.collect_from_impl_blocks(
                            &owner,
                            &RustType::Named(export.key.clone(), arguments),
                            value,
                            is_own,
                        );
                    }
                }
                _ => {}
            }
        }
    }

    fn collect_from_impl_blocks(&mut self, owner: &str, named: &RustType, value: &RustType, is_own: bool) {
        let Some(instance) = InstantiatedType::resolve_named_type(self.catalog, named) else {
            return;
        };
        for (block, bindings) in instance.matching_impl_blocks() {
            if block
                .of_trait
                .as_ref()
                .is_none_or(|key| key.last().is_some_and(|name| name == "Default"))
            {
                for function in &block.functions {
                    self.add_if_constructor(
                        format!("{owner}::{}", function.name),
                        &function.instantiate_generics(&bindings),
                        value,
                        instance.definition_path(),
                        is_own,
                    );
                }
            }
        }
    }
}

/// All constructors of the type under test, the best first. Each appears twice: with the test framework's `Payload` as the type of the
/// stored values, and later with a number type.
pub fn find_constructors(catalog: &CrateItemCatalog, subject: &TypeUnderTest) -> Vec<ConstructorCandidate> {
    let Some(instance) =
        InstantiatedType::resolve_named_type(catalog, &RustType::Named(subject.key.clone(), Vec::new()))
    else {
        return Vec::new();
    };
    let mut search = ConstructorSearch {
        catalog,
        subject,
        wanted: instance.resolved_type,
        found: Vec::new(),
    };
    search.collect_from_exports(&RustType::Payload);
    search.collect_from_exports(&RustType::u8_type());
    search
        .found
        .sort_by_key(|constructor| constructor.rank.unwrap_or([usize::MAX; 3]));
    search.found
}

/// The constructors with which a test can begin, each with the source text of its call.
pub fn usable_constructors_with_call_text(all: &[ConstructorCandidate]) -> Vec<(&ConstructorCandidate, String)> {
    let mut seen = std::collections::HashSet::new();
    all.iter()
        .filter(|constructor| constructor.rank.is_some())
        .filter_map(|constructor| Some((constructor, constructor.call_expression(CAPACITY_ARGUMENT).ok()?)))
        .filter(|(_, call)| seen.insert(call.clone()))
        .collect()
}

/// The constructors other than `first` that the test should use or name in a comment. One that returns a pair of handles without the type
/// under test is included only if `first` also returns a pair and is in the same module.
pub fn alternative_constructors<'a>(
    all: &'a [ConstructorCandidate],
    first: &ConstructorCandidate,
) -> Vec<&'a ConstructorCandidate> {
    let parent = |constructor: &ConstructorCandidate| {
        let end = constructor.callee.rfind(&format!("::{}", constructor.name))?;
        Some(constructor.callee[..end].to_owned())
    };
    let is_related = |other: &ConstructorCandidate| {
        other.rank.is_some() || (first.returns_handle_pair() && parent(other) == parent(first))
    };
    all.iter()
        .filter(|other| other.value == first.value && other.callee != first.callee && is_related(other))
        .collect()
}
