//! Classifies a function or a branch as code of the program, of a dependency, or of a standard library.
//!
//! Branches of standard libraries are treated like those of deadheat's models of library functions. They do not count as coverage, and
//! their sites include the call by which the program entered the library.

use crate::debug_location;
use crate::ir::{self, Value, llvm};
use llvm_sys::core::*;

/// Where code comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// The standard library of C++ or Rust, or one of deadheat's models of library functions.
    Library,
    /// A system header or a crate that cargo downloaded.
    Dependency,
    /// The program's own code: all that is neither a standard library nor a dependency.
    Program,
}

const STD_LIBRARY_PATH_PARTS: [&str; 3] = ["/include/c++/", "/rustc/", "/rustlib/src/rust/"];
const STD_LIBRARY_SYMBOL_PREFIXES: [&str; 10] = [
    "_ZNSt",
    "_ZNKSt",
    "_ZSt",
    "_ZNSi",
    "_ZNSd",
    "_ZN9__gnu_cxx",
    "_ZNK9__gnu_cxx",
    "_ZN4core",
    "_ZN5alloc",
    "_ZN3std",
];
/// Crates that Rust's standard library uses to print a backtrace. They are half of its code and never see input.
const MANGLED_BACKTRACE_CRATES: [&str; 5] = [
    "5gimli",
    "9addr2line",
    "12backtrace_rs",
    "6object4read",
    "11miniz_oxide",
];
/// The crates of Rust's toolchain other than those in `MANGLED_BACKTRACE_CRATES` that are also shipped without debug information.
const MANGLED_STD_HELPER_CRATES: [&str; 4] = ["6adler2", "6memchr", "6object", "14rustc_demangle"];

fn origin_of_source_file(directory: &str, file: &str) -> Origin {
    let path = match file.starts_with('/') {
        true => file.to_owned(),
        false => format!("{directory}/{file}"),
    };
    if STD_LIBRARY_PATH_PARTS
        .iter()
        .chain(&deadheat_model::RUST_DEPENDENCIES)
        .any(|part| path.contains(part))
    {
        Origin::Library
    } else if deadheat_wire::flow::is_dependency(&path) {
        Origin::Dependency
    } else {
        Origin::Program
    }
}

/// Classifies a function that the module defines as code of the program, of a dependency, or of a standard library.
pub fn of_function(function: Value) -> Origin {
    let name = ir::name(function);
    if name.contains("dh_model_")
        || STD_LIBRARY_SYMBOL_PREFIXES
            .iter()
            .any(|prefix| name.starts_with(prefix))
    {
        return Origin::Library;
    }
    let text = |get: unsafe extern "C" fn(Value, *mut u32) -> *const std::ffi::c_char| {
        let mut length = 0;
        let start = llvm!(get(function, &mut length));
        match length {
            0 => "".into(),
            _ => String::from_utf8_lossy(llvm!(std::slice::from_raw_parts(start.cast(), length as usize))),
        }
    };
    let file = text(LLVMGetDebugLocFilename);
    let is_standard = matches!(crate_of_v0_symbol(&name), Some("core" | "alloc" | "std"));
    let is_helper = name.starts_with("_R")
        && MANGLED_BACKTRACE_CRATES
            .iter()
            .chain(&MANGLED_STD_HELPER_CRATES)
            .any(|part| name.contains(part));
    if file.is_empty() && (is_standard || is_helper) {
        return Origin::Library;
    }
    origin_of_source_file(&text(LLVMGetDebugLocDirectory), &file)
}

/// Classifies an instruction as code of the program, of a dependency, or of a standard library, given the class of its function. The two
/// differ where rustc has inlined another function.
pub fn of_instruction(instruction: Value, function: Origin) -> Origin {
    match debug_location::read(debug_location::node(instruction)) {
        Some(at) if !at.inlined_at.is_null() => origin_of_source_file(at.directory, at.file),
        _ => function,
    }
}

/// Whether this is a symbol of Rust code.
pub fn is_rust_symbol(name: &str) -> bool {
    let hash = name.len().checked_sub(20).and_then(|at| name.get(at..));
    name.starts_with("_R") || name.starts_with("_ZN") && hash.is_some_and(|h| h.starts_with("17h") && h.ends_with('E'))
}

/// The crate that defines a function, from a symbol in Rust's v0 mangling scheme. A trait's default method has none.
pub fn crate_of_v0_symbol(name: &str) -> Option<&str> {
    fn skip_v0_disambiguator(text: &str) -> Option<&str> {
        text.strip_prefix('s')
            .map_or(Some(text), |rest| Some(rest.split_once('_')?.1))
    }
    let mut rest = name.strip_prefix("_R")?;
    loop {
        rest = match rest.split_at_checked(1)? {
            ("N", nested) => nested.get(1..)?,
            ("I", generic) => generic,
            ("M" | "X", implementation) => skip_v0_disambiguator(implementation)?,
            ("C", root) => {
                let root = skip_v0_disambiguator(root)?;
                let (length, text) = root.split_at(root.find(|c: char| !c.is_ascii_digit())?);
                return text.get(..length.parse().ok()?);
            }
            _ => return None,
        };
    }
}

/// Whether a function only serves to print Rust's backtraces. A symbol that merely ends in the name of a backtrace crate does not count: it
/// is a generic function that the crate has instantiated, and which debug builds reuse.
pub fn prints_backtraces(function: Value) -> bool {
    let name = ir::name(function);
    let names = |part: &&str| name.find(part).is_some_and(|at| at + part.len() < name.len());
    name.starts_with("_R") && MANGLED_BACKTRACE_CRATES.iter().any(names) && of_function(function) == Origin::Library
}
