//! Configures and builds with Meson: at `-O1`, with debug information and with assertions.

use super::steps::BuildCommandRunner;
use super::targets::{self, BuildGoal, BuildTarget, TestWithBuildTargets};
use super::{BuiltProject, test_switch};
use crate::cli::refusal::Refusal;
use deadheat_campaign::suite::discovery::BuildSystem;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::path::PathBuf;

#[derive(Deserialize)]
struct MesonOption {
    name: String,
    value: serde_json::Value,
}

#[derive(Deserialize)]
struct MesonTest {
    /// The ids of the targets that the test depends on.
    depends: Vec<String>,
    cmd: Vec<PathBuf>,
}

#[derive(Deserialize)]
struct MesonTarget {
    id: String,
    #[serde(rename = "type")]
    kind: String,
    filename: Vec<PathBuf>,
    target_sources: Vec<MesonTargetSources>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MesonTargetSources {
    sources: Vec<PathBuf>,
    parameters: Vec<String>,
}

pub(super) fn build(steps: &BuildCommandRunner<'_>, wanted: BuildGoal<'_>) -> Result<BuiltProject, Refusal> {
    let project = steps.project;
    if !steps.directory.join("build.ninja").exists() {
        let mut setup = steps.new_build_command("meson")?;
        setup.arg("setup");
        // Meson refuses an option that is given in two forms.
        setup.args(
            (!project.has_argument_containing("optimization") && !project.has_argument_containing("buildtype"))
                .then_some("-Doptimization=1"),
        );
        setup.args((!project.has_argument_containing("werror")).then_some("-Dwerror=false"));
        steps.run_configure_command(setup.args(&project.arguments).arg(".").arg(&steps.source))?;
    }
    // The lists of tests and targets must be up to date before anything is built.
    let regenerate = || steps.run_configure_command(steps.new_build_command("ninja")?.arg("build.ninja"));
    regenerate()?;
    if read_introspection_file::<MesonTest>(steps, "tests")?.is_empty() {
        let options: Vec<MesonOption> = read_introspection_file(steps, "buildoptions")?;
        let options = options
            .iter()
            .filter(|option| test_switch::is_enable_tests_option(&option.name, ""));
        let off = options.filter_map(|option| match &option.value {
            value if *value == false => Some((&*option.name, "true")),
            value if *value == "disabled" => Some((&*option.name, "enabled")),
            _ => None,
        });
        test_switch::reconfigure_with_test_options(project, off, |words| {
            steps.run_configure_command(steps.new_build_command("meson")?.args(["configure", "."]).args(words))?;
            regenerate()
        })?;
    }
    let (tests, targets) = list_tests_and_targets(steps)?;
    let choice = targets::choose_targets_to_build(wanted, &tests, &targets);
    let mut ninja = steps.new_build_command("ninja")?;
    ninja.args(choice.needs_all.then_some("all"));
    steps.run_build_command(ninja.args(choice.targets.iter().map(|target| &target.name)))?;
    Ok(BuiltProject::Directory {
        system: BuildSystem::Meson,
        directory: steps.directory.clone(),
        configuration: None,
        is_partial: !choice.needs_all,
    })
}

fn read_introspection_file<T: DeserializeOwned>(steps: &BuildCommandRunner<'_>, name: &str) -> Result<Vec<T>, Refusal> {
    let file = format!("meson-info/intro-{name}.json");
    let read = || Ok::<_, std::io::Error>(serde_json::from_slice(&std::fs::read(steps.directory.join(&file))?)?);
    read().map_err(|error| Refusal::Failed(format!("Meson's {file} cannot be read: {error}")))
}

fn list_tests_and_targets(
    steps: &BuildCommandRunner<'_>,
) -> Result<(Vec<TestWithBuildTargets>, Vec<BuildTarget>), Refusal> {
    let mut all: Vec<MesonTarget> = read_introspection_file(steps, "targets")?;
    all.retain(|target| !target.filename.is_empty());
    let target = |target: &MesonTarget| {
        let (file, groups) = (&target.filename[0], target.target_sources.iter());
        BuildTarget {
            name: file
                .strip_prefix(&steps.directory)
                .unwrap_or(file)
                .to_string_lossy()
                .into_owned(),
            file: file.clone(),
            is_plugin: target.kind == "shared module",
            sources: groups.clone().flat_map(|group| group.sources.clone()).collect(),
            options: Vec::from_iter(groups.flat_map(|group| group.parameters.clone())).join(" "),
        }
    };
    let describe = |(test, own): (_, MesonTest)| {
        let first = all.iter().position(|target| target.filename.first() == own.cmd.first());
        let others = (0..all.len()).filter(|other| Some(*other) != first && own.depends.contains(&all[*other].id));
        let targets = first.into_iter().chain(others).collect();
        TestWithBuildTargets {
            test,
            targets,
            is_script: first.is_none(),
            is_placeholder: false,
        }
    };
    let tests = BuildSystem::Meson.list_test_commands(&steps.directory, None, &mut Vec::new());
    let tests = tests.map_err(|error| Refusal::Failed(error.to_string()))?.into_iter();
    Ok((
        tests
            .zip(read_introspection_file(steps, "tests")?)
            .map(describe)
            .collect(),
        all.iter().map(target).collect(),
    ))
}
