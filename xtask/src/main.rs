//! Developer commands: `cargo xtask COMMAND`.
#![forbid(unsafe_code)]

use std::os::unix::process::CommandExt;
use std::process::ExitCode;

use xtask::{Outcome, build, dependencies, install, process};

/// Where a command is implemented.
enum Home {
    Here(fn(&[String]) -> Outcome),
    /// In a package with dependencies, which is compiled when it is needed.
    Package(&'static str),
}

use Home::Here;
const CHECKS: Home = Home::Package("xtask-checks");
const BENCH: Home = Home::Package("xtask-bench");

/// A command: its name, its arguments and purpose for the usage text, and what runs it.
type Command = (&'static str, &'static str, Home);

const COMMANDS: &[Command] = &[
    (
        "deps",
        "[--check|--tests|--full]: says what this machine lacks and, as root on Debian, installs it",
        Here(dependencies::run),
    ),
    (
        "build",
        "[--every-llvm|--dist DIR]: builds the tool, the pass and the runtime into ./dist; --every-llvm downloads the headers of \
         all supported versions of LLVM",
        Here(build::run),
    ),
    (
        "lint",
        "[--update]: rustfmt and clippy on the files that are new since the first release, mypy, and the runtime's borrows; \
         --update records moves and deletions of older files",
        CHECKS,
    ),
    (
        "test",
        "[--quick] [--no-cases] [--filter S] [-j N]: builds ./dist, lints, and runs the Rust tests and every \
         case against that build",
        CHECKS,
    ),
    (
        "install",
        "PREFIX: copies ./dist below PREFIX (DESTDIR is honoured)",
        Here(install::run),
    ),
    ("uninstall", "PREFIX: removes that copy", Here(install::uninstall)),
    (
        "package",
        "writes a .deb, a tarball and, if rattler-build is installed, a conda package of ./dist to target/package",
        CHECKS,
    ),
    (
        "bench",
        "[--runs N] [--kernels A,B] [--against DIST]: measures the modes against native and ThreadSanitizer; \
         `bench select`: detection over many inputs with a selection against all; \
         `bench verdict`: whole hunts of real programs against ThreadSanitizer; \
         `bench corpus`: the bugs that deadheat and its peers find in mutants of real projects",
        BENCH,
    ),
    (
        "cases",
        "[--smoke|--cross-section|--varied|--sample|--full] [--restricted] [--opaque] [--clang NAME] [--filter S] [--level O1] [--seeds N] [-j N]: hunts the annotated programs",
        CHECKS,
    ),
    (
        "matrix",
        "[ROW...] [OPTIONS OF cases]: a sample of the cases with other releases of Debian, clangs and allocators",
        CHECKS,
    ),
    (
        "cluster",
        "[-- COMMAND...]: starts Slurm with three nodes on this machine and checks `--engine slurm`, or runs a command there",
        BENCH,
    ),
    (
        "names",
        "lists the names that deadheat knows in the standard libraries, and that this system's no longer have",
        CHECKS,
    ),
    (
        "symbols",
        "LIBRARY...: lists the functions of a glibc or libstdc++ that are not classified",
        CHECKS,
    ),
    (
        "real",
        "[PROGRAM...] [--budget D] [--keep]: builds, checks and hunts programs from Debian's sources",
        BENCH,
    ),
    (
        "figures",
        "[--dist DIR]: the paper's figures 1 and 2 over 100 seeds",
        BENCH,
    ),
];

fn main() -> ExitCode {
    let name = std::env::args().nth(1).unwrap_or_default();
    let Some((.., home)) = COMMANDS.iter().find(|(known, ..)| *known == name) else {
        eprintln!("usage: cargo xtask COMMAND\n");
        COMMANDS
            .iter()
            .for_each(|(name, text, _)| eprintln!("  {name:11} {text}"));
        return ExitCode::from(2);
    };
    xtask::main(|name, arguments| match home {
        Here(run) => run(arguments),
        Home::Package(package) => {
            let mut cargo = process::cargo();
            cargo.args(["run", "--quiet", "--manifest-path"]);
            cargo.arg(xtask::layout::root().join("Cargo.toml"));
            cargo.args(["--package", package, "--", name]).args(arguments);
            // Arguments may be relative paths.
            Err(cargo.current_dir(".").exec().into())
        }
    })
}
