//! The error messages and exit statuses of a command that cannot do its work.

use deadheat_campaign::HuntError;
use deadheat_campaign::report::exit;
use deadheat_campaign::report::reading::printable_lines;
use std::process::ExitCode;

/// Prints an error, and returns the exit status for a command that could not finish.
pub(super) fn failed(error: &dyn std::fmt::Display) -> ExitCode {
    let error = printable_lines(&error.to_string());
    anstream::eprintln!("deadheat: error: {error}");
    ExitCode::from(exit::FAILED)
}

/// Prints a usage error, and returns the exit status for wrong usage.
pub(super) fn misused(error: &dyn std::fmt::Display) -> ExitCode {
    let error = printable_lines(&error.to_string());
    anstream::eprintln!("deadheat: error: {error}\n\nFor more information, try '--help'.");
    ExitCode::from(exit::USAGE)
}

/// An error that keeps a command from doing its work: wrong usage, or a failure. Each has its own exit status.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    /// The command was used wrongly.
    #[error("{0}")]
    Usage(String),
    /// The command could not do its work.
    #[error("{0}")]
    Failed(String),
}

impl Refusal {
    /// Prints the error, and returns the exit status for it.
    pub fn exit(&self) -> ExitCode {
        match self {
            Refusal::Usage(text) => misused(text),
            Refusal::Failed(text) => failed(text),
        }
    }
}

impl From<HuntError> for Refusal {
    fn from(error: HuntError) -> Refusal {
        match error {
            HuntError::TsanOptions(_) => Refusal::Usage(error.to_string()),
            _ => Refusal::Failed(error.to_string()),
        }
    }
}
