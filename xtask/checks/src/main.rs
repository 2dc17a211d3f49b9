//! The commands of `cargo xtask` that check and package deadheat.
#![forbid(unsafe_code)]

mod cases;
#[cfg(test)]
mod claims;
#[cfg(test)]
mod cycles;
#[cfg(test)]
mod edges;
#[cfg(test)]
mod hunt_structure;
#[cfg(test)]
mod layers;
mod licences;
#[cfg(test)]
mod links;
mod lint;
mod matrix;
mod names;
mod package;
mod queue;
mod symbols;
mod test;

use xtask::{Outcome, build, dependencies, install, layout, llvm_parts, process};

fn main() -> std::process::ExitCode {
    xtask::main(|name, arguments| match name {
        "cases" => cases::run(arguments),
        "lint" => lint::run_lint_subcommand(arguments),
        "matrix" => matrix::run_matrix_subcommand(arguments),
        "names" => names::check_standard_library_names(arguments),
        "package" => package::build_all_packages(arguments),
        "symbols" => symbols::check_for_unreviewed_symbols(arguments),
        "test" => test::run_test_subcommand(arguments),
        _ => Err("unknown command; `cargo xtask` lists them".into()),
    })
}
