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

/// The major versions of LLVM for which deadheat's compiler pass can be built.
pub const VERSIONS: [u32; 5] = [19, 20, 21, 22, 23];
/// The major versions of LLVM for which the plugins are always built: those of the clang that we build with, and of the current rustc.
const ALWAYS_BUILT_LLVM_VERSIONS: [u32; 2] = [22, 23];

/// A shared object that runs inside LLVM, and is built once for each version of LLVM.
struct LlvmSharedObject {
    file: &'static str,
    /// The C++ source files of this shared object, relative to `crates`.
    sources: &'static [&'static str],
    /// The crate with this shared object's Rust code, if it has any.
    library: Option<&'static str>,
    /// The name of the function that this shared object exports for the program that loads it.
    entry_symbol: &'static str,
}

const LLVM_SHARED_OBJECTS: [LlvmSharedObject; 3] = [
    LlvmSharedObject {
        file: "libdeadheat_pass.so",
        sources: &["pass/cpp/all.cc", "pass/cpp/c_api.cc"],
        library: Some("pass"),
        entry_symbol: "llvmGetPassPluginInfo",
    },
    LlvmSharedObject {
        file: "code_generator.so",
        sources: &["pass/cpp/code_generator.cc"],
        library: None,
        entry_symbol: "main",
    },
    LlvmSharedObject {
        file: "lowering.so",
        sources: &["lowering/cpp/main.cc", "pass/cpp/c_api.cc"],
        library: Some("lowering"),
        entry_symbol: "main",
    },
];

/// The functions of LLVM's C API that `c_api.cc` adapts.
const WRAPPED_C_API_FUNCTIONS: [&str; 4] = [
    "LLVMGetInstructionOpcode",
    "LLVMGetTypeKind",
    "LLVMGetAtomicRMWBinOp",
    "LLVMGetModuleInlineAsm",
];

/// The major versions of LLVM that a build from source supports: those that are always built, and those whose headers are on this machine.
pub fn available_versions() -> Vec<u32> {
    let is_wanted = |major: &u32| {
        ALWAYS_BUILT_LLVM_VERSIONS.contains(major) || llvm_headers::find_local_include_dirs(*major).is_some()
    };
    VERSIONS.into_iter().filter(is_wanted).collect()
}

fn build_dir_for_llvm_version(major: u32) -> PathBuf {
    layout::target().join(format!("llvm-{major}"))
}

fn object_file_path(major: u32, source: &str) -> PathBuf {
    build_dir_for_llvm_version(major)
        .join(source.replace('/', "-"))
        .with_extension("o")
}

/// Compiles the C++ sources of the LLVM plugins for each of these LLVM versions, unless their object files are up to date.
pub fn compile(versions: &[u32]) -> Outcome {
    let time = |file: &Path| file.metadata().and_then(|file| file.modified()).ok();
    for &major in versions {
        fs::create_dir_all(build_dir_for_llvm_version(major))?;
        for source in LLVM_SHARED_OBJECTS.iter().flat_map(|part| part.sources) {
            let (object, source) = (
                object_file_path(major, source),
                layout::root().join("crates").join(source),
            );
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
                for directory in llvm_headers::find_or_download_headers(major)? {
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
            for part in &LLVM_SHARED_OBJECTS {
                copy_if_changed(&link_shared_object(part, major, release)?, &folder.join(part.file))?;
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
    copy_if_changed(&host, &dist.join(part::LLVM_HOST))
}

fn link_shared_object(part: &LlvmSharedObject, major: u32, release: &Path) -> Result<PathBuf, Box<dyn Error>> {
    let linked = build_dir_for_llvm_version(major).join(part.file);
    let exports = linked.with_extension("exports");
    fs::write(&exports, format!("{{ global: {}; local: *; }};", part.entry_symbol))?;
    let mut clang = Command::new("clang++-22");
    clang.args([
        "-shared",
        "-fuse-ld=lld",
        "-Wl,--gc-sections,--strip-debug,--as-needed",
        "-u",
        part.entry_symbol,
    ]);
    clang.args(["-Xlinker", "--version-script", "-Xlinker"]).arg(exports);
    clang.args(part.sources.iter().map(|source| object_file_path(major, source)));
    if let Some(name) = part.library {
        clang.args(WRAPPED_C_API_FUNCTIONS.map(|function| format!("-Wl,--wrap={function}")));
        clang.arg(release.join(format!("libdeadheat_{name}.a")));
    }
    process::run(clang.arg("-o").arg(&linked))?;
    Ok(linked)
}

/// Copies a file only if its contents differ, because caches depend on its modification time.
fn copy_if_changed(from: &Path, to: &Path) -> Outcome {
    match fs::read(to).ok() == Some(fs::read(from)?) {
        true => Ok(()),
        false => build::place(from, to),
    }
}
