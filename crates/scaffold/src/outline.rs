//! Writes the outermost calls of a test: how the object or the pair of handles is made, and which threads have it.

use crate::catalog::Catalog;
use crate::constructor::{CAPACITY, Constructor};
use crate::draft::{Draft, snake_case};
use crate::further_constructors;
use crate::instance::Instance;
use crate::lookup::Subject;
use crate::operation::{Role, Writer, variable};
use crate::signature::Type;

/// Drafts a test of the object or pair of handles that the constructor `first` makes. The `others` are added as further constructors if
/// they make the same type.
pub fn draft(catalog: &Catalog, subject: &Subject, first: &Constructor, others: &[&Constructor], api: &str) -> Draft {
    let writer = Writer {
        catalog,
        exports: &subject.exports,
        constructors: [others, &[first]].concat(),
    };
    let end = |position: &str, name: &str, end: &Type| {
        let entries = writer.entries(name, end, Role::End);
        writer.group(name, format!(".{position}({name:?}, "), name, end, entries)
    };
    let shared = Instance::of(catalog, &first.output).filter(|instance| instance.implements("Sync"));
    let operations = match &first.output {
        Type::Tuple(ends) => {
            let mut names = [variable(&ends[0]), variable(&ends[1])];
            if names[0] == names[1] {
                names = ["first".into(), "second".into()];
            }
            vec![end("first", &names[0], &ends[0]), end("second", &names[1], &ends[1])]
        }
        object if shared.is_some() => writer.entries(&variable(object), object, Role::Shared),
        // It is not `Sync`, so one thread owns it. The others can have its clones, or handles that it makes.
        object => vec![end("first", &variable(object), object)],
    };
    let function = |call: &str| match first.is_pair() || shared.is_some() {
        true => thunk(call),
        false => format!("|| ({call}, ())"),
    };
    let mut entries = further_constructors::entries(catalog, first, others, function);
    entries.extend(operations);
    let begin = if shared.is_some() { "new" } else { "pair" };
    Draft {
        name: snake_case(subject.name()),
        type_path: subject.path.join("::"),
        api: api.into(),
        head: format!("Test::{begin}({})", function(&first.call(CAPACITY).unwrap_or_default())),
        shared: shared.and_then(|instance| instance.key()),
        entries,
    }
}

/// A function that evaluates `expression`, in the form that clippy accepts.
fn thunk(expression: &str) -> String {
    match expression.strip_suffix("()") {
        Some(function) if !function.contains('(') => function.into(),
        _ => format!("|| {expression}"),
    }
}
