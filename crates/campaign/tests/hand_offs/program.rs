//! Tiny random programs with locked flags and shared data, and all the races that their interleavings reach.

use deadheat_schedule::Rng;
use std::collections::{BTreeSet, HashSet};

/// Locks; flag `n` is only used under lock `n`.
pub const LOCKS: usize = 2;
/// The flags and the data variables after them.
const VARIABLES: usize = LOCKS + 2;

/// One step of a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    Lock(usize),
    Unlock(usize),
    /// Loads a flag into the thread's register.
    Load(usize),
    Store(usize, u8),
    Increment(usize),
    /// Reads a data variable and ignores the value.
    Read(usize),
    /// Skips this many steps unless the register has the value.
    SkipUnless(u8, usize),
}

impl Step {
    /// The variable, whether the step reads it and whether it writes it.
    pub fn access(self) -> Option<(usize, bool, bool)> {
        match self {
            Step::Load(variable) | Step::Read(variable) => Some((variable, true, false)),
            Step::Store(variable, _) => Some((variable, false, true)),
            Step::Increment(variable) => Some((variable, true, true)),
            _ => None,
        }
    }
}

pub type Program = Vec<Vec<Step>>;

/// Two or three threads that mix critical sections with data accesses, some of them conditional.
pub fn generate(seed: u64) -> Program {
    let mut rng = Rng::new(seed);
    let mut below = |n: usize| rng.below(n as u64) as usize;
    let mut threads = vec![Vec::new(); 2 + below(2)];
    let sizes = 5 - threads.len();
    for steps in &mut threads {
        for _ in 0..2 + below(sizes) {
            let data = LOCKS + below(VARIABLES - LOCKS);
            let access = [Step::Read(data), Step::Store(data, 1)][below(2)];
            let (lock, value) = (below(LOCKS), below(3) as u8);
            let section = |inside: &[Step]| [&[Step::Lock(lock)], inside, &[Step::Unlock(lock)]].concat();
            steps.extend(match below(7) {
                0 | 1 => vec![access],
                2 => section(&[Step::Store(lock, value)]),
                3 => section(&[Step::Increment(lock)]),
                4 => section(&[Step::Increment(lock), access]),
                _ => [section(&[Step::Load(lock)]), vec![Step::SkipUnless(value, 1), access]].concat(),
            });
        }
    }
    threads
}

/// The number of a step.
pub fn site(thread: usize, line: usize) -> u64 {
    (100 * (thread + 1) + line) as u64
}

/// The state of an execution.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct State {
    pub lines: Vec<usize>,
    registers: Vec<u8>,
    memory: [u8; VARIABLES],
    locked: [bool; LOCKS],
}

impl State {
    pub fn new(program: &Program) -> State {
        State {
            lines: vec![0; program.len()],
            registers: vec![0; program.len()],
            memory: [0; VARIABLES],
            locked: [false; LOCKS],
        }
    }

    pub fn next(&self, program: &Program, thread: usize) -> Option<Step> {
        program[thread].get(self.lines[thread]).copied()
    }

    pub fn can_run(&self, program: &Program, thread: usize) -> bool {
        let step = self.next(program, thread);
        step.is_some_and(|step| !matches!(step, Step::Lock(lock) if self.locked[lock]))
    }

    pub fn execute(&mut self, step: Step, thread: usize) {
        self.lines[thread] += 1;
        match step {
            Step::Lock(lock) => self.locked[lock] = true,
            Step::Unlock(lock) => self.locked[lock] = false,
            Step::Load(flag) => self.registers[thread] = self.memory[flag],
            Step::Store(variable, value) => self.memory[variable] = value,
            Step::Increment(variable) => self.memory[variable] += 1,
            Step::SkipUnless(value, steps) if self.registers[thread] != value => self.lines[thread] += steps,
            Step::Read(_) | Step::SkipUnless(..) => {}
        }
    }
}

/// The pairs of conflicting accesses that two threads can be at together, in any interleaving.
pub fn reachable_races(program: &Program) -> BTreeSet<(u64, u64)> {
    let (mut races, mut seen, mut open) = (BTreeSet::new(), HashSet::new(), vec![State::new(program)]);
    while let Some(state) = open.pop() {
        let access = |thread| state.next(program, thread).and_then(Step::access);
        for a in 0..program.len() {
            for b in a + 1..program.len() {
                if access(a)
                    .zip(access(b))
                    .is_some_and(|(x, y)| x.0 == y.0 && (x.2 || y.2))
                {
                    races.insert((site(a, state.lines[a]), site(b, state.lines[b])));
                }
            }
            if let Some(step) = state.next(program, a).filter(|_| state.can_run(program, a)) {
                let mut next = state.clone();
                next.execute(step, a);
                if seen.insert(next.clone()) {
                    open.push(next);
                }
            }
        }
    }
    races
}
