//! The pass and the lowering worker for the user's version of LLVM.
//!
//! Those for LLVM 22 are installed. For the other supported versions, the installation holds their Rust code as objects
//! and their C++ code as source, which is compiled against that version's headers on first use.

use std::ffi::OsString;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::clang::{Clang, PREBUILT, SUPPORTED};
use super::{cache, installation};

/// See `c_api.cc`.
const WRAPPED: &str = "-Wl,--wrap=LLVMGetInstructionOpcode,--wrap=LLVMGetTypeKind,--wrap=LLVMGetAtomicRMWBinOp,\
                       --wrap=LLVMGetModuleInlineAsm";

/// The file in a cache entry that holds the compiler's errors.
const ERRORS: &str = "errors.txt";

/// Why there is no pass for a version of LLVM.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    /// Nobody has ported it.
    #[error("deadheat has no pass for LLVM {0} (it has one for 19, 21, 22 and 23)")]
    Unsupported(u32),
    /// It cannot be built here.
    #[error("the pass for LLVM {0} needs its clang and headers (on Debian: apt-get install clang-{0} llvm-{0}-dev)")]
    NoHeaders(u32),
    /// Building it failed.
    #[error("the part for LLVM {0} cannot be built: {1}")]
    Failed(u32, io::Error),
    /// The compiler refused it, with the messages in this file.
    #[error("the part for LLVM {0} does not compile (see {file}; remove that folder to try again)", file = .1.display())]
    Errors(u32, PathBuf),
}

/// The pass that this clang, or a rustc with the same LLVM, can load.
pub fn pass(clang: &Clang) -> Result<PathBuf, Unavailable> {
    part(clang, "libdeadheat_pass.so", ["all.cc", "pass.o"], |_| {
        vec!["-shared".into(), "-Wl,-Bsymbolic".into()]
    })
}

/// The worker that reads the bitcode in these files.
pub fn worker(files: &[PathBuf]) -> PathBuf {
    const NAME: &str = "deadheat-lowering";
    // LLVM reads the bitcode of older versions.
    let needs_own = |clang: &Clang| clang.major > PREBUILT || Clang::of_version(PREBUILT).is_none();
    let built = Clang::for_bitcode(files).ok().filter(needs_own).and_then(|clang| {
        let built = part(&clang, NAME, ["main.cc", "lowering.o"], |prefix| {
            let (libraries, llvm) = (prefix.join("lib").into_os_string(), format!("-lLLVM-{}", clang.major));
            vec!["-L".into(), libraries.clone(), "-rpath".into(), libraries, llvm.into()]
        });
        built.inspect_err(|why| eprintln!("deadheat: note: {why}")).ok()
    });
    built.unwrap_or_else(|| installation::directory().join(NAME))
}

/// The part with this file name, made of `inputs`. `linking` gives the linker's options for a prefix of LLVM.
fn part(
    clang: &Clang,
    name: &str,
    inputs: [&str; 2],
    linking: impl FnOnce(&Path) -> Vec<OsString>,
) -> Result<PathBuf, Unavailable> {
    let (major, directory) = (clang.major, installation::directory());
    if major == PREBUILT {
        return Ok(directory.join(name));
    }
    if !SUPPORTED.contains(&major) {
        return Err(Unavailable::Unsupported(major));
    }
    let prefix = clang.prefix().filter(|p| p.join("include/llvm/IR/Module.h").is_file());
    let prefix = prefix.ok_or(Unavailable::NoHeaders(major))?;
    let sources = directory.join("llvm");
    let build = |entry: &Path| {
        eprintln!("deadheat: building {name} for LLVM {major}, once; this takes about half a minute");
        let mut command = Command::new(&clang.path);
        command.args(["--driver-mode=g++", "-std=c++17", "-O1", "-w", "-fPIC", "-fno-rtti"]);
        command.args(["-fno-exceptions", "-fvisibility=hidden", WRAPPED, "-isystem"]);
        command.arg(prefix.join("include")).arg(sources.join("c_api.cc"));
        command.args(inputs.map(|input| sources.join(input)));
        command.args(linking(&prefix)).args(["-ldl", "-pthread", "-o"]);
        let output = command.arg(entry.join(name)).stdin(Stdio::null()).output()?;
        match output.status.code() {
            Some(0) => Ok(()),
            // The failure is cached too, or each file of a build would try again.
            Some(_) => std::fs::write(entry.join(ERRORS), output.stderr),
            None => Err(io::Error::other(output.status.to_string())),
        }
    };
    let identity = |file: &Path| file.metadata().map(|m| (m.size(), m.mtime(), m.mtime_nsec())).ok();
    let key = (name, &prefix, identity(&clang.path), identity(&sources.join(inputs[1])));
    let entry = cache::entry("llvm", key, build).map_err(|error| Unavailable::Failed(major, error))?;
    match entry.join(ERRORS) {
        errors if errors.exists() => Err(Unavailable::Errors(major, errors)),
        _ => Ok(entry.join(name)),
    }
}
