//! The baseline runs: a few under `fifo`, and one without deadheat where that is needed. A failure is what they do not show.
//!
//! The native run may well show a bug by itself, since its schedule is arbitrary. So it counts only where
//! the runs under `fifo` do not repeat; where they do, what they do not show is caused by the schedule.

mod ending;

use crate::outcome::Outcome;
use crate::run::{End, Run, RunError, StopReason, plans};
use crate::stage::Executor;
use deadheat_model::{Harm, HarmKind};
use deadheat_wire::extension::Ending;
use deadheat_wire::plan::Plan;
use deadheat_wire::record::Notice;
use std::time::Duration;

/// What the ordinary runs showed.
#[derive(Clone, Debug)]
pub struct Baseline {
    /// Outcomes under `fifo`.
    pub fifo: Vec<Outcome>,
    /// Outcome without a plan.
    pub native: Outcome,
    /// How long the run without a plan took.
    pub native_elapsed: Duration,
    /// Whether every `fifo` run had the same schedule hash.
    pub repeatable: bool,
    /// Whether addresses are the same in every run.
    pub fixed_addresses: bool,
    /// Longest time of an ordinary run that ended.
    pub elapsed: Duration,
    /// Whether runs start from the same files, so that exit statuses can be compared.
    pub same_files: bool,
    /// Libraries whose synchronisation is unseen.
    pub opaque_libraries: Vec<String>,
    /// How many child processes die of a signal in an ordinary run, which the program does not mind.
    pub dying_children: usize,
    /// Whether freed blocks are overwritten in the runs that confirm; not where ordinary runs would end otherwise.
    pub poison: bool,
    /// Whether the program is a test, which is expected to end.
    pub must_end: bool,
    /// The last `fifo` run that ended.
    pub run: Run,
    /// Its plan.
    pub fifo_plan: Plan,
}

/// Number of ordinary runs under `fifo` where something is to be proven: they tell what differs by itself.
pub const FIFO_RUNS: usize = 3;

/// The ending of a program whose baseline run has ended after this much virtual time.
fn ending_like(run: &Run, virtual_ns: u64) -> Ending {
    Ending::Measured {
        virtual_ns,
        patience: 1,
        steps: run.records.counts().steps,
    }
}

impl Baseline {
    /// The baseline of a program whose first run did not fail, until more is known.
    pub fn assumed(executor: Executor<'_>, first: &Run) -> Baseline {
        let started = first.records.started.as_ref();
        let own_end = first.records.ended.as_ref().filter(|_| !first.records.ended_early);
        let ending = own_end.map_or(Ending::after(0), |ended| ending_like(first, ended.virtual_ns));
        Baseline {
            fifo: vec![Outcome::Exit(0)],
            native: Outcome::Exit(0),
            native_elapsed: first.elapsed,
            repeatable: true,
            fixed_addresses: started.is_some_and(|s| s.fixed_addresses),
            elapsed: first.elapsed,
            same_files: executor.isolation.same_files(),
            opaque_libraries: started.map(|s| s.opaque_libraries.clone()).unwrap_or_default(),
            dying_children: 0,
            poison: true,
            must_end: false,
            run: first.clone(),
            fifo_plan: plans::baseline().with_ending(ending),
        }
    }

    /// Confirms an [assumed](Self::assumed) baseline with one run. If runs are cheap and its schedule hash differs, with two. None if the
    /// program does not pass and repeat, or has effects that further runs could depend on: it then needs [`Baseline::take`].
    pub fn confirmed(
        &self,
        executor: Executor<'_>,
        is_cheap: bool,
        runs_natively: bool,
    ) -> Result<Option<Baseline>, RunError> {
        if !self.is_closed() {
            return Ok(None);
        }
        let hash = |run: &Run| run.records.schedule_hash();
        let mut runs = fifo(executor, &self.fifo_plan, 1)?;
        let passes = |run: &Run| Outcome::of(run) == Outcome::Exit(0) && is_closed(run);
        // The time slices of detection are shorter, so a long run has other switches there.
        if is_cheap && runs.iter().all(|run| passes(run) && hash(run) != hash(&self.run)) {
            runs.extend(fifo(executor, &self.fifo_plan, 1)?);
        }
        if !runs.iter().all(|run| passes(run) && hash(run) == hash(&runs[0])) {
            return Ok(None);
        }
        executor.expect_of_baseline(&self.fifo_plan, &Outcome::Exit(0));
        let mut baseline = Baseline::assumed(executor, &runs[0]);
        if runs_natively {
            let native = executor.run_natively()?;
            (baseline.native, baseline.native_elapsed) = (Outcome::of(&native), native.elapsed);
        }
        Ok(Some(baseline))
    }

    /// Whether its run has left nothing behind that further runs could depend on.
    pub fn is_closed(&self) -> bool {
        is_closed(&self.run) && self.same_files
    }

    /// Makes the ordinary runs, so many under `fifo`.
    pub fn take(executor: Executor<'_>, fifo_runs: usize, must_end: bool) -> Result<Baseline, RunError> {
        let first = ending::FirstRuns::take(executor, fifo_runs, must_end)?;
        let (mut plan, mut runs, native) = (first.plan, first.fifo, first.native);
        let end = Outcome::of(&native);
        let as_native = |run: &Run| Outcome::of(run).alike(&end);
        let otherwise = |runs: &[Run]| !runs.iter().any(as_native);
        let kept = Plan {
            poison: false,
            ..plan.clone()
        };
        // The native run's exit status may vary with the load, so it must not decide whether this run is made.
        let is_status_of_its_own = match runs.first().map(Outcome::of) {
            Some(Outcome::Exit(status)) if status != 0 => {
                let unpoisoned = fifo(executor, &kept, 1)?;
                unpoisoned.iter().all(|run| Outcome::of(run) == Outcome::Exit(status))
            }
            _ => false,
        };
        if !is_status_of_its_own && !end.inconclusive() && otherwise(&runs) {
            let again = fifo_while(executor, &kept, fifo_runs, as_native)?;
            // Runs that end now in one way, now in another, say nothing of it.
            if again.iter().all(as_native) && otherwise(&fifo(executor, &plan, fifo_runs)?) {
                (plan, runs) = (kept, again);
            }
        }
        let ended = |r: &&Run| !Outcome::of(r).inconclusive();
        let elapsed = runs
            .iter()
            .chain([&native])
            .filter(ended)
            .map(|r| r.elapsed)
            .max()
            .unwrap_or_default();
        let hashes: Vec<_> = runs.iter().filter(ended).map(|r| r.records.schedule_hash()).collect();
        let fifo: Vec<Outcome> = runs.iter().map(Outcome::of).collect();
        if let Some(first) = fifo.first().filter(|first| fifo.iter().all(|other| other.alike(first))) {
            executor.expect_of_baseline(&plan, first);
        }
        let last = runs.iter().rposition(|r| ended(&r)).or(runs.len().checked_sub(1));
        let run = last.map_or_else(|| native.clone(), |n| runs.swap_remove(n));
        let started = run.records.started.as_ref();
        Ok(Baseline {
            fifo,
            native: Outcome::of(&native),
            native_elapsed: native.elapsed,
            repeatable: hashes.windows(2).all(|w| w[0] == w[1]) && hashes.iter().all(Option::is_some),
            fixed_addresses: started.is_some_and(|s| s.fixed_addresses),
            elapsed,
            same_files: executor.isolation.same_files(),
            dying_children: executor.ordinary_ends.most(),
            poison: plan.poison,
            must_end,
            opaque_libraries: started.map(|s| s.opaque_libraries.clone()).unwrap_or_default(),
            run,
            fifo_plan: plan,
        })
    }

    /// Whether the baseline runs have one schedule and end with one exit status.
    pub fn is_steady(&self) -> bool {
        self.repeatable && self.status().is_some()
    }

    /// The rewritten libraries that a thread has entered while there were several.
    pub fn entered_libraries(&self) -> impl Iterator<Item = &String> {
        self.run.records.notices.iter().filter_map(Notice::entered_file)
    }

    /// Whether the program does not end by itself, so that the runtime ends its runs.
    pub fn is_bounded(&self) -> bool {
        self.run.records.reached_bound()
    }

    /// What further runs may assume about the end of the program.
    pub fn ending(&self) -> Ending {
        let own_end = self.run.records.ended.as_ref();
        let own_end = own_end.filter(|_| !matches!(Outcome::of(&self.run), Outcome::Deadlock | Outcome::Hang));
        match own_end {
            _ if self.is_bounded() => self.fifo_plan.extension.ending,
            Some(ended) => ending_like(&self.run, ended.virtual_ns),
            // A test is expected to end, so its wait for a signal is part of a deadlock in every run.
            None if self.native.inconclusive() && self.must_end => self.fifo_plan.extension.ending,
            None if self.native.inconclusive() => Ending::Unknown,
            None => Ending::after(self.native_elapsed.as_nanos() as u64),
        }
    }

    /// The plan of the ordinary runs under `fifo`, as long as no other is needed: with atomics and back edges on, as in phase 2, so that spin loops
    /// give way and loops are counted.
    pub fn plan() -> Plan {
        crate::run::plans::baseline()
    }

    /// The bound of idling after which a run is a hang: ten times the back edges of a whole ordinary run,
    /// so that a long computation is told from a loop without end, and short programs are soon done.
    pub fn hang_yields(&self, plan: &Plan) -> u64 {
        let back_edges = self.run.records.ended.as_ref().map_or(0, |e| e.back_edges);
        let least = plan.hang_yields / 20;
        (back_edges / u64::from(plan.back_edges.max(1)) * 10).clamp(least, plan.hang_yields)
    }

    /// Whether there is nothing to choose: one thread, one process, and runs that repeat.
    pub fn has_one_schedule(&self) -> bool {
        let ended = self.run.records.ended.as_ref();
        self.repeatable && ended.is_some_and(|ended| ended.threads == 1 && !ended.others)
    }

    /// How many of how many ordinary runs did not end.
    pub fn endless(&self) -> (usize, usize) {
        (self.all().filter(|o| o.inconclusive()).count(), self.all().count())
    }

    /// How many of them were stopped, and did not sleep for good.
    pub fn stopped(&self) -> usize {
        let asleep = Outcome::Inconclusive(StopReason::Asleep);
        self.all().filter(|o| o.inconclusive() && **o != asleep).count()
    }

    /// Whether a test harness judges the runs. Its verdict is the test's own, and counts as an exit status does.
    fn has_harness(&self) -> bool {
        self.run.judgement.is_some()
    }

    fn all(&self) -> impl Iterator<Item = &Outcome> {
        self.fifo.iter().chain([&self.native])
    }

    /// The outcomes that say what is ordinary.
    fn ordinary(&self) -> impl Iterator<Item = &Outcome> {
        let native = (!self.repeatable).then_some(&self.native);
        self.fifo.iter().chain(native)
    }

    /// What the run without deadheat had against the program that those under `fifo` had not.
    pub fn fails_natively(&self) -> Option<&Outcome> {
        let asleep = self.native == Outcome::Inconclusive(StopReason::Asleep);
        let shows = |o: &Outcome| o.alike(&self.native) || asleep && *o == Outcome::Deadlock;
        let badly = asleep || self.native.as_harm().is_some();
        (badly && !self.fifo.iter().any(shows)).then_some(&self.native)
    }

    /// Whether a run without deadheat ended badly: in a way in which programs do not end, or with another status than
    /// the ordinary runs.
    pub fn is_failure(&self, outcome: &Outcome) -> bool {
        let ends = matches!(outcome, Outcome::Exit(_));
        let asleep = *outcome == Outcome::Inconclusive(StopReason::Asleep);
        asleep || !ends && outcome.as_harm().is_some() || self.harm(outcome).is_some()
    }

    /// The bad end that every run under `fifo` came to, if they repeat, and the files are the same in case it is an exit
    /// status. Not what an oracle or a client says, and not threads that all wait (a deadlock is one whatever other runs
    /// do).
    pub fn always_fails(&self) -> Option<&Outcome> {
        let first = self.fifo.first().filter(|o| o.as_harm().is_some())?;
        let told = match first {
            Outcome::Check(_) if self.has_harness() => self.same_files,
            Outcome::Client(_) | Outcome::Check(_) | Outcome::Deadlock | Outcome::Hang => false,
            Outcome::Exit(_) => self.same_files,
            _ => true,
        };
        (told && self.repeatable && self.fifo.iter().all(|o| o.alike(first))).then_some(first)
    }

    /// What of two runs that differ in one order alone harms: as [`harm`](Self::harm), and the failure of every ordinary
    /// run beside an order that ends well.
    pub fn harm_beside(&self, outcome: &Outcome, other: &Outcome) -> Option<Harm> {
        let always = self
            .always_fails()
            .filter(|o| o.alike(outcome) && *other == Outcome::Exit(0));
        self.harm(outcome).or_else(|| always.and_then(Outcome::as_harm))
    }

    /// Whether a baseline run ends in this way.
    pub fn shows(&self, outcome: &Outcome) -> bool {
        let judged = matches!(outcome, Outcome::Client(_) | Outcome::Check(_)) && !self.has_harness();
        let native = judged.then_some(&self.native);
        self.ordinary().chain(native).any(|o| o.alike(outcome))
    }

    /// The exit status that the ordinary runs agree on.
    pub fn status(&self) -> Option<i32> {
        let mut statuses = self
            .ordinary()
            .map(|o| if let Outcome::Exit(n) = o { Some(*n) } else { None });
        let first = statuses.next()??;
        statuses.all(|s| s == Some(first)).then_some(first)
    }

    /// What of this outcome harms, by the rules of design section 1: nothing that an ordinary run shows;
    /// an exit status only if it is not 0, the ordinary runs agree on another and every run starts from the same files; what an
    /// oracle has against a run only if they do. An oracle, or a client, may mind what differs from run to run (a time
    /// that the program prints): what it has against the run without deadheat it has against any.
    pub fn harm(&self, outcome: &Outcome) -> Option<Harm> {
        if self.shows(outcome) {
            return None;
        }
        let harm = outcome.as_harm();
        match (&harm, self.status(), outcome) {
            (Some(h), None, _) if h.kind == HarmKind::ExitStatus => None,
            (_, Some(_), Outcome::Exit(_) | Outcome::Client(_)) if !self.same_files => None,
            (_, _, Outcome::Check(_)) if !self.same_files => None,
            (Some(_), Some(usual), Outcome::Exit(n)) if *n != usual => Some(Harm {
                kind: HarmKind::ExitStatus,
                detail: format!("exit status {n} instead of {usual}"),
            }),
            _ => harm,
        }
    }
}

fn is_closed(run: &Run) -> bool {
    run.records.ended.as_ref().is_some_and(|e| !e.others) && run.records.shared_file.is_none()
}

/// The runs under `fifo`. What they do with freed blocks is ordinary.
fn fifo(executor: Executor<'_>, plan: &Plan, number: usize) -> Result<Vec<Run>, RunError> {
    fifo_while(executor, plan, number, |_| true)
}

/// The same, up to the first run that is not `wanted`.
fn fifo_while(executor: Executor<'_>, plan: &Plan, number: usize, wanted: impl Fn(&Run) -> bool) -> Result<Vec<Run>, RunError> {
    let mut runs = Vec::new();
    for _ in 0..number {
        let mut run = executor.run(plan)?;
        ready(&run)?;
        executor.freed_uses.learn(&mut run.records);
        executor.ordinary_ends.learn(&mut run);
        executor.submit(plan, &run);
        // A run that does not end is not waited for again.
        let outcome = Outcome::of(&run);
        let is_last = outcome.inconclusive() || outcome == Outcome::Hang || !wanted(&run);
        runs.push(run);
        if is_last || executor.interrupted() {
            break;
        }
    }
    Ok(runs)
}

/// Whether the program was ever ready for its client, and the shell found that.
fn ready(run: &Run) -> Result<(), RunError> {
    if let Some(client) = run
        .client
        .as_ref()
        .filter(|client| matches!(client.status, Some(126 | 127)))
    {
        return Err(RunError::Client(std::io::Error::other(client.output.trim())));
    }
    let never = run.client.as_ref().is_some_and(|client| !client.started);
    let stopped = |reason| matches!(run.end, End::Stopped(given) if given == reason);
    if !never || stopped(StopReason::Interrupted) {
        return Ok(());
    }
    let said = run.stderr.text();
    let said = said.lines().rev().find(|line| !line.trim().is_empty());
    let how = match run.end {
        End::Exit(status) => format!("it ended with status {status}"),
        End::Signal(signal) => format!("it died of {}", crate::outcome::signal_name(signal)),
        End::Stopped(_) => format!("it was waited for {:.0?}", run.elapsed),
    };
    Err(RunError::NotReady(
        said.map_or(how.clone(), |said| format!("{how}: {}", said.trim())),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn baseline(fifo: [Outcome; 3], native: Outcome) -> Baseline {
        Baseline {
            fifo: fifo.to_vec(),
            native,
            native_elapsed: Duration::ZERO,
            repeatable: true,
            fixed_addresses: true,
            elapsed: Duration::ZERO,
            same_files: true,
            dying_children: 0,
            poison: true,
            opaque_libraries: vec![],
            run: Run::default(),
            must_end: false,
            fifo_plan: Baseline::plan(),
        }
    }

    #[test]
    fn harm_is_what_ordinary_runs_do_not_show() {
        let calm = baseline([Outcome::Exit(0), Outcome::Exit(0), Outcome::Exit(0)], Outcome::Exit(0));
        assert!(calm.harm(&Outcome::Abort).is_some());
        assert!(calm.harm(&Outcome::Exit(1)).is_some());
        assert!(calm.harm(&Outcome::Exit(0)).is_none());
        let failing = baseline([Outcome::Exit(2), Outcome::Exit(2), Outcome::Exit(2)], Outcome::Exit(2));
        assert!(failing.harm(&Outcome::Exit(2)).is_none());
        assert!(failing.harm(&Outcome::Exit(0)).is_none());
        assert!(failing.harm(&Outcome::Exit(3)).is_some());
        assert!(failing.harm_beside(&Outcome::Exit(2), &Outcome::Exit(0)).is_some());
        assert!(failing.harm_beside(&Outcome::Exit(2), &Outcome::Exit(2)).is_none());
        assert!(failing.harm_beside(&Outcome::Exit(0), &Outcome::Exit(2)).is_none());
        let mut wavering = baseline([Outcome::Exit(0), Outcome::Exit(0), Outcome::Exit(0)], Outcome::Exit(1));
        wavering.repeatable = false;
        assert!(wavering.harm(&Outcome::Exit(3)).is_none());
        assert!(wavering.harm(&Outcome::Deadlock).is_some());
        let flaky = baseline([Outcome::Exit(0), Outcome::Exit(0), Outcome::Exit(0)], Outcome::Abort);
        assert!(flaky.harm(&Outcome::Abort).is_some());
        assert!(flaky.harm(&Outcome::Exit(1)).is_some());
        assert_eq!(flaky.fails_natively(), Some(&Outcome::Abort));
        let told = Outcome::Check("the output differs".into());
        assert!(flaky.harm(&told).is_some());
        let minded = baseline([Outcome::Exit(0), Outcome::Exit(0), Outcome::Exit(0)], told.clone());
        assert!(minded.harm(&told).is_none());
        let crashing = baseline([Outcome::Abort, Outcome::Abort, Outcome::Abort], Outcome::Abort);
        assert!(crashing.harm(&Outcome::Abort).is_none());
    }

    #[test]
    fn without_isolation_no_exit_status_harms() {
        let mut calm = baseline([Outcome::Exit(0), Outcome::Exit(0), Outcome::Exit(0)], Outcome::Exit(0));
        calm.same_files = false;
        assert!(calm.harm(&Outcome::Exit(1)).is_none());
        assert!(calm.harm(&Outcome::Deadlock).is_some());
    }
}
