//! Polls futures on the calling thread.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};

struct ThreadUnparkWaker {
    thread: Thread,
    is_woken: AtomicBool,
}

impl Wake for ThreadUnparkWaker {
    fn wake(self: Arc<ThreadUnparkWaker>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<ThreadUnparkWaker>) {
        self.is_woken.store(true, Ordering::Release);
        self.thread.unpark();
    }
}

/// A waker that does nothing, like that of a task that is no longer interested in the future.
struct NoopWaker;

impl Wake for NoopWaker {
    fn wake(self: Arc<NoopWaker>) {}
}

/// Polls with a waker that does nothing.
pub(crate) fn poll_once<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(&Waker::from(Arc::new(NoopWaker))))
}

/// Blocks the thread until the future completes. Polls at once, and then only after a wake-up, so a lost wake-up blocks for ever.
pub(crate) fn block_on<F: Future>(mut future: Pin<&mut F>) -> F::Output {
    let task = Arc::new(ThreadUnparkWaker {
        thread: thread::current(),
        is_woken: AtomicBool::new(false),
    });
    let waker = Waker::from(task.clone());
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        while !task.is_woken.swap(false, Ordering::Acquire) {
            thread::park();
        }
    }
}
