//! Combines the arguments that reach new code with those that start threads.
//!
//! The input that first covers an edge may lack the argument that starts a second thread, and the input with both covers
//! nothing new. So each of these combinations is run and examined, whatever it covers.

use super::Explorer;
use super::editing::{arguments, with_arguments};
use super::running::TracedRun;
use super::threaded_edges::ENOUGH_THREADS;
use deadheat_confirm::Program;
use deadheat_explore::edits::Bytes;
use std::collections::VecDeque;

/// The number of combined command lines that run in one step of the exploration.
const ROUND: usize = 2;

#[derive(Default)]
pub(super) struct Combinations {
    /// For each command line that reached new code, the arguments that it added to the user's command line.
    additions: Vec<Vec<Bytes>>,
    /// The command lines that each started more threads than any earlier one, including the user's.
    threaded: Vec<Vec<Bytes>>,
    most_threads: u32,
    /// The combined inputs that have not been run yet.
    pub due: VecDeque<Program>,
}

impl Combinations {
    /// The last `count` lists of added arguments that reached new code.
    pub fn latest(&self, count: usize) -> &[Vec<Bytes>] {
        &self.additions[self.additions.len().saturating_sub(count)..]
    }

    /// Records the arguments that an input which reached new code added to `given`, and queues their combinations with threaded inputs.
    pub fn add(&mut self, given: &Program, program: &Program) {
        let (own, all) = (arguments(given), arguments(program));
        let mut added = all.clone();
        added.retain(|argument| !own.contains(argument));
        if added.is_empty() || self.additions.contains(&added) {
            return;
        }
        let combined = [&own]
            .into_iter()
            .chain(&self.threaded)
            .filter(|base| !all.starts_with(base) && !all.ends_with(base))
            .flat_map(|base| both(given, base, &added));
        self.due.extend(combined);
        self.additions.push(added);
    }

    /// Records an input's thread count. If it is a new maximum, queues the input's combinations with the arguments that reached new code.
    pub fn note_threads(&mut self, given: &Program, program: &Program, run: &TracedRun) {
        let threads = run.threads.min(ENOUGH_THREADS);
        if !run.succeeded || threads <= self.most_threads {
            return;
        }
        self.most_threads = threads;
        if threads > 1 && program.args != given.args {
            let base = arguments(program);
            self.due
                .extend(self.additions.iter().flat_map(|added| both(given, &base, added)));
            self.threaded.push(base);
        }
    }
}

/// Two variants of `given` whose arguments are `base` and `added`, concatenated in either order.
fn both(given: &Program, base: &[Bytes], added: &[Bytes]) -> [Program; 2] {
    [[base, added].concat(), [added, base].concat()].map(|all| with_arguments(given, all))
}

impl Explorer<'_> {
    /// Runs the next combinations, and returns whether there were any.
    pub(super) fn run_combinations(&mut self) -> bool {
        let programs: Vec<Program> = self.editing.combinations.due.iter().take(ROUND).cloned().collect();
        self.run_edited(&programs, |_, _, _| true);
        if !self.stop() {
            self.editing.combinations.due.drain(..programs.len());
        }
        !programs.is_empty()
    }
}
