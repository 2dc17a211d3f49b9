//! A finding, in words and places and no longer in addresses.
//!
//! Optional parts are always present in JSON, as `null` or an empty list, so that readers need no
//! guesses. What is known only of one kind of finding (`threads` of a deadlock) is empty for others.

pub use crate::frame::{Frame, own};
pub use crate::order::Order;
pub use crate::text::value;
pub use crate::thread::{Lock, Place, Thread, Waiting};
pub use crate::trace::{Event, Story, Swap, Window};

use crate::frame::{normal, place};
use crate::interval::Interval;
use crate::schema;
use crate::source::SourceHashes;
use crate::task::Task;
use deadheat_model::{AccessKind, Evidence, FindingKind, Harm, MisuseKind, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// One finding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// Label in the store, `F1`; never reused.
    pub id: String,
    /// Kind of bug.
    #[cfg_attr(feature = "schema", schemars(schema_with = "schema::definitions::finding_kind"))]
    pub kind: FindingKind,
    /// How far it is established.
    #[cfg_attr(feature = "schema", schemars(schema_with = "schema::definitions::verdict"))]
    pub verdict: Verdict,
    /// If a check fails only after a long stall: the shortest one that was found to cause it, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_stall_ms: Option<u64>,
    /// For a suspected race that a run left unordered: why it is not proven.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unproven: Option<crate::unproven::Unproven>,
    /// On what ground; null while suspected.
    #[cfg_attr(feature = "schema", schemars(schema_with = "schema::definitions::evidence"))]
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
    #[cfg_attr(feature = "schema", schemars(schema_with = "schema::definitions::harm"))]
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
    /// The entries of `inputs` that have only predicted this finding, while another input has shown it. Such a test does not fail.
    #[serde(skip)]
    pub predicting_inputs: BTreeSet<String>,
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
    /// Its runs vary with the speed of a client or a child process. Two runs with different schedules have shown it, and a replay
    /// may have yet another.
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
    /// For a race whose second access waits for the first: what has told the second thread to go on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<Channel>,
    /// For a race: the change of locking that has removed it in further runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock_remedy: Option<LockRemedy>,
    /// Hash of kind and sites: the finding's name across builds and stores.
    pub fingerprint: String,
    /// The same in all entries of one bug, and different between bugs. It survives added lines, another checkout path and a
    /// rebuild.
    #[serde(default)]
    pub cause: String,
    /// What `--baseline` matches besides `cause`. Absent in the warnings of a scan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// Opaque hashes of the files that its excerpts show, by their names. A report leaves out the lines of a file that has changed.
    #[serde(default, skip_serializing_if = "SourceHashes::is_empty")]
    pub source_hashes: SourceHashes,
}

/// What identifies an entry in another build. The keys are opaque hashes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Origin {
    /// The `cause` that the entry has when it stands alone.
    pub key: String,
    /// The statements that it blames.
    pub sites: Vec<Site>,
    /// For a crash or a failed check: how, where and under which command the program failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The commands (program name and input) that showed it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub commands: BTreeSet<String>,
    /// The rules by which a failure's statements were chosen; 0 in version 0.1.
    #[serde(default, skip_serializing_if = "none")]
    pub revision: u32,
}

/// A statement of the user's code.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Site {
    /// Hash of its file name, function and text.
    pub key: String,
    /// The variable or lock, if the statement reaches it through a pointer. It separates the callers of a helper.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variable: Option<String>,
}

/// One thread unlocks, and another then locks and reads what the first wrote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HandOff {
    /// Stack of the unlock, innermost frame first.
    pub release: Vec<Frame>,
    /// Stack of the lock, innermost frame first.
    pub acquire: Vec<Frame>,
    /// Whether the other order was tried and the accesses stayed ordered.
    pub tested: bool,
}

/// A lock that one access of a race has to hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LockRemedy {
    /// The number of that access's thread.
    pub thread: u32,
    /// The lock.
    pub lock: Lock,
    /// The stack of the unlock that comes too early; empty if the thread has to take the lock.
    pub unlock: Vec<Frame>,
    /// The stack at which the other thread took the lock; empty if that is not known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub taken: Vec<Frame>,
}

/// A write and a read that pass data from one thread to another without ordering them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Channel {
    /// The fingerprint of their data race; null if both are atomic.
    pub race: Option<String>,
    /// The stack of the read, or of the write if that is atomic and does not release.
    pub stack: Vec<Frame>,
    /// Both operations, if they are atomic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub atomics: Option<ChannelAtomics>,
}

/// An atomic store, and a load that reads from it and does not synchronise with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChannelAtomics {
    /// The stack of the store or update. It lacks its callers if it releases.
    pub store: Vec<Frame>,
    /// The stack of the load or update.
    pub load: Vec<Frame>,
    /// Whether the store releases.
    pub releases: bool,
    /// Whether the load acquires.
    pub acquires: bool,
    /// Whether the run has passed no other atomic value between the two accesses.
    pub is_only: bool,
}

/// An input that an exploration chose.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChosenInput {
    /// Its name in the store, for `--input`.
    pub id: String,
    /// What differs from what the user gave, in words.
    pub differences: Vec<String>,
}

/// One access of a finding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    #[cfg_attr(feature = "schema", schemars(schema_with = "schema::definitions::access_kind"))]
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

/// What is raced for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Object {
    /// `global`, `heap`, `stack`, `thread-local`, `mapping` or `unknown`.
    pub kind: String,
    /// Name with members and indices, for variables; path of a mapped file.
    pub name: Option<String>,
    /// The variable as the source names it, if `name` leads into the private members of a library's type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceName>,
    /// The type and the field that lie at `offset` in a heap block, if debug information tells them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub field: Option<SourceName>,
    /// The type, if it is a Python object. `name` is then the field of its C structure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub python_type: Option<String>,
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SourceName {
    /// Name with the user's members and indices: `cache.log`.
    pub name: String,
    /// Its type, if that is a library's: `std::vector<int>`.
    pub library_type: Option<String>,
}

fn none(count: &u32) -> bool {
    *count == 0
}

fn is_false(flag: &bool) -> bool {
    !flag
}

/// A synchronisation call that breaks its contract.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Misuse {
    /// The way in which it does, `unlock-by-another` for one.
    #[cfg_attr(feature = "schema", schemars(schema_with = "schema::definitions::misuse_kind"))]
    pub kind: MisuseKind,
    /// What the thread does: `unlocks mutex `m`, which thread T2 holds`.
    pub what: String,
    /// Who.
    pub thread: Thread,
    /// Where; empty at the end of a thread or process.
    pub stack: Vec<Frame>,
    /// What is misused, by kind and name; null for a thread.
    pub object: Option<Lock>,
    /// The mutexes that `what` names beside a condition variable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mutexes: Vec<Lock>,
    /// The thread that holds it, waits for it, or is joined or detached.
    pub other: Option<Thread>,
    /// Where that thread took it, or waits.
    pub taken: Vec<Frame>,
    /// In how many ordinary runs it was seen.
    pub ordinary: u32,
}

/// A freed block, and what is done with it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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

impl Finding {
    /// A suspicion of this kind, of which nothing else is known yet.
    pub fn suspected(kind: FindingKind, fingerprint: String) -> Finding {
        Finding {
            id: String::new(),
            kind,
            verdict: Verdict::Suspected,
            evidence: None,
            process: None,
            accesses: vec![],
            object: None,
            orders: vec![],
            threads: vec![],
            threads_left_out: 0,
            needs_stall_ms: None,
            unproven: None,
            tasks: Vec::new(),
            weak_memory: None,
            output: Vec::new(),
            misuse: None,
            ended_at: None,
            freed: None,
            story: None,
            harm: None,
            input: None,
            inputs: Vec::new(),
            predicting_inputs: BTreeSet::new(),
            tests: Vec::new(),
            tries: 0,
            hits: 0,
            directed_tries: 0,
            directed_hits: 0,
            probability: None,
            replay: None,
            varies: false,
            reasons: vec![],
            confident: false,
            supplementary: false,
            scenario: None,
            hand_off: None,
            channel: None,
            lock_remedy: None,
            cause: String::new(),
            origin: None,
            source_hashes: SourceHashes::new(),
            fingerprint,
        }
    }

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

    /// Whether reports list it without `--suspected`.
    pub fn is_listed_by_default(&self) -> bool {
        self.counts_as() > Verdict::Suspected || self.unproven.is_some()
    }

    /// The verdict that decides whether it fails a test. An observed race fails it like a real one, unless it has a doubt.
    pub fn counts_as(&self) -> Verdict {
        match self.evidence == Some(Evidence::Observed) && self.unproven.is_none() {
            true => self.verdict.max(Verdict::Real),
            false => self.verdict,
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
        // Such a path starts in a build directory, where the reader is not.
        if self.file.starts_with("../") && !self.directory.is_empty() {
            return place(&normal(&format!("{}/{}", self.directory, self.file)), self.line, self.column);
        }
        place(&self.file, self.line, self.column)
    }
}
