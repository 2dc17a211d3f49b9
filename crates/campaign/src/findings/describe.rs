//! Findings in the words of the report: records and site tables in, names and places out.

use crate::findings::python;
use crate::program::context::Context;
use crate::program::site_index::SiteIndex;
use crate::program::statement::Statement;
use deadheat_confirm::outcome::Outcome;
use deadheat_confirm::{Case, Records, Run};
use deadheat_model::{LockMode, ObjectId, ObjectKind, ThreadId, Verdict, WaitReason};
use deadheat_report::finding::{Access, Frame, FreedBlock, Lock, Object, Place, SourceName, Thread, Waiting, own};
use deadheat_report::notice::Limit;
use deadheat_report::object_name::{Block, Name, Wanted};
use deadheat_report::symbol::{Registers, Variable};
use deadheat_report::{Symboliser, words};
use deadheat_wire::object::{DESCRIPTOR_SIZE, DESCRIPTORS_NAME};
use deadheat_wire::python::Label;
use deadheat_wire::record::{self, FreedUse, FreedUseKind, Held, Memory, Notice, StackFrame, Witness};
use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

/// The frames of a stack whose variables may tell the type of a heap block.
const FIELD_FRAMES: usize = 6;

/// Names for addresses and sites; modules are read once.
pub struct Names<'a> {
    sites: &'a SiteIndex,
    symbolisers: HashMap<Vec<(String, u64)>, Symboliser>,
}

/// Names for the addresses of one run.
pub struct Described<'n> {
    pub(crate) sites: &'n SiteIndex,
    symbols: &'n mut Symboliser,
    context: &'n Context,
    /// Heap blocks whose origin was told: once is enough.
    told: HashSet<u64>,
}

/// What the tries of a candidate have shown.
pub fn verdict(case: &Case) -> Verdict {
    match (&case.shown, &case.harm) {
        (Some(_), Some(_)) => Verdict::Harmful,
        (Some(_), None) => Verdict::Real,
        _ => Verdict::Suspected,
    }
}

impl Drop for Names<'_> {
    fn drop(&mut self) {
        self.sites.symbolisers.put_back(std::mem::take(&mut self.symbolisers));
    }
}

impl<'a> Names<'a> {
    /// For sites of these tables.
    pub fn new(sites: &'a SiteIndex) -> Names<'a> {
        Names {
            sites,
            symbolisers: sites.symbolisers.take(),
        }
    }

    /// Names for the addresses of a run.
    pub fn of<'n>(&'n mut self, context: &'n Context) -> Described<'n> {
        // Modules come first: thread-local variables are looked for in the executable.
        let mut key: Vec<(String, u64)> = context.loaded().map(|(_, path, bias)| (path.into(), bias)).collect();
        let libraries = context.libraries.iter().filter(|l| !key.contains(l)).cloned();
        let libraries: Vec<(String, u64)> = libraries.collect();
        key.extend(libraries);
        let modules = key
            .iter()
            .map(|(path, bias)| (PathBuf::from(path), *bias))
            .collect::<Vec<_>>();
        let symbols = self.symbolisers.entry(key).or_insert_with(|| Symboliser::new(modules));
        Described {
            sites: self.sites,
            symbols,
            context,
            told: HashSet::new(),
        }
    }

    /// Where a bad run's process ended.
    pub fn end(&mut self, run: &Run) -> Option<Place> {
        let ended = run.records.worst_end()?;
        let (thread, stack) = ended.at.as_ref()?;
        let context = Context::of(&run.records, ended.process);
        let mut described = self.of(&context);
        let stack = described.stack(stack, true);
        let thread = described.standing(*thread, &stack);
        Some(Place { thread, stack })
    }

    /// The stack at which a run fails: that of its use of a freed block, of its end, or of a thread that is stuck.
    pub fn failure_stack(&mut self, run: &Run) -> Vec<Frame> {
        let records = &run.records;
        let place = self.freed(records).map(|block| block.used).or_else(|| self.end(run));
        let deadlock = records.deadlock.as_ref().map(|stuck| (stuck.process, &stuck.threads));
        let stuck = deadlock.or(records.hang.as_ref().map(|stuck| (stuck.process, &stuck.threads)));
        let stack = place.map(|place| place.stack).or_else(|| {
            let (process, threads) = stuck?;
            Some(
                self.of(&Context::of(records, process))
                    .stack(&threads.last()?.stack, false),
            )
        });
        stack.unwrap_or_default()
    }

    /// The freed block that a run uses, if it does.
    pub fn freed(&mut self, records: &Records) -> Option<FreedBlock> {
        let freed_use = records.freed_uses.first()?;
        let context = Context::of(records, freed_use.process);
        Some(self.of(&context).freed_use(freed_use))
    }
}

/// Describes the long timeout at which a run was ended. Such a run counts as a deadlock, although it would go on.
pub fn missed_signal(run: &Run) -> Option<String> {
    let seconds = deadheat_confirm::long_timeout::at_end(run)?.idle_ns as f64 / 1e9;
    Some(format!(
        "a wait misses its signal, and every thread then waits {seconds:.0} s until it times out"
    ))
}

/// Describes how a replayed run has ended.
pub fn end_of_run(run: &Run) -> String {
    missed_signal(run).unwrap_or_else(|| ending(&Outcome::of(run)))
}

/// How a run ended, for people.
pub fn ending(outcome: &Outcome) -> String {
    match (outcome, outcome.as_harm()) {
        (Outcome::Exit(status), _) => format!("the program exits with status {status}"),
        (_, Some(harm)) if outcome.was_asked_for() => format!("the program is ended by {}", harm.detail),
        (_, Some(harm)) => format!("{}: {}", words::harm(harm.kind), harm.detail),
        _ => "the run was stopped".into(),
    }
}

impl<'n> Described<'n> {
    /// The name and size of a Python object's type, from the stack of its allocation.
    fn python_type(&self, allocation: &[u64]) -> Option<(&'n str, u64)> {
        match self.context.labels.get(allocation.first()?)? {
            Label::Type { name, size } => Some((name, *size)),
            _ => None,
        }
    }

    pub(crate) fn access(&mut self, w: &Witness, role: &str, statement: &Statement) -> Access {
        let stack = self.stack(&w.stack, true);
        let own = stack.iter().find(|f| f.line > 0 && !f.of_system());
        let foreign =
            statement.line == 0 || statement.file.starts_with("/usr/") || statement.file.contains("/include/python3");
        // A place in a library's header, or none at all, says less than the caller's.
        let (file, line, column, function) = match own.filter(|_| foreign) {
            Some(f) => (&f.file, f.line, f.column, &f.function),
            None => (&statement.file, statement.line, statement.column, &statement.function),
        };
        let site = self.sites.site(w.access.site);
        Access {
            role: role.into(),
            file: self.sites.within(file).into(),
            directory: statement.directory.clone(),
            line,
            column,
            function: function.clone(),
            kind: w.access.access_kind(),
            atomic: w.access.kind.is_atomic(),
            sync_object: self.sites.is_on_sync_object(w.access.site),
            call: site
                .and_then(|site| site.call)
                .map(|name| deadheat_report::symbol::demangle(&name)),
            size: w.access.bytes.len,
            thread: self.standing(w.access.thread, &stack),
            stack,
            locks: w.held.iter().map(|h| self.lock(h)).collect(),
        }
    }

    /// A thread by how it was created.
    pub fn thread(&mut self, id: ThreadId) -> Thread {
        let context = self.context;
        let created = context.threads.iter().find(|t| t.thread == id);
        let start = created
            .and_then(|t| self.symbols.frames(t.start, false).pop())
            .filter(|f| !python::is_interpreter(f))
            .filter(|f| !deadheat_report::symbol::unnamed(f) && (f.of_user() || !f.of_system()))
            .map(|f| f.function);
        Thread {
            number: id.0,
            name: context.thread_names.get(&id).cloned(),
            start,
            parent: created.map(|t| t.parent.0),
            created: created.map(|t| self.stack(&t.stack, false)).unwrap_or_default(),
        }
    }

    /// A thread that stands here. One that a library's nameless function starts (`std::thread`'s) runs the outermost
    /// function of the user's.
    pub(crate) fn standing(&mut self, id: ThreadId, stack: &[Frame]) -> Thread {
        let mut thread = self.thread(id);
        if thread.parent.is_some() && thread.start.is_none() {
            let own = stack.iter().rfind(|f| deadheat_report::call::is_statement(f));
            // The destructor of a thread-local variable runs after that function has returned.
            thread.start = own
                .map(|f| f.function.clone())
                .filter(|function| !function.contains("::~"));
        }
        thread
    }

    /// A stack in names. The first address is a site's own or a return address like the others.
    pub fn stack(&mut self, stack: &[u64], of_site: bool) -> Vec<Frame> {
        let mut frames: Vec<Frame> = Vec::new();
        for (n, address) in stack.iter().enumerate() {
            if let Some(callee) = frames
                .last_mut()
                .filter(|frame| deadheat_report::symbol::unnamed(frame))
                && let Some(name) = self.symbols.imported_callee(*address)
            {
                callee.function = name;
            }
            match self.context.labels.get(address) {
                Some(label) => frames.extend(python::frame(label)),
                None => frames.extend(self.symbols.frames(*address, n > 0 || !of_site)),
            }
        }
        python::fold_interpreter(&mut frames);
        let unknown = |f: &Frame| {
            deadheat_report::symbol::unnamed(f)
                || f.function.starts_with("deadheat_rt::")
                || deadheat_model::Known::StartUp.is(&f.function)
        };
        while frames.last().is_some_and(unknown) {
            frames.pop();
        }
        // Libraries without sites have no names here; between a call and a handler that it ran stands the runtime.
        let named = |f: &Frame| !f.file.is_empty() || !f.function.starts_with("0x");
        frames.retain(|f| named(f) && !f.function.starts_with("deadheat_rt::"));
        for frame in &mut frames {
            let relative = self.sites.within(&frame.file).to_string();
            let directory = &frame.file[..frame.file.len() - relative.len()];
            frame.directory = directory.trim_end_matches('/').into();
            frame.file = relative;
        }
        deadheat_report::scenario::mark_library(&mut frames);
        frames
    }

    pub(crate) fn lock(&mut self, held: &Held) -> Lock {
        Lock {
            kind: kind_of_object(held.kind).into(),
            name: self.named(held.object),
            shared: held.mode == LockMode::Read,
        }
    }

    /// The name of an object that threads take, wait for or signal.
    pub(crate) fn named(&mut self, object: ObjectId) -> Name {
        let memory = self.context.objects.get(&object).unwrap_or(&Memory::Static);
        self.name(object.address, memory)
    }

    /// The descriptor for which the word at this address stands.
    pub(crate) fn descriptor(&mut self, address: u64) -> Option<u64> {
        let table = self.symbols.static_variable(address)?;
        table
            .name
            .starts_with(DESCRIPTORS_NAME)
            .then_some(table.offset / DESCRIPTOR_SIZE)
    }

    /// The name of what is at an address in this memory: the variable's, else the address and what it is in.
    pub(crate) fn name(&mut self, address: u64, memory: &Memory) -> Name {
        let variable = match memory {
            Memory::Static if self.context.labels.get(&address) == Some(&Label::Gil) => {
                return Name::Variable("GIL".into());
            }
            Memory::Static if let Some(number) = self.descriptor(address) => {
                return Name::Text(format!("descriptor {number}"));
            }
            Memory::Heap { start, stack, .. } if let Some((name, _)) = self.python_type(stack) => {
                return Name::Text(python::object_name(name, *start, address));
            }
            Memory::Stack { frames, .. } => self.local(address, frames),
            Memory::ThreadLocal { offset, .. } => self.symbols.thread_local(*offset),
            Memory::Static => self.symbols.static_variable(address),
            Memory::Heap { start, len, stack, .. } => {
                let frames = self.told.insert(*start).then(|| self.stack(stack, false));
                let block = Block {
                    offset: address.wrapping_sub(*start),
                    size: *len,
                    allocated_at: frames.as_deref().and_then(own).map(Frame::place),
                };
                return Name::Address(address, Some(block));
            }
            Memory::Mapping { .. } => None,
        };
        match variable {
            Some(variable) => Name::Variable(variable.source.map_or(variable.name, |source| source.name)),
            None => Name::Address(address, None),
        }
    }

    pub(crate) fn object(&mut self, memory: &Memory, a: &Witness, b: &Witness) -> Object {
        let address = a.access.bytes.start.max(b.access.bytes.start);
        let mut object = Object {
            kind: "unknown".into(),
            name: None,
            source: None,
            field: None,
            python_type: None,
            size: 0,
            offset: 0,
            thread: None,
            allocated: Vec::new(),
            freed: false,
        };
        let variable = match memory {
            Memory::Heap {
                start,
                len,
                thread,
                stack,
                freed,
            } => {
                object.kind = "heap".into();
                (object.size, object.offset) = (*len, address.wrapping_sub(*start));
                (object.thread, object.freed) = (Some(thread.0), *freed);
                object.allocated = self.stack(stack, false);
                if let Some((name, size)) = self.python_type(stack) {
                    let mut code = [a, b].into_iter().filter_map(|witness| witness.stack.first());
                    object.name = code.find_map(|code| self.symbols.python_field(*code, name, size, object.offset));
                    object.python_type = Some(name.into());
                } else {
                    object.field = self.field(
                        (object.size, object.offset),
                        &[(&a.stack, true), (&b.stack, true)],
                        stack,
                        false,
                    );
                }
                None
            }
            Memory::Stack { thread, frames } => {
                object.kind = "stack".into();
                object.thread = Some(thread.0);
                self.local(address, frames)
            }
            Memory::ThreadLocal { thread, offset } => {
                object.kind = "thread-local".into();
                object.thread = Some(thread.0);
                self.symbols.thread_local(*offset)
            }
            Memory::Mapping {
                start,
                len,
                path,
                offset,
            } => {
                object.kind = "mapping".into();
                object.name = Some(path.clone()).filter(|path| !path.is_empty());
                (object.size, object.offset) = (*len, address.wrapping_sub(*start));
                if object.name.is_some() {
                    object.offset += offset;
                }
                None
            }
            Memory::Static if let Some(number) = self.descriptor(address) => {
                (object.kind, object.name) = ("descriptor".into(), Some(number.to_string()));
                return object;
            }
            Memory::Static => self
                .symbols
                .static_variable(address)
                .inspect(|_| object.kind = "global".into()),
        };
        if let Some(variable) = variable {
            object.name = Some(variable.name);
            object.source = variable.source;
            (object.size, object.offset) = (variable.size, variable.offset);
        }
        object
    }

    /// The field at an offset in a heap block of a size. Each of its `uses` is a stack, with whether that begins at a site.
    pub(crate) fn field(
        &mut self,
        (size, offset): (u64, u64),
        uses: &[(&[u64], bool)],
        allocation: &[u64],
        is_lock: bool,
    ) -> Option<SourceName> {
        let stacks = Vec::from_iter(uses.iter().map(|(stack, of_site)| self.stack(stack, *of_site)));
        let all = uses.iter().map(|(stack, _)| *stack).chain([allocation]);
        let code = Vec::from_iter(all.flat_map(|stack| stack.iter().take(FIELD_FRAMES)).copied());
        self.symbols.heap_field(&code, &stacks, (size, offset), is_lock)
    }

    /// The memory that a lock or a similar object is in.
    pub(crate) fn memory_of(&self, object: ObjectId) -> Option<&'n Memory> {
        self.context.objects.get(&object)
    }

    /// The local variable at an address, in one of these frames.
    fn local(&mut self, address: u64, frames: &[StackFrame]) -> Option<Variable> {
        frames.iter().find_map(|f| {
            let registers = Registers {
                // Return addresses name the call before them.
                pc: f.pc.wrapping_sub(1),
                frame: f.frame,
                stack: f.stack,
            };
            self.symbols.local(address, registers)
        })
    }

    /// Where a run's end came from, if it was seen.
    /// A freed block and what is done with it.
    pub fn freed_use(&mut self, freed_use: &FreedUse) -> FreedBlock {
        let exact = matches!(freed_use.kind, FreedUseKind::Use | FreedUseKind::Fault);
        let does = match freed_use.kind {
            FreedUseKind::Use => "uses the freed block",
            FreedUseKind::Synchronisation => "uses a synchronisation object in the freed block",
            FreedUseKind::Fault => "faults at an address in or from the freed block",
            FreedUseKind::Free => "frees the block again",
            FreedUseKind::Resize => "changes the freed block's size",
        };
        let python_type = freed_use
            .allocated
            .as_ref()
            .and_then(|(_, stack)| self.python_type(stack));
        let does = python_type.map_or(does.into(), |(name, _)| format!("uses the dead `{name}` object"));
        let mut place = |(thread, stack): &(ThreadId, Vec<u64>), exact| {
            let stack = self.stack(stack, exact);
            let thread = self.standing(*thread, &stack);
            Place { thread, stack }
        };
        FreedBlock {
            size: freed_use.len,
            does,
            used: place(&(freed_use.thread, freed_use.stack.clone()), exact),
            freed: freed_use.freed.as_ref().map(|at| place(at, false)),
            allocated: freed_use
                .allocated
                .as_ref()
                .filter(|_| python_type.is_none())
                .map(|at| place(at, false)),
        }
    }

    /// The threads of a deadlock or hang.
    pub fn waiting(&mut self, threads: &[record::Waiting]) -> Vec<Waiting> {
        let one = |w: &record::Waiting| {
            let stack = self.stack(&w.stack, false);
            let is_before = |other: &&record::Waiting| match w.reason {
                WaitReason::Object(ObjectKind::RwLock, lock) => {
                    Some(other.thread) == w.holder && other.held.iter().all(|held| held.object != lock)
                }
                _ => false,
            };
            let writer = threads.iter().find(is_before);
            let behind = writer.map(|w| self.thread(w.thread).label());
            Waiting {
                thread: self.standing(w.thread, &stack),
                wants: self.wants(&w.reason, behind),
                holder: w.holder.filter(|_| writer.is_none()).map(|h| h.0),
                locks: w.held.iter().map(|h| self.lock(h)).collect(),
                stack,
            }
        };
        threads.iter().map(one).collect()
    }

    fn wants(&mut self, reason: &WaitReason, behind: Option<String>) -> Wanted {
        match reason {
            WaitReason::Object(kind, object) => Wanted::Object {
                kind: kind_of_object(*kind).into(),
                name: self.named(*object),
                behind,
            },
            WaitReason::Join(thread) => Wanted::Join(thread.0),
            WaitReason::Sleep => Wanted::Text("time to pass".into()),
            WaitReason::External => Wanted::Text("a file descriptor or a signal".into()),
            WaitReason::Spin(0) => Wanted::Text("the end of its loop".into()),
            WaitReason::Spin(address) => Wanted::Change(self.name(*address, &Memory::Static)),
        }
    }
}

pub(crate) fn kind_of_object(kind: ObjectKind) -> &'static str {
    match kind {
        ObjectKind::Mutex => "mutex",
        ObjectKind::RwLock => "read-write lock",
        ObjectKind::SpinLock => "spin lock",
        ObjectKind::PythonLock => "Python lock",
        ObjectKind::PythonObject => "Python object",
        ObjectKind::Stream => "stream",
        ObjectKind::Condition => "condition variable",
        ObjectKind::Barrier => "barrier",
        ObjectKind::Semaphore => "semaphore",
        ObjectKind::Once => "once flag",
        ObjectKind::Futex => "futex",
        ObjectKind::Thread => "thread",
        ObjectKind::Atomic => "atomic variable",
        ObjectKind::LockWord => "hand-made lock",
        ObjectKind::Descriptor => "file descriptor",
    }
}

/// A notice of the runtime as a notice of the report.
pub fn notice(notice: &Notice) -> Option<deadheat_report::Notice> {
    let limit = match notice.clone() {
        Notice::NotModelled { call, count } => Limit::NotModelled { call, count },
        Notice::NotReplayable { reason } => Limit::NotReplayable(reason),
        Notice::NotInterposed { call } => Limit::NotIntercepted(call),
        Notice::Cut { what, count } => Limit::Capacity { what, dropped: count },
        Notice::NotPatched { site } => Limit::SiteNotPatched {
            module: site.module,
            site: site.index,
        },
        Notice::Excused { count } => Limit::Exempted(count),
        Notice::Unwatched { library, why } => Limit::UnusableLibrary { library, why },
        Notice::Text(text) => return Some(deadheat_report::Notice::Text(text)),
        Notice::ReadsRandomness => return Some(deadheat_report::Notice::FixedRandomness),
        // A finding or the last line names these.
        Notice::EnteredUnseen(_)
        | Notice::OrderUnknown { .. }
        | Notice::MayLackKernelOrder
        | Notice::ReadsOwnIds
        | Notice::NeedsRealIds => {
            return None;
        }
    };
    Some(limit.into())
}
