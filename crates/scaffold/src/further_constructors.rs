//! Chooses the `.constructor` lines of a test, and names the constructors that get none.

use crate::catalog::Catalog;
use crate::constructor::{CAPACITY, Constructor};
use crate::draft::Entry;
use crate::instance::Instance;
use crate::signature::Type;

/// The maximum number of `.constructor` lines in a test. Each additional constructor takes a share of the search budget.
const MAX_LINES: usize = 5;

/// The type with aliases resolved and default arguments added, so that two spellings of it are equal.
fn resolved(catalog: &Catalog, output: &Type) -> Type {
    match output {
        Type::Tuple(ends) => Type::Tuple(ends.iter().map(|end| resolved(catalog, end)).collect()),
        _ => Instance::of(catalog, output).map_or_else(|| output.clone(), |instance| instance.full),
    }
}

/// The name and the call of each variant of `constructor` with a smaller capacity. Only channels get capacity 0, which makes a rendezvous;
/// other structures tend to reject it.
fn smaller(constructor: &Constructor) -> Vec<(String, String)> {
    let capacities: &[_] = match constructor.capacity {
        None => &[],
        Some(_) if constructor.is_pair() && !constructor.is_fallible => &["1", "0"],
        Some(_) => &["1"],
    };
    let named = |capacity: &&str| {
        Some((
            format!("{}_{capacity}", constructor.name),
            constructor.call(capacity).ok()?,
        ))
    };
    capacities.iter().filter_map(named).collect()
}

/// The `.constructor` lines of a test, up to `MAX_LINES`: `first` with smaller capacities, the `others`, and those with smaller capacities.
/// Unused constructors become comments. `function` turns a call into the function that the test passes.
pub fn entries(
    catalog: &Catalog,
    first: &Constructor,
    others: &[&Constructor],
    function: impl Fn(&str) -> String,
) -> Vec<Entry> {
    let is_plain_new = |constructor: &Constructor| {
        constructor.name == "new" && constructor.arguments.as_ref().is_ok_and(Vec::is_empty)
    };
    let has_plain_new = is_plain_new(first) || others.iter().any(|other| is_plain_new(other));
    let wanted = resolved(catalog, &first.output);
    let (mut lines, mut variants, mut comments) = (smaller(first), Vec::new(), Vec::new());
    let mut seen = std::collections::HashSet::from([(&first.owner, &first.name)]);
    for other in others
        .iter()
        .filter(|other| !(has_plain_new && other.name == "default"))
    {
        let is_same_type = other.pointer == first.pointer && resolved(catalog, &other.output) == wanted;
        let reason = match other.call(CAPACITY) {
            Err(reason) => reason,
            Ok(_) if !is_same_type => "this constructor gives another type".into(),
            // An alias of the type has the same functions.
            Ok(_) if other.owner.is_some() && !seen.insert((&other.owner, &other.name)) => continue,
            Ok(_) if lines.len() >= MAX_LINES => format!("the test has {MAX_LINES} further constructors already"),
            Ok(call) => {
                lines.push((other.name.clone(), call));
                variants.extend(smaller(other));
                continue;
            }
        };
        comments.push(Entry::left_out(&other.name, reason));
    }
    let (mut names, mut entries) = (Vec::new(), Vec::new());
    for (stem, call) in lines.into_iter().chain(variants).take(MAX_LINES) {
        // Functions of different modules or types can have the same name.
        let name = match names.iter().filter(|name| **name == stem).count() {
            0 => stem.clone(),
            earlier => format!("{stem}-{}", earlier + 1),
        };
        entries.push(Entry::constructor(&name, &function(&call)));
        names.push(stem);
    }
    entries.extend(comments);
    entries
}
