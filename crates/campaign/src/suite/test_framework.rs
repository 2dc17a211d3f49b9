//! The test frameworks that deadheat knows.

/// A test framework.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestFramework {
    /// GoogleTest.
    GoogleTest,
    /// Catch2, version 2.
    Catch2V2,
    /// Catch2, version 3.
    Catch2V3,
    /// doctest.
    Doctest,
    /// Boost.Test.
    BoostTest,
    /// Qt Test.
    QtTest,
    /// GLib's `g_test_run`.
    Glib,
    /// `utest.h`.
    Utest,
    /// libtest, Rust's built-in test harness.
    Libtest,
    /// A cargo target with `harness = false`, which may imitate libtest.
    CustomRustHarness,
}
