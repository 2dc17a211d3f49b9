//! The names of a finding that each type of suppression is matched against.
//!
//! ThreadSanitizer's stacks start with a frame for the intercepted library function. Ours start at its caller, so that
//! frame's name is added here.

use super::Type;
use crate::finding::{Access, Finding, Frame, Misuse, Thread};
use crate::source::Sources;
use deadheat_model::{AccessKind, FindingKind, MisuseKind};

/// `std::string` as other tools print it, after [`normalised`].
const EXPANDED_STD_STRING: &str = "std::__cxx11::basic_string<char, std::char_traits<char>, std::allocator<char>>";

/// Sets of a finding's names (functions, files, modules, variables), each with the suppression types that are matched against it.
type NamesBySuppressionType = Vec<(&'static [Type], Vec<String>)>;

pub(super) fn of(finding: &Finding, sources: &mut Sources) -> NamesBySuppressionType {
    let mut all = NamesBySuppressionType::new();
    let stacks = stacks_of_finding(finding);
    let mut anywhere = matchable_names_of_frames(stacks.iter().copied().flatten());
    for created in threads_of_finding(finding)
        .map(|thread| &thread.created)
        .filter(|stack| !stack.is_empty())
    {
        anywhere.extend(matchable_names_of_frames(created));
        anywhere.push("pthread_create".into());
    }
    all.push((&[Type::CalledFromLibrary], library_caller_modules(finding, sources)));
    all.push((&[Type::Option], tsan_options_disabling_finding(finding)));
    let decisive = matchable_names_of_frames(failure_cause_stacks(finding).flatten());
    // ThreadSanitizer's rules for races are those for uses after free, too.
    if finding.kind == FindingKind::DataRace || finding.freed.is_some() {
        let mut top = matchable_names_of_frames(stacks.iter().filter_map(|stack| stack.first()));
        top.extend(
            finding
                .accesses
                .iter()
                .flat_map(|access| library_callee_names(access, sources)),
        );
        top.extend(finding.freed.iter().flat_map(|_| DEALLOCATORS.map(String::from)));
        all.push((&[Type::Race, Type::RaceTop], top));
        let global = finding.object.iter().filter(|object| object.kind == "global");
        let variables = global.filter_map(|object| object.name.as_ref()?.split(['.', '[']).next());
        all.push((
            &[Type::Race],
            variables.map(String::from).chain(anywhere.clone()).collect(),
        ));
    }
    let own_type: &[Type] = match finding.kind {
        FindingKind::DataRace => {
            for top in finding.accesses.iter().filter_map(|access| access.stack.first()) {
                let (symbol, path) = (top.function.split('(').next(), top.path().display().to_string());
                let function = [top.function.as_str(), symbol.unwrap_or_default()].map(normalised);
                all.push((&[Type::IgnoredFunction], function.into()));
                all.push((&[Type::IgnoredSource], vec![top.file.clone(), path]));
            }
            return all;
        }
        FindingKind::SyncMisuse => {
            anywhere.extend(finding.misuse.iter().flat_map(misused_function_names));
            finding
                .misuse
                .as_ref()
                .map_or(&[], |misuse| suppression_types_of_misuse(misuse.kind))
        }
        FindingKind::Deadlock | FindingKind::LostWakeup => {
            let waits = finding.blocked_threads().into_iter();
            anywhere.extend(
                waits.flat_map(|thread| pthread_calls_for_object(thread.wants.kind(), &LOCK_OR_WAIT_FUNCTIONS)),
            );
            &[Type::Deadlock]
        }
        FindingKind::Hang => &[Type::Hang, Type::Deadlock],
        FindingKind::AtomicityViolation => &[Type::Atomicity],
        FindingKind::OrderViolation => &[Type::Order],
        FindingKind::Crash => &[Type::Crash],
    };
    if finding.threads.is_empty() && finding.misuse.is_none() {
        // A failure that depends on the order of two events is a race condition between them.
        all.push((&[Type::Race], decisive.clone()));
        anywhere.extend(decisive);
        anywhere.extend(matchable_names_of_frames(
            finding.ended_at.iter().flat_map(|end| &end.stack),
        ));
        anywhere.extend(matchable_names_of_frames(finding.location().as_ref()));
        anywhere.extend(finding.harm.iter().map(|harm| harm.detail.clone()));
    }
    all.push((own_type, anywhere));
    all
}

/// The stacks of the events that decide a failure: the two swapped steps, each stale read or spurious wake-up, and the store that it missed.
fn failure_cause_stacks(finding: &Finding) -> impl Iterator<Item = &[Frame]> {
    let stale_reads = finding.weak_memory.iter().flat_map(|weak| &weak.stale_reads);
    let operations = stale_reads.flat_map(|read| std::iter::once(&read.load).chain(&read.missed));
    let swapped = finding.swapped_stacks().into_iter();
    swapped.chain(operations.map(|operation| &operation.stack[..]))
}

/// The modules whose calls of library functions take part in a finding. A module's own accesses do not count.
fn library_caller_modules(finding: &Finding, sources: &mut Sources) -> Vec<String> {
    let is_call = |access: &&Access| {
        let is_string_function = |name: &String| name.starts_with("mem") || name.starts_with("str");
        access.call.is_some()
            || access.sync_object
            || access.kind == AccessKind::Free
            || library_callee_names(access, sources).iter().any(is_string_function)
    };
    let accesses = finding.accesses.iter().filter(is_call).map(|access| &access.stack);
    let misuse = finding.misuse.iter().flat_map(|misuse| [&misuse.stack, &misuse.taken]);
    let waiting = finding.threads.iter().map(|thread| &thread.stack);
    let freed = finding.freed.iter().flat_map(|block| &block.freed);
    let stacks = accesses.chain(misuse).chain(waiting).chain(freed.map(|at| &at.stack));
    let callers = stacks.filter_map(|stack| stack.iter().find(|frame| !frame.module.is_empty()));
    callers.map(|frame| frame.module.clone()).collect()
}

/// ThreadSanitizer's options that turn reports off.
pub(super) const REPORT_OPTIONS: [&str; 4] = [
    "report_bugs",
    "report_atomic_races",
    "report_destroy_locked",
    "report_mutex_bugs",
];

/// The ThreadSanitizer options that can turn off the report of this finding.
fn tsan_options_disabling_finding(finding: &Finding) -> Vec<String> {
    let [bugs, atomic_races, destroy_locked, mutex_bugs] = REPORT_OPTIONS;
    let is_race = finding.kind == FindingKind::DataRace;
    let has = |property: fn(&Access) -> bool| finding.accesses.iter().any(property);
    let options: &[&str] = match finding.misuse.as_ref().map(|misuse| misuse.kind) {
        _ if is_race && has(|access| access.atomic) && !has(|access| access.kind == AccessKind::Free) => {
            &[bugs, atomic_races]
        }
        _ if is_race || finding.freed.is_some() => &[bugs],
        Some(MisuseKind::DestroyHeld) => &[bugs, destroy_locked],
        Some(kind) if suppression_types_of_misuse(kind) == [Type::Mutex] => &[bugs, mutex_bugs],
        Some(_) => &[bugs],
        None => &[],
    };
    options.iter().map(|name| name.to_string()).collect()
}

/// Rewrites `> >` as `>>` in a demangled name, since demanglers differ in which they write.
pub(super) fn normalised(name: &str) -> String {
    name.replace("> >", ">>").replace("> >", ">>")
}

fn matchable_names_of_frames<'a>(frames: impl IntoIterator<Item = &'a Frame>) -> Vec<String> {
    let mut names = Vec::new();
    for frame in frames {
        names.extend([normalised(&frame.function), frame.file.clone(), frame.module.clone()]);
        if frame.function.contains("std::string") {
            names.push(normalised(&frame.function.replace("std::string", EXPANDED_STD_STRING)));
        }
        if !frame.directory.is_empty() {
            names.push(frame.path().display().to_string());
        }
    }
    names
}

const DEALLOCATORS: [&str; 3] = ["free", "operator delete(void*)", "operator delete[](void*)"];

/// The names of the library function that makes an access on behalf of its caller, such as `memcpy`. If the compiler did not record the
/// function, its name is read from the source line of the call.
fn library_callee_names(access: &Access, sources: &mut Sources) -> Vec<String> {
    let mut names = Vec::new();
    if access.kind == AccessKind::Free {
        names.extend(DEALLOCATORS.map(String::from));
    }
    let mut callee = || {
        let top = access.stack.first()?;
        let line = sources
            .lines(&top.directory, &top.file)?
            .get((top.line as usize).checked_sub(1)?)?;
        let (callee, _) = line.get((top.column as usize).checked_sub(1)?..)?.split_once('(')?;
        let name = callee.trim_end().trim_start_matches("std::").trim_start_matches("::");
        let name = name
            .trim_start_matches("__builtin_")
            .trim_start_matches("__")
            .trim_end_matches("_chk");
        let is_function = !name.is_empty()
            && name
                .bytes()
                .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_');
        is_function.then(|| name.to_string())
    };
    if let Some(name) = access.call.clone().or_else(&mut callee) {
        names.extend([format!("__tsan_{name}"), format!("__interceptor_{name}"), name]);
    }
    names
}

/// The pthread functions that perform one operation, such as unlocking, for each kind of synchronisation object.
type PthreadCallsByObjectKind = [(&'static str, &'static [&'static str]); 4];

const LOCK_OR_WAIT_FUNCTIONS: PthreadCallsByObjectKind = [
    ("mutex", &["pthread_mutex_lock"]),
    ("read-write lock", &["pthread_rwlock_rdlock", "pthread_rwlock_wrlock"]),
    ("spin lock", &["pthread_spin_lock"]),
    ("condition variable", &["pthread_cond_wait"]),
];
const UNLOCK_OR_SIGNAL_FUNCTIONS: PthreadCallsByObjectKind = [
    ("mutex", &["pthread_mutex_unlock"]),
    ("read-write lock", &["pthread_rwlock_unlock"]),
    ("spin lock", &["pthread_spin_unlock"]),
    ("condition variable", &["pthread_cond_signal", "pthread_cond_broadcast"]),
];
const DESTROY_FUNCTIONS: PthreadCallsByObjectKind = [
    ("mutex", &["pthread_mutex_destroy"]),
    ("read-write lock", &["pthread_rwlock_destroy"]),
    ("spin lock", &["pthread_spin_destroy"]),
    ("condition variable", &["pthread_cond_destroy"]),
];

/// Looks up the function names in `calls` for `object`, a description that starts with the object's kind, such as `mutex`.
fn pthread_calls_for_object(object: &str, calls: &PthreadCallsByObjectKind) -> Vec<String> {
    let of_kind = calls.iter().filter(|(kind, _)| object.starts_with(kind));
    of_kind
        .flat_map(|(_, names)| *names)
        .map(|name| name.to_string())
        .collect()
}

fn misused_function_names(misuse: &Misuse) -> Vec<String> {
    use MisuseKind::*;
    let object = misuse.object.as_ref().map_or("", |object| &object.kind);
    let mut names = match misuse.kind {
        UnlockByAnother | UnlockUnlocked | UnlockWrongMode => {
            pthread_calls_for_object(object, &UNLOCK_OR_SIGNAL_FUNCTIONS)
        }
        LockHeld => pthread_calls_for_object(object, &LOCK_OR_WAIT_FUNCTIONS),
        HeldInWrongContext => vec!["__tsan_check_no_mutexes_held".into()],
        DestroyHeld | DestroyAwaited => pthread_calls_for_object(object, &DESTROY_FUNCTIONS),
        UseDestroyed | UseUninitialised | UseAfterReturn => [
            pthread_calls_for_object(object, &LOCK_OR_WAIT_FUNCTIONS),
            pthread_calls_for_object(object, &UNLOCK_OR_SIGNAL_FUNCTIONS),
        ]
        .concat(),
        WaitUnheld | TwoMutexes => vec!["pthread_cond_wait".into(), "pthread_cond_timedwait".into()],
        JoinJoined | JoinJoining | JoinDetached => vec!["pthread_join".into()],
        DetachDetached | DetachJoined => vec!["pthread_detach".into()],
        FreeHeld => DEALLOCATORS.map(String::from).into(),
        HandlerAllocates => vec!["malloc".into(), "free".into()],
        StackOfHeld | EndHolding | ExitHolding | ThreadLeak | HandlerSpoilsErrno => Vec::new(),
    };
    if object == "read-write lock" {
        names.extend(annotation_functions(misuse.kind).iter().map(|name| name.to_string()));
    }
    if !misuse.taken.is_empty() {
        names.extend(pthread_calls_for_object(object, &LOCK_OR_WAIT_FUNCTIONS));
    }
    names
}

/// The annotation functions whose calls can commit this kind of misuse on an annotated lock.
fn annotation_functions(kind: MisuseKind) -> &'static [&'static str] {
    use MisuseKind::*;
    match kind {
        LockHeld => &["AnnotateRWLockAcquired", "__tsan_mutex_post_lock"],
        UnlockByAnother | UnlockUnlocked | UnlockWrongMode => &["AnnotateRWLockReleased", "__tsan_mutex_pre_unlock"],
        DestroyHeld => &["AnnotateRWLockDestroy", "__tsan_mutex_destroy"],
        _ => &[],
    }
}

fn suppression_types_of_misuse(kind: MisuseKind) -> &'static [Type] {
    use MisuseKind::*;
    match kind {
        JoinJoined | JoinJoining | JoinDetached | DetachDetached | DetachJoined | ThreadLeak => &[Type::Thread],
        HandlerAllocates | HandlerSpoilsErrno => &[Type::Signal],
        _ => &[Type::Mutex],
    }
}

/// The stacks of a finding's accesses, blocked threads, tasks, misuse and use after free.
fn stacks_of_finding(finding: &Finding) -> Vec<&Vec<Frame>> {
    let misuse = finding.misuse.iter().flat_map(|m| [&m.stack, &m.taken]);
    let waiting = finding.threads.iter().map(|t| &t.stack);
    let accesses = finding.accesses.iter().map(|a| &a.stack);
    let freed = finding.freed.iter().filter(|_| finding.accesses.is_empty());
    let freed = freed.flat_map(|block| std::iter::once(&block.used).chain(&block.freed));
    accesses
        .chain(waiting)
        .chain(finding.tasks.iter().map(|task| &task.stack))
        .chain(misuse)
        .chain(freed.map(|place| &place.stack))
        .collect()
}

fn threads_of_finding(finding: &Finding) -> impl Iterator<Item = &Thread> {
    let misuse = finding.misuse.iter().flat_map(|m| [Some(&m.thread), m.other.as_ref()]);
    let waiting = finding.threads.iter().map(|t| &t.thread);
    let accesses = finding.accesses.iter().map(|a| &a.thread);
    accesses.chain(waiting).chain(misuse.flatten())
}
