//! Provides `cargo deadheat` by executing `deadheat`. Other installations use a link for this, which `cargo install` cannot create.

use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    let tool = std::env::current_exe().unwrap_or_default().with_file_name("deadheat");
    let mut command = Command::new(&tool);
    let error = command.arg0("cargo-deadheat").args(std::env::args_os().skip(1)).exec();
    eprintln!("deadheat: error: cannot run {}: {error}", tool.display());
    ExitCode::from(3)
}
