//! The searches and special rules that a developer can turn off, one at a time, to measure what each is worth.
//!
//! `cargo xtask bench corpus ablation` names the rule in [`VARIABLE`]. A hunt without a rule prints a notice but can still be
//! complete, so the variable is no option for users.

/// The environment variable that names the rule which is off.
pub const VARIABLE: &str = "DEADHEAT_INTERNAL_ABLATION";

/// The environment variable by which the corpus benchmark asks for each test of a suite to end at its first proven bug.
pub const FIRST_PROOF_VARIABLE: &str = "DEADHEAT_INTERNAL_FIRST_PROOF";

/// A search or a special rule of the planner that can be turned off to measure its effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Runs that replay a schedule up to an untested pair of conflicting operations, and pause there. Other detection runs remain.
    EdgeTests,
    /// Runs that pause threads at a race candidate's accesses, other than those that belong to a proof.
    Directed,
    /// Random schedules without detection.
    Random,
    /// The exhaustive search.
    Exhaustive,
    /// Runs with stale reads and spurious wake-ups.
    StaleReads,
    /// Runs that look for uses of freed blocks.
    FreedUses,
    /// Runs that reverse the order of conflicting C library calls in different threads.
    CallEdges,
    /// Runs in which timers expire early, and signals arrive inside critical sections.
    EarlySignals,
    /// The separate search that covers only the first part of a long test's execution.
    Beginning,
    /// Once a long test's first part was searched, very costly full runs are only used to reverse conflicting operations.
    CostlyRuns,
    /// Pausing several threads at random and resuming them in random order, in the initial schedules and in later ones like them.
    RankedPauses,
    /// The runs that always prefer the most recently created thread.
    Newest,
    /// The schedule whose pauses wait much longer than the first run took.
    LongLag,
    /// A separate run for each edge (pair of conflicting operations of two threads) whose later operation is a `free`.
    EdgesToFree,
    /// A separate run for each edge (pair of conflicting operations of two threads) that does not end in a `free`.
    SingleEdges,
    /// Runs that test one pair of conflicting locations with a short pause, which lasts only until the later operation has executed.
    Pairs,
}

impl Rule {
    /// Every rule with its name.
    pub const ALL: [(Rule, &str); 16] = [
        (Rule::EdgeTests, "edge-tests"),
        (Rule::Directed, "directed"),
        (Rule::Random, "random"),
        (Rule::Exhaustive, "exhaustive"),
        (Rule::StaleReads, "stale-reads"),
        (Rule::FreedUses, "freed-uses"),
        (Rule::CallEdges, "call-edges"),
        (Rule::EarlySignals, "early-signals"),
        (Rule::Beginning, "beginning"),
        (Rule::CostlyRuns, "costly-runs"),
        (Rule::RankedPauses, "ranked-pauses"),
        (Rule::Newest, "newest"),
        (Rule::LongLag, "long-lag"),
        (Rule::EdgesToFree, "edges-to-free"),
        (Rule::SingleEdges, "single-edges"),
        (Rule::Pairs, "pairs"),
    ];

    /// The rule with this name.
    pub fn named(name: &str) -> Option<Rule> {
        let known = Rule::ALL.into_iter().find(|(_, known)| *known == name);
        known.map(|(rule, _)| rule)
    }
}
