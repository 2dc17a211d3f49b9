//! Decides what kind of operation each method is, and writes its candidate lines.

use crate::argument::{Filler, is_time};
use crate::catalog::{Catalog, Export};
use crate::constructor::Constructor;
use crate::draft::{Entry, snake_case};
use crate::guard::{self, is_guard};
use crate::instance::{Instance, Method};
use crate::omission;
use crate::result::{comparable, future_output, iterator_item, shows_value};
use crate::signature::{Function, Key, Receiver, Type};

/// Methods with these words in their names are left out. They concern memory or configuration, and differ between equivalent runs.
const TUNING: &[&str] = &[
    "capacity", "hasher", "hash", "shrink", "memory", "shard", "shards", "bucket", "policy", "config",
];

/// Which threads can use the receiver of a method in the generated test, and where they get it.
#[derive(Clone, Copy, PartialEq)]
pub enum Role {
    /// All threads share the receiver.
    Shared,
    /// One thread owns the receiver, which comes from the constructor, such as one end of a channel.
    End,
    /// One thread owns the receiver, which a method such as `subscribe` has returned.
    Derived,
    /// One thread holds the receiver, which borrows from another receiver, as a lock guard does.
    Guard,
}

pub struct Writer<'a> {
    pub catalog: &'a Catalog<'a>,
    pub exports: &'a [Export],
    /// The constructors of the test. They get lines or comments of their own, so they are skipped when methods are listed.
    pub constructors: Vec<&'a Constructor>,
}

/// A call of a method, in the closure of an operation.
struct Call<'a> {
    function: &'a Function,
    /// The name of the call's operation in the generated test.
    label: String,
    /// Whether the call passes a closure or a future that could fail.
    is_fallible: bool,
    receiver: &'a str,
    expression: String,
    /// The closure's second parameter, which binds the generated arguments of the call. `None` if it needs none.
    pattern: Option<String>,
}

impl Call<'_> {
    /// The source text of the operation up to its closure's body, such as `.op("pop", |queue| `. `kind` is the builder method.
    fn opening(&self, kind: &str, label: &str) -> String {
        let receiver = self.receiver;
        match &self.pattern {
            None => format!(".{kind}({label:?}, |{receiver}| "),
            Some(pattern) => format!(".{kind}_with({label:?}, |{receiver}, {pattern}| "),
        }
    }

    fn lines(&self, kind: &str, bodies: impl IntoIterator<Item = String>) -> Entry {
        let name = &self.label;
        let lines = bodies
            .into_iter()
            .map(|body| format!("{}{body})", self.opening(kind, name)));
        Entry::line(name, lines.collect())
    }

    fn consumes(&self) -> bool {
        self.function.receiver() == Some(Receiver::Owned)
    }
}

/// The receiver whose methods are being listed.
struct Owner<'a> {
    name: &'a str,
    role: Role,
    instance: &'a Instance,
    methods: &'a [Method],
}

/// A variable name for a value of this type: the last word of the type's name, such as `queue` for `ArrayQueue`, or else `object`.
pub fn variable(of_type: &Type) -> String {
    let name = snake_case(of_type.name());
    match name.rsplit('_').next() {
        Some(word) if word.len() > 3 && !KEYWORDS.contains(&word) => word.into(),
        Some(word @ ("map" | "set" | "vec" | "bag" | "tx" | "rx")) => word.into(),
        _ => "object".into(),
    }
}

/// Words that cannot be variable names: Rust's keywords of more than three letters, and names that the test uses for other things.
const KEYWORDS: &[&str] = &[
    "abstract", "async", "await", "become", "break", "const", "continue", "crate", "else", "enum", "extern", "false",
    "final", "impl", "loop", "macro", "match", "move", "override", "priv", "return", "self", "static", "struct",
    "super", "trait", "true", "type", "typeof", "unsafe", "unsized", "virtual", "where", "while", "yield", "sorted",
    "current",
];

impl Writer<'_> {
    /// The group that lists the methods of `of_type`. `opening` is the text of the builder call without its last argument, the closure.
    pub fn group(&self, label: &str, opening: String, name: &str, of_type: &Type, entries: Vec<Entry>) -> Entry {
        let key = Instance::of(self.catalog, of_type).and_then(|instance| instance.key());
        Entry::group(label, opening, name, key, entries)
    }

    /// An operation or a comment for each public method of a type.
    pub fn entries(&self, name: &str, of_type: &Type, role: Role) -> Vec<Entry> {
        self.entries_beside(name, of_type, role, &[])
    }

    /// Like `entries`, but leaves out the methods named in `observers`, since another handle's methods already report the same state.
    fn entries_beside(&self, name: &str, of_type: &Type, role: Role, observers: &[&str]) -> Vec<Entry> {
        let Some(instance) = Instance::of(self.catalog, of_type) else {
            return Vec::new();
        };
        let (methods, mut entries) = (instance.callable_methods(self.catalog), Vec::new());
        let is_handle = matches!(role, Role::End | Role::Derived);
        if is_handle && instance.implements("Clone") {
            entries.push(Entry::line("clone", vec![".cloneable()".into()]));
        } else if role == Role::Shared && instance.implements("Clone") {
            let reason = "the threads share one object; `Test::pair` can give each a clone";
            entries.push(Entry::left_out("clone", reason.into()));
        }
        let owner = Owner {
            name,
            role,
            instance: &instance,
            methods: &methods,
        };
        for method in &methods {
            let consuming = guard::as_method(method, &instance).filter(|_| role == Role::Guard);
            let method = consuming.as_ref().unwrap_or(method);
            let function = &method.function;
            if self.is_constructor(&instance, function) {
                continue;
            }
            let listed = match observers.contains(&&*function.name) {
                true => Err("the original handle has it too".into()),
                false => self.method_entries(&owner, method),
            };
            let output = self.awaited(function).unwrap_or_else(|| function.output.clone());
            match listed {
                Ok(listed) => entries.extend(
                    listed
                        .into_iter()
                        .map(|entry| entry.returning(omission::objects(self.catalog, [&function.output, &output]))),
                ),
                Err(reason) => entries.push(Entry::left_out(&function.name, reason)),
            }
        }
        if is_handle && (instance.implements("Future") || instance.implements("IntoFuture")) {
            let line = format!(".consume_future(\"await\", |{name}| async move {{ {name}.await }})");
            let direct = instance
                .implements("Future")
                .then(|| format!(".consume_future(\"await\", |{name}| {name})"));
            let future = instance.associated("IntoFuture", "IntoFuture");
            let entry = Entry::line("await", direct.into_iter().chain([line]).collect());
            entries.push(entry.returning(omission::objects(self.catalog, &future)));
        }
        entries.extend(omission::unreached(self.catalog, &instance));
        entries
    }

    fn is_constructor(&self, instance: &Instance, function: &Function) -> bool {
        let owner = instance.key();
        let is_same = |constructor: &&Constructor| constructor.name == function.name && constructor.owner == owner;
        self.constructors.iter().any(is_same)
    }

    fn call<'a>(&self, owner: &Owner<'a>, method: &'a Method, fails: bool) -> Result<Call<'a>, String> {
        let (function, receiver) = (&method.function, owner.name);
        let mut filler = Filler::variables(self.catalog, receiver, owner.methods);
        filler.fails = fails;
        let (name, arguments) = (&function.name, filler.fill_method(function)?);
        let expression = match &method.of_trait {
            None => format!("{receiver}.{name}({arguments})"),
            Some(key) => {
                let path = self.path(key).ok_or("its trait or type is not exported")?;
                let separator = if arguments.is_empty() { "" } else { ", " };
                format!("{path}::{name}({receiver}{separator}{arguments})")
            }
        };
        Ok(Call {
            function,
            label: if fails { format!("{name}-fails") } else { name.clone() },
            is_fallible: filler.is_fallible,
            receiver,
            expression,
            pattern: filler.pattern(),
        })
    }

    /// The public path of a trait or a type, or of an alias with the same name.
    fn path(&self, key: &Key) -> Option<String> {
        let mut namesakes = self.exports.iter().filter(|export| export.key.last() == key.last());
        let is_alias = |export: &&Export| {
            let named = Instance::of(self.catalog, &Type::Named(export.key.clone(), Vec::new()));
            named.is_some_and(|named| named.key().as_ref() == Some(key))
        };
        let export = namesakes.clone().find(|export| export.key == *key);
        Some(export.or_else(|| namesakes.find(is_alias))?.path.join("::"))
    }

    /// The operations for a method, or the reason why it has none.
    fn method_entries(&self, owner: &Owner, method: &Method) -> Result<Vec<Entry>, String> {
        let function = &method.function;
        if let Some(reason) = self.objection(owner, function) {
            return Err(reason.into());
        }
        let call = self.call(owner, method, false)?;
        let mut entries = self.call_entries(owner, &call)?;
        if call.is_fallible {
            entries.extend(self.call_entries(owner, &self.call(owner, method, true)?)?);
        }
        Ok(entries)
    }

    fn call_entries(&self, owner: &Owner, call: &Call) -> Result<Vec<Entry>, String> {
        let function = call.function;
        if let Some(output) = self.awaited(function) {
            return Ok(vec![self.future(owner, call, &output)?]);
        }
        let kind = if call.consumes() { "consume" } else { "op" };
        let plain = call.lines(kind, comparable(self.catalog, &call.expression, &function.output));
        // Rustdoc does not describe the traits of a type that its crate does not export, so only the compiler knows whether that is a future.
        if self.is_undescribed(&function.output)
            && !is_guard(&function.output)
            && let Ok(future) = self.future(owner, call, &Type::Other)
        {
            return Ok(vec![future.or(plain)]);
        }
        if call.consumes() {
            return Ok(vec![plain]);
        }
        if owner.role != Role::Guard && guard::can_be_held(self.catalog, guard::acquisition(&function.output).held) {
            return Ok(self.guard(call, plain));
        }
        if call.pattern.is_none() && self.is_handle(owner, function) {
            return Ok(vec![self.handle(owner, call)]);
        }
        match plain.has_no_result() && function.output != Type::UNIT && is_accessor(function) {
            true => Err("its result cannot be compared".into()),
            false => Ok(vec![plain]),
        }
    }

    fn future(&self, owner: &Owner, call: &Call, output: &Type) -> Result<Entry, &'static str> {
        if owner.role == Role::Guard {
            return Err("an operation of a guard cannot be a future");
        }
        if call.consumes() && call.pattern.is_some() {
            return Err("`consume_future` takes no argument");
        }
        if call
            .function
            .arguments()
            .iter()
            .any(|(name, input)| is_time(name, input))
        {
            return Err("the timer of its future may need a runtime");
        }
        let awaited = format!("{}.await", call.expression);
        let bodies = comparable(self.catalog, &awaited, output);
        let direct = (bodies[0] == awaited).then(|| call.expression.clone());
        let bodies = bodies.iter().map(|body| format!("async move {{ {body} }}"));
        let kind = if call.consumes() { "consume_future" } else { "future" };
        let plain = call.lines(kind, direct.into_iter().chain(bodies));
        let guard::Acquisition { kind, suffix, held } = guard::acquisition(output);
        if call.consumes() || !is_guard(held) {
            return Ok(plain);
        }
        let optional = if kind == "guard" {
            format!("Some({awaited})")
        } else {
            awaited + suffix
        };
        let opening = format!(
            "{}async move {{ {optional} }}, ",
            call.opening("future_guard", &call.label)
        );
        Ok(self.guard_group(&call.label, opening, held).or(plain))
    }

    fn guard_group(&self, label: &str, opening: String, held: &Type) -> Entry {
        let mut entries = guard::target_entries(self.catalog, held);
        entries.extend(self.entries(guard::VARIABLE, held, Role::Guard));
        self.group(label, opening, guard::VARIABLE, held, entries)
    }

    /// The operation that keeps the result of `call` as a guard for further calls. `plain` is the operation that drops the result at once.
    fn guard(&self, call: &Call, plain: Entry) -> Vec<Entry> {
        let guard::Acquisition { kind, suffix, held } = guard::acquisition(&call.function.output);
        let group = |label: &str| {
            let opening = format!("{}{}{suffix}, ", call.opening(kind, label), call.expression);
            self.guard_group(label, opening, held)
        };
        if !is_guard(held) && shows_value(self.catalog, held) {
            // The result of acquiring a guard has no value in it, so a lookup is listed in both ways.
            return vec![plain, group(&format!("{}-held", call.label))];
        }
        vec![group(&call.label).or(plain)]
    }

    fn handle(&self, owner: &Owner, call: &Call) -> Entry {
        let (receiver, Function { name, output, .. }) = (owner.name, call.function);
        // The names of handles are global, and both ends of a pair may have this method.
        let label = match owner.role {
            Role::Shared => name.clone(),
            _ => format!("{receiver}_{name}"),
        };
        // A clone of another type, as from `clone_async`, reports the same state as the original.
        let functions = owner.methods.iter().map(|method| &method.function);
        let observers = functions.filter(|function| name.starts_with("clone_") && is_observer(function));
        let observers: Vec<_> = observers.map(|function| &*function.name).collect();
        let handle = variable(output);
        let entries = self.entries_beside(&handle, output, Role::Derived, &observers);
        let opening = format!(".handle({label:?}, |{receiver}| {}, ", call.expression);
        self.group(name, opening, &handle, output, entries)
    }

    /// The type that awaiting a call of `function` yields, if it returns a future.
    fn awaited(&self, function: &Function) -> Option<Type> {
        match function.is_async {
            true => Some(function.output.clone()),
            false => future_output(self.catalog, &function.output),
        }
    }

    fn is_undescribed(&self, output: &Type) -> bool {
        let is_bare = |instance: Instance| instance.methods(self.catalog).is_empty() && !instance.implements("Debug");
        matches!(output, Type::Named(..))
            && output.standard().is_none()
            && Instance::of(self.catalog, output).is_none_or(is_bare)
    }

    fn objection(&self, owner: &Owner, function: &Function) -> Option<&'static str> {
        let is_iterator = || iterator_item(self.catalog, &function.output).is_some();
        let takes_items =
            matches!(owner.role, Role::End | Role::Derived) || matches!(&*function.name, "drain" | "try_iter");
        let is_tuning =
            function.has_word(TUNING) || function.inputs.iter().any(|(name, _)| name.starts_with("additional"));
        let Some(receiver) = function.receiver() else {
            return Some("it does not take `self`");
        };
        Some(match receiver {
            _ if function.name.starts_with('_') => "its name marks it as internal",
            _ if function.is_deprecated => "it is deprecated",
            _ if function.is_unsafe => "it is unsafe",
            Receiver::Wrapped => "it takes `self` in a `Pin`, `Box` or `Arc`",
            Receiver::Exclusive | Receiver::Owned if owner.role == Role::Shared => "it needs exclusive access",
            _ if function.output == Type::Pointer => "it returns an address",
            _ if is_contended_lookup(owner, function) => "it may fail under contention, which needs `may_fail`",
            Receiver::Owned if self.awaited(function).is_some() && has_borrowing_variant(owner, function) => {
                "its future also drops the handle, which is a second step"
            }
            _ if owner.role != Role::Guard && self.loses_guard(function) => {
                "its guard cannot be kept, and the release is a second step"
            }
            _ if is_tuning => "it concerns memory or configuration",
            _ if takes_items && is_iterator() => "its iterator takes items in several steps",
            _ => return None,
        })
    }

    /// Whether the method consumes its receiver and returns a guard, or returns an iterator of permits. An operation can keep neither.
    fn loses_guard(&self, function: &Function) -> bool {
        let output = self.awaited(function).unwrap_or_else(|| function.output.clone());
        let held = guard::acquisition(&output).held;
        is_guard(held) && function.receiver() == Some(Receiver::Owned)
            || iterator_item(self.catalog, held).is_some_and(|item| item.name().ends_with("Permit"))
    }

    /// Whether the method makes an independent object with methods of its own, as `subscribe` does.
    fn is_handle(&self, owner: &Owner, function: &Function) -> bool {
        matches!(owner.role, Role::Shared | Role::End)
            && function.receiver() == Some(Receiver::Shared)
            && function.output.name() != owner.instance.full.name()
            && Instance::of(self.catalog, &function.output).is_some_and(|made| {
                let definition = made.definition();
                let has_methods = made
                    .methods(self.catalog)
                    .iter()
                    .any(|each| each.function.receiver().is_some());
                let is_data = definition.is_enum
                    || made.implements("Copy")
                    || iterator_item(self.catalog, &function.output).is_some();
                has_methods && made.implements("Send") && !is_data && !definition.has_lifetime
            })
    }
}

/// Whether this is the variant of a map's method that does not wait for a lock, as `try_get` is of `get`.
fn is_contended_lookup(owner: &Owner, function: &Function) -> bool {
    let (Some(stem), Type::Named(_, wrapped)) = (function.name.strip_prefix("try_"), &function.output) else {
        return false;
    };
    let mut others = owner.methods.iter().map(|method| &method.function);
    let waiting = others.find(|other| other.name.trim_end_matches("_sync") == stem);
    function.arguments().first().is_some_and(|(name, _)| name == "key")
        && waiting.is_some_and(|waiting| {
            wrapped.first() == Some(&waiting.output) || function.output.name().starts_with("Try")
        })
}

/// Whether a consuming method has a variant that takes a reference, as `into_recv_async` has `recv_async`.
fn has_borrowing_variant(owner: &Owner, function: &Function) -> bool {
    let stem = function.name.strip_prefix("into_");
    owner.methods.iter().any(|other| stem == Some(&other.function.name))
}

/// Whether a method only reports a flag or a number.
fn is_observer(function: &Function) -> bool {
    is_accessor(function) && function.has_word(&["is", "len", "count"])
}

/// Whether a call probably has no effect.
fn is_accessor(function: &Function) -> bool {
    function.receiver() == Some(Receiver::Shared) && function.arguments().is_empty()
}
