//! The pool of worker threads, which make all runs that go on in parallel.

use std::sync::{Mutex, PoisonError};

/// The stack size of a worker thread in bytes: as large as that of a main thread, which the code that workers run assumes.
pub const WORKER_STACK_BYTES: usize = 8 << 20;

/// Calls `work` on `count` threads at once, this one included.
pub fn each(count: usize, work: &(dyn Fn() + Sync)) {
    std::thread::scope(|scope| {
        for _ in 1..count {
            // If a thread cannot be started, the others do its share.
            let _ = std::thread::Builder::new()
                .stack_size(WORKER_STACK_BYTES)
                .spawn_scoped(scope, work);
        }
        work();
    });
}

/// Does the jobs on `count` threads, and starts none once `stop` holds. Returns the results of those that were started, in order.
pub fn map<T: Send, R: Send>(
    count: usize,
    jobs: Vec<T>,
    stop: &(dyn Fn() -> bool + Sync),
    work: impl Fn(T) -> R + Sync,
) -> Vec<R> {
    let count = count.min(jobs.len());
    let (queue, done) = (Mutex::new(jobs.into_iter().enumerate()), Mutex::new(Vec::new()));
    let next = || queue.lock().ok().filter(|_| !stop())?.next();
    each(count, &|| {
        while let Some((number, job)) = next() {
            let result = (number, work(job));
            done.lock().unwrap_or_else(PoisonError::into_inner).push(result);
        }
    });
    let mut done = done.into_inner().unwrap_or_else(PoisonError::into_inner);
    done.sort_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, result)| result).collect()
}
