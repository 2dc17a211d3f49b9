//! Runs `new-test` without the rest of the tool: `new_test TYPE [PACKAGE]`.

use deadheat_scaffold::{NewTestOptions, generate_test_file};
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let options = NewTestOptions {
        type_name: arguments.next().unwrap_or_default(),
        package: arguments.next(),
        ..NewTestOptions::default()
    };
    match generate_test_file(&options) {
        Ok(test) => println!("{test}"),
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
