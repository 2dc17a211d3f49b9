//! The library that is linked into programs: it takes control of their threads when a plan asks for
//! it, and is out of the way when none does.
//!
//! Layers, top to bottom. Those on one line use each other. A layer reaches a higher one only through [`events`].
//! - [`wiring`]: which observers get each event;
//! - [`process`]: taking control, forking further runs, and the last records;
//! - [`intercept`]: one file per family of interposed functions;
//! - [`concolic`]: expressions over the input, in a program's symbolic flavour;
//! - [`direct`], [`systematic`], [`detect`], [`site`]: directed runs, scripted runs, detection, and the instrumented statements that they use;
//! - [`os`], [`sched`]: time, descriptors, signals and processes; scheduling points, waits and switches;
//! - [`prebuilt`]: the rewriting of libraries that deadheat did not build;
//! - [`memory`]: heap blocks, stacks and mappings;
//! - [`events`]: what the layers below the observers announce;
//! - [`in_place`]: the emulated kernel of runs in place, and their snapshots;
//! - [`thread`]: the records of threads, and what each waits for;
//! - [`base`]: system calls, own memory, the plan, the record file.
//!
//! All state consists of cells and checked borrows ([`base::held`]). No borrow lives across a thread switch.
//!
//! Invariants: exactly one thread holds the token and only it touches scheduler state; no thread
//! blocks in the kernel by itself; the program's `malloc` and no interposed function are ever called
//! on our own account; without a plan nothing but the call of the real function happens. Foreign
//! exceptions and cancellation may cross the frames of interposers, so these hold nothing that needs
//! dropping across such a call.
#![no_std]
// Interposed functions are as safe as the C library's of the same name: that is their contract.
#![allow(clippy::missing_safety_doc)]
// Macros bring their own unsafe blocks, also where they are used inside one.
#![allow(unused_unsafe)]

extern crate alloc;

mod base;
mod concolic;
mod detect;
mod direct;
mod events;
mod in_place;
mod intercept;
mod memory;
mod os;
mod prebuilt;
mod process;
mod sched;
mod site;
mod systematic;
mod thread;
mod wiring;
