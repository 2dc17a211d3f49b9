//! Turns the result of a call into a value whose `Debug` text is the same in equivalent runs.
//!
//! The `Debug` text of an unknown struct may have addresses or internal state, so only enums and errors are printed as they are.

use crate::catalog::CrateItemCatalog;
use crate::instance::InstantiatedType;
use crate::signature::RustType;

/// The maximum depth to which a result type is examined. Types can contain themselves through `Deref` and `Iterator`.
const MAX_TYPE_NESTING_DEPTH: usize = 5;

/// An owned iterator with more methods of its own than this is treated as a handle, such as a receiver, and not as an iterator.
const MAX_ITERATOR_METHODS: usize = 5;

/// How the result of a call is turned into a value that can be compared between runs.
enum ResultConversion {
    /// The value is compared unchanged.
    Plain,
    /// The value is converted by this expression, in which `$` stands for the value.
    Through(String),
    /// The contents of the value cannot be compared, only whether it is present, as in `Some` or `Ok`.
    Opaque,
}

fn output_type_of_bound(bounded: &RustType, names: &[&str]) -> Option<RustType> {
    let RustType::Bounded(bounds) = bounded else {
        return None;
    };
    let bound = bounds.iter().find(|bound| names.contains(&&*bound.name))?;
    Some(bound.output.clone().unwrap_or(RustType::Other))
}

/// The type that awaiting `output` yields, if `output` is a future.
pub fn future_output_type(catalog: &CrateItemCatalog, output: &RustType) -> Option<RustType> {
    if let Some(("Pin" | "Box", [inner])) = output.std_name_and_arguments() {
        return future_output_type(catalog, inner);
    }
    output_type_of_bound(output, &["Future"])
        .or_else(|| InstantiatedType::resolve_named_type(catalog, output)?.associated_type("Future", "Output"))
}

/// The item type of `output`, if it is an iterator. A handle that also implements `Iterator`, as a channel's receiver may, does not count.
pub fn iterator_item_type(catalog: &CrateItemCatalog, output: &RustType) -> Option<RustType> {
    output_type_of_bound(output, &["Iterator", "ExactSizeIterator", "DoubleEndedIterator"]).or_else(|| {
        let instance = InstantiatedType::resolve_named_type(catalog, output)?;
        let item = instance.associated_type("Iterator", "Item")?;
        let is_handle = !instance.type_definition().has_lifetime
            && instance.inherent_and_trait_methods(catalog).len() > MAX_ITERATOR_METHODS;
        (!is_handle).then_some(item)
    })
}

fn conversion_for_comparing(catalog: &CrateItemCatalog, output: &RustType, depth: usize) -> ResultConversion {
    if depth > MAX_TYPE_NESTING_DEPTH {
        return ResultConversion::Opaque;
    }
    let inner = |inner: &RustType| conversion_for_comparing(catalog, inner, depth + 1);
    let all_plain = |types: &[RustType]| types.iter().all(|each| matches!(inner(each), ResultConversion::Plain));
    let plain_if = |is_plain| {
        if is_plain {
            ResultConversion::Plain
        } else {
            ResultConversion::Opaque
        }
    };
    let mapped = |body: &str| format!("$.map(|item| {})", body.replace('$', "item"));
    if let Some(item) = iterator_item_type(catalog, output) {
        return ResultConversion::Through(match inner(&item) {
            ResultConversion::Plain => "sorted($)".into(),
            ResultConversion::Through(body) => format!("sorted({})", mapped(&body)),
            ResultConversion::Opaque => "$.count()".into(),
        });
    }
    match (output, output.std_name_and_arguments()) {
        (_, Some(("Option", [value]))) => match inner(value) {
            ResultConversion::Plain => ResultConversion::Plain,
            ResultConversion::Through(body) => ResultConversion::Through(mapped(&body)),
            ResultConversion::Opaque => ResultConversion::Through("$.is_some()".into()),
        },
        (_, Some(("Result", [value, error]))) => {
            match (inner(value), matches!(inner(error), ResultConversion::Plain)) {
                (ResultConversion::Plain, true) => ResultConversion::Plain,
                (ResultConversion::Plain, false) => ResultConversion::Through("$.ok()".into()),
                (ResultConversion::Through(body), true) => ResultConversion::Through(mapped(&body)),
                (ResultConversion::Through(body), false) => ResultConversion::Through(mapped(&body) + ".ok()"),
                (ResultConversion::Opaque, _) => ResultConversion::Through("$.is_ok()".into()),
            }
        }
        (_, Some(("HashMap" | "HashSet", parts))) if all_plain(&parts[..parts.len().min(2)]) => {
            ResultConversion::Through("sorted($.iter())".into())
        }
        (_, Some(("NonNull" | "AtomicPtr" | "Instant" | "SystemTime" | "ThreadId" | "Thread" | "Waker", _))) => {
            ResultConversion::Opaque
        }
        (_, Some((_, parts))) => plain_if(all_plain(parts)),
        (RustType::Tuple(parts), _) => plain_if(all_plain(parts)),
        (RustType::Slice(element), _) => plain_if(matches!(inner(element), ResultConversion::Plain)),
        (RustType::Reference { target, .. }, _) => plain_if(matches!(inner(target), ResultConversion::Plain)),
        (RustType::Payload | RustType::Primitive(_) | RustType::Generic(_) | RustType::Other, _) => {
            ResultConversion::Plain
        }
        (RustType::Named(..), _) => {
            InstantiatedType::resolve_named_type(catalog, output).map_or(ResultConversion::Opaque, |instance| {
                if instance.type_definition().alias_of.is_some() {
                    return inner(&instance.resolved_type);
                }
                let methods = instance.inherent_and_trait_methods(catalog);
                let part = |name| {
                    let mut functions = methods.iter().map(|method| &method.function);
                    match &functions
                        .find(|each| each.name == name && each.inputs.len() == 1)?
                        .output
                    {
                        RustType::Reference { target, .. } if matches!(inner(target), ResultConversion::Plain) => {
                            Some(match **target {
                                RustType::Primitive(_) => format!("*$.{name}()"),
                                _ => format!("$.{name}().clone()"),
                            })
                        }
                        _ => None,
                    }
                };
                if let (Some(key), Some(value)) = (part("key"), part("value")) {
                    return ResultConversion::Through(format!("({key}, {value})"));
                }
                let (definition, name) = (instance.type_definition(), output.unqualified_name());
                match instance.associated_type("Deref", "Target") {
                    Some(RustType::Primitive(name)) if name != "str" => ResultConversion::Through("*$".into()),
                    Some(target) if matches!(inner(&target), ResultConversion::Plain) => {
                        ResultConversion::Through("(*$).clone()".into())
                    }
                    _ => plain_if(
                        instance.implements_trait("Debug")
                            && (name.ends_with("Error") || (definition.is_enum && !definition.has_lifetime)),
                    ),
                }
            })
        }
        _ => ResultConversion::Opaque,
    }
}

/// Whether the `Debug` text of this type is the same in equivalent runs, so that values can be compared without a conversion.
pub fn is_directly_comparable(catalog: &CrateItemCatalog, output: &RustType) -> bool {
    matches!(conversion_for_comparing(catalog, output, 0), ResultConversion::Plain)
}

/// Whether the contents of a value of this type can be compared between runs, and not only whether the value is present.
pub fn has_comparable_contents(catalog: &CrateItemCatalog, output: &RustType) -> bool {
    !matches!(conversion_for_comparing(catalog, output, 0), ResultConversion::Opaque)
}

/// Alternative expressions that evaluate `call` and give a result that can be compared between runs, the most informative first.
pub fn comparable_result_expressions(catalog: &CrateItemCatalog, call: &str, output: &RustType) -> Vec<String> {
    let shown = match conversion_for_comparing(catalog, output, 0) {
        ResultConversion::Plain => Some(call.to_owned()),
        ResultConversion::Through(body) if body.matches('$').count() == 1 => Some(body.replace('$', call)),
        ResultConversion::Through(body) => Some(format!("{{ let item = {call}; {} }}", body.replace('$', "item"))),
        ResultConversion::Opaque => None,
    };
    // A result that borrows from an argument has to be printed before the argument is dropped.
    let printed = shown.as_ref().map(|shown| format!("format!(\"{{:?}}\", {shown})"));
    let presence = match output.unqualified_name() {
        "Option" => Some(format!("{call}.is_some()")),
        "Result" => Some(format!("{call}.is_ok()")),
        _ => None,
    };
    [shown, printed, presence, Some(format!("_ = {call}"))]
        .into_iter()
        .flatten()
        .collect()
}
