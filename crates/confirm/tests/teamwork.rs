//! Threads that meet by polling are no hang as long as they advance. The bounds of these plans are small, so few rounds reach them.
//!
//! Needs an installation in `dist` (`cargo xtask build`).

use crate::repeated_loads::build;
use deadheat_confirm::{Baseline, Outcome, Run, Stage};
use deadheat_model::search::{FULL_STACK, Reversals};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::{Base, Mode, Plan, Policy, Search};

const ROUNDS: u64 = 1000;

/// Two threads that take turns. `meet` is the body of a round of the thread `me`, which is 0 or 1.
fn team(directory: &tempfile::TempDir, meet: &str) -> Stage {
    let source = format!(
        r#"
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <unistd.h>
atomic_int turn, task, counts[8];
int least(void) {{
    int least = counts[0] < counts[1] ? counts[0] : counts[1];
    for (int i = 2; i < 8; i++) least += counts[i];
    return least;
}}
void *play(void *number) {{
    for (int me = (long)number, round = 0; round < {ROUNDS}; round++) {{ {meet} }}
    return 0;
}}
int main(void) {{
    pthread_t other;
    pthread_create(&other, 0, play, (void *)1);
    play(0);
    pthread_join(other, 0);
}}
"#
    );
    build(directory.path(), &source)
}

/// A run in which 200 yields of each thread in vain are a hang. The baseline is said to have had so many scheduling points.
fn run(stage: &Stage, reversals: Reversals, steps: u64) -> Run {
    let search = Search {
        base: Base::Fifo,
        prefixes: Vec::new(),
        reversals: Reversals {
            frames: FULL_STACK,
            ..reversals
        },
    };
    let mode = Mode::ReadsFromGranules { per_signature: 0 };
    let mut plan = Plan::new(mode, Policy::Search(Box::new(search)));
    plan.hang_yields = 10;
    plan.extension.ending = Ending::Measured {
        virtual_ns: 1,
        patience: 1,
        steps,
    };
    stage.executor().run(&plan).unwrap()
}

#[test]
fn rounds_that_advance_are_a_hang_only_far_beyond_the_length_of_the_baseline() {
    for meet in [
        "while (turn != 2 * round + me) sched_yield(); turn++;",
        "for (int seen = me; !atomic_compare_exchange_strong(&turn, &seen, !me); seen = me) sched_yield();",
        "counts[me]++; while (least() <= round) sched_yield();",
        "while (turn != 2 * round + me) usleep(200000); turn++;",
    ] {
        let directory = tempfile::tempdir().unwrap();
        let stage = team(&directory, meet);
        let outcome = |steps| Outcome::of(&run(&stage, Reversals::default(), steps));
        assert_eq!(outcome(4 * ROUNDS), Outcome::Exit(0), "{meet}");
        assert_eq!(outcome(10), Outcome::Hang, "{meet}");
    }
}

#[test]
fn a_thread_that_is_paused_after_its_loop_does_not_idle() {
    let directory = tempfile::tempdir().unwrap();
    let stage = team(
        &directory,
        "if (me) { while (turn <= round) sched_yield(); counts[1] += task; }
         else { task = 1; turn++; while (counts[1] <= round) sched_yield(); }",
    );
    let first = run(&stage, Reversals::default(), 4 * ROUNDS);
    let mut sources = Vec::from_iter(first.records.searches[0].sources.iter().map(|source| source.location));
    sources.sort_unstable();
    // The pauses may last far longer than a hang.
    let reversals = Reversals {
        sources,
        patience: (100_000, 20_000),
        ..Reversals::default()
    };
    let paused = run(&stage, reversals, 4 * ROUNDS);
    assert_eq!(Outcome::of(&paused), Outcome::Exit(0));
    assert!(paused.records.counts().steps > 2 * first.records.counts().steps);
}

#[test]
fn the_baseline_runs_wait_for_a_hang_only_once() {
    let directory = tempfile::tempdir().unwrap();
    // The native run never ends, and gets a quarter of the limit.
    let stage = team(&directory, "if (me) return 0; while (!task) sched_yield();");
    stage.set_limit(std::time::Duration::from_secs(20));
    let baseline = Baseline::take(stage.executor(), 3, true).unwrap();
    assert_eq!(baseline.fifo, [Outcome::Hang]);
}
