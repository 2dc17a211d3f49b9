//! Each test rewrites a small program, compiles it, and compares what it prints with each mutant and without one.
//!
//! The programs have one thread, and record the operations that they make. So the results depend on no schedule.

use std::fs;
use std::process::Command;

use super::super::mutant::insert_mutants;
use super::super::project::{self, CorpusProject};
use super::super::source::run_and_capture_stdout;
use super::find_mutants_in_file;

fn minimal_project(language: &str) -> CorpusProject {
    let recipe = format!("language = '{language}'\nhalf = 'tuning'\nsource.crate = ''\nmutate = []\ntests = []");
    toml::from_str(&recipe).unwrap()
}

/// For each mutant that changes the output: its operator, its line, and that output. The first entry is the unmutated program's.
fn outputs_changed_by_mutants(language: &str, file: &str, source: &str, build: &str) -> Vec<String> {
    let (directory, mutants) = (
        tempfile::tempdir().unwrap(),
        find_mutants_in_file(&minimal_project(language), file, source).unwrap(),
    );
    let rewritten = insert_mutants(source, (1..).zip(&mutants));
    assert_eq!(rewritten.lines().count(), source.lines().count());
    fs::write(directory.path().join(file), rewritten).unwrap();
    let mut shell = Command::new("sh");
    shell.env("RUNTIME", project::corpus_directory().join("runtime"));
    run_and_capture_stdout(shell.args(["-ec", build]).current_dir(&directory)).unwrap();
    let program = directory.path().join("program");
    let output =
        |number: usize| run_and_capture_stdout(Command::new(&program).env("MUTANT", number.to_string())).unwrap();
    let (usual, named) = (
        output(0),
        (1..).zip(&mutants).map(|(number, mutant)| (mutant, output(number))),
    );
    let changed = named.filter(|(_, output)| *output != usual);
    let changed =
        Vec::from_iter(changed.map(|(mutant, output)| format!("{} {}: {output}", mutant.operator, mutant.line)));
    [vec![usual], changed].concat()
}

/// A C program that defines the pthread functions itself, to print each call. A capital letter is a lock, and the small one its unlock.
const C_TEST_PROGRAM: &str = r#"int putchar(int);
#undef pthread_mutex_lock
#undef pthread_mutex_unlock
pthread_mutex_t a, b;
int (pthread_mutex_lock)(pthread_mutex_t *m) { return !putchar(m == &a ? 'A' : 'B'); }
int (pthread_mutex_unlock)(pthread_mutex_t *m) { return !putchar(m == &a ? 'a' : 'b'); }
int waits;
int pthread_cond_wait(pthread_cond_t *c, pthread_mutex_t *m) { return waits++, !putchar('w'); }
int pthread_cond_signal(pthread_cond_t *c) { return !putchar('1'); }
int pthread_cond_broadcast(pthread_cond_t *c) { return !putchar('*'); }
int pthread_join(pthread_t t, void **result) { return !putchar('j'); }
#define pthread_mutex_lock mutant_lock
#define pthread_mutex_unlock mutant_unlock
int main(void) {
    pthread_mutex_lock(&a);
    while (waits < 2) pthread_cond_wait(0, &a); // A comment must not end a copy.
    pthread_mutex_lock(&b);
    if (waits) putchar('+');
    pthread_mutex_unlock(&b);
    putchar('=');
    pthread_cond_broadcast(0);
    pthread_mutex_unlock(&a);
    return pthread_join(0, 0);
}
"#;

#[test]
fn each_operator_changes_the_operations_of_a_c_program() {
    let build = "clang-22 -w -D_GNU_SOURCE -include \"$RUNTIME/mutants.h\" a.c -o program";
    let expected = [
        "AwwB+b=*aj",
        "once 16: AwB+b=*aj",
        "split 16: AwwaAB+b=*aj",
        "gap 16: AaAwaAwB+b=*aj",
        "nolock 17: Aww+=*aj",
        "swap 17: AwwaBA+b=*aj",
        "split 18: AwwBbB+b=*aj",
        "late 20: AwwB+b*a=j",
        "drop 21: AwwB+b=aj",
        "one 21: AwwB+b=1aj",
        "join 23: AwwB+b=*a",
    ];
    let (mut found, mut expected) = (outputs_changed_by_mutants("C", "a.c", C_TEST_PROGRAM, build), expected);
    found.sort();
    expected.sort_unstable();
    assert_eq!(found, expected);
}

const CXX_TEST_PROGRAM: &str = r#"#include <atomic>
#include <cstdio>
#include <mutex>
struct Atomic {
    int load() { return !std::printf("load "); }
    void store(int value, std::memory_order order = std::memory_order_seq_cst) { std::printf("store%d/%d ", value, int(order)); }
    int fetch_add(int, std::memory_order order) { return std::printf("add/%d ", int(order)); }
} count;
std::mutex mutex;
struct Condition {
    template <class Predicate> void wait(int, Predicate holds) { for (; !holds();) std::printf("wait "); }
} condition;
int main() {
    count.fetch_add(2, std::memory_order_release);
    int tests = 0;
    condition.wait(0, [&] { return ++tests > 2; });
    std::lock_guard<std::mutex> guard(mutex);
    count.store(7);
}
"#;

#[test]
fn atomics_and_predicates_are_mutated_in_cxx() {
    let build = "clang++-22 -w -include \"$RUNTIME/mutants.h\" a.cc -o program";
    let expected = [
        "add/3 wait wait store7/5 ",
        "rmw 14: load store2/5 wait wait store7/5 ",
        "order 14: add/0 wait wait store7/5 ",
        "once 16: add/3 wait store7/5 ",
        "order 18: add/3 wait wait store7/0 ",
    ];
    assert_eq!(
        outputs_changed_by_mutants("C++", "a.cc", CXX_TEST_PROGRAM, build),
        expected
    );
}

const RUST_TEST_PROGRAM: &str = r#"use std::sync::atomic::Ordering::{self, Release};
struct Shared;
impl Shared {
    fn load(&self, _: Ordering) -> u8 { print!("load "); 5 }
    fn store(&self, value: u8, _: Ordering) { print!("store{value} ") }
    fn fetch_add(&self, _: u8, order: Ordering) -> u8 { print!("add/{order:?} "); 5 }
    fn lock(&self) -> Guard { print!("lock "); Guard(0) }
    fn wait(&self, mut guard: Guard) -> Guard { print!("wait "); guard.0 += 1; guard }
    fn notify_all(&self) { print!("all ") }
    fn notify_one(&self) { print!("one ") }
    fn join(&self) { print!("join") }
}
struct Guard(u8);
fn main() {
    let (shared, mut rounds) = (Shared, 0..2);
    let mut guard = shared.lock();
    while rounds.next().is_some() { guard = shared.wait(guard); }
    if guard.0 < 9 { print!("act ") }
    shared.fetch_add(2, Release);
    shared.notify_all();
    shared.join();
}
#[cfg(test)]
mod tests { fn unchanged() { super::Shared.notify_all(); } }
"#;

#[test]
fn the_operators_of_rust_leave_its_tests_unchanged() {
    let build = "rustc --edition 2024 --crate-type rlib \"$RUNTIME/mutants.rs\"
                 rustc --edition 2024 --extern mutants=libmutants.rlib a.rs -o program";
    let expected = [
        "lock wait wait act add/Release all join",
        "late 19: lock wait wait act all add/Release join",
        "once 17: lock wait act add/Release all join",
        "gap 17: lock lock wait lock wait act add/Release all join",
        "split 18: lock wait wait lock act add/Release all join",
        "rmw 19: lock wait wait act load store7 all join",
        "order 19: lock wait wait act add/Relaxed all join",
        "drop 20: lock wait wait act add/Release join",
        "one 20: lock wait wait act add/Release one join",
        "join 21: lock wait wait act add/Release all ",
    ];
    assert_eq!(
        outputs_changed_by_mutants("Rust", "a.rs", RUST_TEST_PROGRAM, build),
        expected
    );
    assert!(
        find_mutants_in_file(&minimal_project("Rust"), "a.rs", RUST_TEST_PROGRAM)
            .unwrap()
            .iter()
            .all(|mutant| mutant.line < 23)
    );
}
