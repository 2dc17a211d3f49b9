//! Options that control what a report shows, in any output format.

use crate::coverage::Coverage;
use crate::document::Report;
use crate::finding::Finding;

/// Options that control what a report shows, in any output format.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// List suspected findings too.
    pub suspected: bool,
    /// Print full stacks, whole traces, statistics, and the counters of internal limits.
    pub verbose: bool,
    /// The options that `replay` needs to find the store, with a trailing space.
    pub store: String,
    /// Whether findings are not saved in the store, so that they can be replayed only by their replay token, not by id.
    pub unstored: bool,
    /// The commands that replay the findings whose runs are not stored, by their ids.
    pub replay_commands: std::collections::BTreeMap<String, String>,
    /// The code coverage of the search for inputs, which the HTML report shows.
    pub coverage: Option<Coverage>,
    /// The error that kept the command from doing its job, if any.
    pub trouble: Option<crate::stop::Trouble>,
    /// Each test's line was printed when the test finished, so only those that need attention are repeated.
    pub tests_printed: bool,
    /// The kind of finding that gives exit status 1. In JUnit, a suspected finding that reaches this threshold is a failure too.
    pub fail_on: Option<crate::exit::Threshold>,
    /// `--require-complete` was given, so a search that has stopped early is no pass.
    pub require_complete: bool,
    /// `--require-exhaustive` was given, so only a search of every schedule is a pass.
    pub require_exhaustive: bool,
    /// What the user must do to build with deadheat's compiler pass, if some code has ThreadSanitizer's instrumentation instead.
    pub pass_remedy: Option<String>,
    /// The source checkout and the time of writing, which the HTML report states.
    pub provenance: Option<Provenance>,
}

impl Options {
    /// Whether commands such as `replay` and `verify` accept the id of this finding.
    pub fn is_finding_stored(&self, id: &str) -> bool {
        !self.unstored && !self.replay_commands.contains_key(id)
    }
}

/// The checkout whose sources an HTML report shows, and the time at which the report was written.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// The name of the checkout's directory.
    pub project: String,
    /// The commit that is checked out, if that is known.
    pub commit: Option<String>,
    /// Whether the checkout has uncommitted changes.
    pub is_modified: bool,
    /// The time at which the report was written, in RFC 3339.
    pub written: String,
}

/// The findings to list: those that are listed by default, and the suspected ones too if the options ask for them.
pub fn shown<'a>(report: &'a Report, options: &Options) -> Vec<&'a Finding> {
    let all = report.findings.iter();
    all.filter(|f| f.is_listed_by_default() || options.suspected).collect()
}
