//! Tells the user how to get the pass where code falls back to the ThreadSanitizer interface.

use std::process::{Command, Stdio};

use super::clang::{Clang, SUPPORTED};
use super::installation::which;
use super::llvm_parts;
use super::rust::toolchain::{self, Toolchain};

/// The command that installs a Rust toolchain with which deadheat's LLVM pass works.
pub const INSTALL_RUST: &str = "rustup default 1.100";

/// The shell command that installs, on this system, a version of clang for which deadheat has an LLVM pass.
pub fn install_clang() -> String {
    let mut search = Command::new("apt-cache");
    let offered = search.args(["pkgnames", "clang-"]).stdin(Stdio::null()).output();
    let offered = offered.map(|output| output.stdout).unwrap_or_default();
    let offered = String::from_utf8_lossy(&offered);
    let usable = SUPPORTED.into_iter().filter(|major| llvm_parts::pass(*major).is_ok());
    let package = usable
        .map(|major| format!("clang-{major}"))
        .find(|name| offered.lines().any(|line| line == name));
    let sudo = if rustix::process::geteuid().is_root() {
        ""
    } else {
        "sudo "
    };
    match package {
        Some(package) => format!("{sudo}apt-get install {package}"),
        None if which("dnf".as_ref()).is_some() => format!("{sudo}dnf install clang"),
        None => "conda install -c conda-forge clangxx=22 lld=22".into(),
    }
}

/// The command that the user must run so that C and C++ code is compiled with deadheat's LLVM pass. `None` if it already is.
pub fn command_to_enable_c_pass() -> Option<String> {
    let has_pass = Clang::find().is_ok_and(|clang| llvm_parts::pass(clang.major).is_ok());
    (!has_pass).then(|| match Clang::find_with_pass_plugin() {
        Some(_) => "unset DEADHEAT_CLANG".into(),
        None => install_clang(),
    })
}

/// What the user must do to get the pass for a program that calls the ThreadSanitizer interface.
pub fn remedy() -> String {
    let rust = toolchain::rustc().and_then(|rustc| Toolchain::of(&rustc));
    let for_rust = rust.is_ok_and(|toolchain| toolchain.plugin().is_err());
    match (command_to_enable_c_pass(), for_rust) {
        (Some(command), true) => format!("run `{command}` for C and C++ or `{INSTALL_RUST}` for Rust, and build again"),
        (Some(command), false) => format!("run `{command}`, and build again"),
        (None, true) => format!("run `{INSTALL_RUST}` for Rust, and build again without --frontend"),
        (None, false) => "compile all code again with deadheat, without --frontend and DEADHEAT_FRONTEND".into(),
    }
}
