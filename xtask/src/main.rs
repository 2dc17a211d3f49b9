//! Developer commands: `cargo xtask COMMAND`.
#![forbid(unsafe_code)]

mod bench;
mod build;
mod cases;
mod cluster;
#[cfg(test)]
mod cycles;
mod dependencies;
#[cfg(test)]
mod edges;
mod figures;
mod install;
#[cfg(test)]
mod layers;
mod layout;
mod licences;
#[cfg(test)]
mod links;
mod lint;
mod llvm_sources;
mod matrix;
mod package;
mod process;
mod real;
mod symbols;
mod test;

use std::process::ExitCode;

/// What a command comes to; the error is told to the user as it stands.
pub type Outcome = Result<(), Box<dyn std::error::Error>>;

/// A command: its name, its arguments and purpose for the usage text, and what runs it.
type Command = (&'static str, &'static str, fn(&[String]) -> Outcome);

const COMMANDS: &[Command] = &[
    (
        "deps",
        "[--check|--tests|--full]: says what this machine lacks and, as root on Debian, installs it",
        dependencies::run,
    ),
    (
        "build",
        "[--dist DIR [--tool FILE]]: builds the tool, the pass and the runtime into ./dist",
        build::run,
    ),
    (
        "lint",
        "[--update]: rustfmt and clippy on the files that are new since the first release, mypy, and the runtime's borrows; \
         --update records moves and deletions of older files",
        lint::run,
    ),
    (
        "test",
        "builds ./dist, lints, and runs all Rust tests against that build",
        test::run,
    ),
    (
        "install",
        "PREFIX: copies ./dist below PREFIX (DESTDIR is honoured)",
        install::run,
    ),
    ("uninstall", "PREFIX: removes that copy", install::uninstall),
    (
        "package",
        "writes a .deb and a tarball of ./dist to target/package",
        package::run,
    ),
    (
        "bench",
        "[--runs N] [--kernels A,B] [--against DIST]: measures the modes against native and ThreadSanitizer; \
         `bench select`: detection over many inputs with a selection against all; \
         `bench verdict`: whole hunts of real programs against ThreadSanitizer; \
         `bench differential`: mutants that ThreadSanitizer reports must be proven",
        bench::run,
    ),
    (
        "cases",
        "[--smoke|--cross-section|--sample|--full] [--restricted] [--opaque] [--filter S] [--level O1] [--seeds N] [-j N]: hunts the annotated programs",
        cases::run,
    ),
    (
        "matrix",
        "[ROW...] [OPTIONS OF cases]: a sample of the cases with other releases of Debian, clangs and allocators",
        matrix::run,
    ),
    (
        "cluster",
        "[-- COMMAND...]: starts Slurm with three nodes on this machine and checks `--engine slurm`, or runs a command there",
        cluster::run,
    ),
    (
        "symbols",
        "LIBRARY...: lists the functions of a glibc or libstdc++ that are not classified",
        symbols::run,
    ),
    (
        "real",
        "[PROGRAM...] [--budget D] [--keep]: builds, checks and hunts programs from Debian's sources",
        real::run,
    ),
    (
        "figures",
        "[--dist DIR]: the paper's figures 1 and 2 over 100 seeds",
        figures::run,
    ),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let command = arguments
        .first()
        .and_then(|name| COMMANDS.iter().find(|(known, ..)| known == name));
    let Some((name, _, run)) = command else {
        eprintln!("usage: cargo xtask COMMAND\n");
        COMMANDS
            .iter()
            .for_each(|(name, text, _)| eprintln!("  {name:9} {text}"));
        return ExitCode::from(2);
    };
    match run(&arguments[1..]) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("xtask {name}: {error}");
            ExitCode::FAILURE
        }
    }
}
