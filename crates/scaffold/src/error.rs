//! The errors that keep `cargo deadheat new-test` from writing a test.

use std::io;
use std::path::PathBuf;

/// Why no test was written. Each message says what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NewTestError {
    /// The type name that the user gave is not a valid Rust path.
    #[error("`{0}` is not the name of a type. Write `Queue` or `crate_name::module::Queue`, without generic arguments")]
    InvalidName(String),
    /// The manifest is a workspace without a package. The field lists the members of the workspace.
    #[error("the manifest is a workspace without a package. Choose the package for the test with -p: {}", .0.join(", "))]
    VirtualManifest(Vec<String>),
    /// The workspace has no member of this name.
    #[error("the workspace has no package `{name}`. Choose one with -p: {}", .members.join(", "))]
    UnknownPackage {
        /// The package name that the user gave.
        name: String,
        /// The members of the workspace.
        members: Vec<String>,
    },
    /// No library exports the type.
    #[error(
        "no public struct or enum `{name}` was found in the library of `{package}` or in its direct dependencies. \
         A test can only use what a library exports with the default features. For a re-exported type, begin the path with the crate's name"
    )]
    UnknownType {
        /// The type name that the user gave.
        name: String,
        /// The package that was searched.
        package: String,
    },
    /// Several types match the name that the user gave.
    #[error("`{name}` is ambiguous. Write one of: {}", .paths.join(", "))]
    AmbiguousType {
        /// The type name that the user gave.
        name: String,
        /// A public path of each matching type.
        paths: Vec<String>,
    },
    /// No usable public constructor of the type was found.
    #[error(
        "no constructor of `{0}` was found. It needs `Default`, or a safe public function with simple arguments that returns it, \
         alone or in a pair. If a method of another type returns it, name that type"
    )]
    NoConstructor(String),
    /// The compiler rejected every constructor.
    #[error("a test of `{expression}` does not compile: {message}. Write this test by hand with `deadheat_api::Test`")]
    Constructor {
        /// The first constructor that was tried.
        expression: String,
        /// The compiler's message.
        message: String,
    },
    /// No method of the type could be turned into an operation of the test.
    #[error(
        "`{0}` has no safe public method whose arguments can be filled in. Write this test by hand with `deadheat_api::Test`"
    )]
    NoOperations(String),
    /// Cargo or rustdoc failed.
    #[error("`{command}` failed:\n{output}")]
    Command {
        /// The program and its subcommand.
        command: String,
        /// The messages that the failed command printed.
        output: String,
    },
    /// A manifest cannot be edited.
    #[error("cannot edit {}: {reason}", .path.display())]
    Manifest {
        /// The path of the manifest.
        path: PathBuf,
        /// Why the manifest cannot be edited.
        reason: String,
    },
    /// A file cannot be read or written.
    #[error("cannot access {}: {cause}", .path.display())]
    File {
        /// The path of the file that cannot be accessed.
        path: PathBuf,
        /// The system's error.
        cause: io::Error,
    },
}

impl NewTestError {
    pub(crate) fn file_error_mapper(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> NewTestError {
        move |cause| NewTestError::File {
            path: path.into(),
            cause,
        }
    }

    pub(crate) fn command_failed(command: &str, output: impl ToString) -> NewTestError {
        NewTestError::Command {
            command: command.into(),
            output: output.to_string().trim_end().into(),
        }
    }
}
