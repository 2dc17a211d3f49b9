//! Configures and builds with Meson: at `-O1`, with debug information and with assertions.

use super::steps::Steps;
use super::targets::{self, Listed, Target, Wanted};
use super::{Built, test_switch};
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
    target_sources: Vec<Sources>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Sources {
    sources: Vec<PathBuf>,
    parameters: Vec<String>,
}

pub(super) fn build(steps: &Steps<'_>, wanted: Wanted<'_>) -> Result<Built, Refusal> {
    let project = steps.project;
    if !steps.directory.join("build.ninja").exists() {
        let mut setup = steps.command("meson")?;
        setup.arg("setup");
        // Meson refuses an option that is given in two forms.
        setup.args((!project.is_given("optimization") && !project.is_given("buildtype")).then_some("-Doptimization=1"));
        setup.args((!project.is_given("werror")).then_some("-Dwerror=false"));
        steps.configure(setup.args(&project.arguments).arg(".").arg(&steps.source))?;
    }
    // The lists of tests and targets must be up to date before anything is built.
    let regenerate = || steps.configure(steps.command("ninja")?.arg("build.ninja"));
    regenerate()?;
    if introspect::<MesonTest>(steps, "tests")?.is_empty() {
        let options: Vec<MesonOption> = introspect(steps, "buildoptions")?;
        let options = options
            .iter()
            .filter(|option| test_switch::enables_tests(&option.name, ""));
        let off = options.filter_map(|option| match &option.value {
            value if *value == false => Some((&*option.name, "true")),
            value if *value == "disabled" => Some((&*option.name, "enabled")),
            _ => None,
        });
        test_switch::enable(project, off, |words| {
            steps.configure(steps.command("meson")?.args(["configure", "."]).args(words))?;
            regenerate()
        })?;
    }
    let (tests, targets) = listed(steps)?;
    let choice = targets::choose(wanted, &tests, &targets);
    let mut ninja = steps.command("ninja")?;
    ninja.args(choice.needs_all.then_some("all"));
    steps.run(ninja.args(choice.targets.iter().map(|target| &target.name)))?;
    Ok(Built::Directory {
        system: BuildSystem::Meson,
        directory: steps.directory.clone(),
        configuration: None,
        is_partial: !choice.needs_all,
    })
}

fn introspect<T: DeserializeOwned>(steps: &Steps<'_>, name: &str) -> Result<Vec<T>, Refusal> {
    let file = format!("meson-info/intro-{name}.json");
    let read = || Ok::<_, std::io::Error>(serde_json::from_slice(&std::fs::read(steps.directory.join(&file))?)?);
    read().map_err(|error| Refusal::Failed(format!("Meson's {file} cannot be read: {error}")))
}

fn listed(steps: &Steps<'_>) -> Result<(Vec<Listed>, Vec<Target>), Refusal> {
    let mut all: Vec<MesonTarget> = introspect(steps, "targets")?;
    all.retain(|target| !target.filename.is_empty());
    let target = |target: &MesonTarget| {
        let (file, groups) = (&target.filename[0], target.target_sources.iter());
        Target {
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
        Listed {
            test,
            targets,
            is_script: first.is_none(),
            is_placeholder: false,
        }
    };
    let tests = BuildSystem::Meson.tests(&steps.directory, None, &mut Vec::new());
    let tests = tests.map_err(|error| Refusal::Failed(error.to_string()))?.into_iter();
    Ok((
        tests.zip(introspect(steps, "tests")?).map(describe).collect(),
        all.iter().map(target).collect(),
    ))
}
