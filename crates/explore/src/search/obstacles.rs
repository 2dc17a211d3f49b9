//! Counts the reasons why concolic exploration could not prune a path, that is, skip its branch flips as redundant with an earlier path.

/// The reason why a path could not be pruned by merging it into another. Later variants mean that the attempt came closer to a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    NoMatch,
    Untracked,
    State,
    Core,
}

/// The number of paths with new branches that were not pruned, by the reason why each path's closest attempt at a merge failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Obstacles {
    /// The number of paths for which no other path reaches one of their branches with the same call stack and earlier calls.
    pub no_match: u64,
    /// The number of paths not pruned because input became concrete, uninstrumented code ran, or the other path leads to a candidate.
    pub untracked: u64,
    /// The number of paths not pruned because memory that is used later differs from the other path, or too much memory differs.
    pub state: u64,
    /// The number of paths not pruned because a branch flip that is infeasible on the other path may be feasible on them.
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
