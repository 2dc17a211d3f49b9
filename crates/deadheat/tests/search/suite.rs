//! Efforts, the price and the cache in a suite of many tests of one library.

use super::report;
use crate::programs::Place;
use serde_json::Value;

const TESTS: usize = 12;

/// Each test has two threads that add to a counter. Only test 9 minds if they interleave; test 11 has a plain race. Both need `BUGS`.
const SOURCE: &str = r#"
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long total;
int unguarded;
__attribute__((noinline)) static long add(long n) {
    pthread_mutex_lock(&lock);
    long now = total += n;
    pthread_mutex_unlock(&lock);
    return now;
}
static void *worker(void *test) {
    if (BUGS && (long)test == 11) unguarded++;
    long before = add(0), after = add(1);
    assert(!BUGS || (long)test != 9 || after == before + 1);
    return 0;
}
int main(int count, char **words) {
    pthread_t a, b;
    pthread_create(&a, 0, worker, (void *)atol(words[1]));
    pthread_create(&b, 0, worker, (void *)atol(words[1]));
    pthread_join(a, 0);
    pthread_join(b, 0);
}
"#;

fn project(name: &str, has_bugs: bool) -> Place {
    project_of(name, SOURCE, has_bugs)
}

/// The same tests, with a large block that makes each run count for so much that no search can be completed within the price.
fn costly_project(name: &str, has_bugs: bool) -> Place {
    let source = SOURCE.replace(
        "pthread_t a, b;",
        "pthread_t a, b; void *volatile block = malloc(96 << 20);",
    );
    project_of(name, &source, has_bugs)
}

fn project_of(name: &str, source: &str, has_bugs: bool) -> Place {
    let place = Place::new(name);
    let program = place.build("counter", &source.replace("BUGS", if has_bugs { "1" } else { "0" }));
    let tests = (0..TESTS).map(|number| format!("add_test(t{number} {} {number})\n", program.display()));
    place.write("CTestTestfile.cmake", &tests.collect::<String>());
    place
}

fn test(place: &Place, options: &[&str]) -> Value {
    report(place, &[&["test", "."], options].concat()).unwrap()
}

fn column<'a>(report: &'a Value, key: &str) -> Vec<&'a Value> {
    report["tests"]
        .as_array()
        .unwrap()
        .iter()
        .map(|test| &test[key])
        .collect()
}

fn with_findings(report: &Value) -> Vec<usize> {
    let statuses = column(report, "status");
    (0..TESTS).filter(|test| statuses[*test] == "findings").collect()
}

const UNHURRIED: [&str; 4] = ["--effort", "normal", "--budget", "10m"];

#[test]
fn both_efforts_prove_the_race_and_the_failure_in_code_that_other_tests_pass() {
    let place = project("search-efforts", true);
    place.write("deadheat.toml", "effort = \"quick\"\n");
    let quick = test(&place, &[]);
    assert_eq!(with_findings(&quick), [9, 11]);
    assert_eq!(column(&quick, "runs")[..9], [3; 9]);
    assert_eq!(
        (&quick["stats"]["effort"], &quick["stats"]["complete"]),
        (&"quick".into(), &true.into())
    );
    let normal = test(&place, &UNHURRIED);
    assert_eq!(with_findings(&normal), [9, 11]);
    assert!(normal["stats"]["price"].is_null(), "a budget lifts the price");
}

#[test]
fn a_second_run_skips_unchanged_tests_unless_told_otherwise_or_the_cache_is_damaged() {
    let place = project("search-reuse", false);
    let cached = [&UNHURRIED[..], &["--cache", "saved"]].concat();
    let one_job = test(&place, &[&cached[..], &["-j", "1"]].concat());
    let second = test(&place, &cached);
    assert_eq!(column(&second, "reused"), ["result"; TESTS]);
    assert_eq!(column(&second, "runs"), [1; TESTS]);
    assert_eq!(
        (&second["stats"]["effort"], &second["stats"]["complete"]),
        (&"normal".into(), &true.into())
    );
    let two_jobs = test(&place, &[&cached[..], &["-j", "2", "--no-reuse"]].concat());
    assert_eq!(column(&two_jobs, "runs"), column(&one_job, "runs"));
    for file in std::fs::read_dir(place.join("saved"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        let bytes = std::fs::read(&file).unwrap();
        std::fs::write(file, &bytes[..bytes.len() - 3]).unwrap();
    }
    assert_eq!(column(&test(&place, &cached), "reused"), [&Value::Null; TESTS]);
}

#[test]
fn a_budget_that_is_too_short_for_any_run_stops_neither_detection_nor_its_proof() {
    let report = test(&project("search-short-budget", true), &["--budget", "1us"]);
    assert_eq!(with_findings(&report), [11]);
    assert_eq!(column(&report, "status")[..11], ["incomplete"; 11]);
    assert_eq!(report["stats"]["schedules"], TESTS);
}

#[test]
fn tests_that_have_had_their_share_are_checked_and_are_not_searched_again_until_more_is_asked() {
    let place = costly_project("search-price", false);
    let first = test(&place, &["-j", "1"]);
    let (stats, price) = (&first["stats"], &first["stats"]["price"]);
    assert_eq!(column(&first, "status"), ["checked"; TESTS]);
    assert_eq!((&stats["checked"], &stats["complete"]), (&true.into(), &false.into()));
    let [seconds, spent] = ["seconds", "spent_seconds"].map(|key| price[key].as_f64().unwrap());
    assert!(spent <= seconds && spent > seconds / 2.0, "{price}");
    assert_eq!(stats["proving_seconds"], 0.0);

    let (_, stored) = place.run(&["report"]);
    assert_eq!(
        stored.matches("To try more, pass a `--budget`").count(),
        TESTS,
        "{stored}"
    );

    let unchanged = test(&place, &[]);
    assert_eq!(column(&unchanged, "status"), ["checked"; TESTS]);
    assert_eq!(unchanged["stats"]["candidates"], stats["candidates"]);
    assert_eq!(column(&unchanged, "runs"), [1; TESTS]);
    assert_eq!(
        column(&test(&place, &["-j", "3", "--no-reuse"]), "runs"),
        column(&first, "runs")
    );

    let further = test(&place, &[&UNHURRIED[..], &["--filter", "t3"]].concat());
    assert_eq!(column(&further, "status"), ["clean"]);
    assert_eq!(column(&further, "reused"), ["progress"]);

    // By itself, a test can have the whole pool.
    let [alone, again] = [(); 2].map(|()| test(&place, &["--filter", "t4"]));
    assert_eq!(column(&alone, "reused"), ["progress"]);
    assert_eq!(column(&again, "reused"), ["result"]);
}

#[test]
fn a_stored_exhaustive_search_takes_nothing_from_a_share_and_is_kept() {
    let source = SOURCE
        .replace(
            "pthread_t a, b;",
            "pthread_t a, b; void *volatile block = malloc(96 << 20);",
        )
        .replace("long before", "for (int i = 0; i < 10; i++) add(0); long before");
    let place = project_of("search-after-exhaustive", &source, false);
    let run = |options: &[&str]| test(&place, &[&["--filter", "t3", "-j", "1"], options].concat());
    let executions = |budget| {
        let report = run(&["--effort", "exhaustive", "--budget", budget]);
        report["tests"][0]["executions"]["count"].as_u64()
    };
    let before = executions("3s");
    let (after_exhaustive, fresh) = (run(&[]), run(&["--cache", "empty"]));
    assert_eq!(column(&after_exhaustive, "schedules"), column(&fresh, "schedules"));
    // On a slow machine, the budget can end before the exhaustive search has a turn.
    let after = executions("1s");
    assert!(after.is_none() || after >= before, "{before:?}, then {after:?}");
}

#[test]
fn a_test_without_a_footprint_is_searched_again_with_the_same_share() {
    let source = SOURCE.replace("#include <stdlib.h>", "#include <stdlib.h>\n#include <unistd.h>").replace(
        "pthread_t a, b;",
        r#"pthread_t a, b; void *volatile block = malloc(96 << 20); if (atol(words[1]) == 3) access("\xff", F_OK);"#,
    );
    let place = project_of("search-no-footprint", &source, false);
    let (first, second) = (test(&place, &[]), test(&place, &[]));
    assert_eq!(
        column(&second, "runs")[2..5],
        [&1.into(), column(&first, "runs")[3], &1.into()]
    );
}

#[test]
fn a_small_share_finds_the_bug_of_one_test_in_code_that_others_pass() {
    let place = costly_project("search-price-bugs", true);
    let first = test(&place, &[]);
    assert_eq!(with_findings(&first), [9, 11]);

    // The unchanged tests leave the whole pool, but those with findings only repeat what they have done.
    let unchanged = test(&place, &[]);
    assert_eq!(with_findings(&unchanged), [9, 11]);
    let [price, spent] = ["seconds", "spent_seconds"].map(|key| unchanged["stats"]["price"][key].as_f64().unwrap());
    let detection = (price - 0.15 * TESTS as f64 - 5.0) / 2.0;
    assert!((spent - detection).abs() < 0.001, "{spent} for {detection}");
    let search = |report: &Value| report["tests"][9]["search"]["occurrences"].clone();
    assert_eq!(search(&unchanged), search(&first));
}

#[test]
fn a_new_atomic_operation_in_another_function_changes_no_test() {
    let with = |extra: &str| {
        let counted = SOURCE.replace("long before =", "events++; long before =");
        format!("_Atomic int events;\nvoid unused(void) {{ events = 1; {extra} }}\n{counted}")
    };
    let place = project_of("search-other-function", &with(""), false);
    test(&place, &["--filter", "t3"]);
    place.build("counter", &with("events += 2;").replace("BUGS", "0"));
    assert_eq!(column(&test(&place, &["--filter", "t3"]), "reused"), ["result"]);
}

#[test]
fn copies_of_a_shared_pointer_are_no_edges_but_the_order_of_its_releases_is_tested() {
    const OWNERS: &str = r#"
#include <atomic>
#include <cassert>
#include <memory>
#include <thread>
static std::thread::id creator = std::this_thread::get_id();
struct Job { ~Job() { assert(!BUGS || std::this_thread::get_id() == creator); } };
template <int N> __attribute__((noinline)) void pass(std::shared_ptr<Job> job) { if constexpr (N > 0) pass<N - 1>(job); }
int main() {
    auto job = std::make_shared<Job>();
    std::atomic<bool> done{false};
    std::thread worker([own = job, &done]() mutable { pass<5>(own); done = true; own.reset(); });
    while (!done) std::this_thread::yield();
    pass<5>(job);
    job.reset();
    worker.join();
}
"#;
    let place = Place::new("search-owners");
    let status = |bugs: &str| {
        let flags = ["-O1", "-std=c++17"];
        place.build_with("c++", "owners.cpp", &OWNERS.replace("BUGS", bugs), &flags);
        report(&place, &["test", "./owners"]).unwrap()["tests"][0].take()
    };
    assert_eq!(status("true")["status"], "findings");
    let correct = status("false");
    assert_eq!(correct["status"], "clean", "{correct}");
    assert!(correct["search"]["edges"].as_u64().unwrap() < 20, "{correct}");
}

#[test]
fn a_value_that_lasts_only_between_two_operations_is_seen_where_runs_are_costly() {
    const OBSERVER: &str = r#"
#include <atomic>
#include <cassert>
#include <cstdlib>
#include <memory>
#include <thread>
#include <vector>
int main() {
    auto shared = std::make_shared<int>(1);
    std::atomic<int> arrived{0};
    std::vector<std::thread> threads;
    for (int i = 0; i < 6; i++) threads.emplace_back([&] {
        for (int round = 0; round < 3000; round++) { void *volatile block = calloc(1, 64); free(block); std::this_thread::yield(); }
        if (arrived++ == 0) assert(shared.use_count() == 1);
        else auto copy = shared;
    });
    for (auto &thread : threads) thread.join();
}
"#;
    let place = Place::new("search-observer");
    place.build_with("c++", "observer.cpp", OBSERVER, &["-O1", "-std=c++17"]);
    let suite = report(&place, &["test", "./observer"]).unwrap();
    assert_eq!(suite["tests"][0]["status"], "findings", "{suite}");
}

#[test]
fn the_end_of_a_stress_test_is_searched_before_its_share_is_spent() {
    const STRESS: &str = r#"
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>
static atomic_int count, is_done, result;
static void *work(void *is_last) {
    for (int i = 0; i < 60000; i++) count++;
    if (is_last) { is_done = 1; result = 1; }
    return 0;
}
int main(int c, char **v) {
    pthread_t a, b;
    void *volatile costly = malloc(8 << 20);
    pthread_create(&a, 0, work, 0);
    pthread_create(&b, 0, work, &b);
    pthread_join(a, 0);
    while (!is_done) sched_yield();
    assert(!BUGS || atoi(v[1]) != 5 || result);
    pthread_join(b, 0);
}
"#;
    let suite = test(&project_of("search-late", STRESS, true), &[]);
    assert_eq!(with_findings(&suite), [5]);
    for test in &suite["tests"].as_array().unwrap()[..5] {
        let [edges, reversed, forced] =
            ["edges", "edges_reversed", "edges_forced"].map(|key| test["search"][key].as_u64().unwrap());
        assert!(
            test["status"] == "checked" && edges > 2 && reversed + forced == edges,
            "{test}"
        );
    }
}

#[test]
fn tests_that_show_the_race_of_another_prove_their_own_races_and_are_searched_after_the_fix() {
    let with_common_race = SOURCE
        .replace("int unguarded;", "int unguarded, common;")
        .replace("long before =", "common++; long before =");
    let place = project_of("search-common-race", &with_common_race, true);
    let shown = test(&place, &[]);
    let findings = column(&shown, "findings");
    let count = |test: usize| findings[test].as_array().unwrap().len();
    assert!((0..9).all(|test| count(test) == 1) && count(11) == 2, "{findings:?}");
    let schedules = column(&shown, "schedules");
    assert!(schedules[0].as_u64() > Some(4), "{schedules:?}");
    // The others get only the schedules of the quick effort.
    assert_eq!(schedules[1..], [3; TESTS - 1]);

    // The common race does no harm, so it must not hide the failure of test 9.
    let strict = test(&place, &["--fail-on", "harmful", "--no-reuse", "--store", "strict"]);
    assert_eq!(strict["findings"][0]["verdict"], "harmful");

    place.build("counter", &SOURCE.replace("BUGS", "1"));
    assert_eq!(with_findings(&test(&place, &[])), [9, 11]);
}

#[test]
fn the_search_of_a_test_ends_at_the_failure_of_another() {
    let source = SOURCE.replace("|| (long)test != 9", "").replace("== 11", "< 0");
    let report = test(&project_of("search-common-failure", &source, true), &[]);
    assert_eq!(with_findings(&report).len(), TESTS);
    let schedules = column(&report, "schedules");
    assert!(schedules[TESTS - 1].as_u64() < schedules[0].as_u64(), "{schedules:?}");
}

#[test]
fn a_race_that_only_the_end_and_the_start_of_rust_threads_order_is_proven_in_a_suite() {
    let place = Place::new("search-thread-ends");
    let source = include_str!("../../../../cases/rust/raw/dropped_box.rs");
    for (main, option) in [("fn main", "-Copt-level=1"), ("#[test] fn ends", "--test")] {
        place.write("ends.rs", &source.replace("fn main", main));
        let (status, text) = place.run(&["rustc", "-g", option, "ends.rs"]);
        assert_eq!(status, 0, "{text}");
        // No lock orders the accesses, so the first run shows the race.
        let suite = report(&place, &["test", "--effort", "quick", "./ends"]).unwrap();
        assert_eq!(suite["tests"][0]["status"], "findings", "{suite}");
    }
}

#[test]
fn a_race_with_a_thread_that_starts_before_the_rust_harness_is_proven() {
    let source = r#"
        static mut COUNT: u32 = 0;
        extern "C" fn start() {
            std::thread::spawn(|| unsafe { COUNT += 1 });
            unsafe { COUNT += 1 }
        }
        #[used]
        #[link_section = ".init_array"]
        static START: extern "C" fn() = start;
        #[test]
        fn sleeps() { std::thread::sleep(std::time::Duration::from_millis(5)) }"#;
    let place = Place::new("search-early-thread");
    place.write("early.rs", source);
    let (status, text) = place.run(&["rustc", "-g", "--edition", "2021", "--test", "early.rs"]);
    assert_eq!(status, 0, "{text}");
    let suite = report(&place, &["test", "./early"]).unwrap();
    assert_eq!(suite["tests"][0]["status"], "findings", "{suite}");
}

#[test]
fn a_run_that_has_printed_a_failed_check_is_finished_although_the_share_is_spent() {
    let failing = r#"
    if (BUGS && (long)test == 9 && after != before + 1) {
        fputs("counter.c:1: Failure\n", stderr);
        for (volatile long i = 1; i != 50000000; i++) i |= 0;
        exit(1);
    }"#;
    let source = SOURCE.replace("    assert(!BUGS || (long)test != 9 || after == before + 1);", failing);
    let place = project_of("search-cut-failure", &format!("#include <stdio.h>\n{source}"), true);
    assert_eq!(with_findings(&test(&place, &[])), [9, 11]);
}

#[test]
fn the_advice_of_a_suite_names_the_limit_that_ended_its_searches() {
    let place = project("search-advice", false);
    // No machine finishes a search in this time.
    let output = place.tool(&["test", ".", "--budget", "1ms"]).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("--budget") && !text.contains("--seed"), "{text}");
}

#[test]
fn tests_of_a_build_system_print_no_backtraces() {
    let check = r#"assert(*getenv("RUST_BACKTRACE") == '0'); pthread_t a, b;"#;
    let place = project_of("search-backtraces", &SOURCE.replace("pthread_t a, b;", check), false);
    let mut command = place.tool(&["test", ".", "--effort", "quick"]);
    let output = command.env("RUST_BACKTRACE", "1").output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_test_whose_runs_need_a_new_network_or_a_new_process_pays_for_that() {
    let spent = |name: &str, code: &str| {
        let source = SOURCE.replace("pthread_t a, b;", &format!("pthread_t a, b; {code};"));
        let place = project_of(
            name,
            &format!("#include <arpa/inet.h>\n#include <stdio.h>\n{source}"),
            false,
        );
        let report = test(&place, &["--filter", "t3"]);
        let price = report["stats"]["price"]["spent_seconds"].as_f64().unwrap();
        price / report["tests"][0]["runs"].as_f64().unwrap()
    };
    let connect = |port: u16| {
        format!(
            "struct sockaddr_in at = {{AF_INET, htons({port}), {{htonl(INADDR_LOOPBACK)}}}}; socklen_t size = sizeof at;
            int listener = socket(AF_INET, SOCK_STREAM, 0);
            bind(listener, (void *)&at, size); listen(listener, 1); getsockname(listener, (void *)&at, &size);
            connect(socket(AF_INET, SOCK_STREAM, 0), (void *)&at, size)"
        )
    };
    let plain = spent("search-cost-plain", "");
    assert!(spent("search-cost-any-port", &connect(0)) < 2.0 * plain);
    assert!(spent("search-cost-fixed-port", &connect(47110)) > 4.0 * plain);
    assert!(spent("search-cost-status", r#"fopen("/proc/self/status", "r")"#) > 2.0 * plain);
}

#[test]
fn a_reader_runs_between_two_writes_to_a_socket() {
    const SHORT_READ: &str = r#"
#include <assert.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>
int ends[2];
static void *writer(void *unused) { write(ends[0], "ab", 2); write(ends[0], "cd", 2); return unused; }
int main(void) {
    char message[4];
    pthread_t thread;
    void *volatile costly = __builtin_malloc(24 << 20);
    socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    pthread_create(&thread, 0, writer, 0);
    assert(read(ends[1], message, 4) == 4);
    pthread_join(thread, 0);
}
"#;
    let suite = test(&project_of("search-short-read", SHORT_READ, true), &["--filter", "t3"]);
    assert_eq!(column(&suite, "status"), ["findings"]);
}

#[test]
fn a_very_long_test_gets_only_the_proof_of_its_race_unless_it_has_a_budget() {
    let source = SOURCE.replace(
        "pthread_t a, b;",
        "pthread_t a, b; void *volatile block = malloc(2000 << 20);",
    );
    let place = project_of("suite-long-race", &source, true);
    let text = |options: &[&str]| {
        place
            .run(&[&["test", ".", "--no-reuse", "--filter", "t11"], options].concat())
            .1
    };
    let (priced, with_budget) = (text(&[]), text(&["--budget", "10m"]));
    assert!(
        priced.contains("\n1 bug") && priced.contains("not run in both orders"),
        "{priced}"
    );
    assert!(
        with_budget.contains("\n1 bug") && !with_budget.contains("not run in both orders"),
        "{with_budget}"
    );
    let for_harm = text(&["--fail-on", "harmful"]);
    assert!(!for_harm.contains("not run in both orders"), "{for_harm}");
}

#[test]
fn a_mapping_is_described_as_the_program_asked_for_it() {
    let source = format!("#include <sys/mman.h>\nint *shared;\n{SOURCE}").replace("unguarded++", "shared[2]++").replace(
        "pthread_t a, b;",
        "pthread_t a, b; for (int n = 0; n < 3; n++) shared = mmap(0, 8192, 3, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);",
    );
    let report = test(&project_of("suite-mapping", &source, true), &["--filter", "t11"]);
    let object = &report["findings"][0]["object"];
    assert_eq!(
        (&object["size"], &object["offset"]),
        (&8192.into(), &8.into()),
        "{object}"
    );
}
