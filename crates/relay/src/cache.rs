//! Results of an earlier scan, reused for unchanged functions.

pub(crate) mod kept_summary;
pub(crate) mod memo;
