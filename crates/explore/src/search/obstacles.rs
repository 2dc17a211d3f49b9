//! Why paths were not pruned.

/// What kept a path from being merged into another. A later variant came closer to a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    NoMatch,
    Untracked,
    State,
    Core,
}

/// Paths with new branches that were not pruned, each counted by its closest attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Obstacles {
    /// No other path reaches one of its branches with the same call stack and earlier calls.
    pub no_match: u64,
    /// Input became concrete, uninstrumented code ran, or the other path leads to a candidate.
    pub untracked: u64,
    /// Memory that is used later differs, or too much memory differs.
    pub state: u64,
    /// A flip that is infeasible on the other path may be feasible on this one.
    pub core: u64,
}

impl Obstacles {
    pub(super) fn count(&mut self, obstacle: Obstacle) {
        *match obstacle {
            Obstacle::NoMatch => &mut self.no_match,
            Obstacle::Untracked => &mut self.untracked,
            Obstacle::State => &mut self.state,
            Obstacle::Core => &mut self.core,
        } += 1;
    }
}
