//! Builds and installs deadheat. The other developer commands, in `checks` and `bench`, use these modules too.
#![forbid(unsafe_code)]

pub mod build;
pub mod dependencies;
pub mod install;
pub mod layout;
mod llvm_headers;
pub mod llvm_parts;
pub mod private_apt;
pub mod process;

use std::process::ExitCode;

/// The result of an xtask command. An error is printed without further formatting.
pub type Outcome = Result<(), Box<dyn std::error::Error>>;

/// Calls `run` with the command's name and its arguments, and prints its error.
pub fn main(run: impl FnOnce(&str, &[String]) -> Outcome) -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (name, rest) = arguments
        .split_first()
        .map_or(("", &[][..]), |(name, rest)| (name, rest));
    match run(name, rest) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask {name}: {error}");
            ExitCode::FAILURE
        }
    }
}
