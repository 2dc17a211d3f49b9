//! `cargo deadheat new-test`: writes a concurrency test from the public methods of a type.

use clap::Parser;
use deadheat_campaign::report::exit;
use deadheat_campaign::report::reading::printable_lines;
use deadheat_scaffold::{NewTestError, NewTestOptions};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

/// Write a generated test from the public methods of a type, and add the dev-dependency deadheat-api
#[derive(Debug, Parser)]
#[command(name = "cargo deadheat new-test", max_term_width = 100)]
struct NewTest {
    /// A public type of the package or of a direct dependency: Queue, or crate_name::module::Queue
    #[arg(value_name = "TYPE")]
    type_name: String,
    /// The workspace member that gets the test
    #[arg(short, long, value_name = "PACKAGE")]
    package: Option<String>,
    /// Path to Cargo.toml
    #[arg(long, value_name = "PATH")]
    manifest_path: Option<PathBuf>,
    /// Do not download the package's own dependencies
    #[arg(long)]
    offline: bool,
}

pub(super) fn run(arguments: &[OsString]) -> ExitCode {
    let parsed = NewTest::parse_from([OsString::from("cargo deadheat new-test")].iter().chain(arguments));
    let options = NewTestOptions {
        type_name: parsed.type_name,
        package: parsed.package,
        manifest_path: parsed.manifest_path,
        offline: parsed.offline,
    };
    anstream::eprintln!("deadheat: checking the package, and trying each method");
    match deadheat_scaffold::generate_test_file(&options) {
        Ok(test) => {
            anstream::println!("{}", printable_lines(&test.to_string()));
            ExitCode::SUCCESS
        }
        Err(error) => {
            anstream::eprintln!("deadheat: {}", printable_lines(&error.to_string()));
            let is_usage = matches!(
                error,
                NewTestError::InvalidName(_)
                    | NewTestError::VirtualManifest(_)
                    | NewTestError::UnknownPackage { .. }
                    | NewTestError::UnknownType { .. }
                    | NewTestError::AmbiguousType { .. }
            );
            ExitCode::from(if is_usage { exit::USAGE } else { exit::FAILED })
        }
    }
}
