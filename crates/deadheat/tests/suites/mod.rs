//! `deadheat test` on the projects in `inputs`. The ignored tests compile a lot; `make test-full` runs them.

mod cargo;
mod commands;
mod configuration;
mod executed;
mod frameworks;
mod harness;
mod launcher;
mod planted;
mod project;
mod properties;
mod recognised;
mod shards;
mod shop;
mod slurm;
