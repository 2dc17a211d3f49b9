//! Decides what kind of operation each method is, and writes its candidate lines.

use crate::argument::Filler;
use crate::catalog::{Catalog, Export};
use crate::constructor::Constructor;
use crate::draft::{Draft, Entry, snake_case};
use crate::instance::{Instance, Method};
use crate::result::{comparable, future_output, is_plain, iterator_item};
use crate::signature::{Function, Key, Receiver, Type};

/// Methods with these words in their names are about memory or configuration, and differ between equivalent runs.
const TUNING: &[&str] = &[
    "capacity", "hasher", "hash", "shrink", "memory", "shard", "shards", "bucket",
];

/// Who has the receiver.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    /// All threads.
    Shared,
    /// One thread, from the constructor.
    End,
    /// One thread, from a method.
    Derived,
}

struct Writer<'a> {
    catalog: &'a Catalog<'a>,
    exports: &'a [Export],
}

/// The receiver whose methods are being listed.
struct Owner<'a> {
    name: &'a str,
    role: Role,
    instance: &'a Instance,
    methods: &'a [Method],
}

/// The last word of a type's name: `queue` for `ArrayQueue`.
fn variable(of_type: &Type) -> String {
    let name = snake_case(of_type.name());
    match name.rsplit('_').next() {
        Some(word) if word.len() > 3 && !KEYWORDS.contains(&word) => word.into(),
        Some(word @ ("map" | "set" | "vec" | "bag" | "tx" | "rx")) => word.into(),
        _ => "object".into(),
    }
}

/// The reserved words that have more than three letters, and the names that the test uses for other things.
const KEYWORDS: &[&str] = &[
    "abstract", "async", "await", "become", "break", "const", "continue", "crate", "else", "enum", "extern", "false",
    "final", "impl", "loop", "macro", "match", "move", "override", "priv", "return", "self", "static", "struct",
    "super", "trait", "true", "type", "typeof", "unsafe", "unsized", "virtual", "where", "while", "yield", "sorted",
    "current",
];

/// Lists the operations of what `constructor` makes.
pub fn draft(catalog: &Catalog, constructor: &Constructor, name: &str, type_path: &str, api: &str) -> Draft {
    let writer = Writer {
        catalog,
        exports: constructor.exports,
    };
    let expression = &constructor.expression;
    let (head, entries) = match &constructor.output {
        Type::Tuple(ends) => {
            let mut names = [variable(&ends[0]), variable(&ends[1])];
            if names[0] == names[1] {
                names = ["first".into(), "second".into()];
            }
            let entries = ["first", "second"].into_iter().zip(ends).zip(&names);
            let entries = entries.map(|((position, end), name)| writer.end(position, name, end));
            (format!("Test::pair({})", thunk(expression)), entries.collect())
        }
        object if Instance::of(catalog, object).is_some_and(|instance| instance.implements("Sync")) => (
            format!("Test::new({})", thunk(expression)),
            writer.entries(&variable(object), object, Role::Shared),
        ),
        // It is not `Sync`, so one thread owns it. The others can have its clones, or handles that it makes.
        object => (
            format!("Test::pair(|| ({expression}, ()))"),
            vec![writer.end("first", &variable(object), object)],
        ),
    };
    Draft {
        name: name.into(),
        type_path: type_path.into(),
        api: api.into(),
        head,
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

impl Writer<'_> {
    fn end(&self, position: &str, name: &str, end: &Type) -> Entry {
        Entry::group(
            name,
            format!(".{position}({name:?}, "),
            name,
            self.entries(name, end, Role::End),
        )
    }

    fn entries(&self, name: &str, of_type: &Type, role: Role) -> Vec<Entry> {
        let Some(instance) = Instance::of(self.catalog, of_type) else {
            return Vec::new();
        };
        let (methods, mut entries) = (instance.methods(self.catalog), Vec::new());
        if role != Role::Shared && instance.implements("Clone") {
            entries.push(Entry::line("clone", vec![".cloneable()".into()]));
        }
        let owner = Owner {
            name,
            role,
            instance: &instance,
            methods: &methods,
        };
        for method in methods.iter().filter(|method| self.is_public(method)) {
            let entry = self.entry(&owner, method);
            entries.push(entry.unwrap_or_else(|reason| Entry::left_out(&method.function.name, reason)));
        }
        if role != Role::Shared && (instance.implements("Future") || instance.implements("IntoFuture")) {
            let line = format!(".consume_future(\"await\", |{name}| async move {{ {name}.await }})");
            let direct = instance
                .implements("Future")
                .then(|| format!(".consume_future(\"await\", |{name}| {name})"));
            entries.push(Entry::line("await", direct.into_iter().chain([line]).collect()));
        }
        entries
    }

    /// Whether it is a method that users are meant to call.
    fn is_public(&self, Method { function, of_trait }: &Method) -> bool {
        let is_exported = |key: &Key| self.exports.iter().any(|export| export.key == *key);
        function.receiver().is_some() && !function.name.starts_with('_') && of_trait.as_ref().is_none_or(is_exported)
    }

    /// The operation for a method, or the reason why it has none.
    fn entry(&self, owner: &Owner, method: &Method) -> Result<Entry, String> {
        let (function, receiver) = (&method.function, owner.name);
        if let Some(reason) = self.objection(owner, function) {
            return Err(reason.into());
        }
        let mut filler = Filler::variables(self.catalog, receiver, owner.methods);
        let (name, arguments) = (&function.name, filler.fill_all(function.arguments())?);
        let call = match self
            .exports
            .iter()
            .find(|export| Some(&export.key) == method.of_trait.as_ref())
        {
            None => format!("{receiver}.{name}({arguments})"),
            Some(of_trait) => {
                let path = of_trait.path.join("::");
                let separator = if arguments.is_empty() { "" } else { ", " };
                format!("{path}::{name}({receiver}{separator}{arguments})")
            }
        };
        let pattern = filler.pattern();
        let opening = |kind: &str, binding: &str| match &pattern {
            None => format!(".{kind}({name:?}, |{binding}| "),
            Some(pattern) => format!(".{kind}_with({name:?}, |{binding}, {pattern}| "),
        };
        let lines = |kind: &str, bodies: Vec<String>| {
            let lines = bodies.iter().map(|body| format!("{}{body})", opening(kind, receiver)));
            Entry::line(name, lines.collect())
        };

        let consumes = function.receiver() == Some(Receiver::Owned);
        if let Some(output) = self.awaited(function) {
            if consumes && pattern.is_some() {
                return Err("`consume_future` takes no argument".into());
            }
            let awaited = format!("{call}.await");
            let mut bodies = comparable(self.catalog, &awaited, &output);
            let direct = (bodies[0] == awaited).then_some(call);
            bodies = bodies.iter().map(|body| format!("async move {{ {body} }}")).collect();
            let kind = if consumes { "consume_future" } else { "future" };
            return Ok(lines(kind, direct.into_iter().chain(bodies).collect()));
        }
        let kind = if consumes { "consume" } else { "op" };
        let plain = lines(kind, comparable(self.catalog, &call, &function.output));
        if consumes {
            return Ok(plain);
        }
        let (kind, suffix, held) = match function.output.standard() {
            Some(("Option", [inner])) => ("try_guard", "", inner),
            Some(("Result" | "LockResult" | "TryLockResult", [inner, ..])) => ("try_guard", ".ok()", inner),
            _ => ("guard", "", &function.output),
        };
        if let Some(entries) = self.guard_entries(held) {
            let opening = format!("{}{call}{suffix}, ", opening(kind, receiver));
            let mut entry = Entry::group(name, opening, "guard", entries).or(plain);
            if kind == "try_guard" && owner.role == Role::Shared && self.awaits_guards(owner) {
                entry = entry.followed_by(format!(
                    ".may_fail({name:?}, \"None\") // A future locks and unlocks in one call."
                ));
            }
            return Ok(entry);
        }
        if pattern.is_none() && self.is_handle(owner, function) {
            // The names of handles are global, and both ends of a pair may have this method.
            let label = match owner.role {
                Role::Shared => name.clone(),
                _ => format!("{receiver}_{name}"),
            };
            let handle = variable(&function.output);
            let entries = self.entries(&handle, &function.output, Role::Derived);
            return Ok(Entry::group(
                name,
                format!(".handle({label:?}, |{receiver}| {call}, "),
                &handle,
                entries,
            ));
        }
        match plain.has_no_result() && function.output != Type::UNIT && is_accessor(function) {
            true => Err("its result cannot be compared".into()),
            false => Ok(plain),
        }
    }

    /// What awaiting a call gives, if it returns a future.
    fn awaited(&self, function: &Function) -> Option<Type> {
        match function.is_async {
            true => Some(function.output.clone()),
            false => future_output(self.catalog, &function.output),
        }
    }

    fn awaits_guards(&self, owner: &Owner) -> bool {
        let mut outputs = owner.methods.iter().filter_map(|method| self.awaited(&method.function));
        outputs
            .any(|output| is_guard(&output) || matches!(output.standard(), Some((_, [inner, ..])) if is_guard(inner)))
    }

    fn objection(&self, owner: &Owner, function: &Function) -> Option<&'static str> {
        let is_iterator = || iterator_item(self.catalog, &function.output).is_some();
        let takes_items = owner.role != Role::Shared || matches!(&*function.name, "drain" | "try_iter");
        let is_tuning = function.name.split('_').any(|word| TUNING.contains(&word))
            || function.inputs.iter().any(|(name, _)| name.starts_with("additional"));
        Some(match function.receiver()? {
            _ if function.is_unsafe => "it is unsafe",
            Receiver::Wrapped => "it takes `self` in a `Pin`, `Box` or `Arc`",
            Receiver::Exclusive | Receiver::Owned if owner.role == Role::Shared => "it needs exclusive access",
            _ if function.output == Type::Pointer => "it returns an address",
            _ if is_contended_lookup(owner, function) => "it fails under contention, which needs `may_fail`",
            _ if is_tuning => "it concerns memory or configuration",
            _ if takes_items && is_iterator() => "its iterator takes items in several steps",
            _ => return None,
        })
    }

    /// The operations on a guard, if this is one.
    fn guard_entries(&self, held: &Type) -> Option<Vec<Entry>> {
        is_guard(held).then_some(())?;
        let (target, is_mutable) = match held.standard() {
            Some((name, arguments)) => (arguments.first().cloned(), !name.contains("Read")),
            None => {
                let guard = Instance::of(self.catalog, held)?;
                (guard.associated("Deref", "Target"), guard.implements("DerefMut"))
            }
        };
        let mut entries = Vec::new();
        if let Some(target) = target {
            if is_plain(self.catalog, &target) {
                entries.push(Entry::line("get", vec![".op(\"get\", |guard| &**guard)".into()]));
            }
            let mut filler = Filler::variables(self.catalog, "guard", &[]);
            if is_mutable
                && let Ok(value) = filler.fill_all(&[("value".into(), target)])
                && let Some(pattern) = filler.pattern()
            {
                let line = format!(".op_with(\"set\", |guard, {pattern}| **guard = {value})");
                entries.push(Entry::line("set", vec![line]));
            }
        }
        Some(entries)
    }

    /// Whether the method makes an independent object with methods of its own, as `subscribe` does.
    fn is_handle(&self, owner: &Owner, function: &Function) -> bool {
        owner.role != Role::Derived
            && function.receiver() == Some(Receiver::Shared)
            && function.output.name() != owner.instance.full.name()
            && Instance::of(self.catalog, &function.output).is_some_and(|made| {
                let definition = made.definition();
                let has_methods = made
                    .methods(self.catalog)
                    .iter()
                    .any(|each| each.function.receiver().is_some());
                let is_data = definition.is_enum || made.implements("Copy") || made.implements("Iterator");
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

fn is_guard(held: &Type) -> bool {
    held.name().ends_with("Guard") || held.name().ends_with("Permit")
}

/// Whether a call probably has no effect.
fn is_accessor(function: &Function) -> bool {
    function.receiver() == Some(Receiver::Shared) && function.arguments().is_empty()
}
