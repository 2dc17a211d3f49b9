//! Recognises the results that a thread keeps for further calls: the guards of locks, and borrowed objects such as a map's entries.

use crate::argument::Filler;
use crate::catalog::Catalog;
use crate::draft::Entry;
use crate::instance::{Instance, Method};
use crate::result::is_plain;
use crate::signature::Type;

/// The name of a guard in the closures of its operations.
pub const VARIABLE: &str = "guard";

/// A returned object with one of these traits is not kept as a guard. It is used through that trait, so its other methods would test
/// little.
const DRIVEN_BY: &[&str] = &["Error", "Future", "Iterator", "Sink", "Stream"];

/// How the result of a method becomes a guard.
pub struct Acquisition<'a> {
    /// The builder method that declares the operation: `guard`, or `try_guard` if acquiring can fail.
    pub kind: &'static str,
    /// The text to append to the call: `.ok()` to turn a `Result` into an `Option`, or nothing.
    pub suffix: &'static str,
    pub held: &'a Type,
}

pub fn acquisition(output: &Type) -> Acquisition<'_> {
    let (kind, suffix, held) = match output.standard() {
        Some(("Option", [inner])) => ("try_guard", "", inner),
        Some(("Result" | "LockResult" | "TryLockResult", [inner, ..])) => ("try_guard", ".ok()", inner),
        _ => ("guard", "", output),
    };
    Acquisition { kind, suffix, held }
}

/// Whether the name of the type says that it is a guard.
pub fn is_guard(held: &Type) -> bool {
    held.name().ends_with("Guard") || held.name().ends_with("Permit")
}

/// Whether the type is a guard, or a borrowed object with methods of its own.
pub fn can_be_held(catalog: &Catalog, held: &Type) -> bool {
    is_guard(held)
        || Instance::of(catalog, held).is_some_and(|object| {
            object.definition().has_lifetime
                && !DRIVEN_BY.iter().any(|name| object.implements(name))
                && object
                    .methods(catalog)
                    .iter()
                    .any(|method| method.function.receiver().is_some())
        })
}

/// Rewrites an associated function that consumes a guard, such as `upgrade(guard: Self)`, as a method. Guards that implement `Deref` use
/// such functions in place of methods. One that only borrows the guard gives `None`: it would unlock and lock in one call.
pub fn as_method(method: &Method, guard: &Instance) -> Option<Method> {
    let mut function = method.function.clone();
    let [(name, receiver), others @ ..] = &mut function.inputs[..] else {
        return None;
    };
    let takes_closure = others.iter().any(|(_, input)| matches!(input, Type::Bounded(_)));
    if name == "self" || receiver.name() != guard.full.name() || takes_closure {
        return None;
    }
    *name = "self".into();
    Some(Method {
        function,
        of_trait: guard.key(),
    })
}

/// The operations that read and write the value to which a guard dereferences.
pub fn target_entries(catalog: &Catalog, held: &Type) -> Vec<Entry> {
    let instance = Instance::of(catalog, held);
    let (target, is_mutable) = match (held.standard(), &instance) {
        (Some((name, arguments)), _) => (arguments.first().cloned(), !name.contains("Read")),
        (None, Some(guard)) => (guard.associated("Deref", "Target"), guard.implements("DerefMut")),
        (None, None) => (None, false),
    };
    let Some(target) = target else { return Vec::new() };
    let methods = instance.map(|guard| guard.methods(catalog)).unwrap_or_default();
    let is_taken = methods
        .iter()
        .any(|method| matches!(&*method.function.name, "get" | "set"));
    let (get, set) = if is_taken {
        ("deref.get", "deref.set")
    } else {
        ("get", "set")
    };
    let mut entries = Vec::new();
    if is_plain(catalog, &target) {
        entries.push(Entry::line(
            get,
            vec![format!(".op({get:?}, |{VARIABLE}| &**{VARIABLE})")],
        ));
    }
    let mut filler = Filler::variables(catalog, VARIABLE, &[]);
    if is_mutable
        && let Ok(value) = filler.fill_one("value", &target)
        && let Some(pattern) = filler.pattern()
    {
        let line = format!(".op_with({set:?}, |{VARIABLE}, {pattern}| **{VARIABLE} = {value})");
        entries.push(Entry::line(set, vec![line]));
    }
    entries
}
