impl Round {
    /// Waits until the call returns, or until the round has had the wrong outcomes for a second.
    pub fn stays_blocked(&self, index: usize) -> bool {
        let mut since = None;
        while since.map_or(true, |since: Instant| since.elapsed() < PATIENCE) {
            if self.calls[index].result.get().is_some() || self.is_abandoned.load(Relaxed) {
                return false;
            }
            thread::park_timeout(PATIENCE / 4);
            since = self.is_wrong().then(|| since.unwrap_or_else(Instant::now));
        }
        true
    }

    /// The fresh call has returned. The first is stuck unless that has woken it.
    pub fn fail_if_still_blocked(&self) {
        thread::sleep(PATIENCE);
        if self.is_wrong() {
            self.fail("a call stays blocked, although the same call returns when it is started afresh");
        }
        self.is_abandoned.store(true, Relaxed);
    }
}
