//! The test of `generated.cpp`, for a release's copy of the crate.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

#[test]
fn lost_update() {
    deadheat_api::Test::new(|| AtomicU32::new(0))
        .op("increment", |count| count.store(count.load(SeqCst) + 1, SeqCst))
        .op("get", |count| count.load(SeqCst))
        .run();
}
