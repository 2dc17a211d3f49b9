//! The reasons why a warning is, or is not, confident (probably a real race).

use crate::contexts::guarded_access::ClassKey;
use crate::domain::access_path::Site;
use crate::domain::guard::GuardName;
use deadheat_ir::FunctionId;

/// Whether a static race warning is probably a real race, with the evidence for it or the reason for doubt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Confidence {
    /// The warning was not assessed: another pair represents its variable or field, or it has no known variable or field.
    #[default]
    Unassessed,
    /// The warning is the highest-ranked pair of accesses to its variable or field, but no pair there is probably a real race.
    Doubted(LowConfidenceReason),
    /// The warning is probably a real race.
    Confident(RaceEvidence),
}

/// The evidence that a warning is a real race.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RaceEvidence {
    /// Real runs of the program (a hunt) proved a race between the two source lines.
    Proven,
    /// The source declares this lock for the variable or field, and one of the two accesses does not hold it.
    Declared(String),
    /// Other accesses to the variable or field hold a lock that one of the two racing accesses does not hold.
    Outlier(Box<LockingRule>),
    /// The variable is volatile, or a loop polls it, while another thread writes it.
    Polled,
    /// Several threads run the code that writes the variable.
    SeveralWriters,
    /// Nothing that the two threads do could order the accesses.
    Unordered,
    /// A signal handler writes a variable that is not volatile.
    SignalHandler,
}

impl RaceEvidence {
    /// How strong this evidence of a race is, as a sort key. Warnings with higher values are listed first.
    pub(crate) fn strength_rank(&self) -> u8 {
        match self {
            RaceEvidence::Proven => 6,
            RaceEvidence::Declared(_) => 5,
            RaceEvidence::Outlier(_) => 4,
            RaceEvidence::SeveralWriters => 3,
            RaceEvidence::Polled => 2,
            RaceEvidence::Unordered => 1,
            RaceEvidence::SignalHandler => 0,
        }
    }
}

/// An inferred locking rule: the lock that most accesses to a variable or field hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockingRule {
    /// The lock that protects the variable or field.
    pub lock: GuardName,
    /// An access that holds the lock, from which the lock's name can be derived.
    pub example: (ClassKey, Site),
    /// The number of source lines that access the variable or field with the lock held.
    pub holding: usize,
    /// The number of source lines that access the variable or field, apart from its initialisation.
    pub total: usize,
    /// Whether `holding` and `total` count only lines that write.
    pub counts_writes: bool,
}

/// Why a pair of accesses does not count as a probably real race. A later variant applies only to a pair that passed the checks of the
/// earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LowConfidenceReason {
    /// No locking rule or usage pattern suggests a race.
    NoEvidence,
    /// An access is reached only through an unresolved indirect call, a failure path, initialisation or teardown, or the race is marked as
    /// intended.
    Route,
    /// One of the two accesses is in a signal handler.
    SignalHandler,
    /// The two threads may never run together.
    Threads,
    /// A lock that the analysis cannot identify may protect both accesses.
    Locks,
    /// One access happens before the other thread is created, or after a join.
    Phase,
    /// The object may belong to one thread at a time.
    Ownership,
    /// A flag, queue or condition variable may order the accesses.
    HandOff,
    /// Real runs (a hunt) tried to reverse the synchronisation that passes the data between the two lines, and the accesses stayed ordered.
    Tested,
}

/// The calls that lead from the start of a thread to an access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The function that the thread starts with.
    pub start: FunctionId,
    /// The calls, innermost first.
    pub calls: Vec<Site>,
}
