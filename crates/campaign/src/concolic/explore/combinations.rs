//! Combines the arguments that reach new code with those that start threads.
//!
//! The input that first covers a branch edge may lack the argument that starts a second thread, and the input with both covers nothing new.
//! So each of these combinations is run and examined, whatever it covers.

use super::Explorer;
use super::editing::{argument_bytes, with_arguments};
use super::running::TracedRun;
use super::threaded_edges::MAX_COUNTED_THREADS;
use deadheat_confirm::Program;
use deadheat_explore::edits::InputByteString;
use std::collections::VecDeque;

/// The number of combined command lines that run in one step of the exploration.
const COMBINATIONS_PER_BATCH: usize = 2;

#[derive(Default)]
pub(super) struct ArgumentCombinations {
    /// For each command line that reached new code, the arguments that it added to the user's command line.
    additions: Vec<Vec<InputByteString>>,
    /// The command lines that each started more threads than any earlier one, including the user's.
    threaded_command_lines: Vec<Vec<InputByteString>>,
    max_threads: u32,
    /// The combined inputs that have not been run yet.
    pub due: VecDeque<Program>,
}

impl ArgumentCombinations {
    /// The last `count` lists of added arguments that reached new code.
    pub fn latest_added_arguments(&self, count: usize) -> &[Vec<InputByteString>] {
        &self.additions[self.additions.len().saturating_sub(count)..]
    }

    /// Records the arguments that `program`, an input that reached new code, adds to the user's input `given`. Queues their combinations
    /// with the command lines that start more threads.
    pub fn record_added_arguments(&mut self, given: &Program, program: &Program) {
        let (own, all) = (argument_bytes(given), argument_bytes(program));
        let mut added = all.clone();
        added.retain(|argument| !own.contains(argument));
        if added.is_empty() || self.additions.contains(&added) {
            return;
        }
        let combined = [&own]
            .into_iter()
            .chain(&self.threaded_command_lines)
            .filter(|base| !all.starts_with(base) && !all.ends_with(base))
            .flat_map(|base| concatenate_in_both_orders(given, base, &added));
        self.due.extend(combined);
        self.additions.push(added);
    }

    /// Records an input's thread count. If it is a new maximum, queues the input's combinations with the arguments that reached new code.
    pub fn record_thread_count(&mut self, given: &Program, program: &Program, run: &TracedRun) {
        let threads = run.threads.min(MAX_COUNTED_THREADS);
        if !run.succeeded || threads <= self.max_threads {
            return;
        }
        self.max_threads = threads;
        if threads > 1 && program.args != given.args {
            let base = argument_bytes(program);
            self.due.extend(
                self.additions
                    .iter()
                    .flat_map(|added| concatenate_in_both_orders(given, &base, added)),
            );
            self.threaded_command_lines.push(base);
        }
    }
}

/// Two variants of `given` whose arguments are `base` and `added`, concatenated in either order.
fn concatenate_in_both_orders(given: &Program, base: &[InputByteString], added: &[InputByteString]) -> [Program; 2] {
    [[base, added].concat(), [added, base].concat()].map(|all| with_arguments(given, all))
}

impl Explorer<'_> {
    /// Runs the next batch of queued command lines, which combine arguments that reach new code with arguments that start threads. Returns
    /// whether there were any.
    pub(super) fn run_combinations(&mut self) -> bool {
        let programs: Vec<Program> = self
            .editing
            .combinations
            .due
            .iter()
            .take(COMBINATIONS_PER_BATCH)
            .cloned()
            .collect();
        self.run_edited_inputs(&programs, |_, _, _| true);
        if !self.stop() {
            self.editing.combinations.due.drain(..programs.len());
        }
        !programs.is_empty()
    }
}
