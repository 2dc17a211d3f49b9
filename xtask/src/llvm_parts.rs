//! Builds the parts that run inside LLVM, once for each version of it: the pass, the code generator and the lowering worker.
//!
//! Their Rust code is the same for all versions, and their C++ code is compiled against each version's headers. No part names
//! an LLVM library. It uses the one that is loaded: by clang, by rustc, or by `host.c`.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::layout::{self, part};
use crate::{Outcome, build, llvm_headers, process};

/// The versions of LLVM for which there is a pass.
pub const VERSIONS: [u32; 5] = [19, 20, 21, 22, 23];
/// The versions that every build has: those of the clang that we build with, and of the current rustc.
const ALWAYS_BUILT: [u32; 2] = [22, 23];

/// A shared object that runs inside LLVM, and is built once for each version of LLVM.
struct Part {
    file: &'static str,
    /// The part's C++ files, below `crates`.
    sources: &'static [&'static str],
    /// The crate with the part's Rust code, if it has any.
    library: Option<&'static str>,
    /// The name of the function that the part exports for the program that loads it.
    entry: &'static str,
}

const PARTS: [Part; 3] = [
    Part {
        file: "libdeadheat_pass.so",
        sources: &["pass/cpp/all.cc", "pass/cpp/c_api.cc"],
        library: Some("pass"),
        entry: "llvmGetPassPluginInfo",
    },
    Part {
        file: "code_generator.so",
        sources: &["pass/cpp/code_generator.cc"],
        library: None,
        entry: "main",
    },
    Part {
        file: "lowering.so",
        sources: &["lowering/cpp/main.cc", "pass/cpp/c_api.cc"],
        library: Some("lowering"),
        entry: "main",
    },
];

/// The functions of LLVM's C API that `c_api.cc` adapts.
const WRAPPED: [&str; 4] = [
    "LLVMGetInstructionOpcode",
    "LLVMGetTypeKind",
    "LLVMGetAtomicRMWBinOp",
    "LLVMGetModuleInlineAsm",
];

/// The versions that a build from source has: the usual ones, and those whose headers are on this machine.
pub fn available_versions() -> Vec<u32> {
    let is_wanted = |major: &u32| ALWAYS_BUILT.contains(major) || llvm_headers::present(*major).is_some();
    VERSIONS.into_iter().filter(is_wanted).collect()
}

fn work(major: u32) -> PathBuf {
    layout::target().join(format!("llvm-{major}"))
}

fn object(major: u32, source: &str) -> PathBuf {
    work(major).join(source.replace('/', "-")).with_extension("o")
}

/// Compiles the C++ sources for these versions, unless their objects are up to date.
pub fn compile(versions: &[u32]) -> Outcome {
    let time = |file: &Path| file.metadata().and_then(|file| file.modified()).ok();
    for &major in versions {
        fs::create_dir_all(work(major))?;
        for source in PARTS.iter().flat_map(|part| part.sources) {
            let (object, source) = (object(major, source), layout::root().join("crates").join(source));
            let newest = fs::read_dir(source.with_file_name(""))?
                .flatten()
                .map(|file| time(&file.path()))
                .max();
            if time(&object) <= newest.flatten() {
                let mut clang = Command::new("clang++-22");
                clang.args([
                    "-std=c++17",
                    "-O1",
                    "-w",
                    "-fPIC",
                    "-fno-rtti",
                    "-fno-exceptions",
                    "-fvisibility=hidden",
                ]);
                clang.arg("-ffunction-sections");
                for directory in llvm_headers::directories(major)? {
                    clang.arg("-isystem").arg(directory);
                }
                process::run(clang.arg("-c").arg(source).arg("-o").arg(object))?;
            }
        }
    }
    Ok(())
}

/// Links the LLVM-dependent parts with the static libraries in `release`, and installs them with their host program. Parts for other LLVM
/// versions are removed, since they would not match the runtime.
pub fn install(versions: &[u32], release: &Path, dist: &Path) -> Outcome {
    for major in VERSIONS {
        let folder = dist.join(part::LLVM).join(major.to_string());
        if versions.contains(&major) {
            fs::create_dir_all(&folder)?;
            for part in &PARTS {
                update(&link(part, major, release)?, &folder.join(part.file))?;
            }
        } else if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
    }
    let host = release.join("llvm-host");
    let mut clang = Command::new("clang-22");
    clang
        .args(["-O1", "-Wall", "-Wextra", "-Werror"])
        .arg(layout::root().join("crates/pass/cpp/host.c"));
    process::run(clang.arg("-o").arg(&host))?;
    update(&host, &dist.join(part::LLVM_HOST))
}

fn link(part: &Part, major: u32, release: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let linked = work(major).join(part.file);
    let exports = linked.with_extension("exports");
    fs::write(&exports, format!("{{ global: {}; local: *; }};", part.entry))?;
    let mut clang = Command::new("clang++-22");
    clang.args([
        "-shared",
        "-fuse-ld=lld",
        "-Wl,--gc-sections,--strip-debug,--as-needed",
        "-u",
        part.entry,
    ]);
    clang.args(["-Xlinker", "--version-script", "-Xlinker"]).arg(exports);
    clang.args(part.sources.iter().map(|source| object(major, source)));
    if let Some(name) = part.library {
        clang.args(WRAPPED.map(|function| format!("-Wl,--wrap={function}")));
        clang.arg(release.join(format!("libdeadheat_{name}.a")));
    }
    process::run(clang.arg("-o").arg(&linked))?;
    Ok(linked)
}

/// Copies a file only if its contents differ, because caches depend on its modification time.
fn update(from: &Path, to: &Path) -> Outcome {
    match fs::read(to).ok() == Some(fs::read(from)?) {
        true => Ok(()),
        false => build::place(from, to),
    }
}
