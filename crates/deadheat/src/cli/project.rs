//! Recognises a CMake, Meson, Make or Python project by its source directory, and builds it in a private copy of the sources.

mod cmake;
mod make;
mod meson;
mod python;
mod steps;
mod targets;
mod test_switch;

pub use targets::Wanted;

use super::refusal::Refusal;
use crate::driver::compiler::Compiler;
use crate::driver::private_build::{self, Change, Needs, PROJECT_BUILD, PrivateBuild};
use deadheat_campaign::input::shell_word;
use deadheat_campaign::suite::discovery::BuildSystem;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use steps::Steps;

/// The name of the file, in deadheat's directory in the project, that records how the build was configured.
const SETTINGS: &str = "settings.json";

/// A build system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// A project with a `CMakeLists.txt`.
    CMake,
    /// A project with a `meson.build`.
    Meson,
    /// A project with a makefile, or with a `configure` script that writes one.
    Make,
    /// A Python package with an extension module.
    Python,
}

/// A project, and all that its build depends on apart from the sources. If any of it changes, the project is built from scratch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Project {
    /// The project's build system.
    pub kind: Kind,
    source: OsString,
    /// The user's arguments for `cmake`, `meson setup`, `make` or `pip install`.
    arguments: Vec<OsString>,
    /// Identifies the tools of the build: the path, size and modification time of deadheat, and the compiler that it uses.
    tool: String,
    /// The user's choice among the configurations of a multi-configuration generator.
    #[serde(default)]
    pub configuration: Option<String>,
    /// The user's Python interpreter.
    #[serde(default)]
    pub interpreter: Option<OsString>,
}

/// The result of a build.
#[derive(Debug)]
pub enum Built {
    /// A build directory that lists its tests.
    Directory {
        /// The build system that has made the build directory.
        system: BuildSystem,
        /// The path of the build directory.
        directory: PathBuf,
        /// The configuration that was built, if the build directory has several.
        configuration: Option<String>,
        /// Whether only the targets of some tests were built.
        is_partial: bool,
    },
    /// A command that builds and runs the tests in a directory. It must be prefixed with `launcher`.
    Command {
        /// The prefix that makes a command run as a step of the private build.
        launcher: Vec<OsString>,
        /// The test command and its arguments.
        words: Vec<OsString>,
        /// The private copy of the sources, in which the command runs.
        directory: PathBuf,
    },
    /// A Python package that is installed in a private virtual environment.
    Package {
        /// The interpreter of the private virtual environment.
        interpreter: PathBuf,
        /// The private copy of the sources.
        directory: PathBuf,
    },
}

impl Project {
    /// Recognises the project whose top directory is `source`. If `arguments` is `None`, the arguments of its last build are used.
    pub fn recognise(source: &Path, arguments: Option<&[OsString]>) -> Option<Project> {
        let has = |name: &str| source.join(name).is_file();
        let kind = match () {
            () if python::is_extension(source) => Kind::Python,
            () if has("CMakeLists.txt") => Kind::CMake,
            () if has("meson.build") => Kind::Meson,
            () if make::FILES.into_iter().chain(["configure", "configure.ac"]).any(has) => Kind::Make,
            () => return None,
        };
        let remembered = || {
            Some(
                Project::configured_in(source)
                    .filter(|last| last.kind == kind)?
                    .arguments,
            )
        };
        let tool = std::env::current_exe().unwrap_or_default();
        let identity = tool.metadata().ok().map(|file| (file.len(), file.modified().ok()));
        Some(Project {
            kind,
            source: source.into(),
            arguments: arguments.map(Into::into).or_else(remembered).unwrap_or_default(),
            tool: format!("{} {identity:?} {}", tool.display(), Compiler::identity()),
            configuration: None,
            interpreter: None,
        })
    }

    /// The project whose private build contains this program or working directory, with the settings of that build.
    pub fn of_program(path: &Path) -> Option<Project> {
        let in_project = || {
            Some(
                path.ancestors()
                    .find(|above| above.ends_with(PROJECT_BUILD))?
                    .to_owned(),
            )
        };
        let original = private_build::original(path).or_else(in_project)?;
        let (source, last) = original
            .ancestors()
            .find_map(|above| Some((above, Project::configured_in(above)?)))?;
        Some(Project {
            configuration: last.configuration,
            interpreter: last.interpreter,
            ..Project::recognise(source, None)?
        })
    }

    fn configured_in(source: &Path) -> Option<Project> {
        serde_json::from_slice(&fs::read(source.join(PROJECT_BUILD).join(SETTINGS)).ok()?).ok()
    }

    /// The project's source directory.
    pub fn source(&self) -> &Path {
        self.source.as_ref()
    }

    /// Brings the build up to date. A Make project is only copied and configured.
    pub fn build(&self, wanted: Wanted<'_>) -> Result<Built, Refusal> {
        self.with_steps(|steps, change| match self.kind {
            Kind::CMake => cmake::build(steps, change, wanted),
            Kind::Meson => meson::build(steps, wanted),
            Kind::Make => make::prepare(steps),
            Kind::Python => python::install(steps, change),
        })
    }

    /// Rebuilds what a program needs after a change. If only the whole test command can show whether the program is still a test, that
    /// command is returned instead, for the caller to run.
    pub fn rebuild(&self, program: &Path) -> Result<Option<Built>, Refusal> {
        match self.kind {
            Kind::Make => self.with_steps(|steps, _| make::rebuild(steps, program)),
            _ => self.build(Wanted::Program(program)).map(|_| None),
        }
    }

    /// Updates the copy of the sources, and runs the steps of a build in it.
    fn with_steps<T>(&self, build: impl FnOnce(&Steps<'_>, Change) -> Result<T, Refusal>) -> Result<T, Refusal> {
        let not_copied =
            |error: io::Error| Refusal::Failed(format!("the project cannot be copied for its build: {error}"));
        let (private, _lock) =
            PrivateBuild::claim(self.source(), &self.source().join(PROJECT_BUILD)).map_err(not_copied)?;
        let words = self
            .arguments
            .iter()
            .map(|word| format!(" {}", shell_word(word.as_encoded_bytes())));
        let options = Some(String::from_iter(words)).filter(|words| !words.is_empty());
        let options = options
            .map(|words| format!(", with the options{words}"))
            .unwrap_or_default();
        anstream::eprintln!("deadheat: building a copy of this {:?} project{options}", self.kind);
        let steps = Steps::new(self, private);
        let change = self.prepare(&steps).map_err(not_copied)?;
        let result = build(&steps, change);
        steps.private.settle().map_err(not_copied)?;
        result
    }

    fn prepare(&self, steps: &Steps<'_>) -> io::Result<Change> {
        let own = self.source().join(PROJECT_BUILD);
        if Project::configured_in(self.source()).as_ref() != Some(self) {
            steps.private.invalidate()?;
            fs::write(own.join(".gitignore"), "*\n")?;
            fs::write(own.join(SETTINGS), serde_json::to_vec(self)?)?;
        }
        let has_build_directory = matches!(self.kind, Kind::CMake | Kind::Meson);
        let change = steps.private.update(&Needs {
            is_incremental: has_build_directory,
            replaces_compilers: self.kind != Kind::Python,
            keeps_assertions: self.kind != Kind::Python && !self.is_given("-DNDEBUG"),
            ordinary_build: None,
        })?;
        fs::create_dir_all(&steps.directory)?;
        let link = own.join(if has_build_directory { "build" } else { "copy" });
        if fs::read_link(&link).ok().as_ref() != Some(&steps.directory) {
            // This removes a link without following it.
            if link.symlink_metadata().is_ok() {
                fs::remove_dir_all(&link)?;
            }
            std::os::unix::fs::symlink(&steps.directory, link)?;
        }
        Ok(change)
    }

    /// Whether one of the user's build arguments contains this text.
    fn is_given(&self, text: &str) -> bool {
        self.arguments.iter().any(|word| word.to_string_lossy().contains(text))
    }
}
