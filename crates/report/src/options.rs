//! What a reader wants to see, in any format.

use crate::coverage::Coverage;
use crate::document::Report;
use crate::finding::Finding;

/// What a reader wants to see.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// List suspected findings too.
    pub suspected: bool,
    /// Print full stacks, whole traces, statistics, and the counters of internal limits.
    pub verbose: bool,
    /// The options that `replay` needs to find the store, with a trailing space.
    pub store: String,
    /// Nothing is stored: only tokens can be replayed.
    pub unstored: bool,
    /// The commands that replay the findings whose runs are not stored, by their ids.
    pub replay_commands: std::collections::BTreeMap<String, String>,
    /// What an exploration covered; for the page.
    pub coverage: Option<Coverage>,
    /// What kept the command from doing its job.
    pub trouble: Option<crate::stop::Trouble>,
    /// Each test's line was printed when the test finished, so only those that need attention are repeated.
    pub tests_printed: bool,
    /// What gives exit status 1. In JUnit, a suspected finding that does is a failure too.
    pub fail_on: Option<crate::exit::Threshold>,
    /// `--require-complete` was given, so a search that has stopped early is no pass.
    pub require_complete: bool,
    /// `--require-exhaustive` was given, so only a search of every schedule is a pass.
    pub require_exhaustive: bool,
    /// What the user must do to get the pass, if some code has ThreadSanitizer's instrumentation.
    pub pass_remedy: Option<String>,
    /// Where and when a page is written.
    pub provenance: Option<Provenance>,
}

impl Options {
    /// Whether commands such as `replay` and `verify` accept the id of this finding.
    pub fn is_stored(&self, id: &str) -> bool {
        !self.unstored && !self.replay_commands.contains_key(id)
    }
}

/// The checkout whose sources a page shows.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// The name of its directory.
    pub project: String,
    /// Its commit, if that is known.
    pub commit: Option<String>,
    /// Whether it has uncommitted changes.
    pub is_modified: bool,
    /// The time of writing, in RFC 3339.
    pub written: String,
}

/// The findings that the options ask for.
pub fn shown<'a>(report: &'a Report, options: &Options) -> Vec<&'a Finding> {
    let all = report.findings.iter();
    all.filter(|f| f.is_listed_by_default() || options.suspected).collect()
}
