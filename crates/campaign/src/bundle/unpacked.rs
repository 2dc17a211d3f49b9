//! A bundle in a temporary directory, and its replay.

use super::archive::{self, Entries};
use super::manifest::{FORMAT, InnerPath, Manifest, Signature, Word};
use super::named_paths::relocate;
use super::{BundleError, damaged, dynamic_section, environment};
use crate::program::input::hash_file;
use crate::program::stdin;
use crate::program::withheld;
use crate::store::Execution;
use deadheat_confirm::replay::schedule_plan;
use deadheat_confirm::{Chosen, Client, Isolation, Program, Ready, Run, Stage, StageOptions};
use deadheat_report::text_file::{self, Problem, TextFileError};
use deadheat_wire::plan::{PlanError, Switch};
use deadheat_wire::released;
use serde::{Deserialize, Serialize};
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The name of the manifest entry in a bundle. The names of the other entries follow.
pub(super) const MANIFEST: &str = "manifest.json";
pub(super) const SCHEDULE: &str = "schedule";
pub(super) const STDIN: &str = "stdin";
pub(super) const ROOT: &str = "root";

const LIBRARY_PATH: &str = "LD_LIBRARY_PATH";
/// The maximum number of rounds of replay attempts for a finding whose schedule varies between runs because of a client process.
const VARYING_ROUNDS: usize = 3;

/// The contents of a bundle's `schedule` entry: the encoded plan and the recorded thread switches.
#[derive(Serialize, Deserialize)]
pub(super) struct Schedule {
    pub plan: Vec<u8>,
    pub switches: Vec<Switch>,
    pub schedule_hash: u64,
    pub meeting: Option<u32>,
}

/// A bundle that is ready to run. Its directory is removed when it is dropped.
#[derive(Debug)]
pub struct Unpacked {
    directory: TempDir,
    /// The manifest, which describes the command to run and the expected result.
    pub manifest: Manifest,
    /// The recorded execution. Its program and input hashes are 0.
    pub execution: Execution,
    stdin: Vec<u8>,
}

/// The result of a replay.
#[derive(Debug)]
pub struct Replayed {
    /// The run of the last replay attempt.
    pub run: Run,
    /// Whether the replay reproduced the recorded execution.
    pub is_same: bool,
}

impl Unpacked {
    /// Unpacks and checks a bundle file.
    pub fn open(file: &Path) -> Result<Unpacked, BundleError> {
        Unpacked::read(File::open(file).map_err(BundleError::Open)?)
    }

    /// Unpacks and checks a bundle.
    pub fn read(bundle: impl Read) -> Result<Unpacked, BundleError> {
        let directory = temporary()?;
        archive::unpack(bundle, directory.path())?;
        Unpacked::load(directory)
    }

    /// Copies entries that are not archived yet to a temporary directory, and checks them like an unpacked bundle.
    pub(super) fn of(entries: &Entries) -> Result<Unpacked, BundleError> {
        let directory = temporary()?;
        archive::copy(entries, directory.path()).map_err(BundleError::Unpack)?;
        Unpacked::load(directory)
    }

    fn load(directory: TempDir) -> Result<Unpacked, BundleError> {
        let entry = |name: &str, limit| {
            let bytes = text_file::read_bytes(&directory.path().join(name), limit);
            bytes.map_err(|TextFileError { problem, .. }| match problem {
                Problem::Io(error) if name == MANIFEST && error.kind() == ErrorKind::NotFound => {
                    BundleError::NotABundle
                }
                Problem::TooLarge { .. } => damaged(format_args!("{name} is too large")),
                problem => damaged(format_args!("{name}: {problem}")),
            })
        };
        let manifest = parse_manifest(entry(MANIFEST, text_file::LIST_LIMIT)?)?;
        let schedule: Schedule = postcard::from_bytes(&entry(SCHEDULE, text_file::REPORT_LIMIT)?).map_err(damaged)?;
        let plan = released::decode_plan(&schedule.plan).map_err(|error| match error {
            PlanError::Version(layout) => BundleError::Newer(format!("plan layout {layout}")),
            error => damaged(error),
        })?;
        let unpacked = Unpacked {
            stdin: entry(STDIN, stdin::LIMIT)?,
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
        unpacked.redirect_libraries()?;
        Ok(unpacked)
    }

    fn redirect_libraries(&self) -> Result<(), BundleError> {
        let manifest = &self.manifest;
        let is_bundled = |path: &Path| manifest.libraries.contains(&InnerPath::mirroring(path));
        let programs = manifest.children.iter().chain([&manifest.program]);
        for file in programs.chain(&manifest.libraries) {
            dynamic_section::redirect(&self.path(file), is_bundled)
                .map_err(|error| damaged(format_args!("{}: {error}", file.original().display())))?;
        }
        Ok(())
    }

    /// The directory that stands for `/`.
    pub fn root(&self) -> PathBuf {
        self.directory.path().join(ROOT)
    }

    fn path(&self, inner: &InnerPath) -> PathBuf {
        self.root().join(inner.as_path())
    }

    fn relocated(&self, word: impl AsRef<OsStr>) -> OsString {
        relocate(word.as_ref(), &self.manifest.relocations, &self.root())
    }

    /// The program with its paths, arguments and environment rewritten to run from the unpacked directory.
    fn program(&self) -> Program {
        let manifest = &self.manifest;
        let variable = |(name, value): &(Word, Word)| (name.0.clone(), self.relocated(&value.0));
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
            let directory = self.path(library).parent().unwrap_or(Path::new("")).into();
            if !search_path.contains(&directory) {
                search_path.push(directory);
            }
        }
        let given = variables.extract_if(.., |(name, _)| name == LIBRARY_PATH);
        search_path.extend(given.map(|(_, value)| value));
        if !search_path.is_empty() {
            variables.push((LIBRARY_PATH.into(), search_path.join(OsStr::new(":"))));
        }
        let program = Program {
            file: self.path(&manifest.program),
            name: self.relocated(&manifest.name.0),
            args: manifest.arguments.iter().map(|word| self.relocated(&word.0)).collect(),
            directory: self.path(&manifest.directory),
            environment: variables,
            stdin: self.stdin.clone(),
            chosen: Chosen {
                values: manifest.values.clone(),
                ..Chosen::default()
            },
        };
        environment::complete(program, manifest.stack)
    }

    /// Sets up the environment for one run. The bundle gives the setup command and the client, and `options` the rest.
    pub fn stage(&self, options: &StageOptions) -> Result<Stage, BundleError> {
        let command = |text: &String| self.relocated(text).to_string_lossy().into_owned();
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
        let mut stage = Stage::new(self.program(), options)?;
        if matches!(stage.isolation, Isolation::Copy(_)) {
            // This whole tree is a copy already.
            stage.isolation = Isolation::Shared("the bundle is unpacked for each run".into());
        }
        Ok(stage)
    }

    /// The system libraries that are missing here, or are other versions than the recorded ones.
    pub fn other_system_libraries(&self) -> Vec<&str> {
        let libraries = self.manifest.system_libraries.iter();
        let is_same = |path: &Path, hash: u64| path.is_file() && hash_file(path).ok() == Some(hash);
        let others = libraries.filter(|(path, hash)| !is_same(Path::new(path), *hash));
        others.map(|(path, _)| path.as_str()).collect()
    }
}

fn temporary() -> Result<TempDir, BundleError> {
    let parent = std::env::temp_dir().canonicalize().map_err(BundleError::Unpack)?;
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    let directory = tempfile::Builder::new()
        .prefix("dh-")
        .permissions(mode)
        .tempdir_in(parent);
    directory.map_err(BundleError::Unpack)
}

fn parse_manifest(bytes: Vec<u8>) -> Result<Manifest, BundleError> {
    #[derive(Deserialize)]
    struct Version {
        format: u32,
    }
    let in_manifest = |error: &dyn std::fmt::Display| damaged(format_args!("{MANIFEST}: {error}"));
    let text = text_file::decode(bytes).map_err(|error| in_manifest(&error))?;
    let Version { format } = serde_json::from_slice(text.as_bytes()).map_err(|error| in_manifest(&error))?;
    if format > FORMAT {
        return Err(BundleError::Newer(format!("bundle format {format}")));
    }
    serde_json::from_slice(text.as_bytes()).map_err(|error| in_manifest(&error))
}

/// Replays a bundle until a run matches the recorded one or the attempts run out. `unpack` gives a fresh copy for each later run.
pub fn replay(
    first: &Unpacked,
    unpack: impl Fn() -> Result<Unpacked, BundleError>,
    options: &StageOptions,
) -> Result<Replayed, BundleError> {
    let Manifest { finding, expected, .. } = &first.manifest;
    let (mut is_first, mut copy) = (true, None);
    let stage = || match std::mem::take(&mut is_first) {
        true => first.stage(options),
        false => copy.insert(unpack()?).stage(options),
    };
    let is_same = |run: &Run| Signature::of(run, finding) == *expected;
    repeat(&first.execution, finding.varies, stage, is_same)
}

/// Replays an execution from its scheduling policy and seed and, if that gives a different run, from its recorded thread switches. A policy
/// may refer to addresses, which differ with the system's libraries; the switches refer to none.
pub(super) fn repeat(
    execution: &Execution,
    varies: bool,
    mut stage: impl FnMut() -> Result<Stage, BundleError>,
    is_same: impl Fn(&Run) -> bool,
) -> Result<Replayed, BundleError> {
    let mut attempt = |plan| -> Result<Replayed, BundleError> {
        let run = stage()?.executor().repeat(plan)?;
        let is_same = is_same(&run);
        Ok(Replayed { run, is_same })
    };
    let recorded = (!execution.switches.is_empty()).then(|| schedule_plan(&execution.plan, &execution.switches));
    let round: Vec<_> = [&execution.plan].into_iter().chain(&recorded).collect();
    let plans = round.repeat(if varies { VARYING_ROUNDS } else { 1 });
    let mut replayed = attempt(plans[0])?;
    for plan in &plans[1..] {
        if replayed.is_same || deadheat_confirm::Outcome::of(&replayed.run).inconclusive() {
            break;
        }
        replayed = attempt(plan)?;
    }
    Ok(replayed)
}
