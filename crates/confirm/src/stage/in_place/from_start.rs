//! Runs that the reused worker process of a fork server makes. The worker begins at the start of the program, and keeps its own snapshots
//! of start-ups.

use crate::run::pool::Kind;
use crate::run::prepared::Prepared;
use crate::run::server::Server;
use crate::run::worker::{SnapshotKeys, Worker};
use crate::run::{Run, RunError, command};
use crate::stage::{Begin, Stage};
use deadheat_wire::plan::{Mode, Plan, Policy};
use deadheat_wire::server::{start_up_plan, without_bounds};
use deadheat_wire::worker::answer;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering::Relaxed;

impl Stage {
    pub(super) fn run_in_fork_server_worker(&self, plan: &Plan, begin: Begin) -> Result<Option<Run>, RunError> {
        self.check_files()?;
        let (kind, so_far) = (self.kind(plan), &self.serving.in_place);
        let Some(mut server) = self.find_server(&kind, false) else {
            return Ok(None);
        };
        let has_start_up = begin == Begin::Anywhere && so_far.has_start_up.load(Relaxed);
        let mut worker = self
            .request_run_from_server_worker(&mut server, plan, has_start_up)
            .ok();
        let attempt = match &mut worker {
            Some((worker, place)) => self.wait_for_worker_run(worker, place, plan)?,
            None => self.record_failed_worker_request(),
        };
        if (attempt.run.as_ref()).is_some_and(|run| self.is_disturbed(&server, &run.records)) {
            drop((worker, server));
            return self.run_in_fork_server_worker(plan, begin);
        }
        so_far
            .has_start_up
            .fetch_and(!attempt.has_any_flag(answer::START_UP_NEVER_FINISHED), Relaxed);
        if attempt.run.is_some() {
            self.serving.served.fetch_add(1, Relaxed);
            so_far
                .lacks_snapshot
                .fetch_or(attempt.has_any_flag(answer::SNAPSHOT_IMPOSSIBLE), Relaxed);
        }
        server.worker = worker.filter(|_| !attempt.has_any_flag(answer::WORKER_WILL_EXIT));
        self.return_server_to_pool(
            kind,
            server,
            attempt.has_any_flag(answer::MAY_HAVE_EXTERNAL_EFFECTS),
            attempt.run.as_ref(),
        );
        if attempt.has_any_flag(answer::MAY_NEED_ARGS_BEFORE_MAIN) {
            self.host.use_arguments_before_main.add(&self.program.file);
            return self.run_in_fork_server_worker(plan, begin);
        }
        Ok(attempt.run)
    }

    /// Returns a fork server and its worker to the pool for further runs, unless this run has changed what those runs would see.
    fn return_server_to_pool(&self, kind: Kind, mut server: Server, is_outside: bool, run: Option<&Run>) {
        if !is_outside && self.options.oracle.check.is_none() {
            return self.host.servers.put(kind, server);
        }
        server.worker.take_if(|(_, place)| {
            let temporary = place.directory.join("tmp");
            std::fs::remove_dir_all(&temporary)
                .and_then(|()| std::fs::create_dir(&temporary))
                .is_err()
        });
        self.give_back(kind, server, run.map_or(&Default::default(), |run| &run.records));
    }

    /// Sends the request for a run to the fork server's worker, which is started if there is none. Returns the worker and its files.
    fn request_run_from_server_worker(
        &self,
        server: &mut Server,
        plan: &Plan,
        has_start_up: bool,
    ) -> io::Result<(Worker, Prepared)> {
        let (mut worker, mut place) = match server.worker.take() {
            Some(idle) => idle,
            None => {
                let place = self.place_without_copy(Some(&Plan::new(Mode::Schedule, Policy::Fifo)));
                let mut place = place.map_err(io::Error::other)?;
                let strings = self.command(server, &mut place).ok_or(io::ErrorKind::InvalidInput)?;
                (self.start_worker_process(server, &place, &strings)?, place)
            }
        };
        if worker.stage != self.number {
            let strings = self.command(server, &mut place).ok_or(io::ErrorKind::InvalidInput)?;
            worker.set_command(
                self.number,
                &[self.stdin.path().as_os_str().as_bytes(), b"\0", &strings].concat(),
            )?;
            worker.command_hash = command::digest_without_arguments(&self.program, &place.environment);
        }
        place.modules = self.known_modules();
        let header = self.header(Some(&place.modules));
        if let Some(record) = &place.record {
            record.write_all_at(&header, 0)?;
        }
        let keys = start_up_plan(plan).map(|start_up| {
            // A run from scratch must watch its targets from the start.
            let can_share = (has_start_up || start_up.mode == plan.mode)
                && !self.host.use_arguments_before_main.contains(&self.program.file);
            let hasher = BuildHasherDefault::<DefaultHasher>::new();
            let own = start_up.encode();
            let shared = hasher.hash_one((worker.command_hash, header, without_bounds(start_up).encode()));
            SnapshotKeys {
                own: u64::from(has_start_up) * hasher.hash_one((shared, own, self.number)).max(1),
                shared: u64::from(can_share) * shared.max(1),
            }
        });
        self.request_run_from_worker(&mut worker, plan, keys.unwrap_or_default())?;
        Ok((worker, place))
    }
}
