//! The commands of a CMake build directory, with their CTest properties.

use crate::suite::inputs::ctest;
use crate::suite::test_case::{SuiteTest, TestDependencies};
use deadheat_confirm::harness::{CMakeRegex, ExpectedFailure, Harness};
use deadheat_report::test_result::TestStatusReason;
use serde_json::Value;
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The value of a variable in CMake's cache.
fn cmake_cache_value(directory: &Path, name: &str) -> Option<String> {
    let cache = std::fs::read(directory.join("CMakeCache.txt")).ok()?;
    let value = |line: &str| {
        Some(
            line.strip_prefix(name)?
                .strip_prefix(':')?
                .split_once('=')?
                .1
                .to_owned(),
        )
    };
    String::from_utf8_lossy(&cache).lines().find_map(value)
}

pub(super) fn source_directory(directory: &Path) -> Option<PathBuf> {
    cmake_cache_value(directory, "CMAKE_HOME_DIRECTORY").map(PathBuf::from)
}

/// For a multi-configuration CMake build, the configuration in which the most tests are built. In a tie, the first one.
fn configuration_with_most_built_tests(directory: &Path) -> Option<String> {
    cmake_cache_value(directory, "CMAKE_GENERATOR").filter(|generator| generator.contains("Multi-Config"))?;
    let built = |name: &&str| {
        let tests = ctest::show(directory, Some(name)).and_then(|json| ctest::tests(&json));
        tests
            .unwrap_or_default()
            .iter()
            .filter(|test| !test.command.is_empty())
            .count()
    };
    let names = cmake_cache_value(directory, "CMAKE_CONFIGURATION_TYPES")?;
    names.rsplit(';').max_by_key(built).map(String::from)
}

pub(super) fn list_test_commands(directory: &Path, configuration: Option<&str>) -> Result<Vec<SuiteTest>, String> {
    let configuration = configuration
        .map(String::from)
        .or_else(|| configuration_with_most_built_tests(directory));
    let configuration = configuration.as_deref();
    let listed = ctest::tests(&ctest::show(directory, configuration)?)?;
    let depended_on: HashSet<&str> = listed.iter().flat_map(|test| test.texts("DEPENDS")).collect();
    let test = |listed: &ctest::Test| {
        let mut test = test_from_ctest_entry(listed, directory, configuration);
        let scoped = |name: &str| format!("{}:{name}", directory.display());
        let names = |property| listed.texts(property).into_iter().map(scoped).collect();
        test.relations = TestDependencies {
            key: depended_on.contains(&*listed.name).then(|| scoped(&listed.name)),
            depends: names("DEPENDS"),
            sets_up: names("FIXTURES_SETUP"),
            cleans_up: names("FIXTURES_CLEANUP"),
            requires: names("FIXTURES_REQUIRED"),
        };
        test
    };
    Ok(listed.iter().map(test).collect())
}

fn test_from_ctest_entry(listed: &ctest::Test, directory: &Path, configuration: Option<&str>) -> SuiteTest {
    let is_set = |property| listed.property(property).and_then(Value::as_bool) == Some(true);
    let texts = |property| listed.texts(property).into_iter().map(String::from).collect();
    let patterns = |property| listed.texts(property).into_iter().map(CMakeRegex::from).collect();
    let number = |property| listed.property(property).and_then(Value::as_f64);
    let mut bare = super::program_from_command_line(&listed.command, directory.into());
    super::set_env_variable(&mut bare, "CTEST_INTERACTIVE_DEBUG_MODE", "1");
    if let Some(configuration) = configuration {
        super::set_env_variable(&mut bare, "CMAKE_CONFIG_TYPE", configuration);
    }
    let (program, error) = match listed.apply(directory, &bare) {
        Ok(program) => (program, None),
        Err(why) => (bare, Some(TestStatusReason::Text(why))),
    };
    let timeout = number("TIMEOUT").and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let missing = listed.command.is_empty().then_some(TestStatusReason::NotBuilt);
    SuiteTest {
        labels: texts("LABELS"),
        timeout: timeout.filter(|timeout| !timeout.is_zero()),
        pass_rules: Harness {
            pass_status: None,
            failure: is_set("WILL_FAIL").then_some(ExpectedFailure::Exit),
            skip_status: number("SKIP_RETURN_CODE").map(|status| status as i32),
            skip_output: patterns("SKIP_REGULAR_EXPRESSION"),
            pass_output: patterns("PASS_REGULAR_EXPRESSION"),
            fail_output: patterns("FAIL_REGULAR_EXPRESSION"),
            tap: None,
            ..Harness::default()
        },
        serial: is_set("RUN_SERIAL"),
        locks: texts("RESOURCE_LOCK"),
        obstacle: is_set("DISABLED")
            .then_some(TestStatusReason::Disabled)
            .or(missing)
            .or(error),
        ..SuiteTest::new(&listed.name, program)
    }
}
