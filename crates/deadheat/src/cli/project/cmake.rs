//! Configures and builds with CMake: at `-O1`, with debug information and with assertions.

mod code_model;

use super::steps::Steps;
use super::targets::{self, Listed, Target, Wanted};
use super::{Built, test_switch};
use crate::cli::refusal::Refusal;
use crate::driver::installation;
use crate::driver::private_build::Change;
use code_model::CodeModel;
use deadheat_campaign::suite::discovery::BuildSystem;
use std::collections::BTreeSet;
use std::fs;
use std::num::NonZero;

const CONFIGURATION: &str = "RelWithDebInfo";
/// The file in the build directory that lists the targets that were built by name. The default target may lack them.
const NAMED_TARGETS: &str = "deadheat-targets.txt";

pub(super) fn build(steps: &Steps<'_>, change: Change, wanted: Wanted<'_>) -> Result<Built, Refusal> {
    let failed = |error: std::io::Error| Refusal::Failed(format!("CMake's list of targets cannot be read: {error}"));
    let has = |name: &str| steps.directory.join(name).exists();
    // A project may find its tests by their file names, and the targets must be known before the build tool runs.
    if change != Change::None || !has("Makefile") && !has("build.ninja") {
        code_model::request(&steps.directory).map_err(failed)?;
        configure(steps, &[])?;
    }
    let read = || {
        CodeModel::read(
            &steps.directory,
            steps.project.configuration.as_deref().unwrap_or(CONFIGURATION),
        )
    };
    let mut model = read().map_err(failed)?;
    let mut tests = listed(steps, &model)?;
    // Some projects have tests only with an option, and some only in a debug build.
    let debug = ["-DCMAKE_BUILD_TYPE=Debug".into()];
    for is_debug in [false, true] {
        if !tests.is_empty() || is_debug && steps.project.is_given("CMAKE_BUILD_TYPE") {
            break;
        }
        if is_debug {
            anstream::eprintln!(
                "deadheat: the project has no tests, so it is configured with {}",
                debug[0]
            );
            configure(steps, &debug)?;
        }
        enable_tests(steps)?;
        model = read().map_err(failed)?;
        tests = listed(steps, &model)?;
    }
    let choice = targets::choose(wanted, &tests, &model.targets);
    if choice.needs_all {
        build_targets(steps, &model, &[])?;
    }
    let named = fs::read_to_string(steps.directory.join(NAMED_TARGETS)).unwrap_or_default();
    let mut named = BTreeSet::from_iter(named.lines());
    let mut further = choice.targets;
    if choice.needs_all && tests.iter().any(|listed| listed.is_script) {
        further.extend(model.of_check_target());
    }
    further.retain(|target| !choice.needs_all || !target.file.exists() || named.contains(&*target.name));
    named.extend(further.iter().map(|target| &*target.name));
    fs::write(steps.directory.join(NAMED_TARGETS), Vec::from_iter(named).join("\n")).map_err(failed)?;
    if let Some(Err(failure)) = (!further.is_empty()).then(|| build_targets(steps, &model, &further)) {
        if matches!(wanted, Wanted::Program(_)) {
            return Err(failure);
        }
        // The other tests can still be checked. One whose build has failed must not run as it was before.
        for target in further
            .iter()
            .filter(|target| further.len() == 1 || build_targets(steps, &model, &[target]).is_err())
        {
            if target.file.exists() {
                fs::remove_file(&target.file).map_err(failed)?;
            }
        }
    }
    Ok(Built::Directory {
        system: BuildSystem::CMake,
        directory: steps.directory.clone(),
        configuration: model.configuration,
        is_partial: !choice.needs_all,
    })
}

fn configure(steps: &Steps<'_>, more: &[String]) -> Result<(), Refusal> {
    let mut cmake = steps.command("cmake")?;
    cmake.args(["--no-warn-unused-cli", "-B."]);
    if !steps.directory.join("CMakeCache.txt").exists() {
        cmake.arg(format!("-DCMAKE_BUILD_TYPE={CONFIGURATION}"));
    }
    for language in ["C", "CXX"] {
        cmake.args(["RELWITHDEBINFO", "DEBUG"].map(|kind| format!("-DCMAKE_{language}_FLAGS_{kind}=-O1 -g")));
        // For interprocedural optimisation CMake wants LLVM's own archiver, but deadheat's compiler makes plain objects.
        for tool in ["ar", "ranlib"] {
            let path = installation::which(tool.as_ref());
            cmake.args(
                path.map(|path| format!("-DCMAKE_{language}_COMPILER_{}={}", tool.to_uppercase(), path.display())),
            );
        }
    }
    steps.configure(
        cmake
            .arg("-S")
            .arg(&steps.source)
            .args(more)
            .args(&steps.project.arguments),
    )
}

fn enable_tests(steps: &Steps<'_>) -> Result<(), Refusal> {
    let cache = fs::read(steps.directory.join("CMakeCache.txt")).unwrap_or_default();
    let cache = String::from_utf8_lossy(&cache);
    let name = cache
        .lines()
        .find_map(|line| line.strip_prefix("CMAKE_PROJECT_NAME:STATIC="));
    let options = cache.lines().filter_map(|line| line.split_once(":BOOL="));
    let off = options.filter(|(_, value)| ["OFF", "FALSE", "NO", "0"].contains(&&*value.to_uppercase()));
    let off = off.filter(|(option, _)| test_switch::enables_tests(option, name.unwrap_or_default()));
    test_switch::enable(steps.project, off.map(|(option, _)| (option, "ON")), |words| {
        configure(steps, words)
    })
}

/// Builds these targets, or the default one if there are none.
fn build_targets(steps: &Steps<'_>, model: &CodeModel, targets: &[&Target]) -> Result<(), Refusal> {
    let mut build = steps.command("cmake")?;
    build.args(["--build", "."]);
    build.args(model.configuration.iter().flat_map(|name| ["--config", name]));
    if std::env::var_os("CMAKE_BUILD_PARALLEL_LEVEL").is_none() {
        build.arg(format!(
            "-j{}",
            std::thread::available_parallelism().map_or(1, NonZero::get)
        ));
    }
    build.args((!targets.is_empty()).then_some("--target"));
    steps.run(build.args(targets.iter().map(|target| &target.name)))
}

/// The tests that CTest lists, each with its targets. CTest's JSON has no command for a test that is not built, but its verbose text names
/// the file.
fn listed(steps: &Steps<'_>, model: &CodeModel) -> Result<Vec<Listed>, Refusal> {
    let configuration = model.configuration.as_deref();
    let tests = BuildSystem::CMake.tests(&steps.directory, configuration, &mut Vec::new());
    let tests = tests.map_err(|error| Refusal::Failed(error.to_string()))?;
    let mut ctest = steps.command("ctest")?;
    ctest
        .args(["-N", "-V"])
        .args(configuration.into_iter().flat_map(|name| ["-C", name]));
    let text = steps.output(&mut ctest)?;
    let mut lines = text.lines();
    let ends_test = |line: &str| {
        line.trim_start()
            .strip_prefix("Test")
            .is_some_and(|rest| rest.trim_start().starts_with('#'))
    };
    let describe = |mut test: deadheat_campaign::suite::test_case::Test| {
        let own = Vec::from_iter(lines.by_ref().take_while(|line| !ends_test(line)));
        let missing = own
            .iter()
            .find_map(|line| line.strip_prefix("Could not find executable "));
        let program = missing.map_or_else(|| test.program.file.clone(), Into::into);
        let placeholder = test.name.split_once("_NOT_BUILT").map(|(target, _)| target);
        let is_program = |target: &Target| {
            target.file == program
                || Some(&*target.name) == placeholder
                || program.is_relative() && target.file.file_name() == program.file_name()
        };
        let first = model.targets.iter().position(is_program);
        let is_named = |target: &Target| {
            let file = target.file.to_string_lossy();
            let ends_there = |(at, _): (usize, &str), line: &str| {
                !line[at + file.len()..].starts_with(|c: char| c.is_alphanumeric() || "_-./".contains(c))
            };
            let named = own
                .iter()
                .filter(|line| line.contains(": Test command:") || line.contains('='));
            named
                .into_iter()
                .any(|line| line.match_indices(&*file).any(|found| ends_there(found, line)))
        };
        let others = (0..model.targets.len()).filter(|other| Some(*other) != first && is_named(&model.targets[*other]));
        let (targets, is_placeholder) = (first.into_iter().chain(others).collect(), placeholder.is_some());
        test.group = first
            .and_then(|first| model.targets[first].file.file_name())
            .map_or(test.group, |name| name.to_string_lossy().into());
        Listed {
            test,
            targets,
            is_script: first.is_none(),
            is_placeholder,
        }
    };
    Ok(tests.into_iter().map(describe).collect())
}
