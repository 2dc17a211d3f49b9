//! The errors of the compiler drivers.

use std::path::PathBuf;

/// Why a driver could not do its work; the text tells the user what to do.
#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    /// No usable C or C++ compiler was found.
    #[error("{0}")]
    NoClang(String),
    /// No Rust compiler was found, or none that the pass plugin is compatible with.
    #[error("{0}")]
    NoRustc(String),
    /// A part of deadheat itself is missing.
    #[error("{name} is not in {directory}: install deadheat (make install), or name its lib/deadheat by DEADHEAT_LIB", directory = directory.display())]
    PartMissing {
        /// The name of the file that is missing from deadheat's installation.
        name: &'static str,
        /// The directory in which the missing file was looked for.
        directory: PathBuf,
    },
    /// The command line has an option or input that cannot be used with deadheat.
    #[error("{0}")]
    Refused(String),
    /// The compiler could not be started.
    #[error("cannot run {program}: {source}", program = program.display())]
    Start {
        /// The program that was to be run.
        program: PathBuf,
        /// The error from the operating system.
        source: std::io::Error,
    },
}
