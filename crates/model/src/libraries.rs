//! What deadheat knows about other people's code by the names of its files and functions.

/// The directory of the crates that Rust's standard library depends on, in older and in current releases.
pub const RUST_DEPENDENCIES: [&str; 2] = ["/rust/deps/", "/cargo/registry/25cdd57fae9f0462/"];

/// A kind of code that is recognised by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Known {
    /// Path components under which package managers and build systems keep other people's sources.
    Dependency,
    /// The path prefixes of the system's headers and of Rust's standard library.
    System,
    /// Directories below the system prefixes in which containers often have the user's checkout.
    Checkout,
    /// The paths of deadheat's own Rust crate and C++ header that execute the scenarios (sets of concurrent method calls) of generated
    /// tests.
    ScenarioDriver,
    /// Parts of the paths of test frameworks' own files.
    TestFramework,
    /// The starts of the names of prebuilt test frameworks that only pass the environment on to child processes.
    PassesEnvironment,
    /// The name prefixes of the libraries that offer networking or child processes, but use neither themselves.
    BaseLibrary,
    /// The name prefix of the library that contains the Python interpreter.
    Interpreter,
    /// The crates of async runtimes.
    AsyncRuntime,
    /// The directory in an async runtime's crate that is a library of locks and channels.
    AsyncPrimitives,
    /// The source files through which an async runtime is started and stopped.
    AsyncLifeCycle,
    /// Rust's test harness, and the files of its standard library that start, name and end threads.
    RustScaffolding,
    /// The functions through which Rust's standard library calls the program's code.
    RustCaller,
    /// The files of Rust's standard library whose atomics only matter to the thread that uses them: an owner that a thread compares with
    /// itself, or a cache.
    RustPrivate,
    /// The reference-counted types in Rust's standard library whose last owner only frees memory.
    RustHandle,
    /// The files of standard libraries that only wrap atomic operations and futex calls.
    AtomicWrapper,
    /// Parts of the names of functions in which a library's lock puts its waiters to sleep.
    LockSlowPath,
    /// The name prefixes of lock functions in prebuilt libraries, where the waiting code is known only by the lock's public function.
    LibraryLock,
    /// Parts of the names of functions in which a library's semaphore waits.
    Semaphore,
    /// Parts of the names of functions that take a lock only if it is free.
    TryLock,
    /// The functions of the C library that start a process or a thread.
    StartUp,
}

impl Known {
    /// The names, or parts of names, by which this kind of code is recognised.
    #[rustfmt::skip]
    pub const fn name_patterns(self) -> &'static [&'static str] {
        match self {
            Known::Dependency => &[
                "/registry/src/", "/git/checkouts/", "/include/c++/", "/lib/clang/", "/_deps/", "/subprojects/",
                "/vcpkg_installed/", "/.conan/", "/.conan2/", "/third_party/", "/third-party/", "/vendor/",
                "/site-packages/", "/dist-packages/",
            ],
            // Some releases of rustc name their files from the top of their own tree.
            Known::System => &[
                "/usr/", "/rustc/", RUST_DEPENDENCIES[0], RUST_DEPENDENCIES[1],
                "library/core/src/", "library/alloc/src/", "library/std/src/", "library/test/src/",
            ],
            Known::Checkout => &["/usr/src/", "/usr/local/src/"],
            Known::ScenarioDriver => &["deadheat-api/src/", "/deadheat_api.hpp", "/deadheat_api/"],
            Known::TestFramework => &[
                "/gtest/", "/gmock/", "/googletest/src/", "catch_amalgamated", "/catch.hpp", "/doctest.h",
            ],
            Known::PassesEnvironment => &["libgtest.so"],
            Known::BaseLibrary => &[
                "libc.so", "ld-linux", "libm.so", "libpthread.so", "librt.so", "libdl.so", "libgcc_s.so",
                "libstdc++.so", "libresolv.so",
            ],
            Known::Interpreter => &["libpython3"],
            Known::AsyncRuntime => &["tokio", "mio", "async-std", "async-executor", "async-io", "async-task", "polling"],
            Known::AsyncPrimitives => &["/src/sync/"],
            Known::AsyncLifeCycle => &["/src/runtime/builder.rs", "/src/runtime/blocking/pool.rs"],
            Known::RustScaffolding => &[
                "library/test/src/", "/unix/stack_overflow", "std/src/thread/lifecycle.rs", "std/src/thread/scoped.rs",
                "std/src/thread/spawnhook.rs", "std/src/thread/current.rs", "std/src/thread/id.rs",
                "std/src/sys/thread_local/key/", "std/src/sys/thread_local/guard/", "std/src/sys/random/",
                "std/src/sys/weak/", "/unix/weak/",
            ],
            Known::RustCaller => &["do_call", "__rust_begin_short_backtrace", "run"],
            Known::RustPrivate => &[
                "std/src/sync/reentrant_lock.rs", "std/src/panicking.rs", "std/src/io/stdio.rs", "std/src/panic.rs",
            ],
            Known::RustHandle => &[
                "Arc<std::thread::", "Weak<std::thread::",
                "Arc<std::sync::mpmc::context::", "Weak<std::sync::mpmc::context::",
            ],
            Known::AtomicWrapper => &["/sync/atomic.rs", "/atomic_base.h", "/atomicity.h", "/unix/futex.rs", "/sync/futex/"],
            Known::LockSlowPath => &[
                "RawMutex", "RawRwLock", "lock_contended", "read_contended", "write_contended", "lock_exclusive_slow",
                "lock_shared_slow", "LockSlow",
            ],
            Known::LibraryLock => &["g_mutex_lock", "QBasicMutex::lock"],
            Known::Semaphore => &["semaphore", "Semaphore"],
            Known::TryLock => &["try_lock", "trylock", "TryLock", "tryLock", "try_read", "try_write", "try_acquire"],
            Known::StartUp => &["_start", "start_thread", "__libc_start_main", "clone", "clone3"],
        }
    }

    /// Whether `text` contains one of the names of this kind of code.
    pub fn has_pattern_in(self, text: &str) -> bool {
        self.name_patterns().iter().any(|name| text.contains(name))
    }

    /// Whether `text` starts with one of the names of this kind of code.
    pub fn starts(self, text: &str) -> bool {
        self.name_patterns().iter().any(|name| text.starts_with(name))
    }

    /// Whether `text` equals one of the names of this kind of code.
    pub fn is(self, text: &str) -> bool {
        self.name_patterns().contains(&text)
    }
}
