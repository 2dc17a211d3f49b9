//! The stage: starts a program, run after run, each time under the same conditions.
//!
//! The same for every run: files (see [`crate::run::isolation`]), standard input, environment (the paths of
//! plan and record file have constant length), working directory, umask, limits. A run that exceeds the
//! wall-clock limit, or is killed from outside, is *stopped*: that says nothing of the program.

mod checkpoints;
mod debugger;
mod executor;
mod host;
pub mod in_place;
mod judging;
mod own_ids;
mod place;
mod residue;
mod scenarios;
mod serial;
mod serving;
mod shared_files;
mod traced;
pub mod usage;
mod variables;
mod watching;
pub mod workers;

pub use crate::run::{End, Run, RunError, StageError, StopReason};
use checkpoints::Checkpoints;
pub use executor::{Account, Executor};
pub use host::Host;
pub use serial::{Variation, note_concurrent_crash};
pub use scenarios::{Executed, GeneratedTest};
use serving::Serving;
use shared_files::SharedFiles;

use crate::outcome::freed_use::OrdinaryUses;
use crate::outcome::log::Log;
use crate::outcome::ordinary_ends::OrdinaryEnds;
use crate::run::asleep::Sleep;
use crate::run::client::{Client, Peer, Place};
use crate::run::command::Shape;
use crate::run::harness::Harness;
use crate::run::isolation::Isolation;
use crate::run::network;
use crate::run::oracle::Oracle;
use crate::run::output::{Growing, Output};
use crate::run::plans;
use crate::run::prepared::Prepared;
use crate::run::program::Program;
use crate::run::records::Records;
use crate::run::scratch::{Input, Scratch};
use deadheat_wire::plan::Plan;
use deadheat_wire::python;
use deadheat_wire::record::{EndKind, Module, Notice};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// How runs are started.
#[derive(Clone, Debug)]
pub struct StageOptions {
    /// Keep the runs apart.
    pub isolate: bool,
    /// Shell command that prepares each run.
    pub setup: Option<String>,
    /// Who talks to the program, if it serves.
    pub client: Option<Client>,
    /// What the user says of a good run.
    pub oracle: Oracle,
    /// Follow child processes: they are controlled and watched too.
    pub follow: bool,
    /// A run that takes longer than this is stopped.
    pub limit: Duration,
    /// Set by the user's interrupt: running programs are stopped.
    pub interrupted: Arc<AtomicBool>,
    /// What this stage shares with others.
    pub host: Option<Arc<Host>>,
}

impl Default for StageOptions {
    fn default() -> StageOptions {
        StageOptions {
            isolate: true,
            setup: None,
            client: None,
            oracle: Oracle::default(),
            follow: true,
            limit: Duration::from_secs(60),
            interrupted: Arc::default(),
            host: None,
        }
    }
}

/// The conditions and the state that all runs of one program share. Its [`Executor`] starts them.
#[derive(Debug)]
pub struct Stage {
    /// What is run.
    pub program: Program,
    /// How runs are kept apart.
    pub isolation: Isolation,
    /// The rules of the program's test harness, if it has any.
    pub harness: Option<Harness>,
    options: StageOptions,
    limit_ms: AtomicU64,
    /// The default schedule ends in a deadlock, so a native run that sleeps has probably met the same one.
    pub(crate) expects_deadlock: AtomicBool,
    /// What the limit falls to when it has stopped a run.
    limit_after_stop_ms: AtomicU64,
    /// Runs are stopped at this moment, whatever their limit.
    deadline: Mutex<Option<Instant>>,
    runs: AtomicU64,
    /// The cost of all its runs.
    pub total: Account,
    /// Uses of freed blocks that ordinary runs show.
    pub freed_uses: OrdinaryUses,
    /// Ends of child processes that ordinary runs show.
    pub ordinary_ends: OrdinaryEnds,
    /// End and standard output of the first run, to which others are compared.
    expected: OnceLock<(End, Output)>,
    /// The duration of the longest run that ended by itself.
    longest_micros: AtomicU64,
    own_ids: own_ids::OwnIds,
    shared_files: SharedFiles,
    stdin: Input,
    /// No other stage of this process has this number.
    number: u64,
    /// That of its command in a controlled run.
    shape: OnceLock<Shape>,
    serving: Arc<Serving>,
    /// Before `scratch`, so that none outlives its directory. They have read the standard input, so only the tests of one pytest command share them.
    checkpoints: Arc<Checkpoints>,
    /// That of the options, or one of its own.
    host: Arc<Host>,
    scratch: Arc<Scratch>,
    /// The modules with sites that runs had so far: a module has one number in all of them.
    modules: Arc<Mutex<Vec<Module>>>,
    /// Runs that were asked whether they hang for good.
    pub(crate) hangs: Mutex<Hangs>,
    /// The code, files and variables that the runs used.
    usage: Mutex<usage::Usage>,
    /// The variables that they asked for by name. Unlike the usage, it is kept up when something escapes control.
    variables: Mutex<crate::run::variables::VariableNames>,
    specifications: serial::Specifications,
}

/// What stages of one program share.
type Shared = (Arc<Host>, Arc<Serving>, Arc<Mutex<Vec<Module>>>);

/// Where a run may begin.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Begin {
    /// At the start of the program, in a process of its own with kernel threads, as a replay does.
    Fresh,
    /// At the start of the program.
    FromScratch,
    /// At the end of its single-threaded start-up, if there is a checkpoint. Uses of freed blocks at targets before
    /// that are not recorded; every run makes them.
    Anywhere,
}

static STAGES: AtomicU64 = AtomicU64::new(1);

/// Exit status of a runtime that refuses to go on.
const REFUSED: i32 = 70;
/// A run that the budget cuts counts as stuck if it took this many times as long as any other.
const STUCK_FACTOR: u64 = 4;

impl Stage {
    /// Makes a stage; tries out how runs can be kept apart.
    pub fn new(program: Program, options: StageOptions) -> Result<Stage, StageError> {
        let host = options.host.clone().unwrap_or_default();
        let isolation = if options.isolate {
            host.isolation(&program).map_err(StageError::Scratch)?
        } else {
            Isolation::Shared("--no-isolation".into())
        };
        let limit = options.limit;
        let mut stage = Stage::of(program, isolation, options, limit, (host, Arc::default(), Arc::default()))?;
        if stage.options.host.is_some() {
            stage.serve_at_once();
            if stage.program.python_test().is_some() {
                (stage.checkpoints, stage.modules) = stage.host.of_pytest(&stage.program, &stage.isolation);
                stage.checkpoints.open();
            }
        }
        Ok(stage)
    }

    fn of(
        program: Program,
        isolation: Isolation,
        options: StageOptions,
        limit: Duration,
        (host, serving, modules): Shared,
    ) -> Result<Stage, StageError> {
        let scratch = host.scratch().map_err(StageError::Scratch)?;
        let own_ids = own_ids::OwnIds::new(options.client.is_some() || program.is_python());
        Ok(Stage {
            stdin: scratch.input(&program.stdin).map_err(StageError::Scratch)?,
            harness: Harness::of(&program.environment),
            program,
            isolation,
            options,
            limit_ms: AtomicU64::new(limit.as_millis() as u64),
            expects_deadlock: AtomicBool::new(false),
            limit_after_stop_ms: AtomicU64::new(u64::MAX),
            deadline: Mutex::default(),
            runs: AtomicU64::new(0),
            total: Account::default(),
            freed_uses: OrdinaryUses::default(),
            ordinary_ends: OrdinaryEnds::default(),
            expected: OnceLock::new(),
            longest_micros: AtomicU64::new(0),
            own_ids,
            shared_files: SharedFiles::default(),
            number: STAGES.fetch_add(1, Ordering::Relaxed),
            shape: OnceLock::new(),
            serving,
            checkpoints: Arc::default(),
            host,
            scratch,
            modules,
            hangs: Mutex::default(),
            usage: Mutex::default(),
            variables: Mutex::default(),
            specifications: Default::default(),
        })
    }

    /// A stage for the same program with another input, kept apart in the same way. What this one has a server for, that
    /// one has, too: a run is handed its standard input, and chosen values are in its plan.
    pub fn with(&self, program: Program) -> Result<Stage, StageError> {
        let begins_alike = |a: &Program, b: &Program| {
            (&a.file, &a.name, &a.args, &a.directory) == (&b.file, &b.name, &b.args, &b.directory)
                && a.environment == b.environment
                && a.chosen.files == b.chosen.files
        };
        let serving = if begins_alike(&self.program, &program) {
            self.serving.clone()
        } else {
            Arc::default()
        };
        let shared = (self.host.clone(), serving, self.modules.clone());
        let stage = Stage::of(
            program,
            self.isolation.clone(),
            self.options.clone(),
            self.limit(),
            shared,
        )?;
        stage.set_deadline(self.deadline());
        Ok(Stage {
            shared_files: self.shared_files.for_another_input(),
            ..stage
        })
    }

    /// Gives further runs no network of their own if the program, by its files and the records of an ordinary run, has
    /// nothing to do with any.
    pub fn leave_network(&mut self, ordinary: &Records) {
        if self.options.client.is_none() && !self.program.is_python() && !network::is_wanted(&self.program.file, ordinary) {
            self.isolation.leave_network();
        }
    }

    /// Changes the wall-clock limit of the runs to come.
    pub fn set_limit(&self, limit: Duration) {
        self.limit_ms.store(limit.as_millis() as u64, Ordering::Relaxed);
    }

    /// When no further run is wanted.
    pub fn deadline(&self) -> Option<Instant> {
        *self.deadline.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes when no further run is wanted.
    pub fn set_deadline(&self, deadline: Option<Instant>) {
        *self.deadline.lock().unwrap_or_else(PoisonError::into_inner) = deadline;
    }

    /// Whether a client outside of control talks to the program.
    pub fn has_client(&self) -> bool {
        self.options.client.is_some()
    }

    /// Runs to come are not stopped by the deadline, nor by the interrupt that came: what was found is to be repeated. A second
    /// interrupt ends the tool.
    pub fn set_undisturbed(&mut self) {
        self.set_deadline(None);
        self.options.interrupted = Arc::default();
    }

    /// Lowers the limit to this once it has stopped a run.
    pub fn set_limit_after_stop(&self, limit: Duration) {
        self.limit_after_stop_ms.store(limit.as_millis() as u64, Ordering::Relaxed);
    }

    /// The wall-clock limit of a run.
    pub fn limit(&self) -> Duration {
        Duration::from_millis(self.limit_ms.load(Ordering::Relaxed))
    }

    /// Runs started so far.
    pub fn runs(&self) -> u64 {
        self.runs.load(Ordering::Relaxed)
    }

    /// Whether the user wants to stop.
    pub fn interrupted(&self) -> bool {
        self.options.interrupted.load(Ordering::Relaxed)
    }

    /// Whether no further run is wanted: the user's interrupt, or the deadline.
    pub fn stopped(&self) -> bool {
        self.interrupted() || self.past_deadline()
    }

    fn past_deadline(&self) -> bool {
        self.deadline().is_some_and(|d| Instant::now() >= d)
    }

    /// A run from whose records nothing is left out.
    fn run_whole(&self, plan: &Plan) -> Result<Run, RunError> {
        self.controlled(&self.given(plan), Begin::FromScratch)
    }

    /// Learns the uses of freed blocks that the baseline's schedule shows at this plan's targets, the start-up included.
    fn learn_ordinary_uses(&self, plan: &Plan, log: Option<&Log>) -> Result<(), RunError> {
        if let Some(ordinary) = self.freed_uses.question(plan) {
            let mut run = self.run_whole(&ordinary)?;
            self.ordinary_ends.set_apart(&mut run.records);
            self.freed_uses.learn(&mut run.records);
            log.iter().for_each(|log| log.submit(&ordinary, &run));
        }
        Ok(())
    }

    fn run_with(&self, plan: &Plan, given: Plan, begin: Begin, log: Option<&Log>) -> Result<Run, RunError> {
        let _turn = self.shared_files.take_turn();
        let mut run = self.controlled(&given, begin).inspect_err(|error| match (error, log) {
            (RunError::Cut(run), Some(log)) if run.is_overdue => log.submit(plan, run),
            _ => {}
        })?;
        self.ordinary_ends.set_apart(&mut run.records);
        self.freed_uses.set_apart(&mut run.records);
        if !run.records.freed_uses.is_empty() {
            self.learn_ordinary_uses(plan, log)?;
            self.freed_uses.set_apart(&mut run.records);
        }
        self.check_shared_files(&run)?;
        log.iter().for_each(|log| log.add_run(plan, &run, || self.visible(&run)));
        Ok(run)
    }

    /// Makes the run in place or from a checkpoint, if that is possible.
    fn after_start_up(&self, given: &Plan, begin: Begin) -> Result<Option<Run>, RunError> {
        match self.by_worker(given, begin)? {
            Some(run) => Ok(Some(run)),
            // A pytest test begins only after the collection, which takes a hundred times as long.
            None if begin != Begin::Anywhere && self.program.python_test().is_none() => Ok(None),
            None => self.by_checkpoint(given, None),
        }
    }

    fn controlled(&self, given: &Plan, begin: Begin) -> Result<Run, RunError> {
        self.own_ids.run(given, |given| self.controlled_once(given, begin))
    }

    fn controlled_once(&self, given: &Plan, begin: Begin) -> Result<Run, RunError> {
        let mut run = match self.after_start_up(given, begin)? {
            Some(run) => {
                self.runs.fetch_add(1, Ordering::Relaxed);
                run
            }
            None => self
                .start(Some(given))
                .inspect(|run| self.checkpoints.note_fresh(given, run))?,
        };
        self.judge_scenario(&mut run, &given.values);
        let micros = run.elapsed.as_micros() as u64;
        if !matches!(run.end, End::Stopped(_)) {
            self.longest_micros.fetch_max(micros, Ordering::Relaxed);
        }
        // The end of the budget also cuts ordinary runs.
        let is_stuck = !self.past_deadline() || micros / STUCK_FACTOR > self.longest_micros.load(Ordering::Relaxed);
        run.is_overdue = run.end == End::Stopped(StopReason::TimeLimit) && is_stuck || run.was_killed();
        self.note_usage(&run);
        self.note_variables(&run.records);
        let limit = given.extension.third.max_cost;
        if limit > 0 && run.records.ended_early && run.records.cost(given.mode.detects()) >= limit {
            run.is_overdue = plans::is_runaway(given, &run);
            return Err(RunError::Cut(run.into()));
        }
        // The runtime notes how a run ends; where it gives up before it can, its exit status alone tells.
        let refused = match &run.records.ended {
            Some(ended) => ended.how == EndKind::Refused,
            None => run.end == End::Exit(REFUSED) && run.stderr.text().contains("deadheat: "),
        };
        // A framework that jumps out of a failed check in another thread leaves two threads on one stack, with the runtime's frames.
        let has_crashed = || run.stderr.text().contains("the runtime failed") && crate::outcome::failed_checks::has_message(&run);
        if refused && !has_crashed() {
            let notices: Vec<String> = run
                .records
                .notices
                .iter()
                .filter_map(|notice| match notice {
                    Notice::Text(text) => Some(text.clone()),
                    // The runtime has printed its reason.
                    _ if run.stderr.text().contains("deadheat: ") => None,
                    other => Some(format!("{other:?}")),
                })
                .collect();
            let told = if notices.is_empty() {
                let text = run.stderr.text();
                text.trim().trim_start_matches("deadheat: ").to_string()
            } else {
                notices.join("; ")
            };
            return Err(RunError::Refused(told));
        }
        if run.records.started.is_none() && !matches!(run.end, End::Stopped(_)) {
            return Err(RunError::NoRuntime(match run.end {
                End::Signal(n) => format!("it died at its start of {}", crate::outcome::signal_name(n)),
                End::Exit(n) => format!("it ended with status {n}"),
                End::Stopped(_) => String::new(),
            }));
        }
        Ok(run)
    }

    /// The plan with what was chosen for this program.
    fn given(&self, plan: &Plan) -> Plan {
        let mut plan = plan.clone();
        if plan.values.is_empty() {
            plan.values.clone_from(&self.program.chosen.values);
        }
        if let Some(node) = self.program.python_test().filter(|_| python::selected(&plan.values).is_none()) {
            plan.values.push(python::selection(node));
        }
        plan.follow &= self.options.follow;
        plan.extension.third.hashes_written_files = self.harness.as_ref().is_some_and(|harness| harness.are_files_read);
        self.own_ids.apply(plan)
    }

    fn start(&self, plan: Option<&Plan>) -> Result<Run, RunError> {
        self.runs.fetch_add(1, Ordering::Relaxed);
        if let Some(plan) = plan
            && let Some(run) = self.by_server(plan)?
        {
            return Ok(run);
        }
        let place = self.place(plan)?;
        let begun = Instant::now();
        let mut child = self.spawn(&place, plan.is_some(), &self.stdin_file()?.into(), true)?;
        let duplicate = |file: &File| file.try_clone().map_err(RunError::Files);
        let mut peer = match &self.options.client {
            Some(client) => {
                let said = Self::output(&place.directory, "client")?;
                let place = Place {
                    supervisor: child.id(),
                    environment: &place.environment,
                    directory: &place.work,
                    outputs: [duplicate(&place.stdout)?, duplicate(&place.stderr)?],
                    said,
                    record: place.record.as_ref(),
                };
                Some(Peer::new(client, place).map_err(RunError::Client)?)
            }
            None => None,
        };
        let [mut stdout, mut stderr] = place.outputs();
        // Whom a client talks to may well sleep until it does.
        let sleep = (plan.is_none() && peer.is_none()).then(|| Sleep::new(self.expects_deadlock.load(Ordering::Relaxed)));
        let watched = self.watch(&mut child, begun, &mut peer, sleep, || {
            stdout.trim();
            stderr.trim();
        });
        let elapsed = begun.elapsed();
        let asked = peer.as_ref().is_some_and(Peer::asked);
        let client = peer.map(Peer::finish);
        let (status, stopped) = watched.map_err(RunError::Client)?;
        let end = match (stopped, status.signal()) {
            // It died of the signal that asks it to end, as programs without a handler do.
            (None, Some(libc::SIGTERM)) if asked => End::Exit(0),
            _ => End::of(status, stopped),
        };
        let mut run = self.conclude(&place, plan, end, elapsed, [stdout, stderr])?;
        run.client = client;
        Ok(run)
    }

    /// What a run that ended has left.
    fn conclude(
        &self,
        place: &Prepared,
        plan: Option<&Plan>,
        mut end: End,
        elapsed: Duration,
        [stdout, stderr]: [Growing<'_>; 2],
    ) -> Result<Run, RunError> {
        if end == End::Stopped(StopReason::TimeLimit) && !self.past_deadline() {
            self.limit_ms.fetch_min(self.limit_after_stop_ms.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        if self.scratch.full() {
            // What it could not write may have changed how it ended.
            return Err(RunError::Files(io::Error::other(format!(
                "{} is full; free some space, or name another place: TMPDIR=DIRECTORY",
                self.scratch.place().display()
            ))));
        }
        let records = match &place.record {
            Some(file) => Records::read(file, &place.modules).map_err(RunError::Files)?,
            None => Records::default(),
        };
        self.know_modules(&records.modules);
        let has_killed_itself = (records.ended.as_ref()).is_some_and(|ended| ended.how == EndKind::Signal(libc::SIGKILL));
        if has_killed_itself && end == End::Stopped(StopReason::Killed) {
            end = End::Signal(libc::SIGKILL);
        }
        let trace = plan
            .and_then(|p| p.symbolic.as_ref())
            .and_then(|_| traced::read(&place.directory).ok());
        let judgement = self.judgement(end, &stdout, &stderr, place).filter(|_| !records.ended_early);
        let stdout = stdout.finish();
        let judged = match records.ended_early {
            true => Ok(None),
            false => self.objection(end, &stdout, place)?,
        };
        let objection = match judged {
            Ok(objection) => objection,
            Err(reason) => {
                end = End::Stopped(reason);
                None
            }
        };
        Ok(Run {
            records,
            trace,
            end,
            stdout,
            stderr: stderr.finish(),
            elapsed,
            client: None,
            objection,
            judgement,
            is_overdue: false,
        })
    }
}

/// Of schedules that were stopped as hangs, by hash, and the bound: whether they last.
pub(crate) type Hangs = BTreeMap<(u64, u64), Option<bool>>;
