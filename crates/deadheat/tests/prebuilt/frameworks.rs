//! Suites that use the test frameworks and the locks of GLib and Qt.

use super::assert_has;
use crate::programs::{Place, text};
use std::process::Command;

/// The report of `deadheat test` on one source file, which is built with the flags of a package.
fn report(compiler: &str, file: &str, source: &str, package: &str) -> String {
    let place = Place::new(file);
    let flags = text(
        &Command::new("pkg-config")
            .args(["--cflags", "--libs", package])
            .output()
            .unwrap(),
    );
    let mut flags = Vec::from_iter(["-O1", "-fPIC", "-I."].into_iter().chain(flags.split_whitespace()));
    if compiler == "c++" {
        let moc = Command::new("/usr/lib/qt5/bin/moc")
            .arg(place.write(file, source))
            .output()
            .unwrap();
        place.write("qt.moc", &text(&moc));
        flags.push("-w");
    }
    let program = place.build_with(compiler, file, source, &flags);
    place.run(&["test", program.to_str().unwrap()]).1
}

#[test]
fn glib() {
    let report = report("cc", "glib.c", include_str!("glib.c"), "glib-2.0");
    let parts = [
        "5 tests: ",
        "3 passed (1 without threads), 1 failed, 1 skipped",
        "in test /locks/swapped",
        "waits for lock `first`",
        "\n1 bug",
    ];
    assert_has(&report, &parts);
    assert!(!report.contains("different schedules"), "{report}");
}

#[test]
#[ignore = "Qt is a large download"]
fn qt() {
    let report = report("c++", "qt.cpp", include_str!("qt.cpp"), "Qt5Test");
    let parts = [
        "3 tests: ",
        "1 failed",
        "in test Locks::swapped",
        "bug: deadlock",
        "\n1 bug",
    ];
    assert_has(&report, &parts);
}

#[test]
fn a_thread_that_takes_its_own_lock_again_is_a_deadlock() {
    let source = "#include <glib.h>
static GMutex lock;
static gpointer nothing(gpointer unused) { return unused; }
int main(void) {
    g_thread_join(g_thread_new(0, nothing, 0));
    g_mutex_lock(&lock);
    g_mutex_lock(&lock);
}
";
    let report = report("cc", "again.c", source, "glib-2.0");
    assert_has(&report, &["bug: deadlock", "waits in `g_mutex_lock`"]);
}
