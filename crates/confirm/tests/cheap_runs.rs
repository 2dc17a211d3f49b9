//! The ways in which runs are made cheap change no result: forks after the start-up, sampled hot targets, and the window
//! over very many threads.
//!
//! Needs an installation in `dist` (`cargo xtask build`).

use deadheat_confirm::{Copied, End, Isolation, Program, Run, Stage, StageOptions, replay};
use deadheat_model::{SiteId, ThreadId};
use deadheat_wire::plan::{Mode, Plan, Policy, ProcessName, Stop, Targets};
use deadheat_wire::usage::Use;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A long start-up that reads, writes, allocates, locks and sleeps; `START` and `END` add to it and to what follows.
const SLOW_START: &str = r#"
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>
pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER;
int *counter, data, ends[2], *shared, known; atomic_int flag;
__attribute__((noinline)) void add(void) { ++*counter; atomic_fetch_add_explicit(&flag, 1, memory_order_relaxed); }
void *work(void *p) {
    char c = 0;
    for (int i = 0; i < 3; i++) { add(); pthread_mutex_lock(&m); read(data, &c, 1); write(1, &c, 1); pthread_mutex_unlock(&m); }
    if (p) *(volatile int *)&flag = 0;
    return p;
}
void handler(int signal) { write(2, "signal", 6); }
int main(void) {
    char c; struct timespec now; pthread_t t, u;
    read(0, &c, 1); write(1, &c, 1); write(2, "start", 5); printf("buffered");
    data = open("data", O_RDONLY); read(data, &c, 1);
    int copy = dup(data);
    signal(SIGUSR1, handler); signal(SIGCHLD, SIG_IGN);
    free(malloc(100)); counter = calloc(1, sizeof *counter);
    for (int i = 0; i < 2000; i++) { pthread_mutex_lock(&m); add(); pthread_mutex_unlock(&m); }
    usleep(1000);
    unsigned long x = 1;
    for (int i = 0; i < 12000000; i++) { x = x * x + 12345; x ^= x >> 7; __asm__ volatile("" : "+r"(x)); }
    START;
    pthread_create(&t, 0, work, 0); pthread_create(&u, 0, work, &t);
    add(); raise(SIGUSR1);
    pthread_join(t, 0); pthread_join(u, 0);
    read(0, &c, 1); clock_gettime(CLOCK_MONOTONIC, &now);
    printf(" %c %ld %d %d %p %ld %d", c, (long)lseek(copy, 0, SEEK_CUR), dup(0), *counter, malloc(8), now.tv_nsec, fcntl(data, F_GETFL));
    fcntl(data, F_SETFL, O_NONBLOCK);
    END;
    return flag;
}
"#;

/// A helper that is hot on a counter of each thread, and is used once on a variable that they share.
const HOT_HELPER: &str = r#"
#include <pthread.h>
int counters[2][64], balance;
__attribute__((noinline)) void add(int *p) { ++*p; }
void *work(void *p) {
    for (int i = 0; i < 300000; i++) { add(p); if (i == 200001) add(&balance); }
    return p;
}
int main(void) {
    pthread_t t; pthread_create(&t, 0, work, counters[0]); work(counters[1]); pthread_join(t, 0);
}
"#;

/// One thread walks an array; the other touches one element of it.
const HOT_WALK: &str = r#"
#include <pthread.h>
int cells[100000];
__attribute__((noinline)) void add(int *p) { ++*p; }
void *touch(void *p) { cells[77777] = 5; return p; }
int main(void) {
    pthread_t t; pthread_create(&t, 0, touch, 0);
    for (int i = 0; i < 100000; i++) add(&cells[i]);
    pthread_join(t, 0);
}
"#;

/// More live threads than a policy is shown at once. The last one that was created races with the first.
const CROWD: &str = r#"
#include <pthread.h>
#include <sched.h>
enum { N = 330 };
pthread_mutex_t m = PTHREAD_MUTEX_INITIALIZER; pthread_cond_t c = PTHREAD_COND_INITIALIZER;
int go, sum, racy;
int done(void) { pthread_mutex_lock(&m); int all = sum == N; pthread_mutex_unlock(&m); return all; }
void *work(void *p) {
    pthread_mutex_lock(&m); while (!go) pthread_cond_wait(&c, &m); sum++; pthread_mutex_unlock(&m);
    if ((long)p % (N - 1) == 0) racy++;
    if ((long)p % 4) while (!done()) sched_yield();
    return p;
}
int main(void) {
    pthread_t t[N];
    for (long i = 0; i < N; i++) pthread_create(&t[i], 0, work, (void *)i);
    pthread_mutex_lock(&m); go = 1; pthread_cond_broadcast(&c); pthread_mutex_unlock(&m);
    for (int i = 0; i < N; i++) pthread_join(t[i], 0);
    return sum != N;
}
"#;

/// A directory with a built program.
struct Built(PathBuf);

impl Built {
    fn new(name: &str, source: &str) -> Built {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let dist = std::env::var_os("DEADHEAT_DIST").map_or_else(|| root.join("dist"), PathBuf::from);
        let path = std::env::temp_dir().join(format!("dh-cheap-{}-{name}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        std::fs::write(path.join("program.c"), source).unwrap();
        std::fs::write(path.join("data"), "abcdefghijklmnop").unwrap();
        let mut compiler = Command::new(dist.join("bin/deadheat"));
        compiler.args(["cc", "-g", "-O1", "-pthread", "-w", "program.c", "-o", "program"]);
        let status = compiler
            .current_dir(&path)
            .status()
            .expect("run `cargo xtask build` first");
        assert!(status.success());
        Built(path)
    }

    fn slow_start(name: &str, start: &str, end: &str) -> Built {
        Built::new(name, &SLOW_START.replace("START", start).replace("END", end))
    }

    fn stage(&self) -> Stage {
        let mut program = Program::find(self.0.join("program").as_os_str(), Vec::new()).unwrap();
        program.directory.clone_from(&self.0);
        program.stdin = b"xyz".to_vec();
        Stage::new(program, StageOptions::default())
            .inspect(Stage::keep_kernel_threads)
            .unwrap()
    }

    /// A stage that starts each run by itself and one that forks; `None`, and the test is skipped, if runs have no files
    /// of their own here.
    fn stages(&self) -> Option<[Stage; 2]> {
        let mut stages = [self.stage(), self.stage()];
        let baseline = stages[0]
            .executor()
            .run(&Plan::new(Mode::Schedule, Policy::Fifo))
            .unwrap()
            .records;
        stages.iter_mut().for_each(|stage| stage.leave_network(&baseline));
        stages[1].serve(&baseline);
        if !stages[1].isolation.same_files() {
            // The harness would capture `eprintln!`.
            let _ = writeln!(std::io::stderr(), "skipped: runs cannot be isolated on this machine");
            return None;
        }
        Some(stages)
    }

    /// The same with working copies, as in a container.
    fn stages_with_copies(&self) -> [Stage; 2] {
        let mut stages = [self.stage(), self.stage()];
        for stage in &mut stages {
            stage.isolation = Isolation::Copy(Copied::AllButBuildOutput);
        }
        stages[1].serve(
            &stages[0]
                .executor()
                .run(&Plan::new(Mode::Schedule, Policy::Fifo))
                .unwrap()
                .records,
        );
        stages
    }
}

impl Drop for Built {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// All that is known of a run, but for process ids and what it took.
pub(crate) fn observable(run: &Run) -> String {
    let mut records = run.records.clone();
    let named = records.processes.iter_mut().flat_map(|process| process.objects.drain());
    let mut objects: Vec<String> = named.map(|object| format!("{object:?}")).collect();
    let names = records
        .processes
        .iter_mut()
        .flat_map(|process| process.thread_names.drain());
    objects.extend(names.map(|name| format!("{name:?}")));
    objects.sort();
    records.ended.iter_mut().for_each(|ended| ended.record.pid = 0);
    records.started.iter_mut().for_each(|started| started.pid = 0);
    records.since_news = None;
    // Each working copy has another path.
    for used in &mut records.used {
        if let Use::File(_, path) = &mut used.record {
            path.drain(..path.windows(6).position(|part| part == b"/work/").unwrap_or(0));
        }
    }
    let outputs = (run.stdout.text(), run.stderr.text());
    format!("{:?}\n{outputs:?}\n{objects:?}\n{records:?}", run.end)
}

/// Makes the run in both stages, and demands that it is the same.
fn same(stages: &[Stage; 2], mode: Mode, policy: Policy) -> Run {
    let trace = matches!(&mode, Mode::Confirm(targets) if targets.stop.is_some());
    let plan = Plan {
        trace,
        ..Plan::new(mode, policy)
    };
    let [alone, forked] = stages.each_ref().map(|stage| stage.executor().run(&plan).unwrap());
    assert_eq!(observable(&alone), observable(&forked), "{plan:?}");
    alone
}

pub(crate) fn random(seed: u64) -> Policy {
    Policy::Random { seed, switch: 300 }
}

pub(crate) fn directed(seed: u64, last: Option<ThreadId>) -> Policy {
    Policy::RaceDirected {
        seed,
        switch: 200,
        postponements: 200,
        flip: None,
        last,
        sooner: None,
    }
}

/// The targets of each pair that detection finds; `run` makes a run in a mode.
pub(crate) fn detect(reads_from: bool, run: impl Fn(Mode) -> Run) -> Vec<Targets> {
    let per_signature = 16;
    let flagged = run(match reads_from {
        true => Mode::ReadsFromGranules { per_signature },
        false => Mode::Granules { per_signature },
    });
    let flagged = flagged.records.granules.unwrap();
    let (granules, lock_words) = (flagged.addresses, flagged.lock_words);
    let found = run(match reads_from {
        true => Mode::ReadsFromStatements { granules, lock_words },
        false => Mode::Statements { granules, lock_words },
    });
    let targets = |first: SiteId, second: SiteId| Targets {
        first: vec![first],
        second: vec![second],
        atomics: true,
        unordered: true,
        ..Targets::default()
    };
    let pairs = found.records.pairs.iter();
    pairs
        .map(|pair| targets(pair.first.access.site, pair.second.access.site))
        .collect()
}

#[test]
fn a_run_forked_after_the_start_up_is_the_run_from_scratch() {
    let built = Built::slow_start("same", "", "");
    let Some(stages) = built.stages() else { return };
    let mut pairs = Vec::new();
    for seed in 0..4 {
        pairs = detect(seed % 2 == 1, |mode| same(&stages, mode, random(seed)));
    }
    assert!(pairs.len() >= 2, "a plain pair and one with an atomic: {pairs:?}");
    let (mut runs, mut meetings) = (8, 0);
    for (seed, targets) in (0..).zip(pairs) {
        let run = same(&stages, Mode::Confirm(targets.clone()), directed(seed, None));
        meetings += run.records.meetings.len();
        let switches = run.records.switches.to_vec();
        let replayed = same(&stages, Mode::Confirm(targets.clone()), Policy::Replay { switches });
        assert_eq!(replayed.records.schedule_hash(), run.records.schedule_hash());
        // The attribution of a failure logs the accesses at further sites.
        let module = targets.first[0].module;
        let stop = Some(Stop {
            process: ProcessName::FIRST,
            thread: ThreadId::MAIN,
            point: u64::MAX,
            at: (0..512).map(|index| SiteId { module, index }).collect(),
        });
        let logged = same(
            &stages,
            Mode::Confirm(Targets {
                stop,
                ..targets.clone()
            }),
            Policy::Fifo,
        );
        let mut accesses = logged.records.processes[0].steps.iter().filter_map(|step| step.access);
        let is_target = |site| targets.first.contains(&site) || targets.second.contains(&site);
        assert!(accesses.any(|access| !access.kind.is_atomic() && !is_target(access.site)));
        runs += 3;
    }
    assert!(meetings > 0);
    assert_eq!(stages[1].forked_after_start_up(), runs);
}

#[test]
fn what_a_fork_would_lose_or_share_is_run_from_scratch() {
    // What the start-up does, what the run does with it, and how many of three runs may be forked.
    let programs = [
        (
            "pipe(ends); write(ends[1], \"p\", 1)",
            "read(ends[0], &c, 1); putchar(c)",
            0,
        ),
        (
            "shared = mmap(0, 4096, 3, MAP_SHARED | MAP_ANONYMOUS, -1, 0)",
            "printf(\"%d\", ++*shared)",
            0,
        ),
        ("known = getpid()", "printf(\"%d\", kill(known, SIGUSR1))", 3),
        ("known = gettid()", "printf(\"%d\", known == gettid())", 3),
        // A program that calls `getpgrp` gets its real ids.
        ("getpgrp(); known = getpid()", "printf(\"%d\", kill(known, SIGUSR1))", 0),
        ("getpgrp(); known = gettid()", "printf(\"%d\", known == gettid())", 0),
        ("close(creat(\"made\", 0600))", "printf(\"%d\", unlink(\"made\"))", 0),
        ("", "printf(\"%d\", unlink(\"data\"))", 3),
    ];
    for (n, (start, end, forked)) in programs.into_iter().enumerate() {
        let built = Built::slow_start(&format!("fallback{n}"), start, end);
        let Some(stages) = built.stages() else { return };
        for seed in 0..3 {
            same(&stages, Mode::Schedule, random(seed));
        }
        assert_eq!(stages[1].forked_after_start_up(), forked, "{start}; {end}");
    }
}

#[test]
fn a_checkpoint_outlasts_runs_that_write_unless_its_start_up_keeps_a_file_open() {
    let end = r#"printf("%d", open("made", O_CREAT | O_EXCL | O_WRONLY, 0600) < 0)"#;
    let closes = "close(data); close(copy)";
    for (n, (start, is_kept)) in [(closes, true), ("", false)].into_iter().enumerate() {
        let built = Built::slow_start(&format!("writes{n}"), start, end);
        let Some(stages) = built.stages() else { return };
        for seed in 0..8 {
            same(&stages, Mode::Schedule, random(seed));
        }
        let has_overlays = matches!(stages[1].isolation, Isolation::Overlay { .. });
        assert_eq!(
            stages[1].forked_after_start_up() == 8,
            is_kept && has_overlays,
            "{start}"
        );
    }
}

#[test]
fn forked_runs_share_a_working_copy_until_one_changes_it() {
    let through_mapping = r#"char *m = mmap(0, 1, 3, MAP_SHARED, open("data", O_RDWR), 0); putchar(*m); ++*m"#;
    let (outside, remove) = (
        r#"char name[] = "/tmp/dh-cheap-XXXXXX"; mkdtemp(name)"#,
        "putchar(48 + rmdir(name))",
    );
    let programs = [
        ("", "", true),
        ("", r#"putchar(48 + unlink("data"))"#, true),
        ("", through_mapping, true),
        (outside, remove, false),
        ("getpgrp(); getpid()", r#"putchar(48 + unlink("data"))"#, false),
    ];
    for (n, (start, end, has_checkpoint)) in programs.into_iter().enumerate() {
        let built = Built::slow_start(&format!("copies{n}"), start, end);
        let stages = built.stages_with_copies();
        for seed in 0..9 {
            same(&stages, Mode::Schedule, random(seed));
        }
        assert_eq!(stages[1].served(), 9, "{start}; {end}");
        assert_eq!(stages[1].forked_after_start_up() > 0, has_checkpoint, "{start}; {end}");
    }
}

/// Directed runs at the program's only pair, each checked against the replay of its switches.
fn directed_runs(stage: &Stage, unordered: bool, last: Option<ThreadId>) -> Vec<Run> {
    let pairs = detect(false, |mode| {
        stage.executor().run(&Plan::new(mode, Policy::Fifo)).unwrap()
    });
    let [targets] = <[Targets; 1]>::try_from(pairs).unwrap();
    let mode = Mode::Confirm(Targets { unordered, ..targets });
    let runs = (0..4).map(|seed| {
        let plan = Plan::new(mode.clone(), directed(seed, last));
        let run = stage.executor().run(&plan).unwrap();
        let hash = run.records.schedule_hash().unwrap();
        let again = replay::by_schedule(stage.executor(), &plan, &run.records.switches, hash).unwrap();
        assert!(again.same(), "seed {seed}");
        assert_eq!(again.run().records.meetings, run.records.meetings);
        assert_eq!(run.end, End::Exit(0));
        run
    });
    runs.collect()
}

#[test]
fn a_hot_helper_costs_few_traps_and_meets_where_it_is_used_once() {
    let built = Built::new("helper", HOT_HELPER);
    for unordered in [false, true] {
        let runs = directed_runs(&built.stage(), unordered, None);
        assert!(runs.iter().any(|run| !run.records.meetings.is_empty()));
        for run in runs {
            let traps = run.records.ended.as_ref().unwrap().target_hits;
            assert!(traps < 10_000, "{traps} traps in 600,000 executions");
            assert_eq!(run.records.unordered.len(), usize::from(unordered));
        }
    }
}

#[test]
fn a_walk_over_memory_meets_the_thread_that_is_paused_on_its_way() {
    let built = Built::new("walk", HOT_WALK);
    for run in directed_runs(&built.stage(), false, Some(ThreadId(1))) {
        assert_eq!(run.records.meetings.len(), 1);
        assert!(run.records.steps < 5_000, "{}", run.records.steps);
    }
    let runs = directed_runs(&built.stage(), true, Some(ThreadId(1)));
    assert!(runs.iter().all(|run| run.records.unordered.len() == 1));
}

#[test]
fn among_very_many_threads_all_get_their_turn_and_runs_replay() {
    let built = Built::new("crowd", CROWD);
    let runs = directed_runs(&built.stage(), true, Some(ThreadId(1)));
    assert!(runs.iter().any(|run| !run.records.meetings.is_empty()));
}

/// Prints how often a loop without scheduling points goes round while the main thread sleeps ten times, with and without a fence.
const BUSY_LOOPS: &str = r#"
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>
static volatile int stop;
static void *spin(void *has_fence) {
    long rounds = 0;
    for (; !stop; rounds++) if (has_fence) __sync_synchronize();
    return (void *)rounds;
}
int main(void) {
    for (long has_fence = 0; has_fence < 2; has_fence++) {
        pthread_t thread; void *rounds;
        stop = 0;
        pthread_create(&thread, 0, spin, (void *)has_fence);
        for (int i = 0; i < 10; i++) usleep(100);
        stop = 1;
        pthread_join(thread, &rounds);
        printf("%ld\n", (long)rounds);
    }
}
"#;

#[test]
fn a_busy_loop_takes_virtual_time_so_that_short_sleeps_beside_it_are_cheap() {
    let built = Built::new("busy", BUSY_LOOPS);
    let plan = Plan::new(Mode::Granules { per_signature: 16 }, Policy::Fifo);
    let run = built.stage().executor().run(&plan).unwrap();
    let output = run.stdout.text();
    let turns = |line: &str| line.parse::<u32>().unwrap().div_ceil(plan.back_edges);
    // A sleep lasts for two turns of the plain loop, and for one with fences.
    let turns: Vec<u32> = output.lines().map(turns).collect();
    assert!(matches!(turns[..], [20..=22, 10..=11]), "{turns:?}");
}
