//! The pass, the code generator and the lowering worker for the user's version of LLVM.
//!
//! The pass and the worker for LLVM 22 are installed. Any other part is linked on first use. The installation holds the Rust
//! code as objects, and the C++ code as objects for the usual versions. For the rest, that is compiled against their headers.

use std::ffi::OsString;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::clang::{self, Clang, PREBUILT, SUPPORTED};
use super::rust::toolchain::Toolchain;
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

/// The pass that a clang or a rustc with this version of LLVM can load.
pub fn pass(major: u32) -> Result<PathBuf, Unavailable> {
    const NAME: &str = "libdeadheat_pass.so";
    if major == PREBUILT {
        return Ok(installation::directory().join(NAME));
    }
    let linking = [WRAPPED, "-shared", "-Wl,-Bsymbolic"].map(Into::into);
    part(major, NAME, &["c_api.cc", "all.cc", "pass.o"], linking.into())
}

/// A shared library of LLVM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Llvm {
    /// Its major version.
    pub major: u32,
    /// Its file.
    pub library: PathBuf,
}

impl Llvm {
    /// The library beside a clang.
    pub fn of_clang(clang: &Clang) -> Llvm {
        let (major, prefix) = (clang.major, clang.prefix().unwrap_or_default());
        Llvm {
            major,
            library: prefix.join(format!("lib/libLLVM-{major}.so")),
        }
    }

    /// The library of the user's rustc, if these files have Rust code whose bitcode the clang cannot read.
    pub fn of_newer_rustc(files: &[PathBuf], clang: Option<&Clang>) -> Option<Llvm> {
        files.iter().any(|file| clang::has_rust(file)).then_some(())?;
        let llvm = Toolchain::of(&super::rust::rustc().ok()?).ok()?.llvm_library().ok()?;
        clang.is_none_or(|clang| clang.major < llvm.major).then_some(llvm)
    }

    /// The program that compiles bitcode with the pass. It takes clang's options.
    pub fn code_generator(&self) -> Result<PathBuf, Unavailable> {
        part(
            self.major,
            "deadheat-code-generator",
            &["code_generator.cc"],
            self.linking(),
        )
    }

    fn linking(&self) -> Vec<OsString> {
        let directory = self.library.with_file_name("").into();
        vec![
            self.library.clone().into(),
            "-Xlinker".into(),
            "-rpath".into(),
            "-Xlinker".into(),
            directory,
        ]
    }
}

/// The worker that reads the bitcode in these files.
pub fn worker(files: &[PathBuf]) -> PathBuf {
    const NAME: &str = "deadheat-lowering";
    let clang = Clang::for_bitcode(files).ok();
    let llvm = Llvm::of_newer_rustc(files, clang.as_ref()).or(clang.as_ref().map(Llvm::of_clang));
    // LLVM reads the bitcode of older versions.
    let needs_own =
        |llvm: &Llvm| llvm.major > PREBUILT || llvm.major < PREBUILT && Clang::of_version(PREBUILT).is_none();
    let built = llvm.filter(needs_own).and_then(|llvm| {
        let linking = [vec![WRAPPED.into()], llvm.linking()].concat();
        let built = part(llvm.major, NAME, &["c_api.cc", "main.cc", "lowering.o"], linking);
        built.inspect_err(|why| eprintln!("deadheat: note: {why}")).ok()
    });
    built.unwrap_or_else(|| installation::directory().join(NAME))
}

/// The part with this file name, made of `inputs` with the linker's options `linking`.
fn part(major: u32, name: &str, inputs: &[&str], linking: Vec<OsString>) -> Result<PathBuf, Unavailable> {
    if !SUPPORTED.contains(&major) {
        return Err(Unavailable::Unsupported(major));
    }
    let sources = installation::directory().join("llvm");
    let compiled = |input: &&str| {
        Some(sources.join(major.to_string()).join(input).with_extension("o")).filter(|object| object.exists())
    };
    let inputs = Vec::from_iter(
        inputs
            .iter()
            .map(|input| compiled(input).unwrap_or_else(|| sources.join(input))),
    );
    let needs_headers = inputs
        .iter()
        .any(|input| input.extension().is_some_and(|extension| extension == "cc"));
    let clang = Clang::of_version(major).or_else(|| Clang::find().ok().filter(|_| !needs_headers));
    let clang = clang.ok_or(Unavailable::NoHeaders(major))?;
    let headers = clang.prefix().unwrap_or_default().join("include");
    if needs_headers && !headers.join("llvm/IR/Module.h").is_file() {
        return Err(Unavailable::NoHeaders(major));
    }
    let build = |entry: &Path| {
        let mut command = Command::new(&clang.path);
        command.arg("--driver-mode=g++");
        if needs_headers {
            eprintln!("deadheat: building {name} for LLVM {major}, once; this takes about half a minute");
            command.args([
                "-std=c++17",
                "-O1",
                "-w",
                "-fPIC",
                "-fno-rtti",
                "-fno-exceptions",
                "-fvisibility=hidden",
            ]);
            command.arg("-isystem").arg(&headers);
        }
        command.args(&inputs).args(&linking).args(["-ldl", "-pthread", "-o"]);
        let output = command.arg(entry.join(name)).stdin(Stdio::null()).output()?;
        match output.status.code() {
            Some(0) => Ok(()),
            // The failure is cached too, or each file of a build would try again.
            Some(_) => std::fs::write(entry.join(ERRORS), output.stderr),
            None => Err(io::Error::other(output.status.to_string())),
        }
    };
    let identity = |file: &PathBuf| file.metadata().map(|m| (m.size(), m.mtime(), m.mtime_nsec())).ok();
    let identities = Vec::from_iter(inputs.iter().chain([&clang.path]).map(identity));
    let entry = cache::entry("llvm", (name, major, &linking, identities), build);
    let entry = entry.map_err(|error| Unavailable::Failed(major, error))?;
    match entry.join(ERRORS) {
        errors if errors.exists() => Err(Unavailable::Errors(major, errors)),
        _ => Ok(entry.join(name)),
    }
}
