//! A Rust toolchain: which it is, where its libraries are, whether the plugin fits it.

use std::path::{Path, PathBuf};
use std::process::Command;

use deadheat_campaign::report::notice::SANITIZER_LOSSES;

use super::command_line::TARGET;
use crate::driver::fallback::INSTALL_RUST;
use crate::driver::error::DriverError;
use crate::driver::clang::SUPPORTED;
use crate::driver::frontend::Frontend;
use crate::driver::installation;
use crate::driver::llvm_parts::{self, Llvm, Unavailable};

/// The pass for a toolchain, and the LLVM that instruments its standard library with it.
#[derive(Clone, Debug)]
pub struct Plugin {
    /// The toolchain's LLVM.
    pub llvm: Llvm,
    /// The pass.
    pub pass: PathBuf,
}

impl Plugin {
    /// The one for an LLVM.
    pub fn of(llvm: Llvm) -> Result<Plugin, Unavailable> {
        Ok(Plugin { pass: llvm_parts::pass(llvm.major)?, llvm })
    }
}

/// The first release 1.N that can leave a sanitizer's runtime to the linker.
const EXTERNAL_RUNTIME: u32 = 79;
/// The first that must be allowed to mix a sanitizer's code with a standard library without.
const CHECKS_ABI: u32 = 91;

/// How Rust code gets its sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sites {
    /// By the pass; so does the standard library.
    Plugin,
    /// By rustc's instrumentation for ThreadSanitizer; the standard library stays as it was shipped.
    Sanitizer {
        /// Whether rustc minds that.
        checks_abi: bool,
    },
}

/// A toolchain, from what its rustc says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Toolchain {
    /// Release, for example `1.100.0`.
    pub release: String,
    /// The machine that it runs on.
    pub host: String,
    /// Version of its LLVM.
    pub llvm: String,
    /// Directory of its target libraries.
    pub libraries: PathBuf,
}

impl Toolchain {
    /// Asks a rustc.
    pub fn of(rustc: &Path) -> Result<Toolchain, DriverError> {
        let ask = |arguments: &[&str]| -> Result<String, DriverError> {
            let output = Command::new(rustc).args(arguments).output();
            let output = output.map_err(|source| DriverError::Start {
                program: rustc.to_owned(),
                source,
            })?;
            match output.status.success() {
                true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
                false => Err(DriverError::NoRustc(format!(
                    "{} does not answer: {}",
                    rustc.display(),
                    String::from_utf8_lossy(&output.stderr).trim()
                ))),
            }
        };
        let mut toolchain = parse(&ask(&["-vV"])?);
        let sysroot = ask(&["--print", "sysroot"])?;
        toolchain.libraries = Path::new(sysroot.trim()).join("lib/rustlib").join(TARGET).join("lib");
        Ok(toolchain)
    }

    /// Whether it is one for this machine.
    pub fn check(&self) -> Result<(), DriverError> {
        if self.host != TARGET {
            return Err(DriverError::NoRustc(format!(
                "this rustc runs on {}; deadheat needs one for {TARGET}",
                self.host
            )));
        }
        Ok(())
    }

    /// The pass that it can load.
    pub fn plugin(&self) -> Result<Plugin, Unavailable> {
        Plugin::of(self.llvm_library()?)
    }

    /// What the user loses because there is no pass for this toolchain, and how to get it back.
    pub fn fallback(&self, why: &Unavailable) -> String {
        format!(
            "{why}, so rustc {} instruments the code for ThreadSanitizer's interface, and the standard library is not checked. \
             {SANITIZER_LOSSES}. To get the full tool: {INSTALL_RUST}",
            self.release
        )
    }

    /// The LLVM that it ships. A distribution's rustc has none, and uses the system's.
    pub fn llvm_library(&self) -> Result<Llvm, Unavailable> {
        let mut numbers = self.llvm.split('.').map(|number| number.parse().unwrap_or(0));
        match (numbers.next().unwrap_or(0), numbers.next()) {
            // Releases of LLVM have the minor version 1. Others have another binary interface.
            (major, Some(1)) if SUPPORTED.contains(&major) => {
                Ok(Llvm::find(major, self.libraries.ancestors().nth(3).map(Path::to_owned)))
            }
            (major, _) => Err(Unavailable::Unsupported(major)),
        }
    }

    /// How its code gets sites: by the plugin if that fits its LLVM, unless another front end is asked for.
    pub fn sites(&self) -> Result<Sites, DriverError> {
        let minor = self.release.split('.').nth(1).and_then(|minor| minor.parse().ok());
        match minor {
            _ if Frontend::take(&mut Vec::new())? == Frontend::Pass && self.plugin().is_ok() => Ok(Sites::Plugin),
            Some(minor @ EXTERNAL_RUNTIME..) => Ok(Sites::Sanitizer {
                checks_abi: minor >= CHECKS_ABI,
            }),
            _ => Err(DriverError::NoRustc(format!(
                "rustc {} is too old: deadheat needs 1.{EXTERNAL_RUNTIME}, and does best with 1.100. To update it: rustup update stable",
                self.release
            ))),
        }
    }
}

/// The user's rustc: `$RUSTC`, else the one on the path.
pub fn rustc() -> Result<PathBuf, DriverError> {
    let name = std::env::var_os("RUSTC").filter(|n| !n.is_empty());
    let name = name.unwrap_or_else(|| "rustc".into());
    installation::which(&name)
        .ok_or_else(|| DriverError::NoRustc(format!("{} is not on the path: install Rust 1.100", name.display())))
}

fn parse(text: &str) -> Toolchain {
    let field = |name: &str| {
        let mut values = text.lines().filter_map(|line| line.strip_prefix(name));
        values.next().unwrap_or_default().trim().to_owned()
    };
    Toolchain {
        release: field("release:"),
        host: field("host:"),
        llvm: field("LLVM version:"),
        libraries: PathBuf::new(),
    }
}

/// Whether a path is that of a library of a Rust toolchain.
pub fn is_toolchain_library(path: &Path) -> bool {
    let directory = Path::new("rustlib").join(TARGET).join("lib");
    path.extension().is_some_and(|e| e == "rlib") && path.parent().is_some_and(|p| p.ends_with(&directory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_toolchain_with_another_llvm_instruments_by_itself() {
        let sites = |release: &str, llvm: &str| {
            parse(&format!("release: {release}\nLLVM version: {llvm}\n"))
                .sites()
                .ok()
        };
        assert_eq!(sites("1.95.0", "22.1.2"), Some(Sites::Plugin));
        assert_eq!(sites("1.99.0", "22.10.0"), Some(Sites::Sanitizer { checks_abi: true }));
        assert_eq!(sites("1.81.0", "18.1.7"), Some(Sites::Sanitizer { checks_abi: false }));
        assert_eq!(sites("1.63.0", "14.0.6"), None);
    }
}
