//! Uninstrumented code orders a thread only where a run enters it, and what it keeps from being proven is reported.

use crate::programs::{Place, text};
use serde_json::{Value, json};
use std::process::Command;

/// `publish` is a plain `mov` on x86-64.
const LIBRARY: &str = "
int twice(int n) { return 2 * n; }
void publish(int *flag) { __atomic_store_n(flag, 1, __ATOMIC_RELEASE); }
void call_then_publish(void (*callback)(void), int *flag) { callback(); publish(flag); }
void await(int *flag, int (*relax)(void)) { while (!__atomic_load_n(flag, __ATOMIC_ACQUIRE)) relax(); }
";

/// Each mode hands `data` over in another way.
const PROGRAM: &str = r#"
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
int twice(int);
void publish(int *), call_then_publish(void (*)(void), int *), await(int *, int (*)(void));
int mode, flag, data, wants[2], entered[2];
static void fill(void) { data = 1; }
static void crashed(int signal) { _Exit(twice(signal)); }
static void enter(int me) {
    __atomic_store_n(&wants[me], 1, __ATOMIC_RELEASE);
    if (mode == 'f') twice(me);
    entered[me] = !__atomic_load_n(&wants[1 - me], __ATOMIC_ACQUIRE);
}
static void *send(void *unused) {
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, 0);
    twice(1);
    switch (mode) {
    case 'r': fill(); __atomic_store_n(&flag, 1, __ATOMIC_RELAXED); break;
    case 'p': case 'v': fill(); publish(&flag); break;
    case 'c': call_then_publish(fill, &flag); break;
    case 'a': fill(); __atomic_store_n(&flag, 1, __ATOMIC_RELEASE); break;
    default: enter(1);
    }
    return unused;
}
int main(int count, char **arguments) {
    pthread_t sender;
    mode = arguments[1][0];
    signal(SIGSEGV, crashed);
    pthread_create(&sender, 0, send, 0);
    twice(2);
    switch (mode) {
    case 's': case 'f': enter(0); pthread_join(sender, 0); assert(!entered[0] || !entered[1]); return 0;
    case 'a': await(&flag, sched_yield); break;
    case 'v': while (!*(volatile int *)&flag) sched_yield(); break;
    default: while (!__atomic_load_n(&flag, __ATOMIC_ACQUIRE)) sched_yield();
    }
    int received = data;
    pthread_join(sender, 0);
    return received != 1;
}
"#;

fn shell(place: &Place, script: &str) {
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", script]).current_dir(place.join("")).output().unwrap();
    assert!(output.status.success(), "{script}: {}", text(&output));
}

/// The exit status and the JSON report of a hunt with an empty store.
fn hunt(place: &Place, command: &[&str]) -> (i32, Value) {
    let _ = std::fs::remove_dir_all(place.join(".deadheat"));
    let mut tool = place.tool(&["hunt", "--format", "json", "--"]);
    let output = tool.args(command).output().unwrap();
    let report = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output)));
    (output.status.code().unwrap(), report)
}

fn check_library(name: &str, build: &str, link: &[&str], file: &str) {
    let place = Place::new(name);
    place.write("flag.c", LIBRARY);
    shell(&place, build);
    place.build_with("cc", "program.c", PROGRAM, &[&["-O1"], link].concat());

    let (status, report) = hunt(&place, &["./program", "relaxed"]);
    let evidence = &report["findings"][0]["evidence"];
    assert_eq!((status, evidence), (1, &json!("unordered")), "{report}");
    let (status, report) = hunt(&place, &["./program", "stale"]);
    assert!(
        status == 1 && report["findings"][0]["weak_memory"].is_object(),
        "{report}"
    );
    // The library may be a fence.
    let (status, report) = hunt(&place, &["./program", "fenced"]);
    assert!(status == 0 && report["stats"]["search"]["weak_runs"] != 0, "{report}");

    for mode in ["published", "volatile", "callback", "awaited"] {
        let (status, report) = hunt(&place, &["./program", mode]);
        // A shared library is rewritten, so its part in a hand-off by an atomic variable is seen.
        if ["published", "awaited"].contains(&mode) && file.ends_with(".so") {
            assert_eq!((status, &report["stats"]["complete"]), (0, &json!(true)), "{report}");
            continue;
        }
        let unproven = &report["findings"][0]["unproven"];
        assert_eq!(
            (status, &unproven["reason"]),
            (0, &json!("unseen-code")),
            "{mode}: {report}"
        );
        assert!(unproven["places"][0].as_str().unwrap().ends_with(file), "{unproven}");
        let remaining = json!([{"reason": "unproven-races", "count": 1}]);
        assert_eq!(report["stats"]["remaining"], remaining, "{mode}");
    }
    let (_, output) = place.run(&["hunt", "--", "./program", "volatile"]);
    let listed = [
        "F1 unproven: data race",
        "uninstrumented code may order them",
        "\nnot fully checked",
    ];
    assert!(listed.iter().all(|part| output.contains(part)), "{output}");
}

#[test]
fn a_shared_library_orders_only_the_threads_that_enter_it() {
    let build = "gcc -O1 -shared -fPIC flag.c -o libflag.so";
    check_library("shared", build, &["-L.", "-lflag", "-Wl,-rpath,$ORIGIN"], "libflag.so");
}

#[test]
fn an_archive_orders_only_the_threads_that_enter_it() {
    let build = "gcc -O1 -c flag.c && ar rc libflag.a flag.o";
    check_library("archive", build, &["-L.", "-lflag", "-s"], "libflag.a");
}

#[test]
fn an_object_that_fills_whole_pages_is_found_by_lld_too() {
    let build = "gcc -O1 -ffunction-sections -fpatchable-function-entry=9000 -c flag.c";
    check_library("pages", build, &["flag.o", "-fuse-ld=lld"], "flag.o");
}

#[test]
fn assertions_of_a_prebuilt_framework_order_nothing() {
    let source = "#include <atomic>\n#include <gtest/gtest.h>\n#include <thread>\nint data; std::atomic<int> flag;\n\
        TEST(Flag, Publishes) {\n\
        std::thread sender([] { data = 1; EXPECT_EQ(data, 1); flag.store(1, std::memory_order_relaxed); });\n\
        while (!flag.load(std::memory_order_acquire)) std::this_thread::yield();\n\
        EXPECT_EQ(flag.load(), 1); EXPECT_EQ(data, 1); sender.join(); }\n";
    let place = Place::new("framework");
    place.build_with("c++", "flag.cpp", source, &["-O1", "-lgtest_main", "-lgtest"]);
    let (status, report) = hunt(&place, &["./flag"]);
    assert_eq!(
        (status, &report["findings"][0]["evidence"]),
        (1, &json!("unordered")),
        "{report}"
    );
    assert!(!report["notices"].to_string().contains("uninstrumented"), "{report}");
}

#[test]
fn the_summary_names_what_turned_a_search_off() {
    let source = "#define _GNU_SOURCE\n#include <pthread.h>\n#include <stdio.h>\nint flag;\n\
        static void *set(void *p) { __atomic_store_n(&flag, 1, __ATOMIC_RELAXED); return p; }\n\
        int main(void) { fclose(fopencookie(0, \"w\", (cookie_io_functions_t){0}));\n\
        pthread_t t; pthread_create(&t, 0, set, 0); set(0); return pthread_join(t, 0); }\n";
    let place = Place::new("disabled");
    place.build("cookie", source);
    let (status, output) = place.run(&["hunt", "-q", "--", "./cookie"]);
    let end = "Some races cannot be proven because of fopencookie. Weak memory orders were not tried because of fopencookie.\npassed: ";
    assert!(status == 0 && output.contains(end), "{output}");
}
