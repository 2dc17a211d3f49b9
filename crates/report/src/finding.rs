//! The report: findings in words and places, no longer in addresses. This is the JSON format, version 1.
//!
//! Optional parts are always present in JSON, as `null` or an empty list, so that readers need no
//! guesses. What is known only of one kind of finding (`threads` of a deadlock) is empty for others.

use deadheat_model::{AccessKind, Evidence, FindingKind, Harm, MisuseKind, Verdict};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;

use crate::baseline::Accepted;
use crate::cause::{self, Origin};
use crate::completeness::{InputCoverage, Remaining, Search};
use crate::interval::Interval;
use crate::notice::Notice;
use crate::schema;
use crate::stop::Stop;
use crate::task::Task;
use crate::test_result::TestResult;

/// Version of the JSON format.
pub const VERSION: u32 = 1;

/// Everything that one command reports.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Report {
    /// Version of this format: 1.
    pub version: u32,
    /// What was run.
    pub program: Program,
    /// Real findings first, each kind in order of its id.
    pub findings: Vec<Finding>,
    /// What the work amounted to.
    pub stats: Stats,
    /// What limits these results.
    #[schemars(with = "Vec<String>")]
    pub notices: Vec<Notice>,
    /// The tests, in the report of a suite.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<TestResult>,
}

/// What was run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Program {
    /// The executable.
    pub file: String,
    /// Its arguments.
    pub args: Vec<String>,
    /// Hash of its contents, in hexadecimal.
    pub hash: String,
}

/// One finding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// Label in the store, `F1`; never reused.
    pub id: String,
    /// Kind of bug.
    #[schemars(schema_with = "schema::finding_kind")]
    pub kind: FindingKind,
    /// How far it is established.
    #[schemars(schema_with = "schema::verdict")]
    pub verdict: Verdict,
    /// With the verdict `timing`: the shortest stall that was found to cause the failure, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_stall_ms: Option<u64>,
    /// For a suspected race that a run left unordered: why it is not proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unproven: Option<crate::unproven::Unproven>,
    /// On what ground; null while suspected.
    #[schemars(schema_with = "schema::evidence")]
    pub evidence: Option<Evidence>,
    /// Which process it is in, in words; absent if that is the program's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The accesses (two for a data race).
    pub accesses: Vec<Access>,
    /// What they touch.
    pub object: Option<Object>,
    /// What happens in each order of the accesses, as far as it was seen.
    pub orders: Vec<Order>,
    /// The threads of a deadlock or hang: what each holds and wants.
    pub threads: Vec<Waiting>,
    /// Further threads that wait, for want of room not in `threads`.
    #[serde(default, skip_serializing_if = "none")]
    pub threads_left_out: u32,
    /// The async tasks and coroutines that are suspended in a deadlock or hang.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<Task>,
    /// The stale reads that it needs, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weak_memory: Option<crate::weak::WeakMemory>,
    /// What a call did, for misuses of synchronisation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub misuse: Option<Misuse>,
    /// Where the program ended, for crashes.
    pub ended_at: Option<Place>,
    /// The freed block that is used or freed again, for such harms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub freed: Option<FreedBlock>,
    /// What happens in the run that shows it, if that run is minimised.
    #[serde(default)]
    pub story: Option<Story>,
    /// What the bug does.
    #[schemars(schema_with = "schema::harm")]
    pub harm: Option<Harm>,
    /// What the program printed about its failure, beyond `harm`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    /// The input that shows it, where an exploration or a selection chose it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<ChosenInput>,
    /// Further inputs under which its statements are suspicious, of those that were looked at: names in the store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub inputs: Vec<String>,
    /// Names of the tests that show it, in the report of a suite.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<String>,
    /// The scenario that shows it, in a generated test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario: Option<crate::scenario::Scenario>,
    /// Runs that were made for it, some of which hold nobody back.
    pub tries: u32,
    /// Those of them that showed it.
    pub hits: u32,
    /// Those of `tries` that held threads back at its statements; 0 where that was not counted.
    #[serde(default, skip_serializing_if = "none")]
    pub directed_tries: u32,
    /// Those of them that showed it.
    #[serde(default, skip_serializing_if = "none")]
    pub directed_hits: u32,
    /// 95 % confidence interval (Wilson) of the probability that a run directed at it shows it; null if none was.
    #[serde(default)]
    pub probability: Option<Interval>,
    /// Replay token; null while suspected.
    pub replay: Option<String>,
    /// Its runs vary with the speed of a client that is outside of control: it was shown in two, of different schedules,
    /// and a replay may come to yet another.
    #[serde(default, skip_serializing_if = "is_false")]
    pub varies: bool,
    /// What speaks for a suspicion of the static stage, and against it.
    #[serde(default)]
    pub reasons: Vec<String>,
    /// It is in the default list of a scan, where it stands for all entries with its `cause`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub confident: bool,
    /// A scan lists this pair only as the best one on its variable or field. Baselines of the first release cannot have it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub supplementary: bool,
    /// The unlock and the lock that ordered the accesses of a suspected pair.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hand_off: Option<HandOff>,
    /// Hash of kind and sites: the finding's name across builds and stores.
    pub fingerprint: String,
    /// The same in all entries of one bug, and different between bugs. It survives added lines, another checkout path and a
    /// rebuild.
    #[serde(default)]
    pub cause: String,
    /// What `--baseline` matches besides `cause`. Absent in the warnings of a scan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
}

/// One thread unlocks, and another then locks and reads what the first wrote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HandOff {
    /// Stack of the unlock, innermost frame first.
    pub release: Vec<Frame>,
    /// Stack of the lock, innermost frame first.
    pub acquire: Vec<Frame>,
    /// Whether the other order was tried and the accesses stayed ordered.
    pub tested: bool,
}

/// An input that an exploration chose.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ChosenInput {
    /// Its name in the store, for `--input`.
    pub id: String,
    /// What differs from what the user gave, in words.
    pub differences: Vec<String>,
}

/// One access of a finding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Access {
    /// Its part: `first` or `second` of a pair.
    pub role: String,
    /// Source file, as the compiler named it.
    pub file: String,
    /// Directory in which it was compiled.
    pub directory: String,
    /// Line, from 1; 0 unknown.
    pub line: u32,
    /// Column, from 1; 0 unknown.
    pub column: u32,
    /// Function, demangled.
    #[serde(serialize_with = "crate::names::serialize")]
    pub function: String,
    /// What the statement does.
    #[schemars(schema_with = "schema::access_kind")]
    #[serde(with = "schema::access_kind_name")]
    pub kind: AccessKind,
    /// Whether it is atomic.
    pub atomic: bool,
    /// Whether it is a call on a lock or a similar object: a read uses the object, and a write initialises or destroys it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub sync_object: bool,
    /// The library function that makes the access for its caller, such as `memcpy` or `free`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<String>,
    /// Bytes.
    pub size: u64,
    /// Who.
    pub thread: Thread,
    /// Where the thread stood, innermost first.
    pub stack: Vec<Frame>,
    /// Locks held.
    pub locks: Vec<Lock>,
}

/// A thread, named by how it came to be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Thread {
    /// Number in its run, in order of creation; 0 is the main thread.
    pub number: u32,
    /// The name that the program gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Function that it started in, or the outermost one known.
    #[serde(serialize_with = "crate::names::serialize_optional")]
    pub start: Option<String>,
    /// Number of its creator.
    pub parent: Option<u32>,
    /// Where it was created, innermost first.
    pub created: Vec<Frame>,
}

/// A place on a stack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Frame {
    /// Function, demangled; or the address if nothing is known.
    #[serde(serialize_with = "crate::names::serialize")]
    pub function: String,
    /// Source file; empty if unknown.
    pub file: String,
    /// Line; 0 if unknown.
    pub line: u32,
    /// Column; 0 if unknown.
    pub column: u32,
    /// Whether it was inlined into the next one.
    pub inlined: bool,
    /// Whether it is in a dependency that a generated test exercises. It then counts as the user's code.
    #[serde(default, skip_serializing_if = "is_false")]
    pub under_test: bool,
    /// The loaded file that holds the code; empty if unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub module: String,
    /// The directory of compilation that `file` is relative to; empty if `file` is absolute or that is unknown.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub directory: String,
}

/// A lock held or wanted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Lock {
    /// `mutex`, `rwlock`, and so on.
    pub kind: String,
    /// Its name, if it has one.
    pub name: String,
    /// Whether it is held for reading only.
    pub shared: bool,
}

/// What is raced for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Object {
    /// `global`, `heap`, `stack`, `thread-local`, `mapping` or `unknown`.
    pub kind: String,
    /// Name with members and indices, for variables; path of a mapped file.
    pub name: Option<String>,
    /// The variable as the source names it, if `name` leads into the private members of a library's type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceName>,
    /// Size of the whole object in bytes; 0 unknown.
    pub size: u64,
    /// Where in it the accesses are; in a mapped file, from its start.
    pub offset: u64,
    /// The thread that allocated it or whose stack it is on.
    pub thread: Option<u32>,
    /// Where it was allocated.
    pub allocated: Vec<Frame>,
    /// Whether it was freed by then.
    pub freed: bool,
}

/// A variable without the private members of libraries' types.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceName {
    /// Name with the user's members and indices: `cache.log`.
    pub name: String,
    /// Its type, if that is a library's: `std::vector<int>`.
    pub library_type: Option<String>,
}

/// What one order of the accesses does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(from = "crate::stored_order::StoredOrder")]
pub struct Order {
    /// Role of the access that goes first.
    pub first: String,
    /// The bytes before both, as a little-endian number.
    pub before: Option<String>,
    /// The bytes after both.
    pub after: Option<String>,
    /// How the run ended.
    pub outcome: String,
    /// Whether that end is a failure other than an exit status.
    pub fails: bool,
    /// Whether the first access came between the read and the write of the other statement.
    pub torn: bool,
}

/// What happens in a minimised run, as far as it matters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Story {
    /// Times that a thread lost the turn though it could have gone on.
    pub preemptions: u32,
    /// Milliseconds in all for which threads that could run stand still, so that a sleep or a timed wait of another ends first.
    #[serde(default)]
    pub stalled_ms: u64,
    /// What the threads do, in order: the beginning, what is around the swap, the end. A gap in their numbers is what
    /// is left out.
    pub events: Vec<Event>,
    /// Events that are left out.
    pub left_out: u32,
    /// The two events whose swap makes it go away.
    pub swap: Option<Swap>,
    /// The threads of those two events.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub threads: Vec<Thread>,
}

/// Something that a thread does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Event {
    /// From 1, those that are left out counted.
    pub number: u32,
    /// Who; 0 is the main thread.
    pub thread: u32,
    /// What: `locks mutex `a``.
    pub does: String,
    /// Its effect on synchronisation, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<crate::call::Effect>,
    /// What it works on: a name in backticks, an address, or a thread.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// Where.
    pub at: Option<Frame>,
    /// Where a replay finds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<crate::debugger::Position>,
}

/// Two events and what comes of it the other way round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Swap {
    /// Number of the event that comes first in the story.
    pub first: u32,
    /// Number of the one that comes second, or would have.
    pub second: u32,
    /// How the run ended in which the second came first.
    pub outcome: String,
    /// Stack of the first event, innermost frame first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub first_stack: Vec<Frame>,
    /// Stack of the second event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub second_stack: Vec<Frame>,
    /// Stack at which the second event's thread last used the same object, if it did.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub previous_stack: Vec<Frame>,
    /// The events at the same objects in the run that ended with `outcome`. Empty if that run was not traced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passing: Vec<Event>,
    /// Number of the second event in `passing`.
    #[serde(default, skip_serializing_if = "none")]
    pub second_in_passing: u32,
    /// Where the window for the preemption opens, if that is at another object than these two events use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Box<Window>>,
}

/// The run passes if a thread is preempted before one event, and fails if it is preempted after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Window {
    /// That event.
    pub opens: Event,
    /// The other thread's next event at the same object.
    pub observes: Event,
}

fn none(count: &u32) -> bool {
    *count == 0
}

fn is_false(flag: &bool) -> bool {
    !flag
}

/// A thread that waits for ever.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Waiting {
    /// Who.
    pub thread: Thread,
    /// What for.
    pub wants: String,
    /// The thread that has it.
    pub holder: Option<u32>,
    /// What it holds itself.
    pub locks: Vec<Lock>,
    /// Where it waits.
    pub stack: Vec<Frame>,
}

/// A synchronisation call that breaks its contract.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Misuse {
    /// The way in which it does, `unlock-by-another` for one.
    #[schemars(schema_with = "schema::misuse_kind")]
    pub kind: MisuseKind,
    /// What the thread does: `unlocks mutex `m`, which thread T2 holds`.
    pub what: String,
    /// Who.
    pub thread: Thread,
    /// Where; empty at the end of a thread or process.
    pub stack: Vec<Frame>,
    /// What is misused, by kind and name; null for a thread.
    pub object: Option<Lock>,
    /// The thread that holds it, waits for it, or is joined or detached.
    pub other: Option<Thread>,
    /// Where that thread took it, or waits.
    pub taken: Vec<Frame>,
    /// In how many ordinary runs it was seen.
    pub ordinary: u32,
}

/// A place in a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Place {
    /// Which thread.
    pub thread: Thread,
    /// Where it stood.
    pub stack: Vec<Frame>,
}

/// A freed block, and what is done with it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FreedBlock {
    /// Its size in bytes; 0 unknown.
    pub size: u64,
    /// What is done with it: `uses the freed block`.
    pub does: String,
    /// Where it is used, or freed again.
    pub used: Place,
    /// Where it was freed.
    pub freed: Option<Place>,
    /// Where it was allocated.
    pub allocated: Option<Place>,
}

/// What the work amounted to.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Stats {
    /// Runs of the program.
    pub runs: u64,
    /// Seconds.
    pub seconds: f64,
    /// Schedules under which phase 1 looked.
    pub schedules: u32,
    /// Candidate pairs.
    pub candidates: u32,
    /// Different causes that they may have: two functions and an object; 0 unknown.
    #[serde(default)]
    pub causes: u32,
    /// Candidates that are settled.
    pub settled: u32,
    /// Candidates that no run was directed at.
    #[serde(default)]
    pub untried: u32,
    /// Runs that were stopped and say nothing.
    pub inconclusive: u32,
    /// Candidates and findings that are left out since a suppression matches them.
    #[serde(default)]
    pub suppressed: u32,
    /// Whether the work was cut short, and by what.
    #[schemars(with = "Option<String>")]
    pub stopped: Option<Stop>,
    /// Whether a hunt finished its search. Always false for commands that do not hunt.
    #[serde(default)]
    pub complete: bool,
    /// Whether it is complete, and every execution within the bounds of `executions` was made and passed.
    #[serde(default)]
    pub exhaustive: bool,
    /// What the exhaustive search has covered. Missing if no hunted program has threads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executions: Option<crate::executions::Executions>,
    /// What the search of generated tests has covered. Missing if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenarios: Option<crate::scenario::Scenarios>,
    /// Why a hunt is incomplete. Empty if it is complete, and for commands that do not hunt.
    #[serde(default)]
    pub remaining: Vec<Remaining>,
    /// Coverage of the schedule search.
    #[serde(default)]
    pub search: Search,
    /// The effort of the hunt; of several, the least.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effort: Option<crate::completeness::Effort>,
    /// Coverage of inputs, with `--inputs` or `--explore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inputs: Option<InputCoverage>,
    /// Seconds of the run without deadheat.
    #[serde(default)]
    pub plain_seconds: f64,
    /// Seconds of phase 1: detection under all schedules.
    #[serde(default)]
    pub detecting_seconds: f64,
    /// Seconds of phase 2 and all that follows it: confirming, undirected runs, minimising.
    #[serde(default)]
    pub confirming_seconds: f64,
    /// Of these, the seconds of the runs that look for atomicity and order violations.
    #[serde(default)]
    pub exploring_seconds: f64,
    /// Runs without deadheat, where more than one was asked for.
    #[serde(default)]
    pub plain_runs: u32,
    /// Those of them that ended badly.
    #[serde(default)]
    pub plain_failures: u32,
    /// Number of the first run that ended badly, from phase 1's first run on; none if none did. With several runs at the
    /// same time those that end first are counted first, so it may differ from hunt to hunt.
    #[serde(default)]
    pub first_failure: Option<u64>,
    /// Candidates for atomicity violations whose runs all ended well.
    #[serde(default)]
    pub harmless: Vec<AtomicityCandidate>,
    /// What an exploration of inputs came to, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exploration: Option<Exploration>,
    /// With `--baseline`: what became of each proven finding of the baseline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baseline: Option<Vec<Accepted>>,
    /// The kinds of search that had to stay off, each with its cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disabled: Vec<crate::unproven::DisabledSearch>,
    /// The [`cause::command`] of each hunt, and whether that hunt was complete.
    #[serde(skip)]
    pub commands: Vec<(String, bool)>,
    /// The suppressions that the hunts applied.
    #[serde(skip)]
    pub suppressions: crate::Suppressions,
}

/// Locks or atomics to which a thread comes more than once, and others too: its visits may be meant to be one step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AtomicityCandidate {
    /// Where a thread came to one of them again, innermost frame first.
    pub stack: Vec<Frame>,
    /// Runs in which threads were held back there for others to come between.
    pub tries: u32,
}

/// An exploration of inputs, in figures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Exploration {
    /// Inputs that were run.
    pub inputs: u64,
    /// Different paths that they took.
    pub paths: u64,
    /// Hash of the path constraints of all these inputs, in order: the same in each repetition.
    #[serde(default)]
    pub digest: String,
    /// Turns that no input takes on their paths.
    pub infeasible: u64,
    /// Questions that the solver gave up.
    pub undecided: u64,
    /// Questions to the solver, in this run of deadheat.
    pub queries: u64,
    /// Conflicts that it met.
    pub conflicts: u64,
    /// Inputs that were made by changing others by chance, and run without expressions.
    #[serde(default)]
    pub made_by_chance: u64,
    /// What was pruned.
    pub pruning: Pruning,
}

/// Turns of paths that were not asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Pruning {
    /// `off`, `branch` or `race-safe`.
    pub mode: String,
    /// The turns.
    pub turns: u64,
    /// The paths.
    pub paths: u64,
    /// Paths that were pruned and taken up again.
    pub taken_back: u64,
    /// Runs that accessed too much to take part.
    pub too_large: u64,
    /// Questions to the solver that pruning took.
    pub queries: u64,
}

impl Stats {
    /// Records the verdict of a hunt: it is complete if nothing remains.
    pub fn conclude(&mut self, remaining: Vec<Remaining>) {
        self.complete = remaining.is_empty();
        self.remaining = remaining;
        self.update_exhaustive();
    }

    /// Derives `exhaustive` from `complete` and `executions`.
    pub fn update_exhaustive(&mut self) {
        self.exhaustive = self.complete && self.executions.is_some_and(|executions| executions.are_all());
    }
}

impl Report {
    /// Assigns the causes, and puts harmful findings first, then real, then suspected ones, each in order of their ids.
    pub fn sort(&mut self) {
        cause::assign(&mut self.findings);
        self.findings
            .sort_by_key(|f| (std::cmp::Reverse(f.verdict), f.number(), f.id.clone()));
    }

    /// How many findings have at least this verdict. The entries of one cause count once.
    pub fn count(&self, least: Verdict) -> usize {
        let entries = self.findings.iter().filter(|f| f.verdict >= least);
        entries.map(Finding::cause_or_id).collect::<HashSet<_>>().len()
    }
}

impl Finding {
    /// Computes the probability from hits and tries; those of a stored finding may have grown since.
    pub(crate) fn counted(mut self) -> Finding {
        let (hits, tries) = self.share();
        self.probability = Interval::wilson(hits, tries);
        self
    }

    /// Hits and tries: of the directed ones, where these were counted.
    pub(crate) fn share(&self) -> (u32, u32) {
        match self.directed_tries {
            0 => (self.hits, self.tries),
            tries => (self.directed_hits, tries),
        }
    }

    /// The number in its label.
    pub fn number(&self) -> u64 {
        self.id.trim_start_matches('F').parse().unwrap_or(u64::MAX)
    }
}

impl Access {
    /// `file:line:column`.
    pub fn place(&self) -> String {
        place(&self.file, self.line, self.column)
    }
}

impl Frame {
    /// `file:line:column`, or nothing.
    pub fn place(&self) -> String {
        place(&self.file, self.line, self.column)
    }
}

/// The innermost frame with a line that is the user's own; of any code if none is.
pub fn own(stack: &[Frame]) -> Option<&Frame> {
    crate::location::user_frame(stack)
}

impl Frame {
    /// Whether it is in a header of the system or in Rust's library: not the user's code.
    pub fn of_system(&self) -> bool {
        ["/usr/", "/rustc/", "/rust/deps/"]
            .iter()
            .any(|d| self.file.starts_with(d))
            || self.file.contains("/rustlib/src/rust/library/")
            // Some releases of rustc name them from the top of their own tree.
            || ["library/core/src/", "library/alloc/src/", "library/std/src/", "library/test/src/"].iter().any(|d| self.file.starts_with(d))
    }
}

fn place(file: &str, line: u32, column: u32) -> String {
    match (file, line, column) {
        ("", ..) => String::new(),
        (file, 0, _) => file.into(),
        (file, line, 0) => format!("{file}:{line}"),
        (file, line, column) => format!("{file}:{line}:{column}"),
    }
}

impl Thread {
    /// `thread T1 "worker"`, or `main thread`.
    pub fn label(&self) -> String {
        match self.number {
            0 => "main thread".into(),
            _ => format!("thread {}", self.id_and_name()),
        }
    }

    /// `thread T1`, or `main thread`.
    pub(crate) fn short_label(&self) -> String {
        match self.number {
            0 => "main thread".into(),
            number => format!("thread T{number}"),
        }
    }

    pub(crate) fn id_and_name(&self) -> String {
        match self.name.as_ref().filter(|name| !name.is_empty()) {
            Some(name) => format!("T{} \"{name}\"", self.number),
            None => format!("T{}", self.number),
        }
    }
}

/// Bytes as a person reads them: little-endian numbers, small ones in decimal.
pub fn value(bytes: &[u8], size: u64) -> Option<String> {
    let bytes = bytes
        .get(..(size as usize).min(bytes.len()))
        .filter(|b| !b.is_empty())?;
    if !matches!(bytes.len(), 1 | 2 | 4 | 8) {
        return Some(bytes.iter().map(|b| format!("{b:02x}")).collect::<Vec<_>>().join(" "));
    }
    let mut wide = [0; 8];
    wide[..bytes.len()].copy_from_slice(bytes);
    let unsigned = u64::from_le_bytes(wide);
    let shift = 64 - 8 * bytes.len() as u32;
    let signed = ((unsigned << shift) as i64) >> shift;
    Some(if (-1_000_000..1_000_000_000).contains(&signed) {
        signed.to_string()
    } else {
        format!("{unsigned:#x}")
    })
}
