//! Threads, their locks, and what they wait for.

use crate::frame::Frame;
use crate::object_name::{Name, Wanted};
use serde::{Deserialize, Serialize};

/// A thread, named by how it came to be.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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

/// A lock held or wanted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Lock {
    /// `mutex`, `rwlock`, and so on.
    pub kind: String,
    /// Its name, if it has one.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub name: Name,
    /// Whether it is held for reading only.
    pub shared: bool,
}

/// A thread that waits for ever.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Waiting {
    /// Who.
    pub thread: Thread,
    /// What for.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub wants: Wanted,
    /// The thread that has it.
    pub holder: Option<u32>,
    /// What it holds itself.
    pub locks: Vec<Lock>,
    /// Where it waits.
    pub stack: Vec<Frame>,
}

/// A place in a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Place {
    /// Which thread.
    pub thread: Thread,
    /// Where it stood.
    pub stack: Vec<Frame>,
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
