//! The mutation operators for C and C++. The inserted code calls `benches/corpus/runtime/mutants.h`.

use std::sync::LazyLock;

use regex_lite::Regex;
use tree_sitter::Node;

use super::super::mutant::{ID, Operator, Wrap};
use super::super::project::Project;
use super::{Call, File, ancestors, children, descendants, wrap};

/// What a call does, judging by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Unlock,
    Lock,
    Wait,
    Notify,
    Join,
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

static ROLES: LazyLock<[(Role, Regex); 5]> = LazyLock::new(|| {
    [
        (Role::Unlock, "(?i)unlock"),
        (Role::Lock, "(?i)(^x?|_|wr|rd)lock$|^[a-z]{0,4}lock[a-z]*$"),
        (Role::Wait, "(?i)^x?wait(_for|_until)?$|(cond|cv)_(timed_?)?(wait|until)"),
        (
            Role::Notify,
            "(?i)^x?(signal|broadcast|notify)(_?one|_?all)?$|(cond|cv)_(signal|broadcast|wake1?)$|sem(aphore)?_(post|v)$",
        ),
        (Role::Join, "(?i)^x?join$|thread_join$"),
    ]
    .map(|(role, pattern)| (role, regex(pattern)))
});
static GUARD: LazyLock<Regex> = LazyLock::new(|| regex("(?i)(guard|scoped_?lock|(unique|shared)_lock|mutexlock)(<|$)"));
static STRONG_ORDER: LazyLock<Regex> =
    LazyLock::new(|| regex("(?i)^([a-z:]*memory_order_|__atomic_)(consume|acquire|release|acq_rel|seq_cst)$"));
static UPDATE: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        "^(__atomic_|atomic_|)(fetch_add|fetch_sub|fetch_or|fetch_and|exchange|compare_exchange)(_weak|_strong|_n)?(_explicit)?$",
    )
});

/// Pairs of name suffixes: that of a call which wakes all waiters, and that of the corresponding call which wakes one.
const WAKE_ONE: [(&str, &str); 5] = [
    ("broadcast", "signal"),
    ("notify_all", "notify_one"),
    ("SignalAll", "Signal"),
    ("signal_all", "signal"),
    ("cv_wake", "cv_wake1"),
];

/// Adds the mutants of every function below the root.
pub(super) fn visit(file: &mut File<'_>, project: &Project, root: Node<'_>) {
    let function_synchronises = false;
    Rules {
        file,
        project,
        function_synchronises,
    }
    .visit(root);
}

struct Rules<'a, 'f> {
    file: &'a mut File<'f>,
    project: &'a Project,
    /// Whether the function that is being visited declares a lock guard, or has a call that locks, unlocks, waits, notifies or joins.
    function_synchronises: bool,
}

impl Rules<'_, '_> {
    fn visit(&mut self, node: Node<'_>) {
        let outer_synchronises = self.function_synchronises;
        match node.kind() {
            "function_definition" => {
                let has_role = |call: Call<'_>| self.role(&call).is_some();
                let synchronises = |part: Node<'_>| self.is_guard(part) || Call::of(part).is_some_and(has_role);
                self.function_synchronises = descendants(node).into_iter().any(synchronises);
            }
            "call_expression" => Call::of(node).into_iter().for_each(|call| self.call(&call)),
            "declaration" if self.is_guard(node) => self.lock(node, node),
            "if_statement" => self.split(node),
            "while_statement" => self.once(node),
            "compound_statement" => self.late(node),
            _ => {}
        }
        children(node).into_iter().for_each(|child| self.visit(child));
        self.function_synchronises = outer_synchronises;
    }

    fn role(&self, call: &Call<'_>) -> Option<Role> {
        let name = self.file.text(call.name);
        if self.project.locks.iter().any(|lock| lock == name) {
            return Some(Role::Lock);
        }
        let role = ROLES.iter().find(|(_, pattern)| pattern.is_match(name));
        role.map(|(role, _)| *role)
    }

    fn is_guard(&self, node: Node<'_>) -> bool {
        let kind = (node.kind() == "declaration").then(|| node.child_by_field_name("type"));
        // Finding the parent of a node is slow, so that comes last.
        kind.flatten().is_some_and(|kind| GUARD.is_match(self.file.text(kind)))
            && node.parent().is_some_and(|block| block.kind() == "compound_statement")
    }

    fn call(&mut self, call: &Call<'_>) {
        let name = self.file.text(call.name);
        match self.role(call) {
            Some(Role::Lock) => self.lock(call.node, call.name),
            Some(Role::Wait) => self.wait(call),
            Some(Role::Notify) => {
                self.replace(Operator::Drop, call, "0");
                let one = |(all, one): (&str, &str)| Some(name.strip_suffix(all)?.to_owned() + one);
                if let Some(one) = WAKE_ONE.into_iter().find_map(one) {
                    self.replace(Operator::One, call, &call.renamed(self.file, &one));
                }
            }
            Some(Role::Join) if call.receiver.is_some() => {
                self.replace(Operator::Join, call, &call.renamed(self.file, "detach"));
            }
            Some(Role::Join) => self.replace(Operator::Join, call, "0"),
            Some(Role::Unlock) | None => {
                if let Some(halves) = self.in_halves(call) {
                    self.replace(Operator::Rmw, call, &halves);
                }
                self.order(call);
            }
        }
    }

    /// Adds a mutant that evaluates other code in place of a call.
    fn replace(&mut self, operator: Operator, call: &Call<'_>, other: &str) {
        let wrap = match statement_of(call.node) {
            Some(statement) => wrap(
                statement.byte_range(),
                format!("{{ if (MUTANT({ID})) {other}; else "),
                " }",
            ),
            None => wrap(call.node.byte_range(), format!("(MUTANT({ID}) ? {other} : "), ")"),
        };
        self.file.add(operator, call.name, [wrap]);
    }

    /// Adds the mutants of a call that locks, or of the declaration of a guard.
    fn lock(&mut self, node: Node<'_>, at: Node<'_>) {
        for (operator, field) in [(Operator::NoLock, "next_nolock"), (Operator::Swap, "next_swap")] {
            let set = |value: &str| format!("MUTANT_NEXT({field}, {ID}, {value})");
            self.file.add(operator, at, [around(node, &set(ID), &set("0"))]);
        }
    }

    fn wait(&mut self, call: &Call<'_>) {
        let predicate = match (self.file.text(call.name), &call.arguments[..], call.receiver) {
            ("wait", [_, predicate], Some(_)) | ("wait_for" | "wait_until", [_, _, predicate], Some(_)) => *predicate,
            _ => {
                let wrap = around(call.node, &format!("mutant_before_wait({ID})"), "");
                return self.file.add(Operator::Gap, call.name, [wrap]);
            }
        };
        for (operator, function) in [
            (Operator::Once, "mutant_tested_once"),
            (Operator::Gap, "mutant_gap_after"),
        ] {
            let wrap = wrap(predicate.byte_range(), format!("{function}({ID}, "), ")");
            self.file.add(operator, call.name, [wrap]);
        }
    }

    /// The code that does a read-modify-write operation as a load and a store.
    fn in_halves(&self, call: &Call<'_>) -> Option<String> {
        let parts = UPDATE.captures(self.file.text(call.name))?;
        let mut arguments = call.arguments.iter().map(|argument| self.file.copy(*argument));
        let (family, atomic, address_of) = match (&parts[1], call.receiver) {
            ("", Some(object)) => {
                let is_pointer = self.file.source[object.end_byte()..call.name.start_byte()].contains("->");
                let atomic = format!("{}({})", if is_pointer { "&*" } else { "&" }, self.file.copy(object));
                ("MEMBER", atomic, "&")
            }
            ("atomic_", None) => ("C11", arguments.next()?, ""),
            ("__atomic_", None) => ("GNU", arguments.next()?, ""),
            _ => return None,
        };
        let operand = arguments.next()?;
        let old = match &parts[2] {
            "fetch_add" => "mutant_old +",
            "fetch_sub" => "mutant_old -",
            "fetch_or" => "mutant_old |",
            "fetch_and" => "mutant_old &",
            "exchange" => "",
            _ => {
                let next = arguments.next()?;
                return Some(format!(
                    "(MUTANT_COMPARE({family}, ({atomic}), ({address_of}({operand})), ({next})))"
                ));
            }
        };
        Some(format!("MUTANT_UPDATE({family}, ({atomic}), {old} ({operand}))"))
    }

    fn order(&mut self, call: &Call<'_>) {
        let (name, arguments) = (self.file.text(call.name), &call.arguments);
        if let Some(relaxed) = self.project.relaxed.get(name) {
            return self.replace(Operator::Order, call, &call.renamed(self.file, relaxed));
        }
        let weaken = |argument: &Node<'_>| {
            let parts = STRONG_ORDER.captures(self.file.text(*argument))?;
            let relaxed = if &parts[1] == "__ATOMIC_" { "RELAXED" } else { "relaxed" };
            let before = format!("(MUTANT({ID}) ? {}{relaxed} : ", &parts[1]);
            Some(wrap(argument.byte_range(), before, ")"))
        };
        let wraps: Vec<Wrap> = arguments.iter().filter_map(weaken).collect();
        let has_default_order = matches!(
            (name, arguments.len()),
            ("load", 0) | ("store" | "exchange" | "fetch_add" | "fetch_sub", 1)
        );
        if !wraps.is_empty() {
            self.file.add(Operator::Order, call.name, wraps);
        } else if let Some(list) = call.node.child_by_field_name("arguments")
            && has_default_order
            && call.receiver.is_some()
        {
            let comma = if arguments.is_empty() { "" } else { ", " };
            let order = format!("{comma}MUTANT({ID}) ? std::memory_order_relaxed : std::memory_order_seq_cst");
            let inside = list.start_byte() + 1..list.end_byte() - 1;
            let wrap = match arguments.is_empty() {
                true => wrap(list.byte_range().start..inside.end, "", order),
                false => wrap(inside, "", order),
            };
            self.file.add(Operator::Order, call.name, [wrap]);
        }
    }

    /// Adds a mutant that unlocks and relocks between an `if`'s condition and its body. Functions that do not synchronise get none, so that
    /// they run at their usual speed.
    fn split(&mut self, statement: Node<'_>) {
        let is_constexpr = self.file.text(statement).starts_with("if constexpr");
        if let Some(condition) = condition_of(statement).filter(|_| !is_constexpr && self.function_synchronises) {
            let wrap = wrap(condition.byte_range(), format!("mutant_split({ID}, ("), ") ? 1 : 0)");
            self.file.add(Operator::Split, statement, [wrap]);
        }
    }

    /// Adds the mutants of a loop around a wait: it ends after one wait, or the mutex is unlocked when it ends.
    fn once(&mut self, statement: Node<'_>) {
        let (Some(body), Some(condition)) = (statement.child_by_field_name("body"), condition_of(statement)) else {
            return;
        };
        let is_loop = |node: &Node<'_>| matches!(node.kind(), "while_statement" | "for_statement" | "do_statement");
        let waits = |call: Call<'_>| {
            self.role(&call) == Some(Role::Wait) && ancestors(call.node).find(is_loop) == Some(statement)
        };
        if !matches!(condition.kind(), "number_literal" | "true") && Call::all_in(body).any(waits) {
            let leave = wrap(body.byte_range(), "{ ", format!(" if (MUTANT({ID})) break; }}"));
            self.file.add(Operator::Once, statement, [leave]);
            let reopen = wrap(statement.byte_range(), "{ ", format!(" mutant_reopen({ID}); }}"));
            self.file.add(Operator::Split, statement, [reopen]);
        }
    }

    /// Whether a statement makes earlier stores known to other threads.
    fn publishes(&self, statement: Node<'_>) -> bool {
        let Some(call) = expression_of(statement).and_then(Call::of) else {
            return false;
        };
        let (name, text) = (self.file.text(call.name), self.file.text(call.node));
        let is_release = name == "store" && !text.contains("relaxed") || name.ends_with("STORE_REL");
        is_release || matches!(self.role(&call), Some(Role::Notify | Role::Unlock))
    }

    /// Whether a statement may write to shared memory, and does not synchronise.
    fn stores(&self, statement: Node<'_>) -> bool {
        let Some(expression) = expression_of(statement) else {
            return false;
        };
        match Call::of(expression) {
            Some(call) => self.role(&call).is_none() && !self.file.text(call.name).to_lowercase().contains("assert"),
            None => matches!(
                expression.kind(),
                "assignment_expression" | "update_expression" | "new_expression"
            ),
        }
    }

    fn late(&mut self, block: Node<'_>) {
        let statements = children(block);
        for (index, store) in statements.iter().enumerate() {
            if !self.stores(*store) || self.publishes(*store) {
                continue;
            }
            let rest = &statements[index + 1..];
            let (passed, rest) = rest.split_at(rest.iter().take_while(|next| self.publishes(**next)).count());
            let has_guard = statements[..index].iter().any(|earlier| self.is_guard(*earlier));
            let wrap = match (passed.last(), rest.first()) {
                _ if has_guard && rest.iter().all(|next| next.kind() == "return_statement") => {
                    around(*store, &format!("mutant_unlock_early({ID})"), "")
                }
                (Some(last), _) => {
                    let first: String = passed.iter().map(|next| self.file.copy(*next)).collect();
                    let moved = format!(
                        "if (MUTANT({ID})) {{ {first} MUTANT_PAUSE(); {} }} else {{ ",
                        self.file.copy(*store)
                    );
                    wrap(store.start_byte()..last.end_byte(), moved, " }")
                }
                (None, _) => continue,
            };
            self.file.add(Operator::Late, *store, [wrap]);
        }
    }
}

/// Insertions that evaluate `first` before a node, and `last` after it if the node is a whole statement.
fn around(node: Node<'_>, first: &str, last: &str) -> Wrap {
    match (node.kind(), statement_of(node).unwrap_or(node)) {
        ("declaration", _) => wrap(node.byte_range(), format!("{first}; "), format!(" {last};")),
        (_, statement) if statement.kind() == "expression_statement" => {
            wrap(statement.byte_range(), format!("{{ {first}; "), format!(" {last}; }}"))
        }
        _ => wrap(node.byte_range(), format!("({first}, "), ")"),
    }
}

/// The statement that consists of this expression.
fn statement_of(expression: Node<'_>) -> Option<Node<'_>> {
    expression
        .parent()
        .filter(|parent| parent.kind() == "expression_statement")
}

fn expression_of(statement: Node<'_>) -> Option<Node<'_>> {
    children(statement)
        .pop()
        .filter(|_| statement.kind() == "expression_statement")
}

/// The expression that an `if` or a `while` tests, unless it declares a variable.
fn condition_of(statement: Node<'_>) -> Option<Node<'_>> {
    let condition = children(statement.child_by_field_name("condition")?).pop();
    condition.filter(|condition| condition.kind() != "declaration")
}
