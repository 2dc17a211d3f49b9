//! The store never turns a bug into "clean": not after a kill, a full disk, damage or a rebuild.

mod damage;
mod faults;
mod project;
mod rebuilds;
