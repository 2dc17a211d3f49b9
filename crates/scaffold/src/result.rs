//! Turns the result of a call into a value whose `Debug` text is the same in equivalent runs.
//!
//! The `Debug` text of an unknown struct may have addresses or internal state, so only enums and errors are printed as they are.

use crate::catalog::Catalog;
use crate::instance::Instance;
use crate::signature::Type;

/// The maximum depth to which a result type is examined. Types can contain themselves through `Deref` and `Iterator`.
const MAX_DEPTH: usize = 5;

/// An owned iterator with more methods of its own than this is treated as a handle, such as a receiver, and not as an iterator.
const MAX_ITERATOR_METHODS: usize = 5;

/// How the result of a call is turned into a value that can be compared between runs.
enum View {
    /// The value is compared unchanged.
    Plain,
    /// The value is converted by this expression, in which `$` stands for the value.
    Through(String),
    /// The contents of the value cannot be compared, only whether it is present, as in `Some` or `Ok`.
    Opaque,
}

fn bound_output(bounded: &Type, names: &[&str]) -> Option<Type> {
    let Type::Bounded(bounds) = bounded else { return None };
    let bound = bounds.iter().find(|bound| names.contains(&&*bound.name))?;
    Some(bound.output.clone().unwrap_or(Type::Other))
}

/// The type that awaiting `output` yields, if `output` is a future.
pub fn future_output(catalog: &Catalog, output: &Type) -> Option<Type> {
    if let Some(("Pin" | "Box", [inner])) = output.standard() {
        return future_output(catalog, inner);
    }
    bound_output(output, &["Future"]).or_else(|| Instance::of(catalog, output)?.associated("Future", "Output"))
}

/// The items of this type, if it is an iterator. A handle that also implements `Iterator`, as a receiver may, does not count.
pub fn iterator_item(catalog: &Catalog, output: &Type) -> Option<Type> {
    bound_output(output, &["Iterator", "ExactSizeIterator", "DoubleEndedIterator"]).or_else(|| {
        let instance = Instance::of(catalog, output)?;
        let item = instance.associated("Iterator", "Item")?;
        let is_handle = !instance.definition().has_lifetime && instance.methods(catalog).len() > MAX_ITERATOR_METHODS;
        (!is_handle).then_some(item)
    })
}

fn view(catalog: &Catalog, output: &Type, depth: usize) -> View {
    if depth > MAX_DEPTH {
        return View::Opaque;
    }
    let inner = |inner: &Type| view(catalog, inner, depth + 1);
    let all_plain = |types: &[Type]| types.iter().all(|each| matches!(inner(each), View::Plain));
    let plain_if = |is_plain| if is_plain { View::Plain } else { View::Opaque };
    let mapped = |body: &str| format!("$.map(|item| {})", body.replace('$', "item"));
    if let Some(item) = iterator_item(catalog, output) {
        return View::Through(match inner(&item) {
            View::Plain => "sorted($)".into(),
            View::Through(body) => format!("sorted({})", mapped(&body)),
            View::Opaque => "$.count()".into(),
        });
    }
    match (output, output.standard()) {
        (_, Some(("Option", [value]))) => match inner(value) {
            View::Plain => View::Plain,
            View::Through(body) => View::Through(mapped(&body)),
            View::Opaque => View::Through("$.is_some()".into()),
        },
        (_, Some(("Result", [value, error]))) => match (inner(value), matches!(inner(error), View::Plain)) {
            (View::Plain, true) => View::Plain,
            (View::Plain, false) => View::Through("$.ok()".into()),
            (View::Through(body), true) => View::Through(mapped(&body)),
            (View::Through(body), false) => View::Through(mapped(&body) + ".ok()"),
            (View::Opaque, _) => View::Through("$.is_ok()".into()),
        },
        (_, Some(("HashMap" | "HashSet", parts))) if all_plain(&parts[..parts.len().min(2)]) => {
            View::Through("sorted($.iter())".into())
        }
        (_, Some(("NonNull" | "AtomicPtr" | "Instant" | "SystemTime" | "ThreadId" | "Thread" | "Waker", _))) => {
            View::Opaque
        }
        (_, Some((_, parts))) => plain_if(all_plain(parts)),
        (Type::Tuple(parts), _) => plain_if(all_plain(parts)),
        (Type::Slice(element), _) => plain_if(matches!(inner(element), View::Plain)),
        (Type::Reference { target, .. }, _) => plain_if(matches!(inner(target), View::Plain)),
        (Type::Payload | Type::Primitive(_) | Type::Generic(_) | Type::Other, _) => View::Plain,
        (Type::Named(..), _) => Instance::of(catalog, output).map_or(View::Opaque, |instance| {
            if instance.definition().alias_of.is_some() {
                return inner(&instance.full);
            }
            let methods = instance.methods(catalog);
            let part = |name| {
                let mut functions = methods.iter().map(|method| &method.function);
                match &functions
                    .find(|each| each.name == name && each.inputs.len() == 1)?
                    .output
                {
                    Type::Reference { target, .. } if matches!(inner(target), View::Plain) => Some(match **target {
                        Type::Primitive(_) => format!("*$.{name}()"),
                        _ => format!("$.{name}().clone()"),
                    }),
                    _ => None,
                }
            };
            if let (Some(key), Some(value)) = (part("key"), part("value")) {
                return View::Through(format!("({key}, {value})"));
            }
            let (definition, name) = (instance.definition(), output.name());
            match instance.associated("Deref", "Target") {
                Some(Type::Primitive(name)) if name != "str" => View::Through("*$".into()),
                Some(target) if matches!(inner(&target), View::Plain) => View::Through("(*$).clone()".into()),
                _ => plain_if(
                    instance.implements("Debug")
                        && (name.ends_with("Error") || (definition.is_enum && !definition.has_lifetime)),
                ),
            }
        }),
        _ => View::Opaque,
    }
}

/// Whether the `Debug` text of this type is comparable as it is.
pub fn is_plain(catalog: &Catalog, output: &Type) -> bool {
    matches!(view(catalog, output, 0), View::Plain)
}

/// Whether the contents of a value of this type can be compared between runs, and not only whether the value is present.
pub fn shows_value(catalog: &Catalog, output: &Type) -> bool {
    !matches!(view(catalog, output, 0), View::Opaque)
}

/// Expressions that evaluate `call` and give a comparable result, the most informative first.
pub fn comparable(catalog: &Catalog, call: &str, output: &Type) -> Vec<String> {
    let shown = match view(catalog, output, 0) {
        View::Plain => Some(call.to_owned()),
        View::Through(body) if body.matches('$').count() == 1 => Some(body.replace('$', call)),
        View::Through(body) => Some(format!("{{ let item = {call}; {} }}", body.replace('$', "item"))),
        View::Opaque => None,
    };
    // A result that borrows from an argument has to be printed before the argument is dropped.
    let printed = shown.as_ref().map(|shown| format!("format!(\"{{:?}}\", {shown})"));
    let presence = match output.name() {
        "Option" => Some(format!("{call}.is_some()")),
        "Result" => Some(format!("{call}.is_ok()")),
        _ => None,
    };
    [shown, printed, presence, Some(format!("_ = {call}"))]
        .into_iter()
        .flatten()
        .collect()
}
