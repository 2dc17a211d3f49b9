//! Recompiles, from the user's own headers, the precompiled parts of the C++ standard library that handle input, so that they can be
//! instrumented for concolic execution.

use object::{Object, ObjectSymbol};
use std::path::Path;
use std::process::Stdio;

/// C++ source that instantiates the standard library's input templates, and defines the few functions that are not templates.
pub(super) const SOURCE: &str = include_str!("cxx_library.cc");

/// Substrings of the mangled names of the symbols that [`SOURCE`] defines.
const RECOMPILED_SYMBOL_PATTERNS: [&str; 8] = [
    "12basic_stringIc",
    "13basic_istreamIc",
    "_ZNSi",
    "_ZSt3cin",
    "13basic_filebufIc",
    "14basic_ifstreamIc",
    "stringstreamIc",
    "15basic_streambufIc",
];

/// A C++ standard library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CxxLibrary {
    Gnu,
    Llvm,
}

/// The C++ standard library (libstdc++ or libc++) whose strings or input streams a program imports, if any.
pub(super) fn used_by(program: &object::File) -> Option<CxxLibrary> {
    let imports = program
        .dynamic_symbols()
        .filter(|symbol| symbol.is_undefined() || symbol.size() > 0);
    let mut names = imports.filter_map(|symbol| symbol.name().ok());
    let name = names.find(|name| RECOMPILED_SYMBOL_PATTERNS.iter().any(|part| name.contains(part)))?;
    Some(if name.contains("St3__1") {
        CxxLibrary::Llvm
    } else {
        CxxLibrary::Gnu
    })
}

impl CxxLibrary {
    pub(super) fn compiler_flags(self) -> [&'static str; 5] {
        let library = match self {
            CxxLibrary::Gnu => "-stdlib=libstdc++",
            CxxLibrary::Llvm => "-stdlib=libc++",
        };
        [library, "-std=gnu++17", "-gline-tables-only", "-x", "c++"]
    }

    /// A text that changes with the library's headers: the macros of `<version>`, which include its release.
    pub(super) fn version_macros(self, clang: &Path) -> String {
        let mut command = crate::driver::clang::command(clang, &[]);
        command
            .args(self.compiler_flags())
            .args(["-E", "-dM", "-include", "version", "-"]);
        let macros = command.stdin(Stdio::null()).output().map(|output| output.stdout);
        format!("{self:?}{}", String::from_utf8_lossy(&macros.unwrap_or_default()))
    }
}
