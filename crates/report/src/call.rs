//! A step of a trace as the user's code sees it: the statement, and the library function or lock wrapper that it calls.

use crate::frame::Frame;
use crate::names;
pub use crate::trace::Effect;

/// The user's statement in a stack, and the function that it calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call {
    /// The stack frame of the user's statement.
    pub at: Frame,
    /// The function that the statement calls. `None` if the statement makes the access itself, or by one atomic operation.
    pub callee: Option<String>,
    /// Whether the called function locks or unlocks, judged by its name.
    pub effect: Option<Effect>,
    /// Whether the called function is the user's own lock wrapper, and not a library function.
    pub is_wrapper: bool,
}

impl Call {
    /// Finds the user's statement in a stack; `None` if no frame is in the user's code. With `through_wrappers`, the user's own lock
    /// functions count as library functions.
    pub fn of(stack: &[Frame], through_wrappers: bool) -> Option<Call> {
        let innermost = stack.iter().position(is_statement)?;
        // A wrapper may leave the work to a function with any name, such as `lockImpl`.
        let is_in_wrapper = |at: usize| stack[at..].iter().take(2).any(is_lock_wrapper);
        let is_caller = |at: &usize| is_statement(&stack[*at]) && !(through_wrappers && is_in_wrapper(*at));
        let index = (0..stack.len()).find(is_caller).unwrap_or(innermost);
        let inside = &stack[..index];
        let is_atomic_operation = |frame: &&Frame| frame.of_system() && frame.file_name().contains("atomic");
        let callee = inside.last().filter(|frame| !is_atomic_operation(frame));
        Some(Call {
            at: stack[index].clone(),
            callee: callee.map(|frame| names::short_library_function_name(&frame.function)),
            effect: callee.and_then(|callee| lock_effect_of_callee(callee, inside)),
            is_wrapper: index > innermost,
        })
    }
}

/// Whether a frame is a statement that the user wrote. rustc places code that it generates on the first line of a crate.
pub fn is_statement(frame: &Frame) -> bool {
    frame.of_user() && !(frame.line == 1 && frame.column <= 1 && frame.file.ends_with(".rs"))
}

/// The lower-case words of a function's own name: `try` and `lock` of `Mutex::TryLock`.
fn function_name_words(frame: &Frame) -> Vec<String> {
    let name = names::short_library_function_name(&frame.function);
    let mut words = vec![String::new()];
    for c in name.rsplit("::").next().unwrap_or_default().chars() {
        if !c.is_alphabetic() || c.is_uppercase() {
            words.push(String::new());
        }
        if let Some(word) = words.last_mut().filter(|_| c.is_alphabetic()) {
            word.extend(c.to_lowercase());
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

fn is_lock_wrapper(frame: &Frame) -> bool {
    const LOCK_FUNCTION_WORDS: [&str; 10] = [
        "lock", "unlock", "rdlock", "wrlock", "trylock", "spinlock", "locker", "guard", "enter", "leave",
    ];
    let words = function_name_words(frame);
    let does_more = words
        .iter()
        .any(|word| ["under", "with", "without", "no"].contains(&word.as_str()));
    !does_more
        && words
            .last()
            .is_some_and(|word| LOCK_FUNCTION_WORDS.contains(&word.as_str()))
}

fn lock_effect_of_callee(callee: &Frame, inside: &[Frame]) -> Option<Effect> {
    let has = |frame: &Frame, any: &[&str]| {
        function_name_words(frame)
            .iter()
            .any(|word| any.contains(&word.as_str()))
    };
    let name = names::short_library_function_name(&callee.function);
    if has(callee, &["drop"]) || name.contains('~') {
        let unlocks = callee.function.contains("Guard") || inside.iter().any(|frame| has(frame, &["unlock"]));
        return unlocks.then_some(Effect::Unlocks);
    }
    // One poll of an async lock may or may not acquire it.
    if callee.function.contains("{closure") || callee.function.contains("{async") {
        return None;
    }
    if has(callee, &["unlock"]) {
        return Some(Effect::Unlocks);
    }
    let locks =
        has(callee, &["lock", "rdlock", "wrlock"]) || name.contains("RwLock::") && has(callee, &["read", "write"]);
    (locks && !has(callee, &["try", "timed", "is"])).then_some(Effect::Locks)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REGISTRY: &str = "/c/registry/src/index/lock_api-0.4.1/src/mutex.rs";
    const ATOMIC: &str = "library/core/src/sync/atomic.rs";

    fn call(frames: &[(&str, &str)], through_wrappers: bool) -> (String, Option<String>, Option<Effect>) {
        let frame = |(function, file): &(&str, &str)| Frame {
            function: (*function).into(),
            file: (*file).into(),
            line: 7,
            ..Frame::default()
        };
        let call = Call::of(&frames.iter().map(frame).collect::<Vec<_>>(), through_wrappers).unwrap();
        (call.at.function, call.callee, call.effect)
    }

    #[test]
    fn a_library_call_is_named_by_its_entry() {
        for (function, name, effect) in [
            (
                "<lock_api::mutex::Mutex<R, i64>>::lock",
                "Mutex::lock",
                Some(Effect::Locks),
            ),
            ("<lock_api::mutex::Mutex<R, i64>>::try_lock", "Mutex::try_lock", None),
            (
                "<lock_api::rwlock::RwLock<R, u8>>::read",
                "RwLock::read",
                Some(Effect::Locks),
            ),
            ("<std::fs::File>::read", "File::read", None),
            (
                "core::ptr::drop_in_place::<MutexGuard<u8>>",
                "drop",
                Some(Effect::Unlocks),
            ),
            ("core::ptr::drop_in_place::<Arc<u8>>", "drop", None),
        ] {
            let stack = [("swap", ATOMIC), (function, REGISTRY), ("sell", "src/lib.rs")];
            assert_eq!(call(&stack, true), ("sell".into(), Some(name.into()), effect));
        }
    }

    #[test]
    fn the_users_lock_is_a_call_only_on_request() {
        let stack = [("swap", ATOMIC), ("SpinLock", "a.rs"), ("sell", "a.rs")];
        let locks = ("sell".into(), Some("SpinLock".into()), Some(Effect::Locks));
        assert_eq!(call(&stack, true), locks);
        assert_eq!(call(&stack, false), ("SpinLock".into(), None, None));
    }
}
