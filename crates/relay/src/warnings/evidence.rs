//! The reasons why a warning is, or is not, confident (probably a real race).

use crate::contexts::guarded_access::ClassKey;
use crate::domain::access_path::Site;
use crate::domain::guard::GuardName;
use deadheat_ir::FunctionId;

/// The assessment of a warning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Confidence {
    /// The warning was not assessed: another pair represents its variable or field, or it has no known variable or field.
    #[default]
    Unassessed,
    /// The warning is the best pair of a variable or field that has no confident pair.
    Doubted(Doubt),
    /// The warning is probably a real race.
    Confident(Evidence),
}

/// The evidence that a warning is a real race.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// A hunt proved a race between the two lines.
    Proven,
    /// The source declares this lock for the variable or field, and one of the two accesses does not hold it.
    Declared(String),
    /// Other accesses hold a lock that one side does not hold.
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

impl Evidence {
    /// The sort key of confident warnings. Those with higher values are listed first.
    pub(crate) fn strength(&self) -> u8 {
        match self {
            Evidence::Proven => 6,
            Evidence::Declared(_) => 5,
            Evidence::Outlier(_) => 4,
            Evidence::SeveralWriters => 3,
            Evidence::Polled => 2,
            Evidence::Unordered => 1,
            Evidence::SignalHandler => 0,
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

/// Why a pair of accesses is not a confident warning. A later variant applies only to a pair that passed the checks of the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// No locking rule or usage pattern suggests a race.
    NoEvidence,
    /// An access is reached only through an unresolved indirect call, a failure path, initialisation or teardown, or the race is marked as
    /// intended.
    Route,
    /// One of the two accesses is in a signal handler.
    SignalHandler,
    /// The two threads may never run together.
    Threads,
    /// A lock that the analysis cannot match may protect both sides.
    Locks,
    /// One access happens before the other thread is created, or after a join.
    Phase,
    /// The object may belong to one thread at a time.
    Ownership,
    /// A flag, queue or condition variable may order the accesses.
    HandOff,
    /// A hunt tested the hand-off between the two lines, and the accesses stayed ordered.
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
