//! Handles `deadheat test` without a path: recognises the project in the current directory, builds it and tests it.

use super::{Place, ResolvedSuiteOptions, Test, TestOptions, command, pytest, settings_for_test};
use crate::cli::project::{BuildGoal, BuiltProject, ProjectBuildSystem, SourceProject};
use crate::cli::refusal::Refusal;
use deadheat_campaign::report::Notice;
use deadheat_campaign::report::test_result::{TestResult, TestStatusReason};
use deadheat_campaign::store;
use deadheat_campaign::suite::discovery::BuildSystem;
use deadheat_campaign::suite::test_case;
use std::process::ExitCode;

/// The project to build, if the command line names nothing to test and the current directory is neither a build directory nor a cargo
/// project.
pub(super) fn project_to_build(test: &Test) -> Option<SourceProject> {
    let here = std::env::current_dir().ok()?;
    let is_named =
        !test.paths.is_empty() || test.command.is_some() || test.pytest || !test.cargo.cargo_arguments().is_empty();
    // `--` without any option after it forgets the options of the last build.
    let has_arguments = !test.arguments.is_empty() || std::env::args_os().next_back().is_some_and(|last| last == "--");
    let project = SourceProject::detect_in_directory(&here, has_arguments.then_some(&test.arguments));
    let mut project = project.filter(|_| !is_named && BuildSystem::detect_in_directory(&here).is_none())?;
    (project.configuration, project.interpreter) = (test.options.build_config.clone(), test.python.clone());
    let depth = match project.kind {
        // A makefile anywhere in a cargo workspace only wraps cargo.
        ProjectBuildSystem::Make => usize::MAX,
        ProjectBuildSystem::CMake | ProjectBuildSystem::Meson => 1,
        ProjectBuildSystem::Python => 0,
    };
    let is_cargos = here
        .ancestors()
        .take(depth)
        .any(|above| above.join("Cargo.toml").is_file());
    (!is_cargos).then_some(project)
}

/// Whether a test may have lacked something that only the default target builds, such as a plugin or a data file.
pub(super) fn may_need_full_build(test: &TestResult) -> bool {
    test.fails_in_default_schedule()
        || matches!(
            test.reason,
            Some(TestStatusReason::SkipsItself | TestStatusReason::SetupFailed(_))
        )
}

impl TestOptions {
    /// Builds a project and tests it. Findings are stored beside the project's sources, where other commands look for them first.
    pub(super) fn build_and_test_project(
        &mut self,
        project: &SourceProject,
        notices: Vec<Notice>,
    ) -> Result<ExitCode, Refusal> {
        let prepared = self.resolve_options_and_config(&[project.source_directory().into()])?;
        let store = Some(project.source_directory().join(store::DIRECTORY));
        let place = self.build_project(project, &prepared, true)?;
        if let Some(status) =
            self.run_suite_with_resolved_options(&[place], &prepared, store.clone(), notices.clone())?
        {
            return Ok(status);
        }
        anstream::eprintln!(
            "deadheat: a test may need more than its own targets, so all are built and the tests run again"
        );
        let place = self.build_project(project, &prepared, false)?;
        Ok(self
            .run_suite_with_resolved_options(&[place], &prepared, store, notices)?
            .unwrap_or_default())
    }

    /// Builds a project, and returns where its tests are. If `may_narrow` is set and only some tests are selected, only their targets are
    /// built.
    pub(super) fn build_project(
        &mut self,
        project: &SourceProject,
        prepared: &ResolvedSuiteOptions,
        may_narrow: bool,
    ) -> Result<Place, Refusal> {
        let is_skipped = |test: &test_case::SuiteTest| settings_for_test(test, prepared, self.completeness).skip;
        let is_selected = |test: &test_case::SuiteTest| self.passes_name_and_label_filters(test) && !is_skipped(test);
        let wanted = match may_narrow && !(self.filter.is_empty() && self.label.is_empty()) {
            true => BuildGoal::Selection {
                is_selected: &is_selected,
                filters: &self.filter,
            },
            false => BuildGoal::Suite {
                is_skipped: &is_skipped,
            },
        };
        match project.build(wanted)? {
            BuiltProject::Directory {
                system,
                directory,
                configuration,
                is_partial,
            } => {
                (self.build_config, self.has_partial_build) = (configuration.or(self.build_config.take()), is_partial);
                Ok(Place::Build(system, directory))
            }
            BuiltProject::Command {
                launcher,
                words,
                directory,
            } => command::test_source_in_private_build(&launcher, &words, directory),
            BuiltProject::Package { interpreter, directory } => {
                let mut command = pytest::collection_command(Some(interpreter.as_ref()), self.python_threads, &[])?;
                command.environment.retain(|(name, _)| name != "PWD");
                command.directory = directory;
                Ok(Place::Pytest(command))
            }
        }
    }
}
