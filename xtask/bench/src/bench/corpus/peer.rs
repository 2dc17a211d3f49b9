//! The peers: the tools that deadheat is compared with. Each searches for bugs by repeating a test.

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::build::{BuildInstrumentation, CorpusTestCommand, ProjectBuildDirectory};
use super::project::ProjectLanguage;

/// ThreadSanitizer's options. They turn off reports that the corpus is not about, and spare each run the symbolisation and the sleep at
/// exit.
const TSAN_OPTIONS: &str = "halt_on_error=1 symbolize=0 atexit_sleep_ms=0 report_thread_leaks=0 report_signal_unsafe=0";

/// The number of independent attempts (trials) that the strongest comparison tool makes to find each bug.
pub const TRIALS_OF_STRONGEST_PEER: usize = 3;

/// A tool that deadheat is compared with: one way to run a test repeatedly without deadheat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PeerTool {
    Native,
    Tsan22,
    /// ThreadSanitizer 23 with its adaptive delay enabled.
    Tsan23,
    /// Native runs with random sleeps, mainly at the injected fault. This uses knowledge of the mutant, so it only helps to decide which
    /// mutants are bugs, and does not appear in the results.
    Sleeps,
}

impl PeerTool {
    /// The comparison tools whose results are reported for a language, the strongest last.
    pub fn scored_for_language(language: ProjectLanguage) -> &'static [PeerTool] {
        match language {
            ProjectLanguage::C | ProjectLanguage::Cxx => &[PeerTool::Native, PeerTool::Tsan22, PeerTool::Tsan23],
            ProjectLanguage::Rust => &[PeerTool::Native],
        }
    }

    /// The best comparison tool for a language, with which deadheat is compared at equal CPU time.
    pub fn strongest_for_language(language: ProjectLanguage) -> PeerTool {
        match language {
            ProjectLanguage::C | ProjectLanguage::Cxx => PeerTool::Tsan23,
            ProjectLanguage::Rust => PeerTool::Native,
        }
    }

    /// The number of attempts (trials) that this comparison tool makes to find each bug. The weaker tools make only one: they decide no
    /// comparison, and miss many bugs, which makes their trials costly.
    pub fn trials_per_bug(self, language: ProjectLanguage) -> usize {
        if self == PeerTool::strongest_for_language(language) {
            TRIALS_OF_STRONGEST_PEER
        } else {
            1
        }
    }

    /// The heading of this tool's column in the tables.
    pub fn column_heading(self) -> &'static str {
        match self {
            PeerTool::Native => "native repeats",
            PeerTool::Tsan22 => "TSan 22",
            PeerTool::Tsan23 => "TSan 23",
            PeerTool::Sleeps => "random sleeps",
        }
    }

    /// The command and environment with which this tool runs a test, with one mutant or none.
    pub fn test_command(
        self,
        workspace: &ProjectBuildDirectory<'_>,
        test: &str,
        mutant: Option<&str>,
    ) -> Result<CorpusTestCommand> {
        let of = |build| workspace.test_command(build, test, mutant);
        Ok(match self {
            PeerTool::Native => of(BuildInstrumentation::Native)?,
            PeerTool::Tsan22 => of(BuildInstrumentation::Tsan22)?.with_env_var("TSAN_OPTIONS", TSAN_OPTIONS),
            PeerTool::Tsan23 => of(BuildInstrumentation::Tsan23)?
                .with_env_var("TSAN_OPTIONS", format!("{TSAN_OPTIONS} enable_adaptive_delay=1")),
            PeerTool::Sleeps => of(BuildInstrumentation::Native)?.with_env_var("MUTANT_SLEEPS", "1"),
        })
    }
}
