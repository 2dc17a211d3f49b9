//! Runs of several programs and processes: each statement, thread and address is its own program's.

use crate::programs::Place;

/// Counts under a mutex, and starts the other program.
const STARTS: &str = "#include <pthread.h>\n#include <sys/wait.h>\n#include <unistd.h>\n\
    static int count;\nstatic pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;\n\
    static void *adds(void *a) { pthread_mutex_lock(&m);\n\
    count++; // guarded\n\
    pthread_mutex_unlock(&m); return a; }\n\
    int main(void) { pthread_t t, u; pid_t child = fork();\n\
    if (!child) { execl(\"./other\", \"other\", (char *)0); _exit(9); }\n\
    pthread_create(&t, 0, adds, 0); pthread_create(&u, 0, adds, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0);\n\
    int status; waitpid(child, &status, 0); return WEXITSTATUS(status) == 9; }\n";

/// As many sites, at the same addresses; nothing is guarded.
const OTHER: &str = "#include <pthread.h>\n#include <unistd.h>\n\
    static int sum;\n\
    static void *races(void *a) { usleep(1000);\n\
    sum++; // bare\n\
    return a; }\n\
    int main(void) { pthread_t t, u;\n\
    pthread_create(&t, 0, races, 0); pthread_create(&u, 0, races, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); return 0; }\n";

/// The child's first thread has the number that the parent's has.
const FORKS: &str = "#include <pthread.h>\n#include <stdlib.h>\n#include <sys/wait.h>\n#include <unistd.h>\n\
    static int sum;\n\
    static void *quiet(void *a) { return a; }\n\
    static void *loud(void *a) { int seen = sum; sum = seen + 1; return a; }\n\
    static void two(void *(*f)(void *)) { pthread_t t, u;\n\
    pthread_create(&t, 0, f, 0); pthread_create(&u, 0, f, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); }\n\
    int main(void) { pid_t child = fork();\n\
    two(child ? quiet : loud);\n\
    if (child) waitpid(child, 0, 0); return 0; }\n";

#[test]
fn a_program_that_another_starts_is_hunted_in_under_its_own_names() {
    let place = Place::new("starts");
    place.build("starts", STARTS);
    place.build("other", OTHER);
    let (status, told) = place.run(&["hunt", "--runs", "6", "--format", "json", "--", "./starts"]);
    assert_eq!(status, 1, "{told}");
    let report: serde_json::Value = serde_json::from_str(&told).expect("JSON");
    let real: Vec<_> = report["findings"].as_array().expect("findings").iter().collect();
    let functions: Vec<_> = real
        .iter()
        .filter(|f| f["verdict"] != "suspected")
        .flat_map(|f| f["accesses"].as_array().into_iter().flatten())
        .map(|a| (a["function"].as_str(), a["line"].as_u64()))
        .collect();
    assert_eq!(functions, [(Some("races"), Some(5)); 2], "{told}");
    let process = real.iter().find_map(|f| f["process"].as_str());
    assert!(process.is_some_and(|p| p.contains("/other, which")), "{told}");
    let (status, told) = place.run(&["replay", "F1"]);
    assert_eq!(status, 0, "{told}");
}

#[test]
fn threads_are_told_by_the_process_that_they_are_in() {
    let place = Place::new("forks");
    place.build("forks", FORKS);
    let (status, told) = place.run(&["hunt", "--runs", "6", "--", "./forks"]);
    assert_eq!(status, 1, "{told}");
    assert!(told.contains("(runs loud)") && !told.contains("(runs quiet)"), "{told}");
    assert!(told.contains("  in a child process\n"), "{told}");
}

/// The second of three children has a lost update in one statement.
const UPDATES: &str = "#include <assert.h>\n#include <pthread.h>\n#include <sys/wait.h>\n#include <unistd.h>\n\
    static int sum;\n\
    static void *adds(void *a) { sum++; return a; }\n\
    static void two(void) { pthread_t t, u;\n\
    pthread_create(&t, 0, adds, 0); pthread_create(&u, 0, adds, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); assert(sum == 2); }\n\
    int main(void) { for (int n = 0; n < 3; n++) { pid_t child = fork();\n\
    if (!child) { if (n == 1) two(); _exit(0); }\n\
    waitpid(child, 0, 0); }\n\
    return 0; }\n";

/// Starts itself; there the second thread must not come first, whatever the first program's threads do.
const ORDERED: &str = "#include <pthread.h>\n#include <spawn.h>\n#include <stdlib.h>\n#include <sys/wait.h>\n\
    static int set; static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER; extern char **environ;\n\
    static void *sets(void *a) { pthread_mutex_lock(&m); set = 1; pthread_mutex_unlock(&m); return a; }\n\
    static void *needs(void *a) { pthread_mutex_lock(&m); int is = set; pthread_mutex_unlock(&m);\n\
    if (!is) exit(3); return a; }\n\
    static void two(void *(*f)(void *), void *(*g)(void *)) { pthread_t t, u;\n\
    pthread_create(&t, 0, f, 0); pthread_create(&u, 0, g, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); }\n\
    int main(int argc, char **argv) { if (argc > 1) { two(sets, needs); return 0; }\n\
    char *arguments[] = {argv[0], \"again\", 0}; pid_t child; int status;\n\
    if (posix_spawn(&child, argv[0], 0, 0, arguments, environ)) return 9;\n\
    two(sets, sets); waitpid(child, &status, 0); return WEXITSTATUS(status); }\n";

#[test]
fn an_update_in_a_child_comes_apart_and_its_story_is_told() {
    let place = Place::new("updates");
    place.build("updates", UPDATES);
    let (status, told) = place.run(&["hunt", "--runs", "12", "--", "./updates"]);
    assert_eq!(status, 1, "{told}");
    for part in [
        "F1 bug: data race on global `sum`",
        "Assertion `sum == 2' failed",
        "trace, with 1 preemption:",
        "reads `sum` and is preempted before it writes it",
        "with step 2 before step 1: the program exits with status 0",
    ] {
        assert!(told.contains(part), "{part}: {told}");
    }
    let (status, told) = place.run(&["replay", "F1"]);
    assert_eq!(status, 0, "{told}");
}

#[test]
fn the_order_that_a_started_program_fails_in_is_told_in_its_fewest_switches() {
    let place = Place::new("ordered");
    place.build("ordered", ORDERED);
    let (status, told) = place.run(&["hunt", "--runs", "6", "--", "./ordered"]);
    assert_eq!(status, 1, "{told}");
    for part in ["exit status 3 instead of 0", "trace, with", "(needs at "] {
        assert!(told.contains(part), "{part}: {told}");
    }
    assert!(!told.contains("may not repeat"), "{told}");
    let (status, told) = place.run(&["replay", "F1"]);
    assert_eq!(status, 0, "{told}");
}

/// Each thread makes a child and waits for it; what they do is ordered by nothing but that.
const TOGETHER: &str = "#include <pthread.h>\n#include <sys/wait.h>\n#include <unistd.h>\n\
    static int sum; static pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;\n\
    static void *adds(void *a) { sum++; return a; }\n\
    static int two(void) { pthread_t t, u; pthread_create(&t, 0, adds, 0); pthread_create(&u, 0, adds, 0);\n\
    pthread_join(t, 0); pthread_join(u, 0); return sum != 2; }\n\
    static void *f(void *last) { int status; pid_t child = fork(); if (!child) _exit(last ? two() : 0);\n\
    waitpid(child, &status, 0); pthread_mutex_lock(&m); pthread_mutex_unlock(&m);\n\
    return (void *)(long)status; }\n\
    int main(void) { pthread_t t[3]; void *status = 0;\n\
    for (long n = 0; n < 3; n++) pthread_create(t + n, 0, f, (void *)(n / 2));\n\
    for (int n = 0; n < 3; n++) pthread_join(t[n], &status);\n\
    return status != 0; }\n";

#[test]
fn runs_of_processes_that_are_made_at_a_time_repeat() {
    let place = Place::new("together");
    place.build("together", TOGETHER);
    let hunt = || {
        let (status, told) = place.run(&["hunt", "--runs", "6", "--format", "json", "--", "./together"]);
        assert_eq!(status, 1, "{told}");
        let mut report: serde_json::Value = serde_json::from_str(&told).expect("JSON");
        std::fs::remove_dir_all(place.join(".deadheat")).expect("the store");
        report["stats"].take();
        report
    };
    let first = hunt();
    assert!(first["notices"].as_array().is_some_and(Vec::is_empty), "{first:#}");
    assert!(first["findings"][0]["story"].is_object(), "{first:#}");
    for _ in 0..2 {
        assert_eq!(hunt(), first);
    }
}
