//! Inputs made by systematic edits ([`edits`]), and by giving a number another digit.
//!
//! Each input that showed something new gets a sequence of edits. The next edit comes from the sequence that has given the
//! fewest, weighted by what its input promises. An edited input is traced, and taken into the search only if it covers a new
//! branch edge, or input decides an edge for the first time. Edits alternate with the solver by counted work, not by time.
//!
//! Every sequence starts at the first word, and a program with many options keeps starting new ones, so none may get far. Every
//! second edit therefore comes from one *sweep*, which adds each word to the given command line, as an option and as a value.

use super::Explorer;
use super::combinations::Combinations;
use super::running::{TracedRun, side_by_side};
use super::texts::Text;
use crate::concolic::coverage::Coverage;
use deadheat_confirm::Program;
use deadheat_explore::Path;
use deadheat_explore::edits::{self, Bytes, Dictionary};
use deadheat_explore::path::Kind;
use deadheat_wire::flow::is_dependency;
use deadheat_wire::trace::{NODE_COUNT_AT, Trace, constraint, source};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashSet};
use std::ffi::OsString;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::os::unix::ffi::{OsStrExt, OsStringExt};

/// Inputs of the solver before the first edit.
const FIRST: u64 = 8;
/// Edits that are made before the first of them runs.
const ROUND: usize = 8;
/// The work of an edit's run, in the search's unit, and the expressions that count as one more.
const RUN_WORK: u64 = 500;
const NODES_PER_WORK: u64 = 32;
/// Edits in a row that may show nothing once the solver is done.
const MAX_FRUITLESS: u64 = 1_000;
/// Edits of standard input and files count once more after each so many fruitless ones, since mutation covers those too.
const STREAM_PATIENCE: u64 = 64;
/// Longer texts are left to mutation.
const MAX_TEXT: usize = 256;
/// Arguments that edits may add.
const MAX_ADDED: usize = 8;
/// Earlier command lines that a new one is combined with.
const MAX_COMBINED: usize = 24;

/// The edits of one input that are left.
struct Sequence {
    edits: Box<dyn Iterator<Item = Program>>,
    /// What each edit adds to the sequence's place in the queue.
    weight: u64,
    is_stream: bool,
}

/// The state of editing.
pub(super) struct Editing {
    dictionary: Dictionary,
    /// Sites of the branches outside dependencies.
    own_sites: HashSet<u64>,
    /// Branch edges that input has decided in some run.
    edges: HashSet<(u64, u8)>,
    sequences: Vec<Sequence>,
    queue: BinaryHeap<Reverse<(u64, usize)>>,
    /// The sweep with the input that it adds to, and whether the last edit was its turn.
    sweep: Option<(edits::Sweep, Program)>,
    has_swept: bool,
    pub(super) combinations: Combinations,
    /// Hashes of the inputs that were made or traced.
    known: HashSet<u64>,
    /// Hashes of those that were made by lengthening a number, which are taken in even if they show nothing new.
    lengthened: HashSet<u64>,
    work: u64,
    fruitless: u64,
}

fn identity(program: &Program) -> u64 {
    let mut hasher = DefaultHasher::new();
    let chosen = &program.chosen;
    (
        &program.args,
        &program.stdin,
        &chosen.variables,
        &chosen.files,
        &chosen.values,
    )
        .hash(&mut hasher);
    hasher.finish()
}

pub(super) fn arguments(program: &Program) -> Vec<Bytes> {
    program.args.iter().map(|own| own.as_bytes().to_vec()).collect()
}

pub(super) fn with_arguments(program: &Program, arguments: Vec<Bytes>) -> Program {
    Program {
        args: arguments.into_iter().map(OsString::from_vec).collect(),
        ..program.clone()
    }
}

fn edges<'a>(trace: &Trace<'a>) -> impl Iterator<Item = (u64, u8)> + use<'a> {
    let branches = trace.constraints().filter(|c| c.kind == constraint::BRANCH);
    branches.map(|c| (c.site, c.taken))
}

impl Editing {
    pub(super) fn new([own, dependencies]: &[Vec<Bytes>; 2], coverage: &Coverage) -> Editing {
        let branches = coverage.branches.iter().filter(|branch| !is_dependency(&branch.file));
        Editing {
            dictionary: Dictionary::new(own, dependencies),
            own_sites: branches.map(|branch| branch.site).collect(),
            edges: HashSet::new(),
            sequences: Vec::new(),
            queue: BinaryHeap::new(),
            sweep: None,
            has_swept: false,
            combinations: Combinations::default(),
            known: HashSet::new(),
            lengthened: HashSet::new(),
            work: 0,
            fruitless: 0,
        }
    }

    fn push(&mut self, edits: impl Iterator<Item = Program> + 'static, weight: u64, is_stream: bool) {
        self.queue.push(Reverse((weight, self.sequences.len())));
        self.sequences.push(Sequence {
            edits: Box::new(edits),
            weight,
            is_stream,
        });
    }

    fn edit_arguments(&mut self, given: &Program, program: &Program, weight: u64) {
        if self.sweep.is_none() {
            self.sweep = Some((edits::Sweep::new(arguments(given), &self.dictionary), given.clone()));
        }
        let others = self.combinations.latest(MAX_COMBINED);
        let edits = edits::of_arguments(arguments(program), others, &self.dictionary);
        let (base, limit) = (program.clone(), given.args.len() + MAX_ADDED);
        let edits = edits.filter(move |all| all.len() <= limit);
        self.push(edits.map(move |all| with_arguments(&base, all)), weight, false);
    }

    /// Whether another round is due, by the work of the solver, if that has flips left.
    fn is_due(&self, solver: Option<u64>) -> bool {
        !self.queue.is_empty() && solver.map_or(self.fruitless < MAX_FRUITLESS, |work| self.work <= work)
    }

    /// Tells the sweep how a run went.
    fn observe(&mut self, program: &Program, run: &TracedRun) {
        if let (Some((sweep, _)), Some(trace)) = (&mut self.sweep, Trace::new(&run.bytes)) {
            sweep.observe(&arguments(program), run.succeeded, trace.hits());
        }
    }

    /// The next edit that is a new input, and whether it is one of a stream.
    fn next(&mut self) -> Option<(Program, bool)> {
        self.has_swept = !self.has_swept;
        if self.has_swept
            && let Some((sweep, given)) = &mut self.sweep
            && let Some(program) = sweep
                .map(|all| with_arguments(given, all))
                .find(|program| self.known.insert(identity(program)))
        {
            return Some((program, false));
        }
        loop {
            let Reverse((place, number)) = self.queue.pop()?;
            let sequence = &mut self.sequences[number];
            let known = &mut self.known;
            if let Some(program) = sequence.edits.find(|program| known.insert(identity(program))) {
                self.queue.push(Reverse((place + sequence.weight, number)));
                return Some((program, sequence.is_stream));
            }
        }
    }
}

impl Explorer<'_> {
    /// Whether edits or mutations may still cover a branch edge.
    pub(super) fn may_mutate(&self) -> bool {
        let (seen, all) = self.coverage.sides();
        self.mutates() && seen < all && (!self.editing.queue.is_empty() || self.mutating.has_inputs())
    }

    /// Takes in a traced input before its coverage is counted. If it shows something new, its edits are queued.
    pub(super) fn queue_edits(&mut self, program: &Program, path: &Path, run: &TracedRun, is_solved: bool) {
        if !self.mutates() {
            return;
        }
        let (editing, Some(trace)) = (&mut self.editing, Trace::new(&run.bytes)) else {
            return;
        };
        editing.known.insert(identity(program));
        editing.combinations.note_threads(&self.given, program, run);
        let mut new: Vec<u64> = edges(&trace)
            .filter(|e| editing.edges.insert(*e))
            .map(|e| e.0)
            .collect();
        for (branch, hits) in self.coverage.branches.iter().zip(trace.hits().as_chunks::<2>().0) {
            new.extend((0..2).any(|n| hits[n] != 0 && !branch.seen[n]).then_some(branch.site));
        }
        let is_own = new.iter().any(|site| editing.own_sites.contains(site));
        if is_own && !is_solved {
            // Edits that pay get a larger share.
            editing.work /= 2;
        }
        let weight = match (self.inputs.is_empty(), new.is_empty()) {
            (true, _) => 1,
            (_, true) => return,
            _ => [(!is_own, 16), (!run.succeeded, 4), (is_solved, 2), (true, 2)]
                .into_iter()
                .filter_map(|(holds, factor)| holds.then_some(factor))
                .product(),
        };
        let decided = path.constraints.iter().filter(|c| c.kind != Kind::Assumed);
        let spans = decided.flat_map(|c| self.search.store.symbols(c.about));
        let kinds: HashSet<u8> = spans.map(|span| source::split(span.source).0).collect();
        let has_arguments = path
            .values
            .keys()
            .any(|s| source::split(s.source).0 == source::ARGUMENT_COUNT);
        let reads_arguments = kinds.contains(&source::ARGUMENT) || kinds.contains(&source::ARGUMENT_COUNT);
        if reads_arguments || has_arguments && path.losses.foreign > 0 {
            editing.edit_arguments(&self.given, program, weight);
            if is_own && run.succeeded {
                editing.combinations.add(&self.given, program);
            }
        }
        for text in Text::all(path) {
            let (contents, base, is_stream) = (text.contents(program), program.clone(), text.is_stream());
            if !matches!(text, Text::Argument(_)) && contents.len() <= MAX_TEXT {
                let edits = edits::of_text(&contents, &editing.dictionary);
                editing.push(edits.map(move |bytes| text.replaced(&base, bytes)), weight, is_stream);
            }
        }
    }

    /// Runs the inputs in which the search wants a longer number; whether there were any.
    pub(super) fn lengthen_numbers(&mut self) -> bool {
        let mut programs = Vec::new();
        for number in self.search.take_short_numbers() {
            let parent = &self.inputs[number.parent as usize];
            let Some(text) = Text::of_source(number.start.source, &parent.path) else {
                continue;
            };
            let mut bytes = text.contents(&parent.program);
            bytes.insert((number.start.offset as usize).min(bytes.len()), b'1');
            let program = text.replaced(&parent.program, bytes);
            if self.editing.lengthened.insert(identity(&program)) {
                programs.push(program);
            }
        }
        for round in programs.chunks(ROUND) {
            self.run_edited(round, |_, _, _| true);
        }
        !programs.is_empty()
    }

    /// Runs edits while they have worked less than the solver. If it has nothing `left`, they go on until one shows something
    /// new. Returns whether one did, or they have paused for a hunt.
    pub(super) fn edit(&mut self, left: bool) -> bool {
        let is_early = left && self.search.tally.runs < FIRST;
        if is_early || !self.may_mutate() {
            return false;
        }
        while !self.stop() && self.editing.is_due(left.then(|| self.search.work())) {
            if self.is_hunt_due() {
                return true;
            }
            let (programs, is_stream): (Vec<_>, Vec<_>) =
                std::iter::from_fn(|| self.editing.next()).take(ROUND).unzip();
            let found = self.run_edited(&programs, |explorer, n, trace| {
                let editing = &mut explorer.editing;
                let times = 1 + u64::from(is_stream[n]) * editing.fruitless / STREAM_PATIENCE;
                editing.work += times * (RUN_WORK + u64::from(trace.word(NODE_COUNT_AT)) / NODES_PER_WORK);
                editing.fruitless += 1;
                explorer.mutating.made += 1;
                let is_new =
                    explorer.coverage.would_see(trace.hits()) || edges(trace).any(|e| !editing.edges.contains(&e));
                explorer.mutating.kept += u64::from(is_new);
                is_new
            });
            if found {
                self.editing.fruitless = 0;
                return true;
            }
        }
        false
    }

    /// Traces inputs, and takes in those that `is_wanted` accepts by their place and trace; whether there were any.
    pub(super) fn run_edited(
        &mut self,
        programs: &[Program],
        is_wanted: impl Fn(&mut Self, usize, &Trace) -> bool,
    ) -> bool {
        if self.stop() {
            return false;
        }
        let (runner, limit) = (self.runner(), self.slow.limit);
        let traces = side_by_side(programs, runner.jobs(), |program| runner.trace_within(program, limit));
        let (before, mut new) = (self.inputs.len(), Vec::new());
        for (n, (program, traced)) in programs.iter().zip(traces).enumerate() {
            self.runs += 1;
            if let Ok(Some(run)) = &traced {
                self.editing.observe(program, run);
            }
            let is_cut = matches!(traced, Ok(Some(TracedRun { timed_out: true, .. })));
            let trace = traced.as_ref().ok().and_then(|run| Trace::new(&run.as_ref()?.bytes));
            if self.stop() || trace.is_some_and(|trace| !is_wanted(self, n, &trace)) {
                self.mutating.stopped += u64::from(is_cut);
                continue;
            }
            if self.postpone(program, &traced, None) {
                continue;
            }
            match self.add(program.clone(), traced, None) {
                Ok(number) => new.extend(number),
                Err(_) => self.failures += 1,
            }
        }
        self.detect(&new);
        self.inputs.len() > before
    }
}
