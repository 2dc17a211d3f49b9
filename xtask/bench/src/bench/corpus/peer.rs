//! The peers: the tools that deadheat is compared with. Each searches for bugs by repeating a test.

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::build::{Build, Launch, Workspace};
use super::project::Language;

/// ThreadSanitizer's options. They turn off reports that the corpus is not about, and spare each run the symbolisation and the sleep at
/// exit.
const TSAN_OPTIONS: &str = "halt_on_error=1 symbolize=0 atexit_sleep_ms=0 report_thread_leaks=0 report_signal_unsafe=0";

/// The number of searches that the strongest comparison tool makes for each bug.
pub const TRIALS: usize = 3;

/// A tool that deadheat is compared with: one way to run a test repeatedly without deadheat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Peer {
    Native,
    Tsan22,
    /// ThreadSanitizer 23 with its adaptive delay enabled.
    Tsan23,
    /// Native runs with random sleeps, mainly at the injected fault. This uses knowledge of the mutant, so it only labels bugs and is not
    /// scored.
    Sleeps,
}

impl Peer {
    /// The comparison tools that are scored for a language, the strongest last.
    pub fn scored(language: Language) -> &'static [Peer] {
        match language {
            Language::C | Language::Cxx => &[Peer::Native, Peer::Tsan22, Peer::Tsan23],
            Language::Rust => &[Peer::Native],
        }
    }

    /// The peer that deadheat is compared with at equal CPU time.
    pub fn strongest(language: Language) -> Peer {
        match language {
            Language::C | Language::Cxx => Peer::Tsan23,
            Language::Rust => Peer::Native,
        }
    }

    /// The number of trials of this peer for each bug. The weaker peers decide no comparison and miss many bugs, which makes their trials costly.
    pub fn trials(self, language: Language) -> usize {
        if self == Peer::strongest(language) { TRIALS } else { 1 }
    }

    /// The heading of this tool's column in the tables.
    pub fn title(self) -> &'static str {
        match self {
            Peer::Native => "native repeats",
            Peer::Tsan22 => "TSan 22",
            Peer::Tsan23 => "TSan 23",
            Peer::Sleeps => "random sleeps",
        }
    }

    /// The command and environment with which this tool runs a test, with one mutant or none.
    pub fn launch(self, workspace: &Workspace<'_>, test: &str, mutant: Option<&str>) -> Result<Launch> {
        let of = |build| workspace.launch(build, test, mutant);
        Ok(match self {
            Peer::Native => of(Build::Native)?,
            Peer::Tsan22 => of(Build::Tsan22)?.with("TSAN_OPTIONS", TSAN_OPTIONS),
            Peer::Tsan23 => of(Build::Tsan23)?.with("TSAN_OPTIONS", format!("{TSAN_OPTIONS} enable_adaptive_delay=1")),
            Peer::Sleeps => of(Build::Native)?.with("MUTANT_SLEEPS", "1"),
        })
    }
}
