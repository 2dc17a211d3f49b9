//! Writes the outermost calls of a test: how the object or the pair of handles is made, and which threads have it.

use crate::catalog::CrateItemCatalog;
use crate::constructor::{CAPACITY_ARGUMENT, ConstructorCandidate};
use crate::draft::{TestSourceDraft, snake_case};
use crate::further_constructors;
use crate::instance::InstantiatedType;
use crate::lookup::TypeUnderTest;
use crate::operation::{OperationGenerator, ReceiverOwnership, variable_name_for_type};
use crate::signature::RustType;

/// Drafts a test of the object or pair of handles that the constructor `first` makes. The `others` are added as further constructors if
/// they make the same type.
pub fn draft_test_source(
    catalog: &CrateItemCatalog,
    subject: &TypeUnderTest,
    first: &ConstructorCandidate,
    others: &[&ConstructorCandidate],
    api: &str,
) -> TestSourceDraft {
    let writer = OperationGenerator {
        catalog,
        exports: &subject.exports,
        constructors: [others, &[first]].concat(),
    };
    let end = |position: &str, name: &str, end: &RustType| {
        let entries = writer.operations_for_type(name, end, ReceiverOwnership::End);
        writer.nest_operations_of_type(name, format!(".{position}({name:?}, "), name, end, entries)
    };
    let shared = InstantiatedType::resolve_named_type(catalog, &first.output)
        .filter(|instance| instance.implements_trait("Sync"));
    let operations = match &first.output {
        RustType::Tuple(ends) => {
            let mut names = [variable_name_for_type(&ends[0]), variable_name_for_type(&ends[1])];
            if names[0] == names[1] {
                names = ["first".into(), "second".into()];
            }
            vec![end("first", &names[0], &ends[0]), end("second", &names[1], &ends[1])]
        }
        object if shared.is_some() => {
            writer.operations_for_type(&variable_name_for_type(object), object, ReceiverOwnership::Shared)
        }
        // It is not `Sync`, so one thread owns it. The others can have its clones, or handles that it makes.
        object => vec![end("first", &variable_name_for_type(object), object)],
    };
    let function = |call: &str| match first.returns_handle_pair() || shared.is_some() {
        true => wrap_in_closure(call),
        false => format!("|| ({call}, ())"),
    };
    let mut entries = further_constructors::constructor_builder_calls(catalog, first, others, function);
    entries.extend(operations);
    let begin = if shared.is_some() { "new" } else { "pair" };
    TestSourceDraft {
        name: snake_case(subject.type_name()),
        type_path: subject.path.join("::"),
        api: api.into(),
        head: format!(
            "Test::{begin}({})",
            function(&first.call_expression(CAPACITY_ARGUMENT).unwrap_or_default())
        ),
        shared: shared.and_then(|instance| instance.definition_path()),
        entries,
    }
}

/// The source text of a function without parameters that evaluates `expression`: a closure, or just a function's path where clippy would
/// call the closure redundant.
fn wrap_in_closure(expression: &str) -> String {
    match expression.strip_suffix("()") {
        Some(function) if !function.contains('(') => function.into(),
        _ => format!("|| {expression}"),
    }
}
