//! One run of a tiny program under the search policy, with the real detector, driven as the runtime drives them.

use crate::program::{Program, State, Step, site};
use deadheat_detect::{AccessFlags, HappensBefore, Keep, Statements};
use deadheat_model::search::{Observed, Prefix, Reversals};
use deadheat_model::{LockMode, ObjectId, ObjectKind, Operation, ThreadId};
use deadheat_schedule::{AnyPolicy, Cause, Enabled, Kind, Policy, Question, RacingPair, Search};
use std::collections::BTreeSet;

/// What a run showed.
pub struct Execution {
    pub observed: Observed,
    /// The pairs that the hybrid clock leaves unordered.
    pub hybrid: BTreeSet<(u64, u64)>,
    /// Those that reads-from edges leave unordered too.
    pub reads_from: BTreeSet<(u64, u64)>,
}

struct Detector {
    hb: HappensBefore,
    statements: Statements<()>,
}

impl Detector {
    fn new(follows_reads: bool) -> Detector {
        let mut hb = HappensBefore::new(Keep::Both);
        if follows_reads {
            hb.follow_reads();
        }
        let statements = Statements::everything();
        Detector { hb, statements }
    }

    fn see(&mut self, thread: ThreadId, site: u64, step: Step) {
        let hb = &mut self.hb;
        if let Step::Lock(number) | Step::Unlock(number) = step {
            let lock = hb.lock(ObjectKind::Mutex, mutex(number));
            match step {
                Step::Lock(_) => hb.acquired(thread, lock, LockMode::Write),
                _ => hb.released(thread, lock, LockMode::Write),
            }
        } else if let Some((variable, reads, write)) = step.access() {
            let granule = 8 * variable as u64;
            if reads {
                self.statements.read(hb, thread, granule);
            }
            let flags = AccessFlags {
                write,
                ..AccessFlags::default()
            };
            let context = hb.context(thread, false);
            self.statements
                .record(hb, thread, site, granule, 1, flags, context, || ());
        }
    }

    fn pairs(&self) -> BTreeSet<(u64, u64)> {
        let sites = self
            .statements
            .pairs()
            .iter()
            .map(|pair| (pair.first.site, pair.second.site));
        sites.map(|(a, b)| (a.min(b), a.max(b))).collect()
    }
}

fn mutex(number: usize) -> ObjectId {
    ObjectId {
        address: 0x1000 + 64 * number as u64,
        generation: 0,
    }
}

fn operation(step: Step) -> Option<Operation> {
    match step {
        Step::Lock(lock) => Some(Operation::Acquire(ObjectKind::Mutex, mutex(lock))),
        Step::Unlock(lock) => Some(Operation::Release(ObjectKind::Mutex, mutex(lock))),
        _ => None,
    }
}

/// Runs the program to its end.
pub fn run(program: &Program, base: Kind, prefix: Prefix, reversals: &Reversals) -> Execution {
    let search = Search::new(ThreadId::MAIN, prefix, reversals);
    let mut policy = AnyPolicy::from_plan(base, RacingPair::default()).searching(search);
    let mut detectors = [false, true].map(Detector::new);
    let mut state = State::new(program);
    let mut next = vec![Operation::Start; program.len()];
    let mut stamps: Vec<u64> = (0..program.len() as u64).collect();
    let mut waits = vec![false; program.len()];
    let mut running = 0;
    for step in program.len() as u64.. {
        let search = policy.search().unwrap();
        let mut reached = next[running] != Operation::Start;
        waits[running] = reached && !state.can_run(program, running);
        // The thread executes the operation that it had reached, and goes on to the next one.
        while let Some(now) = state.next(program, running).filter(|_| !waits[running]) {
            if !std::mem::take(&mut reached) && operation(now).is_some() {
                break;
            }
            let site = site(running, state.lines[running]);
            for detector in &mut detectors {
                detector.see(ThreadId(running as u32), site, now);
            }
            state.execute(now, running);
        }
        let location = Some(site(running, state.lines[running]));
        let cause = match state.next(program, running).and_then(operation) {
            None => Cause::Ended,
            Some(operation) if waits[running] => {
                search.blocks(&operation, || location);
                Cause::Blocked
            }
            Some(operation) => {
                next[running] = operation;
                search.arrives(&operation, || location);
                Cause::Point
            }
        };
        let entry = |thread: usize| Enabled {
            thread: ThreadId(thread as u32),
            next: next[thread],
            stamp: stamps[thread],
            place: 0,
            timeout: false,
        };
        let can_run = |t: &usize| match waits[*t] {
            true => state.can_run(program, *t),
            false => state.next(program, *t).is_some(),
        };
        let enabled: Vec<Enabled> = (0..program.len()).filter(can_run).map(entry).collect();
        if enabled.is_empty() {
            break;
        }
        let question = Question {
            step,
            running: ThreadId(running as u32),
            cause,
            enabled: &enabled,
        };
        let chosen = policy.choose(&question).run;
        assert!(
            question.entry(chosen).is_some(),
            "the policy picks a thread that can run"
        );
        policy.search().unwrap().resumes(cause, chosen);
        stamps[running] = step;
        running = chosen.index();
    }
    Execution {
        observed: policy.search().unwrap().finish_recording(),
        hybrid: detectors[0].pairs(),
        reads_from: detectors[1].pairs(),
    }
}
