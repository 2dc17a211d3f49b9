//! Turns C library calls into events for the exhaustive search and for the search at library calls. `library_calls.txt` lists their
//! effects.
//!
//! The library's shared state is modelled as three variables. A call that reads or writes one of them is a scheduling point. An unlisted
//! call makes the exhaustive search give up. All this applies only if the plan asks for it, and only while other threads exist.

use crate::base::held::Held;
use crate::sched::token::point;
use crate::systematic;
use crate::thread::Thread;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_model::Operation;
use deadheat_model::execution::{CallName, Obstacle};

const LIST: &str = include_str!("library_calls.txt");

/// The parts of the C library's shared state. The searches treat each part as one variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Files, descriptors, streams and the working directory.
    Files,
    /// The environment variables.
    Environment,
    /// The static variables of functions such as `random` and `strtok`.
    Statics,
}

/// How a call of a library function can interact with other threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The function has no effect on other threads beyond what the runtime already observes.
    Independent,
    /// The function reads this part of the C library's shared state.
    Reads(Part),
    /// The function may change this part of the C library's shared state.
    Writes(Part),
    /// The function involves signals, other processes or the network.
    External,
    /// The function binds a socket, makes it listen, or connects it.
    Addresses,
}

/// The parsed contents of `library_calls.txt`: the effect of each listed library function.
struct Effects {
    /// The function names with their effects, sorted by name.
    names: Vec<(&'static str, Effect)>,
    prefixes: Vec<(&'static str, Effect)>,
    /// Substrings of the mangled names of C++ library functions whose accesses are checked, or that use none of the program's data.
    cxx: Vec<&'static str>,
    /// A library function whose calls the runtime cannot observe, if there is one.
    missed: Option<CallName>,
}

static EFFECTS: Held<Option<Effects>> = Held::new(None);
static IS_ON: AtomicBool = AtomicBool::new(false);
/// One dummy variable for each `Part` of the C library's state. Its address identifies that part in the searches.
static PARTS: [u32; 3] = [0; 3];

impl Effects {
    fn parse() -> Effects {
        let (mut names, mut prefixes, mut effect) = (Vec::new(), Vec::new(), Effect::Independent);
        let (list, cxx) = LIST.split_once("[C++]").unwrap_or((LIST, ""));
        let cxx = cxx
            .lines()
            .filter(|line| !line.starts_with('#'))
            .flat_map(str::split_ascii_whitespace);
        for line in list.lines().filter(|line| !line.starts_with('#')) {
            match line {
                "[independent]" => effect = Effect::Independent,
                "[reads files]" => effect = Effect::Reads(Part::Files),
                "[writes files]" => effect = Effect::Writes(Part::Files),
                "[reads environment]" => effect = Effect::Reads(Part::Environment),
                "[writes environment]" => effect = Effect::Writes(Part::Environment),
                "[writes statics]" => effect = Effect::Writes(Part::Statics),
                "[external]" => effect = Effect::External,
                "[addresses]" => effect = Effect::Addresses,
                _ => {
                    for word in line.split_ascii_whitespace() {
                        match word.strip_suffix('*') {
                            Some(prefix) => prefixes.push((prefix, effect)),
                            None => names.push((word, effect)),
                        }
                    }
                }
            }
        }
        names.sort_unstable_by_key(|entry| entry.0);
        Effects {
            names,
            prefixes,
            cxx: cxx.collect(),
            missed: None,
        }
    }

    fn of(&self, symbol: &str) -> Option<Effect> {
        let exact = |name: &str| Some(self.names[self.names.binary_search_by_key(&name, |entry| entry.0).ok()?].1);
        let mut name = symbol.trim_start_matches('_');
        for prefix in ["isoc99_", "isoc23_"] {
            name = name.strip_prefix(prefix).unwrap_or(name);
        }
        for suffix in ["_chk", "_2", "_unlocked", "64", "_l"] {
            name = name.strip_suffix(suffix).unwrap_or(name);
        }
        let is_checked = || symbol.starts_with("_Z") && self.cxx.iter().any(|part| symbol.contains(part));
        let by_prefix = || Some(self.prefixes.iter().find(|entry| name.starts_with(entry.0))?.1);
        exact(name)
            .or_else(by_prefix)
            .or_else(|| is_checked().then_some(Effect::Independent))
    }
}

/// Makes library calls scheduling points. Called if the plan asks for that.
pub fn start() {
    *EFFECTS.borrow_mut() = Some(Effects::parse());
    IS_ON.store(true, Relaxed);
}

/// Whether library calls are scheduling points, that is, whether [`start`] was called.
#[inline(always)]
pub fn is_on() -> bool {
    IS_ON.load(Relaxed)
}

/// The effect of the function with this symbol, if it is listed.
pub fn effect(symbol: &str) -> Option<Effect> {
    EFFECTS.borrow().as_ref()?.of(symbol)
}

/// Whether this is the symbol of a C++ function that `library_calls.txt` does not cover.
pub fn is_unchecked_cxx(symbol: &str) -> bool {
    symbol.starts_with("_Z") && effect(symbol).is_none()
}

/// Notes that the runtime cannot observe calls of the function with this symbol.
pub fn misses(symbol: &str) {
    if let Some(effects) = &mut *EFFECTS.borrow_mut() {
        effects.missed = Some(CallName::new(symbol));
    }
}

/// Called before the running thread calls this library function; may be a scheduling point. The thread's `frame` must be set.
#[inline(always)]
pub fn enter(t: &Thread, symbol: &str) {
    if is_on() {
        schedule(t, symbol);
    }
}

#[cold]
fn schedule(t: &Thread, symbol: &str) {
    // A thread that has ended could still be running in another execution, unless it was joined.
    if crate::thread::table::all().unjoined.get() == 0 {
        return;
    }
    let missed = EFFECTS.borrow().as_ref().and_then(|effects| effects.missed);
    if let Some(name) = missed {
        systematic::give_up(Obstacle::UnlistedCall(name));
    }
    let (part, writes) = match effect(symbol) {
        None => {
            systematic::give_up(Obstacle::UnlistedCall(CallName::new(symbol)));
            // Most of these, such as `setlocale` and `localtime`, change what `strftime` and the like read.
            (Part::Environment, true)
        }
        Some(Effect::External) => return systematic::give_up(Obstacle::External),
        Some(Effect::Addresses) => {
            systematic::give_up(Obstacle::External);
            (Part::Files, true)
        }
        Some(Effect::Independent) => return,
        Some(Effect::Reads(part)) => (part, false),
        Some(Effect::Writes(part)) => (part, true),
    };
    let object = &raw const PARTS[part as usize] as u64;
    systematic::calls(t, object, writes);
    if let Some(mut search) = crate::sched::state::scheduler().search() {
        search.reaches_call(object, writes);
    }
    point(Operation::Continue);
}

/// A scheduling point before a call that uses a path. It serves the searches that do not schedule at all library calls, in which such calls
/// have edges between them.
pub fn before_path() {
    if !is_on() && crate::thread::table::live() > 1 {
        crate::sched::search::reaches_shared_state();
        point(Operation::External);
    }
}

/// Called before a system call that the runtime has no interceptor for. Treats it like a library function with the same effect.
pub fn enter_kernel(t: &Thread, number: i64) {
    use libc::*;
    let own = [
        SYS_gettid,
        SYS_getpid,
        SYS_getcpu,
        SYS_sched_getaffinity,
        SYS_arch_prctl,
        SYS_prctl,
    ];
    let memory = [SYS_membarrier, SYS_mprotect, SYS_mmap, SYS_munmap, SYS_madvise];
    let reading = [
        SYS_stat,
        SYS_fstat,
        SYS_lstat,
        SYS_newfstatat,
        SYS_statx,
        SYS_getcwd,
        SYS_readlink,
        SYS_access,
    ];
    let writing = [
        SYS_open,
        SYS_openat,
        SYS_lseek,
        SYS_chdir,
        SYS_unlink,
        SYS_rename,
        SYS_copy_file_range,
    ];
    let function = match number {
        _ if own.contains(&number) || memory.contains(&number) => return,
        _ if reading.contains(&number) => "stat",
        _ if writing.contains(&number) => "open",
        _ => "syscall",
    };
    enter(t, function);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_listed_once() {
        let effects = Effects::parse();
        let twice = Vec::from_iter(effects.names.windows(2).filter(|pair| pair[0].0 == pair[1].0));
        assert!(twice.is_empty(), "{twice:?}");
    }

    #[test]
    fn variants_of_a_function_have_its_effect_and_a_name_outranks_a_prefix() {
        let effects = Effects::parse();
        for symbol in [
            "__open64_2",
            "__isoc99_fscanf",
            "__fprintf_chk",
            "fwrite_unlocked",
            "sendfile64",
        ] {
            assert_eq!(effects.of(symbol), Some(Effect::Writes(Part::Files)), "{symbol}");
        }
        assert_eq!(effects.of("strtok_r"), Some(Effect::Independent));
        assert_eq!(effects.of("strtok"), Some(Effect::Writes(Part::Statics)));
        assert_eq!(effects.of("isatty"), Some(Effect::Reads(Part::Files)));
        assert_eq!(effects.of("setlocale"), None);
    }
}
