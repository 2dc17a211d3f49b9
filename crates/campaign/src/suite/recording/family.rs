//! Turns recorded program invocations into tests: decides which belong together, which can be repeated, and which are duplicates.

use super::invocation::Invocation;
use super::names::{self, Names, Variables};
use super::snapshot::{self, Snapshot};
use super::{Context, ObservedRun, Recorded, Recording};
use crate::program::input::hash_file;
use crate::suite::test_case::{Test, file_name};
use crate::suite::test_framework::Framework;
use deadheat_confirm::harness::PREMATURE_EXIT_FILE;
use deadheat_confirm::{Harness, Outcome};
use deadheat_report::test_result::{Reason, Unrepeatable};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The exit status by which a test of Automake, Meson and many scripts skips itself.
const SKIPPED: i32 = 77;

/// A program invocation, followed by those of its descendants that are tested together with it.
struct Family<'a> {
    members: Vec<&'a Invocation>,
    /// A member of this family has started programs that are tests of their own.
    is_driver: bool,
}

/// Groups invocations into families. A program that has threads or starts itself is tested together with its children; any other is treated
/// like a script.
fn families(invocations: &[Invocation]) -> Vec<Family<'_>> {
    let mut families: Vec<Family<'_>> = Vec::new();
    let mut numbers: HashMap<u32, usize> = HashMap::new();
    for own in invocations {
        let of_parent = numbers.get(&own.command.parent).copied();
        let takes_it = |number: &usize| {
            let root = families[*number].members[0];
            root.is_threaded() || root.command.file == own.command.file
        };
        let number = of_parent.filter(takes_it).unwrap_or_else(|| {
            of_parent
                .into_iter()
                .for_each(|number| families[number].is_driver = true);
            families.push(Family {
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

impl Family<'_> {
    fn any(&self, has: impl Fn(&Invocation) -> bool) -> bool {
        self.members.iter().any(|member| has(member))
    }

    /// Whether the family serves other processes, or talks to a server that the test command started. `served` has the listening addresses
    /// of all families.
    fn has_peer(&self, served: &HashSet<u64>, file: &Path) -> bool {
        let all = |of: fn(&Invocation) -> &BTreeSet<u64>| -> BTreeSet<u64> {
            self.members.iter().flat_map(|member| of(member)).copied().collect()
        };
        let (bound, connected) = (all(|member| &member.bound), all(|member| &member.connected));
        // One that only listens at an address, and then ends by itself, needs no client there.
        let with_clients = match self.members[0].status {
            Some(_) => all(|member| &member.accepted),
            None => bound.clone(),
        };
        let serves = !with_clients.is_subset(&connected) && Framework::of(file).is_none();
        serves
            || connected.difference(&bound).any(|address| served.contains(address))
            || self.any(|member| member.names_pipe)
    }
}

/// The path of the executable as it was when it ran: `file`, or a copy in `programs` if the command has deleted or rebuilt it.
fn executable(recording: &Recording, invocation: &Invocation, file: PathBuf, programs: &Path) -> io::Result<PathBuf> {
    let copy = recording.copy(invocation.command.version);
    let is_unchanged = file
        .metadata()
        .is_ok_and(|now| snapshot::version(&now) == invocation.command.version);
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

/// How the runs of a program are judged. Its output `matters` if it has threads, and no test framework sets its exit status.
fn rules(root: &Invocation, matters: bool, context: Context<'_>) -> Harness {
    let is_redirected = root
        .command
        .stdout
        .is_some_and(|output| !context.outputs.contains(&output));
    let is_output_read = matters && (is_redirected || context.rules.is_some_and(Harness::can_reject));
    Harness {
        skip_status: root.status.filter(|status| *status == SKIPPED),
        pass_status: root
            .status
            .filter(|status| context.has_passed && ![0, SKIPPED].contains(status)),
        is_output_read,
        are_files_read: matters,
        may_print_tap: is_output_read || matters && context.rules.is_none(),
        notices_premature_exit: root.variables().any(|(name, _)| name == PREMATURE_EXIT_FILE),
        ..Harness::default()
    }
}

/// The environment variables, and a description of the command and its inputs, that distinguish tests with the same name.
type Identity = (Variables, String);

type ByName = BTreeMap<String, BTreeMap<Identity, Test>>;

/// Adds a failed test for a failure in a program's real run, which the test command may have hidden.
fn add_real_run(by_name: &mut ByName, names: &Names, test: &Test, reason: Reason) {
    let mut real = Test::new("", test.program.clone());
    let identity = (names.variables(&test.program), reason.to_string());
    real.recorded = Some(Recorded::ScriptFailed(reason, String::new()));
    let name = format!("{} (real run)", names.of(&test.program));
    by_name.entry(name).or_default().insert(identity, real);
}

/// Builds the tests for the recorded `invocations`, which must be sorted by start time.
pub(super) fn tests(
    recording: &Arc<Recording>,
    invocations: &[Invocation],
    context: Context<'_>,
) -> io::Result<Vec<Test>> {
    let names = Names::new(context.directory);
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
    let mut by_name = ByName::new();
    let mut observed: BTreeMap<PathBuf, Vec<&Invocation>> = BTreeMap::new();
    for family in families(invocations) {
        let root = family.members[0];
        let mut test = Test::new("", root.program());
        let original = test.program.file.clone();
        test.program.file = executable(recording, root, original.clone(), context.programs)?;
        let snapshot = Snapshot::of(recording, &family.members)?;
        let obstacle = match () {
            () if family.has_peer(&served, &test.program.file) => Some(Unrepeatable::Peer),
            () if family.any(|member| member.is_lost) => Some(Unrepeatable::Lost),
            () => snapshot.obstacle(),
        };
        let is_threaded = family.any(Invocation::is_threaded);
        if family.any(|member| member.has_timed_out) {
            add_real_run(&mut by_name, &names, &test, Reason::Killed(context.limit));
        }
        for member in &family.members {
            if member.has_races || member.has_observed_threads && obstacle.is_some() {
                let kept = executable(recording, member, member.program().file, context.programs)?;
                observed.entry(kept).or_default().push(member);
            }
        }
        let (mut inputs, mut hidden) = (None, None);
        match obstacle {
            _ if !is_threaded && (family.is_driver || obstacle.is_some()) => {
                test.recorded = Some(Recorded::SingleThreaded)
            }
            Some(why) if family.any(|member| member.has_unobserved_threads) => {
                test.obstacle = Some(Reason::NotRepeatable(why))
            }
            Some(_) => continue,
            None => {
                inputs = Some(snapshot.key(&names));
                test.recorded = Some(Recorded::Repeatable(snapshot.into()));
                test.obstacle = (!test.program.file.exists()).then_some(Reason::NotBuilt);
                test.expected = rules(
                    root,
                    is_threaded && Framework::of(&test.program.file).is_none(),
                    context,
                );
                // A pipe hides the exit status, so the command has not accepted it.
                if is_threaded
                    && root
                        .command
                        .stdout
                        .is_some_and(|output| Some(output.0) == pipes && !context.outputs.contains(&output))
                {
                    hidden = test.expected.pass_status.take();
                }
            }
        }
        let arguments: Vec<String> = test.program.args.iter().map(|word| names.plain(word)).collect();
        // The path may be folded, so only the contents tell two builds apart.
        let (build, rules) = (hash_file(&test.program.file).ok(), &test.expected);
        let rest = format!(
            "{:?}",
            (
                names.plain(original.as_ref()),
                arguments,
                inputs,
                &test.obstacle,
                rules,
                build
            )
        );
        let identity = (names.variables(&test.program), rest);
        if let Some(harm) = hidden.and_then(|status| Outcome::Exit(status).as_harm()) {
            add_real_run(&mut by_name, &names, &test, Reason::Fails(harm));
        }
        by_name
            .entry(names.of(&test.program))
            .or_default()
            .entry(identity)
            .or_insert(test);
    }
    for (file, runs) in observed {
        let mut test = Test::new("", runs[0].program());
        test.obstacle = (!file.exists()).then_some(Reason::NotBuilt);
        test.program.file = file;
        let observed = |run: &&Invocation| ObservedRun {
            record: run.record(),
            program: run.program().file,
        };
        test.recorded = Some(Recorded::Observed(
            recording.clone(),
            runs.iter().map(observed).collect(),
        ));
        let identity = (Variables::new(), names.plain(test.program.file.as_ref()));
        by_name
            .entry(format!("{} (observed)", file_name(&test.program)))
            .or_default()
            .insert(identity, test);
    }
    let mut tests = Vec::new();
    for (name, alike) in by_name {
        let variables: Vec<&Variables> = alike.keys().map(|(variables, _)| variables).collect();
        let names = names::told_apart(&name, &variables);
        tests.extend(alike.into_values().zip(names).map(|(test, name)| Test { name, ..test }));
    }
    Ok(tests)
}
