//! Makes calls of the C library events of the exhaustive search and of the search at calls, by the list in `library_calls.txt`.
//!
//! The library's shared state counts as three variables. A call that reads or writes one of them is a scheduling point. A call that
//! is on no list ends the enumeration. This happens only if the plan asks for it, and only while other threads exist.

use crate::base::held::Held;
use crate::sched::token::point;
use crate::systematic;
use crate::thread::Thread;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicBool, Ordering::Relaxed};
use deadheat_model::Operation;
use deadheat_model::execution::{CallName, Obstacle};

const LIST: &str = include_str!("library_calls.txt");

/// The parts of the library's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Files, descriptors, streams and the working directory.
    Files,
    /// The environment variables.
    Environment,
    /// The static variables of functions such as `random` and `strtok`.
    Statics,
}

/// What a function means to other threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing that the runtime does not know anyway.
    Independent,
    /// It reads this part.
    Reads(Part),
    /// It may change this part.
    Writes(Part),
    /// It involves signals, other processes or the network.
    External,
    /// The function binds a socket, makes it listen, or connects it.
    Addresses,
}

/// The list, ready for searching.
struct Effects {
    /// Sorted.
    names: Vec<(&'static str, Effect)>,
    prefixes: Vec<(&'static str, Effect)>,
    /// Parts of the mangled names of the C++ library's functions that are checked, or that use nothing of the program's.
    cxx: Vec<&'static str>,
    /// A function whose calls are not seen.
    missed: Option<CallName>,
}

static EFFECTS: Held<Option<Effects>> = Held::new(None);
static IS_ON: AtomicBool = AtomicBool::new(false);
/// The address of each part, as a location of the search.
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

/// The plan makes calls scheduling points.
pub fn start() {
    *EFFECTS.borrow_mut() = Some(Effects::parse());
    IS_ON.store(true, Relaxed);
}

/// Whether [`start`] was called.
#[inline(always)]
pub fn is_on() -> bool {
    IS_ON.load(Relaxed)
}

/// The effect of the function with this symbol, if it is listed.
pub fn effect(symbol: &str) -> Option<Effect> {
    EFFECTS.borrow().as_ref()?.of(symbol)
}

/// Whether this is the symbol of a C++ function that no list has.
pub fn is_unchecked_cxx(symbol: &str) -> bool {
    symbol.starts_with("_Z") && effect(symbol).is_none()
}

/// The calls of the function with this symbol cannot be seen.
pub fn misses(symbol: &str) {
    if let Some(effects) = &mut *EFFECTS.borrow_mut() {
        effects.missed = Some(CallName::new(symbol));
    }
}

/// The running thread, whose frame is set, is about to call the function with this symbol.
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

/// The running thread is about to use a path. In the other searches, such calls have edges between them.
pub fn before_path() {
    if !is_on() && crate::thread::table::live() > 1 {
        crate::sched::search::reaches_shared_state();
        point(Operation::External);
    }
}

/// The running thread is about to make a system call that no function of the runtime stands for.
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
