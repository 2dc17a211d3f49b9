//! Start-up: without a plan nothing at all, with one the run is taken under control before any other
//! code of the program runs.
//!
//! Called from `.preinit_array`, before shared libraries' constructors; `environ` is not set yet, so the
//! environment comes from the loader's argument.

use crate::base::settings::{PLAN, variable};
use crate::base::sys::{read_file, sys};
#[cfg(not(test))]
use crate::base::{
    held,
    settings::REFUSED,
    sys::{exit_group, say},
};
use crate::base::{images, report};
use crate::concolic;
use crate::detect::{crashes, observe};
use crate::intercept::library_hooks;
use crate::os::ending::refuse;
use crate::os::{clock, invocation};
use crate::process::self_check::{libraries, self_check};
use crate::process::serve::worker;
use crate::sched::{state, token};
use crate::site::registration;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use deadheat_wire::plan;
use deadheat_wire::plan::{Plan, PlanError};
#[cfg(not(test))]
use deadheat_wire::record::{Notice, Record};
use deadheat_wire::server::{set_up_plan, start_up_plan, without_bounds};
use libc::{c_char, c_int};

#[unsafe(link_section = ".preinit_array")]
#[used]
static BEFORE_ALL: unsafe extern "C" fn(c_int, *const *const c_char, *const *const c_char) = before_all;

unsafe extern "C" fn before_all(_count: c_int, arguments: *const *const c_char, environment: *const *const c_char) {
    // SAFETY: the loader's environment.
    let Some(path) = (unsafe { variable(environment, plan::PLAN_VARIABLE) }) else {
        crate::intercept::mutex_entry::forward();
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
    crate::prebuilt::cache::locate(path);
    let (mut path, mut checked) = (path, None);
    if let Some(patches) = crate::process::serve::asked(path) {
        checked = Some(images::loaded()).inspect(|images| self_check(images));
        checked.iter().for_each(|images| library_hooks::attach(images, None));
        // SAFETY: as above.
        unsafe {
            crate::process::serve::begin(patches, arguments);
            path = variable(environment, plan::PLAN_VARIABLE).unwrap_or(b"\0");
        }
    }
    // SAFETY: as above.
    unsafe { super::arguments::arrange(arguments, environment, worker::shares_start()) };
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
    let Some(bytes) = worker::plan()
        .map(Cow::Borrowed)
        .or_else(|| read_file(path).map(Cow::Owned))
    else {
        refuse("the plan cannot be read")
    };
    let served = bytes.strip_prefix(&deadheat_wire::server::CHECKPOINT_MAGIC);
    if served.is_some() {
        crate::process::serve::checkpoint::prepare(path);
    }
    match Plan::decode(served.unwrap_or(&bytes)) {
        Ok(plan) if super::arguments::are_hidden() => start_up_plan(&plan).map_or(plan, without_bounds),
        Ok(plan) if !worker::awaits_snapshot() => plan,
        Ok(plan) if crate::base::python::is_on() => set_up_plan(&plan).unwrap_or(plan),
        Ok(plan) => start_up_plan(&plan).unwrap_or(plan),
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
    PLAN.set(Some(Box::leak(Box::new(read_plan(path)))));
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
    let mut input_seed = plan.input_seed;
    if plan.extension.second.is_observed {
        clock::follow_real_time();
        // Servers that talk to each other must not draw the same ids.
        input_seed = clock::real_time() ^ (crate::base::sys::getpid() as u64) << 40;
    }
    crate::intercept::random::start(input_seed);
    crate::os::family::begin();
    if crate::os::family::name() != deadheat_wire::plan::ProcessName::FIRST {
        crate::os::own_ids::need_real();
    }
    let plan: &'static Plan = Box::leak(Box::new(plan));
    PLAN.set(Some(plan));
    let main = token::start(plan.hang_yields, plan.extension.ending);
    crate::intercept::threads::adopt_main(main);
    crashes::start();
    crate::intercept::fork::start();
    crate::os::peer::start();
    let is_checked = checked.is_some();
    let images = checked.unwrap_or_else(images::loaded);
    if !is_checked {
        library_hooks::attach(&images, None);
    }
    let opaque = crate::prebuilt::opaque(&images);
    let not_rewritten = crate::prebuilt::not_rewritten(&images, &opaque);
    if !not_rewritten.is_empty() {
        crate::os::inside::unseen_code();
    }
    crate::os::family::announce(None, not_rewritten);
    libraries(&images);
    if !is_checked {
        self_check(&images);
    }
    crate::intercept::new_delete::rebind();
    if plan.extension.third.schedules_calls {
        crate::intercept::library_calls::start();
        crate::intercept::imports::bind();
        crate::intercept::stdio::see_every_call();
    }
    observe::start(plan);
    crate::detect::kernel_order::note_imports(&images);
    crate::os::own_ids::note_imports(&images);
    crate::detect::unseen::add_libraries(&images, &opaque);
    registration::attach_all();
    if state::scheduler().others.get() || crate::os::peer::present() {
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

#[cfg(not(test))]
#[panic_handler]
fn panicked(info: &core::panic::PanicInfo<'_>) -> ! {
    // SAFETY: the process ends here.
    unsafe { held::abandon_borrows() };
    say(&format!("deadheat: the runtime failed: {info}"));
    // SAFETY: null or our own record.
    if unsafe { crate::thread::tls::thread().as_ref() }.is_some() {
        report::write(&Record::Notice(Notice::Text(format!("the runtime failed: {info}"))));
        crate::os::ending::finish(deadheat_wire::record::EndKind::Refused, None);
    }
    exit_group(REFUSED)
}

/// The unwinder calls this for our frames that have an exception table. They have nothing to clean up, so the program's
/// exceptions and cancellations pass through them.
#[cfg(not(test))]
#[unsafe(no_mangle)]
extern "C" fn rust_eh_personality() -> core::ffi::c_int {
    const URC_CONTINUE_UNWIND: core::ffi::c_int = 8;
    URC_CONTINUE_UNWIND
}

/// Named by the compiler's own parts, never reached.
#[cfg(not(test))]
#[unsafe(no_mangle)]
extern "C" fn _Unwind_Resume() -> ! {
    exit_group(REFUSED)
}
