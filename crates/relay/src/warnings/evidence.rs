//! Why a warning is confident, or why it is not.

use crate::contexts::guarded_access::ClassKey;
use crate::domain::access_path::Site;
use crate::domain::guard::GuardName;
use deadheat_ir::FunctionId;

/// The assessment of a warning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Confidence {
    /// Another pair stands for its place, or it has no place.
    #[default]
    Unassessed,
    /// It is the best pair of a place that has no confident pair.
    Doubted(Doubt),
    /// It is probably real.
    Confident(Evidence),
}

/// What speaks for a race.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// A hunt proved a race between the two lines.
    Proven,
    /// The source declares the lock of the place, and one side does not hold it.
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
    /// Orders the confident warnings: the higher, the earlier.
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

/// The lock that most accesses to a place hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockingRule {
    /// The lock.
    pub lock: GuardName,
    /// An access that holds it, from which the lock can be named.
    pub example: (ClassKey, Site),
    /// Source lines that access the place with the lock.
    pub holding: usize,
    /// Source lines that access the place, apart from its initialisation.
    pub total: usize,
    /// Whether the two numbers count only lines that write.
    pub counts_writes: bool,
}

/// Why a pair is not confident. A later variant is met only by a pair that passed the checks of the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// No locking rule or usage pattern supports it.
    NoEvidence,
    /// It needs an unresolved indirect call, a failure path, initialisation or teardown, or the race is marked as intended.
    Route,
    /// One side is a signal handler.
    SignalHandler,
    /// The two threads may never run together.
    Threads,
    /// A lock that the analysis cannot match may protect both sides.
    Locks,
    /// One side runs before the other thread is created, or after a join.
    Phase,
    /// The object may belong to one thread at a time.
    Ownership,
    /// A flag, queue or condition variable may order the accesses.
    HandOff,
    /// A hunt tested the hand-off between the two lines, and it held.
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
