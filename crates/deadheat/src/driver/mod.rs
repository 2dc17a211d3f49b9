//! The compiler drivers: clang's command line in, clang's work out, with sites and the runtime added.
//!
//! A driver reads the command line as clang does ([`command_line`]), decides what to add, drop or refuse
//! ([`plan`], a pure function), and replaces itself by clang, so that exit status, signals, standard
//! streams and process ids are clang's own. Where there is nothing to add clang gets what it was given.
//!
//! `deadheat build -- CMD` ([`build`]) runs a build with these drivers in the place of the compiler. Rust has
//! drivers of its own ([`rust`]).

mod build;
mod build_summary;
pub mod cache;
pub mod clang;
pub mod command_line;
pub mod compiler;
mod embedded;
mod error;
pub mod fallback;
pub mod flavour;
pub mod frontend;
mod gcc_only;
mod ignorelist;
pub mod installation;
mod invoke;
mod language;
mod link_inputs;
pub mod link_record;
pub mod linker;
pub mod llvm_parts;
mod log;
mod option_table;
pub mod plan;
mod prefix_map;
pub mod private_build;
mod python_build;
mod response_file;
pub mod rust;
mod sanitizers;
mod target;
mod link_map;
mod test_frameworks;
mod thread_sanitizer;
mod unseen_code;
mod unseen_regions;

pub use error::DriverError;
use invoke::Caller;
pub use language::Language;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

pub use build::{build, variables as build_variables};

/// The names by which a driver may be called, as the last part of `argv[0]`.
fn language_of_name(name: &str) -> Option<Language> {
    // clang-22 and gcc-12 are names of compilers too.
    let stem = match name.rsplit_once('-') {
        Some((stem, version)) if version.chars().all(|c| c.is_ascii_digit() || c == '.') => stem,
        _ => name,
    };
    match stem {
        "deadheat-cc" | "cc" | "gcc" | "clang" | "c99" | "c89" => Some(Language::C),
        "deadheat-c++" | "c++" | "g++" | "clang++" => Some(Language::Cxx),
        _ => None,
    }
}

/// If the program was called as a compiler, by its own name or as `deadheat cc`, the language and the
/// compiler's arguments.
pub fn called_as(arguments: &[OsString]) -> Option<(Language, &[OsString])> {
    let name = Path::new(arguments.first()?).file_name()?.to_str()?;
    if let Some(language) = language_of_name(name) {
        return Some((language, &arguments[1..]));
    }
    match arguments.get(1)?.to_str()? {
        "cc" => Some((Language::C, &arguments[2..])),
        "c++" | "cxx" => Some((Language::Cxx, &arguments[2..])),
        _ => None,
    }
}

/// A program of this installation that is told by its name, not by its arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    /// A C or C++ compiler.
    Compiler(Language),
    /// The Rust compiler.
    Rustc,
    /// The linker that the Rust compiler calls.
    RustLinker,
    /// The linker that clang calls.
    Linker,
    /// `cargo deadheat`.
    Cargo,
    /// What starts each command of a private build.
    BuildStep,
}

/// If the program was called as another tool than `deadheat` itself: which, and that tool's arguments.
pub fn tool(arguments: &[OsString]) -> Option<(Tool, &[OsString])> {
    if let Some((language, rest)) = called_as(arguments) {
        return Some((Tool::Compiler(language), rest));
    }
    match Path::new(arguments.first()?).file_name()?.to_str()? {
        "deadheat-rustc" => return Some((Tool::Rustc, &arguments[1..])),
        "deadheat-rust-linker" => return Some((Tool::RustLinker, &arguments[1..])),
        "ld" | "ld.bfd" | "ld.gold" | "ld.lld" | "ld.mold" => return Some((Tool::Linker, &arguments[1..])),
        "cargo-deadheat" => {
            // Cargo repeats its subcommand's name.
            let repeated = arguments.get(1).is_some_and(|a| a == "deadheat");
            return Some((Tool::Cargo, &arguments[1 + usize::from(repeated)..]));
        }
        _ => {}
    }
    match arguments.get(1)?.to_str()? {
        "rustc" => Some((Tool::Rustc, &arguments[2..])),
        "cargo" => Some((Tool::Cargo, &arguments[2..])),
        private_build::step::COMMAND => Some((Tool::BuildStep, &arguments[2..])),
        _ => None,
    }
}

/// The C compiler behind the drivers.
pub fn uninstrumented_compiler() -> Result<PathBuf, DriverError> {
    Ok(compiler::Compiler::for_questions(frontend::Frontend::Pass, Language::C)?.program)
}

/// Compiles: replaces this process by clang, or says why not. Compilers fail with status 1.
pub fn compile(language: Language, arguments: &[OsString]) -> ExitCode {
    let error = match invoke::run(language, arguments, Caller::User) {
        Ok(never) => match never {},
        Err(error) => error,
    };
    eprintln!("deadheat: error: {error}");
    ExitCode::FAILURE
}

#[cfg(test)]
mod tests {
    use super::*;

    fn called(words: &[&str]) -> Option<(Language, usize)> {
        let words: Vec<OsString> = words.iter().map(OsString::from).collect();
        called_as(&words).map(|(language, rest)| (language, rest.len()))
    }

    #[test]
    fn the_name_decides() {
        assert_eq!(called(&["/opt/bin/deadheat-cc", "-c"]), Some((Language::C, 1)));
        assert_eq!(called(&["deadheat-c++"]), Some((Language::Cxx, 0)));
        assert_eq!(called(&["deadheat", "cc", "a.c"]), Some((Language::C, 1)));
        assert_eq!(called(&["deadheat", "c++", "a.c"]), Some((Language::Cxx, 1)));
        assert_eq!(called(&["/shims/gcc-12", "a.c"]), Some((Language::C, 1)));
        assert_eq!(called(&["g++"]), Some((Language::Cxx, 0)));
        assert_eq!(called(&["deadheat", "hunt"]), None);
        assert_eq!(called(&["deadheat"]), None);
        assert_eq!(called(&[]), None);
    }

    #[test]
    fn rusts_tools_have_their_names() {
        let tool_of = |words: &[&str]| {
            let words: Vec<OsString> = words.iter().map(OsString::from).collect();
            tool(&words).map(|(tool, rest)| (tool, rest.len()))
        };
        assert_eq!(
            tool_of(&["/opt/bin/deadheat-rustc", "rustc", "-vV"]),
            Some((Tool::Rustc, 2))
        );
        assert_eq!(tool_of(&["deadheat", "rustc", "a.rs"]), Some((Tool::Rustc, 1)));
        assert_eq!(tool_of(&["cargo-deadheat", "deadheat", "test"]), Some((Tool::Cargo, 1)));
        assert_eq!(tool_of(&["/opt/lib/deadheat/linker/ld", "-r"]), Some((Tool::Linker, 1)));
        assert_eq!(tool_of(&["cargo-deadheat", "test"]), Some((Tool::Cargo, 1)));
        assert_eq!(tool_of(&["deadheat", "cc"]), Some((Tool::Compiler(Language::C), 0)));
        assert_eq!(tool_of(&["deadheat", "hunt"]), None);
    }
}
