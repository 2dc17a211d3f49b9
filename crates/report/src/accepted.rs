//! What a run says about each finding of its baseline, an earlier report whose findings are accepted as known.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One finding of the baseline (an earlier report of accepted findings), and whether this run found it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Accepted {
    /// The id that the finding has in the baseline report.
    pub id: String,
    /// The key of the finding's root cause in the baseline report, or its fingerprint if that report has no such keys.
    pub cause: String,
    /// A one-line description of the finding, with the source locations that it had in the baseline report.
    pub summary: String,
    /// Whether this run found the accepted finding again, showed it to be fixed, or could not check it.
    pub status: Status,
    /// The commands that showed the finding in the baseline report and that this run has not tested completely.
    #[serde(skip)]
    pub unchecked: BTreeSet<String>,
}

/// Whether a run found again, or showed to be fixed, a finding of the baseline (an earlier report of accepted findings).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// The finding was not found again, although every program and input that had shown it was tested completely.
    Fixed,
    /// The finding was not found again, but the program and input that had shown it were not tested completely.
    NotChecked,
    /// The finding is still a candidate but was not proven again, or it is suppressed.
    NotProven,
    /// The finding of the baseline report was found again.
    Known,
}

/// Merges into `all` what a later session says about the findings of a baseline (an earlier report of accepted findings).
pub(crate) fn merge_baseline_statuses(all: &mut Vec<Accepted>, later: Vec<Accepted>) {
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
