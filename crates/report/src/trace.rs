//! The trace of a minimised run. JSON calls it `story`.

use crate::frame::Frame;
use crate::object_name::Name;
use crate::thread::{Lock, Thread};
use serde::{Deserialize, Serialize};

/// The end of the sentence about a wait that a signal has ended.
pub const INTERRUPTED: &str = ", and a signal interrupts that call (EINTR)";

/// What happens in a minimised run, as far as it matters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    /// In a run that is stuck, the threads that went on when they were woken spuriously. The others have a reason to wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<Vec<u32>>,
    /// The tasks that the events name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<TracedTask>,
    /// The fields of heap blocks that the events name by their addresses, as far as they are known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<FieldAt>,
}

/// The field of a heap block at an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FieldAt {
    /// The address in the run of the trace.
    pub address: u64,
    /// The address of the block.
    pub block: u64,
    /// The type and the field: `job.next`.
    pub name: String,
}

/// An async task or coroutine of a trace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TracedTask {
    /// From 1, in order of the tasks' first steps in the run.
    pub number: u32,
    /// Where it was spawned, innermost frame first.
    pub spawned: Vec<Frame>,
}

/// Something that a thread does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Event {
    /// From 1, those that are left out counted.
    pub number: u32,
    /// Who; 0 is the main thread.
    pub thread: u32,
    /// What: `locks mutex `a``.
    pub does: String,
    /// Its effect on synchronisation, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<Effect>,
    /// What it works on: a name in backticks, an address, or a thread.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub object: Option<Name>,
    /// The scalar that it finds, as a little-endian number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The scalar that it leaves, if it may write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The number of the async task or coroutine that its thread runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<u32>,
    /// The locks that its thread holds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub locks: Vec<Lock>,
    /// Its stack, innermost frame first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stack: Vec<Frame>,
    /// Where.
    pub at: Option<Frame>,
    /// Where a replay finds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Position>,
}

/// Two events and what comes of it the other way round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    /// If the first event's thread is preempted before the second event: the stacks of its steps before and after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_preempted: Option<[Vec<Frame>; 2]>,
    /// The events at the same objects in the run that ended with `outcome`. Empty if that run was not traced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passing: Vec<Event>,
    /// Number of the second event in `passing`.
    #[serde(default, skip_serializing_if = "none")]
    pub second_in_passing: u32,
    /// Where the window for the preemption opens, if that is at another object than these two events use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Box<Window>>,
    /// The run also fails if the preemption comes shortly after the second event.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fails_later: bool,
}

/// The run passes if a thread is preempted before one event, and fails if it is preempted after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Window {
    /// That event.
    pub opens: Event,
    /// The other thread's next event at the same object.
    pub observes: Event,
}

/// What a step of a trace does to its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// It acquires a lock.
    Locks,
    /// It releases a lock.
    Unlocks,
    /// It blocks.
    Waits,
    /// It wakes waiting threads, if there are any.
    Signals,
    /// Its thread is preempted.
    Preempted,
}

/// Where an event of a trace lies in its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Position {
    /// Identifies the process; 0 is the program's own.
    pub process: u64,
    /// The number of the scheduling point.
    pub step: u64,
    /// Whether the thread is preempted at that point, and the event happens when it runs again.
    pub resumed: bool,
}

impl Event {
    /// Whether it works on this object.
    pub fn is_at(&self, object: &Name) -> bool {
        self.object.as_ref().is_some_and(|own| own.is_same(object))
    }
}

fn none(count: &u32) -> bool {
    *count == 0
}
