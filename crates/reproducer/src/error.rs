//! The errors of writing or running a reproducer.

use std::path::PathBuf;
use syn::spanned::Spanned;

/// Why a reproducer cannot be written or run.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The source is not valid Rust.
    #[error("line {line} of the test cannot be parsed: {message}")]
    Syntax {
        /// The line in the source.
        line: usize,
        /// What the parser expected.
        message: String,
    },
    /// The source line with this number contains no generated test.
    #[error(
        "line {0} has no call of `Test::new` or `Test::pair` outside a macro. If the file has changed, run the test again"
    )]
    NoTest(u32),
    /// The test has a form that cannot be turned into plain code.
    #[error("line {line} of the test cannot be turned into plain code: {reason}")]
    Unsupported {
        /// The line in the source.
        line: usize,
        /// A description of the unsupported code, and of what to write instead.
        reason: String,
    },
    /// The finding's scenario (its recorded calls) does not match the operations of this test.
    #[error("the scenario does not fit the test: {0}. If the file has changed, run the test again")]
    Mismatch(String),
    /// A standalone test could not distinguish the finding from correct behaviour.
    #[error("a plain test cannot tell this finding from correct behaviour: {0}")]
    Indistinct(String),
    /// Cargo could not describe the package.
    #[error("cargo cannot read the package:\n{0}")]
    Package(String),
    /// The reproducer could not be built. This holds the messages of cargo and the compiler.
    #[error("the reproducer does not compile:\n{0}")]
    Compile(String),
    /// The test program ran no reproducer.
    #[error("the test program ended without running a reproducer:\n{0}")]
    NotRun(String),
    /// A file or a program could not be used.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file or program.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
}

impl Error {
    pub(crate) fn unsupported_code(place: &impl Spanned, reason: impl Into<String>) -> Error {
        Error::Unsupported {
            line: place.span().start().line,
            reason: reason.into(),
        }
    }

    pub(crate) fn io_at_path(path: impl Into<PathBuf>) -> impl FnOnce(std::io::Error) -> Error {
        |source| Error::Io {
            path: path.into(),
            source,
        }
    }
}

impl From<syn::Error> for Error {
    fn from(error: syn::Error) -> Error {
        Error::Syntax {
            line: error.span().start().line,
            message: error.to_string(),
        }
    }
}
