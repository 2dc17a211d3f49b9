//! The tools that search by repeating a test.

use anyhow::Result;
use serde::{Deserialize, Serialize};

use super::build::{Build, Launch, Workspace};
use super::project::Language;

/// Reports that are no race, and are not what the corpus asks about, stay off. No run pays for symbols or for the sleep at its exit.
const TSAN_OPTIONS: &str = "halt_on_error=1 symbolize=0 atexit_sleep_ms=0 report_thread_leaks=0 report_signal_unsafe=0";

/// The trials of the strongest peer for each bug.
pub const TRIALS: usize = 3;

/// One way to run a test without deadheat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Peer {
    Native,
    Tsan22,
    /// With adaptive delay.
    Tsan23,
    /// Native runs with random sleeps, above all in the mutant's own window. It knows the mutant, so it only labels.
    Sleeps,
}

impl Peer {
    /// The peers that are scored for a language, the strongest last.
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

    /// The heading of its column.
    pub fn title(self) -> &'static str {
        match self {
            Peer::Native => "native repeats",
            Peer::Tsan22 => "TSan 22",
            Peer::Tsan23 => "TSan 23",
            Peer::Sleeps => "random sleeps",
        }
    }

    /// How the peer runs a test, with one mutant or none.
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
