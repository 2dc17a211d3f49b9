//! The runs in which timers expire early, and signals arrive inside critical sections.
//!
//! Each run covers every lock and every wait at once. The schedules differ, since they decide which thread has a signal pending.

use crate::effort::{BATCH, SAMPLE, Settings};
use crate::item::{Choice, Item, Observation, RandomRun};
use crate::policies::Policies;
use crate::search::{Context, Search, View};
use deadheat_wire::plan::Policy;

/// The search that makes the runs with early timers and signals, in a program that handles signals.
#[derive(Debug, Default)]
pub(crate) struct EarlySignals {
    runs: u32,
}

impl Search for EarlySignals {
    fn weight(&self, _: &View) -> u64 {
        2
    }

    fn detects(&self) -> bool {
        false
    }

    fn next(&mut self, context: &Context<'_>) -> Vec<Item> {
        let Context { settings, first, .. } = *context;
        if !first.handles_signals || context.view.has_failure {
            return Vec::new();
        }
        let policies = Policies::new(settings.seed, settings.switch, &first.thread_steps);
        let run = |number| {
            let policy = match number {
                0 => Policy::Fifo,
                1 => Policy::Newest,
                _ => policies.undirected(number),
            };
            Item::Random(RandomRun {
                has_early_signals: true,
                ..RandomRun::new(context.scope, Choice::Policy(policy))
            })
        };
        let wanted = settings.optional(context.allowance.at_most(SAMPLE));
        (self.runs..wanted.min(self.runs + BATCH)).map(run).collect()
    }

    fn apply(&mut self, _: &Settings, _: &Item, _: &Observation) {
        self.runs += 1;
    }
}
