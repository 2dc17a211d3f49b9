//! Runs `xtask/borrows.py` on the runtime's MIR.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::layout;

/// The script, relative to the root.
pub const SCRIPT: &str = "xtask/borrows.py";

/// Whether no borrow of the runtime's state can conflict with another, or outlive a thread switch. Problems are printed.
pub fn passes(root: &Path) -> std::io::Result<bool> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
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
    cargo.env("RUSTC_BOOTSTRAP", "deadheat_rt").current_dir(root);
    let mut compiler = cargo.stdout(Stdio::piped()).spawn()?;
    let mir = compiler.stdout.take().map_or_else(Stdio::null, Stdio::from);
    let checked = Command::new("python3")
        .arg(SCRIPT)
        .current_dir(root)
        .stdin(mir)
        .status()?;
    Ok(compiler.wait()?.success() && checked.success())
}
