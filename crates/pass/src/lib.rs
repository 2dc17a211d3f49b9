//! The compiler plugin: two bodies per function, tables of what they watch, kept bitcode.
//!
//! Loaded by `clang-22 -fpass-plugin=libdeadheat_pass.so`. It takes part at two points:
//!
//! - start of the pipeline ([`kept_bitcode`]): takes the module's bitcode as the front end made it;
//! - end of optimisation ([`instrument`]): finds the [`watched_statements`] of each function, writes
//!   a site before each in the plain body ([`plain_body`]), clones the function first and gives the
//!   clone the inlined check ([`detecting_body`]), and writes the [`tables`].
//!
//! With `-mllvm -deadheat-symbolic` the module is to become part of a program's symbolic flavour: at the start
//! of the pipeline [`concolic`] adds the computation of expressions, and no bitcode is kept.
//!
//! The object format is defined in `deadheat_wire::object`. What the C API of LLVM lacks is in `cpp/`.
//!
//! Architecture invariant: a module's output depends on the module alone (no addresses, no clocks, no
//! environment), so builds are repeatable.

mod assembly_effects;
mod assembly_operands;
mod assembly_syntax;
mod concolic;
mod cold_blocks;
mod covered_checks;
mod cxx_calls;
mod cxx_locks;
mod debug_location;
mod descriptors;
mod detecting_body;
mod exemptions;
mod filled_buffers;
mod inline_assembly;
mod instrument;
mod ir;
mod kept_bitcode;
mod library_arguments;
mod library_calls;
mod library_results;
mod lock_lifetime;
mod machine_accesses;
mod made_loads;
mod mapped_name;
mod measured;
mod plain_body;
mod range_checks;
mod read_modify_write;
mod runtime_calls;
mod section_globals;
mod seen_functions;
mod segment_register;
mod shim;
mod statement;
mod stream_locks;
mod system_calls;
mod tables;
mod time_stamps;
mod units;
mod used_lanes;
mod variable_lifetime;
mod watched_functions;
mod watched_statements;
mod weak_memory;

use std::ffi::c_void;

/// What LLVM looks up in a plugin. It returns a structure, so the caller passes the address of the result.
///
/// # Safety
/// `info` has room for this LLVM's `PassPluginLibraryInfo`.
#[allow(non_snake_case)]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn llvmGetPassPluginInfo(info: *mut c_void) -> *mut c_void {
    // SAFETY: the caller's promise, and a C string.
    unsafe { shim::dh_describe_plugin(info, concat!(env!("CARGO_PKG_VERSION"), "\0").as_ptr().cast()) };
    info
}
