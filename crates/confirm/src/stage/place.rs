//! What a run is given: its directory with the plan and the record file, environment, working directory; its start.

use super::{RunError, Stage};
use crate::run::client::Peer;
use crate::run::command;
use crate::run::harness::PREMATURE_EXIT_FILE;
use crate::run::isolation::Isolation;
use crate::run::launch::{self, Launch};
use crate::run::prepared::Prepared;
use crate::run::scratch::RunDirectory;
use crate::run::watch::Watch;
use crate::run::working_copy;
use deadheat_wire::channel::{self, module_key};
use deadheat_wire::plan::{PLAN_VARIABLE, Plan, RECORD_VARIABLE};
use deadheat_wire::record::Module;
use deadheat_wire::trace as trace_layout;
use crate::run::restored;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

/// Soft limit of the stack that programs are started under whose own is unusual.
const USUAL_STACK: u64 = 8 << 20;
/// A limit beyond this is unusual.
const LARGE_STACK: u64 = 64 << 30;

impl Stage {
    pub(super) fn stdin_file(&self) -> Result<File, RunError> {
        File::open(self.stdin.path()).map_err(RunError::Files)
    }

    pub(super) fn output(directory: &RunDirectory, name: &str) -> Result<File, RunError> {
        let mut options = File::options();
        options.read(true).write(true).create_new(true);
        options.open(directory.join(name)).map_err(RunError::Files)
    }

    /// The files of a run that is about to begin.
    pub(super) fn place(&self, plan: Option<&Plan>) -> Result<Prepared, RunError> {
        let place = self.place_without_copy(plan)?;
        self.copy_files(&place.directory).map_err(RunError::Files)?;
        Ok(place)
    }

    /// Makes the working copy, if runs have one.
    pub(super) fn copy_files(&self, directory: &RunDirectory) -> io::Result<()> {
        match self.isolation {
            Isolation::Copy(copied) => {
                let replaced = Vec::from_iter(self.program.chosen.files.iter().map(|(name, _)| restored::parse(name).0));
                working_copy::make(&self.program.directory, &directory.join("work"), copied, &replaced)
            }
            _ => Ok(()),
        }
    }

    /// Starts to watch the working copy, if there is one. Fails if it cannot be kept for further runs.
    pub(super) fn watch_copy(&self, directory: &RunDirectory) -> io::Result<Option<Watch>> {
        match self.isolation {
            Isolation::Copy(_) if self.scratch.has_spare_room() => Watch::new(&directory.join("work")).map(Some),
            Isolation::Copy(_) => Err(io::ErrorKind::StorageFull.into()),
            _ => Ok(None),
        }
    }

    /// The files of a run, except for its working copy.
    pub(super) fn place_without_copy(&self, plan: Option<&Plan>) -> Result<Prepared, RunError> {
        let directory = self.scratch.run().map_err(RunError::Files)?;
        let modules = self.known_modules();
        let record = self.files(&directory, plan, Some(&modules)).map_err(RunError::Files)?;
        let work = self.directory(&directory);
        Ok(Prepared {
            modules,
            record,
            environment: self.environment(&directory, &work, plan.map(|plan| plan.version)),
            work,
            stdout: Self::output(&directory, "stdout")?,
            stderr: Self::output(&directory, "stderr")?,
            directory,
        })
    }

    /// The modules that have their numbers.
    pub(super) fn known_modules(&self) -> Vec<Module> {
        self.modules.lock().map(|modules| modules.clone()).unwrap_or_default()
    }

    /// The header of a record file before its run. A run under a debugger has no supervisor and is told of no modules.
    pub(super) fn header(&self, modules: Option<&[Module]>) -> Vec<u8> {
        let mut header = vec![0; channel::HEADER_SIZE];
        let mut put = |at: usize, bytes: &[u8]| header[at..][..bytes.len()].copy_from_slice(bytes);
        let shared = match self.isolation {
            Isolation::Overlay { .. } => channel::SHARES_ALL_BUT_OVERLAYS,
            _ => channel::SHARES_ALL,
        };
        put(0, &channel::MAGIC);
        put(channel::OWN_NETWORK_AT, &u32::from(self.isolation.own_network()).to_le_bytes());
        put(channel::SHARED_FILES_AT, &shared.to_le_bytes());
        put(channel::ADOPTED_AT, &u32::from(modules.is_some()).to_le_bytes());
        for (number, module) in modules.unwrap_or_default().iter().take(channel::MODULES).enumerate() {
            put(channel::MODULES_AT + number * 8, &module_key(&module.path, module.calls).to_le_bytes());
        }
        header
    }

    /// Keeps the numbers that modules have in a run for the runs to come.
    pub fn know_modules(&self, modules: &[Module]) {
        let Ok(mut known) = self.modules.lock() else { return };
        let agrees = known
            .iter()
            .zip(modules)
            .all(|(a, b)| (&a.path, a.calls) == (&b.path, b.calls));
        if agrees && modules.len() > known.len() {
            *known = modules.to_vec();
        }
    }

    /// Writes the plan, makes the record file at its full sparse size, and the temporary directory.
    pub(super) fn files(&self, directory: &RunDirectory, plan: Option<&Plan>, modules: Option<&[Module]>) -> io::Result<Option<File>> {
        std::fs::create_dir(directory.join("tmp"))?;
        let Some(plan) = plan else { return Ok(None) };
        let mut plan = Plan {
            stack_limit: unusual_stack(),
            ..plan.clone()
        };
        if let Some(symbolic) = &mut plan.symbolic {
            let path = directory.join("trace");
            let file = File::options().write(true).create_new(true).open(&path)?;
            file.set_len(trace_layout::FILE_SIZE as u64)?;
            file.write_all_at(&trace_layout::MAGIC, 0)?;
            symbolic.trace = path.to_string_lossy().into_owned();
        }
        std::fs::write(directory.join("plan"), plan.encode())?;
        let record = File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .open(directory.join("record"))?;
        record.set_len(self.scratch.record_size)?;
        record.write_all_at(&self.header(modules), 0)?;
        if self.options.client.is_some() {
            Peer::announce(&record)?;
        }
        Ok(Some(record))
    }

    /// Environment of a run that works in `work`. `layout` is the version of its plan, if it has one.
    pub(super) fn environment(&self, run: &Path, work: &Path, layout: Option<u32>) -> Vec<(OsString, OsString)> {
        let mut environment = self.program.environment.clone();
        let mut set = |key: &str, value: PathBuf| {
            environment.retain(|(k, _)| k != key);
            environment.push((OsString::from(key), value.into_os_string()));
        };
        if matches!(self.isolation, Isolation::Copy(_)) {
            set("PWD", work.into());
        }
        if !self.has_files_in_tmpdir() {
            set("TMPDIR", run.join("tmp"));
        }
        if self.harness.as_ref().is_some_and(|harness| harness.notices_premature_exit) {
            set(PREMATURE_EXIT_FILE, run.join(PREMATURE_EXIT_FILE));
        }
        if layout.is_some() {
            set(PLAN_VARIABLE, run.join("plan"));
            set(RECORD_VARIABLE, run.join("record"));
        }
        // An execution of an earlier release is replayed at the addresses that it had.
        match layout >= Some(deadheat_wire::released::FIRST_WITH_PADDING) {
            true => command::padded(&self.program, environment),
            false => environment,
        }
    }

    /// Whether a test command has left files in the program's own `TMPDIR`, where it may look for them.
    fn has_files_in_tmpdir(&self) -> bool {
        let own = self.program.environment.iter().find(|(name, _)| name == "TMPDIR");
        let mut files = self.program.chosen.files.iter().map(|(name, _)| restored::parse(name));
        matches!(self.isolation, Isolation::Overlay { .. })
            && own.is_some_and(|(_, directory)| {
                files.any(|(name, kind)| kind != restored::Kind::Replacement && self.program.directory.join(name).starts_with(directory))
            })
    }

    /// Working directory of a run.
    pub(super) fn directory(&self, run: &Path) -> PathBuf {
        match self.isolation {
            Isolation::Copy(_) => working_copy::path(&self.program.directory, &run.join("work")),
            _ => self.program.directory.clone(),
        }
    }

    /// An input that changes files needs runs that have their own.
    pub(super) fn check_files(&self) -> Result<(), RunError> {
        self.own_files().map(drop)
    }

    /// The files that are put in place before a run. An output that is left over stays if runs share it.
    fn own_files(&self) -> Result<Vec<&restored::Entry>, RunError> {
        let mut own = Vec::new();
        for entry in &self.program.chosen.files {
            let (name, kind) = restored::parse(&entry.0);
            let directory = &self.program.directory;
            let is_bypassed = |argument: &OsString| {
                Path::new(argument) == directory.join(name) && !self.isolation.can_replace(argument.as_ref(), directory)
            };
            // A symbolic link may lead to the user's own files.
            let is_direct = kind == restored::Kind::Replacement || restored::resolved(&directory.join(name)) == directory.join(name);
            if is_direct && self.isolation.can_replace(name, directory) && !self.program.args.iter().any(is_bypassed) {
                own.push(entry);
            } else if kind != restored::Kind::Absent {
                return Err(RunError::NotOwnFile(name.into()));
            }
        }
        Ok(own)
    }

    /// Starts the program with this standard input; `supervised`: with somebody who waits for all that it leaves behind.
    pub(super) fn spawn(
        &self,
        place: &Prepared,
        plan: bool,
        stdin: &OwnedFd,
        supervised: bool,
    ) -> Result<Child, RunError> {
        let files = self.own_files()?;
        let own = place.directory.join("");
        let private = match &self.isolation {
            Isolation::Overlay {
                directories,
                namespaces,
            } => Some((*namespaces, directories.as_slice(), own.as_path())),
            _ => None,
        };
        let duplicate = |f: &File| f.try_clone().map(Stdio::from).map_err(RunError::Files);
        let launch = Launch {
            file: &self.program.file,
            name: &self.program.name,
            args: if plan { self.program.shared_args() } else { &self.program.args },
            environment: &place.environment,
            directory: &place.work,
            stdio: [
                stdin.try_clone().map_err(RunError::Files)?.into(),
                duplicate(&place.stdout)?,
                duplicate(&place.stderr)?,
            ],
            fixed_addresses: plan,
            stack_limit: unusual_stack().filter(|_| plan).map(|_| USUAL_STACK),
            setup: self.options.setup.as_deref(),
            files: &files,
            supervised,
            is_server: !supervised,
            private,
        };
        launch.spawn().map_err(|e| match &self.options.setup {
            Some(command) if launch::setup_failed(&e) => RunError::Setup(command.clone()),
            _ => RunError::Start(e),
        })
    }
}

/// The soft limit of the stack, if under it the kernel would put mappings where they have no shadow.
pub(super) fn unusual_stack() -> Option<u64> {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Stack).current;
    let limit = limit.unwrap_or(libc::RLIM_INFINITY);
    (limit > LARGE_STACK).then_some(limit)
}
