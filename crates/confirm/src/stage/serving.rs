//! Runs that a server forks ([`crate::run::server`]).

use super::{End, Prepared, Run, RunError, Stage, StopReason};
use crate::run::isolation::Isolation;
use crate::run::network;
use crate::run::output::Growing;
use crate::run::records::Records;
use crate::run::server::{self, Served, Server};
use crate::run::working_copy;
use deadheat_wire::plan::Plan;
use deadheat_wire::server::MAGIC;
use std::fs::File;
use std::io;
use std::time::Instant;

impl Stage {
    /// Has further runs forked from a program that was started once, if by its files and the records of an ordinary run
    /// that changes nothing but the time. To be called after [`Stage::leave_network`].
    pub fn serve(&self, ordinary: &Records) {
        let own_files = match &self.isolation {
            Isolation::Overlay { directories, .. } => !directories.iter().any(|d| self.scratch.root().starts_with(d)),
            Isolation::Copy(_) | Isolation::Shared(_) => true,
        };
        let fixed = ordinary.started.as_ref().is_some_and(|s| s.fixed_addresses);
        let prepared = self.options.client.is_some() || self.options.setup.is_some();
        if own_files && fixed && !prepared && !network::may_start_processes(&self.program.file, ordinary) {
            self.servers.open();
            if ordinary.ended.as_ref().is_some_and(|ended| ended.threads > 1) && self.shared_file().is_none() {
                self.checkpoints.open();
            }
        }
    }

    /// Whether further runs are forked.
    pub fn serves(&self) -> bool {
        self.servers.are_open()
    }

    /// Further runs are started one by one.
    pub fn end_serving(&self) {
        self.servers.close();
        self.checkpoints.close();
    }

    /// Runs that a server forked.
    pub fn served(&self) -> u64 {
        self.servers.served() + self.forked_after_start_up()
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

    /// Has a server make a run; none if that did not work and the run is to be started by itself.
    pub(super) fn by_server(&self, mut server: Server, plan: &Plan) -> Result<Option<Run>, RunError> {
        let mut place = self.place_without_copy(Some(plan))?;
        if let Some(directory) = server.directory() {
            place.work = self.directory(directory);
        }
        let duplicate = |file: &File| file.try_clone().map_err(RunError::Files);
        let (mut stdout, mut stderr) = (
            Growing::new(duplicate(&place.stdout)?),
            Growing::new(duplicate(&place.stderr)?),
        );
        let begun = Instant::now();
        let stop = || self.reason_to_stop(begun);
        let served = server.run(&place.directory, self.stdin.path(), stop, || {
            stdout.trim();
            stderr.trim();
        });
        let elapsed = begun.elapsed();
        let Served::Ended(status, stopped) = served else {
            return Ok(None);
        };
        let run = self.conclude(&place, Some(plan), End::of(status, stopped), elapsed, [stdout, stderr])?;
        // Not earlier: a check command reads the server's working copy, and may change it.
        self.servers.give_back(server, |server| self.with_fresh_copy(server));
        if run.records.started.is_none() && stopped.is_none() {
            self.servers.close();
            return Ok(None);
        }
        Ok(Some(run))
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
    pub(super) fn server(&self) -> io::Result<Server> {
        let directory = self.scratch.run()?;
        std::fs::create_dir(directory.join("tmp"))?;
        std::fs::write(directory.join("plan"), MAGIC)?;
        self.copy_files(&directory)?;
        let environment = self.environment(&directory, true);
        let output = |name| Self::output(&directory, name).map_err(|e| io::Error::other(e.to_string()));
        let (stdout, stderr) = (output("stdout")?, output("stderr")?);
        let note = stdout.try_clone()?;
        let place = Prepared {
            work: self.directory(&directory),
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
        let server = Server::new(child, ours, note, &place.directory, &self.isolation)?;
        Ok(server.watching(self.watch_copy(&place.directory)?).owning(place.directory))
    }
}
