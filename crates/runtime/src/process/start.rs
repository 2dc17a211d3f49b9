//! Start-up: without a plan nothing at all, with one the run is taken under control before any other
//! code of the program runs.
//!
//! Called from `.preinit_array`, before shared libraries' constructors; `environ` is not set yet, so the
//! environment comes from the loader's argument.

use crate::base::bytes::c_string;
use crate::base::settings::{PLAN, plan};
use crate::base::sys::sys;
#[cfg(not(test))]
use crate::base::{
    settings::REFUSED,
    sys::{exit_group, say},
};
use crate::base::{images, report};
use crate::concolic;
use crate::detect::observe;
use crate::os::ending::refuse;
use crate::os::{clock, ending, invocation};
use crate::sched::{switching, token};
use crate::site;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use deadheat_model::ThreadId;
use deadheat_schedule::{AnyPolicy, CycleParameters, Deviation, Kind, Parameters, RacingPair, Search, Turn};
use deadheat_wire::plan::{self, Mode, Plan, PlanError, Policy, Side};
use deadheat_wire::record::{Notice, Record, Started};
use libc::{c_char, c_int};

#[unsafe(link_section = ".preinit_array")]
#[used]
static BEFORE_ALL: unsafe extern "C" fn(c_int, *const *const c_char, *const *const c_char) = before_all;

unsafe extern "C" fn before_all(_count: c_int, arguments: *const *const c_char, environment: *const *const c_char) {
    // SAFETY: the loader's environment.
    let Some(path) = (unsafe { variable(environment, plan::PLAN_VARIABLE) }) else {
        crate::intercept::forward();
        crate::os::launches::report_uncontrolled();
        // SAFETY: the loader's lists, and nothing else has run.
        unsafe { invocation::begin(arguments, environment) };
        return;
    };
    // SAFETY: the loader's lists, and nothing else has run.
    unsafe {
        if variable(environment, crate::process::reload::DEBUGGER_VARIABLE).is_none() {
            crate::process::reload::ensure_fixed_addresses(arguments);
        }
    }
    let (mut path, mut checked) = (path, None);
    if let Some(patches) = crate::process::serve::asked(path) {
        checked = Some(images::loaded()).inspect(|images| self_check(images));
        // SAFETY: as above.
        unsafe {
            crate::process::serve::begin(patches, arguments);
            path = variable(environment, plan::PLAN_VARIABLE).unwrap_or(b"\0");
        }
    }
    let plan = read_plan(path);
    // SAFETY: as above.
    let record = unsafe { variable(environment, plan::RECORD_VARIABLE) };
    if plan.extension.second.is_observed {
        invocation::attach_observed(record.unwrap_or_default(), arguments, environment);
    }
    if !record.is_some_and(report::start) {
        refuse("the record file cannot be mapped");
    }
    crate::os::file_changes::start(path);
    // SAFETY: the loader's environment.
    unsafe { crate::intercept::exec::start(environment) };
    take_control(plan, checked);
    invocation::has_started();
    clear_stack();
}

/// Zeroes the stack below the caller's frame. An uninitialised variable then holds the same whatever the runtime did there,
/// which differs between plans, and between a fresh process and a fork.
#[inline(always)]
fn clear_stack() {
    /// More than the dynamic loader and the runtime have used.
    const DEPTH: usize = 128 << 10;
    // SAFETY: nothing below the stack pointer is in use. The kernel drops the whole pages among those that are mapped.
    unsafe {
        core::arch::asm!(
            "mov rdi, rsp",
            "and rdi, -4096",
            "lea r8, [rdi - {depth}]",
            "mov rcx, rsp",
            "sub rcx, rdi",
            "xor eax, eax",
            "rep stosb",
            "mov rdi, r8",
            "mov esi, {depth}",
            "mov edx, {advice}",
            "mov eax, {madvise}",
            "syscall",
            depth = const DEPTH,
            advice = const libc::MADV_DONTNEED,
            madvise = const libc::SYS_madvise,
            clobber_abi("C"),
        );
    }
}

/// The plan in the file at `path`, which ends in NUL.
fn read_plan(path: &[u8]) -> Plan {
    let Some(bytes) = read(path) else {
        refuse("the plan cannot be read")
    };
    let served = bytes.strip_prefix(&deadheat_wire::server::CHECKPOINT_MAGIC);
    if served.is_some() {
        crate::process::serve::checkpoint::prepare(path);
    }
    match Plan::decode(served.unwrap_or(&bytes)) {
        Ok(plan) => plan,
        Err(PlanError::Version(tools)) => refuse(&format!(
            "the program was built by another version of deadheat (layout {}, the tool's is {tools}): build it again",
            deadheat_wire::VERSION
        )),
        Err(error) => refuse(&format!("the plan is unusable: {error}")),
    }
}

/// A run that was forked at the end of the start-up goes on with the plan at `path`.
pub fn replace_plan(path: &[u8]) {
    // The lists of the old plan may still be borrowed.
    core::mem::forget(PLAN.get().replace(read_plan(path)));
}

/// Whether a process that begins with this environment is controlled.
///
/// # Safety
/// It is an environment.
pub unsafe fn is_controlled(environment: *const *const c_char) -> bool {
    // SAFETY: the caller's.
    unsafe { variable(environment, plan::PLAN_VARIABLE) }.is_some()
}

/// Value of an environment variable with its NUL.
///
/// # Safety
/// `environment` is an environment.
unsafe fn variable(mut environment: *const *const c_char, name: &str) -> Option<&'static [u8]> {
    // SAFETY: ends in a null pointer; strings live as long as the process.
    unsafe {
        while !(*environment).is_null() {
            let text: &'static [u8] = c_string(*environment);
            if let Some(value) = text.strip_prefix(name.as_bytes()).and_then(|v| v.strip_prefix(b"=")) {
                return Some(core::slice::from_raw_parts(value.as_ptr(), value.len() + 1));
            }
            environment = environment.add(1);
        }
    }
    None
}

/// Contents of a file; `path` ends in NUL.
fn read(path: &[u8]) -> Option<Vec<u8>> {
    // SAFETY: plain file calls on our own buffer.
    unsafe {
        let fd = sys!(libc::SYS_open, path.as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC, 0i32) as i32;
        if fd < 0 {
            return None;
        }
        let size = sys!(libc::SYS_lseek, fd, 0i64, libc::SEEK_END).max(0) as usize;
        let mut bytes = alloc::vec![0u8; size];
        let mut done = 0;
        while done < size {
            let got = sys!(libc::SYS_pread64, fd, bytes.as_mut_ptr().add(done), size - done, done);
            if got <= 0 {
                break;
            }
            done += got as usize;
        }
        sys!(libc::SYS_close, fd);
        bytes.truncate(done);
        Some(bytes)
    }
}

/// `checked` are the loaded files, if a server has listed and checked them.
#[inline(never)]
fn take_control(plan: Plan, checked: Option<Vec<images::Image>>) {
    crate::base::processor::start();
    if let Some(limit) = plan.stack_limit {
        restore_stack_limit(limit);
    }
    let seconds = concolic::sources::epoch_seconds(&plan.values);
    clock::start(seconds.map_or(plan.epoch_ns, |s| {
        s.saturating_mul(1_000_000_000) + plan.epoch_ns % 1_000_000_000
    }));
    clock::inherit_timer();
    let mut input_seed = plan.input_seed;
    if plan.extension.second.is_observed {
        clock::follow_real_time();
        // Servers that talk to each other must not draw the same ids.
        input_seed = clock::real_time() ^ (crate::base::sys::getpid() as u64) << 40;
    }
    crate::intercept::random::start(input_seed);
    crate::os::family::begin();
    *PLAN.get() = Some(plan);
    let Some(plan) = PLAN.get().as_ref() else { return };
    let main = token::start(plan.hang_yields, plan.extension.ending);
    crate::intercept::threads::adopt_main(main);
    ending::start();
    crate::intercept::fork::start();
    crate::os::peer::start();
    let is_checked = checked.is_some();
    let images = checked.unwrap_or_else(images::loaded);
    let opaque = crate::base::system_libraries::opaque(&images);
    let seen = opaque.is_empty();
    if !seen {
        crate::os::inside::unseen_code();
    }
    started(None, opaque.clone());
    libraries(&images);
    if !is_checked {
        self_check(&images);
    }
    crate::intercept::new_delete::rebind();
    observe::start(plan);
    crate::detect::unseen::add_libraries(&images, &opaque);
    site::attach_all();
    if seen
        && plan
            .exchanges
            .as_ref()
            .is_some_and(|program| *program == crate::memory::executable())
    {
        switching::start(main);
    }
    if token::scheduler().others || crate::os::peer::present() {
        crate::process::start_up::end();
    }
    if let Some(symbolic) = &plan.symbolic {
        concolic::files::start();
        if let Err(why) = concolic::start(symbolic) {
            refuse(why);
        }
    }
}

/// The program's own limit of its stack; it was started under a smaller one, so that the kernel puts mappings where
/// they have a shadow.
fn restore_stack_limit(limit: u64) {
    let mut now = libc::rlimit {
        rlim_cur: 0,
        rlim_max: 0,
    };
    // SAFETY: buffers of ours. Failure leaves the smaller limit.
    unsafe {
        sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, 0usize, &raw mut now);
        now.rlim_cur = limit.min(now.rlim_max);
        sys!(libc::SYS_prlimit64, 0i32, libc::RLIMIT_STACK, &raw const now, 0usize);
    }
    crate::process::reload::extend_stack(now.rlim_cur);
}

/// The first record of a process.
pub fn started(parent: Option<u32>, opaque_libraries: Vec<String>) {
    report::write(&Record::Started(Started {
        version: deadheat_wire::VERSION,
        pid: crate::base::sys::getpid() as u32,
        parent,
        name: crate::os::family::name(),
        program: crate::memory::executable(),
        fixed_addresses: crate::process::reload::has_fixed_addresses(),
        opaque_libraries,
    }));
}

/// Tells where the loaded libraries are.
pub fn libraries(images: &[images::Image]) {
    for image in images.iter().filter(|image| image.name.starts_with('/')) {
        report::write(&Record::Library {
            path: image.name.clone(),
            bias: image.bias,
        });
    }
}

/// Whether each process follows a schedule of its own.
pub fn is_recorded(plan: &Plan) -> bool {
    match &plan.policy {
        Policy::Replay { .. } | Policy::Deviations { .. } => true,
        Policy::Search(search) => !search.prefixes.is_empty(),
        _ => false,
    }
}

/// The policy of a child process that begins with this thread, if it is not to go on by its parent's.
pub fn recorded_of_child(first: ThreadId) -> Option<AnyPolicy> {
    let plan = plan().filter(|plan| is_recorded(plan) || matches!(plan.policy, Policy::Search(_)))?;
    Some(policy(plan, first))
}

/// The plan's policy for this process, in which this thread has the turn.
pub fn policy(plan: &Plan, first: ThreadId) -> AnyPolicy {
    policy_of(plan, &plan.policy, first)
}

fn policy_of(plan: &Plan, policy: &Policy, first: ThreadId) -> AnyPolicy {
    let own = crate::os::family::name();
    let pair = match &plan.mode {
        Mode::Confirm(targets) => RacingPair::new(targets.first.clone(), targets.second.clone()),
        _ => RacingPair::default(),
    };
    let kind = match policy {
        Policy::Search(search) => {
            let prefix = search.prefixes.iter().find(|(process, _)| *process == own);
            let prefix = prefix.map(|(_, prefix)| prefix.clone()).unwrap_or_default();
            crate::sched::search::start(search.reversals.frames);
            let base = policy_of(plan, &search.base.clone().into(), first);
            return base.searching(Search::new(first, prefix, &search.reversals));
        }
        Policy::Fifo => Kind::Fifo { quantum: plan.quantum },
        Policy::Newest => Kind::Newest { quantum: plan.quantum },
        Policy::Abreast => Kind::Abreast { quantum: plan.quantum },
        Policy::Delayed { place, first } => Kind::Delayed {
            first: *first,
            place: *place,
            quantum: plan.quantum,
        },
        Policy::Random { seed, switch } => Kind::Random {
            seed: *seed,
            switch: *switch,
        },
        Policy::RaceDirected {
            seed,
            switch,
            postponements,
            flip,
            last,
            sooner,
        } => Kind::RaceDirected(Parameters {
            seed: *seed,
            switch: *switch,
            postponements: *postponements,
            patience: deadheat_schedule::PATIENCE,
            flip: *flip,
            last: *last,
            first_goes_first: sooner.map(|side| side == Side::First),
        }),
        Policy::CycleDirected {
            seed,
            switch,
            postponements,
        } => Kind::CycleDirected(CycleParameters {
            seed: *seed,
            switch: *switch,
            postponements: *postponements,
            patience: deadheat_schedule::PATIENCE,
            parts: match &plan.mode {
                Mode::Confirm(targets) => targets.cycle.len() as u32,
                _ => 0,
            },
        }),
        Policy::Pct { seed, depth, steps } => Kind::Pct {
            seed: *seed,
            depth: *depth,
            steps: *steps,
        },
        Policy::Pos { seed } => Kind::Pos { seed: *seed },
        Policy::Surw { seed, counts, object } => Kind::Surw {
            seed: *seed,
            counts: counts.clone(),
            object: *object,
        },
        Policy::Overtaken { seed, switch, places } => Kind::Overtaken {
            seed: *seed,
            switch: *switch,
            places: places.clone(),
        },
        Policy::Stale { seed } => Kind::Stale { seed: *seed },
        Policy::Deviations { switches } => Kind::Deviations {
            quantum: plan.quantum,
            first,
            switches: switches
                .iter()
                .filter(|d| d.process == own)
                .map(|d| Deviation {
                    of: d.of,
                    point: d.point,
                    waits: d.waits,
                    to: d.to,
                    timeout: d.timeout,
                })
                .collect(),
        },
        Policy::Replay { switches } => Kind::Replay {
            turns: switches
                .iter()
                .filter(|s| s.process == own)
                .map(|s| Turn {
                    step: s.step,
                    thread: s.to,
                    timeout: s.timeout,
                })
                .collect(),
        },
    };
    AnyPolicy::from_plan(kind, pair)
}

/// Names of functions that synchronise begin so.
const FAMILIES: [&str; 6] = ["pthread_", "sem_", "mtx_", "cnd_", "thrd_", "call_once"];

/// Whether a function synchronises threads.
pub fn synchronises(name: &str) -> bool {
    name == "syscall" || FAMILIES.iter().any(|f| name.starts_with(f))
}

/// Holds that our functions are reached, and that every synchronisation call in sight is modelled.
pub fn self_check(images: &[images::Image]) {
    for &(name, own) in crate::intercept::REPRESENTATIVES {
        let seen = crate::base::real::look_up(libc::RTLD_DEFAULT, name);
        if seen != own as usize && seen != 0 {
            unmodelled(&name.to_string_lossy(), "does not reach the runtime");
        }
    }
    for image in images {
        crate::detect::dead_frame::note_imports(&image.imports);
        for &name in &image.defines {
            if name == "malloc" {
                crate::intercept::own_allocations();
            } else if name.starts_with("pthread_") {
                unmodelled(
                    name,
                    "is defined by the program itself, so that its calls do not reach the runtime",
                );
            }
        }
        for &import in &image.imports {
            let synchronises = FAMILIES.iter().any(|f| import.starts_with(f));
            if synchronises && !crate::intercept::knows(import) && is_libc(import) {
                unmodelled(import, "is not modelled");
            }
        }
    }
}

/// Whether a name is the C library's, not one of the program's own that begins alike.
fn is_libc(name: &str) -> bool {
    let Ok(name) = alloc::ffi::CString::new(name) else {
        return false;
    };
    let address = crate::base::real::find(&name);
    let mut info = core::mem::MaybeUninit::<libc::Dl_info>::zeroed();
    // SAFETY: the loader fills the structure; zeroed it is valid, and its names are C strings or null.
    let file = unsafe {
        libc::dladdr(address as *const core::ffi::c_void, info.as_mut_ptr());
        c_string(info.assume_init().dli_fname)
    };
    address != 0
        && file
            .rsplit(|b| *b == b'/')
            .next()
            .is_some_and(|f| f.starts_with(b"libc.so"))
}

fn unmodelled(call: &str, why: &str) -> ! {
    report::write(&Record::Notice(Notice::NotInterposed { call: call.into() }));
    refuse(&format!("{call} {why}; the program cannot be run under control"))
}

#[cfg(not(test))]
#[panic_handler]
fn panicked(info: &core::panic::PanicInfo<'_>) -> ! {
    say(&format!("deadheat: the runtime failed: {info}"));
    // SAFETY: null or our own record.
    if unsafe { crate::sched::tls::thread().as_ref() }.is_some() {
        report::write(&Record::Notice(Notice::Text(format!("the runtime failed: {info}"))));
        ending::finish(deadheat_wire::record::EndKind::Refused, None);
    }
    exit_group(REFUSED)
}

/// The compiler's own parts name this symbol in their unwind tables; nothing of ours unwinds.
#[cfg(not(test))]
#[unsafe(no_mangle)]
extern "C" fn rust_eh_personality() {}

/// As above: named by the compiler's own parts, never reached.
#[cfg(not(test))]
#[unsafe(no_mangle)]
extern "C" fn _Unwind_Resume() -> ! {
    exit_group(REFUSED)
}
