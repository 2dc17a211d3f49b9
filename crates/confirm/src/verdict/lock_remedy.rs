//! Finds a change of locking that removes a race, by further directed runs.
//!
//! A lock that one access holds is added at the other access. The attempt fails if the program then deadlocks, fails, or still races. If no
//! lock can be added, a thread may have unlocked one too early: each occurrence of the race then needs the other thread to take that lock
//! in between.

use crate::outcome::Outcome;
use crate::run::{Run, RunError};
use crate::verdict::candidate::{meetings, unordered};
use crate::verdict::judge::Judge;
use crate::verdict::proof::{Proof, ProvenLockingFix};
use deadheat_model::{LockMode, ObjectKind, SiteId};
use deadheat_wire::extension::InjectedLockLocation;
use deadheat_wire::plan::{Plan, Targets};
use deadheat_wire::record::{Held, Meeting, Memory, Step, StepKind, Witness};

/// The maximum number of locks that are tried as a fix for one race.
const MAX_LOCKS_TRIED_AS_FIX: usize = 3;
/// If a race makes the program fail, each possible fix is tested with this many times the usual number of runs.
const HARMFUL_RACE_FIX_RUNS_MULTIPLIER: u32 = 4;

impl Judge<'_> {
    /// Finds a change of locking that removes the race that `shown` proves. Each candidate change is tested with `runs` runs.
    pub fn find_locking_fix(
        &self,
        pair: &Targets,
        shown: &Proof,
        runs: u32,
    ) -> Result<Option<ProvenLockingFix>, RunError> {
        let met = meetings(pair, &shown.run)
            .next()
            .map(|m| (&m.arriving, &m.postponed, &m.memory, (m.process, m.step)));
        let apart = || unordered(pair, &shown.run).map(|u| (&u.first, &u.second, &u.memory, (u.process, u.step)));
        let Some((a, b, memory, (process, step))) = met.or_else(apart) else {
            return Ok(None);
        };
        let targets = Targets {
            unordered: false,
            ..pair.clone()
        };
        // A failure may only need a window between two accesses, which a lock at each of them leaves open.
        let runs = if Outcome::of(&shown.run).as_harm().is_some() {
            HARMFUL_RACE_FIX_RUNS_MULTIPLIER * runs
        } else {
            runs
        };
        let plans = || (0..runs).map(|number| self.rules.directed_or_walk(&targets, number));
        for (lock, lacking) in missing_locks(a, b)
            .chain(missing_locks(b, a))
            .take(MAX_LOCKS_TRIED_AS_FIX)
        {
            let added = Some(locate_lock_to_add(lock, lacking, memory));
            let with_lock = plans().map(|mut plan| {
                plan.extension.third.added_lock = added;
                plan
            });
            if self.all_runs_pass_without_race(pair, with_lock)? {
                let holder = if lacking == a { b } else { a }.access.thread;
                let traced = self.executor.run(&Plan {
                    trace: true,
                    ..shown.plan.clone()
                })?;
                let steps = traced.records.processes.get(process).map_or(&[][..], |own| &own.steps);
                let takes = |own: &&Step| own.thread == holder && own.step <= step && may_acquire_lock(own, lock);
                return Ok(Some(ProvenLockingFix {
                    thread: lacking.access.thread,
                    lock: *lock,
                    unlock: None,
                    acquired_at: steps.iter().rfind(takes).map(|own| own.stack.clone()),
                }));
            }
        }
        match met.is_some() && Outcome::of(&shown.run).as_harm().is_none() {
            true => self.find_premature_unlock(pair, &shown.plan, plans()),
            false => Ok(None),
        }
    }

    fn all_runs_pass_without_race(&self, pair: &Targets, plans: impl Iterator<Item = Plan>) -> Result<bool, RunError> {
        for plan in plans {
            let run = self.executor.run(&plan)?;
            let outcome = Outcome::of(&run);
            if outcome.inconclusive() || outcome.as_harm().is_some() || meetings(pair, &run).next().is_some() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Finds an unlock that comes too early and lets the other thread in. The same unlock must precede the same access at every occurrence
    /// of the race in all these runs.
    fn find_premature_unlock(
        &self,
        pair: &Targets,
        shown: &Plan,
        others: impl Iterator<Item = Plan>,
    ) -> Result<Option<ProvenLockingFix>, RunError> {
        let mut remedy: Option<(ProvenLockingFix, SiteId)> = None;
        for plan in [shown.clone()].into_iter().chain(others) {
            let run = self.executor.run(&Plan { trace: true, ..plan })?;
            for meeting in meetings(pair, &run) {
                match find_unlock_before_race(steps_until(&run, meeting.process, meeting.step), meeting) {
                    Some(found)
                        if remedy
                            .as_ref()
                            .is_none_or(|known| (&known.0.unlock, known.1) == (&found.0.unlock, found.1)) =>
                    {
                        remedy.get_or_insert(found);
                    }
                    _ => return Ok(None),
                }
            }
            if remedy.is_none() || Outcome::of(&run).inconclusive() {
                return Ok(None);
            }
        }
        Ok(remedy.map(|(remedy, _)| remedy))
    }
}

/// The locks that one access holds and the other lacks, the innermost first.
fn missing_locks<'w>(holding: &'w Witness, lacking: &'w Witness) -> impl Iterator<Item = (&'w Held, &'w Witness)> {
    let is_missing = |lock: &&Held| lacking.held.iter().all(|held| held.object != lock.object);
    let excludes = |lock: &&Held| lock.mode == LockMode::Write || !holding.access.kind.writes();
    let locks = holding.held.iter().rev().filter(is_missing).filter(excludes);
    locks.map(move |lock| (lock, lacking))
}

/// Whether a step may acquire this lock. A lock that is built from atomics is acquired by an access to its word.
fn may_acquire_lock(step: &Step, lock: &Held) -> bool {
    let address = lock.object.address;
    match step.kind {
        StepKind::Takes => step.object.is_some_and(|(_, object)| object.address == address),
        _ => step.access.is_some_and(|access| access.bytes.start == address),
    }
}

/// Where the runtime finds the lock to add: relative to the access if both lie in one heap block, and otherwise at a fixed address. A heap
/// block may have another address in another schedule, and each such object has its own lock.
fn locate_lock_to_add(lock: &Held, access: &Witness, memory: &Memory) -> InjectedLockLocation {
    let address = lock.object.address;
    match memory {
        Memory::Heap { start, len, .. } if address.wrapping_sub(*start) < *len => {
            InjectedLockLocation::Beside(address.wrapping_sub(access.access.bytes.start) as i64)
        }
        _ => InjectedLockLocation::At(address),
    }
}

/// The steps of a process up to the scheduling point `step`. Empty if its trace ends earlier.
fn steps_until(run: &Run, process: usize, step: u64) -> &[Step] {
    let all = run
        .records
        .processes
        .get(process)
        .map_or(&[][..], |process| &process.steps);
    let is_covered = all.last().is_some_and(|last| last.step >= step);
    &all[..all.partition_point(|own| is_covered && own.step <= step)]
}

/// If the last synchronisation of one of the two racing threads is an unlock, after which the other thread took that lock, returns the fix
/// that moves this unlock, and the code location of the unlocking thread's racing access.
fn find_unlock_before_race(steps: &[Step], meeting: &Meeting) -> Option<(ProvenLockingFix, SiteId)> {
    let of = |own: &Witness, other: &Witness| {
        let (thread, other) = (own.access.thread, other.access.thread);
        let at = steps
            .iter()
            .rposition(|step| step.thread == thread && step.kind != StepKind::Accesses)?;
        let (step, (kind, object)) = (&steps[at], steps[at].object?);
        let is_unlock = step.kind == StepKind::Gives && matches!(kind, ObjectKind::Mutex | ObjectKind::SpinLock);
        // A thread that comes for a lock may have to wait, so only its unlock shows that it had the lock.
        let holds =
            |witness: &Witness| witness.access.thread == other && witness.held.iter().any(|held| held.object == object);
        let gives = |later: &Step| (later.thread, later.kind, later.object) == (other, StepKind::Gives, step.object);
        let was_taken = steps[at..].iter().any(gives) || holds(&meeting.arriving) || holds(&meeting.postponed);
        let remedy = ProvenLockingFix {
            thread,
            lock: Held {
                kind,
                object,
                mode: LockMode::Write,
            },
            unlock: Some(step.stack.clone()),
            acquired_at: None,
        };
        (is_unlock && was_taken).then_some((remedy, own.access.site))
    };
    of(&meeting.arriving, &meeting.postponed).or_else(|| of(&meeting.postponed, &meeting.arriving))
}
