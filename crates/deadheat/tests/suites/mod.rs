//! `deadheat test` on the projects in `inputs`. The ignored tests compile a lot; `make test-full` runs them.

mod build_systems;
mod cargo;
mod commands;
mod configuration;
mod executed;
mod frameworks;
mod harness;
mod launcher;
mod planted;
mod private_build;
mod project;
mod properties;
mod recognised;
mod shards;
mod shop;
mod slurm;
mod small;
mod unchecked;
mod verified;
