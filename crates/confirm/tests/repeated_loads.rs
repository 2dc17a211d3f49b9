//! A run is the same whether repeated atomic operations take their fast path or not. A run that records a trace has no fast path.
//!
//! Needs an installation in `dist` (`cargo xtask build`).

use deadheat_confirm::{Program, Run, Stage, StageOptions};
use deadheat_model::search::{FULL_STACK, Prefix, Reversals};
use deadheat_wire::plan::{Base, Mode, Plan, Policy, ProcessName, Search, Targets};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Walks over more addresses than are remembered, walks beside a writer, a spin loop, and a timer. The sums depend on the exact load at which a thread is interrupted.
const WALKS: &str = r#"
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/time.h>
atomic_int cells[40], wide[40000], ticks, done;
int early;
void tick(int signal) { atomic_fetch_add_explicit(&ticks, 1, memory_order_relaxed); }
unsigned long walk(unsigned long sum) {
    for (int i = 0; i < 40; i++) sum = 3 * sum + atomic_load_explicit(&cells[i], memory_order_acquire) + ticks;
    return sum;
}
void *write_cells(void *unused) {
    unsigned long sum = 0;
    for (int i = 0; i < 200; i++) {
        sum = walk(sum);
        atomic_fetch_add_explicit(&cells[i % 40], 1, memory_order_relaxed);
        if (i % 50 == 0) atomic_fetch_add_explicit(&cells[3], 1, memory_order_release);
    }
    early = 1;
    atomic_store_explicit(&done, 1, memory_order_relaxed);
    return (void *)sum;
}
int main(void) {
    pthread_t writer;
    void *written;
    unsigned long sum = walk(walk(0));
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 40000; i++) sum += atomic_load_explicit(&wide[i], memory_order_relaxed);
        atomic_fetch_add_explicit(&wide[round], 1, memory_order_release);
    }
    signal(SIGALRM, tick);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 2777}, {0, 2777}}, 0);
    pthread_create(&writer, 0, write_cells, 0);
    for (int i = 0; i < 150; i++) sum = walk(sum);
    while (!atomic_load_explicit(&done, memory_order_acquire)) sum++;
    sum += early;
    pthread_join(writer, &written);
    printf("%lx %p\n", sum, written);
}
"#;

/// Relaxed writes over arrays. Far into the loops, one orders `published` by a fence, one conflicts with a plain write, and
/// one comes before the fence that would order `late`.
const COUNTERS: &str = r#"
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
enum { N = 3000 };
atomic_int counts[N], flags[N], total;
long published, late;
__attribute__((noinline)) unsigned long count(void) {
    unsigned long sum = 0;
    for (int i = 0; i < N; i++) {
        sum = 3 * sum + atomic_fetch_add_explicit(&counts[i], 1, memory_order_relaxed);
        sum += atomic_fetch_add_explicit(&total, 1, memory_order_relaxed);
    }
    return sum;
}
void *publish(void *unused) {
    published = 1;
    atomic_thread_fence(memory_order_release);
    late = 1;
    unsigned long sum = count();
    for (int i = 0; i < N; i++) atomic_store_explicit(&flags[i], 1, memory_order_relaxed);
    return (void *)sum;
}
int main(void) {
    pthread_t writer;
    void *written;
    pthread_create(&writer, 0, publish, 0);
    *(volatile int *)&flags[2000] = 0;
    unsigned long sum = count();
    while (!atomic_load_explicit(&flags[N - 1], memory_order_acquire)) sum++;
    sum += published + late;
    pthread_join(writer, &written);
    printf("%lx %p\n", sum, written);
}
"#;

pub fn build(directory: &Path, source: &str) -> Stage {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let dist = std::env::var_os("DEADHEAT_DIST").map_or_else(|| root.join("dist"), PathBuf::from);
    std::fs::create_dir_all(directory).unwrap();
    std::fs::write(directory.join("walks.c"), source).unwrap();
    let mut compiler = Command::new(dist.join("bin/deadheat"));
    compiler.args(["cc", "-g", "-O1", "-pthread", "walks.c", "-o", "walks"]);
    let status = compiler.current_dir(directory).status();
    assert!(status.expect("run `cargo xtask build` first").success());
    let mut program = Program::find(directory.join("walks").as_os_str(), Vec::new()).unwrap();
    program.directory = directory.to_owned();
    Stage::new(program, StageOptions::default()).unwrap()
}

fn search(prefix: Prefix) -> Policy {
    Policy::Search(Box::new(Search {
        base: Base::Fifo,
        prefixes: vec![(ProcessName::FIRST, prefix)],
        reversals: Reversals {
            frames: FULL_STACK,
            ..Reversals::default()
        },
    }))
}

/// The run with the fast path and the one without.
fn same_runs(stage: &Stage, mode: &Mode, policy: &Policy, quantum: u32) -> [Run; 2] {
    let runs = [false, true].map(|trace| {
        let plan = Plan::new(mode.clone(), policy.clone());
        stage.executor().run(&Plan { trace, quantum, ..plan }).unwrap()
    });
    let [fast, slow] = runs.each_ref().map(|run| {
        let ended = &run.records.ended.as_ref().unwrap().record;
        let flagged = run.records.granules.as_ref().map(|found| &found.addresses);
        (
            ended.schedule_hash,
            ended.steps,
            ended.virtual_ns,
            run.stdout.text(),
            flagged,
        )
    });
    assert_eq!(fast, slow, "{mode:?}, quantum {quantum}");
    runs
}

#[test]
fn the_schedule_the_output_and_the_flagged_memory_are_the_same() {
    let directory = std::env::temp_dir().join(format!("dh-repeated-loads-{}", std::process::id()));
    let stage = build(&directory, WALKS);
    let detection = Mode::ReadsFromGranules { per_signature: 0 };
    let proof = Mode::Confirm(Targets {
        atomics: true,
        unordered: true,
        ..Targets::default()
    });
    for quantum in [0, 3001] {
        let [fast, slow] = same_runs(&stage, &detection, &search(Prefix::default()), quantum);
        let flagged = fast.records.granules.as_ref().map(|found| found.addresses.len());
        assert_eq!(flagged, Some(1), "the race on `early`");
        let [fast, slow] = [fast, slow].map(|mut run| run.records.searches.remove(0).record);
        assert_eq!(fast.slices, slow.slices);
        let [fewer, all] = [&fast, &slow].map(|run| run.sources.iter().map(|source| source.occurrences).sum::<u64>());
        assert!(fewer < all, "the fast path was not taken");
        let (slices, reverse) = (fast.slices, None);
        for policy in [Policy::Fifo, search(Prefix { slices, reverse })] {
            same_runs(&stage, &proof, &policy, quantum);
        }
    }
    std::fs::remove_dir_all(directory).unwrap();
}

#[test]
fn relaxed_writes_over_an_array_keep_their_edges_and_their_conflicts() {
    let directory = std::env::temp_dir().join(format!("dh-repeated-writes-{}", std::process::id()));
    let stage = build(&directory, COUNTERS);
    let detection = Mode::ReadsFromGranules { per_signature: 0 };
    for quantum in [0, 1001] {
        let runs = same_runs(&stage, &detection, &search(Prefix::default()), quantum);
        let flagged = runs[0].records.granules.as_ref().map(|found| found.addresses.len());
        assert_eq!(flagged, Some(2), "`late` and `flags[2000]`");
        let [fewer, all] = runs.map(|mut run| {
            let sources = run.records.searches.remove(0).record.sources;
            sources.iter().map(|source| source.occurrences).sum::<u64>()
        });
        assert!(fewer < all, "the fast path was not taken");
    }
    std::fs::remove_dir_all(directory).unwrap();
}
