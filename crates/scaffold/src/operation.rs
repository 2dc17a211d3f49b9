//! Decides how a generated test calls each method (as a plain call, a future, a guard or a new handle), and writes the alternative source
//! lines for that call.

use crate::argument::{ArgumentGenerator, is_duration_or_instant};
use crate::catalog::{CrateItemCatalog, ExportedItem};
use crate::constructor::ConstructorCandidate;
use crate::draft::{TestBuilderCall, snake_case};
use crate::guard::{self, is_named_like_guard};
use crate::instance::{InstantiatedMethod, InstantiatedType};
use crate::omission;
use crate::result::{comparable_result_expressions, future_output_type, has_comparable_contents, iterator_item_type};
use crate::signature::{DefinitionPath, FunctionSignature, RustType, SelfParameterKind};

/// Methods with these words in their names are left out. They concern memory or configuration, and differ between equivalent runs.
const CONFIGURATION_METHOD_WORDS: &[&str] = &[
    "capacity", "hasher", "hash", "shrink", "memory", "shard", "shards", "bucket", "policy", "config",
];

/// Which threads can use the receiver of a method in the generated test, and where they get it.
#[derive(Clone, Copy, PartialEq)]
pub enum ReceiverOwnership {
    /// All threads share the receiver.
    Shared,
    /// One thread owns the receiver, which comes from the constructor, such as one end of a channel.
    End,
    /// One thread owns the receiver, which a method such as `subscribe` has returned.
    Derived,
    /// One thread holds the receiver, which borrows from another receiver, as a lock guard does.
    Guard,
}

pub struct OperationGenerator<'a> {
    pub catalog: &'a CrateItemCatalog<'a>,
    pub exports: &'a [ExportedItem],
    /// The constructors that the test uses. They get lines or comments of their own, so they are skipped when methods are turned into
    /// operations.
    pub constructors: Vec<&'a ConstructorCandidate>,
}

/// The source text of one method call, which becomes the body of an operation's closure in the generated test.
struct GeneratedMethodCall<'a> {
    function: &'a FunctionSignature,
    /// The name of the call's operation in the generated test.
    label: String,
    /// Whether the call passes a closure or a future that could fail.
    has_fallible_callback: bool,
    receiver: &'a str,
    expression: String,
    /// The closure's second parameter, which binds the generated arguments of the call. `None` if it needs none.
    pattern: Option<String>,
}

impl GeneratedMethodCall<'_> {
    /// The source text of the operation up to its closure's body, such as `.op("pop", |queue| `. `kind` is the builder method.
    fn builder_call_prefix(&self, kind: &str, label: &str) -> String {
        let receiver = self.receiver;
        match &self.pattern {
            None => format!(".{kind}({label:?}, |{receiver}| "),
            Some(pattern) => format!(".{kind}_with({label:?}, |{receiver}, {pattern}| "),
        }
    }

    fn builder_call_with_bodies(&self, kind: &str, bodies: impl IntoIterator<Item = String>) -> TestBuilderCall {
        let name = &self.label;
        let lines = bodies
            .into_iter()
            .map(|body| format!("{}{body})", self.builder_call_prefix(kind, name)));
        TestBuilderCall::from_candidate_lines(name, lines.collect())
    }

    fn consumes_receiver(&self) -> bool {
        self.function.self_parameter_kind() == Some(SelfParameterKind::Owned)
    }
}

/// The object whose methods are being turned into operations of the generated test.
struct MethodReceiverInfo<'a> {
    name: &'a str,
    role: ReceiverOwnership,
    instance: &'a InstantiatedType,
    methods: &'a [InstantiatedMethod],
}

/// A variable name for a value of this type: the last word of the type's name, such as `queue` for `ArrayQueue`, or else `object`.
pub fn variable_name_for_type(of_type: &RustType) -> String {
    let name = snake_case(of_type.unqualified_name());
    match name.rsplit('_').next() {
        Some(word) if word.len() > 3 && !RESERVED_VARIABLE_NAMES.contains(&word) => word.into(),
        Some(word @ ("map" | "set" | "vec" | "bag" | "tx" | "rx")) => word.into(),
        _ => "object".into(),
    }
}

/// Words that cannot be variable names: Rust's keywords of more than three letters, and names that the test uses for other things.
const RESERVED_VARIABLE_NAMES: &[&str] = &[
    "abstract", "async", "await", "become", "break", "const", "continue", "crate", "else", "enum", "extern", "false",
    "final", "impl", "loop", "macro", "match", "move", "override", "priv", "return", "self", "static", "struct",
    "super", "trait", "true", "type", "typeof", "unsafe", "unsized", "virtual", "where", "while", "yield", "sorted",
    "current",
];

impl OperationGenerator<'_> {
    /// A builder call whose closure lists `operations_for_type`, the operations on `of_type`. `opening` is the text of that call without its last
    /// argument, the closure.
    pub fn nest_operations_of_type(
        &self,
        label: &str,
        opening: String,
        name: &str,
        of_type: &RustType,
        entries: Vec<TestBuilderCall>,
    ) -> TestBuilderCall {
        let key =
            InstantiatedType::resolve_named_type(self.catalog, of_type).and_then(|instance| instance.definition_path());
        TestBuilderCall::with_nested_operations(label, opening, name, key, entries)
    }

    /// For each public method of a type, the builder call that makes it an operation of the test, or a comment that says why it is left
    /// out.
    pub fn operations_for_type(&self, name: &str, of_type: &RustType, role: ReceiverOwnership) -> Vec<TestBuilderCall> {
        self.operations_excluding_methods(name, of_type, role, &[])
    }

    /// Like `operations_for_type`, but leaves out the methods named in `observers`, since another handle's methods already report the same state.
    fn operations_excluding_methods(
        &self,
        name: &str,
        of_type: &RustType,
        role: ReceiverOwnership,
        observers: &[&str],
    ) -> Vec<TestBuilderCall> {
        let Some(instance) = InstantiatedType::resolve_named_type(self.catalog, of_type) else {
            return Vec::new();
        };
        let (methods, mut entries) = (instance.callable_methods(self.catalog), Vec::new());
        let is_handle = matches!(role, ReceiverOwnership::End | ReceiverOwnership::Derived);
        if is_handle && instance.implements_trait("Clone") {
            entries.push(TestBuilderCall::from_candidate_lines(
                "clone",
                vec![".cloneable()".into()],
            ));
        } else if role == ReceiverOwnership::Shared && instance.implements_trait("Clone") {
            let reason = "the threads share one object; `Test::pair` can give each a clone";
            entries.push(TestBuilderCall::omitted_with_reason("clone", reason.into()));
        }
        let owner = MethodReceiverInfo {
            name,
            role,
            instance: &instance,
            methods: &methods,
        };
        for method in &methods {
            let consuming =
                guard::guard_function_as_method(method, &instance).filter(|_| role == ReceiverOwnership::Guard);
            let method = consuming.as_ref().unwrap_or(method);
            let function = &method.function;
            if self.is_listed_constructor(&instance, function) {
                continue;
            }
            let listed = match observers.contains(&&*function.name) {
                true => Err("the original handle has it too".into()),
                false => self.operations_for_method(&owner, method),
            };
            let output = self
                .awaited_output_type(function)
                .unwrap_or_else(|| function.output.clone());
            match listed {
                Ok(listed) => entries.extend(listed.into_iter().map(|entry| {
                    entry.with_returned_objects(omission::returned_types_with_methods(
                        self.catalog,
                        [&function.output, &output],
                    ))
                })),
                Err(reason) => entries.push(TestBuilderCall::omitted_with_reason(&function.name, reason)),
            }
        }
        if is_handle && (instance.implements_trait("Future") || instance.implements_trait("IntoFuture")) {
            let line = format!(".consume_future(\"await\", |{name}| async move {{ {name}.await }})");
            let direct = instance
                .implements_trait("Future")
                .then(|| format!(".consume_future(\"await\", |{name}| {name})"));
            let future = instance.associated_type("IntoFuture", "IntoFuture");
            let entry = TestBuilderCall::from_candidate_lines("await", direct.into_iter().chain([line]).collect());
            entries.push(entry.with_returned_objects(omission::returned_types_with_methods(self.catalog, &future)));
        }
        entries.extend(omission::uncallable_method_comments(self.catalog, &instance));
        entries
    }

    fn is_listed_constructor(&self, instance: &InstantiatedType, function: &FunctionSignature) -> bool {
        let owner = instance.definition_path();
        let is_same =
            |constructor: &&ConstructorCandidate| constructor.name == function.name && constructor.owner == owner;
        self.constructors.iter().any(is_same)
    }

    fn generate_method_call<'a>(
        &self,
        owner: &MethodReceiverInfo<'a>,
        method: &'a InstantiatedMethod,
        fails: bool,
    ) -> Result<GeneratedMethodCall<'a>, String> {
        let (function, receiver) = (&method.function, owner.name);
        let mut filler = ArgumentGenerator::with_variable_arguments(self.catalog, receiver, owner.methods);
        filler.callbacks_fail = fails;
        let (name, arguments) = (&function.name, filler.generate_method_arguments(function)?);
        let expression = match &method.of_trait {
            None => format!("{receiver}.{name}({arguments})"),
            Some(key) => {
                let path = self.public_path(key).ok_or("its trait or type is not exported")?;
                let separator = if arguments.is_empty() { "" } else { ", " };
                format!("{path}::{name}({receiver}{separator}{arguments})")
            }
        };
        Ok(GeneratedMethodCall {
            function,
            label: if fails { format!("{name}-fails") } else { name.clone() },
            has_fallible_callback: filler.has_fallible_callback,
            receiver,
            expression,
            pattern: filler.closure_parameter_text(),
        })
    }

    /// The public path of a trait or a type, or of an alias with the same name.
    fn public_path(&self, key: &DefinitionPath) -> Option<String> {
        let mut namesakes = self.exports.iter().filter(|export| export.key.last() == key.last());
        let is_alias = |export: &&ExportedItem| {
            let named =
                InstantiatedType::resolve_named_type(self.catalog, &RustType::Named(export.key.clone(), Vec::new()));
            named.is_some_and(|named| named.definition_path().as_ref() == Some(key))
        };
        let export = namesakes.clone().find(|export| export.key == *key);
        Some(export.or_else(|| namesakes.find(is_alias))?.path.join("::"))
    }

    /// The builder calls that make a method an operation of the test, or the reason why the method is left out.
    fn operations_for_method(
        &self,
        owner: &MethodReceiverInfo,
        method: &InstantiatedMethod,
    ) -> Result<Vec<TestBuilderCall>, String> {
        let function = &method.function;
        if let Some(reason) = self.reason_to_omit_method(owner, function) {
            return Err(reason.into());
        }
        let call = self.generate_method_call(owner, method, false)?;
        let mut entries = self.operations_for_call(owner, &call)?;
        if call.has_fallible_callback {
            entries.extend(self.operations_for_call(owner, &self.generate_method_call(owner, method, true)?)?);
        }
        Ok(entries)
    }

    fn operations_for_call(
        &self,
        owner: &MethodReceiverInfo,
        call: &GeneratedMethodCall,
    ) -> Result<Vec<TestBuilderCall>, String> {
        let function = call.function;
        if let Some(output) = self.awaited_output_type(function) {
            return Ok(vec![self.async_operation(owner, call, &output)?]);
        }
        let kind = if call.consumes_receiver() { "consume" } else { "op" };
        let plain = call.builder_call_with_bodies(
            kind,
            comparable_result_expressions(self.catalog, &call.expression, &function.output),
        );
        // Rustdoc does not describe the traits of a type that its crate does not export, so only the compiler knows whether that is a future.
        if self.is_opaque_to_rustdoc(&function.output)
            && !is_named_like_guard(&function.output)
            && let Ok(future) = self.async_operation(owner, call, &RustType::Other)
        {
            return Ok(vec![future.with_fallback(plain)]);
        }
        if call.consumes_receiver() {
            return Ok(vec![plain]);
        }
        if owner.role != ReceiverOwnership::Guard
            && guard::can_be_held_as_guard(
                self.catalog,
                guard::acquisition_for_return_type(&function.output).guard_type,
            )
        {
            return Ok(self.operations_keeping_guard(call, plain));
        }
        if call.pattern.is_none() && self.returns_independent_handle(owner, function) {
            return Ok(vec![self.operation_creating_handle(owner, call)]);
        }
        match plain.discards_call_result() && function.output != RustType::UNIT && takes_only_shared_self(function) {
            true => Err("its result cannot be compared".into()),
            false => Ok(vec![plain]),
        }
    }

    fn async_operation(
        &self,
        owner: &MethodReceiverInfo,
        call: &GeneratedMethodCall,
        output: &RustType,
    ) -> Result<TestBuilderCall, &'static str> {
        if owner.role == ReceiverOwnership::Guard {
            return Err("an operation of a guard cannot be a future");
        }
        if call.consumes_receiver() && call.pattern.is_some() {
            return Err("`consume_future` takes no argument");
        }
        if call
            .function
            .inputs_without_self()
            .iter()
            .any(|(name, input)| is_duration_or_instant(name, input))
        {
            return Err("the timer of its future may need a runtime");
        }
        let awaited = format!("{}.await", call.expression);
        let bodies = comparable_result_expressions(self.catalog, &awaited, output);
        let direct = (bodies[0] == awaited).then(|| call.expression.clone());
        let bodies = bodies.iter().map(|body| format!("async move {{ {body} }}"));
        let kind = if call.consumes_receiver() {
            "consume_future"
        } else {
            "future"
        };
        let plain = call.builder_call_with_bodies(kind, direct.into_iter().chain(bodies));
        let guard::GuardAcquisitionSyntax {
            kind,
            suffix,
            guard_type: held,
        } = guard::acquisition_for_return_type(output);
        if call.consumes_receiver() || !is_named_like_guard(held) {
            return Ok(plain);
        }
        let optional = if kind == "guard" {
            format!("Some({awaited})")
        } else {
            awaited + suffix
        };
        let opening = format!(
            "{}async move {{ {optional} }}, ",
            call.builder_call_prefix("future_guard", &call.label)
        );
        Ok(self
            .nest_guard_operations(&call.label, opening, held)
            .with_fallback(plain))
    }

    fn nest_guard_operations(&self, label: &str, opening: String, held: &RustType) -> TestBuilderCall {
        let mut entries = guard::deref_target_operations(self.catalog, held);
        entries.extend(self.operations_for_type(guard::GUARD_VARIABLE_NAME, held, ReceiverOwnership::Guard));
        self.nest_operations_of_type(label, opening, guard::GUARD_VARIABLE_NAME, held, entries)
    }

    /// The operation that keeps the result of `call` as a guard for further calls. `plain` is the operation that drops the result at once.
    fn operations_keeping_guard(&self, call: &GeneratedMethodCall, plain: TestBuilderCall) -> Vec<TestBuilderCall> {
        let guard::GuardAcquisitionSyntax {
            kind,
            suffix,
            guard_type: held,
        } = guard::acquisition_for_return_type(&call.function.output);
        let group = |label: &str| {
            let opening = format!("{}{}{suffix}, ", call.builder_call_prefix(kind, label), call.expression);
            self.nest_guard_operations(label, opening, held)
        };
        if !is_named_like_guard(held) && has_comparable_contents(self.catalog, held) {
            // The result of acquiring a guard has no value in it, so a lookup is listed in both ways.
            return vec![plain, group(&format!("{}-held", call.label))];
        }
        vec![group(&call.label).with_fallback(plain)]
    }

    fn operation_creating_handle(&self, owner: &MethodReceiverInfo, call: &GeneratedMethodCall) -> TestBuilderCall {
        let (receiver, FunctionSignature { name, output, .. }) = (owner.name, call.function);
        // The names of handles are global, and both ends of a pair may have this method.
        let label = match owner.role {
            ReceiverOwnership::Shared => name.clone(),
            _ => format!("{receiver}_{name}"),
        };
        // A clone of another type, as from `clone_async`, reports the same state as the original.
        let functions = owner.methods.iter().map(|method| &method.function);
        let observers = functions.filter(|function| name.starts_with("clone_") && only_reports_flag_or_count(function));
        let observers: Vec<_> = observers.map(|function| &*function.name).collect();
        let handle = variable_name_for_type(output);
        let entries = self.operations_excluding_methods(&handle, output, ReceiverOwnership::Derived, &observers);
        let opening = format!(".handle({label:?}, |{receiver}| {}, ", call.expression);
        self.nest_operations_of_type(name, opening, &handle, output, entries)
    }

    /// The type that awaiting a call of `function` yields, if it returns a future.
    fn awaited_output_type(&self, function: &FunctionSignature) -> Option<RustType> {
        match function.is_async {
            true => Some(function.output.clone()),
            false => future_output_type(self.catalog, &function.output),
        }
    }

    fn is_opaque_to_rustdoc(&self, output: &RustType) -> bool {
        let is_bare = |instance: InstantiatedType| {
            instance.inherent_and_trait_methods(self.catalog).is_empty() && !instance.implements_trait("Debug")
        };
        matches!(output, RustType::Named(..))
            && output.std_name_and_arguments().is_none()
            && InstantiatedType::resolve_named_type(self.catalog, output).is_none_or(is_bare)
    }

    fn reason_to_omit_method(&self, owner: &MethodReceiverInfo, function: &FunctionSignature) -> Option<&'static str> {
        let is_iterator = || iterator_item_type(self.catalog, &function.output).is_some();
        let takes_items = matches!(owner.role, ReceiverOwnership::End | ReceiverOwnership::Derived)
            || matches!(&*function.name, "drain" | "try_iter");
        let is_tuning = function.name_has_any_word(CONFIGURATION_METHOD_WORDS)
            || function.inputs.iter().any(|(name, _)| name.starts_with("additional"));
        let Some(receiver) = function.self_parameter_kind() else {
            return Some("it does not take `self`");
        };
        Some(match receiver {
            _ if function.name.starts_with('_') => "its name marks it as internal",
            _ if function.is_deprecated => "it is deprecated",
            _ if function.is_unsafe => "it is unsafe",
            SelfParameterKind::Wrapped => "it takes `self` in a `Pin`, `Box` or `Arc`",
            SelfParameterKind::Exclusive | SelfParameterKind::Owned if owner.role == ReceiverOwnership::Shared => {
                "it needs exclusive access"
            }
            _ if function.output == RustType::Pointer => "it returns an address",
            _ if is_non_blocking_map_method(owner, function) => "it may fail under contention, which needs `may_fail`",
            SelfParameterKind::Owned
                if self.awaited_output_type(function).is_some() && has_borrowing_variant(owner, function) =>
            {
                "its future also drops the handle, which is a second step"
            }
            _ if owner.role != ReceiverOwnership::Guard && self.returns_unholdable_guard(function) => {
                "its guard cannot be kept, and the release is a second step"
            }
            _ if is_tuning => "it concerns memory or configuration",
            _ if takes_items && is_iterator() => "its iterator takes items in several steps",
            _ => return None,
        })
    }

    /// Whether the method consumes its receiver and returns a guard, or returns an iterator of permits. A generated test cannot keep either
    /// result for further calls.
    fn returns_unholdable_guard(&self, function: &FunctionSignature) -> bool {
        let output = self
            .awaited_output_type(function)
            .unwrap_or_else(|| function.output.clone());
        let held = guard::acquisition_for_return_type(&output).guard_type;
        is_named_like_guard(held) && function.self_parameter_kind() == Some(SelfParameterKind::Owned)
            || iterator_item_type(self.catalog, held).is_some_and(|item| item.unqualified_name().ends_with("Permit"))
    }

    /// Whether the method makes an independent object with methods of its own, as `subscribe` does.
    fn returns_independent_handle(&self, owner: &MethodReceiverInfo, function: &FunctionSignature) -> bool {
        matches!(owner.role, ReceiverOwnership::Shared | ReceiverOwnership::End)
            && function.self_parameter_kind() == Some(SelfParameterKind::Shared)
            && function.output.unqualified_name() != owner.instance.resolved_type.unqualified_name()
            && InstantiatedType::resolve_named_type(self.catalog, &function.output).is_some_and(|made| {
                let definition = made.type_definition();
                let has_methods = made
                    .inherent_and_trait_methods(self.catalog)
                    .iter()
                    .any(|each| each.function.self_parameter_kind().is_some());
                let is_data = definition.is_enum
                    || made.implements_trait("Copy")
                    || iterator_item_type(self.catalog, &function.output).is_some();
                has_methods && made.implements_trait("Send") && !is_data && !definition.has_lifetime
            })
    }
}

/// Whether this is the variant of a map's method that does not wait for a lock, as `try_get` is of `get`.
fn is_non_blocking_map_method(owner: &MethodReceiverInfo, function: &FunctionSignature) -> bool {
    let (Some(stem), RustType::Named(_, wrapped)) = (function.name.strip_prefix("try_"), &function.output) else {
        return false;
    };
    let mut others = owner.methods.iter().map(|method| &method.function);
    let waiting = others.find(|other| other.name.trim_end_matches("_sync") == stem);
    function
        .inputs_without_self()
        .first()
        .is_some_and(|(name, _)| name == "key")
        && waiting.is_some_and(|waiting| {
            wrapped.first() == Some(&waiting.output) || function.output.unqualified_name().starts_with("Try")
        })
}

/// Whether a consuming method has a variant that takes a reference, as `into_recv_async` has `recv_async`.
fn has_borrowing_variant(owner: &MethodReceiverInfo, function: &FunctionSignature) -> bool {
    let stem = function.name.strip_prefix("into_");
    owner.methods.iter().any(|other| stem == Some(&other.function.name))
}

/// Whether a method only reports a flag or a number.
fn only_reports_flag_or_count(function: &FunctionSignature) -> bool {
    takes_only_shared_self(function) && function.name_has_any_word(&["is", "len", "count"])
}

/// Whether the method takes only `&self`, and so probably has no side effect.
fn takes_only_shared_self(function: &FunctionSignature) -> bool {
    function.self_parameter_kind() == Some(SelfParameterKind::Shared) && function.inputs_without_self().is_empty()
}
