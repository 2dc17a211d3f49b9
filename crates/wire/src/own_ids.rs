//! The process and thread ids that the runtime returns to a program in place of the real ones.
//!
//! Tests seed random generators from these ids, so they are fixed like other random input: the process gets an id that no real one has, and
//! thread `n` gets that id plus `n`. A run's plan can ask for the real ones instead.

use crate::plan::Plan;
use crate::trace::source;
use alloc::vec::Vec;

/// The lowest process or thread id that the runtime shows to a program in place of the real one. All real ids of the kernel are below it.
const FIRST_SUBSTITUTE_PID: u64 = 1 << 22;

impl Plan {
    /// The substitute process id that the program sees, or `None` if it sees its real one.
    pub fn substitute_pid(&self) -> Option<i32> {
        let is_real = self.extension.second.is_observed
            || self
                .values
                .iter()
                .any(|value| source::split(value.0).0 == source::REAL_IDS);
        (!is_real)
            .then(|| (FIRST_SUBSTITUTE_PID + self.input_seed.wrapping_mul(1_000_003) % FIRST_SUBSTITUTE_PID) as i32)
    }

    /// Returns the plan changed so that the program sees its real process and thread ids.
    pub fn with_real_pids(mut self) -> Plan {
        if self.substitute_pid().is_some() {
            self.values.push((source::number(source::REAL_IDS, 0), Vec::new()));
        }
        self
    }
}
