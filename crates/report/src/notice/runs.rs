//! Notices about single runs that showed something, and did not become findings.

use crate::words::failure;
use deadheat_model::Harm;
use std::fmt;

/// Such a run.
#[derive(Clone, Debug, PartialEq)]
pub struct OddRun {
    /// What it showed.
    pub oddity: Oddity,
    /// Its replay token.
    pub token: String,
    /// The program's command line.
    pub command: String,
}

/// What a run showed.
#[derive(Clone, Debug, PartialEq)]
pub enum Oddity {
    /// A failure that did not repeat, or could not be attributed to the schedule.
    UnprovenFailure(Harm),
    /// A failure beside those of the findings.
    FurtherFailure(Harm),
    /// It passed, and differs from the baseline run in this way.
    Output(String),
}

impl fmt::Display for OddRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: deadheat replay {} -- {}", self.oddity, self.token, self.command)
    }
}

impl fmt::Display for Oddity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Oddity::UnprovenFailure(harm) => write!(
                f,
                "a run failed ({}), but it was not proven that its schedule is the cause",
                failure(harm)
            ),
            Oddity::FurtherFailure(harm) => write!(
                f,
                "a run failed in another way ({}), which a finding may cause too",
                failure(harm)
            ),
            Oddity::Output(difference) => write!(
                f,
                "a script judges this program's output or exit status, which was not checked. In one run, {difference}"
            ),
        }
    }
}
