//! `deadheat test` without a path, in the sources of a project that deadheat builds itself.

use super::{Place, Test, TestOptions, command};
use crate::cli::project::{Kind, Project};
use crate::cli::refusal::Refusal;
use deadheat_campaign::report::Notice;
use deadheat_campaign::store;
use deadheat_campaign::suite::discovery::BuildSystem;
use std::process::ExitCode;

/// The project to build, if nothing is named and the current directory is neither a build directory nor cargo's.
pub(super) fn project(test: &Test) -> Option<Project> {
    let here = std::env::current_dir().ok()?;
    let is_named = !test.paths.is_empty() || test.command.is_some() || test.pytest || !test.cargo.words().is_empty();
    let project =
        Project::recognise(&here, &test.arguments).filter(|_| !is_named && BuildSystem::of(&here).is_none())?;
    // A makefile anywhere in a cargo workspace only wraps cargo.
    let depth = if project.kind == Kind::Make { usize::MAX } else { 1 };
    let is_cargos = here
        .ancestors()
        .take(depth)
        .any(|above| above.join("Cargo.toml").is_file());
    (!is_cargos).then_some(project)
}

/// Builds a project, and returns where its tests are.
pub(super) fn build(project: &Project) -> Result<Place, Refusal> {
    Ok(match (project.build()?, project.kind) {
        (Some(words), _) => command::in_directory(&words, project.directory())?,
        (None, Kind::Meson) => Place::Build(BuildSystem::Meson, project.directory()),
        (None, _) => Place::Build(BuildSystem::CMake, project.directory()),
    })
}

impl TestOptions {
    /// Builds a project and tests it. Its store is beside the sources, where other commands look first.
    pub(super) fn serve_project(&mut self, project: &Project, notices: Vec<Notice>) -> Result<ExitCode, Refusal> {
        let prepared = self.prepare(&[project.source().into()])?;
        let place = build(project)?;
        self.serve_prepared(
            &[place],
            &prepared,
            Some(project.source().join(store::DIRECTORY)),
            notices,
        )
    }
}
