//! The mutation operators for Rust. The inserted code calls `benches/corpus/runtime/mutants.rs`.
//!
//! Safe Rust cannot use data without its lock, so `nolock` does not apply. Nor does `swap`, which needs the outer mutex at the
//! inner lock. Tests in the source files are left unchanged.

use tree_sitter::Node;

use super::super::mutant::{ID, Operator, Wrap};
use super::{Call, File, ancestors, children, wrap};

const STRONG_ORDERS: [&str; 4] = ["Acquire", "Release", "AcqRel", "SeqCst"];
const SEQ_CST: &str = "mutants::Ordering::SeqCst";

/// Adds the mutants in a node and below it.
pub(super) fn visit(file: &mut File<'_>, node: Node<'_>) {
    match node.kind() {
        "mod_item" | "function_item" if is_test(file, node) => return,
        "call_expression" => Call::of(node).into_iter().for_each(|call| mutate_call(file, &call)),
        "if_expression" => split(file, node),
        "while_expression" => once(file, node),
        "block" => late(file, node),
        _ => {}
    }
    for child in children(node) {
        visit(file, child);
    }
}

fn is_test(file: &File<'_>, item: Node<'_>) -> bool {
    let earlier = std::iter::successors(item.prev_named_sibling(), Node::prev_named_sibling);
    let mut attributes = earlier.take_while(|node| node.kind() == "attribute_item");
    attributes.any(|attribute| {
        let text = file.text(attribute);
        text == "#[test]" || text.starts_with("#[cfg(test") || text.starts_with("#[cfg(all(test")
    })
}

fn notifies(name: &str) -> bool {
    let starts = |prefix: &str| name == prefix || name.strip_prefix(prefix).is_some_and(|rest| rest.starts_with('_'));
    ["notify", "wake", "unpark", "fire"].into_iter().any(starts)
}

fn waits(name: &str) -> bool {
    name.starts_with("wait") || name.starts_with("park")
}

/// The last segment of an argument that names a memory order.
fn order_in<'a>(file: &File<'a>, argument: Node<'_>) -> Option<&'a str> {
    let name = file.text(argument).rsplit("::").next()?;
    (name == "Relaxed" || STRONG_ORDERS.contains(&name)).then_some(name)
}

fn mutate_call(file: &mut File<'_>, call: &Call<'_>) {
    let name = file.text(call.name);
    let texts: Vec<&str> = call.arguments.iter().map(|argument| file.text(*argument)).collect();
    match (name, &texts[..], call.receiver) {
        ("fence" | "full_fence", ..) => replace(file, Operator::Order, call, "()"),
        ("join", [], Some(_)) => {
            let is_statement = |node: &Node<'_>| node.kind() == "expression_statement";
            let outer = ancestors(call.node)
                .take_while(|node| node.kind() != "block")
                .find(is_statement);
            if let Some(statement) = outer {
                let skip = wrap(statement.byte_range(), format!("if !mutants::on({ID}) {{ "), " }");
                file.add(Operator::Join, call.name, [skip]);
            }
        }
        (.., Some(receiver)) if notifies(name) => {
            replace(file, Operator::Drop, call, "Default::default()");
            match (name, &texts[..]) {
                ("notify_all", []) => replace(file, Operator::One, call, &call.renamed(file, "notify_one")),
                ("notify", [count]) if count.ends_with("usize::MAX") => {
                    replace(file, Operator::One, call, &format!("{}.notify(1)", file.copy(receiver)));
                }
                _ => {}
            }
        }
        (_, [argument, ..], Some(_)) if waits(name) => {
            let guard =
                Guard::before(file, call.node).filter(|guard| guard.name == argument.trim_start_matches("&mut "));
            if let Some(guard) = guard {
                let reopen = wrap(call.node.byte_range(), format!("({{ {} ", guard.reopen()), " })");
                file.add(Operator::Gap, call.name, [reopen]);
            }
        }
        _ => {
            if let Some(halves) = in_halves(file, call) {
                replace(file, Operator::Rmw, call, &halves);
            }
            let is_strong = |argument: &&Node<'_>| order_in(file, **argument).is_some_and(|order| order != "Relaxed");
            let weaken = |argument: &Node<'_>| wrap(argument.byte_range(), format!("mutants::order({ID}, "), ")");
            let wraps: Vec<Wrap> = call.arguments.iter().filter(is_strong).map(weaken).collect();
            if !wraps.is_empty() {
                file.add(Operator::Order, call.name, wraps);
            }
        }
    }
}

/// Adds a mutant that evaluates other code in place of a call.
fn replace(file: &mut File<'_>, operator: Operator, call: &Call<'_>, other: &str) {
    let choice = format!("(if mutants::on({ID}) {{ {other} }} else {{ ");
    file.add(operator, call.name, [wrap(call.node.byte_range(), choice, " })")]);
}

/// The code that does a read-modify-write operation as a load and a store.
fn in_halves(file: &File<'_>, call: &Call<'_>) -> Option<String> {
    order_in(file, *call.arguments.last()?)?;
    let store = |value: &str| format!("mutant_atomic.store({value}, {SEQ_CST});");
    let update = |value: &str| store(value) + " mutant_old";
    let rest = match (file.text(call.name), &call.arguments[..]) {
        ("fetch_add", [_, _]) => update("mutant_old.wrapping_add(mutant_operand)"),
        ("fetch_sub", [_, _]) => update("mutant_old.wrapping_sub(mutant_operand)"),
        ("fetch_or", [_, _]) => update("mutant_old | mutant_operand"),
        ("fetch_and", [_, _]) => update("mutant_old & mutant_operand"),
        ("fetch_xor", [_, _]) => update("mutant_old ^ mutant_operand"),
        ("swap", [_, _]) => update("mutant_operand"),
        ("compare_exchange" | "compare_exchange_weak", [_, next, _, _]) => {
            let store = store(&file.copy(*next));
            format!("if mutant_old == mutant_operand {{ {store} Ok(mutant_old) }} else {{ Err(mutant_old) }}")
        }
        _ => return None,
    };
    let (atomic, operand) = (file.copy(call.receiver?), file.copy(call.arguments[0]));
    Some(format!(
        "let (mutant_atomic, mutant_operand) = (&({atomic}), {operand}); \
         let mutant_old = mutant_atomic.load({SEQ_CST}); mutants::pause(); {rest}"
    ))
}

/// A lock guard: a variable that is declared as `let mut NAME = ….lock()…;`.
struct Guard<'a> {
    name: &'a str,
    lock: String,
}

impl<'a> Guard<'a> {
    /// The latest lock guard that is declared before a node, in one of the blocks around it. The search stops at a closure, which cannot
    /// drop a guard that it borrows.
    fn before(file: &File<'a>, node: Node<'_>) -> Option<Guard<'a>> {
        let around = ancestors(node).take_while(|outer| outer.kind() != "closure_expression");
        let blocks = around.filter(|outer| outer.kind() == "block");
        let statements = blocks.flat_map(|block| children(block).into_iter().rev());
        let mut earlier = statements.filter(|statement| statement.end_byte() <= node.start_byte());
        earlier.find_map(|statement| {
            let (name, value) = (
                statement.child_by_field_name("pattern")?,
                statement.child_by_field_name("value")?,
            );
            let lock = file.copy(value);
            let locks = Call::all_in(value).any(|call| file.text(call.name).ends_with("lock"));
            let is_guard = locks && !lock.contains(".await") && file.text(statement).starts_with("let mut ");
            is_guard.then(|| Guard {
                name: file.text(name),
                lock,
            })
        })
    }

    /// The statement that unlocks the mutex and locks it again.
    fn reopen(&self) -> String {
        let Guard { name, lock } = self;
        format!("if mutants::on({ID}) {{ drop({name}); mutants::pause(); {name} = {lock}; }}")
    }
}

fn split(file: &mut File<'_>, expression: Node<'_>) {
    let condition = expression.child_by_field_name("condition");
    if let Some(condition) = condition.filter(|condition| !condition.kind().starts_with("let_"))
        && let Some(guard) = Guard::before(file, expression)
    {
        let after = format!("; {} mutant_holds }})", guard.reopen());
        let wrap = wrap(condition.byte_range(), "({ let mutant_holds = ", after);
        file.add(Operator::Split, expression, [wrap]);
    }
}

fn once(file: &mut File<'_>, expression: Node<'_>) {
    if let Some(body) = expression.child_by_field_name("body")
        && Call::all_in(body).any(|call| waits(file.text(call.name)))
    {
        let leave = wrap(
            body.byte_range(),
            "{ ",
            format!("; if mutants::on({ID}) {{ break; }} }}"),
        );
        file.add(Operator::Once, expression, [leave]);
    }
}

/// The call that a statement consists of.
fn call_of(statement: Node<'_>) -> Option<Call<'_>> {
    match statement.kind() {
        "expression_statement" => Call::of(children(statement).pop()?),
        _ => None,
    }
}

/// Whether a call makes earlier stores known to other threads.
fn publishes(file: &File<'_>, call: &Call<'_>) -> bool {
    let order = call.arguments.last().and_then(|argument| order_in(file, *argument));
    let name = file.text(call.name);
    notifies(name)
        || name.starts_with("unlock")
        || name != "fence" && matches!(order, Some("Release" | "AcqRel" | "SeqCst"))
}

fn late(file: &mut File<'_>, block: Node<'_>) {
    let mut moved_until = 0;
    for &[store, next] in children(block).array_windows() {
        let is_store = store.kind() == "expression_statement"
            && children(store).pop().is_some_and(|expression| {
                let kinds = [
                    "call_expression",
                    "unsafe_block",
                    "assignment_expression",
                    "compound_assignment_expr",
                ];
                kinds.contains(&expression.kind())
            });
        // Two such mutants must not share a statement, since their wraps would not nest.
        if is_store && store.start_byte() >= moved_until && call_of(next).is_some_and(|call| publishes(file, &call)) {
            let (first, second) = (file.copy(next), file.copy(store));
            let moved = format!("if mutants::on({ID}) {{ {first} mutants::pause(); {second}; }} else {{ ");
            file.add(
                Operator::Late,
                store,
                [wrap(store.start_byte()..next.end_byte(), moved, " }")],
            );
            moved_until = next.end_byte();
        }
    }
}
