//! A hunt ends by itself with a verdict: hand-offs are resolved by testing edges, and races behind them are proven.

use crate::programs::Place;
use serde_json::Value;

/// Buffers go from a producer to a consumer and back through two locked queues. `LATE` is what the producer does after
/// it has handed a buffer on.
const PIPELINE: &str = r"
#include <pthread.h>
struct job { volatile int field[4]; };
struct queue { pthread_mutex_t lock; pthread_cond_t more; struct job *slot[8]; int head, tail; };
#define EMPTY { PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER }
static struct queue spare = EMPTY, filled = EMPTY;
static pthread_mutex_t stats = PTHREAD_MUTEX_INITIALIZER;
int calls;
static void count(void) { pthread_mutex_lock(&stats); calls++; pthread_mutex_unlock(&stats); }
static void put(struct queue *q, struct job *j) {
    pthread_mutex_lock(&q->lock);
    q->slot[q->tail++ % 8] = j;
    pthread_mutex_unlock(&q->lock);
    pthread_cond_signal(&q->more);
}
static struct job *get(struct queue *q) {
    pthread_mutex_lock(&q->lock);
    while (q->head == q->tail) pthread_cond_wait(&q->more, &q->lock);
    struct job *j = q->slot[q->head++ % 8];
    pthread_mutex_unlock(&q->lock);
    return j;
}
#define FOUR(j) j->field[0]++; j->field[1]++; j->field[2]++; j->field[3]++;
static void *consume(void *unused) {
    for (int i = 0; i < 40; i++) {
        struct job *j = get(&filled);
        count();
        FOUR(j)
        FOUR(j)
        FOUR(j)
        put(&spare, j);
    }
    return unused;
}
int main(void) {
    static struct job jobs[4];
    for (int i = 0; i < 4; i++) put(&spare, &jobs[i]);
    pthread_t consumer;
    pthread_create(&consumer, 0, consume, 0);
    for (int i = 0; i < 40; i++) {
        struct job *j = get(&spare);
        FOUR(j)
        FOUR(j)
        FOUR(j)
        put(&filled, j);
        LATE;
        count();
    }
    pthread_join(consumer, 0);
}
";

/// Both threads empty the slot only if one's update falls between two adjacent atomic operations of the other.
const NARROW: &str = r"
#include <pthread.h>
#include <stdatomic.h>
static atomic_int state, noise;
volatile int slot;
static void pad(void) { for (int i = 0; i < 50; i++) noise++; }
static void *give(void *unused) {
    pad();
    if (atomic_fetch_or(&state, 1) & 2) slot = 0;
    pad();
    return unused;
}
int main(void) {
    pthread_t giver;
    pthread_create(&giver, 0, give, 0);
    pad();
    atomic_fetch_or(&state, 2);
    if (state & 1) slot = 1;
    pad();
    pthread_join(giver, 0);
}
";

/// The exit status and the report of a default hunt.
fn hunt(name: &str, source: &str, options: &[&str]) -> (i32, Value) {
    let place = Place::new(name);
    place.build(name, source);
    let program = format!("./{name}");
    let arguments = [&["hunt", "--format", "json"], options, &["--", &program]].concat();
    let output = place.tool(&arguments).output().unwrap();
    (
        output.status.code().unwrap(),
        serde_json::from_slice(&output.stdout).unwrap(),
    )
}

fn with_verdict<'r>(report: &'r Value, verdict: &str) -> Vec<&'r Value> {
    let findings = report["findings"].as_array().unwrap();
    findings
        .iter()
        .filter(|finding| finding["verdict"] == verdict)
        .collect()
}

#[test]
fn hand_offs_are_resolved_by_their_edges_and_still_listed() {
    let (status, report) = hunt("pipeline", &PIPELINE.replace("LATE", ""), &["--require-complete"]);
    let (stats, suspected) = (&report["stats"], with_verdict(&report, "suspected"));
    assert_eq!((status, &stats["complete"]), (0, &Value::Bool(true)), "{stats}");
    assert!(suspected.len() >= 9, "{stats}");
    assert_eq!(stats["search"]["hand_offs"], suspected.len());
    let edges = |key: &str| stats["search"][key].as_u64().unwrap();
    assert!(edges("edges_reversed") > 0, "{stats}");
    assert_eq!(edges("edges"), edges("edges_reversed") + edges("edges_forced"));
    for finding in suspected {
        let hand_off = &finding["hand_off"];
        assert_eq!(hand_off["tested"], true, "{finding}");
        for end in ["release", "acquire"] {
            let function = hand_off[end][0]["function"].as_str().unwrap();
            assert!(["put", "get", "count"].contains(&function), "{hand_off}");
        }
    }
}

#[test]
fn one_late_access_among_many_hand_offs_is_proven() {
    let source = PIPELINE.replace("LATE", "if (i == 29) j->field[2] = 7");
    let line = source.lines().position(|line| line.contains("i == 29")).unwrap() + 1;
    let (status, report) = hunt("late", &source, &[]);
    assert_eq!(status, 1, "{}", report["stats"]);
    for finding in with_verdict(&report, "real") {
        let accesses = finding["accesses"].as_array().unwrap();
        assert!(accesses.iter().any(|access| access["line"] == line), "{finding}");
    }
}

#[test]
fn a_race_after_a_million_accesses_of_its_statements_is_proven() {
    let source = r"
#include <pthread.h>
enum { ROUNDS = 70000, CELLS = 4 };
static pthread_barrier_t barrier;
static volatile long cell[2][CELLS];
static void *work(void *argument) {
    long own = (long)argument;
    for (int round = 0; round < ROUNDS; round++) {
        long sum = 0;
#pragma nounroll
        for (int i = 0; i < CELLS; i++) sum += cell[1 - own][i] & 1;
        if (round != ROUNDS - 5) pthread_barrier_wait(&barrier);
#pragma nounroll
        for (int i = 0; i < CELLS; i++) cell[own][i] = sum;
        pthread_barrier_wait(&barrier);
    }
    return 0;
}
int main(void) {
    pthread_t thread;
    pthread_barrier_init(&barrier, 0, 2);
    pthread_create(&thread, 0, work, (void *)1);
    work(0);
    pthread_join(thread, 0);
}";
    let (status, report) = hunt("very-late", source, &["--effort", "quick", "--fail-fast"]);
    assert_eq!(
        (status, with_verdict(&report, "real").len()),
        (1, 1),
        "{}",
        report["stats"]
    );
}

#[test]
fn a_race_in_one_narrow_interleaving_is_proven() {
    for seed in ["1", "2", "3"] {
        let (status, report) = hunt("narrow", NARROW, &["--seed", seed]);
        assert_eq!(
            (status, with_verdict(&report, "real").len()),
            (1, 1),
            "{}",
            report["stats"]
        );
    }
}

#[test]
fn the_search_is_the_same_with_any_number_of_jobs() {
    let search = |jobs| {
        let options = ["--runs", "4", "-j", jobs];
        hunt("jobs", &PIPELINE.replace("LATE", ""), &options).1["stats"]["search"].clone()
    };
    assert_eq!(search("1"), search("3"));
}

/// Beside uninstrumented code, repeating the schedule in which a pair was unordered proves nothing.
#[test]
fn beside_uninstrumented_code_the_first_try_is_directed() {
    let place = Place::new("first-try-directed");
    place.write("other.c", "int other(void) { return 0; }\n");
    let mut clang = std::process::Command::new("clang-22");
    clang.args(["-c", "other.c"]).current_dir(place.join(""));
    assert!(clang.status().unwrap().success());
    let source = "#include <pthread.h>
static volatile int shared;
static void *work(void *unused) { shared = 1; return 0; }
int main(void) {
    pthread_t a, b;
    pthread_create(&a, 0, work, 0);
    pthread_create(&b, 0, work, 0);
    pthread_join(a, 0);
    return pthread_join(b, 0);
}
";
    place.build_with("cc", "race.c", source, &["-O1", "other.o"]);
    let (status, told) = place.run(&["hunt", "--runs", "1", "--", "./race"]);
    assert!(status == 1 && told.contains("other.o"), "{told}");
}
