//! The library that is linked into programs: it takes control of their threads when a plan asks for
//! it, and is out of the way when none does.
//!
//! Layers, top to bottom. Those on one line use each other. A layer reaches a higher one only through [`hooks`].
//! - [`process`]: taking control, and forking further runs;
//! - [`intercept`]: one file per family of interposed functions;
//! - [`concolic`]: expressions over the input, in a program's symbolic flavour;
//! - [`direct`], [`detect`], [`site`]: directed runs, detection, and the instrumented statements that both use;
//! - [`os`], [`sched`]: time, descriptors, signals and processes; threads, waits and switches;
//! - [`memory`]: heap blocks, stacks and mappings;
//! - [`base`]: system calls, own memory, the plan, the record file.
//!
//! No reference to shared state lives across a thread switch: a thread is a handle ([`sched::thread::Thread`]), and the
//! scheduler and other statics are fetched again after a call that may switch.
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
mod hooks;
mod intercept;
mod memory;
mod os;
mod process;
mod sched;
mod site;
