//! The words by which a reader is told of kinds, verdicts and findings.

pub use crate::schema::access;
pub use crate::text::count;
use crate::task::Task;
use crate::object_name::Wanted;
use crate::call::Call;
use crate::finding::{Access, Finding, Lock, Object, Waiting, own};
use crate::{freed_block, names, reading};
use deadheat_model::{AccessKind, Evidence, FindingKind, Harm, HarmKind, MisuseKind, Verdict};

/// What a thread does at one of the accesses of a finding.
pub fn act_in(finding: &Finding, access: &Access) -> String {
    match (is_on_descriptor(finding), access.kind) {
        (false, _) => act(access),
        (true, AccessKind::Read) => "uses the descriptor".into(),
        (true, _) => "closes or replaces the descriptor".into(),
    }
}

/// Whether the object of a finding is a file descriptor.
pub fn is_on_descriptor(finding: &Finding) -> bool {
    finding.object.as_ref().is_some_and(|object| object.kind == "descriptor")
}

/// What a thread does at an access: `reads 4 bytes`.
pub fn act(access: &Access) -> String {
    let verb = match access.kind {
        AccessKind::Read if access.sync_object => return "uses the synchronisation object".into(),
        AccessKind::Write if access.sync_object => return "initialises or destroys the synchronisation object".into(),
        AccessKind::Read => "reads",
        AccessKind::Write => "writes",
        AccessKind::ReadWrite => "reads and writes",
        AccessKind::Free => return "frees the memory".into(),
    };
    let atomically = if access.atomic { "atomically " } else { "" };
    let bytes = match access.size {
        0 => String::new(),
        1 => " 1 byte".into(),
        n => format!(" {n} bytes"),
    };
    format!("{atomically}{verb}{bytes}")
}

/// A function's name without parameters and template arguments.
pub fn short(function: &str) -> String {
    names::function(function)
}

/// The compiler's record of a function ends at an anonymous namespace, and the stack has the whole name.
fn function_of(access: &Access) -> String {
    let mut names = access.stack.iter().map(|frame| &frame.function);
    let whole = names.find(|name| access.function.ends_with("::") && name.contains(&access.function));
    short(whole.unwrap_or(&access.function))
}

/// ``mutex `m` ``, or ``read-write lock `l` for reading``.
pub fn lock(lock: &Lock) -> String {
    format!("{} {}{}", lock.kind, lock.name, if lock.shared { " for reading" } else { "" })
}

/// Whether a thread waits for the end of another.
pub(crate) fn is_join(waiting: &Waiting) -> bool {
    matches!(waiting.wants, Wanted::Join(_))
}

/// What a waiting thread does. A futex inside a library means nothing to the user, but the function that waits on it does.
pub fn waits(waiting: &Waiting) -> String {
    let callee = Call::of(&waiting.stack, false).and_then(|call| call.callee);
    match callee.filter(|callee| waiting.wants.kind() == "futex" && callee != "syscall") {
        Some(callee) => format!("waits in `{callee}`"),
        None => format!("waits for {}", waiting.wants),
    }
}

/// What a suspended task does: ``task 1 (`f`) is suspended, and waits for a lock that task 2 holds``.
pub fn suspended(task: &Task) -> String {
    let coroutine = task.stack.last().filter(|frame| !frame.file.ends_with(".rs"));
    let function = coroutine.map_or(task.function.clone(), |frame| crate::names::function(&frame.function));
    let name = match task.number {
        Some(number) => format!("task {number} ({function})"),
        None => format!("task {function}"),
    };
    let holder = task.holder.as_ref().map(|holder| match holder.task.is_some() && holder.task == task.number {
        true => ", and waits for a lock that it holds itself".into(),
        false => format!(", and waits for a lock that {} holds", holder.label()),
    });
    format!("{name} is suspended{}", holder.unwrap_or_default())
}

/// How a run fails.
pub fn failure(failure: &Harm) -> String {
    match failure.kind {
        HarmKind::ExitStatus => format!("failure: {}", failure.detail),
        kind => format!("{}: {}", harm(kind), failure.detail),
    }
}

/// A kind of finding, for people.
pub fn kind(kind: FindingKind) -> &'static str {
    match kind {
        FindingKind::DataRace => "data race",
        FindingKind::AtomicityViolation => "atomicity violation",
        FindingKind::Deadlock => "deadlock",
        FindingKind::LostWakeup => "lost wakeup",
        FindingKind::OrderViolation => "order violation",
        FindingKind::SyncMisuse => "misuse of synchronisation",
        FindingKind::Crash => "crash",
        FindingKind::Hang => "hang",
    }
}

/// What a finding is called: by its kind, but a freed block's use in every schedule need not crash.
pub fn title(finding: &Finding) -> &'static str {
    let violation = finding.scenario.as_ref().and_then(|scenario| scenario.violation);
    if let Some(title) = violation.filter(|_| finding.accesses.is_empty()).and_then(|violation| violation.title()) {
        return if finding.freed.is_some() { harm(HarmKind::UseAfterFree) } else { title };
    }
    match (&finding.harm, &finding.freed) {
        (_, Some(_)) if violation.is_some() && finding.accesses.is_empty() => kind(FindingKind::LostWakeup),
        (Some(told), Some(_)) if finding.kind == FindingKind::Crash => harm(told.kind),
        _ => kind(finding.kind),
    }
}

/// What the other thread of a misuse does where its stack stands.
pub fn part(kind: MisuseKind) -> &'static str {
    match kind {
        MisuseKind::DestroyAwaited | MisuseKind::TwoMutexes => "waits",
        _ => "locked it",
    }
}

/// What a finding with this verdict is, for people.
pub fn class(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Suspected => "unproven",
        Verdict::Timing => "timing assumption",
        Verdict::Real | Verdict::Harmful => "bug",
    }
}

/// The beginning of a finding's title, such as `F1 bug`.
pub fn label(finding: &Finding) -> String {
    let remark = if finding.verdict == Verdict::Real { " (no failure seen)" } else { "" };
    format!("{} {}{remark}", finding.id, class(finding.verdict))
}

/// The published name of a verdict, as in JSON and in `--fail-on`.
pub fn verdict(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Suspected => "suspected",
        Verdict::Timing => "timing",
        Verdict::Real => "real",
        Verdict::Harmful => "harmful",
    }
}

/// What the evidence says.
pub fn evidence(evidence: Evidence) -> &'static str {
    match evidence {
        Evidence::Created => "both threads were paused at these accesses",
        Evidence::Unordered => "one run made both accesses, and nothing ordered them",
        Evidence::Observed => "a run that could not be repeated made both accesses, and nothing ordered them",
        Evidence::Happened => "it was reproduced twice with the same schedule",
    }
}

/// A kind of harm, for people.
pub fn harm(kind: HarmKind) -> &'static str {
    match kind {
        HarmKind::Signal => "crash",
        HarmKind::Assertion => "failed assertion",
        HarmKind::Abort => "abort",
        HarmKind::UncaughtException => "uncaught exception",
        HarmKind::Panic => "panic",
        HarmKind::Deadlock => "deadlock",
        HarmKind::Hang => "hang",
        HarmKind::ExitStatus => "wrong exit status",
        HarmKind::Sanitizer => "sanitizer report",
        HarmKind::Check => "failed check",
        HarmKind::UseAfterFree => "use after free",
        HarmKind::DoubleFree => "double free",
    }
}

/// The object of a finding: `global counter`, `heap block of 64 bytes, offset 8`.
pub fn object(object: &Object) -> String {
    let at = |o: &Object| {
        if o.offset > 0 {
            format!(", offset {}", o.offset)
        } else {
            String::new()
        }
    };
    let name = match &object.source {
        Some(source) => {
            let of_type = source.library_type.as_ref().map(|name| format!(" (`{name}`)"));
            Some(format!("`{}`{}", source.name, of_type.unwrap_or_default()))
        }
        None => object.name.as_ref().map(|n| format!("`{}`", reading::declared_name(n))),
    };
    let freed = if object.freed { "freed " } else { "" };
    match (object.kind.as_str(), name) {
        (_, Some(name)) if let Some(of) = &object.python_type => format!("field {name} of a {freed}`{of}` object"),
        _ if let Some(of) = &object.python_type => format!("a {freed}`{of}` object{}", at(object)),
        ("global", Some(name)) => format!("global {name}"),
        ("descriptor", Some(_)) => format!("descriptor {}", object.name.as_deref().unwrap_or_default()),
        ("stack", Some(name)) => format!("local variable {name}"),
        ("thread-local", Some(name)) => format!("thread-local {name}"),
        ("field", Some(name)) => format!("field {name}"),
        ("heap", _) if let Some(field) = &object.field => {
            let of_type = field.library_type.as_ref().map(|name| format!(" (`{name}`)"));
            format!("field `{}`{} of a {freed}heap block", field.name, of_type.unwrap_or_default())
        }
        ("heap", _) if object.size == 0 => format!("{freed}heap block{}", at(object)),
        ("heap", _) => format!("{freed}heap block of {}{}", count(object.size, "byte"), at(object)),
        ("mapping", Some(_)) => {
            let path = object.name.as_deref().unwrap_or_default();
            format!("file mapping of {path}{}", at(object))
        }
        ("mapping", None) => format!("mapped memory of {} bytes{}", object.size, at(object)),
        ("stack", None) => "memory on a stack".into(),
        ("thread-local", None) => "thread-local memory".into(),
        (_, Some(name)) => name,
        _ => "memory of unknown origin".into(),
    }
}

/// Most places of waiting threads in a finding's line.
const PLACES: usize = 4;

/// The finding in one line, without its id.
pub fn summary(finding: &Finding) -> String {
    let mut text = String::from(title(finding));
    if let Some(what) = &finding.object {
        text += &format!(" on {}", object(what));
    }
    let parts: Vec<String> = finding
        .accesses
        .iter()
        .map(|a| format!("{} at {} in {}", access(a.kind), a.place(), function_of(a)))
        .collect();
    if !parts.is_empty() {
        text += &format!(": {}", parts.join(", "));
    }
    let mut places: Vec<String> = finding
        .involved_threads()
        .iter()
        .filter_map(|t| own(&t.stack))
        .map(|f| f.place())
        .collect();
    let awaits = finding.tasks.iter().filter_map(|task| task.await_point());
    let awaits: Vec<String> = awaits.take(PLACES).map(|frame| frame.place()).collect();
    if !awaits.is_empty() {
        text += &format!(" of tasks at {}", awaits.join(", "));
    // Of a race they tell what it leads to.
    } else if !places.is_empty() && parts.is_empty() {
        let threads = finding.involved_threads().len() + finding.threads_left_out as usize;
        let more = if threads > PLACES { " and others" } else { "" };
        places.truncate(PLACES);
        text += &format!(" of {} at {}{more}", count(threads as u64, "thread"), places.join(", "));
    }
    if let Some(at) = finding.location().filter(|_| text == title(finding) && finding.misuse.is_none() && finding.freed.is_none())
        && finding.ended_at.as_ref().and_then(|end| own(&end.stack)) != Some(&at)
    {
        text += &format!(" at {}", reading::place(&at));
    }
    if let Some(misuse) = &finding.misuse {
        let at = own(&misuse.stack).or_else(|| own(&misuse.taken));
        let at = at.map(|f| format!(", at {} in {}", f.place(), short(&f.function)));
        text += &format!(": {} {}{}", misuse.thread.label(), misuse.what, at.unwrap_or_default());
    }
    for (told, place) in finding.freed.iter().flat_map(freed_block::steps).take(2) {
        if let Some(frame) = own(&place.stack) {
            text += &format!("; {} {told} at {}", place.thread.label(), frame.place());
        }
    }
    if let Some(frame) = finding.ended_at.as_ref().and_then(|p| own(&p.stack)) {
        text += &format!("; ended in {} at {}", short(&frame.function), frame.place());
    }
    if let Some(h) = &finding.harm
        && finding.kind != FindingKind::Deadlock
        && finding.kind != FindingKind::Hang
    {
        text += &format!("; {}", failure(h));
    }
    text.extend(stall(finding).map(|stall| format!("; {stall}")));
    reading::printable(&text)
}

/// What a timing assumption needs in order to fail.
pub fn stall(finding: &Finding) -> Option<String> {
    finding.needs_stall_ms.map(|ms| format!("needs a stall of {ms} ms"))
}

/// The line that announces the first proof of a hunt.
pub fn first_proof(finding: &Finding, after: std::time::Duration) -> String {
    let stacks = finding.tasks.iter().map(|task| &task.stack);
    let stacks = stacks.chain(finding.threads.iter().map(|waiting| &waiting.stack));
    let stacks = stacks.chain(finding.misuse.iter().map(|misuse| &misuse.stack));
    let stacks = stacks.chain(finding.ended_at.iter().map(|place| &place.stack));
    let mut places: Vec<String> = finding.accesses.iter().map(Access::place).collect();
    places.extend(stacks.filter_map(|stack| own(stack)).map(|frame| frame.place()));
    places.truncate(2);
    places.retain(|place| !place.is_empty());
    places.dedup();
    let at = if places.is_empty() { "" } else { " at " };
    let (seconds, places) = (after.as_secs_f64(), places.join(" and "));
    // The kind of a failure is known only when its run is minimised and the races are judged.
    let is_bare_failure = finding.accesses.is_empty() && finding.threads.is_empty();
    let title = match finding.harm.as_ref().filter(|_| is_bare_failure) {
        Some(failure) => format!("a failing run ({})", harm(failure.kind)),
        // Its trace may show that the wait is for a lock.
        None if finding.kind == FindingKind::LostWakeup => "a run in which every thread waits".into(),
        None => title(finding).into(),
    };
    reading::printable(&format!("deadheat: first finding after {seconds:.1} s: {title}{at}{places}"))
}
