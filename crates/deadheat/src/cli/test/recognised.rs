//! `deadheat test` without a path, in the sources of a project that deadheat builds itself.

use super::{Place, Prepared, Test, TestOptions, command, pytest, settings};
use crate::cli::project::{Built, Kind, Project, Wanted};
use crate::cli::refusal::Refusal;
use deadheat_campaign::report::Notice;
use deadheat_campaign::report::test_result::{Reason, TestResult};
use deadheat_campaign::store;
use deadheat_campaign::suite::discovery::BuildSystem;
use deadheat_campaign::suite::test_case;
use std::process::ExitCode;

/// The project to build, if the command line names nothing to test and the current directory is neither a build directory nor a cargo
/// project.
pub(super) fn project(test: &Test) -> Option<Project> {
    let here = std::env::current_dir().ok()?;
    let is_named = !test.paths.is_empty() || test.command.is_some() || test.pytest || !test.cargo.words().is_empty();
    // `--` without any option after it forgets the options of the last build.
    let has_arguments = !test.arguments.is_empty() || std::env::args_os().next_back().is_some_and(|last| last == "--");
    let project = Project::recognise(&here, has_arguments.then_some(&test.arguments));
    let mut project = project.filter(|_| !is_named && BuildSystem::of(&here).is_none())?;
    (project.configuration, project.interpreter) = (test.options.build_config.clone(), test.python.clone());
    let depth = match project.kind {
        // A makefile anywhere in a cargo workspace only wraps cargo.
        Kind::Make => usize::MAX,
        Kind::CMake | Kind::Meson => 1,
        Kind::Python => 0,
    };
    let is_cargos = here
        .ancestors()
        .take(depth)
        .any(|above| above.join("Cargo.toml").is_file());
    (!is_cargos).then_some(project)
}

/// Whether a test may have lacked something that only the default target builds, such as a plugin or a data file.
pub(super) fn may_lack_target(test: &TestResult) -> bool {
    test.fails_by_itself() || matches!(test.reason, Some(Reason::SkipsItself | Reason::SetupFailed(_)))
}

impl TestOptions {
    /// Builds a project and tests it. Its store is beside the sources, where other commands look first.
    pub(super) fn serve_project(&mut self, project: &Project, notices: Vec<Notice>) -> Result<ExitCode, Refusal> {
        let prepared = self.prepare(&[project.source().into()])?;
        let store = Some(project.source().join(store::DIRECTORY));
        let place = self.build(project, &prepared, true)?;
        if let Some(status) = self.serve_prepared(&[place], &prepared, store.clone(), notices.clone())? {
            return Ok(status);
        }
        anstream::eprintln!(
            "deadheat: a test may need more than its own targets, so all are built and the tests run again"
        );
        let place = self.build(project, &prepared, false)?;
        Ok(self
            .serve_prepared(&[place], &prepared, store, notices)?
            .unwrap_or_default())
    }

    /// Builds a project, and returns where its tests are. If `may_narrow` is set and only some tests are selected, only their targets are
    /// built.
    pub(super) fn build(&mut self, project: &Project, prepared: &Prepared, may_narrow: bool) -> Result<Place, Refusal> {
        let is_skipped = |test: &test_case::Test| settings(test, prepared, self.completeness).skip;
        let is_selected = |test: &test_case::Test| self.selects(test) && !is_skipped(test);
        let wanted = match may_narrow && !(self.filter.is_empty() && self.label.is_empty()) {
            true => Wanted::Selection {
                is_selected: &is_selected,
                filters: &self.filter,
            },
            false => Wanted::Suite {
                is_skipped: &is_skipped,
            },
        };
        match project.build(wanted)? {
            Built::Directory {
                system,
                directory,
                configuration,
                is_partial,
            } => {
                (self.build_config, self.has_partial_build) = (configuration.or(self.build_config.take()), is_partial);
                Ok(Place::Build(system, directory))
            }
            Built::Command {
                launcher,
                words,
                directory,
            } => command::in_private_build(&launcher, &words, directory),
            Built::Package { interpreter, directory } => {
                let mut command = pytest::command(Some(interpreter.as_ref()), self.python_threads, &[])?;
                command.environment.retain(|(name, _)| name != "PWD");
                command.directory = directory;
                Ok(Place::Pytest(command))
            }
        }
    }
}
