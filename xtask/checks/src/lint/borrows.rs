//! Runs `xtask/borrows.py` on the runtime's MIR.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};
use std::{fs, io};

use super::passed::PassedCheckCache;
use crate::queue::Status;
use crate::{layout, process};

/// The path of the script that checks the runtime's borrows, relative to the repository's root.
pub const BORROW_CHECK_SCRIPT: &str = "xtask/borrows.py";

/// Checks that no borrow of the runtime's state can conflict with another, or outlive a thread switch.
/// Sources that passed the last time are not checked again.
pub fn check_runtime_borrows() -> Result<(), String> {
    let sources = read_runtime_sources().map_err(|error| format!("the runtime's sources: {error}\n"))?;
    PassedCheckCache::open_for_check("borrows", &mut Command::new("rustc"), BORROW_CHECK_SCRIPT)?.check_unless_cached(
        sources,
        || match run_borrow_script_on_mir() {
            Status::Failed(output) => Err(output),
            _ => Ok(()),
        },
    )
}

fn read_runtime_sources() -> io::Result<Vec<(Vec<u8>, String)>> {
    let (root, mut files) = (layout::root(), BTreeSet::new());
    super::collect_rust_files(&root, &root.join("crates/runtime/src"), &mut files)?;
    files
        .into_iter()
        .map(|file| Ok((fs::read(root.join(&file))?, file)))
        .collect()
}

fn run_borrow_script_on_mir() -> Status {
    let mut cargo = process::cargo();
    cargo.args([
        "rustc",
        "--quiet",
        "--profile=check",
        "--package=deadheat-runtime",
        "--target-dir",
    ]);
    cargo.arg(layout::target().join("mir")).arg("--");
    // Unoptimised MIR says where each variable ends. This run leaves no output file, so cargo repeats it every time.
    cargo.args([
        "-Cpanic=abort",
        "-Zmir-opt-level=0",
        "-Ztrim-diagnostic-paths=no",
        "-Zunpretty=mir",
    ]);
    cargo.env("RUSTC_BOOTSTRAP", "deadheat_rt");
    let mut compiler = match cargo.stdout(Stdio::piped()).spawn() {
        Ok(compiler) => compiler,
        Err(error) => return Status::Failed(format!("cargo: {error}\n")),
    };
    let mir = compiler.stdout.take().map_or_else(Stdio::null, Stdio::from);
    let checked = Status::from_running_command(
        Command::new("python3")
            .arg(layout::root().join(BORROW_CHECK_SCRIPT))
            .stdin(mir),
    );
    match compiler.wait() {
        Ok(status) if status.success() => checked,
        _ => Status::Failed("the runtime's MIR could not be made\n".into()),
    }
}
