//! Recognises a CMake, Meson, Make or Python project by its source directory, and builds it in a private copy of the sources.

mod cmake;
mod make;
mod meson;
mod python;
mod steps;
mod targets;
mod test_switch;

pub use targets::BuildGoal;

use super::refusal::Refusal;
use crate::driver::compiler::Compiler;
use crate::driver::private_build::{self, Needs, PROJECT_BUILD_DIR_NAME, PrivateBuild, ProjectCopyChange};
use deadheat_campaign::input::shell_word;
use deadheat_campaign::suite::discovery::BuildSystem;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use steps::BuildCommandRunner;

/// The name of the file, in deadheat's directory in the project, that records how the build was configured.
const BUILD_SETTINGS_FILE: &str = "settings.json";

/// A build system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProjectBuildSystem {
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
pub struct SourceProject {
    /// The project's build system.
    pub kind: ProjectBuildSystem,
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

/// The result of building a project, which says how its tests are found: in a build directory, by a test command, or in a Python package.
#[derive(Debug)]
pub enum BuiltProject {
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
        /// The words to put before a command so that it runs in the private copy of the project, like a step of deadheat's build.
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

impl SourceProject {
    /// Recognises the project whose top directory is `source`. If `arguments` is `None`, the arguments of its last build are used.
    pub fn detect_in_directory(source: &Path, arguments: Option<&[OsString]>) -> Option<SourceProject> {
        let has = |name: &str| source.join(name).is_file();
        let kind = match () {
            () if python::is_extension_package(source) => ProjectBuildSystem::Python,
            () if has("CMakeLists.txt") => ProjectBuildSystem::CMake,
            () if has("meson.build") => ProjectBuildSystem::Meson,
            () if make::MAKEFILE_NAMES
                .into_iter()
                .chain(["configure", "configure.ac"])
                .any(has) =>
            {
                ProjectBuildSystem::Make
            }
            () => return None,
        };
        let remembered = || {
            Some(
                SourceProject::read_last_build_settings(source)
                    .filter(|last| last.kind == kind)?
                    .arguments,
            )
        };
        let tool = std::env::current_exe().unwrap_or_default();
        let identity = tool.metadata().ok().map(|file| (file.len(), file.modified().ok()));
        Some(SourceProject {
            kind,
            source: source.into(),
            arguments: arguments.map(Into::into).or_else(remembered).unwrap_or_default(),
            tool: format!("{} {identity:?} {}", tool.display(), Compiler::identity()),
            configuration: None,
            interpreter: None,
        })
    }

    /// The project whose instrumented build (in a private copy of the sources) contains this program or working directory, with the
    /// settings of that build.
    pub fn from_built_program(path: &Path) -> Option<SourceProject> {
        let in_project = || {
            Some(
                path.ancestors()
                    .find(|above| above.ends_with(PROJECT_BUILD_DIR_NAME))?
                    .to_owned(),
            )
        };
        let original = private_build::original_path_of_copy(path).or_else(in_project)?;
        let (source, last) = original
            .ancestors()
            .find_map(|above| Some((above, SourceProject::read_last_build_settings(above)?)))?;
        Some(SourceProject {
            configuration: last.configuration,
            interpreter: last.interpreter,
            ..SourceProject::detect_in_directory(source, None)?
        })
    }

    fn read_last_build_settings(source: &Path) -> Option<SourceProject> {
        serde_json::from_slice(&fs::read(source.join(PROJECT_BUILD_DIR_NAME).join(BUILD_SETTINGS_FILE)).ok()?).ok()
    }

    /// The project's source directory.
    pub fn source_directory(&self) -> &Path {
        self.source.as_ref()
    }

    /// Brings the instrumented build of the project up to date, as far as the `wanted` tests need it. A Make project is only copied and
    /// configured.
    pub fn build(&self, wanted: BuildGoal<'_>) -> Result<BuiltProject, Refusal> {
        self.build_in_private_copy(|steps, change| match self.kind {
            ProjectBuildSystem::CMake => cmake::build(steps, change, wanted),
            ProjectBuildSystem::Meson => meson::build(steps, wanted),
            ProjectBuildSystem::Make => make::prepare_test_command(steps),
            ProjectBuildSystem::Python => python::install_in_private_venv(steps, change),
        })
    }

    /// Rebuilds what a program needs after a change. If only the whole test command can show whether the program is still a test, that
    /// command is returned instead, for the caller to run.
    pub fn rebuild(&self, program: &Path) -> Result<Option<BuiltProject>, Refusal> {
        match self.kind {
            ProjectBuildSystem::Make => self.build_in_private_copy(|steps, _| make::rebuild_program(steps, program)),
            _ => self.build(BuildGoal::Program(program)).map(|_| None),
        }
    }

    /// Updates the private copy of the project's sources, and calls `build` with a runner for build commands in that copy.
    fn build_in_private_copy<T>(
        &self,
        build: impl FnOnce(&BuildCommandRunner<'_>, ProjectCopyChange) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let not_copied =
            |error: io::Error| Refusal::Failed(format!("the project cannot be copied for its build: {error}"));
        let (private, _lock) = PrivateBuild::claim(
            self.source_directory(),
            &self.source_directory().join(PROJECT_BUILD_DIR_NAME),
        )
        .map_err(not_copied)?;
        let words = self
            .arguments
            .iter()
            .map(|word| format!(" {}", shell_word(word.as_encoded_bytes())));
        let options = Some(String::from_iter(words)).filter(|words| !words.is_empty());
        let options = options
            .map(|words| format!(", with the options{words}"))
            .unwrap_or_default();
        anstream::eprintln!("deadheat: building a copy of this {:?} project{options}", self.kind);
        let steps = BuildCommandRunner::new(self, private);
        let change = self.update_private_copy(&steps).map_err(not_copied)?;
        let result = build(&steps, change);
        steps.private.settle().map_err(not_copied)?;
        result
    }

    fn update_private_copy(&self, steps: &BuildCommandRunner<'_>) -> io::Result<ProjectCopyChange> {
        let own = self.source_directory().join(PROJECT_BUILD_DIR_NAME);
        if SourceProject::read_last_build_settings(self.source_directory()).as_ref() != Some(self) {
            steps.private.invalidate_copy()?;
            fs::write(own.join(".gitignore"), "*\n")?;
            fs::write(own.join(BUILD_SETTINGS_FILE), serde_json::to_vec(self)?)?;
        }
        let has_build_directory = matches!(self.kind, ProjectBuildSystem::CMake | ProjectBuildSystem::Meson);
        let change = steps.private.update(&Needs {
            is_incremental: has_build_directory,
            replaces_compilers: self.kind != ProjectBuildSystem::Python,
            keeps_assertions: self.kind != ProjectBuildSystem::Python && !self.has_argument_containing("-DNDEBUG"),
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
    fn has_argument_containing(&self, text: &str) -> bool {
        self.arguments.iter().any(|word| word.to_string_lossy().contains(text))
    }
}
