//! The mutation operators for C and C++. The inserted code calls `benches/corpus/runtime/mutants.h`.

use std::sync::LazyLock;

use regex_lite::Regex;
use tree_sitter::Node;

use super::super::mutant::{MUTANT_NUMBER_PLACEHOLDER, MutationOperator, TextInsertedAroundRange};
use super::super::project::CorpusProject;
use super::{
    FileMutantCollector, ParsedCall, ancestor_nodes, node_and_descendants, non_comment_children, surround_range,
};

/// The kind of synchronisation that a call performs, judging by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SynchronizationCallKind {
    Unlock,
    Lock,
    Wait,
    Notify,
    Join,
}

fn compile_regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

static SYNC_CALL_NAME_PATTERNS: LazyLock<[(SynchronizationCallKind, Regex); 5]> = LazyLock::new(|| {
    [
        (SynchronizationCallKind::Unlock, "(?i)unlock"),
        (SynchronizationCallKind::Lock, "(?i)(^x?|_|wr|rd)lock$|^[a-z]{0,4}lock[a-z]*$"),
        (SynchronizationCallKind::Wait, "(?i)^x?wait(_for|_until)?$|(cond|cv)_(timed_?)?(wait|until)"),
        (
            SynchronizationCallKind::Notify,
            "(?i)^x?(signal|broadcast|notify)(_?one|_?all)?$|(cond|cv)_(signal|broadcast|wake1?)$|sem(aphore)?_(post|v)$",
        ),
        (SynchronizationCallKind::Join, "(?i)^x?join$|thread_join$"),
    ]
    .map(|(role, pattern)| (role, compile_regex(pattern)))
});
static LOCK_GUARD_TYPE_PATTERN: LazyLock<Regex> =
    LazyLock::new(|| compile_regex("(?i)(guard|scoped_?lock|(unique|shared)_lock|mutexlock)(<|$)"));
static NON_RELAXED_ORDER_PATTERN: LazyLock<Regex> =
    LazyLock::new(|| compile_regex("(?i)^([a-z:]*memory_order_|__atomic_)(consume|acquire|release|acq_rel|seq_cst)$"));
static ATOMIC_RMW_NAME_PATTERN: LazyLock<Regex> = LazyLock::new(|| {
    compile_regex(
        "^(__atomic_|atomic_|)(fetch_add|fetch_sub|fetch_or|fetch_and|exchange|compare_exchange)(_weak|_strong|_n)?(_explicit)?$",
    )
});

/// Pairs of name suffixes: that of a call which wakes all waiters, and that of the corresponding call which wakes one.
const WAKE_ALL_TO_WAKE_ONE_NAMES: [(&str, &str); 5] = [
    ("broadcast", "signal"),
    ("notify_all", "notify_one"),
    ("SignalAll", "Signal"),
    ("signal_all", "signal"),
    ("cv_wake", "cv_wake1"),
];

/// Adds to `file` the mutants of every function in the syntax tree below `root`.
pub(super) fn collect_c_mutants(file: &mut FileMutantCollector<'_>, project: &CorpusProject, root: Node<'_>) {
    let function_synchronises = false;
    CMutationVisitor {
        file,
        project,
        function_synchronises,
    }
    .collect_mutants_below(root);
}

struct CMutationVisitor<'a, 'f> {
    file: &'a mut FileMutantCollector<'f>,
    project: &'a CorpusProject,
    /// Whether the function that is being visited declares a lock guard, or has a call that locks, unlocks, waits, notifies or joins.
    function_synchronises: bool,
}

impl CMutationVisitor<'_, '_> {
    fn collect_mutants_below(&mut self, node: Node<'_>) {
        let outer_synchronises = self.function_synchronises;
        match node.kind() {
            "function_definition" => {
                let has_role = |call: ParsedCall<'_>| self.synchronization_kind(&call).is_some();
                let synchronises = |part: Node<'_>| {
                    self.is_lock_guard_declaration(part) || ParsedCall::from_syntax_node(part).is_some_and(has_role)
                };
                self.function_synchronises = node_and_descendants(node).into_iter().any(synchronises);
            }
            "call_expression" => ParsedCall::from_syntax_node(node)
                .into_iter()
                .for_each(|call| self.add_call_mutants(&call)),
            "declaration" if self.is_lock_guard_declaration(node) => self.add_lock_mutants(node, node),
            "if_statement" => self.add_relock_after_check_mutant(node),
            "while_statement" => self.add_wait_loop_mutants(node),
            "compound_statement" => self.add_delayed_store_mutants(node),
            _ => {}
        }
        non_comment_children(node)
            .into_iter()
            .for_each(|child| self.collect_mutants_below(child));
        self.function_synchronises = outer_synchronises;
    }

    fn synchronization_kind(&self, call: &ParsedCall<'_>) -> Option<SynchronizationCallKind> {
        let name = self.file.node_text(call.name);
        if self.project.locks.iter().any(|lock| lock == name) {
            return Some(SynchronizationCallKind::Lock);
        }
        let role = SYNC_CALL_NAME_PATTERNS
            .iter()
            .find(|(_, pattern)| pattern.is_match(name));
        role.map(|(role, _)| *role)
    }

    fn is_lock_guard_declaration(&self, node: Node<'_>) -> bool {
        let kind = (node.kind() == "declaration").then(|| node.child_by_field_name("type"));
        // Finding the parent of a node is slow, so that comes last.
        kind.flatten()
            .is_some_and(|kind| LOCK_GUARD_TYPE_PATTERN.is_match(self.file.node_text(kind)))
            && node.parent().is_some_and(|block| block.kind() == "compound_statement")
    }

    fn add_call_mutants(&mut self, call: &ParsedCall<'_>) {
        let name = self.file.node_text(call.name);
        match self.synchronization_kind(call) {
            Some(SynchronizationCallKind::Lock) => self.add_lock_mutants(call.node, call.name),
            Some(SynchronizationCallKind::Wait) => self.add_condition_wait_mutants(call),
            Some(SynchronizationCallKind::Notify) => {
                self.add_call_replacement_mutant(MutationOperator::Drop, call, "0");
                let one = |(all, one): (&str, &str)| Some(name.strip_suffix(all)?.to_owned() + one);
                if let Some(one) = WAKE_ALL_TO_WAKE_ONE_NAMES.into_iter().find_map(one) {
                    self.add_call_replacement_mutant(
                        MutationOperator::One,
                        call,
                        &call.text_with_callee_renamed(self.file, &one),
                    );
                }
            }
            Some(SynchronizationCallKind::Join) if call.receiver.is_some() => {
                self.add_call_replacement_mutant(
                    MutationOperator::Join,
                    call,
                    &call.text_with_callee_renamed(self.file, "detach"),
                );
            }
            Some(SynchronizationCallKind::Join) => self.add_call_replacement_mutant(MutationOperator::Join, call, "0"),
            Some(SynchronizationCallKind::Unlock) | None => {
                if let Some(halves) = self.rmw_as_load_and_store(call) {
                    self.add_call_replacement_mutant(MutationOperator::Rmw, call, &halves);
                }
                self.add_relaxed_ordering_mutant(call);
            }
        }
    }

    /// Adds a mutant that evaluates other code in place of a call.
    fn add_call_replacement_mutant(&mut self, operator: MutationOperator, call: &ParsedCall<'_>, other: &str) {
        let wrap = match statement_of_expression(call.node) {
            Some(statement) => surround_range(
                statement.byte_range(),
                format!("{{ if (MUTANT({MUTANT_NUMBER_PLACEHOLDER})) {other}; else "),
                " }",
            ),
            None => surround_range(
                call.node.byte_range(),
                format!("(MUTANT({MUTANT_NUMBER_PLACEHOLDER}) ? {other} : "),
                ")",
            ),
        };
        self.file.add_mutant(operator, call.name, [wrap]);
    }

    /// Adds the mutants of a call that locks a mutex, or of the declaration of a lock guard: one omits the lock, and one swaps the order of
    /// two nested locks.
    fn add_lock_mutants(&mut self, node: Node<'_>, at: Node<'_>) {
        for (operator, field) in [
            (MutationOperator::NoLock, "next_nolock"),
            (MutationOperator::Swap, "next_swap"),
        ] {
            let set = |value: &str| format!("MUTANT_NEXT({field}, {MUTANT_NUMBER_PLACEHOLDER}, {value})");
            self.file.add_mutant(
                operator,
                at,
                [insert_code_around(node, &set(MUTANT_NUMBER_PLACEHOLDER), &set("0"))],
            );
        }
    }

    fn add_condition_wait_mutants(&mut self, call: &ParsedCall<'_>) {
        let predicate = match (self.file.node_text(call.name), &call.arguments[..], call.receiver) {
            ("wait", [_, predicate], Some(_)) | ("wait_for" | "wait_until", [_, _, predicate], Some(_)) => *predicate,
            _ => {
                let wrap = insert_code_around(
                    call.node,
                    &format!("mutant_before_wait({MUTANT_NUMBER_PLACEHOLDER})"),
                    "",
                );
                return self.file.add_mutant(MutationOperator::Gap, call.name, [wrap]);
            }
        };
        for (operator, function) in [
            (MutationOperator::Once, "mutant_tested_once"),
            (MutationOperator::Gap, "mutant_gap_after"),
        ] {
            let wrap = surround_range(
                predicate.byte_range(),
                format!("{function}({MUTANT_NUMBER_PLACEHOLDER}, "),
                ")",
            );
            self.file.add_mutant(operator, call.name, [wrap]);
        }
    }

    /// The code that does a read-modify-write operation as a load and a store.
    fn rmw_as_load_and_store(&self, call: &ParsedCall<'_>) -> Option<String> {
        let parts = ATOMIC_RMW_NAME_PATTERN.captures(self.file.node_text(call.name))?;
        let mut arguments = call
            .arguments
            .iter()
            .map(|argument| self.file.node_text_on_one_line(*argument));
        let (family, atomic, address_of) = match (&parts[1], call.receiver) {
            ("", Some(object)) => {
                let is_pointer = self.file.source[object.end_byte()..call.name.start_byte()].contains("->");
                let atomic = format!(
                    "{}({})",
                    if is_pointer { "&*" } else { "&" },
                    self.file.node_text_on_one_line(object)
                );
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

    fn add_relaxed_ordering_mutant(&mut self, call: &ParsedCall<'_>) {
        let (name, arguments) = (self.file.node_text(call.name), &call.arguments);
        if let Some(relaxed) = self.project.relaxed.get(name) {
            return self.add_call_replacement_mutant(
                MutationOperator::Order,
                call,
                &call.text_with_callee_renamed(self.file, relaxed),
            );
        }
        let weaken = |argument: &Node<'_>| {
            let parts = NON_RELAXED_ORDER_PATTERN.captures(self.file.node_text(*argument))?;
            let relaxed = if &parts[1] == "__ATOMIC_" { "RELAXED" } else { "relaxed" };
            let before = format!("(MUTANT({MUTANT_NUMBER_PLACEHOLDER}) ? {}{relaxed} : ", &parts[1]);
            Some(surround_range(argument.byte_range(), before, ")"))
        };
        let wraps: Vec<TextInsertedAroundRange> = arguments.iter().filter_map(weaken).collect();
        let has_default_order = matches!(
            (name, arguments.len()),
            ("load", 0) | ("store" | "exchange" | "fetch_add" | "fetch_sub", 1)
        );
        if !wraps.is_empty() {
            self.file.add_mutant(MutationOperator::Order, call.name, wraps);
        } else if let Some(list) = call.node.child_by_field_name("arguments")
            && has_default_order
            && call.receiver.is_some()
        {
            let comma = if arguments.is_empty() { "" } else { ", " };
            let order = format!(
                "{comma}MUTANT({MUTANT_NUMBER_PLACEHOLDER}) ? std::memory_order_relaxed : std::memory_order_seq_cst"
            );
            let inside = list.start_byte() + 1..list.end_byte() - 1;
            let wrap = match arguments.is_empty() {
                true => surround_range(list.byte_range().start..inside.end, "", order),
                false => surround_range(inside, "", order),
            };
            self.file.add_mutant(MutationOperator::Order, call.name, [wrap]);
        }
    }

    /// Adds a mutant that unlocks and relocks between an `if`'s condition and its body. Functions that do not synchronise get none, so that
    /// they run at their usual speed.
    fn add_relock_after_check_mutant(&mut self, statement: Node<'_>) {
        let is_constexpr = self.file.node_text(statement).starts_with("if constexpr");
        if let Some(condition) = condition_expression(statement).filter(|_| !is_constexpr && self.function_synchronises)
        {
            let wrap = surround_range(
                condition.byte_range(),
                format!("mutant_split({MUTANT_NUMBER_PLACEHOLDER}, ("),
                ") ? 1 : 0)",
            );
            self.file.add_mutant(MutationOperator::Split, statement, [wrap]);
        }
    }

    /// Adds the two mutants of a loop around a condition wait: in one, the loop ends after one wait; in the other, the mutex is unlocked
    /// and relocked when the loop ends.
    fn add_wait_loop_mutants(&mut self, statement: Node<'_>) {
        let (Some(body), Some(condition)) = (statement.child_by_field_name("body"), condition_expression(statement))
        else {
            return;
        };
        let is_loop = |node: &Node<'_>| matches!(node.kind(), "while_statement" | "for_statement" | "do_statement");
        let waits = |call: ParsedCall<'_>| {
            self.synchronization_kind(&call) == Some(SynchronizationCallKind::Wait)
                && ancestor_nodes(call.node).find(is_loop) == Some(statement)
        };
        if !matches!(condition.kind(), "number_literal" | "true") && ParsedCall::all_calls_within(body).any(waits) {
            let leave = surround_range(
                body.byte_range(),
                "{ ",
                format!(" if (MUTANT({MUTANT_NUMBER_PLACEHOLDER})) break; }}"),
            );
            self.file.add_mutant(MutationOperator::Once, statement, [leave]);
            let reopen = surround_range(
                statement.byte_range(),
                "{ ",
                format!(" mutant_reopen({MUTANT_NUMBER_PLACEHOLDER}); }}"),
            );
            self.file.add_mutant(MutationOperator::Split, statement, [reopen]);
        }
    }

    /// Whether a statement makes earlier stores visible to other threads: a release store, a notification or an unlock.
    fn publishes_earlier_stores(&self, statement: Node<'_>) -> bool {
        let Some(call) = expression_of_statement(statement).and_then(ParsedCall::from_syntax_node) else {
            return false;
        };
        let (name, text) = (self.file.node_text(call.name), self.file.node_text(call.node));
        let is_release = name == "store" && !text.contains("relaxed") || name.ends_with("STORE_REL");
        is_release
            || matches!(
                self.synchronization_kind(&call),
                Some(SynchronizationCallKind::Notify | SynchronizationCallKind::Unlock)
            )
    }

    /// Whether a statement may write to shared memory, and does not synchronise.
    fn may_write_shared_memory(&self, statement: Node<'_>) -> bool {
        let Some(expression) = expression_of_statement(statement) else {
            return false;
        };
        match ParsedCall::from_syntax_node(expression) {
            Some(call) => {
                self.synchronization_kind(&call).is_none()
                    && !self.file.node_text(call.name).to_lowercase().contains("assert")
            }
            None => matches!(
                expression.kind(),
                "assignment_expression" | "update_expression" | "new_expression"
            ),
        }
    }

    fn add_delayed_store_mutants(&mut self, block: Node<'_>) {
        let statements = non_comment_children(block);
        for (index, store) in statements.iter().enumerate() {
            if !self.may_write_shared_memory(*store) || self.publishes_earlier_stores(*store) {
                continue;
            }
            let rest = &statements[index + 1..];
            let (passed, rest) = rest.split_at(
                rest.iter()
                    .take_while(|next| self.publishes_earlier_stores(**next))
                    .count(),
            );
            let has_guard = statements[..index]
                .iter()
                .any(|earlier| self.is_lock_guard_declaration(*earlier));
            let wrap = match (passed.last(), rest.first()) {
                _ if has_guard && rest.iter().all(|next| next.kind() == "return_statement") => {
                    insert_code_around(*store, &format!("mutant_unlock_early({MUTANT_NUMBER_PLACEHOLDER})"), "")
                }
                (Some(last), _) => {
                    let first: String = passed
                        .iter()
                        .map(|next| self.file.node_text_on_one_line(*next))
                        .collect();
                    let moved = format!(
                        "if (MUTANT({MUTANT_NUMBER_PLACEHOLDER})) {{ {first} MUTANT_PAUSE(); {} }} else {{ ",
                        self.file.node_text_on_one_line(*store)
                    );
                    surround_range(store.start_byte()..last.end_byte(), moved, " }")
                }
                (None, _) => continue,
            };
            self.file.add_mutant(MutationOperator::Late, *store, [wrap]);
        }
    }
}

/// The source insertions that evaluate the code `first` before a syntax node, and the code `last` after it if the node is a whole
/// statement.
fn insert_code_around(node: Node<'_>, first: &str, last: &str) -> TextInsertedAroundRange {
    match (node.kind(), statement_of_expression(node).unwrap_or(node)) {
        ("declaration", _) => surround_range(node.byte_range(), format!("{first}; "), format!(" {last};")),
        (_, statement) if statement.kind() == "expression_statement" => {
            surround_range(statement.byte_range(), format!("{{ {first}; "), format!(" {last}; }}"))
        }
        _ => surround_range(node.byte_range(), format!("({first}, "), ")"),
    }
}

/// The statement that consists of this expression.
fn statement_of_expression(expression: Node<'_>) -> Option<Node<'_>> {
    expression
        .parent()
        .filter(|parent| parent.kind() == "expression_statement")
}

fn expression_of_statement(statement: Node<'_>) -> Option<Node<'_>> {
    non_comment_children(statement)
        .pop()
        .filter(|_| statement.kind() == "expression_statement")
}

/// The expression that an `if` or a `while` tests, unless it declares a variable.
fn condition_expression(statement: Node<'_>) -> Option<Node<'_>> {
    let condition = non_comment_children(statement.child_by_field_name("condition")?).pop();
    condition.filter(|condition| condition.kind() != "declaration")
}
