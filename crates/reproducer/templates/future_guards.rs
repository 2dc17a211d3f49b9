/// A future, and then the guard that it gives.
pub struct Acquiring<F, G> {
    future: Started<F>,
    pub guard: Option<G>,
}

impl Round {
    /// Makes a future that may give a guard, without polling it.
    pub fn start_guard<F: Future<Output = Option<G>>, G>(
        &self,
        index: usize,
        call: impl FnOnce() -> F,
    ) -> Acquiring<F, G> {
        let future = self.start(index, call);
        Acquiring { future, guard: None }
    }

    /// Polls that future once, with a waker that does nothing.
    pub fn poll_guard<F: Future<Output = Option<G>>, G>(&self, index: usize, held: &mut Acquiring<F, G>) {
        let Some(future) = &mut held.future else {
            return self.skip(index);
        };
        self.begin(index);
        match future.as_mut().poll(&mut Context::from_waker(&Arc::new(NoOp).into())) {
            Poll::Ready(guard) => (held.future, held.guard) = (None, guard),
            Poll::Pending => return self.end(index, "Pending".into()),
        }
        self.end(index, if held.guard.is_some() { "Some" } else { "None" }.into());
    }

    /// Awaits that future, unless it has completed.
    pub fn wait_for_guard<F: Future<Output = Option<G>>, G>(&self, index: usize, held: &mut Acquiring<F, G>) {
        match held.future.take() {
            Some(future) => held.guard = self.try_keep(index, || self.block_on(future)),
            None => self.skip(index),
        }
    }
}
