//! What the exhaustive search has covered, and why that is not everything.

use crate::text::count;
use serde::{Deserialize, Serialize};

/// The memory model under which executions were enumerated: sequential consistency, x86's total store order, or C11.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum MemoryModel {
    Sc,
    Tso,
    C11,
}

impl From<deadheat_model::weak::MemoryModel> for MemoryModel {
    fn from(model: deadheat_model::weak::MemoryModel) -> MemoryModel {
        match model {
            deadheat_model::weak::MemoryModel::Sc => MemoryModel::Sc,
            deadheat_model::weak::MemoryModel::Tso => MemoryModel::Tso,
            deadheat_model::weak::MemoryModel::C11 => MemoryModel::C11,
        }
    }
}

/// Why a search is not exhaustive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Shortfall {
    /// The effort level or the budget allowed only some of the executions to be run.
    Unfinished,
    /// The effort level or the budget did not allow the exhaustive search to begin.
    NotTried,
    /// A run failed, had a race, or was stopped.
    Failure,
    /// Some runs did not follow their schedules.
    Diverged,
    /// A run has more than 10,000 events.
    TooLong,
    /// Threads use descriptors, signals or other processes.
    External,
    /// Code without instrumentation may synchronise.
    UnseenCode,
    /// The program uses a kind of synchronisation, or a C library call, that the exhaustive search does not model.
    Unmodelled,
    /// Threads access one atomic variable with different sizes.
    MixedSizes,
    /// The program has a loop that the search can neither unroll nor treat as a spin-wait.
    Loop,
}

impl Shortfall {
    fn explanation(self) -> &'static str {
        match self {
            Shortfall::Unfinished => "schedules are left",
            Shortfall::NotTried => "the search did not begin",
            Shortfall::Failure => "a run failed, had a race or was stopped",
            Shortfall::Diverged => "some runs could not follow their schedules",
            Shortfall::TooLong => "a run has more than 10,000 events",
            Shortfall::External => "its threads use descriptors, signals or other processes",
            Shortfall::UnseenCode => "code without instrumentation may synchronise its threads",
            Shortfall::Unmodelled => {
                "it uses something that has no model: a timed lock, cancellation, a query of a thread or a semaphore, or a rare library call"
            }
            Shortfall::MixedSizes => {
                "its threads access one atomic variable with different sizes, as libstdc++ does with a weak_ptr"
            }
            Shortfall::Loop => "a loop can be neither unrolled nor taken as a wait",
        }
    }
}

/// The executions that were enumerated. For several tests or shards, the numbers are sums.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Executions {
    /// The number of distinct executions that were run.
    pub count: u64,
    /// The estimated total number of distinct executions of the program.
    pub estimate: u64,
    /// The memory model under which the executions were enumerated.
    pub memory_model: MemoryModel,
    /// The limit on spurious wake-ups, spurious compare-and-swap failures and early timeouts in one execution.
    pub max_spurious: u32,
    /// The number of places in loops that were treated as spin-waits instead of being unrolled.
    pub spin_loops: u32,
    /// A timeout of more than two seconds was not allowed to expire while other threads could run.
    pub has_long_timeouts: bool,
    /// Whether the search applied its bound on stale reads: a loop may miss a store at most three times in a row.
    pub limits_stale_reads: bool,
    /// For an unfinished search: all executions with at most this many preemptions and missed stores (stale reads) were run.
    pub preemptions: Option<u32>,
    /// The number of runs that did not follow their planned schedules.
    pub diverged: u64,
    /// Why the search is not exhaustive; none if every execution was made.
    pub shortfall: Option<Shortfall>,
    /// Whether the user explicitly requested an exhaustive search.
    pub was_asked_for: bool,
    /// The number of searches, of different tests or shards, whose figures are summed up here.
    pub searches: u32,
    /// The number of shards among which one search is split.
    pub shards: u32,
}

impl Executions {
    /// The figures of an exhaustive search that did not begin.
    pub fn not_started(memory_model: MemoryModel, max_spurious: u32) -> Executions {
        Executions {
            count: 0,
            estimate: 0,
            memory_model,
            max_spurious,
            spin_loops: 0,
            has_long_timeouts: false,
            limits_stale_reads: false,
            preemptions: None,
            diverged: 0,
            shortfall: Some(Shortfall::NotTried),
            was_asked_for: false,
            searches: 1,
            shards: 1,
        }
    }

    /// Whether every execution was made, in all shards.
    pub fn is_exhaustive(&self) -> bool {
        self.shortfall.is_none() && self.searches >= self.shards
    }

    /// Combines the figures of two exhaustive searches. Counts are added, and the weaker of the two guarantees is kept.
    pub fn combined_with(self, other: Executions) -> Executions {
        let bound = |of: &Executions| of.shortfall.map(|_| of.preemptions);
        Executions {
            count: self.count + other.count,
            estimate: self.estimate.saturating_add(other.estimate),
            memory_model: self.memory_model.min(other.memory_model),
            max_spurious: self.max_spurious.min(other.max_spurious),
            spin_loops: self.spin_loops + other.spin_loops,
            has_long_timeouts: self.has_long_timeouts || other.has_long_timeouts,
            limits_stale_reads: self.limits_stale_reads || other.limits_stale_reads,
            preemptions: bound(&self).into_iter().chain(bound(&other)).min().flatten(),
            diverged: self.diverged + other.diverged,
            shortfall: self.shortfall.max(other.shortfall),
            was_asked_for: self.was_asked_for || other.was_asked_for,
            searches: self.searches + other.searches,
            shards: self.shards.max(other.shards),
        }
    }

    /// Describes a finished exhaustive search for the report: the number of schedules, the memory model, and the bounds that applied.
    pub fn describe_full_coverage(&self) -> String {
        let schedules = match self.count {
            1 => "the only distinct schedule".into(),
            all => format!("all {all} distinct schedules"),
        };
        let model = match self.memory_model {
            MemoryModel::Sc => "sequential consistency",
            MemoryModel::Tso => "the memory model of x86",
            MemoryModel::C11 => "the C11 memory model",
        };
        let spurious = match self.max_spurious {
            0 => "no spurious wake-up, weak CAS failure or timeout".into(),
            most => format!("at most {most} spurious wake-up, weak CAS failure or timeout each"),
        };
        let bounds = [
            (self.spin_loops > 0, ", spin loops taken as waits"),
            (self.limits_stale_reads, ", at most 3 stale rounds of a loop"),
            (self.has_long_timeouts, ", no timeout over 2 s expires"),
        ];
        let bounds: String = bounds
            .into_iter()
            .filter(|(is_reached, _)| *is_reached)
            .map(|(_, words)| words)
            .collect();
        format!("{schedules} under {model}, with {spurious}{bounds}")
    }

    /// If the user asked for an exhaustive search and it is incomplete, describes what it covered and why that is not everything.
    pub fn describe_partial_coverage(&self) -> Option<String> {
        let made = match self.shortfall.filter(|_| self.was_asked_for) {
            None if self.was_asked_for && !self.is_exhaustive() => {
                return Some(format!("this shard's {} tried", count(self.count, "distinct schedule")));
            }
            None => return None,
            Some(Shortfall::Unfinished) => {
                format!(
                    "{} of about {} tried",
                    self.count,
                    count(self.estimate, "distinct schedule")
                )
            }
            Some(why) => format!("not every schedule was tried, because {}", why.explanation()),
        };
        let bound = self.preemptions.map(|most| match most {
            0 => " (all without a preemption or a missed store)".into(),
            _ => format!(
                " (all with at most {} or missed stores)",
                count(most.into(), "preemption")
            ),
        });
        Some(made + &bound.unwrap_or_default())
    }
}
