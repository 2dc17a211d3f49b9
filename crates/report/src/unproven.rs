//! What kept a race from being proven, and which kinds of search had to stay off.

use crate::text::{abbreviated_list, printable};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Why a race that a run left unordered is only suspected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "reason", rename_all = "kebab-case")]
pub enum Unproven {
    /// Code whose synchronisation deadheat cannot see may order the accesses.
    UnseenCode {
        /// The files, assembly statements or calls whose synchronisation deadheat cannot see.
        places: Vec<String>,
    },
    /// The kernel may order the accesses, or they may touch different bytes.
    NotShown,
    /// A run showed the race, but its schedule did not repeat.
    NotRepeated,
    /// A limit stopped the runs that would prove the race.
    NoTime,
}

/// A kind of search that was off for a whole program, or from some point of its runs on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DisabledSearch {
    /// The kind of search that was disabled.
    pub search: SearchKind,
    /// The file, call or property of the program that disabled the search.
    pub place: String,
}

/// A kind of search that uninstrumented code can force deadheat to disable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum SearchKind {
    /// Proving a race by one run in which nothing orders its accesses.
    UnorderedProofs,
    /// Runs in which atomic loads read stale values.
    StaleReads,
    /// Race detection in the Python interpreter and in other wheels. The other two kinds are then off too.
    OutsideExtensions,
}

impl fmt::Display for Unproven {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a run left the accesses unordered, but ")?;
        match self {
            Unproven::UnseenCode { places } => {
                write!(f, "uninstrumented code may order them: {}", abbreviated_list(places))
            }
            Unproven::NotShown => f.write_str("the kernel may order them, or they may touch different bytes"),
            Unproven::NotRepeated => f.write_str("its schedule did not repeat"),
            Unproven::NoTime => f.write_str("a limit stopped the runs that would prove the race"),
        }
    }
}

/// The sentences for the last line of a report that say which searches were disabled and why, each after a space. Empty if none was.
pub(crate) fn describe_disabled_searches(disabled: &[DisabledSearch]) -> String {
    let kinds = [
        (SearchKind::UnorderedProofs, "Some races cannot be proven"),
        (SearchKind::StaleReads, "Weak memory orders were not tried"),
    ];
    let sentence = |(kind, name): (SearchKind, &str)| {
        let places = abbreviated_list(disabled.iter().filter(|d| d.search == kind).map(|d| &d.place));
        (!places.is_empty()).then(|| format!(" {name} because of {}.", printable(&places)))
    };
    if disabled.iter().any(|d| d.search == SearchKind::OutsideExtensions) {
        return " Races inside the Python interpreter and in other wheels are not detected.".into();
    }
    kinds.into_iter().filter_map(sentence).collect()
}
