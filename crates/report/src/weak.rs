//! The weak-memory behaviour that a finding depends on, and the stronger memory orderings that would forbid it.

use crate::frame::Frame;
use crate::object_name::Name;
use crate::text::who;
use deadheat_model::MemoryOrder;
use deadheat_model::weak::AtomicAction;
use serde::{Deserialize, Serialize};

/// The weak-memory behaviour, such as stale reads, in the run that shows a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct WeakMemory {
    /// The smallest set of stale reads and spurious failures that was found to trigger the finding.
    pub stale_reads: Vec<StaleRead>,
    /// Whether x86-64 can make this run. If not, it takes a weaker processor, or a compiler that reorders.
    pub on_x86: bool,
    /// The smallest change of orderings that was found to forbid this execution; empty if none was.
    pub strengthening: Vec<Change>,
    /// Whether a further search with the orderings of `strengthening` did not show the finding.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub tested: bool,
}

/// A load that does not read the newest store, a store that takes effect before an earlier one, or a weak compare-exchange that fails although the values are equal.
/// With the action `wait` it is a spurious wake-up, and with `signal` a signal that does not wake the oldest waiter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StaleRead {
    /// The atomic variable's name in backticks, or its address.
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub variable: Name,
    /// The load, store or compare-exchange.
    pub load: Operation,
    /// The first store that a load misses, or the one that a store overtakes, if it is known.
    pub missed: Option<Operation>,
    /// The value that the operation reads or stores.
    pub value: u64,
    /// The newest value of the atomic variable.
    pub newest: u64,
}

/// An atomic operation or a fence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Operation {
    /// The number of the thread that performs the operation.
    pub thread: u32,
    /// The kind of operation, such as a load or a fence.
    pub action: Action,
    /// The memory ordering of the operation.
    pub ordering: Ordering,
    /// The stack of the operation, innermost frame first.
    pub stack: Vec<Frame>,
}

/// A stronger ordering for an operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Change {
    /// The atomic operation or fence whose ordering is too weak.
    pub operation: Operation,
    /// The memory ordering that the operation needs.
    pub to: Ordering,
}

/// What an atomic operation does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum Action {
    Load,
    Store,
    ReadModifyWrite,
    Fence,
    Wait,
    Signal,
}

/// A memory ordering.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs)]
pub enum Ordering {
    Relaxed,
    Acquire,
    Release,
    AcqRel,
    SeqCst,
}

impl From<AtomicAction> for Action {
    fn from(action: AtomicAction) -> Action {
        match action {
            AtomicAction::Load => Action::Load,
            AtomicAction::Store => Action::Store,
            AtomicAction::Update => Action::ReadModifyWrite,
            AtomicAction::Fence => Action::Fence,
            AtomicAction::Wait => Action::Wait,
            AtomicAction::Signal => Action::Signal,
        }
    }
}

impl From<MemoryOrder> for Ordering {
    fn from(order: MemoryOrder) -> Ordering {
        match order {
            MemoryOrder::Relaxed => Ordering::Relaxed,
            MemoryOrder::Consume | MemoryOrder::Acquire => Ordering::Acquire,
            MemoryOrder::Release => Ordering::Release,
            MemoryOrder::AcquireRelease => Ordering::AcqRel,
            MemoryOrder::SequentiallyConsistent => Ordering::SeqCst,
        }
    }
}

/// The frame in which an operation's ordering is written: the first outside the standard library's atomic types.
pub fn frame_specifying_ordering(stack: &[Frame]) -> Option<&Frame> {
    let is_wrapper = |frame: &Frame| frame.of_system() && frame.file.contains("atomic");
    stack.iter().find(|frame| frame.line > 0 && !is_wrapper(frame))
}

impl Operation {
    /// The frame in which this operation's ordering is written: the first outside the standard library's atomic types.
    pub fn source_frame(&self) -> Option<&Frame> {
        frame_specifying_ordering(&self.stack)
    }

    /// Whether both operations are of the same kind and at the same source location.
    pub fn is_same_in_source(&self, other: &Operation) -> bool {
        self.action == other.action && self.source_frame().map(Frame::place) == other.source_frame().map(Frame::place)
    }

    /// Describes the operation by its ordering, kind and location, as in `relaxed load at a.c:3`.
    fn describe_with_location(&self) -> String {
        let at = self.source_frame().map(|frame| format!(" at {}", frame.place()));
        let (ordering, action) = (crate::schema::name(&self.ordering), crate::schema::name(&self.action));
        format!("{ordering} {action}{}", at.unwrap_or_default())
    }
}

impl StaleRead {
    /// Whether this is a weak compare-exchange that fails although the values are equal.
    pub(crate) fn is_spurious_failure(&self) -> bool {
        self.load.action == Action::ReadModifyWrite && self.missed.is_none() && self.value == self.newest
    }
}

impl WeakMemory {
    /// Explains the stale reads, reordered stores and spurious events of the run, line by line.
    pub fn explanation_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        // A loop makes the same stale read in each round.
        let is_first = |(index, read): &(usize, &StaleRead)| {
            let is_same =
                |other: &StaleRead| other.load.thread == read.load.thread && other.load.is_same_in_source(&read.load);
            !self.stale_reads[..*index].iter().any(is_same)
        };
        for (_, read) in self.stale_reads.iter().enumerate().filter(is_first) {
            let (thread, variable, load) = (
                who(read.load.thread),
                &read.variable,
                read.load.describe_with_location(),
            );
            if matches!(read.load.action, Action::Wait | Action::Signal) {
                let stack = &read.load.stack;
                let call = stack
                    .iter()
                    .find(|frame| frame.line > 0 && !frame.of_system())
                    .or(stack.first());
                let at = call.map(|frame| format!(" at {}", frame.place())).unwrap_or_default();
                lines.push(match read.load.action {
                    Action::Wait => format!("{thread} wakes up spuriously from its wait{at}"),
                    _ => format!("{thread}'s signal{at} does not wake the thread that has waited longest"),
                });
                continue;
            }
            let variable = match variable {
                Name::Variable(_) => variable.to_string(),
                _ => format!("the atomic {variable}"),
            };
            if read.is_spurious_failure() {
                lines.push(format!(
                    "{thread}'s weak compare-exchange on {variable} fails spuriously ({load})"
                ));
                continue;
            }
            let [value, newest] = [read.value, read.newest].map(format_atomic_value);
            if read.load.action != Action::Load {
                let write = match read.load.action {
                    Action::Store => format!("stores {value} to {variable}"),
                    _ => format!("updates an old value of {variable} to {value}"),
                };
                lines.push(format!("{thread} {write}, but it keeps the value {newest} ({load})"));
                let earlier =
                    |store: &Operation| format!("{}'s earlier {}", who(store.thread), store.describe_with_location());
                lines.extend(
                    read.missed
                        .iter()
                        .map(|store| format!("  {} takes effect after it", earlier(store))),
                );
                continue;
            }
            // A later store may have put the old value back.
            let instead = if value == newest {
                String::new()
            } else {
                format!(", not {newest}")
            };
            lines.push(format!(
                "{thread} reads the old value {value} of {variable}{instead} ({load})"
            ));
            let missed = read.missed.iter();
            lines.extend(
                missed.map(|store| format!("  it misses {}'s {}", who(store.thread), store.describe_with_location())),
            );
        }
        if self
            .stale_reads
            .iter()
            .all(|read| matches!(read.load.action, Action::Wait | Action::Signal))
        {
            return lines;
        }
        lines.push(String::from(match self.on_x86 {
            true => "x86-64 can do this: the store waits in a store buffer",
            false => "this run needs a processor like ARM, or a compiler that reorders; `--memory-model tso` checks x86-64 alone",
        }));
        lines
    }

    /// One line of advice for each memory ordering that should be made stronger.
    pub fn ordering_advice_lines(&self) -> Vec<String> {
        let change = |change: &Change| {
            let to = crate::schema::name(&change.to);
            format!("make the {} {to}", change.operation.describe_with_location())
        };
        self.strengthening.iter().map(change).collect()
    }

    /// What to do about spurious failures and wake-ups, line by line.
    pub fn spurious_event_advice_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        // Beside other weak behaviour, a spurious failure mostly only delays a thread that retries.
        if !self.stale_reads.is_empty() && self.stale_reads.iter().all(StaleRead::is_spurious_failure) {
            lines.push("use the strong compare-exchange, or allow for a spurious failure".into());
        }
        if self.stale_reads.iter().any(|read| read.load.action == Action::Wait) {
            lines.push("wait in a loop that checks the condition again".into());
        }
        lines
    }

    /// The atomic operations that the finding is about: first those whose ordering should change, then the stale reads.
    pub fn involved_operations(&self) -> impl Iterator<Item = &Operation> {
        let changed = self.strengthening.iter().map(|change| &change.operation);
        changed.chain(self.stale_reads.iter().map(|read| &read.load))
    }
}

fn format_atomic_value(value: u64) -> String {
    crate::text::value(&value.to_le_bytes(), 8).unwrap_or_default()
}
