//! The process and thread ids that the runtime returns to a program in place of the real ones.
//!
//! Tests seed from them, so they are fixed like other random input: the process gets an id that no real one has, and thread `n` gets
//! that id plus `n`. A plan can ask for the real ones instead.

use crate::plan::Plan;
use crate::trace::source;
use alloc::vec::Vec;

/// The lowest substitute id. All real ids of the kernel are below it.
const FIRST: u64 = 1 << 22;

impl Plan {
    /// The substitute process id that the program sees, or `None` if it sees its real one.
    pub fn fixed_id(&self) -> Option<i32> {
        let is_real = self.extension.second.is_observed
            || self
                .values
                .iter()
                .any(|value| source::split(value.0).0 == source::REAL_IDS);
        (!is_real).then(|| (FIRST + self.input_seed.wrapping_mul(1_000_003) % FIRST) as i32)
    }

    /// Returns the plan changed so that the program sees its real process and thread ids.
    pub fn with_real_ids(mut self) -> Plan {
        if self.fixed_id().is_some() {
            self.values.push((source::number(source::REAL_IDS, 0), Vec::new()));
        }
        self
    }
}
