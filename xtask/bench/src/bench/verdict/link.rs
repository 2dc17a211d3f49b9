//! A program's last link step, saved with its objects so that it can be repeated with another runtime.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::{Fallible, empty_directory};

/// The file in a saved link's directory that describes it. It is written last.
const MANIFEST: &str = "link.json";

/// The compiler driver that links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Driver {
    C,
    Cxx,
    Rust,
}

/// The tool that instruments a benchmarked program: deadheat or ThreadSanitizer.
#[derive(Clone, Copy)]
pub enum Toolchain<'a> {
    /// The deadheat installation in this directory.
    Deadheat(&'a Path),
    ThreadSanitizer,
}

impl Toolchain<'_> {
    pub fn name(self) -> &'static str {
        match self {
            Toolchain::Deadheat(_) => "deadheat",
            Toolchain::ThreadSanitizer => "tsan",
        }
    }

    /// The executable of this toolchain's compiler driver for a language.
    pub fn program(self, driver: Driver) -> PathBuf {
        match (self, driver) {
            (Toolchain::Deadheat(dist), Driver::C) => dist.join("bin/deadheat-cc"),
            (Toolchain::Deadheat(dist), Driver::Cxx) => dist.join("bin/deadheat-c++"),
            (Toolchain::Deadheat(dist), Driver::Rust) => dist.join("bin/deadheat-rust-linker"),
            (Toolchain::ThreadSanitizer, Driver::C | Driver::Rust) => "clang-22".into(),
            (Toolchain::ThreadSanitizer, Driver::Cxx) => "clang++-22".into(),
        }
    }

    /// The options for every call of a compiler driver. They also make clang accept code that gcc accepts, as deadheat's drivers do.
    pub fn options(self) -> &'static [&'static str] {
        match self {
            Toolchain::Deadheat(_) => &[],
            Toolchain::ThreadSanitizer => &[
                "-fsanitize=thread",
                "-Wno-c++11-narrowing",
                "-Wno-implicit-function-declaration",
                "-Wno-implicit-int",
                "-Wno-incompatible-function-pointer-types",
                "-Wno-int-conversion",
                "-Wno-register",
                "-Wno-reserved-user-defined-literal",
            ],
        }
    }
}

/// A link command.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub directory: PathBuf,
    pub driver: Driver,
    pub arguments: Vec<String>,
}

impl Link {
    /// Reads what rustc's `--print link-args` wrote: variables, then the linker and its arguments in quotes.
    pub fn from_rustc(printed: &str, directory: &Path) -> Fallible<Link> {
        let start = printed.find(" \"").ok_or("rustc printed no link command")?;
        let words = serde_json::Deserializer::from_str(&printed[start..]).into_iter::<String>();
        Ok(Link {
            directory: directory.to_owned(),
            driver: Driver::Rust,
            arguments: words.skip(1).collect::<Result<_, _>>()?,
        })
    }

    /// Saves the command in `saved`, with copies of its inputs below `tree`, which later builds may overwrite.
    pub fn save(mut self, tree: &Path, saved: &Path) -> Fallible<()> {
        empty_directory(saved)?;
        let output = self.arguments.iter().position(|word| word == "-o");
        let output = output.filter(|at| at + 1 < self.arguments.len());
        let output = output.ok_or("the link command names no output")?;
        self.arguments.drain(output..output + 2);
        let tree = tree.canonicalize()?;
        for (index, word) in self.arguments.iter_mut().enumerate() {
            if let Ok(input) = self.directory.join(&*word).canonicalize()
                && input.starts_with(&tree)
                && input.is_file()
            {
                let name = input.file_name().unwrap_or_default().to_string_lossy();
                let copy = saved.join(format!("{index}-{name}"));
                fs::copy(&input, &copy)?;
                *word = copy.to_string_lossy().into_owned();
            }
        }
        Ok(fs::write(saved.join(MANIFEST), serde_json::to_vec_pretty(&self)?)?)
    }

    /// Whether a link was saved in this directory.
    pub fn is_saved(saved: &Path) -> bool {
        saved.join(MANIFEST).exists()
    }

    /// Repeats a saved link.
    pub fn repeat(saved: &Path, toolchain: Toolchain, output: &Path) -> Fallible<()> {
        let link: Link = serde_json::from_slice(&fs::read(saved.join(MANIFEST))?)?;
        let mut command = Command::new(toolchain.program(link.driver));
        command.args(toolchain.options()).args(&link.arguments);
        run_quietly(command.arg("-o").arg(output).current_dir(&link.directory))
    }
}

/// Runs a compiler. Its diagnostics are shown only if it fails.
pub fn run_quietly(command: &mut Command) -> Fallible<()> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("{program}: {error}"))?;
    if !output.status.success() {
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        return Err(format!("{program}: {}", output.status).into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rustc_link_arguments_are_read_without_variables_and_linker() {
        let printed = "LC_ALL=\"C\" PATH=\"/a:/b\" \"/d/linker\" \"-m64\" \"a b.o\" \"-o\" \"out\"\n";
        let link = Link::from_rustc(printed, Path::new("/tree")).unwrap();
        assert_eq!(link.arguments, ["-m64", "a b.o", "-o", "out"]);
    }
}
