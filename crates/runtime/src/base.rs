//! The runtime's lowest layer: system calls, its own memory, the run's plan (its settings) and the file of result records.

pub mod bytes;
pub mod exported;
pub mod fixed_addresses;
pub mod frames;
pub mod hash;
pub mod held;
pub mod images;
pub mod loaded_file;
pub mod maps;
pub mod near;
pub mod not_modelled;
pub mod objects;
pub mod processor;
pub mod python;
pub mod real;
pub mod region;
pub mod report;
pub mod settings;
pub mod sys;
pub mod system_libraries;
pub mod work;
