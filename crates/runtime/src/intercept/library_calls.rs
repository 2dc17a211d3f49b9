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
use deadheat_model::execution::{Obstacle, TruncatedFunctionName};

const LIBRARY_CALL_EFFECTS_TEXT: &str = include_str!("library_calls.txt");

/// The parts of the C library's shared state. The schedule searches treat each part as one shared variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LibcStatePart {
    /// Files, descriptors, streams and the working directory.
    Files,
    /// The environment variables.
    Environment,
    /// The static variables of functions such as `random` and `strtok`.
    Statics,
}

/// How a call of a library function can interact with other threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LibraryCallEffect {
    /// The function has no effect on other threads beyond what the runtime already observes.
    Independent,
    /// The function reads this part of the C library's shared state.
    Reads(LibcStatePart),
    /// The function may change this part of the C library's shared state.
    Writes(LibcStatePart),
    /// The function involves signals, other processes or the network.
    External,
    /// The function binds a socket, makes it listen, or connects it.
    Addresses,
}

/// The parsed contents of `library_calls.txt`: the effect of each listed library function.
struct LibraryEffectTable {
    /// The function names with their effects, sorted by name.
    names: Vec<(&'static str, LibraryCallEffect)>,
    prefixes: Vec<(&'static str, LibraryCallEffect)>,
    /// Substrings of the mangled names of C++ library functions whose accesses are checked, or that use none of the program's data.
    checked_cxx_patterns: Vec<&'static str>,
    /// A library function whose calls the runtime cannot observe, if there is one.
    unobserved_call: Option<TruncatedFunctionName>,
}

static EFFECT_TABLE: Held<Option<LibraryEffectTable>> = Held::new(None);
static ARE_CALLS_SCHEDULING_POINTS: AtomicBool = AtomicBool::new(false);
/// One dummy variable for each `LibcStatePart` of the C library's state. Its address identifies that part in the searches.
static LIBC_STATE_VARIABLES: [u32; 3] = [0; 3];

impl LibraryEffectTable {
    fn parse() -> LibraryEffectTable {
        let (mut names, mut prefixes, mut effect) = (Vec::new(), Vec::new(), LibraryCallEffect::Independent);
        let (list, cxx) = LIBRARY_CALL_EFFECTS_TEXT
            .split_once("[C++]")
            .unwrap_or((LIBRARY_CALL_EFFECTS_TEXT, ""));
        let cxx = cxx
            .lines()
            .filter(|line| !line.starts_with('#'))
            .flat_map(str::split_ascii_whitespace);
        for line in list.lines().filter(|line| !line.starts_with('#')) {
            match line {
                "[independent]" => effect = LibraryCallEffect::Independent,
                "[reads files]" => effect = LibraryCallEffect::Reads(LibcStatePart::Files),
                "[writes files]" => effect = LibraryCallEffect::Writes(LibcStatePart::Files),
                "[reads environment]" => effect = LibraryCallEffect::Reads(LibcStatePart::Environment),
                "[writes environment]" => effect = LibraryCallEffect::Writes(LibcStatePart::Environment),
                "[writes statics]" => effect = LibraryCallEffect::Writes(LibcStatePart::Statics),
                "[external]" => effect = LibraryCallEffect::External,
                "[addresses]" => effect = LibraryCallEffect::Addresses,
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
        LibraryEffectTable {
            names,
            prefixes,
            checked_cxx_patterns: cxx.collect(),
            unobserved_call: None,
        }
    }

    fn look_up_symbol(&self, symbol: &str) -> Option<LibraryCallEffect> {
        let exact = |name: &str| Some(self.names[self.names.binary_search_by_key(&name, |entry| entry.0).ok()?].1);
        let mut name = symbol.trim_start_matches('_');
        for prefix in ["isoc99_", "isoc23_"] {
            name = name.strip_prefix(prefix).unwrap_or(name);
        }
        for suffix in ["_chk", "_2", "_unlocked", "64", "_l"] {
            name = name.strip_suffix(suffix).unwrap_or(name);
        }
        let is_checked =
            || symbol.starts_with("_Z") && self.checked_cxx_patterns.iter().any(|part| symbol.contains(part));
        let by_prefix = || Some(self.prefixes.iter().find(|entry| name.starts_with(entry.0))?.1);
        exact(name)
            .or_else(by_prefix)
            .or_else(|| is_checked().then_some(LibraryCallEffect::Independent))
    }
}

/// Makes library calls scheduling points. Called if the plan asks for that.
pub fn start() {
    *EFFECT_TABLE.borrow_mut() = Some(LibraryEffectTable::parse());
    ARE_CALLS_SCHEDULING_POINTS.store(true, Relaxed);
}

/// Whether library calls are scheduling points, that is, whether [`start`] was called.
#[inline(always)]
pub fn are_calls_scheduling_points() -> bool {
    ARE_CALLS_SCHEDULING_POINTS.load(Relaxed)
}

/// The effect on other threads of the library function with this symbol, if `library_calls.txt` lists it.
pub fn effect_of_function(symbol: &str) -> Option<LibraryCallEffect> {
    EFFECT_TABLE.borrow().as_ref()?.look_up_symbol(symbol)
}

/// Whether this is the symbol of a C++ function that `library_calls.txt` does not cover.
pub fn is_unmodelled_cxx_symbol(symbol: &str) -> bool {
    symbol.starts_with("_Z") && effect_of_function(symbol).is_none()
}

/// Notes that the runtime cannot observe calls of the function with this symbol.
pub fn note_unobserved_function(symbol: &str) {
    if let Some(effects) = &mut *EFFECT_TABLE.borrow_mut() {
        effects.unobserved_call = Some(TruncatedFunctionName::new(symbol));
    }
}

/// Called before the running thread calls this library function; may be a scheduling point. The thread's `frame` must be set.
#[inline(always)]
pub fn enter(t: &Thread, symbol: &str) {
    if are_calls_scheduling_points() {
        schedule_before_call(t, symbol);
    }
}

#[cold]
fn schedule_before_call(t: &Thread, symbol: &str) {
    // A thread that has ended could still be running in another execution, unless it was joined.
    if crate::thread::table::all().unjoined.get() == 0 {
        return;
    }
    let missed = EFFECT_TABLE
        .borrow()
        .as_ref()
        .and_then(|effects| effects.unobserved_call);
    if let Some(name) = missed {
        systematic::give_up(Obstacle::UnlistedCall(name));
    }
    let (part, writes) = match effect_of_function(symbol) {
        None => {
            systematic::give_up(Obstacle::UnlistedCall(TruncatedFunctionName::new(symbol)));
            // Most of these, such as `setlocale` and `localtime`, change what `strftime` and the like read.
            (LibcStatePart::Environment, true)
        }
        Some(LibraryCallEffect::External) => return systematic::give_up(Obstacle::External),
        Some(LibraryCallEffect::Addresses) => {
            systematic::give_up(Obstacle::External);
            (LibcStatePart::Files, true)
        }
        Some(LibraryCallEffect::Independent) => return,
        Some(LibraryCallEffect::Reads(part)) => (part, false),
        Some(LibraryCallEffect::Writes(part)) => (part, true),
    };
    let object = &raw const LIBC_STATE_VARIABLES[part as usize] as u64;
    systematic::set_pending_libc_state_access(t, object, writes);
    if let Some(mut search) = crate::sched::state::scheduler().search() {
        search.before_libc_call(object, writes);
    }
    point(Operation::Continue);
}

/// A scheduling point before a call that takes a file path. It is for the searches that do not make every library call a scheduling point:
/// they treat such calls as conflicting with each other.
pub fn before_path() {
    if !are_calls_scheduling_points() && crate::thread::table::live() > 1 {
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
        let effects = LibraryEffectTable::parse();
        let twice = Vec::from_iter(effects.names.windows(2).filter(|pair| pair[0].0 == pair[1].0));
        assert!(twice.is_empty(), "{twice:?}");
    }

    #[test]
    fn variants_of_a_function_have_its_effect_and_a_name_outranks_a_prefix() {
        let effects = LibraryEffectTable::parse();
        for symbol in [
            "__open64_2",
            "__isoc99_fscanf",
            "__fprintf_chk",
            "fwrite_unlocked",
            "sendfile64",
        ] {
            assert_eq!(
                effects.look_up_symbol(symbol),
                Some(LibraryCallEffect::Writes(LibcStatePart::Files)),
                "{symbol}"
            );
        }
        assert_eq!(effects.look_up_symbol("strtok_r"), Some(LibraryCallEffect::Independent));
        assert_eq!(
            effects.look_up_symbol("strtok"),
            Some(LibraryCallEffect::Writes(LibcStatePart::Statics))
        );
        assert_eq!(
            effects.look_up_symbol("isatty"),
            Some(LibraryCallEffect::Reads(LibcStatePart::Files))
        );
        assert_eq!(effects.look_up_symbol("setlocale"), None);
    }
}
