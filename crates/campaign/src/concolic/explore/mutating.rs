//! Inputs by chance, by turns with those of the solver: what is far from every known path, such as a longer text or a word
//! of the program, takes the solver many turns. The symbolic flavour runs them without expressions, which costs little,
//! and tells how often each branch went which way. One that takes a new side, or comes to a new bad end, is traced and
//! looked at as the solver's are; one that takes a branch more often than any before is changed further.
//!
//! The turn is with the one of the two who has worked less since it last took a new side; each new side halves that work for
//! the other, who has something new to go on from. A round has so many inputs whatever comes of them, and work is counted, not
//! timed, so an exploration comes to the same whatever else the machine does.

use super::running::{Runner, side_by_side};
use super::texts::Text;
use super::{Explorer, Order};
use deadheat_confirm::{BadEnd, End, Outcome, Program, RunError};
use deadheat_explore::{Corpus, Mutator, Path as RunPath};
use deadheat_schedule::Rng;
use deadheat_wire::trace::Trace;
use std::time::Duration;

/// Inputs of the solver before the first round.
const FIRST: u64 = 64;
/// Inputs of a round, and of one whose runs are started one by one.
const ROUND: (usize, usize) = (128, 32);
/// What a round counts as work, beside that of the search.
const WORK: u64 = 32_000;
/// Rounds in a row that show nothing before an exploration ends whose search has nothing left.
const LAST: u32 = 4;
/// Inputs that are made of one at a time.
const OF_ONE: usize = 16;
/// How often the room for growth is doubled for them at once.
const DOUBLED: u32 = 4;
/// And for those of one input in so many, twice as often.
const LONG: u64 = 8;
/// A run may take this long.
const LIMIT: Duration = Duration::from_secs(1);
/// Bad ends that are told apart.
const MOST_ENDS: usize = 64;

/// What is known of inputs that are changed by chance.
#[derive(Debug)]
pub(super) struct Mutating {
    mutator: Mutator,
    random: Rng,
    corpus: Corpus<Entry>,
    /// Words of the program that were tried at the start of the first input.
    words: usize,
    ends: Vec<BadEnd>,
    /// Work of the search, and of rounds, since each took a new side.
    barren: [u64; 2],
    /// The work of the search that is counted there.
    counted: u64,
    /// Inputs that were made.
    pub made: u64,
    /// Those that were traced since they showed something new.
    pub kept: u64,
    /// Those whose runs were stopped for their time.
    pub stopped: u64,
}

/// An input, and what can be changed in it.
#[derive(Debug)]
struct Entry {
    program: Program,
    texts: Vec<Text>,
}

/// The run of an input.
struct Ran {
    hits: Vec<u8>,
    end: Option<BadEnd>,
}

impl Mutating {
    pub(super) fn new(words: Vec<Vec<u8>>, seed: u64) -> Mutating {
        Mutating {
            mutator: Mutator { words },
            random: Rng::new(seed),
            corpus: Corpus::default(),
            words: 0,
            ends: Vec::new(),
            barren: [0; 2],
            counted: 0,
            made: 0,
            kept: 0,
            stopped: 0,
        }
    }

    /// An input was traced.
    pub(super) fn traced(&mut self, program: &Program, path: &RunPath, hits: &[u8]) {
        let streams: Vec<Text> = Text::all(path).into_iter().filter(Text::is_stream).collect();
        self.see(program, &streams, hits);
    }

    /// Whether some input has a text that can be mutated.
    pub(super) fn has_inputs(&self) -> bool {
        !self.corpus.is_empty()
    }

    /// An input of the solver took a new side.
    pub(super) fn solver_found(&mut self) {
        self.barren = [0, self.barren[1] / 2];
    }

    fn see(&mut self, program: &Program, texts: &[Text], hits: &[u8]) {
        if !texts.is_empty() {
            let files = program.chosen.files.iter().map(|(_, bytes)| bytes.len());
            let length = program.stdin.len() + files.sum::<usize>();
            self.corpus.see(hits, length, || Entry {
                program: program.clone(),
                texts: texts.to_vec(),
            });
        }
    }

    /// The inputs of a round, each with the texts that can be changed in it; `room` is how much longer than the `given` ones
    /// the solver's may be at first.
    fn round(&mut self, given: &Program, room: usize, count: usize) -> Vec<(Program, Vec<Text>)> {
        let mut made = self.next_words();
        while made.len() < count
            && let Some(entry) = self.corpus.pick(self.random.bits())
        {
            let text = &entry.texts[self.random.below(entry.texts.len() as u64) as usize];
            let bytes = text.contents(&entry.program);
            let doubled = DOUBLED << u32::from(self.random.chance(1, LONG));
            let longest = bytes.len().max(text.contents(given).len() + (room << doubled));
            for _ in 0..OF_ONE {
                let other = self.corpus.any(self.random.bits());
                let other = other.map_or(Vec::new(), |other| text.contents(&other.program));
                let mut random = || self.random.bits();
                let changed = self.mutator.mutate(&bytes, &other, longest, &mut random);
                made.push((text.replaced(&entry.program, changed), entry.texts.clone()));
            }
        }
        made
    }

    /// The first input, begun with each of the next words of the program.
    fn next_words(&mut self) -> Vec<(Program, Vec<Text>)> {
        let Some(first) = self.corpus.any(0) else {
            return Vec::new();
        };
        let text = &first.texts[0];
        let bytes = text.contents(&first.program);
        let changed = (self.words..self.words + OF_ONE).map_while(|n| self.mutator.with_word(&bytes, n));
        let made: Vec<_> = changed
            .map(|bytes| (text.replaced(&first.program, bytes), first.texts.clone()))
            .collect();
        self.words += made.len();
        made
    }

    /// Whether a run ended badly as none before did.
    fn ends_anew(&mut self, end: Option<BadEnd>) -> bool {
        match end {
            Some(end) if self.ends.len() < MOST_ENDS && !self.ends.iter().any(|known| known.same(&end)) => {
                self.ends.push(end);
                true
            }
            _ => false,
        }
    }
}

impl Explorer<'_> {
    /// Whether the options allow edits and mutations.
    pub(super) fn mutates(&self) -> bool {
        self.how.mutate && self.how.order == Order::Generational
    }

    /// Inputs by chance, if it is their turn, or the search has nothing `left` and sides are open; whether one showed something
    /// new. A search that takes every path is about the solver's alone.
    pub(super) fn mutate(&mut self, given: &Program, left: bool) -> bool {
        let may = self.mutates();
        self.mutating.barren[0] += self.search.work().saturating_sub(self.mutating.counted);
        self.mutating.counted = self.search.work();
        let due = if left {
            self.search.tally.runs >= FIRST && self.mutating.barren[1] <= self.mutating.barren[0]
        } else {
            let (seen, sides) = self.coverage.sides();
            seen < sides
        };
        if !may || !due || self.mutating.corpus.is_empty() {
            return false;
        }
        let most = if left { 1 } else { LAST };
        let (mut any, mut barren) = (false, 0);
        while !self.stop() && barren < most && !(any && self.is_hunt_due()) {
            let found = self.round(given);
            barren = if found { 0 } else { barren + 1 };
            any |= found;
            let [solver, own] = self.mutating.barren;
            self.mutating.barren = if found { [solver / 2, 0] } else { [solver, own + WORK] };
        }
        self.mutating.counted = self.search.work();
        any
    }

    /// A round; whether it showed something new.
    fn round(&mut self, given: &Program) -> bool {
        let count = if self.symbolic.serves() { ROUND.0 } else { ROUND.1 };
        let made = self.mutating.round(given, self.how.room as usize, count);
        let runner = self.runner();
        let stop = self.late();
        let ran = side_by_side(&made, runner.jobs(), |(program, _)| {
            if stop() { Ok(None) } else { runner.ran(program) }
        });
        let mut new = Vec::new();
        for ((program, texts), ran) in made.into_iter().zip(ran) {
            let ran = match ran {
                Ok(Some(ran)) => ran,
                Ok(None) => {
                    self.mutating.stopped += u64::from(!self.stop());
                    continue;
                }
                Err(_) => {
                    self.failures += 1;
                    continue;
                }
            };
            self.runs += 1;
            self.mutating.made += 1;
            self.mutating.see(&program, &texts, &ran.hits);
            let ends_anew = self.mutating.ends_anew(ran.end);
            if !self.plain.stopped() && (ends_anew || self.coverage.would_see(&ran.hits)) {
                new.extend(self.trace_made(program, &ran.hits));
            }
        }
        self.mutating.kept += new.len() as u64;
        self.detect(&new);
        !new.is_empty()
    }

    /// Takes in an input that showed something new; its number.
    fn trace_made(&mut self, program: Program, hits: &[u8]) -> Option<usize> {
        let traced = self.runner().trace(&program);
        self.runs += 1;
        let number = self.inputs.len();
        if self.add(program, traced, None).is_err() {
            self.failures += 1;
        }
        if self.inputs.len() == number {
            return None;
        }
        if self.coverage.see(hits) {
            self.kept.push(number);
        }
        Some(number)
    }
}

impl Runner<'_> {
    /// Runs the symbolic flavour without expressions; none if the run was stopped.
    fn ran(&self, program: &Program) -> Result<Option<Ran>, RunError> {
        let Some(run) = self.flavoured(program, true, Some(LIMIT))? else {
            return Ok(None);
        };
        if matches!(run.end, End::Stopped(_)) {
            return Ok(None);
        }
        let outcome = Outcome::of(&run);
        let is_bad = !matches!(outcome, Outcome::Exit(_)) && outcome.as_harm().is_some();
        let trace = run.trace.as_deref().and_then(Trace::new);
        Ok(Some(Ran {
            hits: trace.map_or(Vec::new(), |trace| trace.hits().to_vec()),
            end: is_bad.then(|| BadEnd::of(&run)),
        }))
    }
}
