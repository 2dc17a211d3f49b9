//! Recognises the results that a thread keeps for further calls: the guards of locks, and borrowed objects such as a map's entries.

use crate::argument::ArgumentGenerator;
use crate::catalog::CrateItemCatalog;
use crate::draft::TestBuilderCall;
use crate::instance::{InstantiatedMethod, InstantiatedType};
use crate::result::is_directly_comparable;
use crate::signature::RustType;

/// The name of a guard in the closures of its operations.
pub const GUARD_VARIABLE_NAME: &str = "guard";

/// A returned object with one of these traits is not kept as a guard. It is used through that trait, so its other methods would test
/// little.
const NON_GUARD_TRAITS: &[&str] = &["Error", "Future", "Iterator", "Sink", "Stream"];

/// How a generated test extracts a guard, such as that of a lock, from a method's return value.
pub struct GuardAcquisitionSyntax<'a> {
    /// The builder method that declares the operation: `guard`, or `try_guard` if acquiring can fail.
    pub kind: &'static str,
    /// The text to append to the call: `.ok()` to turn a `Result` into an `Option`, or nothing.
    pub suffix: &'static str,
    pub guard_type: &'a RustType,
}

pub fn acquisition_for_return_type(output: &RustType) -> GuardAcquisitionSyntax<'_> {
    let (kind, suffix, held) = match output.std_name_and_arguments() {
        Some(("Option", [inner])) => ("try_guard", "", inner),
        Some(("Result" | "LockResult" | "TryLockResult", [inner, ..])) => ("try_guard", ".ok()", inner),
        _ => ("guard", "", output),
    };
    GuardAcquisitionSyntax {
        kind,
        suffix,
        guard_type: held,
    }
}

/// Whether the name of the type says that it is a guard.
pub fn is_named_like_guard(held: &RustType) -> bool {
    held.unqualified_name().ends_with("Guard") || held.unqualified_name().ends_with("Permit")
}

/// Whether the type is a guard, or a borrowed object with methods of its own.
pub fn can_be_held_as_guard(catalog: &CrateItemCatalog, held: &RustType) -> bool {
    is_named_like_guard(held)
        || InstantiatedType::resolve_named_type(catalog, held).is_some_and(|object| {
            object.type_definition().has_lifetime
                && !NON_GUARD_TRAITS.iter().any(|name| object.implements_trait(name))
                && object
                    .inherent_and_trait_methods(catalog)
                    .iter()
                    .any(|method| method.function.self_parameter_kind().is_some())
        })
}

/// Rewrites an associated function that consumes a guard, such as `upgrade(guard: Self)`, as a method. Guards that implement `Deref` use
/// such functions in place of methods. One that only borrows the guard gives `None`: it would unlock and lock in one call.
pub fn guard_function_as_method(method: &InstantiatedMethod, guard: &InstantiatedType) -> Option<InstantiatedMethod> {
    let mut function = method.function.clone();
    let [(name, receiver), others @ ..] = &mut function.inputs[..] else {
        return None;
    };
    let takes_closure = others.iter().any(|(_, input)| matches!(input, RustType::Bounded(_)));
    if name == "self" || receiver.unqualified_name() != guard.resolved_type.unqualified_name() || takes_closure {
        return None;
    }
    *name = "self".into();
    Some(InstantiatedMethod {
        function,
        of_trait: guard.definition_path(),
    })
}

/// The operations that read and write the value to which a guard dereferences.
pub fn deref_target_operations(catalog: &CrateItemCatalog, held: &RustType) -> Vec<TestBuilderCall> {
    let instance = InstantiatedType::resolve_named_type(catalog, held);
    let (target, is_mutable) = match (held.std_name_and_arguments(), &instance) {
        (Some((name, arguments)), _) => (arguments.first().cloned(), !name.contains("Read")),
        (None, Some(guard)) => (
            guard.associated_type("Deref", "Target"),
            guard.implements_trait("DerefMut"),
        ),
        (None, None) => (None, false),
    };
    let Some(target) = target else { return Vec::new() };
    let methods = instance
        .map(|guard| guard.inherent_and_trait_methods(catalog))
        .unwrap_or_default();
    let is_taken = methods
        .iter()
        .any(|method| matches!(&*method.function.name, "get" | "set"));
    let (get, set) = if is_taken {
        ("deref.get", "deref.set")
    } else {
        ("get", "set")
    };
    let mut entries = Vec::new();
    if is_directly_comparable(catalog, &target) {
        entries.push(TestBuilderCall::from_candidate_lines(
            get,
            vec![format!(
                ".op({get:?}, |{GUARD_VARIABLE_NAME}| &**{GUARD_VARIABLE_NAME})"
            )],
        ));
    }
    let mut filler = ArgumentGenerator::with_variable_arguments(catalog, GUARD_VARIABLE_NAME, &[]);
    if is_mutable
        && let Ok(value) = filler.generate_argument("value", &target)
        && let Some(pattern) = filler.closure_parameter_text()
    {
        let line = format!(".op_with({set:?}, |{GUARD_VARIABLE_NAME}, {pattern}| **{GUARD_VARIABLE_NAME} = {value})");
        entries.push(TestBuilderCall::from_candidate_lines(set, vec![line]));
    }
    entries
}
