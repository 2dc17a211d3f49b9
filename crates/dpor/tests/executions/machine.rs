//! A small machine that follows scripts and writes logs, as the runtime does.

use deadheat_model::execution::*;
use deadheat_model::{MemoryOrder, ThreadId};

/// Each thread has one register, which every read sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Instruction {
    Load(u32, MemoryOrder),
    Store(u32, u64, MemoryOrder),
    /// Stores the register plus one.
    StoreNext(u32),
    Add(u32, MemoryOrder),
    Exchange(u32, u64, u64),
    Fence(MemoryOrder),
    Sync(u32, Primitive),
    /// Loads until it finds this value.
    Await(u32, u64),
    /// Drops a reference; the register says whether it was the last.
    Drop(u32),
    /// Skips this many instructions if the register has this value.
    SkipIf(u64, usize),
    Create(u32),
    Join(u32),
    Exit,
}
use Instruction::*;

#[derive(Clone, Debug)]
pub struct Program {
    pub threads: Vec<Vec<Instruction>>,
    pub initial: Vec<u64>,
}

impl Program {
    /// A main thread starts these threads and joins them.
    pub fn new(mut threads: Vec<Vec<Instruction>>, initial: Vec<u64>) -> Program {
        let all = 1..=threads.len() as u32;
        threads.iter_mut().for_each(|thread| thread.push(Exit));
        threads.insert(0, all.clone().map(Create).chain(all.map(Join)).collect());
        Program { threads, initial }
    }
}

#[derive(Clone, Default)]
struct Thread {
    is_created: bool,
    at: usize,
    register: u64,
    /// Its last event.
    last: u32,
    /// The value that the last round of its loop found.
    awaited: Option<u64>,
}

#[derive(Clone)]
pub struct Machine<'a> {
    program: &'a Program,
    threads: Vec<Thread>,
    /// The rank, event and value of each write, in modification order.
    pub writes: Vec<Vec<(u32, u32, u64)>>,
    references: Vec<u64>,
    /// The log's number of each location.
    numbers: Vec<u32>,
    pub log: Log,
    /// The instruction of each event.
    pub executed: Vec<(usize, usize)>,
}

const SC: MemoryOrder = MemoryOrder::SequentiallyConsistent;

impl<'a> Machine<'a> {
    pub fn new(program: &'a Program) -> Machine<'a> {
        let mut threads = vec![Thread::default(); program.threads.len()];
        threads[0].is_created = true;
        Machine {
            program,
            threads,
            writes: vec![Vec::new(); program.initial.len()],
            references: program.initial.clone(),
            numbers: Vec::new(),
            log: Log::default(),
            executed: Vec::new(),
        }
    }

    pub fn run(program: &'a Program, script: &DporRunScript) -> Machine<'a> {
        let (mut machine, mut running) = (Machine::new(program), 0);
        for step in &script.steps {
            running = step.thread.index();
            if machine.next(running).is_none() || machine.is_blocked(running) {
                machine.log.cut = Some(LogTruncationReason::Diverged);
                return machine;
            }
            machine.step(running, step.choice);
        }
        while let Some(next) = [running]
            .into_iter()
            .chain(machine.enabled())
            .find(|t| machine.is_enabled(*t))
        {
            running = next;
            machine.step(running, u32::MAX);
        }
        for thread in 0..machine.threads.len() {
            if let Some(Sync(location, primitive)) = machine.next(thread) {
                let access = machine.access(location, SyncAccessKind::Primitive(primitive), SC, u32::MAX, |_| None);
                machine
                    .log
                    .blocked
                    .push(machine.event(thread, LoggedEventAction::Access(access)));
            }
        }
        machine
    }

    pub fn next(&self, thread: usize) -> Option<Instruction> {
        let own = &self.threads[thread];
        self.program.threads[thread]
            .get(own.at)
            .copied()
            .filter(|_| own.is_created)
    }

    fn newest(&self, location: u32) -> u64 {
        self.writes[location as usize]
            .last()
            .map_or(self.program.initial[location as usize], |write| write.2)
    }

    pub fn is_blocked(&self, thread: usize) -> bool {
        match self.next(thread) {
            Some(Sync(location, primitive)) => {
                primitive.effect_in_state(self.newest(location)) == SyncPrimitiveEffect::Blocks
            }
            Some(Join(other)) => self.next(other as usize).is_some(),
            _ => false,
        }
    }

    pub fn is_enabled(&self, thread: usize) -> bool {
        match self.next(thread) {
            Some(Await(location, _)) => self.threads[thread].awaited != Some(self.newest(location)),
            next => next.is_some() && !self.is_blocked(thread),
        }
    }

    pub fn enabled(&self) -> Vec<usize> {
        (0..self.threads.len())
            .filter(|thread| self.is_enabled(*thread))
            .collect()
    }

    fn event(&self, thread: usize, action: LoggedEventAction) -> DporLogEvent {
        DporLogEvent {
            thread: ThreadId(thread as u32),
            // A fence with a key is one that an update implies.
            key: if matches!(action, LoggedEventAction::Fence(_)) {
                0
            } else {
                self.threads[thread].at as u32
            },
            timing: EventExecutionTiming::Scheduled,
            action,
        }
    }

    fn number(&mut self, location: u32) -> u32 {
        if !self.numbers.contains(&location) {
            self.numbers.push(location);
        }
        self.numbers.iter().position(|known| *known == location).unwrap() as u32
    }

    fn access(
        &mut self,
        location: u32,
        operation: SyncAccessKind,
        order: MemoryOrder,
        rank: u32,
        write: impl FnOnce(u64) -> Option<u64>,
    ) -> LoggedSyncAccess {
        let writes = &mut self.writes[location as usize];
        let at = writes.partition_point(|write| write.0 < rank || rank == u32::MAX);
        let source = at.checked_sub(1).map(|at| writes[at]);
        let found = source.map_or(self.program.initial[location as usize], |write| write.2);
        let written = write(found);
        if let Some(value) = written {
            writes.insert(at, (rank, self.log.events.len() as u32, value));
        }
        LoggedSyncAccess {
            location: self.number(location),
            operation,
            orders: [order; 2],
            is_strict: matches!(operation, SyncAccessKind::Primitive(_)),
            source: source.map(|write| write.1),
            found,
            written,
            repeat: None,
        }
    }

    pub fn step(&mut self, thread: usize, rank: u32) {
        let (instruction, own) = (self.next(thread).unwrap(), self.threads[thread].clone());
        let mut access = |location, operation, order, write: &dyn Fn(u64) -> Option<u64>| {
            LoggedEventAction::Access(self.access(location, operation, order, rank, write))
        };
        let mut action = match instruction {
            Load(location, order) => access(location, SyncAccessKind::Load, order, &|_| None),
            Await(location, _) => access(location, SyncAccessKind::Load, SC, &|_| None),
            Store(location, value, order) => access(location, SyncAccessKind::Store, order, &|_| Some(value)),
            StoreNext(location) => access(location, SyncAccessKind::Store, SC, &|_| Some(own.register + 1)),
            Add(location, order) => access(location, SyncAccessKind::Update, order, &|found| Some(found + 1)),
            Exchange(location, old, new) => access(location, SyncAccessKind::Exchange, SC, &|found| {
                (found == old).then_some(new)
            }),
            Sync(location, primitive) => {
                access(
                    location,
                    SyncAccessKind::Primitive(primitive),
                    SC,
                    &|state| match primitive.effect_in_state(state) {
                        SyncPrimitiveEffect::Writes(value) => Some(value),
                        _ => None,
                    },
                )
            }
            Fence(order) => LoggedEventAction::Fence(order),
            Drop(location) => {
                self.references[location as usize] -= 1;
                let is_last = self.references[location as usize] == 0;
                self.threads[thread].register = is_last.into();
                LoggedEventAction::Count(
                    self.number(location),
                    if is_last {
                        RefCountChange::Last
                    } else {
                        RefCountChange::Down
                    },
                )
            }
            Create(child) => {
                self.threads[child as usize].is_created = true;
                LoggedEventAction::Create(ThreadId(child))
            }
            Join(other) => LoggedEventAction::After(vec![self.threads[other as usize].last]),
            Exit | SkipIf(..) => LoggedEventAction::Local,
        };
        if let LoggedEventAction::Access(access) = &mut action
            && access.operation != SyncAccessKind::Store
        {
            self.threads[thread].register = access.found;
            access.repeat = own.awaited.map(|_| RepeatedLoopRead {
                previous: own.last,
                remaining: 0,
                is_wait: true,
            });
        }
        self.log.events.push(self.event(thread, action));
        self.executed.push((thread, own.at));
        let (own, instructions) = (&mut self.threads[thread], &self.program.threads[thread]);
        own.last = self.log.events.len() as u32 - 1;
        own.awaited = Some(own.register).filter(|found| matches!(instruction, Await(_, value) if value != *found));
        own.at += usize::from(own.awaited.is_none());
        while let Some(SkipIf(value, count)) = instructions.get(own.at) {
            own.at += 1 + if own.register == *value { *count } else { 0 };
        }
    }

    /// What tells this execution from others: each event with its source, and the modification orders. Failed rounds of loops are left out.
    pub fn signature(&self) -> Vec<Vec<(usize, usize)>> {
        let name = |event: u32| self.executed[event as usize];
        let is_failed_round = |at: u32, access: &LoggedSyncAccess| matches!(self.program.threads[name(at).0][name(at).1], Await(_, value) if value != access.found);
        let events = (0..)
            .zip(&self.log.events)
            .filter_map(|(at, event)| match &event.action {
                LoggedEventAction::Access(access) if is_failed_round(at, access) => None,
                LoggedEventAction::Access(access) if access.operation != SyncAccessKind::Store => {
                    Some([at].into_iter().chain(access.source).map(name).collect())
                }
                LoggedEventAction::Count(_, RefCountChange::Last) => Some(vec![name(at); 2]),
                _ => Some(vec![name(at)]),
            });
        let mut signature: Vec<Vec<_>> = events.collect();
        signature.sort();
        signature.extend(
            self.writes
                .iter()
                .map(|writes| writes.iter().map(|write| name(write.1)).collect()),
        );
        signature
    }
}
