//! Tests that are found by running a command for real: the user's own, or a script that a build system lists as a test.

use super::{TestCommandOrigin, TestDiscovery};
use crate::suite::native;
use crate::suite::recording::{self, CommandRecording, RecordedTestRun, TestCommandContext};
use crate::suite::test_case::SuiteTest;
use deadheat_confirm::harness::{HarnessRejection, PREMATURE_EXIT_FILE};
use deadheat_confirm::{End, Harness, Program, ProgramError, program};
use deadheat_report::test_result::TestStatusReason;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

/// The directory in a store for programs that a command has built and not kept.
const SAVED_PROGRAMS_DIRECTORY: &str = "programs";

/// A command that starts test programs, such as `make check`. It is run once natively to find out which programs it starts.
#[derive(Debug)]
pub struct TestCommand {
    /// The command's name in reports.
    pub name: String,
    /// The executable, arguments, directory and environment of the command.
    pub program: Program,
    /// The command's standard input, output and error.
    pub streams: [Stdio; 3],
    /// An external test harness has started the command as one test, and judges its exit status.
    pub is_launched: bool,
    /// The time after which an instrumented program that keeps the command waiting is killed.
    pub limit: Duration,
}

/// Settings for the tests of a build system that are scripts, rather than instrumented executables.
pub struct ScriptTestSettings<'a> {
    /// Says whether a test is selected. Scripts that are not selected do not run.
    pub is_selected: &'a dyn Fn(&SuiteTest) -> bool,
    /// An instrumented program that runs its arguments as a command. If set, each script is tested as a whole, under that program.
    pub host: Option<&'a Path>,
    /// The directory of the suite's store.
    pub store: &'a Path,
    /// The source and build directories.
    pub project: &'a [PathBuf],
    /// Gives the time after which a program that keeps a script waiting is killed. Used for scripts without a timeout of their own.
    pub limit: &'a dyn Fn(&SuiteTest) -> Duration,
    /// Whether the user has interrupted the suite.
    pub must_stop: &'a dyn Fn() -> bool,
}

impl TestDiscovery {
    /// Runs a command and adds the programs that it starts. Returns how it ended, and whether any of them was instrumented.
    pub fn run_and_add_command(
        &mut self,
        command: TestCommand,
        store: &Path,
        must_stop: &dyn Fn() -> bool,
    ) -> io::Result<(End, bool)> {
        let recording = CommandRecording::new()?;
        let end = recording.run_test_command(&command.program, command.streams, command.limit, must_stop)?;
        let mut whole = SuiteTest::new(&command.name, command.program);
        whole.pass_rules.skip_status = command.is_launched.then_some(77);
        let mut variables = whole.program.environment.iter();
        let left = variables.find(|(name, file)| name == PREMATURE_EXIT_FILE && Path::new(file).exists());
        let premature = left.map(|_| native::reason_for_rejection(&HarnessRejection::PrematureExit));
        let failure = native::failure_reason(&whole, end, "", "").or(premature);
        let outputs = ["/proc/self/fd/1", "/proc/self/fd/2"].map(|path| Path::new(path).metadata().ok());
        let context = TestCommandContext {
            directory: &whole.program.directory,
            project: &[],
            limit: command.limit,
            has_passed: failure.is_none(),
            programs: &store.join(SAVED_PROGRAMS_DIRECTORY),
            outputs: &Vec::from_iter(outputs.iter().flatten().map(|file| (file.dev(), file.ino()))),
            rules: (!command.is_launched).then_some(&whole.pass_rules),
        };
        let tests = recording.tests_from_invocations(context)?;
        let has_tests = tests
            .iter()
            .any(|test| test.obstacle != Some(TestStatusReason::UninstrumentedThreads));
        match command.is_launched {
            true => self.add_tests_from_script(&whole, tests),
            false => tests.into_iter().for_each(|test| self.add_recorded_test(test)),
        }
        whole.group.clone_from(&whole.name);
        if command.is_launched && has_tests {
            whole.name += " (script)";
        }
        match failure {
            Some(reason) if command.is_launched => {
                whole.recorded = Some(RecordedTestRun::ScriptFailed(reason, String::new()))
            }
            Some(reason) => whole.recorded = Some(RecordedTestRun::CommandFailed(reason)),
            None if has_tests => return Ok((end, true)),
            None if end != End::Exit(0) => whole.obstacle = Some(TestStatusReason::SkipsItself),
            None => whole.obstacle = Some(TestStatusReason::NotInstrumented(command.name)),
        }
        self.found.tests.push(whole);
        Ok((end, has_tests))
    }

    /// Runs each selected script test, and replaces it by the programs that it starts. The scripts' fixtures are set up for that, and
    /// cleaned up again.
    pub fn expand_script_tests(&mut self, scripts: &ScriptTestSettings<'_>) -> io::Result<()> {
        let listed = std::mem::take(&mut self.found.tests);
        let mut applied = BTreeSet::new();
        let mut result = Ok(());
        for test in &listed {
            let is_wanted = test.script.is_some() && !test.relations.is_fixture() && (scripts.is_selected)(test);
            if !is_wanted || result.is_err() || (scripts.must_stop)() {
                self.found.tests.push(test.clone());
            } else if let Some(host) = scripts.host {
                self.found.tests.push(wrap_script_in_launcher_program(test, host));
            } else {
                run_prerequisites(test, &listed, &mut applied, scripts.must_stop);
                result = self.run_and_add_script(test, scripts);
            }
        }
        let set_up: BTreeSet<&String> = applied
            .iter()
            .flat_map(|test| &listed[*test].relations.sets_up)
            .collect();
        for cleanup in listed
            .iter()
            .filter(|test| test.relations.cleans_up.iter().any(|fixture| set_up.contains(fixture)))
        {
            run_fixture_natively(cleanup, &|| false);
        }
        result
    }

    fn run_and_add_script(&mut self, script: &SuiteTest, scripts: &ScriptTestSettings<'_>) -> io::Result<()> {
        let (recording, stdout, stderr) = (CommandRecording::new()?, tempfile::tempfile()?, tempfile::tempfile()?);
        let own_output = stdout.metadata().map(|file| (file.dev(), file.ino()))?;
        let streams = [Stdio::null(), stdout.try_clone()?.into(), stderr.try_clone()?.into()];
        let (begun, timeout) = (Instant::now(), script.timeout.unwrap_or(native::DEFAULT_TEST_TIMEOUT));
        let must_stop = || (scripts.must_stop)() || begun.elapsed() > timeout;
        let limit = script.timeout.map_or((scripts.limit)(script), |_| Duration::MAX);
        let end = recording.run_test_command(&script.program, streams, limit, &must_stop);
        let Some(end) = end.ok().filter(|_| !(scripts.must_stop)()) else {
            self.found.tests.push(script.clone());
            return Ok(());
        };
        let (stdout, stderr) = (native::read_output_file(stdout)?, native::read_output_file(stderr)?);
        let failure = native::failure_reason(script, end, &stdout, &stderr);
        let started = recording.tests_from_invocations(TestCommandContext {
            directory: &script.program.directory,
            project: scripts.project,
            limit,
            has_passed: failure.is_none(),
            programs: &scripts.store.join(SAVED_PROGRAMS_DIRECTORY),
            outputs: &[own_output],
            rules: Some(&script.pass_rules),
        })?;
        if started.is_empty() {
            let mut test = script.clone();
            match failure {
                Some(reason) => {
                    (test.obstacle, test.recorded) =
                        (None, Some(RecordedTestRun::ScriptFailed(reason, stdout + &stderr)));
                }
                None if native::did_test_skip_itself(script, end, &stdout, &stderr) => {
                    test.obstacle = Some(TestStatusReason::SkipsItself)
                }
                None if is_compiled_test(script, scripts.project) => {}
                None => test.obstacle = Some(TestStatusReason::PassingScript),
            }
            self.found.tests.push(test);
            return Ok(());
        }
        self.add_tests_from_script(script, started);
        // Other tests may need its effect.
        if failure.is_some() || script.relations.key.is_some() {
            self.found.tests.push(SuiteTest {
                name: format!("{} (script)", script.name),
                obstacle: failure.is_none().then_some(TestStatusReason::Fixture),
                recorded: failure.map(|reason| RecordedTestRun::ScriptFailed(reason, stdout + &stderr)),
                ..script.clone()
            });
        }
        Ok(())
    }

    /// Adds the `tests` that a script has started, with the script's labels, locks and dependencies. A single one takes the script's name.
    fn add_tests_from_script(&mut self, script: &SuiteTest, tests: Vec<SuiteTest>) {
        let is_alone = tests.len() == 1;
        for mut test in tests {
            test.name = if is_alone {
                script.name.clone()
            } else {
                format!("{}: {}", script.name, test.name)
            };
            test.pass_rules = Harness {
                fail_output: script
                    .pass_rules
                    .fail_output
                    .iter()
                    .filter(|_| is_alone)
                    .cloned()
                    .collect(),
                ..test.pass_rules
            };
            (test.group, test.script) = (script.name.clone(), Some(script.name.clone()));
            (test.labels, test.serial, test.locks) = (script.labels.clone(), script.serial, script.locks.clone());
            (test.relations.requires, test.relations.depends) =
                (script.relations.requires.clone(), script.relations.depends.clone());
            self.add_recorded_test(test);
        }
    }

    fn add_recorded_test(&mut self, test: SuiteTest) {
        match test.recorded {
            Some(RecordedTestRun::Repeatable(_)) => self.split_and_add_command(test, TestCommandOrigin::Recording),
            _ => self.found.tests.push(test),
        }
    }
}

/// Whether a test without instrumentation is an executable of the project, and so no script or tool.
fn is_compiled_test(test: &SuiteTest, project: &[PathBuf]) -> bool {
    let file = &test.program.file;
    let is_script = matches!(program::check(file), Err(ProgramError::Script(_)));
    !is_script
        && project
            .iter()
            .any(|directory| recording::belongs_to_project(file, directory))
}

/// Turns a script into a test in which the instrumented `host` program starts that script.
fn wrap_script_in_launcher_program(script: &SuiteTest, host: &Path) -> SuiteTest {
    let mut test = script.clone();
    test.program.args.insert(0, script.program.file.clone().into());
    test.program.args.insert(1, script.program.name.clone());
    (test.program.file, test.program.name, test.obstacle) = (host.into(), host.into(), None);
    test
}

/// Runs a setup or cleanup test natively, ignoring a failure. That shows in the script that needs it, and is reported when the test itself
/// is run.
fn run_fixture_natively(test: &SuiteTest, must_stop: &dyn Fn() -> bool) {
    let (begun, timeout) = (Instant::now(), test.timeout.unwrap_or(native::DEFAULT_TEST_TIMEOUT));
    if test.obstacle != Some(TestStatusReason::Disabled) {
        let _ = native::run_and_capture_output(&test.program, &|| must_stop() || begun.elapsed() > timeout);
    }
}

/// Runs the setups and dependencies of a test that have not run yet.
fn run_prerequisites(test: &SuiteTest, all: &[SuiteTest], applied: &mut BTreeSet<usize>, must_stop: &dyn Fn() -> bool) {
    let own = &test.relations;
    if own.requires.is_empty() && own.depends.is_empty() {
        return;
    }
    for (number, other) in all.iter().enumerate() {
        let is_needed = other
            .relations
            .sets_up
            .iter()
            .any(|fixture| own.requires.contains(fixture))
            || other
                .relations
                .key
                .as_ref()
                .is_some_and(|key| own.depends.contains(key));
        if is_needed && applied.insert(number) {
            run_prerequisites(other, all, applied, must_stop);
            run_fixture_natively(other, must_stop);
        }
    }
}
