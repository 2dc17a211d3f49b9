//! Configures and builds with CMake: at `-O1`, with debug information and with assertions.

mod code_model;

use super::steps::BuildCommandRunner;
use super::targets::{self, BuildGoal, BuildTarget, TestWithBuildTargets};
use super::{BuiltProject, test_switch};
use crate::cli::refusal::Refusal;
use crate::driver::installation;
use crate::driver::private_build::ProjectCopyChange;
use code_model::CodeModel;
use deadheat_campaign::suite::discovery::BuildSystem;
use std::collections::BTreeSet;
use std::fs;
use std::num::NonZero;

const DEFAULT_BUILD_TYPE: &str = "RelWithDebInfo";
/// The file in the build directory that lists the targets that were built by name. The default target may lack them.
const EXPLICITLY_BUILT_TARGETS_FILE: &str = "deadheat-targets.txt";

pub(super) fn build(
    steps: &BuildCommandRunner<'_>,
    change: ProjectCopyChange,
    wanted: BuildGoal<'_>,
) -> Result<BuiltProject, Refusal> {
    let failed = |error: std::io::Error| Refusal::Failed(format!("CMake's list of targets cannot be read: {error}"));
    let has = |name: &str| steps.directory.join(name).exists();
    // A project may find its tests by their file names, and the targets must be known before the build tool runs.
    if change != ProjectCopyChange::None || !has("Makefile") && !has("build.ninja") {
        code_model::request_code_model(&steps.directory).map_err(failed)?;
        run_cmake_configure(steps, &[])?;
    }
    let read = || {
        CodeModel::read_from_file_api(
            &steps.directory,
            steps.project.configuration.as_deref().unwrap_or(DEFAULT_BUILD_TYPE),
        )
    };
    let mut model = read().map_err(failed)?;
    let mut tests = list_tests_with_targets(steps, &model)?;
    // Some projects have tests only with an option, and some only in a debug build.
    let debug = ["-DCMAKE_BUILD_TYPE=Debug".into()];
    for is_debug in [false, true] {
        if !tests.is_empty() || is_debug && steps.project.has_argument_containing("CMAKE_BUILD_TYPE") {
            break;
        }
        if is_debug {
            anstream::eprintln!(
                "deadheat: the project has no tests, so it is configured with {}",
                debug[0]
            );
            run_cmake_configure(steps, &debug)?;
        }
        turn_on_test_options(steps)?;
        model = read().map_err(failed)?;
        tests = list_tests_with_targets(steps, &model)?;
    }
    let choice = targets::choose_targets_to_build(wanted, &tests, &model.targets);
    if choice.needs_all {
        build_targets(steps, &model, &[])?;
    }
    let named = fs::read_to_string(steps.directory.join(EXPLICITLY_BUILT_TARGETS_FILE)).unwrap_or_default();
    let mut named = BTreeSet::from_iter(named.lines());
    let mut further = choice.targets;
    if choice.needs_all && tests.iter().any(|listed| listed.is_script) {
        further.extend(model.dependencies_of_check_targets());
    }
    further.retain(|target| !choice.needs_all || !target.file.exists() || named.contains(&*target.name));
    named.extend(further.iter().map(|target| &*target.name));
    fs::write(
        steps.directory.join(EXPLICITLY_BUILT_TARGETS_FILE),
        Vec::from_iter(named).join("\n"),
    )
    .map_err(failed)?;
    if let Some(Err(failure)) = (!further.is_empty()).then(|| build_targets(steps, &model, &further)) {
        if matches!(wanted, BuildGoal::Program(_)) {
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
    Ok(BuiltProject::Directory {
        system: BuildSystem::CMake,
        directory: steps.directory.clone(),
        configuration: model.configuration,
        is_partial: !choice.needs_all,
    })
}

fn run_cmake_configure(steps: &BuildCommandRunner<'_>, more: &[String]) -> Result<(), Refusal> {
    let mut cmake = steps.new_build_command("cmake")?;
    cmake.args(["--no-warn-unused-cli", "-B."]);
    if !steps.directory.join("CMakeCache.txt").exists() {
        cmake.arg(format!("-DCMAKE_BUILD_TYPE={DEFAULT_BUILD_TYPE}"));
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
    steps.run_configure_command(
        cmake
            .arg("-S")
            .arg(&steps.source)
            .args(more)
            .args(&steps.project.arguments),
    )
}

fn turn_on_test_options(steps: &BuildCommandRunner<'_>) -> Result<(), Refusal> {
    let cache = fs::read(steps.directory.join("CMakeCache.txt")).unwrap_or_default();
    let cache = String::from_utf8_lossy(&cache);
    let name = cache
        .lines()
        .find_map(|line| line.strip_prefix("CMAKE_PROJECT_NAME:STATIC="));
    let options = cache.lines().filter_map(|line| line.split_once(":BOOL="));
    let off = options.filter(|(_, value)| ["OFF", "FALSE", "NO", "0"].contains(&&*value.to_uppercase()));
    let off = off.filter(|(option, _)| test_switch::is_enable_tests_option(option, name.unwrap_or_default()));
    test_switch::reconfigure_with_test_options(steps.project, off.map(|(option, _)| (option, "ON")), |words| {
        run_cmake_configure(steps, words)
    })
}

/// Builds these targets, or the default one if there are none.
fn build_targets(steps: &BuildCommandRunner<'_>, model: &CodeModel, targets: &[&BuildTarget]) -> Result<(), Refusal> {
    let mut build = steps.new_build_command("cmake")?;
    build.args(["--build", "."]);
    build.args(model.configuration.iter().flat_map(|name| ["--config", name]));
    if std::env::var_os("CMAKE_BUILD_PARALLEL_LEVEL").is_none() {
        build.arg(format!(
            "-j{}",
            std::thread::available_parallelism().map_or(1, NonZero::get)
        ));
    }
    build.args((!targets.is_empty()).then_some("--target"));
    steps.run_build_command(build.args(targets.iter().map(|target| &target.name)))
}

/// The tests that CTest lists, each with its targets. CTest's JSON has no command for a test that is not built, but its verbose text names
/// the file.
fn list_tests_with_targets(
    steps: &BuildCommandRunner<'_>,
    model: &CodeModel,
) -> Result<Vec<TestWithBuildTargets>, Refusal> {
    let configuration = model.configuration.as_deref();
    let tests = BuildSystem::CMake.list_test_commands(&steps.directory, configuration, &mut Vec::new());
    let tests = tests.map_err(|error| Refusal::Failed(error.to_string()))?;
    let mut ctest = steps.new_build_command("ctest")?;
    ctest
        .args(["-N", "-V"])
        .args(configuration.into_iter().flat_map(|name| ["-C", name]));
    let text = steps.capture_stdout(&mut ctest)?;
    let mut lines = text.lines();
    let ends_test = |line: &str| {
        line.trim_start()
            .strip_prefix("Test")
            .is_some_and(|rest| rest.trim_start().starts_with('#'))
    };
    let describe = |mut test: deadheat_campaign::suite::test_case::SuiteTest| {
        let own = Vec::from_iter(lines.by_ref().take_while(|line| !ends_test(line)));
        let missing = own
            .iter()
            .find_map(|line| line.strip_prefix("Could not find executable "));
        let program = missing.map_or_else(|| test.program.file.clone(), Into::into);
        let placeholder = test.name.split_once("_NOT_BUILT").map(|(target, _)| target);
        let is_program = |target: &BuildTarget| {
            target.file == program
                || Some(&*target.name) == placeholder
                || program.is_relative() && target.file.file_name() == program.file_name()
        };
        let first = model.targets.iter().position(is_program);
        let is_named = |target: &BuildTarget| {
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
        TestWithBuildTargets {
            test,
            targets,
            is_script: first.is_none(),
            is_placeholder,
        }
    };
    Ok(tests.into_iter().map(describe).collect())
}
