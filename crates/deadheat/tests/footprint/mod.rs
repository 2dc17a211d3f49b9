//! The footprint of a test changes with everything that its runs used, and with little else.

mod cache;
mod code;
mod inputs;
mod project;
