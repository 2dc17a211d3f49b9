//! What a run says about the findings of its baseline.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What became of one finding of the baseline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Accepted {
    /// Its id in the baseline.
    pub id: String,
    /// Its cause in the baseline; its fingerprint if the baseline has no causes.
    pub cause: String,
    /// The finding in one line, with the places that it had in the baseline.
    pub summary: String,
    /// What this run says about it.
    pub status: Status,
    /// The commands that showed it and have not been hunted completely.
    #[serde(skip)]
    pub unchecked: BTreeSet<String>,
}

/// What a run says about a finding of the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// It was not found, and every program and input that had shown it was hunted completely.
    Fixed,
    /// It was not found, but its program and input were not hunted completely.
    NotChecked,
    /// It is still a candidate but was not proven again, or it is suppressed.
    NotProven,
    /// It was found again.
    Known,
}

/// Combines what two sessions say about the findings of a baseline.
pub(crate) fn merge(all: &mut Vec<Accepted>, later: Vec<Accepted>) {
    for accepted in later {
        let Some(known) = all.iter_mut().find(|known| known.cause == accepted.cause) else {
            all.push(accepted);
            continue;
        };
        known.unchecked.retain(|command| accepted.unchecked.contains(command));
        known.status = match known.status.max(accepted.status) {
            Status::NotChecked if known.unchecked.is_empty() => Status::Fixed,
            status => status,
        };
    }
}
