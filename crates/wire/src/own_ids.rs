//! The process and thread ids that a plan fixes for a program whose schedule depends on them.
//!
//! The program is told a process id that no real process has, and thread `n` gets that id plus `n`.

use crate::plan::Plan;
use crate::trace::source;
use alloc::vec::Vec;

/// The kernel's ids are below this.
const FIRST: u32 = 1 << 22;

/// A process id for the input with this hash. Other inputs get other ids, so the names that they make from them differ.
pub fn choose(input: u64) -> u32 {
    FIRST + (input % u64::from(FIRST)) as u32
}

/// Whether one of a plan's values is that id.
pub fn is_id((number, _): &(u32, Vec<Option<u8>>)) -> bool {
    source::split(*number).0 == source::OWN_IDS
}

impl Plan {
    /// The process id that the plan fixes.
    pub fn fixed_id(&self) -> Option<u32> {
        let (number, _) = self.values.iter().find(|value| is_id(value))?;
        Some(source::split(*number).1)
    }

    /// Fixes the process id, if one is given and the plan has none.
    pub fn fix_id(&mut self, id: Option<u32>) {
        if let (Some(id), None) = (id, self.fixed_id()) {
            self.values.push((source::number(source::OWN_IDS, id), Vec::new()));
        }
    }
}
