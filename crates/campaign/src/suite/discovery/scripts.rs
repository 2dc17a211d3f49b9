//! Tests that are found by running a command for real: the user's own, or a script that a build system lists as a test.

use super::{Discovery, Origin};
use crate::suite::native;
use crate::suite::recording::{self, Context, Recorded, Recording};
use crate::suite::test_case::Test;
use deadheat_confirm::harness::{PREMATURE_EXIT_FILE, Rejection};
use deadheat_confirm::{End, Harness, Program, ProgramError, program};
use deadheat_report::test_result::Reason;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

/// The directory in a store for programs that a command has built and not kept.
const PROGRAMS: &str = "programs";

/// A command that starts tests.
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
pub struct Scripts<'a> {
    /// Says whether a test is selected. Scripts that are not selected do not run.
    pub is_selected: &'a dyn Fn(&Test) -> bool,
    /// An instrumented program that runs its arguments as a command. If set, each script is tested as a whole, under that program.
    pub host: Option<&'a Path>,
    /// The directory of the suite's store.
    pub store: &'a Path,
    /// The source and build directories.
    pub project: &'a [PathBuf],
    /// Gives the time after which a program that keeps a script waiting is killed. Used for scripts without a timeout of their own.
    pub limit: &'a dyn Fn(&Test) -> Duration,
    /// Whether the user has interrupted the suite.
    pub must_stop: &'a dyn Fn() -> bool,
}

impl Discovery {
    /// Runs a command and adds the programs that it starts. Returns how it ended, and whether any of them was instrumented.
    pub fn add_command(
        &mut self,
        command: TestCommand,
        store: &Path,
        must_stop: &dyn Fn() -> bool,
    ) -> io::Result<(End, bool)> {
        let recording = Recording::new()?;
        let end = recording.run(&command.program, command.streams, command.limit, must_stop)?;
        let mut whole = Test::new(&command.name, command.program);
        whole.expected.skip_status = command.is_launched.then_some(77);
        let mut variables = whole.program.environment.iter();
        let left = variables.find(|(name, file)| name == PREMATURE_EXIT_FILE && Path::new(file).exists());
        let premature = left.map(|_| native::reason_of(&Rejection::PrematureExit));
        let failure = native::failure(&whole, end, "", "").or(premature);
        let outputs = ["/proc/self/fd/1", "/proc/self/fd/2"].map(|path| Path::new(path).metadata().ok());
        let context = Context {
            directory: &whole.program.directory,
            project: &[],
            limit: command.limit,
            has_passed: failure.is_none(),
            programs: &store.join(PROGRAMS),
            outputs: &Vec::from_iter(outputs.iter().flatten().map(|file| (file.dev(), file.ino()))),
            rules: (!command.is_launched).then_some(&whole.expected),
        };
        let tests = recording.started(context)?;
        let has_tests = tests
            .iter()
            .any(|test| test.obstacle != Some(Reason::UninstrumentedThreads));
        match command.is_launched {
            true => self.add_of_script(&whole, tests),
            false => tests.into_iter().for_each(|test| self.add_recorded(test)),
        }
        whole.group.clone_from(&whole.name);
        if command.is_launched && has_tests {
            whole.name += " (script)";
        }
        match failure {
            Some(reason) if command.is_launched => whole.recorded = Some(Recorded::ScriptFailed(reason, String::new())),
            Some(reason) => whole.recorded = Some(Recorded::CommandFailed(reason)),
            None if has_tests => return Ok((end, true)),
            None if end != End::Exit(0) => whole.obstacle = Some(Reason::SkipsItself),
            None => whole.obstacle = Some(Reason::NotInstrumented(command.name)),
        }
        self.found.tests.push(whole);
        Ok((end, has_tests))
    }

    /// Replaces each selected script by the programs that it starts. Their fixtures are set up for that, and cleaned up again.
    pub fn add_scripts(&mut self, scripts: &Scripts<'_>) -> io::Result<()> {
        let listed = std::mem::take(&mut self.found.tests);
        let mut applied = BTreeSet::new();
        let mut result = Ok(());
        for test in &listed {
            let is_wanted = test.script.is_some() && !test.relations.is_fixture() && (scripts.is_selected)(test);
            if !is_wanted || result.is_err() || (scripts.must_stop)() {
                self.found.tests.push(test.clone());
            } else if let Some(host) = scripts.host {
                self.found.tests.push(hosted(test, host));
            } else {
                apply_prerequisites(test, &listed, &mut applied, scripts.must_stop);
                result = self.add_script(test, scripts);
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
            apply(cleanup, &|| false);
        }
        result
    }

    fn add_script(&mut self, script: &Test, scripts: &Scripts<'_>) -> io::Result<()> {
        let (recording, stdout, stderr) = (Recording::new()?, tempfile::tempfile()?, tempfile::tempfile()?);
        let own_output = stdout.metadata().map(|file| (file.dev(), file.ino()))?;
        let streams = [Stdio::null(), stdout.try_clone()?.into(), stderr.try_clone()?.into()];
        let (begun, timeout) = (Instant::now(), script.timeout.unwrap_or(native::DEFAULT_TIMEOUT));
        let must_stop = || (scripts.must_stop)() || begun.elapsed() > timeout;
        let limit = script.timeout.map_or((scripts.limit)(script), |_| Duration::MAX);
        let end = recording.run(&script.program, streams, limit, &must_stop);
        let Some(end) = end.ok().filter(|_| !(scripts.must_stop)()) else {
            self.found.tests.push(script.clone());
            return Ok(());
        };
        let (stdout, stderr) = (native::read(stdout)?, native::read(stderr)?);
        let failure = native::failure(script, end, &stdout, &stderr);
        let started = recording.started(Context {
            directory: &script.program.directory,
            project: scripts.project,
            limit,
            has_passed: failure.is_none(),
            programs: &scripts.store.join(PROGRAMS),
            outputs: &[own_output],
            rules: Some(&script.expected),
        })?;
        if started.is_empty() {
            let mut test = script.clone();
            match failure {
                Some(reason) => {
                    (test.obstacle, test.recorded) = (None, Some(Recorded::ScriptFailed(reason, stdout + &stderr)));
                }
                None if native::skips_itself(script, end, &stdout, &stderr) => {
                    test.obstacle = Some(Reason::SkipsItself)
                }
                None if is_compiled_test(script, scripts.project) => {}
                None => test.obstacle = Some(Reason::PassingScript),
            }
            self.found.tests.push(test);
            return Ok(());
        }
        self.add_of_script(script, started);
        // Other tests may need its effect.
        if failure.is_some() || script.relations.key.is_some() {
            self.found.tests.push(Test {
                name: format!("{} (script)", script.name),
                obstacle: failure.is_none().then_some(Reason::Fixture),
                recorded: failure.map(|reason| Recorded::ScriptFailed(reason, stdout + &stderr)),
                ..script.clone()
            });
        }
        Ok(())
    }

    /// Adds the `tests` that a script has started, with the script's labels, locks and dependencies. A single one takes the script's name.
    fn add_of_script(&mut self, script: &Test, tests: Vec<Test>) {
        let is_alone = tests.len() == 1;
        for mut test in tests {
            test.name = if is_alone {
                script.name.clone()
            } else {
                format!("{}: {}", script.name, test.name)
            };
            test.expected = Harness {
                fail_output: script
                    .expected
                    .fail_output
                    .iter()
                    .filter(|_| is_alone)
                    .cloned()
                    .collect(),
                ..test.expected
            };
            (test.group, test.script) = (script.name.clone(), Some(script.name.clone()));
            (test.labels, test.serial, test.locks) = (script.labels.clone(), script.serial, script.locks.clone());
            (test.relations.requires, test.relations.depends) =
                (script.relations.requires.clone(), script.relations.depends.clone());
            self.add_recorded(test);
        }
    }

    fn add_recorded(&mut self, test: Test) {
        match test.recorded {
            Some(Recorded::Repeatable(_)) => self.add(test, Origin::Recording),
            _ => self.found.tests.push(test),
        }
    }
}

/// Whether a test without instrumentation is an executable of the project, and so no script or tool.
fn is_compiled_test(test: &Test, project: &[PathBuf]) -> bool {
    let file = &test.program.file;
    let is_script = matches!(program::check(file), Err(ProgramError::Script(_)));
    !is_script
        && project
            .iter()
            .any(|directory| recording::is_of_project(file, directory))
}

/// Turns a script into a test in which the instrumented `host` program starts that script.
fn hosted(script: &Test, host: &Path) -> Test {
    let mut test = script.clone();
    test.program.args.insert(0, script.program.file.clone().into());
    test.program.args.insert(1, script.program.name.clone());
    (test.program.file, test.program.name, test.obstacle) = (host.into(), host.into(), None);
    test
}

/// Runs a setup or cleanup test natively, ignoring a failure. That shows in the script that needs it, and is reported when the test itself
/// is run.
fn apply(test: &Test, must_stop: &dyn Fn() -> bool) {
    let (begun, timeout) = (Instant::now(), test.timeout.unwrap_or(native::DEFAULT_TIMEOUT));
    if test.obstacle != Some(Reason::Disabled) {
        let _ = native::run(&test.program, &|| must_stop() || begun.elapsed() > timeout);
    }
}

/// Runs the setups and dependencies of a test that have not run yet.
fn apply_prerequisites(test: &Test, all: &[Test], applied: &mut BTreeSet<usize>, must_stop: &dyn Fn() -> bool) {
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
            apply_prerequisites(other, all, applied, must_stop);
            apply(other, must_stop);
        }
    }
}
