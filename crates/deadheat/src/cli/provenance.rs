//! The project, commit and date at the top of an HTML report.

use deadheat_campaign::report::Report;
use deadheat_campaign::report::format::Provenance;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

/// The variables in which GitHub Actions, GitLab CI and Jenkins name the commit.
const COMMIT_VARIABLES: [&str; 3] = ["GITHUB_SHA", "CI_COMMIT_SHA", "GIT_COMMIT"];
const GIT_DIRTY_SUFFIX: &str = "-dirty";

fn git_stdout(directory: &Path, arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    git.args(["--no-optional-locks", "-c", "core.fsmonitor=false"])
        .args(arguments);
    let output = git.current_dir(directory).stdin(Stdio::null()).output().ok()?;
    output
        .status
        .success()
        .then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// The project name, commit and date for a report. They describe the git checkout that holds the report's first source file, or else the
/// working directory.
pub fn of(report: Option<&Report>) -> Provenance {
    let located = report
        .iter()
        .flat_map(|report| &report.findings)
        .filter_map(|finding| finding.location());
    let covered = report.and_then(|report| report.stats.concurrency.as_ref()?.reached.keys().next());
    let source = located.filter(|frame| frame.of_user()).map(|frame| frame.path()).next();
    let source = source.or(covered.map(PathBuf::from));
    let here = std::env::current_dir().unwrap_or_default();
    let mut directories = source.as_deref().and_then(Path::parent).into_iter().chain([&*here]);
    let root = directories.find_map(|directory| git_stdout(directory, &["rev-parse", "--show-toplevel"]));
    let root = root.map_or(here.clone(), PathBuf::from);
    let described = git_stdout(
        &root,
        &["describe", "--always", "--abbrev=12", "--exclude=*", "--dirty"],
    );
    let commit = described.or_else(|| COMMIT_VARIABLES.iter().find_map(|name| std::env::var(name).ok()));
    let fixed = std::env::var("SOURCE_DATE_EPOCH")
        .ok()
        .and_then(|seconds| seconds.parse::<u32>().ok());
    let now = fixed.map_or_else(SystemTime::now, |seconds| {
        SystemTime::UNIX_EPOCH + Duration::from_secs(seconds.into())
    });
    Provenance {
        project: root.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        is_modified: commit.as_ref().is_some_and(|commit| commit.ends_with(GIT_DIRTY_SUFFIX)),
        commit: commit.map(|commit| commit.trim_end_matches(GIT_DIRTY_SUFFIX).into()),
        written: humantime::format_rfc3339_seconds(now).to_string(),
    }
}
