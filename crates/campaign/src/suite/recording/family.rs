//! Turns recorded program invocations into tests: decides which belong together, which can be repeated, and which are duplicates.

use super::invocation::RecordedInvocation;
use super::names::{self, EnvVariableMap, StableTestNamer};
use super::snapshot::{self, InputSnapshot};
use super::{CommandRecording, RaceCheckedProcess, RecordedTestRun, TestCommandContext};
use crate::program::input::hash_file;
use crate::suite::test_case::{SuiteTest, executable_file_name};
use crate::suite::test_framework::TestFramework;
use deadheat_confirm::harness::PREMATURE_EXIT_FILE;
use deadheat_confirm::{Harness, Outcome};
use deadheat_report::test_result::{TestStatusReason, UnrepeatableReason};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The exit status by which a test of Automake, Meson and many scripts skips itself.
const SKIP_EXIT_STATUS: i32 = 77;

/// A program invocation, followed by those of its descendants that are tested together with it.
struct InvocationWithDescendants<'a> {
    members: Vec<&'a RecordedInvocation>,
    /// A process of this group of invocations has started programs that are tests of their own.
    is_driver: bool,
}

/// Groups invocations into families. A program that has threads or starts itself is tested together with its children; any other is treated
/// like a script.
fn group_into_families(invocations: &[RecordedInvocation]) -> Vec<InvocationWithDescendants<'_>> {
    let mut families: Vec<InvocationWithDescendants<'_>> = Vec::new();
    let mut numbers: HashMap<u32, usize> = HashMap::new();
    for own in invocations {
        let of_parent = numbers.get(&own.command.parent).copied();
        let takes_it = |number: &usize| {
            let root = families[*number].members[0];
            root.has_started_threads() || root.command.file == own.command.file
        };
        let number = of_parent.filter(takes_it).unwrap_or_else(|| {
            of_parent
                .into_iter()
                .for_each(|number| families[number].is_driver = true);
            families.push(InvocationWithDescendants {
                members: Vec::new(),
                is_driver: false,
            });
            families.len() - 1
        });
        families[number].members.push(own);
        numbers.insert(own.id, number);
    }
    families
}

impl InvocationWithDescendants<'_> {
    fn has_member_matching(&self, has: impl Fn(&RecordedInvocation) -> bool) -> bool {
        self.members.iter().any(|member| has(member))
    }

    /// Whether this group of processes serves other processes, or talks to a server that the test command started. `served` has the
    /// listening addresses of all recorded processes.
    fn has_external_client_or_server(&self, served: &HashSet<u64>, file: &Path) -> bool {
        let all = |of: fn(&RecordedInvocation) -> &BTreeSet<u64>| -> BTreeSet<u64> {
            self.members.iter().flat_map(|member| of(member)).copied().collect()
        };
        let (bound, connected) = (all(|member| &member.bound), all(|member| &member.connected));
        // One that only listens at an address, and then ends by itself, needs no client there.
        let with_clients = match self.members[0].status {
            Some(_) => all(|member| &member.accepted),
            None => bound.clone(),
        };
        let serves = !with_clients.is_subset(&connected) && TestFramework::detect_in_executable(file).is_none();
        serves
            || connected.difference(&bound).any(|address| served.contains(address))
            || self.has_member_matching(|member| member.names_pipe)
    }
}

/// The path of the executable as it was when it ran: `file`, or a copy in `programs` if the command has deleted or rebuilt it.
fn executable_as_it_ran(
    recording: &CommandRecording,
    invocation: &RecordedInvocation,
    file: PathBuf,
    programs: &Path,
) -> io::Result<PathBuf> {
    let copy = recording.path_of_file_copy(invocation.command.version);
    let is_unchanged = file
        .metadata()
        .is_ok_and(|now| snapshot::file_version_id(&now) == invocation.command.version);
    if is_unchanged || !copy.exists() || hash_file(&file).ok() == Some(hash_file(&copy)?) {
        return Ok(file);
    }
    let directory = std::path::absolute(programs)?.join(format!("{:016x}", hash_file(&copy)?));
    let kept = directory.join(file.file_name().unwrap_or_default());
    if !kept.exists() {
        fs::create_dir_all(&directory)?;
        let draft = tempfile::NamedTempFile::new_in(&directory)?.into_temp_path();
        fs::copy(&copy, &draft)?;
        fs::set_permissions(&draft, fs::Permissions::from_mode(0o755))?;
        draft.persist(&kept)?;
    }
    Ok(kept)
}

/// Derives the rules by which later runs of a recorded program pass or fail. Its output `matters` if it has threads, and no test framework
/// sets its exit status.
fn pass_fail_rules(root: &RecordedInvocation, matters: bool, context: TestCommandContext<'_>) -> Harness {
    let is_redirected = root
        .command
        .stdout
        .is_some_and(|output| !context.outputs.contains(&output));
    let is_output_read = matters && (is_redirected || context.rules.is_some_and(Harness::can_reject));
    Harness {
        skip_status: root.status.filter(|status| *status == SKIP_EXIT_STATUS),
        pass_status: root
            .status
            .filter(|status| context.has_passed && ![0, SKIP_EXIT_STATUS].contains(status)),
        is_output_read,
        are_files_read: matters,
        may_print_tap: is_output_read || matters && context.rules.is_none(),
        notices_premature_exit: root.env_variables().any(|(name, _)| name == PREMATURE_EXIT_FILE),
        ..Harness::default()
    }
}

/// The environment variables, and a description of the command and its inputs, that distinguish tests with the same name.
type TestIdentity = (EnvVariableMap, String);

type TestsByName = BTreeMap<String, BTreeMap<TestIdentity, SuiteTest>>;

/// Adds a failed test for a program that failed while the user's test command ran it, since the command may have hidden that failure.
fn add_recorded_failure(
    by_name: &mut TestsByName,
    names: &StableTestNamer,
    test: &SuiteTest,
    reason: TestStatusReason,
) {
    let mut real = SuiteTest::new("", test.program.clone());
    let identity = (names.distinguishing_variables(&test.program), reason.to_string());
    real.recorded = Some(RecordedTestRun::ScriptFailed(reason, String::new()));
    let name = format!("{} (real run)", names.test_name_for(&test.program));
    by_name.entry(name).or_default().insert(identity, real);
}

/// Builds the tests for the recorded `invocations`, which must be sorted by start time.
pub(super) fn tests_for_invocations(
    recording: &Arc<CommandRecording>,
    invocations: &[RecordedInvocation],
    context: TestCommandContext<'_>,
) -> io::Result<Vec<SuiteTest>> {
    let names = StableTestNamer::new(context.directory);
    // All pipes have one device.
    let pipes = fs::File::from(OwnedFd::from(io::pipe()?.0))
        .metadata()
        .ok()
        .map(|pipe| pipe.dev());
    let served = invocations
        .iter()
        .flat_map(|invocation| &invocation.bound)
        .copied()
        .collect();
    let mut by_name = TestsByName::new();
    let mut observed: BTreeMap<PathBuf, Vec<&RecordedInvocation>> = BTreeMap::new();
    for family in group_into_families(invocations) {
        let root = family.members[0];
        let mut test = SuiteTest::new("", root.to_program());
        let original = test.program.file.clone();
        test.program.file = executable_as_it_ran(recording, root, original.clone(), context.programs)?;
        let snapshot = InputSnapshot::from_invocations(recording, &family.members)?;
        let obstacle = match () {
            () if family.has_external_client_or_server(&served, &test.program.file) => Some(UnrepeatableReason::Peer),
            () if family.has_member_matching(|member| member.is_lost) => Some(UnrepeatableReason::Lost),
            () => snapshot.why_not_restorable(),
        };
        let is_threaded = family.has_member_matching(RecordedInvocation::has_started_threads);
        if family.has_member_matching(|member| member.has_timed_out) {
            add_recorded_failure(&mut by_name, &names, &test, TestStatusReason::Killed(context.limit));
        }
        for member in &family.members {
            if member.has_races || member.has_observed_threads && obstacle.is_some() {
                let kept = executable_as_it_ran(recording, member, member.to_program().file, context.programs)?;
                observed.entry(kept).or_default().push(member);
            }
        }
        let (mut inputs, mut hidden) = (None, None);
        match obstacle {
            _ if !is_threaded && (family.is_driver || obstacle.is_some()) => {
                test.recorded = Some(RecordedTestRun::SingleThreaded)
            }
            Some(why) if family.has_member_matching(|member| member.has_unobserved_threads) => {
                test.obstacle = Some(TestStatusReason::NotRepeatable(why))
            }
            Some(_) => continue,
            None => {
                inputs = Some(snapshot.input_hash(&names));
                test.recorded = Some(RecordedTestRun::Repeatable(snapshot.into()));
                test.obstacle = (!test.program.file.exists()).then_some(TestStatusReason::NotBuilt);
                test.pass_rules = pass_fail_rules(
                    root,
                    is_threaded && TestFramework::detect_in_executable(&test.program.file).is_none(),
                    context,
                );
                // A pipe hides the exit status, so the command has not accepted it.
                if is_threaded
                    && root
                        .command
                        .stdout
                        .is_some_and(|output| Some(output.0) == pipes && !context.outputs.contains(&output))
                {
                    hidden = test.pass_rules.pass_status.take();
                }
            }
        }
        let arguments: Vec<String> = test
            .program
            .args
            .iter()
            .map(|word| names.normalise_paths(word))
            .collect();
        // The path may be folded, so only the contents tell two builds apart.
        let (build, rules) = (hash_file(&test.program.file).ok(), &test.pass_rules);
        let rest = format!(
            "{:?}",
            (
                names.normalise_paths(original.as_ref()),
                arguments,
                inputs,
                &test.obstacle,
                rules,
                build
            )
        );
        let identity = (names.distinguishing_variables(&test.program), rest);
        if let Some(harm) = hidden.and_then(|status| Outcome::Exit(status).as_harm()) {
            add_recorded_failure(&mut by_name, &names, &test, TestStatusReason::Fails(harm));
        }
        by_name
            .entry(names.test_name_for(&test.program))
            .or_default()
            .entry(identity)
            .or_insert(test);
    }
    for (file, runs) in observed {
        let mut test = SuiteTest::new("", runs[0].to_program());
        test.obstacle = (!file.exists()).then_some(TestStatusReason::NotBuilt);
        test.program.file = file;
        let observed = |run: &&RecordedInvocation| RaceCheckedProcess {
            record: run.record_file_path(),
            program: run.to_program().file,
        };
        test.recorded = Some(RecordedTestRun::Observed(
            recording.clone(),
            runs.iter().map(observed).collect(),
        ));
        let identity = (EnvVariableMap::new(), names.normalise_paths(test.program.file.as_ref()));
        by_name
            .entry(format!("{} (observed)", executable_file_name(&test.program)))
            .or_default()
            .insert(identity, test);
    }
    let mut tests = Vec::new();
    for (name, alike) in by_name {
        let variables: Vec<&EnvVariableMap> = alike.keys().map(|(variables, _)| variables).collect();
        let names = names::disambiguated_names(&name, &variables);
        tests.extend(
            alike
                .into_values()
                .zip(names)
                .map(|(test, name)| SuiteTest { name, ..test }),
        );
    }
    Ok(tests)
}
