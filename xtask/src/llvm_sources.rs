//! Installs what the tool needs to link the pass and the lowering worker for another version of LLVM: their Rust code
//! as one object each, and their C++ sources.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::layout::{self, part};
use crate::{Outcome, build, process};

/// Each crate, and the functions that LLVM or the C++ side calls in it.
const CRATES: [(&str, &[&str]); 2] = [
    (
        "pass",
        &[
            "llvmGetPassPluginInfo",
            "dh_keep_bitcode",
            "dh_write_bitcode",
            "dh_instrument",
            "dh_concolic",
        ],
    ),
    ("lowering", &["dh_lowering_main"]),
];

/// Fills the installation's folder from the static libraries in `release`.
pub fn install(release: &Path, dist: &Path) -> Outcome {
    let folder = dist.join(part::LLVM_SOURCES);
    fs::create_dir_all(&folder)?;
    for (name, entries) in CRATES {
        let mut changed = false;
        for source in fs::read_dir(layout::root().join("crates").join(name).join("cpp"))? {
            let source = source?;
            changed |= update(&source.path(), &folder.join(source.file_name()))?;
        }
        let object = release.join(format!("{name}.o"));
        let mut link = Command::new("ld.lld-22");
        link.args(["-r", "--gc-sections", "--strip-debug"]);
        link.args(entries.iter().flat_map(|entry| ["-u", entry]));
        link.arg(release.join(format!("libdeadheat_{name}.a")));
        process::run(link.arg("-o").arg(&object))?;
        let mut trim = Command::new("llvm-objcopy-22");
        trim.args(["--remove-section=.llvmbc", "--remove-section=.llvmcmd"]);
        trim.args(entries.iter().map(|entry| format!("--keep-global-symbol={entry}")));
        process::run(trim.arg(&object))?;
        // The tool links again when the object's time changes.
        let installed = folder.join(format!("{name}.o"));
        if !update(&object, &installed)? && changed {
            build::place(&object, &installed)?;
        }
    }
    Ok(())
}

/// Copies a file if its contents differ, and says whether they did.
fn update(from: &Path, to: &Path) -> Result<bool, Box<dyn std::error::Error>> {
    let differs = fs::read(to).ok() != Some(fs::read(from)?);
    if differs {
        build::place(from, to)?;
    }
    Ok(differs)
}
