//! Configures and builds with CMake or Meson: at `-O1`, with debug information and with assertions.

use super::Project;
use crate::cli::refusal::Refusal;
use regex_lite::Regex;
use serde::Deserialize;
use std::num::NonZero;

pub(super) fn cmake(project: &Project) -> Result<(), Refusal> {
    let configure = |more: &[String]| {
        let mut cmake = project.command("cmake");
        cmake.args(["--no-warn-unused-cli", "-B.", "-DCMAKE_BUILD_TYPE=RelWithDebInfo"]);
        cmake.args(["C", "CXX"].map(|language| format!("-DCMAKE_{language}_FLAGS_RELWITHDEBINFO=-O1 -g")));
        project.run(
            cmake
                .arg("-S")
                .arg(project.source())
                .args(more)
                .args(&project.arguments),
        )
    };
    // The build tool configures again by itself after a change.
    let has = |name: &str| project.directory().join(name).exists();
    if !has("Makefile") && !has("build.ninja") {
        configure(&[])?;
    }
    let listed = project.output(project.command("ctest").arg("-N"))?;
    if !listed
        .lines()
        .any(|line| line.trim_start().starts_with("Test ") && line.contains('#'))
    {
        let cache = std::fs::read(project.directory().join("CMakeCache.txt")).unwrap_or_default();
        let cache = String::from_utf8_lossy(&cache);
        let mut lines = cache.lines();
        let name = lines.find_map(|line| line.strip_prefix("CMAKE_PROJECT_NAME:STATIC="));
        let options = cache.lines().filter_map(|line| line.split_once(":BOOL="));
        let off = options.filter(|(_, value)| ["OFF", "FALSE", "NO", "0"].contains(&&*value.to_uppercase()));
        let off = off
            .map(|(option, _)| option)
            .filter(|option| enables_tests(option, name.unwrap_or_default()));
        enable(project, off.map(|option| (option, "ON")), configure)?;
    }
    let mut build = project.command("cmake");
    build.args(["--build", "."]);
    if std::env::var_os("CMAKE_BUILD_PARALLEL_LEVEL").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        build.arg(format!("-j{cores}"));
    }
    project.run(&mut build)
}

#[derive(Deserialize)]
struct MesonOption {
    name: String,
    value: serde_json::Value,
}

pub(super) fn meson(project: &Project) -> Result<(), Refusal> {
    if !project.directory().join("build.ninja").exists() {
        let mut setup = project.command("meson");
        setup.arg("setup");
        // Meson refuses an option that is given in two forms.
        let is_given = |name: &str| {
            project
                .arguments
                .iter()
                .any(|word| word.to_string_lossy().contains(name))
        };
        setup.args((!is_given("optimization") && !is_given("buildtype")).then_some("-Doptimization=1"));
        setup.args((!is_given("werror")).then_some("-Dwerror=false"));
        project.configure(setup.args(&project.arguments).arg(".").arg(project.source()))?;
    }
    let introspect = |what: &str| project.output(project.command("meson").args(["introspect", what, "."]));
    if introspect("--tests")?.trim() == "[]" {
        let options: Vec<MesonOption> = serde_json::from_str(&introspect("--buildoptions")?).unwrap_or_default();
        let options = options.iter().filter(|option| enables_tests(&option.name, ""));
        let off = options.filter_map(|option| match &option.value {
            value if *value == false => Some((&*option.name, "true")),
            value if *value == "disabled" => Some((&*option.name, "enabled")),
            _ => None,
        });
        enable(project, off, |words| {
            project.configure(project.command("meson").args(["configure", "."]).args(words))
        })?;
    }
    // The second target has the tests that are not built by default.
    project.run(project.command("ninja").arg("all"))?;
    let targets = project.output(project.command("ninja").args(["-t", "targets", "all"]))?;
    match targets.contains("meson-test-prereq:") {
        true => project.run(project.command("ninja").arg("meson-test-prereq")),
        false => Ok(()),
    }
}

/// Sets the options that the user has not set, in a project that has no tests without them.
fn enable<'a>(
    project: &Project,
    options: impl Iterator<Item = (&'a str, &'a str)>,
    configure: impl Fn(&[String]) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    let is_given = |name: &str| {
        project
            .arguments
            .iter()
            .any(|word| word.to_string_lossy().contains(name))
    };
    let options = options.filter(|(name, _)| !is_given(name));
    let words = Vec::from_iter(options.map(|(name, value)| format!("-D{name}={value}")));
    if words.is_empty() {
        return Ok(());
    }
    anstream::eprintln!(
        "deadheat: the project has no tests by default, so it is configured with {}",
        words.join(" ")
    );
    configure(&words)
}

/// Whether an option turns all tests on, by its name: `BUILD_TESTING`, `QUEUE_ENABLE_TESTS`, but not `ENABLE_SLOW_TESTS`.
fn enables_tests(option: &str, project: &str) -> bool {
    let letters = |text: &str| text.to_lowercase().replace(['_', '-'], "");
    let (option, project) = (letters(option), letters(project));
    let pattern = Regex::new("^([a-z0-9]*?)(?:build|enable|with)?(?:unit)?test(?:s|ing)?$");
    let prefix = pattern
        .ok()
        .and_then(|pattern| Some(pattern.captures(&option)?[1].to_owned()));
    prefix.is_some_and(|prefix| prefix.is_empty() || project.contains(&prefix))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_projects_own_switch_for_all_tests_is_turned_on() {
        for option in [
            "BUILD_TESTING",
            "tests",
            "MY_QUEUE_BUILD_TESTS",
            "queue_enable_unit_tests",
        ] {
            assert!(super::enables_tests(option, "libmy-queue"), "{option}");
        }
        for option in [
            "gtest_build_tests",
            "QUEUE_ENABLE_SLOW_TESTS",
            "BUILD_LATEST",
            "QUEUE_TEST_ONLINE",
        ] {
            assert!(!super::enables_tests(option, "libmy-queue"), "{option}");
        }
    }
}
