//! A bundle in a temporary directory, and its replay.

use super::archive::{self, ArchiveEntries};
use super::manifest::{BUNDLE_FORMAT_VERSION, BundleManifest, RunSignature, SafeRelativePath, SerdeOsString};
use super::named_paths::rewrite_absolute_paths;
use super::{BundleError, damaged_bundle_error, dynamic_section, environment};
use crate::program::input::hash_file;
use crate::program::stdin;
use crate::program::withheld;
use crate::store::Execution;
use deadheat_confirm::replay::schedule_plan;
use deadheat_confirm::{Chosen, Client, Isolation, Program, Ready, Run, Stage, StageOptions};
use deadheat_report::text_file::{self, TextFileError, TextFileProblem};
use deadheat_wire::plan::{PlanError, Switch};
use deadheat_wire::released;
use serde::{Deserialize, Serialize};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The name of the manifest file in a bundle's archive.
pub(super) const MANIFEST_FILE: &str = "manifest.json";
pub(super) const SCHEDULE_FILE: &str = "schedule";
pub(super) const STDIN_FILE: &str = "stdin";
pub(super) const ROOT_DIRECTORY: &str = "root";

const LIBRARY_PATH_VARIABLE: &str = "LD_LIBRARY_PATH";
/// The maximum number of rounds of replay attempts for a finding whose schedule varies between runs because of a client process.
const MAX_REPLAY_ROUNDS_WITH_CLIENT: usize = 3;

/// The contents of a bundle's `schedule` entry: the encoded plan and the recorded thread switches.
#[derive(Serialize, Deserialize)]
pub(super) struct BundledSchedule {
    pub plan: Vec<u8>,
    pub switches: Vec<Switch>,
    pub schedule_hash: u64,
    pub meeting: Option<u32>,
}

/// A bundle that is ready to run. Its directory is removed when it is dropped.
#[derive(Debug)]
pub struct UnpackedBundle {
    directory: TempDir,
    /// The manifest, which describes the command to run and the expected result.
    pub manifest: BundleManifest,
    /// The recorded execution. Its program and input hashes are 0.
    pub execution: Execution,
    stdin: Vec<u8>,
}

/// The result of a replay.
#[derive(Debug)]
pub struct BundleReplayResult {
    /// The run of the last replay attempt.
    pub run: Run,
    /// Whether the replay reproduced the recorded execution.
    pub is_reproduced: bool,
}

impl UnpackedBundle {
    /// Unpacks and checks a bundle file.
    pub fn open(file: &Path) -> Result<UnpackedBundle, BundleError> {
        UnpackedBundle::from_reader(File::open(file).map_err(BundleError::Open)?)
    }

    /// Unpacks and checks a bundle.
    pub fn from_reader(bundle: impl Read) -> Result<UnpackedBundle, BundleError> {
        let directory = create_private_temp_dir()?;
        archive::unpack(bundle, directory.path())?;
        UnpackedBundle::load_from_directory(directory)
    }

    /// Copies entries that are not archived yet to a temporary directory, and checks them like an unpacked bundle.
    pub(super) fn from_entries(entries: &ArchiveEntries) -> Result<UnpackedBundle, BundleError> {
        let directory = create_private_temp_dir()?;
        archive::copy_to_directory(entries, directory.path()).map_err(BundleError::Unpack)?;
        UnpackedBundle::load_from_directory(directory)
    }

    fn load_from_directory(directory: TempDir) -> Result<UnpackedBundle, BundleError> {
        let entry = |name: &str, limit| {
            let bytes = text_file::read_bytes(&directory.path().join(name), limit);
            bytes.map_err(|TextFileError { problem, .. }| match problem {
                TextFileProblem::Io(error) if name == MANIFEST_FILE && error.kind() == ErrorKind::NotFound => {
                    BundleError::NotABundle
                }
                TextFileProblem::TooLarge { .. } => damaged_bundle_error(format_args!("{name} is too large")),
                problem => damaged_bundle_error(format_args!("{name}: {problem}")),
            })
        };
        let manifest = parse_manifest(entry(MANIFEST_FILE, text_file::LIST_LIMIT)?)?;
        let schedule: BundledSchedule =
            postcard::from_bytes(&entry(SCHEDULE_FILE, text_file::REPORT_LIMIT)?).map_err(damaged_bundle_error)?;
        let plan = released::decode_plan(&schedule.plan).map_err(|error| match error {
            PlanError::Version(layout) => BundleError::Newer(format!("plan layout {layout}")),
            error => damaged_bundle_error(error),
        })?;
        let unpacked = UnpackedBundle {
            stdin: entry(STDIN_FILE, stdin::LIMIT)?,
            directory,
            manifest,
            execution: Execution {
                program: 0,
                input: 0,
                plan,
                switches: schedule.switches,
                schedule_hash: schedule.schedule_hash,
                meeting: schedule.meeting,
            },
        };
        unpacked.patch_library_search_paths()?;
        Ok(unpacked)
    }

    fn patch_library_search_paths(&self) -> Result<(), BundleError> {
        let manifest = &self.manifest;
        let is_bundled = |path: &Path| manifest.libraries.contains(&SafeRelativePath::from_absolute(path));
        let programs = manifest.children.iter().chain([&manifest.program]);
        for file in programs.chain(&manifest.libraries) {
            dynamic_section::patch_library_search(&self.unpacked_path(file), is_bundled).map_err(|error| {
                damaged_bundle_error(format_args!("{}: {error}", file.original_absolute_path().display()))
            })?;
        }
        Ok(())
    }

    /// The directory in the unpacked bundle that stands for `/` of the machine that made the bundle.
    pub fn root_directory(&self) -> PathBuf {
        self.directory.path().join(ROOT_DIRECTORY)
    }

    fn unpacked_path(&self, inner: &SafeRelativePath) -> PathBuf {
        self.root_directory().join(inner.as_path())
    }

    fn with_unpacked_paths(&self, word: impl AsRef<OsStr>) -> OsString {
        rewrite_absolute_paths(word.as_ref(), &self.manifest.relocations, &self.root_directory())
    }

    /// The program with its paths, arguments and environment rewritten to run from the unpacked directory.
    fn relocated_program(&self) -> Program {
        let manifest = &self.manifest;
        let variable =
            |(name, value): &(SerdeOsString, SerdeOsString)| (name.0.clone(), self.with_unpacked_paths(&value.0));
        let mut variables: Vec<_> = manifest.environment.iter().map(variable).collect();
        variables.extend(manifest.withheld.iter().map(|(name, length)| {
            let value = withheld::current(name.0.as_encoded_bytes());
            (
                name.0.clone(),
                value.unwrap_or_else(|| withheld::filler((*length).into())),
            )
        }));
        let mut search_path: Vec<OsString> = Vec::new();
        for library in &manifest.libraries {
            let directory = self.unpacked_path(library).parent().unwrap_or(Path::new("")).into();
            if !search_path.contains(&directory) {
                search_path.push(directory);
            }
        }
        let given = variables.extract_if(.., |(name, _)| name == LIBRARY_PATH_VARIABLE);
        search_path.extend(given.map(|(_, value)| value));
        if !search_path.is_empty() {
            variables.push((LIBRARY_PATH_VARIABLE.into(), search_path.join(OsStr::new(":"))));
        }
        let program = Program {
            file: self.unpacked_path(&manifest.program),
            name: self.with_unpacked_paths(&manifest.name.0),
            args: manifest
                .arguments
                .iter()
                .map(|word| self.with_unpacked_paths(&word.0))
                .collect(),
            directory: self.unpacked_path(&manifest.directory),
            environment: variables,
            stdin: self.stdin.clone(),
            chosen: Chosen {
                values: manifest.values.clone(),
                ..Chosen::default()
            },
        };
        environment::add_path_and_padding(program, manifest.stack)
    }

    /// Sets up the environment for one run. The bundle gives the setup command and the client, and `options` the rest.
    pub fn prepare_run_environment(&self, options: &StageOptions) -> Result<Stage, BundleError> {
        let command = |text: &String| self.with_unpacked_paths(text).to_string_lossy().into_owned();
        let client = |client: &Client| Client {
            command: command(&client.command),
            ready: match &client.ready {
                Ready::File(file) => Ready::File(command(file)),
                other => other.clone(),
            },
        };
        let options = StageOptions {
            setup: self.manifest.setup.as_ref().map(command),
            client: self.manifest.client.as_ref().map(client),
            follow: self.manifest.follow,
            ..options.clone()
        };
        let mut stage = Stage::new(self.relocated_program(), options)?;
        if matches!(stage.isolation, Isolation::Copy(_)) {
            // This whole tree is a copy already.
            stage.isolation = Isolation::Shared("the bundle is unpacked for each run".into());
        }
        Ok(stage)
    }

    /// The system libraries that are missing here, or are other versions than the recorded ones.
    pub fn mismatched_system_libraries(&self) -> Vec<&str> {
        let libraries = self.manifest.system_libraries.iter();
        let is_same = |path: &Path, hash: u64| path.is_file() && hash_file(path).ok() == Some(hash);
        let others = libraries.filter(|(path, hash)| !is_same(Path::new(path), *hash));
        others.map(|(path, _)| path.as_str()).collect()
    }
}

fn create_private_temp_dir() -> Result<TempDir, BundleError> {
    let parent = std::env::temp_dir().canonicalize().map_err(BundleError::Unpack)?;
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let directory = tempfile::Builder::new()
        .prefix("dh-")
        .permissions(mode)
        .tempdir_in(parent);
    directory.map_err(BundleError::Unpack)
}

fn parse_manifest(bytes: Vec<u8>) -> Result<BundleManifest, BundleError> {
    #[derive(Deserialize)]
    struct ManifestVersion {
        format: u32,
    }
    let in_manifest = |error: &dyn std::fmt::Display| damaged_bundle_error(format_args!("{MANIFEST_FILE}: {error}"));
    let text = text_file::decode(bytes).map_err(|error| in_manifest(&error))?;
    let ManifestVersion { format } = serde_json::from_slice(text.as_bytes()).map_err(|error| in_manifest(&error))?;
    if format > BUNDLE_FORMAT_VERSION {
        return Err(BundleError::Newer(format!("bundle format {format}")));
    }
    serde_json::from_slice(text.as_bytes()).map_err(|error| in_manifest(&error))
}

/// Replays a bundle until a run matches the recorded one or the attempts run out. `unpack` gives a fresh copy for each later run.
pub fn replay_bundle(
    first: &UnpackedBundle,
    unpack: impl Fn() -> Result<UnpackedBundle, BundleError>,
    options: &StageOptions,
) -> Result<BundleReplayResult, BundleError> {
    let BundleManifest { finding, expected, .. } = &first.manifest;
    let (mut is_first, mut copy) = (true, None);
    let stage = || match std::mem::take(&mut is_first) {
        true => first.prepare_run_environment(options),
        false => copy.insert(unpack()?).prepare_run_environment(options),
    };
    let is_same = |run: &Run| RunSignature::from_run(run, finding) == *expected;
    replay_until_match(&first.execution, finding.varies, stage, is_same)
}

/// Replays an execution from its scheduling policy and seed and, if that gives a different run, from its recorded thread switches. A policy
/// may refer to addresses, which differ with the system's libraries; the switches refer to none.
pub(super) fn replay_until_match(
    execution: &Execution,
    varies: bool,
    mut stage: impl FnMut() -> Result<Stage, BundleError>,
    is_same: impl Fn(&Run) -> bool,
) -> Result<BundleReplayResult, BundleError> {
    let mut attempt = |plan| -> Result<BundleReplayResult, BundleError> {
        let run = stage()?.executor().repeat(plan)?;
        let is_same = is_same(&run);
        Ok(BundleReplayResult {
            run,
            is_reproduced: is_same,
        })
    };
    let recorded = (!execution.switches.is_empty()).then(|| schedule_plan(&execution.plan, &execution.switches));
    let round: Vec<_> = [&execution.plan].into_iter().chain(&recorded).collect();
    let plans = round.repeat(if varies { MAX_REPLAY_ROUNDS_WITH_CLIENT } else { 1 });
    let mut replayed = attempt(plans[0])?;
    for plan in &plans[1..] {
        if replayed.is_reproduced || deadheat_confirm::Outcome::of(&replayed.run).inconclusive() {
            break;
        }
        replayed = attempt(plan)?;
    }
    Ok(replayed)
}
