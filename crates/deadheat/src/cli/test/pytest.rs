//! `deadheat test --pytest`: collects pytest's tests, and treats each pytest node id as one test.

use crate::cli::python;
use crate::cli::refusal::Refusal;
use deadheat_campaign::confirm::{PYTEST_OPTION, Program};
use deadheat_campaign::suite::discovery::TestDiscovery;
use deadheat_campaign::suite::test_case::SuiteTest;
use std::ffi::{OsStr, OsString};
use std::process::{Command, Stdio};

/// The exit status of `deadheat_pytest.py` for a test that skips itself.
const EXIT_STATUS_SKIPPED: i32 = 77;
/// pytest's exit status if it has collected no test.
const EXIT_STATUS_NO_TESTS: i32 = 5;

/// A test as `deadheat_pytest.py` lists it.
#[derive(serde::Deserialize)]
struct CollectedPytestTest {
    id: String,
    markers: Vec<String>,
    /// The number of threads that run the test's body.
    threads: usize,
    /// The reason why the test's body runs in only one thread, although `--threads` asks for more.
    one_thread: Option<String>,
}

/// The command that collects pytest's tests. Without `interpreter`, it uses the first of `python` and `python3` on `PATH`.
pub fn collection_command(
    interpreter: Option<&OsStr>,
    threads: u32,
    arguments: &[OsString],
) -> Result<Program, Refusal> {
    let mut program = python::find(python::choose_interpreter(interpreter), Vec::new()).map_err(Refusal::Failed)?;
    if !program.is_python() {
        return Err(Refusal::Usage(format!(
            "{} is not named like a Python interpreter",
            program.name.display()
        )));
    }
    let script = program.file.with_file_name(python::PYTEST_SCRIPT);
    program.args = [
        &[script.into()],
        arguments,
        &[format!("--deadheat-threads={threads}").into()],
    ]
    .concat();
    Ok(program)
}

/// Collects the tests in a native run, which also lets Python cache its bytecode.
pub fn discover_tests(command: &Program, discovery: &mut TestDiscovery) -> Result<(), Refusal> {
    let failed = |why: &dyn std::fmt::Display| Refusal::Failed(format!("pytest cannot collect the tests: {why}"));
    let list = tempfile::NamedTempFile::new().map_err(|error| failed(&error))?;
    let mut option = OsString::from("--deadheat-list=");
    option.push(list.path());
    let mut pytest = Command::new(&command.file);
    pytest.args(&command.args).arg(option).stdin(Stdio::null());
    pytest.current_dir(&command.directory);
    let output = pytest.output().map_err(|error| failed(&error))?;
    if !matches!(output.status.code(), Some(0 | EXIT_STATUS_NO_TESTS)) {
        let printed = [output.stdout, output.stderr].concat();
        return Err(failed(&format!("\n{}", String::from_utf8_lossy(&printed).trim())));
    }
    let nodes: Vec<CollectedPytestTest> =
        serde_json::from_reader(std::io::BufReader::new(&list)).map_err(|error| failed(&error))?;
    for CollectedPytestTest {
        id: node,
        markers,
        threads,
        one_thread,
    } in nodes
    {
        let mut test = SuiteTest::new(&node, command.clone());
        test.program.args.push(format!("{PYTEST_OPTION}{node}").into());
        test.group = node.split("::").next().unwrap_or_default().into();
        (test.labels, test.pass_rules.skip_status) = (markers, Some(EXIT_STATUS_SKIPPED));
        (test.required_threads, test.why_single_threaded) = (Some(threads).filter(|threads| *threads > 1), one_thread);
        discovery.add_test(test);
    }
    Ok(())
}
