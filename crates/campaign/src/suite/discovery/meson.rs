//! The commands of a Meson build directory.
//!
//! Meson's introspection file lacks `should_fail` and the default test setup, and drops the old value of a variable
//! that a test appends to. Only its private data has these, so Meson itself is asked to read that.

use crate::suite::test_case::SuiteTest;
use deadheat_confirm::Program;
use deadheat_confirm::harness::{ExpectedFailure, Harness, TapOptions};
use deadheat_report::Notice;
use deadheat_report::test_result::TestStatusReason;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The path of Meson's list of tests, relative to the build directory.
pub(super) const TEST_LIST_PATH: &str = "meson-info/intro-tests.json";
/// The exit status by which a test skips itself.
const SKIP_EXIT_STATUS: i32 = 77;

/// The environment variables that `meson test` sets unless the test or the user has. Meson picks the byte for `MALLOC_PERTURB_` at random,
/// but it is fixed here because runs must be repeatable.
const DEFAULT_ENV_VARIABLES: [(&str, &str); 2] = [("MALLOC_PERTURB_", "165"), ("MESON_TEST_ITERATION", "1")];

/// A Python script that prints test details from Meson's private data. Meson runs it with `exec` inside a function, where a comprehension
/// cannot see the script's variables.
const TEST_DETAILS_SCRIPT: &str = "
import json, os, pickle
from mesonbuild import build as builds, mtest
build = builds.load('.')
default = build.test_setup_default_name or ''
try:
    any_order = mtest.TAPParser.Error not in map(type, mtest.TAPParser().parse(iter(['ok 2', 'ok 1'])))
except (AttributeError, TypeError):
    any_order = False
details = []
for test in pickle.load(open('meson-private/meson_test_setup.dat', 'rb')):
    setup = build.test_setups.get(default if ':' in default else test.project_name + ':' + default)
    env = dict(os.environ)
    own = {}
    for changes in ([setup.env] if setup else []) + [test.env]:
        env = changes.get_env(env)
        own.update(changes.get_env({}))
    changed = list(own) + list(set(os.environ) - set(env))
    fails = getattr(test, 'should_fail', False) or getattr(test, 'expected_fail', False)
    suites = getattr(setup, 'exclude_suites', None)
    excluded = suites and mtest.TestHarness.test_in_suites(test, suites)
    details.append({
        'should_fail': bool(fails),
        'exit_status': getattr(test, 'expected_exitcode', None) or None,
        'env': dict(zip(changed, map(env.get, changed))),
        'timeout_multiplier': setup.timeout_multiplier if setup else None,
        'is_excluded': bool(excluded),
        'tap': {'any_order': any_order},
    })
print(json.dumps(details))
";

#[derive(Deserialize)]
struct ListedMesonTest {
    name: String,
    cmd: Vec<String>,
    env: BTreeMap<String, String>,
    workdir: Option<PathBuf>,
    timeout: Option<f64>,
    suite: Vec<String>,
    is_parallel: bool,
    #[serde(default)]
    protocol: String,
}

#[derive(Default, Deserialize)]
struct MesonTestDetails {
    should_fail: bool,
    exit_status: Option<i32>,
    /// The test's changes to the environment. A variable without a value is removed.
    env: BTreeMap<String, Option<String>>,
    timeout_multiplier: Option<f64>,
    /// Meson's default test setup excludes this test's suite.
    is_excluded: bool,
    tap: TapOptions,
}

pub(super) fn source_directory(directory: &Path) -> Option<PathBuf> {
    let info = std::fs::read(directory.join("meson-info/meson-info.json")).ok()?;
    let info: serde_json::Value = serde_json::from_slice(&info).ok()?;
    info["directories"]["source"].as_str().map(PathBuf::from)
}

pub(super) fn list_test_commands(directory: &Path, notices: &mut Vec<Notice>) -> Result<Vec<SuiteTest>, String> {
    let json = std::fs::read(directory.join(TEST_LIST_PATH)).map_err(|error| format!("{TEST_LIST_PATH}: {error}"))?;
    let listed: Vec<ListedMesonTest> =
        serde_json::from_slice(&json).map_err(|error| format!("{TEST_LIST_PATH}: {error}"))?;
    let details = read_private_test_details(directory).filter(|details| details.len() == listed.len());
    if details.is_none() {
        notices.push(Notice::MesonDataUnread);
    }
    let mut details = details.into_iter().flatten();
    let test = |listed| test_from_meson_entry(listed, details.next().unwrap_or_default(), directory);
    Ok(listed.into_iter().map(test).collect())
}

fn read_private_test_details(directory: &Path) -> Option<Vec<MesonTestDetails>> {
    let mut meson = Command::new("meson");
    meson.args(["runpython", "-c", TEST_DETAILS_SCRIPT]);
    let output = meson.current_dir(directory).stdin(Stdio::null()).output().ok()?;
    serde_json::from_slice(&output.stdout).ok()
}

fn test_from_meson_entry(listed: ListedMesonTest, details: MesonTestDetails, directory: &Path) -> SuiteTest {
    let mut program = super::program_from_command_line(&listed.cmd, listed.workdir.unwrap_or_else(|| directory.into()));
    set_environment(&mut program, &listed.env, &details.env);
    let seconds = listed.timeout.filter(|seconds| *seconds > 0.0);
    let seconds = seconds.map(|seconds| seconds * details.timeout_multiplier.unwrap_or(1.0));
    let timeout = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    // A suite is listed as `project:suite`; `meson test --suite` accepts the short name too.
    let short = listed
        .suite
        .iter()
        .filter_map(|suite| Some(suite.split_once(':')?.1.to_owned()));
    SuiteTest {
        labels: listed.suite.iter().cloned().chain(short).collect(),
        timeout: timeout.filter(|timeout| !timeout.is_zero()),
        pass_rules: Harness {
            failure: details.should_fail.then_some(ExpectedFailure::ExitOrCrash),
            skip_status: Some(SKIP_EXIT_STATUS),
            required_status: details.exit_status,
            tap: (listed.protocol == "tap").then_some(details.tap),
            ..Harness::default()
        },
        serial: !listed.is_parallel,
        obstacle: details.is_excluded.then_some(TestStatusReason::Disabled),
        ..SuiteTest::new(listed.name, program)
    }
}

fn set_environment(program: &mut Program, listed: &BTreeMap<String, String>, exact: &BTreeMap<String, Option<String>>) {
    for (name, value) in listed {
        super::set_env_variable(program, name, value);
    }
    for (name, value) in exact {
        match value {
            Some(value) => super::set_env_variable(program, name, value),
            None => program.environment.retain(|(known, _)| known != name.as_str()),
        }
    }
    for (name, value) in DEFAULT_ENV_VARIABLES {
        let mut variables = program.environment.iter();
        if !variables.any(|(known, value)| known == name && !value.is_empty()) {
            super::set_env_variable(program, name, value);
        }
    }
}
