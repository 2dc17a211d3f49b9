//! The runs of an exploration: inputs in batches, each traced in the symbolic flavour and, where its path is new, looked
//! at in the program itself.
//!
//! A batch is made before any of it runs, and taken in by number. Its size does not depend on how many runs are done
//! side by side, so neither does what an exploration comes to.

use std::collections::BTreeMap;
use super::input_files::InputFiles;
use super::{Exploration, Explored, Explorer, SUSPECTED_HANG};
use crate::findings::describe::Names;
use crate::options::Options;
use crate::predict::phase_one::PhaseOne;
use crate::program::explored_input::{changed, complete_connections};
use crate::program::site_index::SiteIndex;
use deadheat_confirm::log::Example;
use deadheat_confirm::sign::{Sign, signs};
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::records::Records;
use deadheat_confirm::{BadEnd, End, Isolation, Outcome, Program, Run, RunError, Stage, StopReason, TraceBytes};
use deadheat_explore::{Next, Path, Prune};
use deadheat_report::notice::InputsNotice;
use deadheat_wire::plan::{Mode, Plan, Policy, Symbolic};
use deadheat_wire::trace::{Trace, note, source};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Inputs that are made before the first of them runs.
const BATCH: u64 = 4;
/// So often the exploration is kept while it goes on.
const KEPT_EVERY: Duration = Duration::from_secs(20);

/// Further inputs that are hunted for a candidate which was only seen ordered, if they cover new branch edges.
const MAX_RETRIES: u32 = 2;

/// The trace of a run; none if the run was cut since no further one is wanted.
pub(super) type Traced = Result<Option<TracedRun>, RunError>;

/// What a run of the symbolic flavour has left.
pub(super) struct TracedRun {
    pub bytes: TraceBytes,
    /// Whether it had one thread and ended with a status: then detection has nothing to look at.
    is_sequential: bool,
    /// Whether it ended with status 0.
    pub succeeded: bool,
    /// Whether it was stopped at its time limit.
    pub timed_out: bool,
    pub elapsed: Duration,
    pub threads: u32,
}

/// What runs need, without what they are taken into.
pub(super) struct Runner<'a> {
    options: &'a Options,
    how: &'a Exploration,
    symbolic: &'a Stage,
    plain: &'a Stage,
    listens: bool,
    room: u32,
    longest: u32,
    most_arguments: u32,
    files: &'a InputFiles,
    sites: &'a Arc<SiteIndex>,
    windows: &'a BTreeSet<Vec<u8>>,
}

impl Runner<'_> {
    /// Runs at a time.
    pub(super) fn jobs(&self) -> usize {
        let isolation = &self.plain.isolation;
        let alone = matches!(isolation, Isolation::Shared(_)) || !isolation.own_network() && self.listens;
        if alone { 1 } else { self.options.jobs.max(1) }
    }

    /// Runs the symbolic flavour for its trace.
    pub(super) fn trace(&self, program: &Program) -> Traced {
        self.trace_within(program, None)
    }

    /// The same with a shorter time limit.
    pub(super) fn trace_within(&self, program: &Program, limit: Option<Duration>) -> Traced {
        let run = self.flavoured(program, false, limit)?;
        Ok(run.map(|run| {
            let is_alone = run.records.ended.as_ref().is_some_and(|e| e.threads == 1 && !e.others);
            TracedRun {
                is_sequential: is_alone && matches!(Outcome::of(&run), Outcome::Exit(_)),
                succeeded: matches!(Outcome::of(&run), Outcome::Exit(0)),
                timed_out: matches!(run.end, End::Stopped(StopReason::TimeLimit)),
                elapsed: run.elapsed,
                threads: run.records.ended.as_ref().map_or(0, |ended| ended.threads),
                bytes: run.trace.unwrap_or_default(),
            }
        }))
    }

    /// Runs the symbolic flavour, for a trace or the hits of branches alone; none if the run was cut since no further one
    /// is wanted.
    pub(super) fn flavoured(
        &self,
        program: &Program,
        hits_alone: bool,
        limit: Option<Duration>,
    ) -> Result<Option<Run>, RunError> {
        let windows = self.windows.iter().flatten().map(|byte| Some(*byte)).collect();
        let windows = (!self.windows.is_empty()).then_some((source::number(note::WINDOW, 0), windows));
        let plan = Plan {
            values: program.chosen.values.iter().cloned().chain(windows).collect(),
            symbolic: Some(Symbolic {
                trace: String::new(),
                room: self.room,
                longest: self.longest,
                most_arguments: self.most_arguments,
                touches: self.how.prune == Prune::RaceSafe && !hits_alone,
                hits_alone,
                fixed: self.how.fixed.0,
                largest_file: self.files.largest(),
                files: self.files.longest(program, self.room),
            }),
            ..Plan::new(Mode::Schedule, Policy::Fifo)
        };
        let flavour = Program {
            file: self.how.flavour.clone(),
            ..program.clone()
        };
        let refused = |e: &dyn std::fmt::Display| RunError::Refused(e.to_string());
        let stage = self.symbolic.with(flavour).map_err(|e| refused(&e))?;
        if let Some(limit) = limit {
            stage.set_limit(limit);
        }
        let run = stage.executor().run(&plan)?;
        Ok((!matches!(run.end, End::Stopped(_)) || !self.plain.stopped()).then_some(run))
    }

    /// Phase 1 under `fifo` on the program itself; with the number of runs that it took. `interleaves` adds other
    /// schedules.
    fn look(&self, program: &Program, interleaves: bool) -> (u64, Result<(PhaseOne, Vec<Example>), RunError>) {
        let stage = match self.plain.with(program.clone()) {
            Ok(stage) => stage,
            Err(error) => return (0, Err(RunError::Refused(error.to_string()))),
        };
        let mut phase = PhaseOne::of(self.sites.clone());
        let yields = Rules::new(self.options.seed).plan.hang_yields / SUSPECTED_HANG;
        let looked = phase.look(stage.executor(), yields, interleaves.then_some(self.options.seed));
        (stage.runs(), looked.map(|runs| (phase, runs)))
    }
}

impl Explorer<'_> {
    pub(super) fn runner(&self) -> Runner<'_> {
        Runner {
            options: self.options,
            how: self.how,
            symbolic: &self.symbolic,
            plain: &self.plain,
            listens: self.listens,
            room: self.room,
            longest: (self.plain.program.stdin.len() as u32).saturating_add(self.room),
            most_arguments: self.most_arguments,
            files: &self.files,
            sites: &self.sites,
            windows: &self.steering.windows,
        }
    }

    /// Runs one batch of inputs. Returns false if nothing is left to explore.
    pub(super) fn step(&mut self, given: &Program) -> bool {
        let (programs, made_for) = self.batch();
        let left = !programs.is_empty();
        self.run_all(programs, made_for);
        let left = self.lengthen_numbers() || left;
        let left = self.edit(left) || left;
        let left = self.run_combinations() || left;
        let found = self.mutate(given, left);
        match self.let_grow(left) {
            Ok(grown) => {
                let left = left || grown || found;
                if !self.run_slow_input(left) && !left {
                    return false;
                }
            }
            Err(error) => {
                self.notices.push(InputsNotice::GrowthFailed(error.to_string()).into());
                return false;
            }
        }
        let text = format!(
            "exploring: {} inputs and {} by mutation, {} paths, {} branch edges, {} pending, {} candidates",
            self.search.tally.runs,
            self.mutating.made,
            self.search.tally.paths,
            self.search.sides(),
            self.search.waiting(),
            self.suspected.iter().filter(|name| !name.contains('/')).count(),
        );
        self.progress.phase(&text, self.runs);
        if self.saved.elapsed() > KEPT_EVERY {
            // Somebody else may be at work in the store: then a later time.
            let _ = self.at_store(given, |explorer, store| explorer.keep_exploration(store, given));
            self.saved = Instant::now();
        }
        true
    }

    /// Stores the exploration, so that the next one can continue it.
    pub(super) fn save(&mut self, given: &Program) {
        match self.at_store(given, |explorer, store| explorer.keep_exploration(store, given)) {
            Ok(true) => {}
            Ok(false) => self.notices.push(InputsNotice::TooLargeToStore.into()),
            Err(error) => self.notices.push(InputsNotice::NotStored(error.to_string()).into()),
        }
    }

    /// The next inputs, each with what it was made for.
    fn batch(&mut self) -> (Vec<Program>, Vec<Next>) {
        let made = self.search.tally.runs - self.before;
        let most = self
            .how
            .inputs
            .map_or(BATCH, |most| most.saturating_sub(made).min(BATCH));
        let stop = self.late();
        let (mut programs, mut made_for) = (Vec::new(), Vec::new());
        self.search.begin_batch();
        while (programs.len() as u64) < most {
            let Some(next) = self.search.next(&stop) else { break };
            let parent = &self.inputs[next.parent as usize];
            programs.push(changed(&parent.program, &parent.path, &next.changes));
            made_for.push(next);
        }
        (programs, made_for)
    }

    /// The first input of an exploration that begins.
    pub(super) fn run_first(&mut self, program: Program) -> Result<(), RunError> {
        let traced = self.runner().trace(&program);
        self.runs += 1;
        self.set_short_limit(&traced);
        if let Some(number) = self.add(program, traced, None)? {
            let (_, errors) = self.look_at(&[number]);
            return errors.into_iter().next().map_or(Ok(()), Err);
        }
        Ok(())
    }

    fn run_all(&mut self, programs: Vec<Program>, made_for: Vec<Next>) {
        let (runner, limit) = (self.runner(), self.slow.limit);
        let traces = side_by_side(&programs, runner.jobs(), |program| runner.trace_within(program, limit));
        self.runs += programs.len() as u64;
        let mut new = Vec::new();
        for ((program, made_for), traced) in programs.into_iter().zip(made_for).zip(traces) {
            if self.postpone(&program, &traced, Some(&made_for)) {
                continue;
            }
            match self.add(program, traced, Some(made_for)) {
                Ok(number) => new.extend(number),
                Err(_) => self.failures += 1,
            }
        }
        self.detect(&new);
    }

    /// Runs detection on new inputs, and tells the search if it showed something new.
    pub(super) fn detect(&mut self, new: &[usize]) {
        let (found, errors) = self.look_at(new);
        self.failures += errors.len() as u64;
        if found {
            self.search.discovered();
        }
    }

    /// Detection on these inputs; whether it showed something new, and why it failed on some.
    pub(super) fn look_at(&mut self, numbers: &[usize]) -> (bool, Vec<RunError>) {
        let runner = self.runner();
        let input = |n: &usize| (&self.inputs[*n].program, self.threaded_edges.is_chosen(*n));
        let inputs: Vec<(&Program, bool)> = numbers.iter().map(input).collect();
        let looked = side_by_side(&inputs, runner.jobs(), |(program, interleaves)| runner.look(program, *interleaves));
        let (mut new, mut errors) = (false, Vec::new());
        for (number, (runs, looked)) in numbers.iter().zip(looked) {
            self.runs += runs;
            if self.plain.stopped() {
                self.undetected.push(*number);
            }
            match looked {
                Ok(phase) => {
                    if self.sites.is_empty() {
                        self.sites = phase.0.sites.clone();
                    }
                    new |= self.judge(*number, phase);
                }
                Err(error) => errors.push(error),
            }
        }
        (new, errors)
    }

    /// Takes a traced input in; its number if it is to be looked at, since a branch side is new, or its path
    /// and it had threads.
    pub(super) fn add(
        &mut self,
        mut program: Program,
        traced: Traced,
        made_for: Option<Next>,
    ) -> Result<Option<usize>, RunError> {
        let Some(mut run) = traced? else {
            self.given_up.extend(made_for);
            return Ok(None);
        };
        if Trace::new(&run.bytes).is_some_and(|trace| self.steering.watch(&trace)) {
            self.runs += 1;
            run = self.runner().trace(&program)?.unwrap_or(run);
        }
        let (path, is_sequential) = (self.import(&run.bytes)?, run.is_sequential);
        let trace = Trace::new(&run.bytes);
        let hits = trace.map_or(&[][..], |trace| trace.hits());
        complete_connections(&mut program, &path);
        self.queue_edits(&program, &path, &run, made_for.is_some());
        let covers = self.coverage.see(hits);
        self.mutating.traced(&program, &path, hits);
        let number = self.inputs.len();
        self.take(program, &path);
        let new = self.search.add(number as u32, path, made_for.as_ref());
        self.threaded_edges.add(number, hits, run.threads);
        self.aim(number, hits, !is_sequential);
        if let Some(trace) = &trace {
            self.steer(trace, !is_sequential);
        }
        self.stale = if covers { 0 } else { self.stale + 1 };
        if covers {
            self.search.discovered();
            if made_for.is_some() {
                self.mutating.solver_found();
            }
            if number > 0 {
                self.kept.push(number);
            }
        }
        Ok((new && !is_sequential || covers || number == 0 || self.threaded_edges.is_chosen(number)).then_some(number))
    }

    /// An input that was run, with its path.
    fn take(&mut self, program: Program, path: &Path) {
        let path = needed(path);
        self.inputs.push(Explored { program, path });
    }

    /// Inputs of the exploration that this one goes on from; `open`: not all its branches were turned.
    pub(super) fn again(&mut self, earlier: Vec<(Program, bool)>) -> Result<(), RunError> {
        let runner = self.runner();
        let trace = |(program, open): &(Program, bool)| if *open { runner.trace(program) } else { Ok(None) };
        let traces = side_by_side(&earlier, runner.jobs(), trace);
        for ((program, open), traced) in earlier.into_iter().zip(traces) {
            let number = self.inputs.len() as u32;
            if !open {
                self.take(program, &Path::default());
                continue;
            }
            self.runs += 1;
            let run = traced?.ok_or_else(|| {
                let told = "it was stopped before all earlier inputs were traced again; the stored exploration is unchanged";
                RunError::Refused(told.into())
            })?;
            let path = self.import(&run.bytes)?;
            let hits = Trace::new(&run.bytes).map_or(&[][..], |trace| trace.hits());
            self.queue_edits(&program, &path, &run, true);
            self.mutating.traced(&program, &path, hits);
            self.take(program, &path);
            self.search.again(number, path);
        }
        Ok(())
    }

    pub(super) fn import(&mut self, bytes: &[u8]) -> Result<Path, RunError> {
        for (calls, name) in Trace::new(bytes).iter().flat_map(|trace| trace.notes(note::FOREIGN)) {
            *self.foreign.entry(String::from_utf8_lossy(name).into()).or_default() += u64::from(calls);
        }
        Path::import(&mut self.search.store, bytes).map_err(|e| RunError::Refused(e.to_string()))
    }

    /// Runs need no network of their own, which takes long to make, if the given input's run, by its records and the
    /// program's files, has nothing to do with any, and until one starts another process; so long servers make the runs of
    /// inputs with the same arguments, variables and files.
    fn share_network(&mut self, number: usize, records: &Records) {
        let stages = [&mut self.plain, &mut self.symbolic];
        if number == 0 {
            for stage in stages {
                stage.leave_network(records);
                stage.serve(records);
            }
        } else if records.processes.len() > 1 || records.ended.as_ref().is_some_and(|ended| ended.others) {
            for stage in stages {
                stage.isolation = self.apart.clone();
                stage.end_serving();
            }
        }
    }

    /// Takes in what detection showed; whether that was new.
    fn judge(&mut self, number: usize, (mut phase, runs): (PhaseOne, Vec<Example>)) -> bool {
        let (mut new, mut any) = (false, false);
        if let Some(ordinary) = runs.first() {
            self.share_network(number, &ordinary.run.records);
        }
        for candidate in std::mem::take(&mut phase.candidates).in_order() {
            any = true;
            // What orders a candidate under one input may be missing under another, so a known one can be new again.
            let name = candidate.fingerprint();
            let is_first = self.suspected.insert(name.clone());
            new |= is_first;
            if candidate.precise && !candidate.is_ordered {
                new |= self.suspected.insert(format!("{name}/unordered"));
            } else if !is_first && self.kept.contains(&number) && !self.suspected.contains(&format!("{name}/unordered")) {
                new |= (0..MAX_RETRIES).any(|n| self.suspected.insert(format!("{name}/{n}")));
            }
        }
        let (cycles, _) = std::mem::take(&mut phase.cycles).in_order(&mut Names::new(&phase.sites));
        for cycle in cycles {
            any = true;
            new |= self.suspected.insert(cycle.fingerprint);
        }
        let usual = runs.first().map(|first| Outcome::of(&first.run));
        let fails = |example: &&Example| signs(&example.plan, &example.run).iter().any(|sign| matches!(sign, Sign::Failure(..)));
        let failures = runs.iter().filter(fails).map(|example| Outcome::of(&example.run));
        for outcome in failures.filter(|outcome| Some(outcome) != usual.as_ref()) {
            any = true;
            new |= self.suspected.insert(format!("failure/{outcome:?}"));
        }
        if any {
            self.search.spare(number as u32);
        }
        if new && !self.hunted.contains(&number) {
            self.hunted.push(number);
        }
        let ended = runs.first().and_then(|o| o.run.records.ended.as_ref());
        if ended.is_some_and(|ended| ended.wakes == 0) {
            self.wakeless.insert(number);
        }
        if let Some(ending) = runs.into_iter().next()
            && usual.is_some_and(|outcome| !matches!(outcome, Outcome::Exit(_)) && outcome.as_harm().is_some())
            && !self
                .bad
                .iter()
                .any(|(_, known, _)| BadEnd::of(&known.run).same(&BadEnd::of(&ending.run)))
        {
            new = true;
            self.bad.push((number, ending, phase.sites));
        }
        new
    }
}

/// What further inputs need of a path.
pub(super) fn needed(path: &Path) -> Path {
    Path {
        values: path.values.clone(),
        names: path.names.clone(),
        ..Path::default()
    }
}

/// Does the work on each item, so many at a time; results in the items' order.
pub(super) fn side_by_side<T: Sync, R: Send>(items: &[T], jobs: usize, work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    deadheat_confirm::workers::map(jobs, items.iter().collect(), &|| false, work)
}

impl Explorer<'_> {
    /// Names of the files that runs took as input.
    pub(super) fn files_read(&self) -> BTreeSet<&Vec<u8>> {
        let names: BTreeMap<&u32, &Vec<u8>> = self.inputs.iter().flat_map(|i| &i.path.names).collect();
        let files = names
            .into_iter()
            .filter(|(number, _)| source::split(**number).0 == source::FILE);
        files.map(|(_, name)| name).collect()
    }
}
