//! Decodes plans (the settings of a run) and records (its results) in the layouts of earlier releases. A layout is a version of their
//! binary encoding.
//!
//! A program contains the runtime it was built with, and that runtime accepts only its own layout. Replaying a stored
//! execution therefore means talking to the program in the layout of the release that recorded it.
//!
//! Since layout 23, [`Plan`] and [`Record`](crate::record::Record) only gain enum variants, at the end. The encoding of
//! an old value never changes, so the current types are the codec of every layout from [`OLDEST_RELEASED_VERSION`] on. A decoded plan
//! keeps its layout in [`Plan::version`], and [`Plan::encode`] writes it back byte for byte. `tests/layout_23.txt` holds
//! the frozen bytes of every variant.

use crate::plan::{MAGIC, Plan, PlanError};

/// The version of the encoding of plans and records (the layout) in the first release.
pub const OLDEST_RELEASED_VERSION: u32 = 23;

/// The first version of the binary encoding in which a run's plan includes the settings of [`PlanSettingsV25`](crate::extension::PlanSettingsV25).
pub const FIRST_VERSION_WITH_V25_SETTINGS: u32 = 25;

/// The first version of the plan encoding for which runs pad the program's environment variables. The padding moves the stack, so a replay
/// must match it.
pub const FIRST_WITH_PADDING: u32 = 25;

/// Decodes a stored plan (the settings of a run) in the encoding of any release. The runtime uses [`Plan::decode`], which accepts only the
/// current encoding.
pub fn decode_plan(bytes: &[u8]) -> Result<Plan, PlanError> {
    match Plan::decode(bytes) {
        Err(PlanError::Version(layout)) if (OLDEST_RELEASED_VERSION..crate::VERSION).contains(&layout) => {
            Plan::decode_body(&bytes[MAGIC.len()..])
        }
        current => current,
    }
}
