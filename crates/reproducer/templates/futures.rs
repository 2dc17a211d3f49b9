use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Wake, Waker};

/// A future, until it has completed.
pub type Started<F> = Option<Pin<Box<F>>>;

struct NoOp;

impl Wake for NoOp {
    fn wake(self: Arc<Self>) {}
}

struct Task(Thread, AtomicBool);

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        self.1.store(true, Release);
        self.0.unpark();
    }
}

impl Round {
    /// Makes a future without polling it.
    pub fn start<F: Future>(&self, index: usize, call: impl FnOnce() -> F) -> Started<F> {
        self.keep(index, || Some(Box::pin(call())))
    }

    /// Polls a future once, with a waker that does nothing.
    pub fn poll<F: Future<Output = R>, R: Debug>(&self, index: usize, started: &mut Started<F>) {
        let Some(future) = started else { return self.skip(index) };
        self.begin(index);
        let poll = future.as_mut().poll(&mut Context::from_waker(&Arc::new(NoOp).into()));
        let Poll::Ready(output) = poll else {
            return self.end(index, "Pending".into());
        };
        *started = None;
        let result = format!("{:?}", output);
        drop(output);
        self.end(index, result);
    }

    /// Awaits a future, unless a poll has completed it.
    pub fn wait<F: Future<Output = R>, R: Debug>(&self, index: usize, started: Started<F>) {
        match started {
            Some(future) => self.call(index, || self.block_on(future)),
            None => self.skip(index),
        }
    }

    /// Polls at once, and then only after a wake-up. The thread unwinds if the round is abandoned.
    pub fn block_on<F: Future>(&self, mut future: Pin<Box<F>>) -> F::Output {
        let task = Arc::new(Task(thread::current(), AtomicBool::new(false)));
        let waker = Waker::from(task.clone());
        loop {
            if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
                return output;
            }
            while !task.1.swap(false, Acquire) {
                if self.is_abandoned.load(Relaxed) {
                    resume_unwind(Box::new("the round is abandoned"));
                }
                thread::park_timeout(PATIENCE / 4);
            }
        }
    }
}
