//! The commands of a Meson build directory.
//!
//! Meson's introspection file lacks `should_fail`, and drops the old value of a variable that a test appends to. Only
//! its private test data has these, so Meson itself is asked to read that.

use crate::suite::test_case::{Expected, ExpectedFailure, Test};
use deadheat_report::Notice;
use regex_lite::Regex;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// The list of tests, relative to the build directory.
pub(super) const TESTS: &str = "meson-info/intro-tests.json";
/// The exit status by which a test skips itself.
const SKIPPED: i32 = 77;

const READ_PRIVATE_DATA: &str = "
import json, os, pickle
details = []
for test in pickle.load(open('meson-private/meson_test_setup.dat', 'rb')):
    own = test.env.get_env({})
    full = test.env.get_env(dict(os.environ))
    fails = getattr(test, 'should_fail', False) or getattr(test, 'expected_fail', False)
    details.append({'should_fail': bool(fails), 'env': dict(zip(own, map(full.get, own)))})
print(json.dumps(details))
";

#[derive(Deserialize)]
struct Listed {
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
struct Details {
    should_fail: bool,
    env: BTreeMap<String, String>,
}

pub(super) fn sources(directory: &Path) -> Option<PathBuf> {
    let info = std::fs::read(directory.join("meson-info/meson-info.json")).ok()?;
    let info: serde_json::Value = serde_json::from_slice(&info).ok()?;
    info["directories"]["source"].as_str().map(PathBuf::from)
}

pub(super) fn commands(directory: &Path, notices: &mut Vec<Notice>) -> Result<Vec<Test>, String> {
    let json = std::fs::read(directory.join(TESTS)).map_err(|error| format!("{TESTS}: {error}"))?;
    let listed: Vec<Listed> = serde_json::from_slice(&json).map_err(|error| format!("{TESTS}: {error}"))?;
    let details = details(directory).filter(|details| details.len() == listed.len());
    if details.is_none() {
        notices.push(Notice::MesonDataUnread);
    }
    let mut details = details.into_iter().flatten();
    let test = |listed| command(listed, details.next().unwrap_or_default(), directory);
    Ok(listed.into_iter().map(test).collect())
}

fn details(directory: &Path) -> Option<Vec<Details>> {
    let mut meson = Command::new("meson");
    meson.args(["runpython", "-c", READ_PRIVATE_DATA]);
    let output = meson.current_dir(directory).stdin(Stdio::null()).output().ok()?;
    serde_json::from_slice(&output.stdout).ok()
}

fn command(listed: Listed, details: Details, directory: &Path) -> Test {
    let mut program = super::command(&listed.cmd, listed.workdir.unwrap_or_else(|| directory.into()));
    for (name, value) in listed.env.iter().chain(&details.env) {
        super::set_variable(&mut program, name, value);
    }
    let timeout = listed
        .timeout
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let tap_failure = Regex::new(r"(?m)^(not ok[^#\n]*$|Bail out!)").ok();
    // A suite is listed as `project:suite`; `meson test --suite` accepts the short name too.
    let short = listed
        .suite
        .iter()
        .filter_map(|suite| Some(suite.split_once(':')?.1.to_owned()));
    Test {
        labels: listed.suite.iter().cloned().chain(short).collect(),
        timeout: timeout.filter(|timeout| !timeout.is_zero()),
        expected: Expected {
            failure: details.should_fail.then_some(ExpectedFailure::ExitOrCrash),
            skip_status: Some(SKIPPED),
            fail_output: Vec::from_iter(tap_failure.filter(|_| listed.protocol == "tap")),
            ..Expected::default()
        },
        serial: !listed.is_parallel,
        ..Test::new(listed.name, program)
    }
}
