//! Locates the components of deadheat that depend on the user's version of LLVM: the pass plugin, the code generator, and the worker that
//! lowers bitcode for static analysis.
//!
//! The installation has a folder with these three shared objects for each version. The compiler loads the pass. The program `host`
//! runs the other two, with the LLVM library of the user's clang or rustc.

use std::ffi::OsString;
use std::path::PathBuf;

use super::clang::{self, Clang, SUPPORTED};
use super::installation;
use super::rust::toolchain::{self, Toolchain};

/// Why there is no pass for a version of LLVM.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    /// The pass has not been ported to this version of LLVM.
    #[error("deadheat has no pass for LLVM {0} (it has one for 19 to 23)")]
    Unsupported(u32),
    /// The installation was built from source, on a machine without that version's headers.
    #[error(
        "this deadheat was built without the pass for LLVM {0} (install one of its packages, or build it again beside llvm-{0}-dev)"
    )]
    NotBuilt(u32),
}

/// The pass that a clang or a rustc with this version of LLVM can load.
pub fn pass(major: u32) -> Result<PathBuf, Unavailable> {
    versioned_component_path(major, "libdeadheat_pass.so")
}

fn versioned_component_path(major: u32, name: &str) -> Result<PathBuf, Unavailable> {
    let file = installation::directory().join(format!("llvm/{major}/{name}"));
    match SUPPORTED.contains(&major) {
        false => Err(Unavailable::Unsupported(major)),
        // A missing file of the usual version is reported as a broken installation.
        true if major != clang::DEFAULT_LLVM_MAJOR && !file.exists() => Err(Unavailable::NotBuilt(major)),
        true => Ok(file),
    }
}

/// A shared library of LLVM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Llvm {
    /// The major version of LLVM.
    pub major: u32,
    /// The library's path, or a name that the loader looks for in the system's directories.
    pub library: PathBuf,
}

impl Llvm {
    /// Finds the LLVM shared library of this major version in a toolchain's `directory`. Falls back to the system's library.
    pub fn find(major: u32, directory: Option<PathBuf>) -> Llvm {
        let name = format!("libLLVM.so.{major}.1");
        let files = directory
            .and_then(|directory| directory.read_dir().ok())
            .into_iter()
            .flatten()
            .flatten();
        // rustc adds its own version to the name.
        let own = files
            .filter(|file| file.file_name().to_string_lossy().starts_with(&name))
            .map(|file| file.path())
            .min();
        Llvm {
            major,
            library: own.unwrap_or_else(|| name.into()),
        }
    }

    /// The LLVM library of the user's rustc, if these files have Rust code whose bitcode is too new for `clang` to read.
    pub fn of_newer_rustc(files: &[PathBuf], clang: Option<&Clang>) -> Option<Llvm> {
        files.iter().any(|file| clang::has_rust_code(file)).then_some(())?;
        let llvm = Toolchain::of(&toolchain::rustc().ok()?).ok()?.llvm_library().ok()?;
        clang.is_none_or(|clang| clang.major < llvm.major).then_some(llvm)
    }

    /// The command that compiles bitcode with the pass. It takes clang's options.
    pub fn code_generator(&self) -> Result<Vec<OsString>, Unavailable> {
        self.command_to_run_llvm_component("code_generator.so")
    }

    fn command_to_run_llvm_component(&self, name: &str) -> Result<Vec<OsString>, Unavailable> {
        let host = installation::directory().join("llvm/host");
        Ok(
            [host, self.library.clone(), versioned_component_path(self.major, name)?]
                .map(Into::into)
                .into(),
        )
    }
}

/// The command that starts the worker process that lowers the bitcode in these files to the IR of the static analysis. The error says what
/// the user must install.
pub fn worker(files: &[PathBuf]) -> Result<Vec<OsString>, String> {
    let clang = Clang::for_bitcode(files).ok().filter(|clang| pass(clang.major).is_ok());
    // LLVM reads the bitcode of older versions.
    let clang = clang.or_else(Clang::find_with_pass_plugin);
    let of_clang = clang
        .as_ref()
        .map(|clang| Llvm::find(clang.major, clang.install_prefix().map(|prefix| prefix.join("lib"))));
    let llvm = Llvm::of_newer_rustc(files, clang.as_ref()).or(of_clang);
    let missing = || {
        format!(
            "reading bitcode needs clang 19 to 23. To install it: {}",
            super::fallback::install_clang()
        )
    };
    llvm.ok_or_else(missing)?
        .command_to_run_llvm_component("lowering.so")
        .map_err(|why| why.to_string())
}
