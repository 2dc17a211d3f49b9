//! Does independent jobs on several threads, and returns their results in the order of the jobs.

use deadheat_confirm::Stage;
use deadheat_confirm::ends::Ends;
use std::sync::{Mutex, PoisonError};

/// The threads that make a stage's runs.
#[derive(Clone, Copy)]
pub struct Workers<'a> {
    /// Makes the runs.
    pub stage: &'a Stage,
    /// The number of threads.
    pub count: usize,
    /// No further job starts once this holds.
    pub stop: &'a (dyn Fn() -> bool + Sync),
}

impl Workers<'_> {
    /// The results of the jobs that were started, which are the first ones.
    pub fn map<T: Send, R: Send>(&self, jobs: Vec<T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
        let threads = self.count.min(jobs.len());
        let (queue, done) = (Mutex::new(jobs.into_iter().enumerate()), Mutex::new(Vec::new()));
        let next = || queue.lock().ok().filter(|_| !(self.stop)())?.next();
        let worker = || {
            while let Some((number, job)) = next() {
                let result = Ends::defer(|| work(job));
                done.lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .push((number, result));
            }
        };
        std::thread::scope(|scope| {
            for _ in 1..threads {
                // If a thread cannot be started, the others do its share.
                let _ = std::thread::Builder::new().spawn_scoped(scope, worker);
            }
            worker();
        });
        let mut done = done.into_inner().unwrap_or_else(PoisonError::into_inner);
        done.sort_by_key(|(number, _)| *number);
        let mut results = Vec::new();
        for (_, (result, ends)) in done {
            ends.into_iter().for_each(|end| self.stage.ends.note(end));
            results.push(result);
        }
        results
    }
}
