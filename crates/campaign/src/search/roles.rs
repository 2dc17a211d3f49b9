//! Recognises standard library operations by their call stacks, so that the exhaustive search treats each as one event or ignores it.
//!
//! An operation that is not recognised is a separate event. That is always correct, and only costs more executions.

use deadheat_model::Known;
use deadheat_model::SiteKind::{self, AtomicCompareExchange, AtomicLoad, AtomicUpdate, Fence, WeakExchange};
use deadheat_model::execution::{DporCallStackTreatment, Primitive};
use deadheat_report::finding::Frame;

/// The type of the thread-local variable in which Rust's test harness captures output.
const RUST_OUTPUT_CAPTURE_TYPE: &str =
    "Cell<core::option::Option<alloc::sync::Arc<std::sync::poison::mutex::Mutex<alloc::vec::Vec<u8";

/// A function's own name, without its path, its generic arguments and its parameters.
fn bare_function_name(frame: &Frame) -> String {
    let mut depth = 0_usize;
    let outside = frame.function.chars().filter(|c| {
        let before = depth;
        depth = match c {
            '<' | '(' | '[' => depth + 1,
            '>' | ')' | ']' => depth.saturating_sub(1),
            _ => depth,
        };
        before == 0 && depth == 0
    });
    let plain: String = outside.collect();
    let last = plain
        .trim_end_matches(" const")
        .trim_end_matches("::")
        .rsplit([':', ' '])
        .next();
    last.unwrap_or_default().into()
}

fn is_atomic_wrapper_frame(frame: &Frame) -> bool {
    Known::AtomicWrapper.has_pattern_in(&frame.file)
        || bare_function_name(frame).starts_with("__libcpp_atomic_refcount")
}

/// Decides how the exhaustive search treats an atomic operation, or another call if `kind` is `None`. `frames` begin with the innermost.
pub fn classify_operation(kind: Option<SiteKind>, size: u8, frames: &[Frame]) -> DporCallStackTreatment {
    let is_library = |frame: &&Frame| frame.of_system() && !Known::RustCaller.is(&bare_function_name(frame));
    let library = &frames[..frames.iter().take_while(is_library).count()];
    let (wrappers, own) = library.split_at(
        library
            .iter()
            .take_while(|frame| is_atomic_wrapper_frame(frame))
            .count(),
    );
    let Some(first) = own.first() else {
        return DporCallStackTreatment::Plain;
    };
    let kind_of_access = kind.map(|kind| {
        if kind == WeakExchange {
            AtomicCompareExchange
        } else {
            kind
        }
    });
    // The futex call of a wait first loads the word once more.
    let is_direct = !wrappers.iter().any(|frame| frame.file.contains("futex"));
    let role = match first.file.ends_with(".rs") {
        true => (role_in_rust_std_internals(kind, size, own, frames))
            .or_else(|| role_in_rust_sync_primitive(kind_of_access.filter(|_| is_direct), own))
            .or_else(|| role_in_rust_arc(kind, own)),
        false => role_in_shared_ptr(kind, first).or_else(|| role_of_waiter_count_load(kind, first)),
    };
    match role {
        Some(_) if matches!(kind, Some(WeakExchange | Fence)) => DporCallStackTreatment::Hidden,
        // Such a compare-exchange is always retried.
        None if kind == Some(WeakExchange) && first.file.contains("std/src/") => DporCallStackTreatment::Hidden,
        role => role.unwrap_or(DporCallStackTreatment::Plain),
    }
}

/// Whether an operation increments a reference count for a thread that already holds a reference, or only loads the count before the
/// deciding update.
pub fn is_order_neutral_refcount_op(frames: &[Frame]) -> bool {
    let is_in = |at: usize, function: &str| {
        let frame = frames
            .get(at)
            .filter(|frame| frame.of_system() && frame.file.contains("shared_ptr"));
        frame.is_some_and(|frame| bare_function_name(frame) == function)
    };
    // The update of a release is made in a wrapper, and only its load in the function itself.
    is_in(0, "_M_release")
        || is_in(0, "_M_get_use_count") && is_in(1, "_M_add_ref_lock_nothrow")
        || classify_operation(Some(AtomicUpdate), 0, frames) == DporCallStackTreatment::Retain
}

/// Whether the atomic update with this stack decrements a reference count.
pub fn is_refcount_decrement(frames: &[Frame]) -> bool {
    matches!(
        classify_operation(Some(AtomicUpdate), 0, frames),
        DporCallStackTreatment::Release(_)
    )
}

/// Whether an operation is made by a function that is named like a try-lock.
pub fn is_try_lock(frames: &[Frame]) -> bool {
    frames
        .iter()
        .any(|frame| Known::TryLock.has_pattern_in(&bare_function_name(frame)))
}

/// The name of the innermost drop glue function on the stack, which contains the dropped type; empty if there is none.
fn innermost_drop_glue_name(frames: &[Frame]) -> &str {
    let glue = frames.iter().find(|frame| {
        bare_function_name(frame).starts_with("drop_in_place") || bare_function_name(frame) == "drop_glue"
    });
    glue.map_or("", |frame| &frame.function)
}

fn role_in_rust_std_internals(
    kind: Option<SiteKind>,
    size: u8,
    own: &[Frame],
    all: &[Frame],
) -> Option<DporCallStackTreatment> {
    let has = |function: &str| own.iter().any(|frame| bare_function_name(frame) == function);
    let is_scoped = own[0].file.ends_with("thread/scoped.rs");
    if !own
        .iter()
        .any(|frame| Known::RustScaffolding.has_pattern_in(&frame.file))
    {
        return Known::RustPrivate
            .has_pattern_in(&own[0].file)
            .then_some(DporCallStackTreatment::Hidden);
    }
    Some(match bare_function_name(&own[0]).as_str() {
        "increment_num_running_threads" if is_scoped => DporCallStackTreatment::ScopeSpawn,
        "scope" if is_scoped && kind == Some(AtomicLoad) && size == 8 => DporCallStackTreatment::ScopeWait,
        _ if has("is_finished") => DporCallStackTreatment::Unmodelled,
        _ if has("delete_current_info") => DporCallStackTreatment::Teardown,
        // A thread drops its result's packet, and only the library is left on its stack.
        "drop"
            if innermost_drop_glue_name(own).contains("Packet<")
                && all.iter().all(|frame| frame.of_system() || frame.file.is_empty())
                && !has("join") =>
        {
            DporCallStackTreatment::Teardown
        }
        _ => DporCallStackTreatment::Hidden,
    })
}

fn role_in_rust_sync_primitive(kind: Option<SiteKind>, own: &[Frame]) -> Option<DporCallStackTreatment> {
    let object = |frame: &Frame| {
        Some(
            frame
                .file
                .strip_suffix("/futex.rs")?
                .split_once("std/src/sys/sync/")?
                .1
                .to_owned(),
        )
    };
    let is_in_wait = own.get(1).and_then(object).is_some_and(|outer| outer == "condvar");
    let is_timed = own.iter().any(|frame| bare_function_name(frame) == "wait_timeout");
    Some(
        match (object(&own[0])?.as_str(), bare_function_name(&own[0]).as_str(), kind) {
            ("mutex", "lock", Some(_)) => DporCallStackTreatment::Mutex(Primitive::Lock),
            ("mutex", "try_lock", Some(_)) => DporCallStackTreatment::Mutex(Primitive::TryLock),
            ("mutex", "unlock", Some(_)) if is_in_wait => DporCallStackTreatment::WaitUnlock,
            ("mutex", "unlock", Some(_)) => DporCallStackTreatment::Mutex(Primitive::Unlock),
            ("condvar", "notify_one", Some(_)) => DporCallStackTreatment::Notify(Primitive::TryDecrement),
            ("condvar", "notify_all", Some(_)) => DporCallStackTreatment::Notify(Primitive::Broadcast),
            ("condvar", _, Some(AtomicLoad)) => DporCallStackTreatment::Wait(is_timed),
            ("rwlock", "read", Some(AtomicLoad)) => DporCallStackTreatment::Word(Primitive::ReadLock),
            ("rwlock", "try_read", Some(AtomicLoad)) => DporCallStackTreatment::Word(Primitive::TryReadLock),
            ("rwlock", "write", Some(_)) => DporCallStackTreatment::Word(Primitive::Lock),
            ("rwlock", "try_write", Some(AtomicLoad)) => DporCallStackTreatment::Word(Primitive::TryLock),
            ("rwlock", "read_unlock", Some(_)) => DporCallStackTreatment::Word(Primitive::Decrement),
            ("rwlock", "write_unlock", Some(_)) => DporCallStackTreatment::Word(Primitive::Unlock),
            ("rwlock", "downgrade", Some(_)) => DporCallStackTreatment::Word(Primitive::Downgrade),
            ("thread_parking", "park", Some(AtomicUpdate)) => DporCallStackTreatment::Word(Primitive::Park),
            ("thread_parking", "unpark", Some(AtomicUpdate)) => DporCallStackTreatment::Word(Primitive::Unpark),
            ("rwlock", "read" | "try_read" | "try_write", Some(_)) | ("condvar", ..) => DporCallStackTreatment::Hidden,
            _ => return None,
        },
    )
}

fn role_in_rust_arc(kind: Option<SiteKind>, own: &[Frame]) -> Option<DporCallStackTreatment> {
    if !own[0].file.ends_with("alloc/src/sync.rs") || !matches!(kind, Some(AtomicUpdate | Fence)) {
        return None;
    }
    let is_of_handle =
        |frame: &Frame| frame.file.ends_with("std/src/thread/thread.rs") || frame.file.ends_with("mpmc/context.rs");
    let of = innermost_drop_glue_name(own)
        .split_once('<')
        .map_or("", |(_, of)| of.trim_start_matches("alloc::sync::"));
    let ends_capture =
        |frame: &Frame| bare_function_name(frame) == "destroy" && frame.function.contains(RUST_OUTPUT_CAPTURE_TYPE);
    match bare_function_name(&own[0]).as_str() {
        "clone"
            if own
                .iter()
                .take_while(|frame| bare_function_name(frame) == "clone")
                .any(is_of_handle) =>
        {
            Some(DporCallStackTreatment::Hidden)
        }
        "clone" => Some(DporCallStackTreatment::Retain),
        "drop" if Known::RustHandle.starts(of) || own.iter().any(ends_capture) => Some(DporCallStackTreatment::Hidden),
        "drop" | "into_inner" if kind == Some(AtomicUpdate) => Some(DporCallStackTreatment::Release(1)),
        _ => None,
    }
}

/// Recognises the load of the waiter count in libstdc++'s `notify`. That code relies on each waiter's futex call to order the load, as
/// deadheat's runtime does.
fn role_of_waiter_count_load(kind: Option<SiteKind>, first: &Frame) -> Option<DporCallStackTreatment> {
    let is_check =
        kind == Some(AtomicLoad) && first.file.ends_with("/atomic_wait.h") && bare_function_name(first) == "_M_waiting";
    is_check.then_some(DporCallStackTreatment::Strict)
}

/// Recognises the reference count operations of `shared_ptr` in libstdc++ and in libc++, whose counts start at 0.
fn role_in_shared_ptr(kind: Option<SiteKind>, first: &Frame) -> Option<DporCallStackTreatment> {
    match (bare_function_name(first).as_str(), kind?) {
        _ if !first.file.contains("shared_ptr") && !first.file.contains("shared_count") => None,
        ("_M_release", AtomicLoad) => Some(DporCallStackTreatment::ReleaseCheck),
        ("_M_release" | "_M_release_last_use" | "_M_weak_release", AtomicUpdate) => {
            Some(DporCallStackTreatment::Release(1))
        }
        ("__release_shared", AtomicUpdate) => Some(DporCallStackTreatment::Release(0)),
        ("_M_add_ref_copy" | "_M_weak_add_ref" | "__add_shared" | "__add_weak", AtomicUpdate) => {
            Some(DporCallStackTreatment::Retain)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames(all: &[(&str, &str)]) -> Vec<Frame> {
        let frame = |(function, file): &(&str, &str)| Frame {
            function: (*function).into(),
            file: (*file).into(),
            ..Frame::default()
        };
        all.iter().map(frame).collect()
    }

    const WRAPPER: (&str, &str) = (
        "core::sync::atomic::atomic_sub::<usize>",
        "library/core/src/sync/atomic.rs",
    );
    const USER: (&str, &str) = ("app::work", "src/main.rs");

    #[test]
    fn a_library_mutex_is_one_operation_and_a_users_own_is_not() {
        let lock = |file| frames(&[WRAPPER, ("<Mutex>::lock", file), USER]);
        let role_in = |file| classify_operation(Some(AtomicCompareExchange), 4, &lock(file));
        assert_eq!(
            role_in("library/std/src/sys/sync/mutex/futex.rs"),
            DporCallStackTreatment::Mutex(Primitive::Lock)
        );
        assert_eq!(role_in("src/sys/sync/mutex/futex.rs"), DporCallStackTreatment::Plain);
    }

    #[test]
    fn a_copy_of_a_shared_pointer_is_neutral_and_its_release_is_not() {
        let base = |function| (function, "/usr/include/c++/12/bits/shared_ptr_base.h");
        let update = ("__gnu_cxx::__atomic_add", "/usr/include/c++/12/ext/atomicity.h");
        let neutral = |stack: &[(&str, &str)]| is_order_neutral_refcount_op(&frames(stack));
        assert!(neutral(&[update, base("_M_add_ref_copy"), USER]) && neutral(&[base("_M_release"), USER]));
        assert!(!neutral(&[update, base("_M_release"), USER]));
        assert!(!neutral(&[base("_M_get_use_count"), base("use_count"), USER]));
        assert!(!neutral(&[base("_M_add_ref_lock_nothrow"), USER]));
    }

    #[test]
    fn only_the_harnesss_own_reference_counts_are_hidden() {
        let drop = (
            "<alloc::sync::Arc<T> as core::ops::drop::Drop>::drop",
            "library/alloc/src/sync.rs",
        );
        let role_under = |function: &str| {
            classify_operation(
                Some(AtomicUpdate),
                8,
                &frames(&[WRAPPER, drop, (function, "library/core/src/ptr/mod.rs")]),
            )
        };
        assert_eq!(
            role_under("core::ptr::drop_in_place::<alloc::sync::Arc<app::Queue>>"),
            DporCallStackTreatment::Release(1)
        );
        assert_eq!(
            role_under("core::ptr::drop_in_place::<alloc::sync::Arc<std::thread::thread::Inner>>"),
            DporCallStackTreatment::Hidden
        );
        assert_eq!(
            role_under(&format!(
                "eager::destroy::<core::cell::{RUST_OUTPUT_CAPTURE_TYPE}>>>>>>"
            )),
            DporCallStackTreatment::Hidden
        );
    }
}
