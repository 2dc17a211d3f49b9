//! Combines the arguments that reach new code with those that start threads.
//!
//! The input that first covers an edge may lack the argument that starts a second thread, and the input with both covers
//! nothing new. So each of these combinations is run and examined, whatever it covers.

use super::editing::{arguments, with_arguments};
use super::running::TracedRun;
use super::{Explorer, Order};
use deadheat_confirm::Program;
use deadheat_explore::edits::Bytes;

/// The main thread and two that race with each other.
const ENOUGH_THREADS: u32 = 3;

#[derive(Default)]
pub(super) struct Combinations {
    /// What the command lines that reach new code have added to the given one.
    additions: Vec<Vec<Bytes>>,
    /// The command lines that were the first to start more threads than the given one.
    threaded: Vec<Vec<Bytes>>,
    most_threads: u32,
    due: Vec<Program>,
}

impl Combinations {
    /// The last `count` additions.
    pub fn latest(&self, count: usize) -> &[Vec<Bytes>] {
        &self.additions[self.additions.len().saturating_sub(count)..]
    }

    /// Takes in an input that has reached new code.
    pub fn add(&mut self, given: &Program, program: &Program) {
        let (own, mut added) = (arguments(given), arguments(program));
        added.retain(|argument| !own.contains(argument));
        if added.is_empty() || self.additions.contains(&added) {
            return;
        }
        let combined = [&own]
            .into_iter()
            .chain(&self.threaded)
            .flat_map(|base| both(given, base, &added));
        self.due.extend(combined.filter(|both| both.args != program.args));
        self.additions.push(added);
    }

    /// Takes in any input.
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

/// The input with both lists of arguments, in either order.
fn both(given: &Program, base: &[Bytes], added: &[Bytes]) -> [Program; 2] {
    [[base, added].concat(), [added, base].concat()].map(|all| with_arguments(given, all))
}

impl Explorer<'_> {
    /// Runs the combinations that are due, and returns whether there were any.
    pub(super) fn run_combinations(&mut self) -> bool {
        let programs = std::mem::take(&mut self.editing.combinations.due);
        if !self.how.mutate || self.how.order != Order::Generational {
            return false;
        }
        for pair in programs.chunks(2) {
            self.run_edited(pair, |_, _, _| true);
        }
        !programs.is_empty()
    }
}
