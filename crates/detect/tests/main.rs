//! The integration tests of the detector.

mod lock_cycles;
mod lock_words;
mod properties;
mod repeated_loads;
mod scale;
mod shared_structure;
mod weak_memory;

// This is only checked here, which is quicker than linking it.
#[allow(dead_code)]
#[path = "../benches/transition.rs"]
mod transition_benchmark;
