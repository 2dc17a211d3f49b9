//! Makes a bundle: finds out what the recorded run depends on, and writes only that.
//!
//! A first replay lists the loaded libraries. Environment variables, and files that no argument names, are then kept only if the run
//! changes without them. A variable's value that is kept out of the store stays out of the bundle too. A last replay, from the written
//! file, checks the result.

use super::archive::{self, ArchiveEntries, EntryContents};
use super::environment::{self, ArgsAndEnvSize};
use super::manifest::{BUNDLE_FORMAT_VERSION, BundleManifest, RunSignature, SafeRelativePath, SerdeOsString};
use super::named_paths::{self, BundledFiles, ReferencedPaths, is_system_path};
use super::unpacked::{
    self, BundledSchedule, MANIFEST_FILE, ROOT_DIRECTORY, SCHEDULE_FILE, STDIN_FILE, UnpackedBundle,
};
use super::{BundleError, reduction};
use crate::atomic_file::PendingFile;
use crate::program::input::{Input, hash_file};
use crate::program::withheld::is_withheld;
use crate::store::Execution;
use crate::store::replay::pair_shown;
use deadheat_confirm::run::variables::expanded_variable_names;
use deadheat_confirm::{Program, Ready, Records, Run, Stage, StageOptions};
use deadheat_report::Finding;
use deadheat_report::text_file;
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The maximum number of runs that look for unneeded files.
const MAX_FILE_REDUCTION_RUNS: usize = 200;
/// A trial replay during packing may take this many times as long as the recorded run, and at least [`MIN_REPLAY_TIMEOUT`].
const REPLAY_TIMEOUT_FACTOR: u32 = 20;
const MIN_REPLAY_TIMEOUT: Duration = Duration::from_secs(10);

type EnvironmentEntry = (OsString, OsString);

/// Why no bundle was written.
#[derive(Debug, thiserror::Error)]
pub enum PackError {
    /// The stored execution does not repeat on this machine.
    #[error(
        "the recorded run does not repeat here, so a library or an input file has changed since the hunt; hunt again"
    )]
    NotRepeated,
    /// The user interrupted.
    #[error("interrupted; no bundle was written")]
    Interrupted,
    /// The file cannot be written.
    #[error("{}: {}", .0.display(), .1)]
    Write(PathBuf, io::Error),
    /// A run failed, or the result exceeds the limits of a bundle.
    #[error(transparent)]
    Bundle(#[from] BundleError),
}

/// A reason why a bundle may not replay elsewhere.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PortabilityWarning {
    /// The replay from the bundle differed from the recorded execution.
    NotRepeated,
    /// The run from the bundle loaded these files from their original places.
    AbsolutePaths(Vec<PathBuf>),
}

/// A bundle that was written.
#[derive(Debug)]
pub struct WrittenBundle {
    /// The manifest of the bundle.
    pub manifest: BundleManifest,
    /// The original paths of the bundled files.
    pub files: Vec<PathBuf>,
    /// A problem that the trial replay of the written bundle revealed, if any.
    pub caveat: Option<PortabilityWarning>,
}

/// Writes the bundle of a stored execution. `options` gives the isolation, the time limit and the interrupt flag.
pub fn write_bundle_of_execution(
    (input, execution, finding): (&Input, &Execution, &Finding),
    file: &Path,
    options: StageOptions,
) -> Result<WrittenBundle, PackError> {
    let not_written = |error| PackError::Write(file.into(), error);
    let draft = PendingFile::for_target(file).map_err(not_written)?;

    let mut packer = BundleBuilder {
        input,
        program: input.program_as_recorded(),
        execution,
        finding,
        options: StageOptions {
            setup: input.setup.clone(),
            client: input.client.clone(),
            follow: input.follow,
            ..options
        },
    };
    let recorded = match packer.reproduce_recorded_run() {
        Err(PackError::NotRepeated) if input.program().environment != packer.program.environment => {
            packer.program = input.program();
            packer.reproduce_recorded_run()?
        }
        recorded => recorded?,
    };
    packer.options.limit = packer
        .options
        .limit
        .min((recorded.elapsed * REPLAY_TIMEOUT_FACTOR).max(MIN_REPLAY_TIMEOUT));
    let variables = packer.find_needed_env_variables(&RunSignature::from_run(&recorded, finding));
    let (manifest, paths) = packer.build_manifest(&recorded, &variables);
    let tree = packer.find_needed_files(&manifest, paths);
    packer.check_interrupt()?;

    let entries = packer.archive_entries(&manifest, &tree);
    archive::write_compressed_archive(&entries, BufWriter::new(draft.file())).map_err(not_written)?;
    let caveat = packer.verify_written_bundle(draft.path())?;
    packer.check_interrupt()?;
    draft.commit().map_err(not_written)?;
    let files = tree.iter().filter(|(_, source)| **source != EntryContents::Directory);
    Ok(WrittenBundle {
        files: files.map(|(path, _)| path.original_absolute_path()).collect(),
        manifest,
        caveat,
    })
}

struct BundleBuilder<'a> {
    input: &'a Input,
    program: Program,
    execution: &'a Execution,
    finding: &'a Finding,
    options: StageOptions,
}

impl BundleBuilder<'_> {
    fn check_interrupt(&self) -> Result<(), PackError> {
        match self.options.interrupted.load(Relaxed) {
            true => Err(PackError::Interrupted),
            false => Ok(()),
        }
    }

    /// Replays the execution with the original files, outside any bundle. Returns the run if `is_reproduced` accepts it.
    fn replay_with_original_files(
        &self,
        program: &Program,
        is_same: impl Fn(&Run) -> bool,
    ) -> Result<Option<Run>, PackError> {
        self.check_interrupt()?;
        let stage = || Ok(Stage::new(program.clone(), self.options.clone())?);
        let replayed = unpacked::replay_until_match(self.execution, self.finding.varies, stage, is_same)?;
        self.check_interrupt()?;
        Ok(replayed.is_reproduced.then_some(replayed.run))
    }

    fn reproduce_recorded_run(&self) -> Result<Run, PackError> {
        let is_same = |run: &Run| match self.finding.varies {
            true => pair_shown(self.execution, run),
            false => run.records.schedule_hash() == Some(self.execution.schedule_hash),
        };
        self.replay_with_original_files(&self.program, is_same)?
            .ok_or(PackError::NotRepeated)
    }

    /// The setup command and the client command, where present.
    fn setup_and_client_commands(&self) -> impl Iterator<Item = &str> {
        let client = self.options.client.iter().map(|client| &client.command);
        self.options.setup.iter().chain(client).map(String::as_str)
    }

    /// The variables without which the run changes, and those that the shell commands or their scripts expand. Running
    /// `rm -r $DIR/*` without its variable would do damage.
    fn find_needed_env_variables(&self, expected: &RunSignature) -> Vec<EnvironmentEntry> {
        let words = self
            .setup_and_client_commands()
            .flat_map(|command| command.split([' ', '\'', '"', ';', '&', '|']));
        let files = words
            .map(|word| self.program.directory.join(word))
            .filter(|path| path.is_file());
        let scripts = files.filter_map(|path| text_file::read(&path, text_file::MIB).ok());
        let texts: Vec<String> = scripts
            .chain(self.setup_and_client_commands().map(String::from))
            .collect();
        let expanded: BTreeSet<&str> = texts.iter().flat_map(|text| expanded_variable_names(text)).collect();

        let all = self
            .program
            .environment
            .iter()
            .filter(|(name, _)| name != environment::TEMP_DIR_VARIABLE);
        let is_expanded = |(name, _): &EnvironmentEntry| name.to_str().is_some_and(|name| expanded.contains(name));
        let (kept, others): (Vec<_>, Vec<_>) = all.cloned().partition(is_expanded);
        let others = reduction::minimal_passing_subset(others, usize::MAX, |some| {
            let program = Program {
                environment: [&kept, some].concat(),
                ..self.program.clone()
            };
            let program = environment::add_path_and_padding(program, ArgsAndEnvSize::measure(&self.program));
            let run =
                self.replay_with_original_files(&program, |run| RunSignature::from_run(run, self.finding) == *expected);
            matches!(run, Ok(Some(_)))
        });
        [kept, others].concat()
    }

    /// Builds the manifest, and collects the paths that the command names or that the run loaded.
    fn build_manifest(&self, recorded: &Run, variables: &[EnvironmentEntry]) -> (BundleManifest, ReferencedPaths) {
        let program = &self.program;
        let directory = program.directory.canonicalize().unwrap_or(program.directory.clone());
        let is_kept = |(name, _): &&EnvironmentEntry| {
            let mut stored = self.input.environment.iter();
            !stored.any(|(own, value)| own == name.as_encoded_bytes() && is_withheld(value))
        };
        let (variables, withheld): (Vec<_>, Vec<_>) = variables.iter().partition(is_kept);
        let mut paths = ReferencedPaths::default();
        paths.add_required_path(&directory, EntryContents::Directory);
        for (name, contents) in &program.chosen.files {
            paths.add_stored_input_file(name, contents, &directory);
        }
        let code = LoadedBinaries::from_records(&recorded.records, &program.file, &directory);
        for file in code.libraries.iter().chain(&code.children).chain([&program.file]) {
            paths.add_required_path(file, EntryContents::File(file.clone()));
        }
        let ready = self.options.client.iter().filter_map(|client| match &client.ready {
            Ready::File(file) => Some(file.as_str()),
            _ => None,
        });
        let values = variables.iter().map(|(_, value)| value);
        let words = program.args.iter().chain(values).map(OsString::as_os_str);
        for word in words.chain(self.setup_and_client_commands().chain(ready).map(OsStr::new)) {
            paths.add_paths_in_argument(word, &directory);
        }
        // Programs start themselves again by this name. A relative one is among the nearby files.
        if Path::new(&program.name).is_absolute() {
            paths.relocations.insert(
                SerdeOsString::from(&program.name),
                SafeRelativePath::from_absolute(&program.file),
            );
        }
        let mirrored = |files: &[PathBuf]| files.iter().map(|file| SafeRelativePath::from_absolute(file)).collect();
        let hashed = |path: &PathBuf| Some((path.to_str()?.to_owned(), hash_file(path).ok()?));
        let manifest = BundleManifest {
            format: BUNDLE_FORMAT_VERSION,
            finding: self.finding.clone(),
            program: SafeRelativePath::from_absolute(&program.file),
            name: SerdeOsString::from(&program.name),
            arguments: program.args.iter().map(SerdeOsString::from).collect(),
            directory: SafeRelativePath::from_absolute(&directory),
            environment: variables
                .iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
            withheld: withheld
                .iter()
                .map(|(name, value)| (name.into(), value.len().try_into().unwrap_or(u16::MAX)))
                .collect(),
            setup: self.options.setup.clone(),
            client: self.options.client.clone(),
            follow: self.options.follow,
            values: program.chosen.values.clone(),
            libraries: mirrored(&code.libraries),
            children: mirrored(&code.children),
            system_libraries: code.system.iter().filter_map(hashed).collect(),
            relocations: std::mem::take(&mut paths.relocations).into_iter().collect(),
            stack: ArgsAndEnvSize::measure(program),
            expected: RunSignature::from_run(recorded, self.finding),
        };
        (manifest, paths)
    }

    /// The required files, and those others without which the run changes. The search widens step by step: the named
    /// directories, the working directory, the program's directory, and the parent of the working directory.
    fn find_needed_files(&self, manifest: &BundleManifest, paths: ReferencedPaths) -> BundledFiles {
        let with =
            |more: &[(SafeRelativePath, EntryContents)]| more.iter().cloned().chain(paths.required.clone()).collect();
        let repeats = |more: &[(SafeRelativePath, EntryContents)]| {
            let entries = self.archive_entries(manifest, &with(more));
            let unpack = || UnpackedBundle::from_entries(&entries);
            let replay = || unpacked::replay_bundle(&unpack()?, unpack, &self.options);
            self.check_interrupt().is_ok() && replay().is_ok_and(|replayed| replayed.is_reproduced)
        };
        if repeats(&[]) {
            return paths.required;
        }
        let (directory, program) = (
            manifest.directory.original_absolute_path(),
            manifest.program.original_absolute_path(),
        );
        let wider = [Some(&*directory), program.parent(), directory.parent()];
        let wider = wider
            .into_iter()
            .flatten()
            .map(|directory| vec![directory.to_path_buf()]);
        let (mut candidates, mut tried) = (paths.optional, 0);
        for step in [paths.directories].into_iter().chain(wider) {
            candidates.extend(
                step.iter()
                    .flat_map(|directory| named_paths::collect_files_below(directory)),
            );
            candidates.retain(|path, _| !paths.required.contains_key(path));
            let all: Vec<_> = candidates.clone().into_iter().collect();
            if std::mem::replace(&mut tried, all.len()) < all.len() && repeats(&all) {
                return with(&reduction::minimal_passing_subset(
                    all,
                    MAX_FILE_REDUCTION_RUNS,
                    repeats,
                ));
            }
        }
        paths.required
    }

    fn archive_entries(&self, manifest: &BundleManifest, tree: &BundledFiles) -> ArchiveEntries {
        let schedule = BundledSchedule {
            plan: self.execution.plan.encode(),
            switches: self.execution.switches.clone(),
            schedule_hash: self.execution.schedule_hash,
            meeting: self.execution.meeting,
        };
        let own = [
            (MANIFEST_FILE, serde_json::to_vec_pretty(manifest).unwrap_or_default()),
            (SCHEDULE_FILE, postcard::to_vec(&schedule).unwrap_or_default()),
            (STDIN_FILE, self.program.stdin.clone()),
        ];
        let own = own.map(|(name, bytes)| (name.into(), EntryContents::Bytes(bytes)));
        let mirrored = tree
            .iter()
            .map(|(path, source)| (Path::new(ROOT_DIRECTORY).join(path.as_path()), source.clone()));
        mirrored.chain(own).collect()
    }

    /// Replays the written bundle, and returns a reason why it may not replay elsewhere, if there is one.
    fn verify_written_bundle(&self, file: &Path) -> Result<Option<PortabilityWarning>, BundleError> {
        let first = UnpackedBundle::open(file)?;
        let replayed = unpacked::replay_bundle(&first, || UnpackedBundle::open(file), &self.options);
        let Some(replayed) = replayed.ok().filter(|replayed| replayed.is_reproduced) else {
            return Ok(Some(PortabilityWarning::NotRepeated));
        };
        let manifest = &first.manifest;
        let code = LoadedBinaries::from_records(&replayed.run.records, Path::new(""), &first.root_directory());
        let is_bundled = |path: &PathBuf| {
            let path = SafeRelativePath::from_absolute(path);
            path == manifest.program || manifest.libraries.contains(&path) || manifest.children.contains(&path)
        };
        let outside: Vec<_> = code
            .libraries
            .into_iter()
            .chain(code.children)
            .filter(is_bundled)
            .collect();
        Ok((!outside.is_empty()).then_some(PortabilityWarning::AbsolutePaths(outside)))
    }
}

/// The executable files of a run, apart from the program itself.
#[derive(Default)]
struct LoadedBinaries {
    /// The libraries to bundle: instrumented ones, and all outside the system's directories.
    libraries: Vec<PathBuf>,
    /// The instrumented programs that the run started as child processes.
    children: Vec<PathBuf>,
    /// The uninstrumented system libraries, which are not bundled.
    system: Vec<PathBuf>,
}

impl LoadedBinaries {
    fn from_records(records: &Records, program: &Path, directory: &Path) -> LoadedBinaries {
        let real = |path: &Path| path.canonicalize().unwrap_or(path.into());
        let modules: Vec<PathBuf> = records
            .modules
            .iter()
            .map(|module| directory.join(&module.path))
            .collect();
        let instrumented: BTreeSet<PathBuf> = modules.iter().map(|path| real(path)).collect();
        let mut seen = BTreeSet::from([real(program)]);
        let mut code = LoadedBinaries::default();
        let programs = records.processes.iter().map(|process| PathBuf::from(&process.program));
        code.children
            .extend(programs.filter(|path| path.is_file() && seen.insert(real(path))));
        // A library comes first by the name that the loader looked for, which is often a link.
        let libraries = records.processes.iter().flat_map(|process| &process.libraries);
        for path in libraries.map(|(path, _)| PathBuf::from(path)).chain(modules) {
            if path.is_file() && seen.insert(real(&path)) {
                match is_system_path(&path) && !instrumented.contains(&real(&path)) {
                    true => code.system.push(path),
                    false => code.libraries.push(path),
                }
            }
        }
        code
    }
}
