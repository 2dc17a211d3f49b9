//! The mutation operators for Rust. The inserted code calls `benches/corpus/runtime/mutants.rs`.
//!
//! Safe Rust cannot use data without its lock, so the operator `nolock` (omit a lock) does not apply. Nor does `swap` (reverse two nested
//! locks), which needs the outer mutex at the inner lock. Tests in the source files are left unchanged.

use tree_sitter::Node;

use super::super::mutant::{MUTANT_NUMBER_PLACEHOLDER, MutationOperator, TextInsertedAroundRange};
use super::{FileMutantCollector, ParsedCall, ancestor_nodes, non_comment_children, surround_range};

const NON_RELAXED_ORDERINGS: [&str; 4] = ["Acquire", "Release", "AcqRel", "SeqCst"];
const SEQ_CST_SOURCE_TEXT: &str = "mutants::Ordering::SeqCst";

/// Adds to `file` the mutants of this syntax node and of all nodes below it.
pub(super) fn collect_rust_mutants(file: &mut FileMutantCollector<'_>, node: Node<'_>) {
    match node.kind() {
        "mod_item" | "function_item" if has_test_attribute(file, node) => return,
        "call_expression" => ParsedCall::from_syntax_node(node)
            .into_iter()
            .for_each(|call| add_call_mutants(file, &call)),
        "if_expression" => add_relock_after_check_mutant(file, node),
        "while_expression" => add_wait_only_once_mutant(file, node),
        "block" => add_delayed_store_mutants(file, node),
        _ => {}
    }
    for child in non_comment_children(node) {
        collect_rust_mutants(file, child);
    }
}

fn has_test_attribute(file: &FileMutantCollector<'_>, item: Node<'_>) -> bool {
    let earlier = std::iter::successors(item.prev_named_sibling(), Node::prev_named_sibling);
    let mut attributes = earlier.take_while(|node| node.kind() == "attribute_item");
    attributes.any(|attribute| {
        let text = file.node_text(attribute);
        text == "#[test]" || text.starts_with("#[cfg(test") || text.starts_with("#[cfg(all(test")
    })
}

fn is_notify_function_name(name: &str) -> bool {
    let starts = |prefix: &str| name == prefix || name.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('_'));
    ["notify", "wake", "unpark", "fire"].into_iter().any(starts)
}

fn is_wait_function_name(name: &str) -> bool {
    name.starts_with("wait") || name.starts_with("park")
}

/// The name of the memory ordering that an argument passes, such as `Acquire` for `Ordering::Acquire`. `None` for any other argument.
fn memory_ordering_name<'a>(file: &FileMutantCollector<'a>, argument: Node<'_>) -> Option<&'a str> {
    let name = file.node_text(argument).rsplit("::").next()?;
    (name == "Relaxed" || NON_RELAXED_ORDERINGS.contains(&name)).then_some(name)
}

fn add_call_mutants(file: &mut FileMutantCollector<'_>, call: &ParsedCall<'_>) {
    let name = file.node_text(call.name);
    let texts: Vec<&str> = call
        .arguments
        .iter()
        .map(|argument| file.node_text(*argument))
        .collect();
    match (name, &texts[..], call.receiver) {
        ("fence" | "full_fence", ..) => add_call_replacement_mutant(file, MutationOperator::Order, call, "()"),
        ("join", [], Some(_)) => {
            let is_statement = |node: &Node<'_>| node.kind() == "expression_statement";
            let outer = ancestor_nodes(call.node)
                .take_while(|node| node.kind() != "block")
                .find(is_statement);
            if let Some(statement) = outer {
                let skip = surround_range(
                    statement.byte_range(),
                    format!("if !mutants::on({MUTANT_NUMBER_PLACEHOLDER}) {{ "),
                    " }",
                );
                file.add_mutant(MutationOperator::Join, call.name, [skip]);
            }
        }
        (.., Some(receiver)) if is_notify_function_name(name) => {
            add_call_replacement_mutant(file, MutationOperator::Drop, call, "Default::default()");
            match (name, &texts[..]) {
                ("notify_all", []) => add_call_replacement_mutant(
                    file,
                    MutationOperator::One,
                    call,
                    &call.text_with_callee_renamed(file, "notify_one"),
                ),
                ("notify", [count]) if count.ends_with("usize::MAX") => {
                    add_call_replacement_mutant(
                        file,
                        MutationOperator::One,
                        call,
                        &format!("{}.notify(1)", file.node_text_on_one_line(receiver)),
                    );
                }
                _ => {}
            }
        }
        (_, [argument, ..], Some(_)) if is_wait_function_name(name) => {
            let guard = LockGuardVariable::last_declared_before(file, call.node)
                .filter(|guard| guard.name == argument.trim_start_matches("&mut "));
            if let Some(guard) = guard {
                let reopen = surround_range(
                    call.node.byte_range(),
                    format!("({{ {} ", guard.unlock_and_relock_code()),
                    " })",
                );
                file.add_mutant(MutationOperator::Gap, call.name, [reopen]);
            }
        }
        _ => {
            if let Some(halves) = rmw_as_load_and_store(file, call) {
                add_call_replacement_mutant(file, MutationOperator::Rmw, call, &halves);
            }
            let is_strong =
                |argument: &&Node<'_>| memory_ordering_name(file, **argument).is_some_and(|order| order != "Relaxed");
            let weaken = |argument: &Node<'_>| {
                surround_range(
                    argument.byte_range(),
                    format!("mutants::order({MUTANT_NUMBER_PLACEHOLDER}, "),
                    ")",
                )
            };
            let wraps: Vec<TextInsertedAroundRange> = call.arguments.iter().filter(is_strong).map(weaken).collect();
            if !wraps.is_empty() {
                file.add_mutant(MutationOperator::Order, call.name, wraps);
            }
        }
    }
}

/// Adds a mutant that evaluates other code in place of a call.
fn add_call_replacement_mutant(
    file: &mut FileMutantCollector<'_>,
    operator: MutationOperator,
    call: &ParsedCall<'_>,
    other: &str,
) {
    let choice = format!("(if mutants::on({MUTANT_NUMBER_PLACEHOLDER}) {{ {other} }} else {{ ");
    file.add_mutant(
        operator,
        call.name,
        [surround_range(call.node.byte_range(), choice, " })")],
    );
}

/// The code that does a read-modify-write operation as a load and a store.
fn rmw_as_load_and_store(file: &FileMutantCollector<'_>, call: &ParsedCall<'_>) -> Option<String> {
    memory_ordering_name(file, *call.arguments.last()?)?;
    let store = |value: &str| format!("mutant_atomic.store({value}, {SEQ_CST_SOURCE_TEXT});");
    let update = |value: &str| store(value) + " mutant_old";
    let rest = match (file.node_text(call.name), &call.arguments[..]) {
        ("fetch_add", [_, _]) => update("mutant_old.wrapping_add(mutant_operand)"),
        ("fetch_sub", [_, _]) => update("mutant_old.wrapping_sub(mutant_operand)"),
        ("fetch_or", [_, _]) => update("mutant_old | mutant_operand"),
        ("fetch_and", [_, _]) => update("mutant_old & mutant_operand"),
        ("fetch_xor", [_, _]) => update("mutant_old ^ mutant_operand"),
        ("swap", [_, _]) => update("mutant_operand"),
        ("compare_exchange" | "compare_exchange_weak", [_, next, _, _]) => {
            let store = store(&file.node_text_on_one_line(*next));
            format!("if mutant_old == mutant_operand {{ {store} Ok(mutant_old) }} else {{ Err(mutant_old) }}")
        }
        _ => return None,
    };
    let (atomic, operand) = (
        file.node_text_on_one_line(call.receiver?),
        file.node_text_on_one_line(call.arguments[0]),
    );
    Some(format!(
        "let (mutant_atomic, mutant_operand) = (&({atomic}), {operand}); \
         let mutant_old = mutant_atomic.load({SEQ_CST_SOURCE_TEXT}); mutants::pause(); {rest}"
    ))
}

/// A lock guard: a variable that is declared as `let mut NAME = ….lock()…;`.
struct LockGuardVariable<'a> {
    name: &'a str,
    lock: String,
}

impl<'a> LockGuardVariable<'a> {
    /// The latest lock guard that is declared before a node, in one of the blocks around it. The search stops at a closure, which cannot
    /// drop a guard that it borrows.
    fn last_declared_before(file: &FileMutantCollector<'a>, node: Node<'_>) -> Option<LockGuardVariable<'a>> {
        let around = ancestor_nodes(node).take_while(|outer| outer.kind() != "closure_expression");
        let blocks = around.filter(|outer| outer.kind() == "block");
        let statements = blocks.flat_map(|block| non_comment_children(block).into_iter().rev());
        let mut earlier = statements.filter(|statement| statement.end_byte() <= node.start_byte());
        earlier.find_map(|statement| {
            let (name, value) = (
                statement.child_by_field_name("pattern")?,
                statement.child_by_field_name("value")?,
            );
            let lock = file.node_text_on_one_line(value);
            let locks = ParsedCall::all_calls_within(value).any(|call| file.node_text(call.name).ends_with("lock"));
            let is_guard = locks && !lock.contains(".await") && file.node_text(statement).starts_with("let mut ");
            is_guard.then(|| LockGuardVariable {
                name: file.node_text(name),
                lock,
            })
        })
    }

    /// The source text of a statement that, if the mutant is enabled, unlocks this guard's mutex and locks it again.
    fn unlock_and_relock_code(&self) -> String {
        let LockGuardVariable { name, lock } = self;
        format!("if mutants::on({MUTANT_NUMBER_PLACEHOLDER}) {{ drop({name}); mutants::pause(); {name} = {lock}; }}")
    }
}

fn add_relock_after_check_mutant(file: &mut FileMutantCollector<'_>, expression: Node<'_>) {
    let condition = expression.child_by_field_name("condition");
    if let Some(condition) = condition.filter(|condition| !condition.kind().starts_with("let_"))
        && let Some(guard) = LockGuardVariable::last_declared_before(file, expression)
    {
        let after = format!("; {} mutant_holds }})", guard.unlock_and_relock_code());
        let wrap = surround_range(condition.byte_range(), "({ let mutant_holds = ", after);
        file.add_mutant(MutationOperator::Split, expression, [wrap]);
    }
}

fn add_wait_only_once_mutant(file: &mut FileMutantCollector<'_>, expression: Node<'_>) {
    if let Some(body) = expression.child_by_field_name("body")
        && ParsedCall::all_calls_within(body).any(|call| is_wait_function_name(file.node_text(call.name)))
    {
        let leave = surround_range(
            body.byte_range(),
            "{ ",
            format!("; if mutants::on({MUTANT_NUMBER_PLACEHOLDER}) {{ break; }} }}"),
        );
        file.add_mutant(MutationOperator::Once, expression, [leave]);
    }
}

/// The call that a statement consists of.
fn call_of_statement(statement: Node<'_>) -> Option<ParsedCall<'_>> {
    match statement.kind() {
        "expression_statement" => ParsedCall::from_syntax_node(non_comment_children(statement).pop()?),
        _ => None,
    }
}

/// Whether a call makes earlier stores visible to other threads: a notification, an unlock, or an atomic operation with release ordering.
fn publishes_earlier_stores(file: &FileMutantCollector<'_>, call: &ParsedCall<'_>) -> bool {
    let order = call
        .arguments
        .last()
        .and_then(|argument| memory_ordering_name(file, *argument));
    let name = file.node_text(call.name);
    is_notify_function_name(name)
        || name.starts_with("unlock")
        || name != "fence" && matches!(order, Some("Release" | "AcqRel" | "SeqCst"))
}

fn add_delayed_store_mutants(file: &mut FileMutantCollector<'_>, block: Node<'_>) {
    let mut moved_until = 0;
    for &[store, next] in non_comment_children(block).array_windows() {
        let is_store = store.kind() == "expression_statement"
            && non_comment_children(store).pop().is_some_and(|expression| {
                let kinds = [
                    "call_expression",
                    "unsafe_block",
                    "assignment_expression",
                    "compound_assignment_expr",
                ];
                kinds.contains(&expression.kind())
            });
        // Two such mutants must not share a statement, since their wraps would not nest.
        if is_store
            && store.start_byte() >= moved_until
            && call_of_statement(next).is_some_and(|call| publishes_earlier_stores(file, &call))
        {
            let (first, second) = (file.node_text_on_one_line(next), file.node_text_on_one_line(store));
            let moved = format!(
                "if mutants::on({MUTANT_NUMBER_PLACEHOLDER}) {{ {first} mutants::pause(); {second}; }} else {{ "
            );
            file.add_mutant(
                MutationOperator::Late,
                store,
                [surround_range(store.start_byte()..next.end_byte(), moved, " }")],
            );
            moved_until = next.end_byte();
        }
    }
}
