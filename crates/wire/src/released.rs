//! Plans and records in the layouts of earlier releases.
//!
//! A program contains the runtime it was built with, and that runtime accepts only its own layout. Replaying a stored
//! execution therefore means talking to the program in the layout of the release that recorded it.
//!
//! Since layout 23, [`Plan`] and [`Record`](crate::record::Record) only gain enum variants, at the end. The encoding of
//! an old value never changes, so the current types are the codec of every layout from [`OLDEST`] on. A decoded plan
//! keeps its layout in [`Plan::version`], and [`Plan::encode`] writes it back byte for byte. `tests/layout_23.txt` holds
//! the frozen bytes of every variant.

use crate::plan::{MAGIC, Plan, PlanError};

/// The version of the encoding of plans and records (the layout) in the first release.
pub const OLDEST: u32 = 23;

/// The first version of the encoding whose plans have [`Second`](crate::extension::Second).
pub const FIRST_WITH_SECOND_EXTENSION: u32 = 25;

/// The first version of the encoding whose runs have a padded environment. The padding moves the stack, so a replay must match it.
pub const FIRST_WITH_PADDING: u32 = 25;

/// Decodes a stored plan of any released layout. The runtime uses [`Plan::decode`], which accepts only the current one.
pub fn decode_plan(bytes: &[u8]) -> Result<Plan, PlanError> {
    match Plan::decode(bytes) {
        Err(PlanError::Version(layout)) if (OLDEST..crate::VERSION).contains(&layout) => {
            Plan::decode_body(&bytes[MAGIC.len()..])
        }
        current => current,
    }
}
