//! The scan's default list: which warnings are confident, how they are shown, and what hunts add.

use super::{BOOKING, clang};
use crate::programs::Place;
use deadheat_campaign::report::{Finding, Report};
use std::collections::BTreeSet;

/// Compiles `NAME.c` to `NAME.bc`.
fn compile(place: &Place, name: &str, source: &str) {
    let file = format!("{name}.c");
    place.write(&file, source);
    let arguments = [
        "-w",
        "-g",
        "-emit-llvm",
        "-c",
        "-O1",
        "-Xclang",
        "-disable-llvm-passes",
        &file,
    ];
    assert!(
        clang()
            .current_dir(place.join("."))
            .args(arguments)
            .status()
            .unwrap()
            .success()
    );
}

fn scan(place: &Place, arguments: &[&str]) -> Vec<Finding> {
    let (status, output) = place.run(&[&["scan", "--format", "json", "-o", "report.json"], arguments].concat());
    assert_eq!(status, 0, "{output}");
    let report: Report = serde_json::from_slice(&std::fs::read(place.join("report.json")).unwrap()).unwrap();
    report.findings
}

/// The variables and fields of findings, without their structs and indices.
fn names<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> BTreeSet<&'a str> {
    let names = findings.into_iter().filter_map(|f| f.object.as_ref()?.name.as_deref());
    names
        .filter_map(|name| name.rsplit('.').next()?.split('[').next())
        .collect()
}

fn confident(findings: &[Finding]) -> Vec<&str> {
    names(findings.iter().filter(|f| f.confident)).into_iter().collect()
}

#[test]
fn only_warnings_with_evidence_are_listed() {
    let place = Place::new("scan-patterns");
    compile(&place, "patterns", include_str!("patterns.c"));
    let findings = scan(&place, &["patterns.bc"]);
    let (expected, others): (Vec<&str>, Vec<&str>) = names(&findings).into_iter().partition(|n| n.starts_with("yes_"));
    assert_eq!(confident(&findings), expected);
    assert_eq!((expected.len(), others.len()), (7, 7), "{expected:?} {others:?}");
    assert!(findings[..7].iter().all(|f| f.confident) && !findings[7..].iter().any(|f| f.confident));

    let (status, text) = place.run(&["scan", "patterns.bc"]);
    assert_eq!(status, 0, "{text}");
    for line in [
        "3 of 4 accesses hold `lock`",
        "3 of 4 accesses hold `conn->lock`",
        "holding lock conn->lock",
        "on field `conn.yes_bytes`",
        "declared as guarded by `lock`",
        "7 more warnings with less evidence (--all lists them)",
    ] {
        assert!(text.contains(line), "no {line} in\n{text}");
    }
    assert_eq!(text.matches("  why: ").count(), 7, "{text}");
    for format in ["human", "html", "sarif", "junit"] {
        let (_, short) = place.run(&["scan", "--format", format, "patterns.bc"]);
        let (_, all) = place.run(&["scan", "--all", "--format", format, "patterns.bc"]);
        let about_guessed = |text: &str| text.contains("global `no_guessed`") || text.contains("<code>no_guessed");
        assert!(
            short.contains("yes_stop") && !about_guessed(&short) && about_guessed(&all),
            "{format}"
        );
    }
    assert_eq!(place.run(&["scan", "--fail-on", "confident", "patterns.bc"]).0, 1);
    let junit = |gate| {
        place
            .run(&["scan", "--format", "junit", "--fail-on", gate, "patterns.bc"])
            .1
    };
    assert!(junit("confident").contains("failures=\"7\"") && junit("real").contains("failures=\"0\""));
    let (status, text) = place.run(&["scan", "patterns.bc", "typo.so"]);
    assert!(status == 3 && text.contains("typo.so: it does not exist"), "{text}");
    let known = [
        "scan",
        "--fail-on",
        "confident",
        "--baseline",
        "report.json",
        "patterns.bc",
    ];
    assert_eq!(place.run(&known).0, 0);
}

/// A pool that replaces finished threads, with a start function whose name sounds like initialisation.
const RECONNECT: &str = "#include <pthread.h>\n#include <stdlib.h>\n#include <unistd.h>\n\
    struct conn { pthread_mutex_t lock; pthread_t thread; int yes_last; };\n\
    static void *setup_thread(void *p) {\n\
      struct conn *c = p; pthread_mutex_lock(&c->lock);\n\
      c->yes_last = 1;\n sleep(1);\n c->yes_last = 2;\n\
      pthread_mutex_unlock(&c->lock); return 0; }\n\
    struct conn *all;\n\
    __attribute__((noinline)) int total(int n) { int sum = 0; while (n--) sum += all[n].yes_last; return sum; }\n\
    int main(int n, char **words) {\n\
      all = calloc(n, sizeof *all);\n\
      for (int i = 0; i < n; i++) pthread_create(&all[i].thread, 0, setup_thread, all + i);\n\
      for (;;) {\n\
        sleep(1);\n\
        for (int i = 0; i < n; i++) if (rand() & 1) {\n\
          pthread_join(all[i].thread, 0); pthread_create(&all[i].thread, 0, setup_thread, all + i); }\n\
        if (total(n) > 100) return 0; } }\n";

/// Only the main thread calls the timers. Either thread may call the jobs, or be the only one that does.
const TIMERS: &str = "#include <pthread.h>\n#include <unistd.h>\n\
    int yes_zone, no_job, other;\n\
    struct timer { void (*fire)(void); }; struct job { void (*run)(void); };\n\
    static void tick(void) { yes_zone = getpid(); }\n\
    static void count(void) { no_job = getpid(); }\n\
    static void idle(void) { other = 1; }\n\
    struct timer timers[] = {{tick}, {idle}}; struct job jobs[] = {{count}, {idle}};\n\
    static void *log_all(void *p) { for (;;) { sleep(yes_zone + no_job); struct job *j = p; j->run(); } }\n\
    int main(int n, char **words) {\n\
      pthread_t t; pthread_create(&t, 0, log_all, jobs + n / 2);\n\
      for (;;) { sleep(1); timers[n & 1].fire(); jobs[n & 1].run(); } }\n";

/// The monitor still runs when the workers are joined.
const SHUTDOWN: &str = "#include <pthread.h>\n#include <unistd.h>\n\
    int yes_stop; pthread_t workers[4], monitor;\n\
    static void *work(void *p) { return p; }\n\
    static void *watch(void *p) { while (!yes_stop) sleep(1); return p; }\n\
    int main(void) { pthread_create(&monitor, 0, watch, 0);\n\
      for (int i = 0; i < 4; i++) pthread_create(workers + i, 0, work, 0);\n\
      for (int i = 0; i < 4; i++) pthread_join(workers[i], 0);\n\
      yes_stop = 1; return pthread_join(monitor, 0); }\n";

/// As Linux marks code that runs only at boot.
const BOOT: &str = "#include <pthread.h>\n\
    int yes_later, no_boot;\n\
    __attribute__((section(\".init.text\"), noinline)) static void early(void) { no_boot++; }\n\
    static void *work(void *p) { if (p) early();\n yes_later++; return p; }\n\
    int main(int n, char **words) { pthread_t t; for (int i = 0; i < n; i++) pthread_create(&t, 0, work, words[i]); }\n";

/// The caller chooses the function, and a macro's loops hide that the lock and the field belong to one pool.
const CHOSEN: &str = "#include <pthread.h>\n#include <stdlib.h>\n#include <unistd.h>\n\
    #define SYNC(m) for (int i = 0; i ? (pthread_mutex_unlock(&m), 0) : (pthread_mutex_lock(&m), 1); i = 1) \
      for (int j = 0; !j; j = 1)\n\
    struct pool { int size; pthread_mutex_t lock; long yes_done; }; struct job { int id; struct pool *pool; };\n\
    void process(struct job *); struct pool *pools;\n\
    static void *work(void *p) { struct job *job = p;\n\
      for (;;) { job->pool = job[job->id].pool; process(job); SYNC(job->pool->lock) { process(job);\n\
        job->pool->yes_done += 2; } } }\n\
    static void feed(struct pool *pool) { for (;;) { sleep(1);\n pool->yes_done++; } }\n\
    static void list(struct pool *pool) { sleep(pool->size); }\n\
    int main(int n, char **words) { pools = calloc(n, sizeof *pools); pthread_t t;\n\
      for (int i = 0; i < n; i++) { struct job *job = calloc(1, sizeof *job); job->pool = pools + i / 2;\n\
        pthread_create(&t, 0, work, job); }\n\
      void (*run)(struct pool *) = n > 2 ? feed : list; run(pools + n / 4); }\n";

/// A counter that the workers decrease under its lock, and that their creator increases without it.
const ON_DEMAND: &str = "#include <pthread.h>\n#include <unistd.h>\n\
    pthread_mutex_t lock; int yes_active;\n\
    static void *serve(void *p) { pthread_mutex_lock(&lock);\n yes_active--;\n pthread_mutex_unlock(&lock); return p; }\n\
    int main(void) { for (pthread_t t;;) { sleep(1);\n yes_active++;\n pthread_create(&t, 0, serve, 0); sleep(1); } }\n";

/// A library with a thread for each journal, an assertion, a counter that is shared only at first, and Linux's `test_bit`.
const LIBRARY: &str = "#include <pthread.h>\n\
    struct journal { pthread_mutex_t lock; int no_state, no_closed; }; int yes_calls, no_early, ready; long bits;\n\
    static void *commit(void *p) { struct journal *j = p; while (j->no_state < 9) { pthread_mutex_lock(&j->lock);\n\
      j->no_state++;\n j->no_state *= 3;\n j->no_state ^= 1;\n j->no_state /= 2;\n\
      pthread_mutex_unlock(&j->lock); } return p; }\n\
    void api_open(struct journal **j) { pthread_t t; while (*j) pthread_create(&t, 0, commit, *j++); }\n\
    struct journal *all[8]; void api_close(int n) { struct journal *j = all[n]; pthread_mutex_lock(&j->lock);\n\
      j->no_closed++;\n j->no_closed *= 3;\n j->no_closed ^= 1;\n j->no_closed |= 8;\n pthread_mutex_unlock(&j->lock); }\n\
    void api_check(int n) { if (!all[n]->no_closed) __builtin_abort(); }\n\
    __thread int depth;\n\
    void api_log(void) { int *count = ready ? &depth : &no_early;\n ++*count;\n yes_calls++; }\n\
    void api_set(void) { __atomic_fetch_or(&bits, 1, __ATOMIC_RELAXED); }\n\
    long api_test(void) { return __builtin_constant_p(bits) ? bits : __atomic_load_n(&bits, __ATOMIC_RELAXED); }\n";

#[test]
fn a_library_needs_evidence_that_two_threads_share_the_object() {
    let place = Place::new("scan-library");
    compile(&place, "library", LIBRARY);
    let findings = scan(&place, &["--entry", "api_*", "library.bc"]);
    assert_eq!(confident(&findings), ["yes_calls"]);
    assert_eq!(
        names(&findings),
        ["no_closed", "no_early", "no_state", "yes_calls"].into()
    );
}

#[test]
fn the_way_to_an_access_decides_whether_it_is_confident() {
    let place = Place::new("scan-ways");
    let mut deep = "#include <pthread.h>\nint yes_near, no_far;\nvoid f0(void) { no_far++; }\n".to_owned();
    deep.extend((0..14).map(|n| format!("__attribute__((noinline)) void f{}(void) {{ f{n}(); }}\n", n + 1)));
    deep += "static void *work(void *p) { f14();\n yes_near++; return p; }\n\
        int main(int n, char **words) { pthread_t t; while (n--) pthread_create(&t, 0, work, 0); }\n";
    let programs = [
        (RECONNECT, "yes_last"),
        (TIMERS, "yes_zone"),
        (SHUTDOWN, "yes_stop"),
        (BOOT, "yes_later"),
        (ON_DEMAND, "yes_active"),
        (CHOSEN, "yes_done"),
        (&deep, "yes_near"),
    ];
    for (source, expected) in programs {
        compile(&place, expected, source);
        let findings = scan(&place, &[&format!("{expected}.bc")]);
        assert_eq!(confident(&findings), [expected]);
        assert!(!source.contains(" no_") || names(&findings).iter().any(|name| name.starts_with("no_")));
    }
}

/// One target of the hook returns with `big`, which then seems to cover more accesses than `own`.
const LEAKED_LOCK: &str = "#include <pthread.h>\n\
    pthread_mutex_t big, own; int count;\n\
    static void take(void) { pthread_mutex_lock(&big); }\n static void idle(void) {}\n\
    void (*hooks[])(void) = {idle, take};\n\
    static void *work(void *p) { hooks[p != 0](); long seen = count;\n\
      pthread_mutex_lock(&own);\n count++;\n count *= seen;\n pthread_mutex_unlock(&own); return (void *)seen; }\n\
    int main(int n, char **words) { pthread_t t; while (n--) pthread_create(&t, 0, work, words[n]); }\n";

#[test]
fn a_lock_that_is_held_only_sometimes_makes_no_rule() {
    let place = Place::new("scan-leaked-lock");
    compile(&place, "leaked", LEAKED_LOCK);
    let findings = scan(&place, &["leaked.bc"]);
    assert_eq!(confident(&findings), ["count"]);
    assert_eq!(findings[0].reasons, ["2 of 3 accesses hold `own`"]);
}

const HOOKS: &str = "#include <pthread.h>\n\
    volatile int calls, unused;\n\
    __attribute__((noinline)) static void count(void) { calls++; }\n\
    __attribute__((noinline)) static void other(void) { unused++; }\n\
    void (*hooks[2])(void) = { count, other };\n\
    int chosen;\n\
    static void *work(void *arg) { hooks[chosen](); return arg; }\n\
    int main(void) {\n\
      pthread_t t[2];\n\
      for (int i = 0; i < 2; i++) pthread_create(&t[i], 0, work, 0);\n\
      for (int i = 0; i < 2; i++) pthread_join(t[i], 0);\n\
    }\n";

#[test]
fn hunts_raise_what_they_have_seen() {
    let place = Place::new("scan-with-hunts");
    place.build_with("cc", "hooks.c", HOOKS, &["-O1"]);
    assert!(confident(&scan(&place, &["hooks"])).is_empty());
    assert_eq!(place.run(&["scan", "--fail-on", "confident", "hooks"]).0, 0);
    let (status, text) = place.run(&["scan", "--fail-on", "suspected", "hooks"]);
    assert!(
        status == 1 && text.contains("`calls`") && text.contains("not confident: "),
        "{text}"
    );
    assert_eq!(place.run(&["scan", "--with-hunts", "store", "hooks"]).0, 2);

    let (status, text) = place.run(&["hunt", "--runs", "4", "--store", "store", "--", "./hooks"]);
    assert_eq!(status, 1, "{text}");
    let findings = scan(&place, &["--with-hunts", "store", "hooks"]);
    assert_eq!(confident(&findings), ["calls"]);
    assert!(
        findings[0].reasons[0].contains("a hunt proved"),
        "{:?}",
        findings[0].reasons
    );
}

#[test]
fn a_suite_tries_the_warnings_of_its_executables() {
    let place = Place::new("scan-and-test");
    place.build_with("cc", "booking.c", BOOKING, &["-O1"]);
    let (status, text) = place.run(&["test", "--scan", "--suspected", "--runs", "8", "booking"]);
    assert!(status == 1 && text.contains("global `refunds`"), "{text}");
}

#[test]
fn a_race_that_the_kernel_marks_is_not_confident() {
    let place = Place::new("scan-data-race");
    let source = "static inline void __kcsan_disable_current(void) {}\n\
        static inline void __kcsan_enable_current(void) {}\n\
        #define data_race(e) ({ __kcsan_disable_current(); int v = (e); __kcsan_enable_current(); v; })\n\
        void mutex_lock(void *), mutex_unlock(void *);\n\
        int lock, marked, plain;\n\
        void api_add(void) { mutex_lock(&lock); marked++; plain++; mutex_unlock(&lock); }\n\
        int api_get(void) { return data_race(marked) + plain; }\n";
    compile(&place, "kernel", source);
    let findings = scan(&place, &["--entry", "api_*", "kernel.bc"]);
    assert_eq!(confident(&findings), ["plain"]);
    assert!(names(&findings).contains("marked"));
}

#[test]
fn compile_databases_written_for_gcc_lose_no_file() {
    let place = Place::new("scan-gcc-database");
    let commands = [
        ("launcher", "/usr/bin/ccache gcc -c launcher.c"),
        (
            "flags",
            "gcc -fconserve-stack -mindirect-branch=thunk -fno-var-tracking-assignments -c flags.c",
        ),
        ("implicit", "gcc -std=gnu11 -c implicit.c"),
        ("dashes", "gcc -c -o dashes.o -- dashes.c"),
        ("response", "gcc @options -c response.c"),
    ];
    let entries = commands.map(|(name, command)| {
        let call = if name == "implicit" { "undeclared();" } else { "" };
        let (file, variable) = (format!("{name}.c"), if name == "response" { "NAME" } else { name });
        place.write(
            &file,
            &format!("int {variable};\nvoid api_{name}(void) {{ {call} {variable}++; }}\n"),
        );
        serde_json::json!({ "directory": place.join("."), "file": file, "command": command })
    });
    place.write("commands.json", &serde_json::to_string(&entries).unwrap());
    for name in ["before", "after"] {
        place.write("options", &format!("-DNAME={name} -o response.o\n"));
        let findings = scan(&place, &["--entry", "api_*", "--compile-commands", "commands.json"]);
        assert_eq!(
            names(&findings),
            BTreeSet::from(["launcher", "flags", "implicit", "dashes", name])
        );
    }
}

#[test]
fn a_baseline_of_the_first_release_gets_the_pairs_of_that_release() {
    let place = Place::new("scan-old-baseline");
    compile(&place, "library", LIBRARY);
    let known = scan(&place, &["--entry=api_log", "library.bc"]);
    // That release gave each pair a cause of its own.
    let report = std::fs::read_to_string(place.join("report.json")).unwrap();
    place.write("old.json", &report.replace(&known[0].cause, &known[0].fingerprint));
    let findings = scan(&place, &["--entry=api_*", "--baseline=old.json", "library.bc"]);
    assert!(names(&findings).contains("bits"));
}

#[test]
fn the_gate_accepts_a_known_field_in_another_function_and_fails_on_an_unread_file() {
    let place = Place::new("scan-gate");
    let source = "#include <pthread.h>\n#include <stdlib.h>\nstruct stats { int first; } *stats;\n\
        static void *work(void *p) { stats->first++; return p; }\n\
        int main(int n, char **words) { pthread_t t; stats = calloc(1, 4); while (n--) pthread_create(&t, 0, work, 0); }\n";
    compile(&place, "gate", source);
    assert_eq!(confident(&scan(&place, &["gate.bc"])), ["first"]);
    compile(&place, "gate", &source.replace("work", "serve"));
    let gate = |more: &[&str]| place.run(&[&["scan", "--baseline=report.json", "gate.bc"], more].concat());
    assert_eq!(gate(&["--fail-on=confident", "--require-complete"]).0, 0);
    assert_eq!(gate(&["--fail-on=suspected"]).0, 1);
    let whole = std::fs::read(place.join("gate.bc")).unwrap();
    std::fs::write(place.join("cut.bc"), &whole[..whole.len() / 2]).unwrap();
    let (status, text) = gate(&["cut.bc"]);
    assert!(
        status == 0 && text.contains("not checked: files that were not scanned"),
        "{text}"
    );
    assert_eq!(gate(&["cut.bc", "--require-complete"]).0, 3);
}

/// The recursion gives one join thousands of names.
#[test]
fn joins_in_a_recursion_are_bounded_and_counted() {
    let place = Place::new("scan-recursive-join");
    let calls: String = (0..12).map(|n| format!("stop(node->children[{n}]);")).collect();
    let source = format!(
        "#include <pthread.h>\nstruct node {{ pthread_t thread; struct node *children[12]; }} root; int count;\n\
         static void *work(void *p) {{ count++; return p; }}\n\
         void stop(struct node *node) {{ if (!node) return; pthread_join(node->thread, 0); {calls} }}\n\
         int main(void) {{ pthread_create(&root.thread, 0, work, 0); count++; stop(&root); }}\n"
    );
    compile(&place, "tree", &source);
    let (_, text) = place.run(&["scan", "--all", "--verbose", "tree.bc"]);
    assert!(
        text.contains("`count`") && text.contains("dropped from function summaries"),
        "{text}"
    );
}
