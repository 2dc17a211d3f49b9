//! The commands of `cargo xtask` that measure deadheat, or run it on real programs and on a cluster.
#![forbid(unsafe_code)]

mod bench;
mod cluster;
mod figures;
mod real;

use xtask::{Outcome, build, dependencies, layout, process};

fn main() -> std::process::ExitCode {
    xtask::main(|name, arguments| match name {
        "bench" => bench::run(arguments),
        "cluster" => cluster::run_cluster_subcommand(arguments),
        "figures" => figures::run(arguments),
        "real" => real::run(arguments),
        _ => Err("unknown command; `cargo xtask` lists them".into()),
    })
}
