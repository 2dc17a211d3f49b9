//! Notices about a ThreadSanitizer configuration.

use super::Notice;
use crate::words::count;
use std::collections::BTreeSet;
use std::fmt;

/// A notice names at most this many source files.
const MAX_LISTED_SOURCE_FILES: usize = 5;

/// A notice about a ThreadSanitizer configuration.
#[derive(Clone, Debug, PartialEq)]
pub enum SanitizerNotice {
    /// The program exempts functions from race detection.
    Exempt {
        /// The number of exempt functions. An inline function counts once for each source file.
        functions: u64,
        /// The source files in which the exempt functions were compiled.
        sources: BTreeSet<String>,
    },
}

impl fmt::Display for SanitizerNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SanitizerNotice::Exempt { functions, sources } = self;
        let mut named: Vec<String> = sources.iter().take(MAX_LISTED_SOURCE_FILES).cloned().collect();
        let more = (sources.len() - named.len()) as u64;
        named.extend((more > 0).then(|| count(more, "further file")));
        write!(
            f,
            "no_sanitize or an ignorelist exempts {} from race detection, in {}",
            count(*functions, "function"),
            named.join(", ")
        )
    }
}

impl From<SanitizerNotice> for Notice {
    fn from(notice: SanitizerNotice) -> Notice {
        Notice::Sanitizer(notice)
    }
}
