//! The integration tests of runs and their records.

mod cheap_runs;
mod in_place;
mod repeated_loads;
mod serving;
mod teamwork;

// These are only checked here, which is quicker than linking each.
#[allow(dead_code)]
#[path = "../examples/repeats.rs"]
mod repeats_example;
#[allow(dead_code)]
#[path = "../examples/throughput.rs"]
mod throughput_example;
