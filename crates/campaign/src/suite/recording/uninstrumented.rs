//! The project's programs that started threads under a test command, and were not built with deadheat. Each is a test that
//! cannot be checked.

use super::{TestCommandContext, invocation, preload};
use crate::suite::test_case::{SuiteTest, executable_file_name};
use deadheat_confirm::Program;
use deadheat_report::test_result::TestStatusReason;
use deadheat_wire::invocation as layout;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The beginnings of the names of programs that build systems make for their own use.
const BUILD_TOOL_NAME_PREFIXES: [&str; 4] = ["conftest", "cmTC_", "build-script-", "build_script_"];

/// Whether an executable lies in a directory of the project, and not among the tools that a package manager has put there.
pub(in crate::suite) fn belongs_to_project(file: &Path, project: &Path) -> bool {
    let has_tools = |directory: &Path| {
        let is_marked = ["pyvenv.cfg", "conda-meta"]
            .iter()
            .any(|name| directory.join(name).exists());
        is_marked
            || ["node_modules", ".cargo", ".rustup", ".cache"]
                .iter()
                .any(|name| directory.ends_with(name))
    };
    let project = project.canonicalize().unwrap_or_else(|_| project.into());
    let mut between = file.ancestors().skip(1).take_while(|above| *above != project);
    project.parent().is_some() && file.starts_with(&project) && !between.any(has_tools)
}

/// Creates a test that cannot be checked for each uninstrumented, threaded executable of the project that the directory `recording` lists.
pub(super) fn list_uninstrumented_tests(
    recording: &Path,
    context: TestCommandContext<'_>,
) -> io::Result<Vec<SuiteTest>> {
    let listed = match std::fs::read(recording.join(preload::THREADED_PROGRAMS_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        listed => listed?,
    };
    let begun = recording.join(layout::PLAN_FILE_NAME).metadata()?;
    // A command may build a test in a temporary directory, and delete it again.
    let is_temporary = |file: &Path| {
        let is_new = file
            .metadata()
            .ok()
            .is_none_or(|own| (own.ctime(), own.ctime_nsec()) >= (begun.ctime(), begun.ctime_nsec()));
        is_new && belongs_to_project(file, &std::env::temp_dir())
    };
    let is_test = |file: &&Path| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let mut directories = context.project.iter().map(PathBuf::as_path).chain([context.directory]);
        !BUILD_TOOL_NAME_PREFIXES.iter().any(|tool| name.starts_with(tool))
            && (directories.any(|directory| belongs_to_project(file, directory)) || is_temporary(file))
    };
    let names = listed.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    let files = names.map(|name| invocation::path_from_bytes(name.strip_suffix(b" (deleted)").unwrap_or(name)));
    let test = |file: &Path| {
        let program = Program {
            file: file.into(),
            name: file.into(),
            args: Vec::new(),
            directory: context.directory.into(),
            environment: Vec::new(),
            stdin: Vec::new(),
            chosen: Default::default(),
        };
        SuiteTest {
            obstacle: Some(TestStatusReason::UninstrumentedThreads),
            ..SuiteTest::new(executable_file_name(&program), program)
        }
    };
    Ok(BTreeSet::from_iter(files)
        .into_iter()
        .filter(is_test)
        .map(test)
        .collect())
}
