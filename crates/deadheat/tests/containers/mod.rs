//! Hunts in other environments: as in a container without privileges (no `personality`, no namespaces, not root), and with
//! other allocators.

mod allocators;
mod compilers;
mod shared_files;

use crate::programs::{Place, dist, text};
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Output, Stdio};

/// Races on a global, a heap block and the main thread's stack.
const THREE_RACES: &str = "#include <pthread.h>
#include <stdlib.h>
static volatile int global;
static volatile int *heap;
static void *work(void *stack) {
    global = 1;
    *heap = 1;
    *(volatile int *)stack = 1;
    return 0;
}
int main(void) {
    pthread_t thread;
    int stack;
    heap = malloc(sizeof *heap);
    pthread_create(&thread, 0, work, &stack);
    work(&stack);
    return pthread_join(thread, 0);
}
";

/// A directory that the restricted user can write, with a copy of the tool that it can run.
fn container(name: &str) -> Place {
    let place = Place::new(name);
    place.write("restricted.c", include_str!("restricted.c"));
    let mut clang = Command::new("clang-22");
    clang.args(["restricted.c", "-o", "restricted"]);
    assert!(clang.current_dir(place.join("")).status().unwrap().success());
    fs::copy(place.tool(&[]).get_program(), place.join("deadheat")).unwrap();
    fs::create_dir(place.join("work")).unwrap();
    for directory in ["", "work"] {
        fs::set_permissions(place.join(directory), fs::Permissions::from_mode(0o777)).unwrap();
    }
    place
}

fn restricted(place: &Place, arguments: &[&str]) -> Output {
    let mut command = Command::new(place.join("restricted"));
    command.arg(place.join("deadheat")).args(arguments);
    command.env("DEADHEAT_LIB", dist().join("lib/deadheat"));
    command.current_dir(place.join("work")).stdin(Stdio::null());
    command.output().unwrap()
}

/// The report of a hunt with this exit status.
fn hunt(place: &Place, words: &[&str], status: i32) -> Value {
    let output = restricted(place, &[&["hunt", "--format", "json", "--runs", "3"], words].concat());
    assert_eq!(output.status.code(), Some(status), "{}", text(&output));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn real(report: &Value) -> Vec<&Value> {
    let findings = report["findings"].as_array().unwrap();
    findings.iter().filter(|f| f["verdict"] != "suspected").collect()
}

#[test]
fn races_in_every_kind_of_memory_are_proven_and_replayed() {
    let place = container("container-races");
    place.build("races", THREE_RACES);
    let report = hunt(&place, &["--store", "../store", "--", "../races"], 1);
    assert_eq!(real(&report).len(), 3, "{report}");
    for finding in real(&report) {
        let id = finding["id"].as_str().unwrap();
        let replay = restricted(&place, &["replay", "--store", "../store", id]);
        assert!(replay.status.success(), "{}", text(&replay));
    }
}

#[test]
fn a_race_in_a_program_that_another_starts_is_proven() {
    let place = container("container-child");
    place.build("child", THREE_RACES);
    let starter = "#include <unistd.h>\nint main(void) { return execl(\"../child\", \"child\", (char *)0); }\n";
    place.build("starter", starter);
    let report = hunt(&place, &["--", "../starter"], 1);
    assert_eq!(real(&report).len(), 3, "{report}");
}

#[test]
fn a_program_finds_its_files_and_its_stack_and_has_the_same_addresses_in_every_run() {
    let place = container("container-same");
    place.write("data.txt", "data");
    let source = r#"#define _GNU_SOURCE
#include <assert.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <unistd.h>
static void *work(void *unused) { return malloc(1); }
static int deep(int n) { volatile char frame[4096]; frame[0] = n; return n ? deep(n - 1) + frame[0] : 0; }
int main(int count, char **words) {
    char self[4096] = {0};
    assert(count == 2 && !strcmp(words[1], "an argument") && getenv("TMPDIR"));
    assert(readlink("/proc/self/exe", self, sizeof self - 1) > 0 && strstr(self, "/same"));
    assert(strstr((char *)getauxval(AT_EXECFN), "/same") && fopen("../data.txt", "r"));
    deep(1000);
    pthread_t thread;
    void *block;
    pthread_create(&thread, 0, work, 0);
    pthread_join(thread, &block);
    if (!getenv("DEADHEAT_PLAN"))
        return 0;
    FILE *log = fopen("../addresses.txt", "a");
    fprintf(log, "%p %p %p %p %p %p\n", main, stdout, self, malloc(1), block, dlopen("libm.so.6", RTLD_NOW));
    return 0;
}
"#;
    place.build("same", source);
    let log = place.write("addresses.txt", "");
    fs::set_permissions(&log, fs::Permissions::from_mode(0o666)).unwrap();
    let report = hunt(&place, &["--", "../same", "an argument"], 0);
    assert_eq!(report["stats"]["complete"], true, "{report}");
    let log = fs::read_to_string(log).unwrap();
    let lines: Vec<&str> = log.lines().collect();
    assert!(lines.len() > 3 && lines.iter().all(|line| *line == lines[0]), "{log}");
}

#[test]
fn a_hunt_that_cannot_patch_code_says_so_and_exits_3() {
    let place = Place::new("no-writable-code");
    place.build("races", THREE_RACES);
    let source = "#include <sys/prctl.h>
#include <unistd.h>
int main(int count, char **words) { return prctl(65 /* PR_SET_MDWE */, 1, 0, 0, 0) ? 77 : execv(words[1], words + 1); }
";
    let mut command = Command::new(place.build("deny", source));
    command
        .arg(place.tool(&[]).get_program())
        .args(["hunt", "--", "./races"]);
    let output = command
        .current_dir(place.join(""))
        .stdin(Stdio::null())
        .output()
        .unwrap();
    if output.status.code() == Some(77) {
        return crate::programs::skip("PR_SET_MDWE needs Linux 6.3");
    }
    assert_eq!(output.status.code(), Some(3), "{}", text(&output));
    assert!(text(&output).contains("writable and executable"), "{}", text(&output));
}

#[test]
fn a_heap_without_shadow_memory_ends_the_hunt_with_status_3() {
    let place = Place::new("no-shadow");
    let allocator = "#include <stddef.h>
#include <sys/mman.h>
void *__libc_malloc(size_t);
void *malloc(size_t size) {
    int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED;
    return size == sizeof(int) ? (size_t *)mmap((void *)0x400000000000, 4096, 3, flags, -1, 0) + 2 : __libc_malloc(size);
}
";
    let library = place.build_with("cc", "far.c", allocator, &["-shared", "-fPIC", "-fno-builtin"]);
    place.build_with("cc", "races.c", THREE_RACES, &["-O0", library.to_str().unwrap()]);
    let (status, told) = place.run(&["hunt", "--", "./races"]);
    assert!(status == 3 && told.contains("no shadow memory"), "{told}");
}

#[test]
fn a_library_finds_its_plugins_by_its_own_search_path() {
    let place = Place::new("runpath");
    fs::create_dir(place.join("plugins")).unwrap();
    let shared = ["-shared", "-fPIC"];
    place.build_with("cc", "plugins/one.c", "int one;\n", &shared);
    place.build_with("cc", "plugins/two.c", "int two;\n", &shared);
    let host = r#"#include <dlfcn.h>
int load(void) { return !dlopen("one", RTLD_NOW) || !dlopen("$ORIGIN/two", RTLD_NOW) || dlopen("none", RTLD_NOW); }
"#;
    let host = place.build_with(
        "cc",
        "plugins/host.c",
        host,
        &["-shared", "-fPIC", "-Wl,-rpath,$ORIGIN"],
    );
    let main = "int load(void);\nint main(void) { return load(); }\n";
    place.build_with("cc", "main.c", main, &[host.to_str().unwrap()]);
    let (status, told) = place.run(&["hunt", "--", "./main"]);
    assert!(status == 0 && !told.contains("exit with status"), "{told}");
}

#[test]
fn doctor_hunts_a_program_and_fails_if_it_cannot() {
    let place = Place::new("doctor");
    let (status, told) = place.run(&["doctor"]);
    assert!(status == 0 && told.contains("built, proven and replayed"), "{told}");
    let output = place.tool(&["doctor"]).env("DEADHEAT_CLANG", "true").output().unwrap();
    let told = text(&output);
    assert_eq!(output.status.code(), Some(3), "{told}");
    assert!(
        told.contains("MISSING  compiler") && told.contains("MISSING  a hunt"),
        "{told}"
    );
}

#[test]
fn a_check_reads_the_files_of_its_own_run_and_leaves_none_for_the_next() {
    let place = container("container-check");
    let source = r#"#include <pthread.h>
#include <stdio.h>
static void *work(void *unused) { return unused; }
int main(int count, char **words) {
    pthread_t thread;
    pthread_create(&thread, 0, work, 0);
    pthread_join(thread, 0);
    return count > 1 && !fopen(words[1], "wx");
}
"#;
    place.build("writer", source);
    for words in [
        &["--check", "test -f result", "--", "../writer", "result"][..],
        &["--check", "mkdir once", "--", "../writer"],
    ] {
        let report = hunt(&place, words, 0);
        assert_eq!(report["findings"], serde_json::json!([]), "{report}");
        assert_eq!(report["stats"]["complete"], true, "{report}");
    }
}
