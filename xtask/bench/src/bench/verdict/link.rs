//! A program's last link step, saved with its objects so that it can be repeated with another runtime.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

use super::{BenchResult, recreate_empty_directory};

/// The name of the file that holds a saved link command, in the directory with its object files. It is written last.
const LINK_COMMAND_FILE_NAME: &str = "link.json";

/// The language whose compiler driver links a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LinkDriverLanguage {
    C,
    Cxx,
    Rust,
}

/// The tool that instruments a benchmarked program: deadheat or ThreadSanitizer.
#[derive(Clone, Copy)]
pub enum InstrumentingToolchain<'a> {
    /// The deadheat installation in this directory.
    Deadheat(&'a Path),
    ThreadSanitizer,
}

impl InstrumentingToolchain<'_> {
    pub fn name(self) -> &'static str {
        match self {
            InstrumentingToolchain::Deadheat(_) => "deadheat",
            InstrumentingToolchain::ThreadSanitizer => "tsan",
        }
    }

    /// The executable of this toolchain's compiler driver for a language.
    pub fn compiler_executable(self, driver: LinkDriverLanguage) -> PathBuf {
        match (self, driver) {
            (InstrumentingToolchain::Deadheat(dist), LinkDriverLanguage::C) => dist.join("bin/deadheat-cc"),
            (InstrumentingToolchain::Deadheat(dist), LinkDriverLanguage::Cxx) => dist.join("bin/deadheat-c++"),
            (InstrumentingToolchain::Deadheat(dist), LinkDriverLanguage::Rust) => dist.join("bin/deadheat-rust-linker"),
            (InstrumentingToolchain::ThreadSanitizer, LinkDriverLanguage::C | LinkDriverLanguage::Rust) => {
                "clang-22".into()
            }
            (InstrumentingToolchain::ThreadSanitizer, LinkDriverLanguage::Cxx) => "clang++-22".into(),
        }
    }

    /// The options for every call of a compiler driver. They also make clang accept code that gcc accepts, as deadheat's drivers do.
    pub fn compiler_options(self) -> &'static [&'static str] {
        match self {
            InstrumentingToolchain::Deadheat(_) => &[],
            InstrumentingToolchain::ThreadSanitizer => &[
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

/// The command that links a benchmarked program: its working directory, compiler driver and arguments.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProgramLinkCommand {
    pub directory: PathBuf,
    pub driver: LinkDriverLanguage,
    pub arguments: Vec<String>,
}

impl ProgramLinkCommand {
    /// Parses the link command that rustc's `--print link-args` wrote: environment variables, then the linker and its arguments in quotes.
    pub fn from_rustc_link_args(printed: &str, directory: &Path) -> BenchResult<ProgramLinkCommand> {
        let start = printed.find(" \"").ok_or("rustc printed no link command")?;
        let words = serde_json::Deserializer::from_str(&printed[start..]).into_iter::<String>();
        Ok(ProgramLinkCommand {
            directory: directory.to_owned(),
            driver: LinkDriverLanguage::Rust,
            arguments: words.skip(1).collect::<Result<_, _>>()?,
        })
    }

    /// Saves this link command in the directory `saved`, with copies of its input files that lie below `tree`, since later builds may
    /// overwrite those.
    pub fn save_with_input_files(mut self, tree: &Path, saved: &Path) -> BenchResult<()> {
        recreate_empty_directory(saved)?;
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
        Ok(fs::write(
            saved.join(LINK_COMMAND_FILE_NAME),
            serde_json::to_vec_pretty(&self)?,
        )?)
    }

    /// Whether a link was saved in this directory.
    pub fn is_saved_in(saved: &Path) -> bool {
        saved.join(LINK_COMMAND_FILE_NAME).exists()
    }

    /// Runs the link command that is stored in the directory `saved` again, with this toolchain, and writes the program to `output`.
    pub fn rerun_saved_link(saved: &Path, toolchain: InstrumentingToolchain, output: &Path) -> BenchResult<()> {
        let link: ProgramLinkCommand = serde_json::from_slice(&fs::read(saved.join(LINK_COMMAND_FILE_NAME))?)?;
        let mut command = Command::new(toolchain.compiler_executable(link.driver));
        command.args(toolchain.compiler_options()).args(&link.arguments);
        run_quietly(command.arg("-o").arg(output).current_dir(&link.directory))
    }
}

/// Runs a compiler. Its diagnostics are shown only if it fails.
pub fn run_quietly(command: &mut Command) -> BenchResult<()> {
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
        let link = ProgramLinkCommand::from_rustc_link_args(printed, Path::new("/tree")).unwrap();
        assert_eq!(link.arguments, ["-m64", "a b.o", "-o", "out"]);
    }
}
