//! The members of C++ synchronisation classes whose code is in `libstdc++.so` or `libc++.so`, and so is not instrumented.

/// The mangled names, without namespace, of the synchronisation classes whose members are precompiled in libstdc++.
const LIBSTDCXX_SYNC_CLASSES: [&str; 2] = ["18condition_variable", "6thread"];
const LIBCXX_SYNC_CLASSES: [&str; 8] = [
    "18condition_variable",
    "6thread",
    "5mutex",
    "11timed_mutex",
    "15recursive_mutex",
    "21recursive_timed_mutex",
    "18shared_timed_mutex",
    "19__shared_mutex_base",
];

/// The start of each member's mangled name, and the POSIX operation that treats its object in the same way.
const POSIX_OPERATION_BY_METHOD: [(&str, &str); 16] = [
    ("C1Ev", "init"),
    ("C2Ev", "init"),
    ("D1Ev", "destroy"),
    ("D2Ev", "destroy"),
    ("4joinEv", "destroy"),
    ("6detachEv", "destroy"),
    ("10notify_oneEv", "signal"),
    ("10notify_allEv", "broadcast"),
    ("4waitER", "wait"),
    ("15__do_timed_waitER", "wait"),
    ("4lockEv", "lock"),
    ("8try_lockEv", "lock"),
    ("6unlockEv", "unlock"),
    ("13unlock_sharedEv", "unlock"),
    ("11lock_sharedEv", "rdlock"),
    ("15try_lock_sharedEv", "rdlock"),
];

/// The POSIX operation (such as `lock` or `destroy`) that corresponds to the member of a C++ synchronisation class with this mangled
/// symbol.
pub fn operation(symbol: &str) -> Option<&'static str> {
    let name = symbol.strip_prefix("_ZNSt")?;
    let (name, classes) = match name.strip_prefix("3__1") {
        Some(name) => (name, &LIBCXX_SYNC_CLASSES[..]),
        None => (name, &LIBSTDCXX_SYNC_CLASSES[..]),
    };
    let member = classes.iter().find_map(|class| name.strip_prefix(class))?;
    POSIX_OPERATION_BY_METHOD
        .iter()
        .find(|known| member.starts_with(known.0))
        .map(|known| known.1)
}
