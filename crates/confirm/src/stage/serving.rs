//! Runs that a server forks ([`crate::run::server`]).

use super::{End, Prepared, Run, RunError, Stage, StopReason};
use crate::run::command::{self, Shape};
use crate::run::isolation::Isolation;
use crate::run::pool::{self, Kind};
use crate::run::records::Records;
use crate::run::server::{self, Served, Server};
use crate::run::working_copy;
use deadheat_wire::plan::Plan;
use deadheat_wire::record::Module;
use deadheat_wire::residue::Residue;
use deadheat_wire::server::{MAGIC, Patches};
use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Instant, SystemTime};

/// The runs of a stage may use up this many servers in any case.
const FREE_LOSSES: u64 = 4;
/// And a further one for this many runs.
const RUNS_PER_LOSS: u64 = 8;

/// How a stage uses the servers of its host.
#[derive(Debug, Default)]
pub(super) struct Serving {
    is_open: AtomicBool,
    pub served: AtomicU64,
    /// The servers that a run left unusable.
    lost: AtomicU64,
    /// See [`super::residue`].
    pub avoided: Mutex<BTreeSet<Residue>>,
    pub in_place: super::in_place::state::Experience,
}

/// A server that a stage has taken for one run.
pub(super) struct Hired {
    /// Before `place`, so that its runs end before their directory is removed.
    pub server: Server,
    pub kind: Kind,
    pub place: Prepared,
    pub command: Vec<u8>,
}

impl Serving {
    fn pays(&self) -> bool {
        self.lost.load(Relaxed) < FREE_LOSSES + self.served.load(Relaxed) / RUNS_PER_LOSS
    }
}

impl Stage {
    /// Has further runs forked from a program that was started once, if by the records of an ordinary run that changes
    /// nothing but the time. To be called after [`Stage::leave_network`].
    pub fn serve(&self, ordinary: &Records) {
        if ordinary.started.as_ref().is_some_and(|s| s.fixed_addresses) && self.can_be_served() {
            self.serving.is_open.store(true, Relaxed);
            let is_threaded_alone = ordinary.ended.as_ref().is_some_and(|ended| ended.threads > 1 && !ended.others);
            if is_threaded_alone && ordinary.processes.len() == 1 && self.shared_file().is_none() {
                self.expect_start_up();
            }
        }
    }

    /// The program is known to have one process and a start-up with an end, so further runs may begin there.
    pub(super) fn expect_start_up(&self) {
        self.checkpoints.open();
        self.serving.in_place.has_start_up.store(true, Relaxed);
    }

    /// Has even the first run forked. A file without the runtime would run instead of serving.
    pub fn serve_at_once(&self) {
        if self.can_be_served() && self.program.check().is_ok() {
            self.serving.is_open.store(true, Relaxed);
        }
    }

    fn can_be_served(&self) -> bool {
        let own_files = match &self.isolation {
            Isolation::Overlay { directories, .. } => !directories.iter().any(|d| self.scratch.root().starts_with(d)),
            Isolation::Copy(_) | Isolation::Shared(_) => true,
        };
        let prepared = self.options.client.is_some() || self.options.setup.is_some();
        own_files && !prepared && !self.host.unserved.contains(&self.program.file)
    }

    /// Whether further runs are forked.
    pub fn serves(&self) -> bool {
        self.serving.is_open.load(Relaxed)
    }

    /// Further runs are started one by one.
    pub fn end_serving(&self) {
        self.serving.is_open.store(false, Relaxed);
        self.checkpoints.close();
    }

    /// Runs that a server forked.
    pub fn served(&self) -> u64 {
        self.serving.served.load(Relaxed) + self.forked_after_start_up()
    }

    /// Why a forked run that began at this moment is to be stopped now, if it is.
    pub(super) fn reason_to_stop(&self, begun: Instant) -> Option<StopReason> {
        if self.interrupted() {
            Some(StopReason::Interrupted)
        } else if begun.elapsed() > self.limit() || self.past_deadline() {
            Some(StopReason::TimeLimit)
        } else {
            None
        }
    }

    /// The kind of server that can make a run of this plan.
    pub(super) fn kind(&self, plan: &Plan) -> Kind {
        let is_executable = |module: &Module| Path::new(&module.path) == self.program.file && !module.calls;
        let is_first = self.modules.lock().is_ok_and(|modules| modules.first().is_none_or(is_executable));
        let shape = self.shape.get_or_init(|| {
            let directory = self.scratch.any_run();
            Shape::of(&self.program, &self.environment(&directory, &self.directory(&directory), Some(plan.version)))
        });
        Kind {
            patches: if is_first { Patches::of(plan) } else { Patches::None },
            file: self.program.file.clone(),
            directory: self.program.directory.clone(),
            isolation: self.isolation.clone(),
            shape: shape.clone(),
            replaced: self.program.chosen.files.clone(),
            file_changes: pool::file_changes(),
        }
    }

    /// An idle server of this kind, or a new one. The server of a checkpoint must have no residue, since its runs are not examined for that.
    pub(super) fn find_server(&self, kind: &Kind, is_for_checkpoint: bool) -> Option<Server> {
        let suits = |server: &Server| server.residue.is_empty() || !is_for_checkpoint && self.accepts_residue_of(server);
        // Where runs share their files, one may have replaced the working directory.
        let is_usable = |server: &Server| self.isolation.same_files() || server.works_in(&self.program.directory);
        let idle = self.host.servers.take(kind, self.number, suits).filter(is_usable);
        let server = idle.or_else(|| self.serving.pays().then(|| self.new_server(kind)).flatten())?;
        if let Ok(mut usage) = self.usage.lock() {
            usage.since = usage.since.min(server.since);
        }
        Some(server)
    }

    fn new_server(&self, kind: &Kind) -> Option<Server> {
        self.host.servers.note_start();
        let started = self.server(kind.patches);
        if started.is_err() {
            self.serving.is_open.store(false, Relaxed);
            self.host.unserved.add(&self.program.file);
        }
        started.ok()
    }

    /// A server for a run of this plan, and the files of that run; none if the run is to be started by itself.
    pub(super) fn hire(&self, plan: &Plan, is_for_checkpoint: bool) -> Result<Option<Hired>, RunError> {
        if !self.serves() || plan.version != deadheat_wire::VERSION {
            return Ok(None);
        }
        self.check_files()?;
        let mut place = self.place_without_copy(Some(plan))?;
        let kind = self.kind(plan);
        let Some(server) = self.find_server(&kind, is_for_checkpoint) else {
            return Ok(None);
        };
        let command = self.command(&server, &mut place);
        Ok(command.map(|command| Hired {
            server,
            kind,
            place,
            command,
        }))
    }

    /// Sets the working directory and the environment of a run of this server. Returns the strings of its command.
    pub(super) fn command(&self, server: &Server, place: &mut Prepared) -> Option<Vec<u8>> {
        place.work = self.directory(server.directory().unwrap_or(&place.directory));
        place.environment = self.environment(&place.directory, &place.work, Some(deadheat_wire::VERSION));
        command::strings(&self.program, &place.environment)
    }

    /// Has a server make a run; none if that did not work and the run is to be started by itself.
    pub(super) fn by_server(&self, plan: &Plan) -> Result<Option<Run>, RunError> {
        let Some(Hired { mut server, kind, place, command }) = self.hire(plan, false)? else {
            return Ok(None);
        };
        let [mut stdout, mut stderr] = place.outputs();
        let begun = Instant::now();
        let stop = || self.reason_to_stop(begun);
        let served = server.run(&place.directory, self.stdin.path(), &command, stop, || {
            stdout.trim();
            stderr.trim();
        });
        let elapsed = begun.elapsed();
        let Served::Ended(status, stopped) = served else {
            self.serving.lost.fetch_add(1, Relaxed);
            return Ok(None);
        };
        let run = self.conclude(&place, Some(plan), End::of(status, stopped), elapsed, [stdout, stderr])?;
        if run.records.started.is_none() && stopped.is_none() {
            self.serving.is_open.store(false, Relaxed);
            return Ok(None);
        }
        if self.is_disturbed(&server, &run.records) {
            drop((server, place));
            return self.by_server(plan);
        }
        self.serving.served.fetch_add(1, Relaxed);
        self.give_back(kind, server, &run.records);
        Ok(Some(run))
    }

    /// Keeps a server for further runs if the run with these records has left it usable. The run must have been judged, since a check
    /// command reads the server's working copy, and may change it.
    pub(super) fn give_back(&self, kind: Kind, mut server: Server, records: &Records) {
        self.keep_residue(&mut server, records);
        let usable = match server.unchanged() || self.renew_overlays(&mut server, records) {
            true => Some(server),
            false => self.with_fresh_copy(server),
        };
        // A program without control may have changed the server's mounts or network devices.
        match usable.filter(|_| records.helpers.is_empty() && records.uncontrolled.is_empty()) {
            Some(server) => self.host.servers.put(kind, server),
            None => _ = self.serving.lost.fetch_add(1, Relaxed),
        }
    }

    /// Gives the server fresh overlays after a run with these records, which is cheaper than a new server. Returns whether it is usable.
    pub(super) fn renew_overlays(&self, server: &mut Server, records: &Records) -> bool {
        let may_load_twice = self.has_covered_library(server, records) && !server.residue.contains(&Residue::Libraries);
        self.program.chosen.files.is_empty()
            && records.ended.is_some()
            && !may_load_twice
            && server.renew_overlays()
    }

    /// The server with its working copy made again, which is cheaper than a new server.
    fn with_fresh_copy(&self, server: Server) -> Option<Server> {
        // The files of an explored input are put in place only when a program starts.
        if !matches!(self.isolation, Isolation::Copy(_)) || !self.program.chosen.files.is_empty() {
            return None;
        }
        let server = server.watching(None);
        let directory = server.directory().filter(|own| server.works_in(&self.directory(own)))?;
        working_copy::clear(&self.program.directory, &directory.join("work")).ok()?;
        self.copy_files(directory).ok()?;
        let copy = self.watch_copy(directory).ok()?;
        Some(server.watching(copy))
    }

    /// Starts the program as a server of runs.
    fn server(&self, patches: Patches) -> io::Result<Server> {
        let since = SystemTime::now();
        let directory = self.scratch.run()?;
        std::fs::create_dir(directory.join("tmp"))?;
        std::fs::write(directory.join("plan"), [&MAGIC[..], &[patches as u8]].concat())?;
        self.copy_files(&directory)?;
        let work = self.directory(&directory);
        let environment = self.environment(&directory, &work, Some(deadheat_wire::VERSION));
        let output = |name| Self::output(&directory, name).map_err(|e| io::Error::other(e.to_string()));
        let (stdout, stderr) = (output("stdout")?, output("stderr")?);
        let note = stdout.try_clone()?;
        let place = Prepared {
            work,
            directory,
            record: None,
            modules: Vec::new(),
            environment,
            stdout,
            stderr,
        };
        let (ours, theirs) = server::connection()?;
        let child = self.spawn(&place, true, &theirs, false);
        drop(theirs);
        let child = child.map_err(|e| io::Error::other(e.to_string()))?;
        let server = Server::new(child, ours, note, &place.directory, &self.isolation, since)?;
        Ok(server.watching(self.watch_copy(&place.directory)?).owning(place.directory))
    }
}
