//! Runs `new-test` without the rest of the tool: `new_test TYPE [PACKAGE]`.

use deadheat_scaffold::{Options, new_test};
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let options = Options {
        type_name: arguments.next().unwrap_or_default(),
        package: arguments.next(),
        ..Options::default()
    };
    match new_test(&options) {
        Ok(test) => println!("{test}"),
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
