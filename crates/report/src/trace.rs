//! The trace of a minimised run. JSON calls it `story`.

use crate::frame::Frame;
use crate::object_name::Name;
use crate::thread::{Lock, Thread};
use serde::{Deserialize, Serialize};

/// The end of the sentence about a wait that a signal has ended.
pub const INTERRUPTED: &str = ", and a signal interrupts that call (EINTR)";

/// The trace of a minimised run: the events that matter for the finding.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Story {
    /// The number of times that a thread was preempted although it could have continued.
    pub preemptions: u32,
    /// The total milliseconds for which runnable threads are stalled, so that another thread's sleep or timed wait ends first.
    #[serde(default)]
    pub stalled_ms: u64,
    /// The events in order: those at the beginning, those around the pair in `swap`, and those at the end. A gap in their numbers means
    /// that events are omitted.
    pub events: Vec<Event>,
    /// The number of events that are omitted from the trace.
    pub left_out: u32,
    /// The two events whose reordering makes the failure go away.
    pub swap: Option<Swap>,
    /// The threads of the two events in `swap`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub threads: Vec<Thread>,
    /// In a run where all threads are blocked: the threads that continued when they were woken spuriously. The others have a reason to
    /// wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<Vec<u32>>,
    /// The async tasks and coroutines that the events refer to.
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
    /// The task's number, counted from 1 in order of the tasks' first steps in the run.
    pub number: u32,
    /// The stack at which the task was spawned, innermost frame first.
    pub spawned: Vec<Frame>,
}

/// One step of a thread in a trace, such as a memory access or the locking of a mutex.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Event {
    /// The event's position in the trace, counted from 1 and including omitted events.
    pub number: u32,
    /// The number of the thread that performs the event; 0 is the main thread.
    pub thread: u32,
    /// A description of what the thread does, such as "locks mutex `a`".
    pub does: String,
    /// The event's effect on synchronisation, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effect: Option<Effect>,
    /// The object that the event operates on: a name in backticks, an address, or a thread.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub object: Option<Name>,
    /// The value in memory before the event, as a little-endian number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<String>,
    /// The value in memory after the event, if the event may write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The number of the async task or coroutine that the event's thread runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<u32>,
    /// The locks that the event's thread holds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub locks: Vec<Lock>,
    /// The stack of the event, innermost frame first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stack: Vec<Frame>,
    /// The source location of the event.
    pub at: Option<Frame>,
    /// The process and scheduling point at which a replay finds the event.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<Position>,
}

/// Two events of a failing trace, and the result of running them in the opposite order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Swap {
    /// The number of the event that comes first in the trace.
    pub first: u32,
    /// The number of the event that comes second in the trace, or would have come second.
    pub second: u32,
    /// How the run with the two events in the opposite order ended.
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
    /// If the first event's thread is preempted before the second event: the stacks of that thread's steps before and after the preemption.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_preempted: Option<[Vec<Frame>; 2]>,
    /// The events on the same objects in the run with the opposite order, which ended with `outcome`. Empty if that run was not traced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub passing: Vec<Event>,
    /// Number of the second event in `passing`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub second_in_passing: u32,
    /// The event after which a preemption makes the run fail, if that event uses another object than the two swapped events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Box<Window>>,
    /// The run also fails if the preemption comes shortly after the second event.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fails_later: bool,
}

/// The start of the interval in which a preemption causes the failure: the run passes if the thread is preempted before one event, and
/// fails if after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Window {
    /// The event after which a preemption of its thread makes the run fail.
    pub opens: Event,
    /// The other thread's next event on the same object as `opens`.
    pub observes: Event,
}

/// What a step of a trace does to its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// The step acquires a lock.
    Locks,
    /// The step releases a lock.
    Unlocks,
    /// The step blocks its thread.
    Waits,
    /// The step wakes waiting threads, if there are any.
    Signals,
    /// The step's thread is preempted.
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
    /// Whether the event operates on this object.
    pub fn operates_on(&self, object: &Name) -> bool {
        self.object.as_ref().is_some_and(|own| own.names_same_object(object))
    }
}

fn is_zero(count: &u32) -> bool {
    *count == 0
}
