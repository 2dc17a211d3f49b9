impl Round {
    /// Makes a call that returns a guard or a handle.
    pub fn keep<T>(&self, index: usize, call: impl FnOnce() -> T) -> T {
        self.begin(index);
        let kept = call();
        self.end(index, "()".into());
        kept
    }

    /// Makes a call that may return a guard.
    pub fn try_keep<T>(&self, index: usize, call: impl FnOnce() -> Option<T>) -> Option<T> {
        self.begin(index);
        let kept = call();
        self.end(index, if kept.is_some() { "Some" } else { "None" }.into());
        kept
    }

    /// Records a call that is not made, because its receiver does not exist.
    pub fn skip(&self, index: usize) {
        self.begin(index);
        self.end(index, "(not made)".into());
    }
}
