//! Test discovery: from build directories and test executables to a list of test cases.
//!
//! A build system gives commands. Each command whose executable uses a known test framework is then split into one
//! command per test case. A command that cannot be split stays one test, so nothing is lost.

mod boost;
mod catch2;
mod ctest;
mod doctest;
mod framework;
mod glib;
mod gtest;
mod listing;
mod meson;
mod qt;
mod scripts;
mod utest;
mod wildcard;

pub use super::test_framework::TestFramework;
pub use framework::TestCaseExecutionStatus;
pub use scripts::{ScriptTestSettings, TestCommand};

use crate::program::input::hash_file;
use crate::suite::test_case::{SuiteTest, executable_file_name};
use deadheat_confirm::{End, Program, ProgramError, program};
use deadheat_report::Notice;
use deadheat_report::test_result::TestStatusReason;
use framework::CaseListing;
use std::collections::{BTreeSet, HashMap};
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The environment variable that holds a test's name, set if another test has the same command.
pub const TEST_NAME: &str = "DEADHEAT_TEST_NAME";

/// Why the tests of a build directory cannot be listed.
#[derive(Debug, thiserror::Error)]
#[error("cannot list the tests of {}: {why}", directory.display())]
pub struct TestDiscoveryError {
    directory: PathBuf,
    why: String,
}

/// A build system that has a list of tests in its build directories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildSystem {
    /// CMake, with CTest.
    CMake,
    /// Meson.
    Meson,
}

impl BuildSystem {
    /// The build system that configured a directory.
    pub fn detect_in_directory(directory: &Path) -> Option<BuildSystem> {
        let has = |name: &str| directory.join(name).is_file();
        if has(meson::TEST_LIST_PATH) {
            Some(BuildSystem::Meson)
        } else {
            (has("CTestTestfile.cmake") || has("CMakeCache.txt")).then_some(BuildSystem::CMake)
        }
    }

    /// The tests of a build directory as the build system lists them, before they are split into cases.
    pub fn list_test_commands(
        self,
        directory: &Path,
        configuration: Option<&str>,
        notices: &mut Vec<Notice>,
    ) -> Result<Vec<SuiteTest>, TestDiscoveryError> {
        let commands = match self {
            BuildSystem::CMake => ctest::list_test_commands(directory, configuration),
            BuildSystem::Meson => meson::list_test_commands(directory, notices),
        };
        let directory = directory.into();
        let mut commands = commands.map_err(|why| TestDiscoveryError { directory, why })?;
        commands
            .iter_mut()
            .filter(|command| command.obstacle.is_none())
            .for_each(resolve_executable);
        Ok(commands)
    }

    /// The source directory that a build directory was configured from.
    pub fn source_directory(self, directory: &Path) -> Option<PathBuf> {
        match self {
            BuildSystem::CMake => ctest::source_directory(directory),
            BuildSystem::Meson => meson::source_directory(directory),
        }
    }
}

/// The tests that were found in build directories and executables, with notices about the discovery.
#[derive(Debug, Default)]
pub struct DiscoveredTests {
    /// The discovered tests, with unique names.
    pub tests: Vec<SuiteTest>,
    /// Notices about anything that limited the discovery of tests.
    pub notices: Vec<Notice>,
}

/// Where a test command comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TestCommandOrigin {
    BuildSystem,
    Cargo,
    User,
    /// The command was recorded when a script or the user's test command started it.
    Recording,
}

/// Collects the tests of several build directories and executables.
#[derive(Debug, Default)]
pub struct TestDiscovery {
    found: DiscoveredTests,
    /// The test framework of each executable, or why it cannot be tested. Cached so that each executable is read once.
    executables: HashMap<PathBuf, Result<Option<TestFramework>, TestStatusReason>>,
}

impl TestDiscovery {
    /// Adds the tests of a build directory. `configuration` chooses one of a multi-configuration CMake build.
    pub fn add_build_directory(
        &mut self,
        system: BuildSystem,
        directory: &Path,
        configuration: Option<&str>,
    ) -> Result<(), TestDiscoveryError> {
        for mut command in system.list_test_commands(directory, configuration, &mut self.found.notices)? {
            command.record_build_system_entry(directory, configuration);
            self.split_and_add_command(command, TestCommandOrigin::BuildSystem);
        }
        Ok(())
    }

    /// Adds the tests of an executable.
    pub fn add_executable(&mut self, program: Program) {
        self.split_and_add_command(
            SuiteTest::new(executable_file_name(&program), program),
            TestCommandOrigin::User,
        );
    }

    /// Adds the tests of an executable that cargo built for this target.
    pub fn add_cargo_target(&mut self, target: String, program: Program) {
        let mut command = SuiteTest::new(&target, program);
        command.group = target;
        self.split_and_add_command(command, TestCommandOrigin::Cargo);
    }

    /// Adds a test as it is, without splitting it into its framework's test cases.
    pub fn add_test(&mut self, test: SuiteTest) {
        self.found.tests.push(test);
    }

    /// Adds a command that has already run natively as a failed test, if its `end` and `output` count as a failure.
    pub fn add_test_if_native_run_failed(&mut self, mut test: SuiteTest, end: End, output: String) {
        if let Some(reason) = super::native::failure_reason(&test, end, &output, "") {
            test.recorded = Some(super::recording::RecordedTestRun::ScriptFailed(reason, output));
            self.add_test(test);
        }
    }

    /// Adds a notice about how the tests were found.
    pub fn add_notice(&mut self, notice: Notice) {
        self.found.notices.push(notice);
    }

    /// Returns the discovered tests, after giving each a unique name and a distinct input key in the store.
    pub fn finish(mut self) -> DiscoveredTests {
        make_names_unique(&mut self.found.tests);
        make_store_keys_unique(&mut self.found.tests);
        for test in &mut self.found.tests {
            test.pass_rules
                .store_rules_in_environment(&mut test.program.environment);
        }
        self.found
    }

    fn split_and_add_command(&mut self, mut command: SuiteTest, origin: TestCommandOrigin) {
        let mut framework = None;
        if command.obstacle.is_none() {
            let known = self.executables.entry(command.program.file.clone());
            match known.or_insert_with(|| check_and_detect_framework(&command.program)) {
                Ok(found) => {
                    framework =
                        found.or((origin == TestCommandOrigin::Cargo).then_some(TestFramework::CustomRustHarness))
                }
                Err(reason) => command.obstacle = Some(reason.clone()),
            }
        }
        command.framework = framework;
        if origin == TestCommandOrigin::BuildSystem
            && matches!(command.obstacle, Some(TestStatusReason::NotInstrumented(_)))
        {
            command.script = Some(command.name.clone());
        } else if origin == TestCommandOrigin::Recording
            && framework.is_some()
            && asks_for_list_or_help(&command.program.args)
        {
            return;
        }
        let may_split =
            !command.relations.is_needed_for_side_effects() && !command.pass_rules.applies_to_whole_command();
        let Some(framework) = framework.filter(|_| may_split) else {
            return self.found.tests.push(command);
        };
        let shard = shard_from_environment(&command.program).filter(|_| origin == TestCommandOrigin::Recording);
        framework.remove_sharding_variables(&mut command);
        let mut cases = framework.list_test_cases(&command.program);
        if let (CaseListing::Several(cases), Some((index, count))) = (&mut cases, shard) {
            let had_cases = !cases.is_empty();
            // GoogleTest deals the cases that it runs out in turn. For another framework the shards still cover each case once.
            let mut positions = 0..;
            cases.retain(|case| (!case.is_disabled).then(|| positions.next()).flatten().unwrap_or(0) % count == index);
            if had_cases && cases.is_empty() {
                command.obstacle = Some(TestStatusReason::OtherShards);
            }
        }
        match cases {
            // A cargo target without tests is usual, but a test of a build system must not vanish.
            CaseListing::Several(cases)
                if cases.is_empty()
                    && matches!(origin, TestCommandOrigin::BuildSystem | TestCommandOrigin::Recording) =>
            {
                framework.adjust_for_single_case(&mut command);
                self.found.tests.push(command);
            }
            CaseListing::Several(cases) => self.found.tests.extend(cases.into_iter().map(|case| {
                let mut test = command.clone();
                framework.adjust_for_single_case(&mut test);
                test.group = std::mem::replace(&mut test.name, case.name);
                test.program.args = case.arguments;
                for (name, value) in &case.variables {
                    set_env_variable(&mut test.program, name, value);
                }
                test.obstacle = case.is_disabled.then_some(TestStatusReason::Disabled);
                test
            })),
            CaseListing::One => {
                framework.adjust_for_single_case(&mut command);
                self.found.tests.push(command);
            }
            CaseListing::Unknown => {
                if framework == TestFramework::CustomRustHarness {
                    command.framework = None;
                } else {
                    self.found.notices.push(Notice::TestsNotListed(command.name.clone()));
                }
                self.found.tests.push(command);
            }
        }
    }
}

/// The index of the shard that a harness has given to a command, and the number of shards.
fn shard_from_environment(program: &Program) -> Option<(usize, usize)> {
    let number = |name: String| {
        program
            .environment
            .iter()
            .find(|(known, _)| *known == *name)?
            .1
            .to_str()?
            .parse()
            .ok()
    };
    let shard = |prefix: &str| number(format!("{prefix}_SHARD_INDEX")).zip(number(format!("{prefix}_TOTAL_SHARDS")));
    ["GTEST", "TEST"]
        .into_iter()
        .find_map(shard)
        .filter(|(index, count)| index < count)
}

/// Whether these arguments make a test framework list its tests or print its help.
fn asks_for_list_or_help(arguments: &[OsString]) -> bool {
    let mut words = arguments.iter().filter_map(|word| word.to_str());
    words.any(|word| {
        ["--list", "--gtest_list_tests", "--help"].contains(&word)
            || word.starts_with("--list-")
            || word.starts_with("--dt-list-")
    })
}

/// The test framework of an executable, or the reason why it cannot be tested, such as missing instrumentation.
fn check_and_detect_framework(program: &Program) -> Result<Option<TestFramework>, TestStatusReason> {
    match program::check(&program.file) {
        Ok(_) => Ok(TestFramework::detect_in_executable(&program.file)),
        Err(ProgramError::Script(_) | ProgramError::Foreign(_) | ProgramError::NotBuilt(..)) => {
            Err(TestStatusReason::NotInstrumented(executable_file_name(program)))
        }
        Err(error) => Err(TestStatusReason::Text(error.to_string())),
    }
}

/// Turns a build system's command line into a program with this process's environment. The executable's path is not resolved yet.
fn program_from_command_line(words: &[String], directory: PathBuf) -> Program {
    let name = OsString::from(words.first().map_or("", String::as_str));
    Program {
        file: name.clone().into(),
        name,
        args: words.iter().skip(1).map(Into::into).collect(),
        directory,
        environment: program::inherited_environment(),
        stdin: Vec::new(),
        chosen: Default::default(),
    }
}

fn set_env_variable(program: &mut Program, name: &str, value: &str) {
    program.environment.retain(|(known, _)| known != name);
    program.environment.push((name.into(), value.into()));
}

/// Finds a command's executable, looking through `env` and `cmake -E env`.
fn resolve_executable(test: &mut SuiteTest) {
    let program = &mut test.program;
    let skipped = match executable_file_name(program).as_str() {
        "env" => Some(0),
        "cmake" if program.args.starts_with(&["-E".into(), "env".into()]) => Some(2),
        _ => None,
    };
    if let Some(skipped) = skipped {
        let words = program.args[skipped..].to_vec();
        let is_option = |word: &OsString| word.as_bytes().starts_with(b"-");
        let settings = words.iter().take_while(|word| !is_option(word));
        let settings: Vec<_> = settings.map_while(|word| word.to_str()?.split_once('=')).collect();
        let rest = &words[settings.len()..];
        let rest = rest.strip_prefix(&["--".into()]).unwrap_or(rest);
        if let Some((name, arguments)) = rest.split_first().filter(|(name, _)| !is_option(name)) {
            settings
                .iter()
                .for_each(|(name, value)| set_env_variable(program, name, value));
            (program.name, program.args) = (name.clone(), arguments.to_vec());
        }
    }
    let name = match program.name.as_bytes().contains(&b'/') {
        true => program.directory.join(&program.name).into(),
        false => program.name.clone(),
    };
    match Program::find(&name, Vec::new()) {
        Ok(found) => program.file = found.file,
        Err(_) => test.obstacle = Some(TestStatusReason::NotBuilt),
    }
    test.group = executable_file_name(program);
}

/// Makes test names unique: a name that several tests have is prefixed with the test's group, and names that are still equal are numbered.
fn make_names_unique(tests: &mut [SuiteTest]) {
    let mut counts: HashMap<String, usize> = HashMap::new();
    for test in tests.iter() {
        *counts.entry(test.name.clone()).or_default() += 1;
    }
    let mut seen: HashMap<String, usize> = HashMap::new();
    for test in tests {
        if counts[&test.name] > 1 {
            test.name = format!("{}::{}", test.group, test.name);
        }
        let number = seen.entry(test.name.clone()).or_default();
        *number += 1;
        if *number > 1 {
            test.name = format!("{} #{number}", test.name);
        }
    }
}

/// The store identifies an input by the executable's contents and its arguments. Tests that share both, and differ in
/// environment, directory or file name, would share stored results, so each gets a variable that names it.
fn make_store_keys_unique(tests: &mut [SuiteTest]) {
    let copies = map_copies_to_originals(tests.iter().map(|test| test.program.file.clone()).collect());
    let key = |test: &SuiteTest| {
        let file = copies.get(&test.program.file).unwrap_or(&test.program.file);
        (file.clone(), test.program.args.clone())
    };
    let mut counts: HashMap<_, usize> = HashMap::new();
    for test in tests.iter() {
        *counts.entry(key(test)).or_default() += 1;
    }
    for test in tests.iter_mut().filter(|test| counts[&key(test)] > 1) {
        set_env_variable(&mut test.program, TEST_NAME, &test.name);
        let variable = (TEST_NAME.into(), Some(test.name.clone().into_bytes()));
        test.program.chosen.variables.push(variable);
    }
}

/// For each file that may have a copy, the first file with the same contents. Only files of equal size are read.
fn map_copies_to_originals(files: BTreeSet<PathBuf>) -> HashMap<PathBuf, PathBuf> {
    let mut by_size: HashMap<u64, Vec<PathBuf>> = HashMap::new();
    for file in files {
        let size = file.metadata().map_or(0, |file| file.len());
        by_size.entry(size).or_default().push(file);
    }
    let mut originals: HashMap<u64, PathBuf> = HashMap::new();
    let original = |file: PathBuf| {
        let original = originals.entry(hash_file(&file).ok()?).or_insert_with(|| file.clone());
        Some((file, original.clone()))
    };
    let alike = by_size.into_values().filter(|files| files.len() > 1);
    alike.flatten().filter_map(original).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test(name: &str, line: &str) -> SuiteTest {
        let words: Vec<String> = line.split(' ').map(String::from).collect();
        let mut test = SuiteTest::new(name, program_from_command_line(&words, "/".into()));
        resolve_executable(&mut test);
        test
    }

    #[test]
    fn env_wrappers_are_looked_through() {
        for line in ["/usr/bin/env A=1 bin/true x=y", "cmake -E env A=1 -- true x=y"] {
            let SuiteTest { program, group, .. } = test("t", line);
            assert_eq!((&*group, &program.args[..]), ("true", &["x=y".into()][..]), "{line}");
            assert!(program.environment.contains(&("A".into(), "1".into())));
        }
        assert_eq!(test("t", "env -i true").group, "env");
        assert_eq!(test("t", "./absent").obstacle, Some(TestStatusReason::NotBuilt));
    }

    #[test]
    fn equal_names_and_commands_are_told_apart() {
        let mut tests = [("a", "true"), ("a", "false"), ("a", "true"), ("b", "true x")].map(|(n, line)| test(n, line));
        make_names_unique(&mut tests);
        make_store_keys_unique(&mut tests);
        let names = tests.each_ref().map(|test| test.name.as_str());
        assert_eq!(names, ["true::a", "false::a", "true::a #2", "b"]);
        assert_ne!(tests[0].program.chosen, tests[2].program.chosen);
        assert!(tests[3].program.chosen.is_empty());
    }
}
