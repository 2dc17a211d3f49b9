//! Chooses the additional constructors that a generated test declares in `.constructor(..)` lines, and names the unused ones in comments.

use crate::catalog::CrateItemCatalog;
use crate::constructor::{CAPACITY_ARGUMENT, ConstructorCandidate};
use crate::draft::TestBuilderCall;
use crate::instance::InstantiatedType;
use crate::signature::RustType;

/// The maximum number of `.constructor` lines in a test, since each additional constructor uses up part of the test's search budget.
const MAX_CONSTRUCTOR_LINES: usize = 5;

/// The type with aliases resolved and default arguments added, so that two spellings of it are equal.
fn normalized_type(catalog: &CrateItemCatalog, output: &RustType) -> RustType {
    match output {
        RustType::Tuple(ends) => RustType::Tuple(ends.iter().map(|end| normalized_type(catalog, end)).collect()),
        _ => InstantiatedType::resolve_named_type(catalog, output)
            .map_or_else(|| output.clone(), |instance| instance.resolved_type),
    }
}

/// The name and the call of each variant of `constructor` with a smaller capacity. Only channels get capacity 0, which makes a rendezvous;
/// other structures tend to reject it.
fn smaller_capacity_calls(constructor: &ConstructorCandidate) -> Vec<(String, String)> {
    let capacities: &[_] = match constructor.capacity {
        None => &[],
        Some(_) if constructor.returns_handle_pair() && !constructor.is_fallible => &["1", "0"],
        Some(_) => &["1"],
    };
    let named = |capacity: &&str| {
        Some((
            format!("{}_{capacity}", constructor.name),
            constructor.call_expression(capacity).ok()?,
        ))
    };
    capacities.iter().filter_map(named).collect()
}

/// The `.constructor` lines of a test, up to `MAX_CONSTRUCTOR_LINES`: `first` with smaller capacities, the `others`, and those with smaller capacities.
/// Unused constructors become comments. `function` turns a call into the function that the test passes.
pub fn constructor_builder_calls(
    catalog: &CrateItemCatalog,
    first: &ConstructorCandidate,
    others: &[&ConstructorCandidate],
    function: impl Fn(&str) -> String,
) -> Vec<TestBuilderCall> {
    let is_plain_new = |constructor: &ConstructorCandidate| {
        constructor.name == "new" && constructor.arguments.as_ref().is_ok_and(Vec::is_empty)
    };
    let has_plain_new = is_plain_new(first) || others.iter().any(|other| is_plain_new(other));
    let wanted = normalized_type(catalog, &first.output);
    let (mut lines, mut variants, mut comments) = (smaller_capacity_calls(first), Vec::new(), Vec::new());
    let mut seen = std::collections::HashSet::from([(&first.owner, &first.name)]);
    for other in others
        .iter()
        .filter(|other| !(has_plain_new && other.name == "default"))
    {
        let is_same_type = other.pointer == first.pointer && normalized_type(catalog, &other.output) == wanted;
        let reason = match other.call_expression(CAPACITY_ARGUMENT) {
            Err(reason) => reason,
            Ok(_) if !is_same_type => "this constructor gives another type".into(),
            // An alias of the type has the same functions.
            Ok(_) if other.owner.is_some() && !seen.insert((&other.owner, &other.name)) => continue,
            Ok(_) if lines.len() >= MAX_CONSTRUCTOR_LINES => {
                format!("the test has {MAX_CONSTRUCTOR_LINES} further constructors already")
            }
            Ok(call) => {
                lines.push((other.name.clone(), call));
                variants.extend(smaller_capacity_calls(other));
                continue;
            }
        };
        comments.push(TestBuilderCall::omitted_with_reason(&other.name, reason));
    }
    let (mut names, mut entries) = (Vec::new(), Vec::new());
    for (stem, call) in lines.into_iter().chain(variants).take(MAX_CONSTRUCTOR_LINES) {
        // Functions of different modules or types can have the same name.
        let name = match names.iter().filter(|name| **name == stem).count() {
            0 => stem.clone(),
            earlier => format!("{stem}-{}", earlier + 1),
        };
        entries.push(TestBuilderCall::for_constructor(&name, &function(&call)));
        names.push(stem);
    }
    entries.extend(comments);
    entries
}
