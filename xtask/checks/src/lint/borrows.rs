//! Runs `xtask/borrows.py` on the runtime's MIR.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::process::{Command, Stdio};
use std::{fs, io};

use crate::queue::Status;
use crate::{layout, process};

/// The script, relative to the root.
pub const SCRIPT: &str = "xtask/borrows.py";

/// Checks that no borrow of the runtime's state can conflict with another, or outlive a thread switch.
/// Sources that passed the last time are not checked again.
pub fn check() -> Status {
    let record = layout::target().join("mir/passed");
    let hash = match hash_of_sources() {
        Ok(hash) => hash.to_string(),
        Err(error) => return Status::Failed(format!("the runtime's sources: {error}\n")),
    };
    if fs::read_to_string(&record).is_ok_and(|passed| passed == hash) {
        return Status::Passed;
    }
    let status = check_mir();
    if status == Status::Passed {
        // Without the record, the check only runs again.
        let _ = fs::write(record, hash);
    }
    status
}

fn hash_of_sources() -> io::Result<u64> {
    let (root, mut hasher) = (layout::root(), DefaultHasher::new());
    let mut files = BTreeSet::from([SCRIPT.to_owned()]);
    super::collect_rust_files(&root, &root.join("crates/runtime/src"), &mut files)?;
    for file in files {
        (fs::read(root.join(&file))?, file).hash(&mut hasher);
    }
    Ok(hasher.finish())
}

fn check_mir() -> Status {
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
    let checked = Status::of_command(Command::new("python3").arg(layout::root().join(SCRIPT)).stdin(mir));
    match compiler.wait() {
        Ok(status) if status.success() => checked,
        _ => Status::Failed("the runtime's MIR could not be made\n".into()),
    }
}
