//! Threads, their locks, and what they wait for.

use crate::frame::Frame;
use crate::object_name::{Name, Wanted};
use serde::{Deserialize, Serialize};

/// A thread of the tested program, identified by its number and by where it was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Thread {
    /// The thread's number in its run, in order of creation; 0 is the main thread.
    pub number: u32,
    /// The name that the program gave the thread.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The function in which the thread started, or its outermost known function.
    #[serde(serialize_with = "crate::names::serialize_optional")]
    pub start: Option<String>,
    /// The number of the thread that created this one.
    pub parent: Option<u32>,
    /// The stack at which the thread was created, innermost frame first.
    pub created: Vec<Frame>,
}

/// A lock that a thread holds or waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Lock {
    /// The kind of lock: `mutex`, `rwlock`, and so on.
    pub kind: String,
    /// The name by which the report refers to the lock.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub name: Name,
    /// Whether the lock is held for reading only.
    pub shared: bool,
}

/// A thread that waits for ever.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Waiting {
    /// The thread that waits.
    pub thread: Thread,
    /// The object or event that the thread waits for.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub wants: Wanted,
    /// The number of the thread that holds the awaited object.
    pub holder: Option<u32>,
    /// The locks that the waiting thread holds.
    pub locks: Vec<Lock>,
    /// The stack at which the thread waits.
    pub stack: Vec<Frame>,
}

/// A point in a run: a thread and its stack at that moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Place {
    /// The thread that was at this point.
    pub thread: Thread,
    /// The thread's stack at this point.
    pub stack: Vec<Frame>,
}

impl Thread {
    /// The thread's label in reports, with its name: `thread T1 "worker"`, or `main thread`.
    pub fn label(&self) -> String {
        match self.number {
            0 => "main thread".into(),
            _ => format!("thread {}", self.id_and_name()),
        }
    }

    /// The thread's label in reports, without its name: `thread T1`, or `main thread`.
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
