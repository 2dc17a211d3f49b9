//! The searches and special rules that a developer can turn off, one at a time, to measure what each is worth.
//!
//! `cargo xtask bench corpus ablation` names the rule in [`VARIABLE`]. A hunt without a rule prints a notice but can still be
//! complete, so the variable is no option for users.

/// The environment variable that names the rule which is off.
pub const VARIABLE: &str = "DEADHEAT_INTERNAL_ABLATION";

/// The environment variable by which the corpus asks for each test of a suite to end at its first proof.
pub const FIRST_PROOF_VARIABLE: &str = "DEADHEAT_INTERNAL_FIRST_PROOF";

/// A search or a special rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Runs that pause threads at untested edges. The fixed and the random detection schedules remain.
    EdgeTests,
    /// Directed runs that belong to no proof.
    Directed,
    /// Random schedules without detection.
    Random,
    /// The exhaustive search.
    Exhaustive,
    /// Runs with stale reads and spurious wake-ups.
    StaleReads,
    /// Runs that look for uses of freed blocks.
    FreedUses,
    /// Tests of the edges between calls of the C library.
    CallEdges,
    /// Tests of the edges between racing accesses.
    AccessEdges,
    /// The separate search of a long test's beginning.
    Beginning,
    /// The fixed schedule that prefers the newest thread.
    Newest,
    /// The fixed schedule with short time slices.
    ShortSlices,
    /// The fixed schedule that brings all threads to their first locks together.
    Abreast,
    /// A run of its own for each edge to a `free`.
    EdgesToFree,
    /// Runs for single edges, for pairs of edges, and with overlapping pauses.
    EdgePairs,
    /// Pauses at sampled edges in random detection schedules.
    SampledPauses,
}

impl Rule {
    /// Every rule with its name.
    pub const ALL: [(Rule, &str); 15] = [
        (Rule::EdgeTests, "edge-tests"),
        (Rule::Directed, "directed"),
        (Rule::Random, "random"),
        (Rule::Exhaustive, "exhaustive"),
        (Rule::StaleReads, "stale-reads"),
        (Rule::FreedUses, "freed-uses"),
        (Rule::CallEdges, "call-edges"),
        (Rule::AccessEdges, "access-edges"),
        (Rule::Beginning, "beginning"),
        (Rule::Newest, "newest"),
        (Rule::ShortSlices, "short-slices"),
        (Rule::Abreast, "abreast"),
        (Rule::EdgesToFree, "edges-to-free"),
        (Rule::EdgePairs, "edge-pairs"),
        (Rule::SampledPauses, "sampled-pauses"),
    ];

    /// The rule with this name.
    pub fn named(name: &str) -> Option<Rule> {
        let known = Rule::ALL.into_iter().find(|(_, known)| *known == name);
        known.map(|(rule, _)| rule)
    }
}
