//! Starts and stops tokio's multi-threaded runtime, and does nothing else.

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty() {}
