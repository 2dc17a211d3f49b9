//! Installs what the tool needs to link the pass and the lowering worker for another version of LLVM: their Rust code
//! as one object each, their C++ sources, and objects of those for the usual versions.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::layout::{self, part};
use crate::{Outcome, build, llvm_headers, process};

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

/// The versions of LLVM whose users need no headers, and the sources that are compiled for each. Version 23 is that of the
/// current rustc. The pass and the worker for version 22 are installed whole.
const COMPILED: [(u32, &[&str]); 2] = [
    (22, &["pass/cpp/code_generator.cc"]),
    (
        23,
        &[
            "pass/cpp/all.cc",
            "pass/cpp/c_api.cc",
            "pass/cpp/code_generator.cc",
            "lowering/cpp/main.cc",
        ],
    ),
];

/// Compiles the C++ sources into a folder for each version of LLVM, unless their objects are up to date.
pub fn compile(dist: &Path) -> Outcome {
    let time = |file: &Path| file.metadata().and_then(|file| file.modified()).ok();
    for (major, sources) in COMPILED {
        let (cache, folder) = (
            layout::target().join(format!("llvm-{major}")),
            dist.join(part::LLVM_SOURCES).join(major.to_string()),
        );
        fs::create_dir_all(&cache)?;
        fs::create_dir_all(&folder)?;
        for source in sources.iter().map(|source| layout::root().join("crates").join(source)) {
            let name = source.with_extension("o").file_name().unwrap_or_default().to_owned();
            let newest = fs::read_dir(source.with_file_name(""))?
                .flatten()
                .map(|file| time(&file.path()))
                .max();
            if time(&cache.join(&name)) <= newest.flatten() {
                let mut clang = Command::new("clang++-22");
                clang.args([
                    "-std=c++17",
                    "-O1",
                    "-w",
                    "-fPIC",
                    "-fno-rtti",
                    "-fno-exceptions",
                    "-fvisibility=hidden",
                    "-c",
                ]);
                for directory in llvm_headers::directories(major)? {
                    clang.arg("-isystem").arg(directory);
                }
                process::run(clang.arg(&source).arg("-o").arg(cache.join(&name)))?;
            }
            update(&cache.join(&name), &folder.join(&name))?;
        }
    }
    Ok(())
}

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
