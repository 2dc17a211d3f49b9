//! Configures a Make project, and finds the target that builds and runs its tests.

use super::BuiltProject;
use super::steps::BuildCommandRunner;
use crate::cli::refusal::Refusal;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

/// The file names under which `make` looks for a makefile.
pub(super) const MAKEFILE_NAMES: [&str; 3] = ["GNUmakefile", "makefile", "Makefile"];

/// The name of a file, kept beside the project's private copy, that holds the hash of the project's makefiles and scripts at the last
/// `deadheat test`.
const TESTED_BUILD_SCRIPTS_HASH_FILE: &str = "tested-scripts";

/// Configures the private copy of a Make project for testing, and returns the test command.
pub(super) fn prepare_test_command(steps: &BuildCommandRunner<'_>) -> Result<BuiltProject, Refusal> {
    let noted = steps
        .private
        .build_scripts_hash()
        .and_then(|hash| fs::write(steps.private.path_beside_copy(TESTED_BUILD_SCRIPTS_HASH_FILE), hash));
    noted.map_err(|error| Refusal::Failed(format!("the copy of the project cannot be written: {error}")))?;
    make_test_command(steps)
}

fn make_test_command(steps: &BuildCommandRunner<'_>) -> Result<BuiltProject, Refusal> {
    let (target, _) = configure_and_find_test_target(steps)?;
    Ok(BuiltProject::Command {
        launcher: steps.private.build_step_command_prefix(),
        words: [
            &["make", "-k", target].map(OsString::from)[..],
            &steps.project.arguments,
        ]
        .concat(),
        directory: steps.directory.clone(),
    })
}

/// Rebuilds a program. Unless the makefile shows a shorter way, this makes the test target, which runs the tests too. After a change of a
/// makefile or a script, the set of tests may differ, so the test command is returned and nothing is built.
pub(super) fn rebuild_program(steps: &BuildCommandRunner<'_>, program: &Path) -> Result<Option<BuiltProject>, Refusal> {
    if fs::read_to_string(steps.private.path_beside_copy(TESTED_BUILD_SCRIPTS_HASH_FILE)).ok()
        != steps.private.build_scripts_hash().ok()
    {
        return make_test_command(steps).map(Some);
    }
    let (target, database) = configure_and_find_test_target(steps)?;
    let mut make = steps.new_build_command("make")?;
    make.arg("-k").args(&steps.project.arguments);
    match prerequisites_and_phony_flag(&database, target) {
        // Automake then builds the tests, and runs none.
        _ if database.contains("\ncheck-am:") => make.args([target, "TESTS="]),
        // A target's own variables would change how its prerequisites are built.
        Some((needs, _))
            if !has_target_specific_variables(&database, target)
                && is_among_prerequisites(program, needs, &steps.directory) =>
        {
            make.args(needs.split_whitespace().filter(|name| *name != "|"))
        }
        _ => make.arg(target),
    };
    let result = steps.run_build_command(&mut make);
    // Another test may fail, or fail to build. The old program was removed with the change.
    if program.exists() {
        Ok(None)
    } else {
        result.map(|()| None)
    }
}

/// Runs `configure` if there is no makefile yet. Returns the name of the test target, and the output of `make -p`.
fn configure_and_find_test_target(steps: &BuildCommandRunner<'_>) -> Result<(&'static str, String), Refusal> {
    let directory = &steps.directory;
    if !MAKEFILE_NAMES.iter().any(|name| directory.join(name).is_file()) {
        if !directory.join("configure").exists() {
            steps.run_configure_command(steps.new_build_command("autoreconf")?.arg("--install"))?;
        }
        steps.run_configure_command(&mut steps.new_build_command(directory.join("configure"))?)?;
    }
    // The status says only that this target does not exist. No recipe runs.
    let mut make = steps.new_build_command("make")?;
    let database = steps.capture_stdout(
        make.args(["-pRrq", ":"])
            .args(&steps.project.arguments)
            .env("LC_ALL", "C"),
    )?;
    let target = find_test_target(&database).ok_or_else(|| {
        Refusal::Usage(
            "the makefile has no target `test`, `check` or `tests`. Name the command that builds and runs the tests: \
             deadheat test --command 'make && ./run-tests'"
                .into(),
        )
    })?;
    Ok((target, database))
}

/// The prerequisites of a target, and whether it is phony, according to `database`, the output of `make -p`.
fn prerequisites_and_phony_flag<'d>(database: &'d str, target: &str) -> Option<(&'d str, bool)> {
    let mut entries = database
        .split("\n\n")
        .filter(|entry| !entry.contains("# Not a target:"));
    entries.find_map(|entry| {
        let needs = entry
            .lines()
            .find_map(|line| line.strip_prefix(target)?.strip_prefix(':'))?;
        Some((needs, entry.contains("Phony target")))
    })
}

fn has_target_specific_variables(database: &str, target: &str) -> bool {
    let mut lines = database
        .lines()
        .filter_map(|line| line.strip_prefix(target)?.strip_prefix(':'));
    lines.any(|line| line.contains('='))
}

fn is_among_prerequisites(program: &Path, prerequisites: &str, directory: &Path) -> bool {
    prerequisites
        .split_whitespace()
        .any(|name| directory.join(name) == program)
}

/// The make target that runs the tests (`test`, `check` or `tests`), according to `database`, the output of `make -p`.
fn find_test_target(database: &str) -> Option<&'static str> {
    match (
        prerequisites_and_phony_flag(database, "test"),
        prerequisites_and_phony_flag(database, "check"),
    ) {
        // `check` may be a linter, and `test` may be only the name of the program.
        (Some((_, true)), Some((needs, _))) if !needs.split(' ').any(|name| name == "test") => Some("test"),
        (_, Some(_)) => Some("check"),
        (Some(_), None) => Some("test"),
        (None, None) => prerequisites_and_phony_flag(database, "tests").map(|_| "tests"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_target_that_runs_the_tests_is_chosen() {
        let phony = "\n#  Phony target (prerequisite of .PHONY).";
        for (database, target) in [
            (format!("check: test{phony}\n\ntest: test.o"), Some("check")),
            (format!("check: all test{phony}\n\ntest: runner{phony}"), Some("check")),
            (format!("check:{phony}\n\ntest: runner{phony}"), Some("test")),
            ("# Not a target:\ntest:\n\ntest.o: test.c".into(), None),
        ] {
            assert_eq!(super::find_test_target(&database), target, "{database}");
        }
    }
}
