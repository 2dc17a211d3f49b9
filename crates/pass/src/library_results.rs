//! The objects of a fixed size that functions of the C library fill in when they succeed.

/// The C library functions that return 0 on success and then have written to their arguments. Each row has their names, and the index and
/// size of each argument that is written unless it is null. A size of 0 stands for a string with its terminator.
pub const WRITTEN: &[(&str, &[(u32, u64)])] = &[
    ("gethostname getdomainname getlogin_r", &[(0, 0)]),
    ("ttyname_r ptsname_r __xpg_strerror_r pthread_getname_np", &[(1, 0)]),
    ("uname", &[(0, 390)]),
    ("sysinfo", &[(0, 112)]),
    ("getrusage", &[(1, 144)]),
    ("getrlimit getrlimit64", &[(1, 16)]),
    ("getitimer timer_gettime timerfd_gettime", &[(1, 32)]),
    ("statfs statfs64 fstatfs fstatfs64", &[(1, 120)]),
    ("statvfs statvfs64 fstatvfs fstatvfs64", &[(1, 112)]),
    ("fstatat fstatat64", &[(2, 144)]),
    ("statx", &[(4, 256)]),
    ("sigpending getifaddrs", &[(0, 8)]),
    ("sigprocmask pthread_sigmask sigaction", &[(2, 8)]),
    ("sigwait", &[(1, 4)]),
    (
        "pthread_join pthread_tryjoin_np pthread_timedjoin_np eventfd_read",
        &[(1, 8)],
    ),
    ("getsockname getpeername", &[(2, 4)]),
    ("getsockopt", &[(4, 4)]),
    ("regcomp", &[(0, 64)]),
];

/// The C library functions that look up a user or group, with the size of the entry. They have written it to their second argument if their
/// fifth points to a result.
pub const LOOK_UPS: &[(&str, u64)] = &[("getpwuid_r getpwnam_r", 48), ("getgrgid_r getgrnam_r", 32)];

/// The value of the first row of `table` whose space-separated names include `name`.
pub fn row<T: Copy>(table: &[(&str, T)], name: &str) -> Option<T> {
    let row = table
        .iter()
        .find(|(names, _)| names.split(' ').any(|known| known == name));
    row.map(|(_, value)| *value)
}
