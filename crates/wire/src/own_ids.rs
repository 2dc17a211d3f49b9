//! The process and thread ids that a program is told.
//!
//! Tests seed from them, so they are fixed like other random input: the process gets an id that no real one has, and thread `n` gets
//! that id plus `n`. A plan can ask for the real ones instead.

use crate::plan::Plan;
use crate::trace::source;
use alloc::vec::Vec;

/// The kernel's ids are below this.
const FIRST: u64 = 1 << 22;

impl Plan {
    /// The process id that the program is told, unless that is its real one.
    pub fn fixed_id(&self) -> Option<i32> {
        let is_real = self.extension.second.is_observed
            || self
                .values
                .iter()
                .any(|value| source::split(value.0).0 == source::REAL_IDS);
        (!is_real).then(|| (FIRST + self.input_seed.wrapping_mul(1_000_003) % FIRST) as i32)
    }

    /// The same plan with real ids.
    pub fn with_real_ids(mut self) -> Plan {
        if self.fixed_id().is_some() {
            self.values.push((source::number(source::REAL_IDS, 0), Vec::new()));
        }
        self
    }
}
