//! Makes a bundle: finds out what the recorded run depends on, and writes only that.
//!
//! A first replay names the loaded libraries. Environment variables, and files that no argument names, are then kept only
//! if the run changes without them. A value that the store withholds stays out of the bundle too. A last replay, from the written file, checks the result.

use super::archive::{self, Entries, Source};
use super::environment::{self, StackUse};
use super::manifest::{FORMAT, InnerPath, Manifest, Signature, Word};
use super::named_paths::{self, NamedPaths, Tree, is_system};
use super::unpacked::{self, MANIFEST, ROOT, SCHEDULE, STDIN, Schedule, Unpacked};
use super::{BundleError, reduction};
use crate::atomic_file::Draft;
use crate::program::input::{Input, hash_file};
use crate::program::withheld::is_withheld;
use crate::store::Execution;
use crate::store::replay::pair_shown;
use deadheat_confirm::run::variables::expanded_names;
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
const FILE_TRIALS: usize = 200;
/// A trial replay during packing may take this many times as long as the recorded run, and at least [`MIN_TRIAL`].
const TRIAL_FACTOR: u32 = 20;
const MIN_TRIAL: Duration = Duration::from_secs(10);

type Variable = (OsString, OsString);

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
pub enum Caveat {
    /// The replay from the bundle differed from the recorded execution.
    NotRepeated,
    /// The run from the bundle loaded these files from their original places.
    AbsolutePaths(Vec<PathBuf>),
}

/// A bundle that was written.
#[derive(Debug)]
pub struct Packed {
    /// The manifest of the bundle.
    pub manifest: Manifest,
    /// The original paths of the bundled files.
    pub files: Vec<PathBuf>,
    /// A problem that the trial replay of the written bundle revealed, if any.
    pub caveat: Option<Caveat>,
}

/// Writes the bundle of a stored execution. `options` gives the isolation, the time limit and the interrupt flag.
pub fn pack(
    (input, execution, finding): (&Input, &Execution, &Finding),
    file: &Path,
    options: StageOptions,
) -> Result<Packed, PackError> {
    let not_written = |error| PackError::Write(file.into(), error);
    let draft = Draft::of(file).map_err(not_written)?;

    let mut packer = Packer {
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
    let recorded = match packer.recorded_run() {
        Err(PackError::NotRepeated) if input.program().environment != packer.program.environment => {
            packer.program = input.program();
            packer.recorded_run()?
        }
        recorded => recorded?,
    };
    packer.options.limit = packer
        .options
        .limit
        .min((recorded.elapsed * TRIAL_FACTOR).max(MIN_TRIAL));
    let variables = packer.needed_variables(&Signature::of(&recorded, finding));
    let (manifest, paths) = packer.describe(&recorded, &variables);
    let tree = packer.needed_files(&manifest, paths);
    packer.check_interrupt()?;

    let entries = packer.entries(&manifest, &tree);
    archive::write(&entries, BufWriter::new(draft.file())).map_err(not_written)?;
    let caveat = packer.check(draft.path())?;
    packer.check_interrupt()?;
    draft.finish().map_err(not_written)?;
    let files = tree.iter().filter(|(_, source)| **source != Source::Directory);
    Ok(Packed {
        files: files.map(|(path, _)| path.original()).collect(),
        manifest,
        caveat,
    })
}

struct Packer<'a> {
    input: &'a Input,
    program: Program,
    execution: &'a Execution,
    finding: &'a Finding,
    options: StageOptions,
}

impl Packer<'_> {
    fn check_interrupt(&self) -> Result<(), PackError> {
        match self.options.interrupted.load(Relaxed) {
            true => Err(PackError::Interrupted),
            false => Ok(()),
        }
    }

    /// Replays the execution with the original files, outside any bundle. Returns the run if `is_same` accepts it.
    fn repeat(&self, program: &Program, is_same: impl Fn(&Run) -> bool) -> Result<Option<Run>, PackError> {
        self.check_interrupt()?;
        let stage = || Ok(Stage::new(program.clone(), self.options.clone())?);
        let replayed = unpacked::repeat(self.execution, self.finding.varies, stage, is_same)?;
        self.check_interrupt()?;
        Ok(replayed.is_same.then_some(replayed.run))
    }

    fn recorded_run(&self) -> Result<Run, PackError> {
        let is_same = |run: &Run| match self.finding.varies {
            true => pair_shown(self.execution, run),
            false => run.records.schedule_hash() == Some(self.execution.schedule_hash),
        };
        self.repeat(&self.program, is_same)?.ok_or(PackError::NotRepeated)
    }

    /// The setup command and the client command, where present.
    fn commands(&self) -> impl Iterator<Item = &str> {
        let client = self.options.client.iter().map(|client| &client.command);
        self.options.setup.iter().chain(client).map(String::as_str)
    }

    /// The variables without which the run changes, and those that the shell commands or their scripts expand. Running
    /// `rm -r $DIR/*` without its variable would do damage.
    fn needed_variables(&self, expected: &Signature) -> Vec<Variable> {
        let words = self
            .commands()
            .flat_map(|command| command.split([' ', '\'', '"', ';', '&', '|']));
        let files = words
            .map(|word| self.program.directory.join(word))
            .filter(|path| path.is_file());
        let scripts = files.filter_map(|path| text_file::read(&path, text_file::MIB).ok());
        let texts: Vec<String> = scripts.chain(self.commands().map(String::from)).collect();
        let expanded: BTreeSet<&str> = texts.iter().flat_map(|text| expanded_names(text)).collect();

        let all = self
            .program
            .environment
            .iter()
            .filter(|(name, _)| name != environment::REPLACED);
        let is_expanded = |(name, _): &Variable| name.to_str().is_some_and(|name| expanded.contains(name));
        let (kept, others): (Vec<_>, Vec<_>) = all.cloned().partition(is_expanded);
        let others = reduction::needed(others, usize::MAX, |some| {
            let program = Program {
                environment: [&kept, some].concat(),
                ..self.program.clone()
            };
            let program = environment::complete(program, StackUse::of(&self.program));
            let run = self.repeat(&program, |run| Signature::of(run, self.finding) == *expected);
            matches!(run, Ok(Some(_)))
        });
        [kept, others].concat()
    }

    /// Builds the manifest, and collects the paths that the command names or that the run loaded.
    fn describe(&self, recorded: &Run, variables: &[Variable]) -> (Manifest, NamedPaths) {
        let program = &self.program;
        let directory = program.directory.canonicalize().unwrap_or(program.directory.clone());
        let is_kept = |(name, _): &&Variable| {
            let mut stored = self.input.environment.iter();
            !stored.any(|(own, value)| own == name.as_encoded_bytes() && is_withheld(value))
        };
        let (variables, withheld): (Vec<_>, Vec<_>) = variables.iter().partition(is_kept);
        let mut paths = NamedPaths::default();
        paths.require(&directory, Source::Directory);
        for (name, contents) in &program.chosen.files {
            paths.restore(name, contents, &directory);
        }
        let code = LoadedCode::of(&recorded.records, &program.file, &directory);
        for file in code.libraries.iter().chain(&code.children).chain([&program.file]) {
            paths.require(file, Source::File(file.clone()));
        }
        let ready = self.options.client.iter().filter_map(|client| match &client.ready {
            Ready::File(file) => Some(file.as_str()),
            _ => None,
        });
        let values = variables.iter().map(|(_, value)| value);
        let words = program.args.iter().chain(values).map(OsString::as_os_str);
        for word in words.chain(self.commands().chain(ready).map(OsStr::new)) {
            paths.add(word, &directory);
        }
        // Programs start themselves again by this name. A relative one is among the nearby files.
        if Path::new(&program.name).is_absolute() {
            paths
                .relocations
                .insert(Word::from(&program.name), InnerPath::mirroring(&program.file));
        }
        let mirrored = |files: &[PathBuf]| files.iter().map(|file| InnerPath::mirroring(file)).collect();
        let hashed = |path: &PathBuf| Some((path.to_str()?.to_owned(), hash_file(path).ok()?));
        let manifest = Manifest {
            format: FORMAT,
            finding: self.finding.clone(),
            program: InnerPath::mirroring(&program.file),
            name: Word::from(&program.name),
            arguments: program.args.iter().map(Word::from).collect(),
            directory: InnerPath::mirroring(&directory),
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
            stack: StackUse::of(program),
            expected: Signature::of(recorded, self.finding),
        };
        (manifest, paths)
    }

    /// The required files, and those others without which the run changes. The search widens step by step: the named
    /// directories, the working directory, the program's directory, and the parent of the working directory.
    fn needed_files(&self, manifest: &Manifest, paths: NamedPaths) -> Tree {
        let with = |more: &[(InnerPath, Source)]| more.iter().cloned().chain(paths.required.clone()).collect();
        let repeats = |more: &[(InnerPath, Source)]| {
            let entries = self.entries(manifest, &with(more));
            let unpack = || Unpacked::of(&entries);
            let replay = || unpacked::replay(&unpack()?, unpack, &self.options);
            self.check_interrupt().is_ok() && replay().is_ok_and(|replayed| replayed.is_same)
        };
        if repeats(&[]) {
            return paths.required;
        }
        let (directory, program) = (manifest.directory.original(), manifest.program.original());
        let wider = [Some(&*directory), program.parent(), directory.parent()];
        let wider = wider
            .into_iter()
            .flatten()
            .map(|directory| vec![directory.to_path_buf()]);
        let (mut candidates, mut tried) = (paths.optional, 0);
        for step in [paths.directories].into_iter().chain(wider) {
            candidates.extend(step.iter().flat_map(|directory| named_paths::nearby(directory)));
            candidates.retain(|path, _| !paths.required.contains_key(path));
            let all: Vec<_> = candidates.clone().into_iter().collect();
            if std::mem::replace(&mut tried, all.len()) < all.len() && repeats(&all) {
                return with(&reduction::needed(all, FILE_TRIALS, repeats));
            }
        }
        paths.required
    }

    fn entries(&self, manifest: &Manifest, tree: &Tree) -> Entries {
        let schedule = Schedule {
            plan: self.execution.plan.encode(),
            switches: self.execution.switches.clone(),
            schedule_hash: self.execution.schedule_hash,
            meeting: self.execution.meeting,
        };
        let own = [
            (MANIFEST, serde_json::to_vec_pretty(manifest).unwrap_or_default()),
            (SCHEDULE, postcard::to_vec(&schedule).unwrap_or_default()),
            (STDIN, self.program.stdin.clone()),
        ];
        let own = own.map(|(name, bytes)| (name.into(), Source::Bytes(bytes)));
        let mirrored = tree
            .iter()
            .map(|(path, source)| (Path::new(ROOT).join(path.as_path()), source.clone()));
        mirrored.chain(own).collect()
    }

    /// Replays the written bundle, and returns a reason why it may not replay elsewhere, if there is one.
    fn check(&self, file: &Path) -> Result<Option<Caveat>, BundleError> {
        let first = Unpacked::open(file)?;
        let replayed = unpacked::replay(&first, || Unpacked::open(file), &self.options);
        let Some(replayed) = replayed.ok().filter(|replayed| replayed.is_same) else {
            return Ok(Some(Caveat::NotRepeated));
        };
        let manifest = &first.manifest;
        let code = LoadedCode::of(&replayed.run.records, Path::new(""), &first.root());
        let is_bundled = |path: &PathBuf| {
            let path = InnerPath::mirroring(path);
            path == manifest.program || manifest.libraries.contains(&path) || manifest.children.contains(&path)
        };
        let outside: Vec<_> = code
            .libraries
            .into_iter()
            .chain(code.children)
            .filter(is_bundled)
            .collect();
        Ok((!outside.is_empty()).then_some(Caveat::AbsolutePaths(outside)))
    }
}

/// The executable files of a run, apart from the program itself.
#[derive(Default)]
struct LoadedCode {
    /// The libraries to bundle: instrumented ones, and all outside the system's directories.
    libraries: Vec<PathBuf>,
    /// The instrumented programs that the run started as child processes.
    children: Vec<PathBuf>,
    /// The uninstrumented system libraries, which are not bundled.
    system: Vec<PathBuf>,
}

impl LoadedCode {
    fn of(records: &Records, program: &Path, directory: &Path) -> LoadedCode {
        let real = |path: &Path| path.canonicalize().unwrap_or(path.into());
        let modules: Vec<PathBuf> = records
            .modules
            .iter()
            .map(|module| directory.join(&module.path))
            .collect();
        let instrumented: BTreeSet<PathBuf> = modules.iter().map(|path| real(path)).collect();
        let mut seen = BTreeSet::from([real(program)]);
        let mut code = LoadedCode::default();
        let programs = records.processes.iter().map(|process| PathBuf::from(&process.program));
        code.children
            .extend(programs.filter(|path| path.is_file() && seen.insert(real(path))));
        // A library comes first by the name that the loader looked for, which is often a link.
        let libraries = records.processes.iter().flat_map(|process| &process.libraries);
        for path in libraries.map(|(path, _)| PathBuf::from(path)).chain(modules) {
            if path.is_file() && seen.insert(real(&path)) {
                match is_system(&path) && !instrumented.contains(&real(&path)) {
                    true => code.system.push(path),
                    false => code.libraries.push(path),
                }
            }
        }
        code
    }
}
