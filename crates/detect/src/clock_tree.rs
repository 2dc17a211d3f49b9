//! The components of a vector clock beyond its first threads, as a persistent tree.
//!
//! With thousands of threads most clocks are copies of another clock that differ in a few components. Clocks share
//! the nodes in which they agree, so a copy costs one pointer, a changed component copies one path, and a join skips
//! the shared nodes. A join keeps the other clock's node wherever that is the result, so that sharing is not lost.
//!
//! The component that was set last stays outside the tree. It is mostly the thread's own, which advances at every release,
//! right after the tree has been shared with the release's clock.

use crate::vector_clock::Epoch;
use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::vec::Vec;

/// The number of clock components in a leaf. With `CHILDREN_PER_BRANCH` children in a branch, any node fits in 128 bytes with tag and reference counts.
const COMPONENTS_PER_LEAF: usize = 24;
const CHILDREN_PER_BRANCH: usize = 12;
/// The number of clock components in the subtree of one root.
const COMPONENTS_PER_ROOT: usize = COMPONENTS_PER_LEAF * CHILDREN_PER_BRANCH * CHILDREN_PER_BRANCH;

/// A subtree; `None` if all its components are 0.
type ClockSubtree = Option<Rc<ClockTreeNode>>;

#[derive(Clone, Debug)]
enum ClockTreeNode {
    Leaf([Epoch; COMPONENTS_PER_LEAF]),
    Branch([ClockSubtree; CHILDREN_PER_BRANCH]),
}

/// Vector clock components by index; missing ones are 0. Most runs have few threads, so an unused tree takes a single word.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClockTree(Option<Box<EpochTreeWithPendingUpdate>>);

#[derive(Clone, Debug, Default)]
struct EpochTreeWithPendingUpdate {
    tree: PersistentEpochTree,
    /// The index and epoch of the component that was set last. It overrides the tree's value, and is never less than that value.
    latest: Option<(usize, Epoch)>,
}

impl ClockTree {
    pub const fn new() -> ClockTree {
        ClockTree(None)
    }

    #[inline]
    fn non_empty_tree(&self) -> Option<&EpochTreeWithPendingUpdate> {
        self.0
            .as_deref()
            .filter(|c| c.latest.is_some() || !c.tree.roots.is_empty())
    }

    /// Whether no component was set since the last [`clear`](Self::clear).
    #[inline]
    pub fn is_unused(&self) -> bool {
        self.non_empty_tree().is_none()
    }

    pub fn clear(&mut self) {
        if let Some(mine) = &mut self.0 {
            mine.tree.roots.clear();
            mine.latest = None;
        }
    }

    /// Makes `self` a copy of `other`, reusing the memory that `self` has allocated.
    pub fn copy_from(&mut self, other: &ClockTree) {
        let Some(theirs) = other.non_empty_tree() else {
            return self.clear();
        };
        let mine = self.0.get_or_insert_default();
        if !mine.tree.shares_all_nodes_with(&theirs.tree) {
            mine.tree.roots.clone_from(&theirs.tree.roots);
        }
        mine.latest = theirs.latest;
    }

    #[inline]
    pub fn get(&self, index: usize) -> Epoch {
        self.0.as_ref().map_or(0, |mine| mine.epoch_at(index))
    }

    pub fn set(&mut self, index: usize, epoch: Epoch) {
        let before = self.get(index);
        if epoch == before {
            return;
        }
        let mine = self.0.get_or_insert_default();
        if let Some((at, epoch)) = mine.latest.replace((index, epoch)).filter(|(at, _)| *at != index) {
            mine.tree.set_epoch(at, epoch);
        }
        if epoch < before {
            mine.tree.set_epoch(index, epoch);
        }
    }

    /// Takes the maximum of each component; returns whether any grew.
    pub fn join(&mut self, other: &ClockTree) -> bool {
        let Some(theirs) = other.non_empty_tree() else {
            return false;
        };
        let mine = self.0.get_or_insert_default();
        let mut grew = false;
        if !mine.tree.shares_all_nodes_with(&theirs.tree) {
            if let Some((at, epoch)) = mine
                .latest
                .take_if(|(at, _)| theirs.tree.epoch_at(*at) > mine.tree.epoch_at(*at))
            {
                mine.tree.set_epoch(at, epoch);
            }
            grew = mine.tree.join_componentwise(&theirs.tree);
        }
        if let Some((index, epoch)) = theirs.latest.filter(|(index, epoch)| *epoch > mine.epoch_at(*index)) {
            match mine.latest {
                Some((at, _)) if at != index => mine.tree.set_epoch(index, epoch),
                _ => mine.latest = theirs.latest,
            }
            grew = true;
        }
        grew
    }

    /// Whether every component of `self` is at least the corresponding component of `other`.
    pub fn covers(&self, other: &ClockTree) -> bool {
        !self.clone().join(other)
    }

    /// Whether all components are 0.
    pub fn is_zero(&self) -> bool {
        self.non_empty_tree().is_none_or(|mine| {
            mine.latest.is_none_or(|(_, epoch)| epoch == 0)
                && mine.tree.roots.iter().all(|root| subtree_dominates(&None, root))
        })
    }
}

impl EpochTreeWithPendingUpdate {
    #[inline]
    fn epoch_at(&self, index: usize) -> Epoch {
        match self.latest {
            Some((at, epoch)) if at == index => epoch,
            _ => self.tree.epoch_at(index),
        }
    }
}

#[derive(Clone, Debug, Default)]
struct PersistentEpochTree {
    roots: Vec<ClockSubtree>,
}

impl PersistentEpochTree {
    /// Whether `self` and `other` share all their nodes.
    fn shares_all_nodes_with(&self, other: &PersistentEpochTree) -> bool {
        let node = |link: &ClockSubtree| link.as_ref().map(Rc::as_ptr);
        self.roots.iter().map(node).eq(other.roots.iter().map(node))
    }

    fn epoch_at(&self, index: usize) -> Epoch {
        let mut link = self.roots.get(index / COMPONENTS_PER_ROOT).unwrap_or(&None);
        for span in [COMPONENTS_PER_LEAF * CHILDREN_PER_BRANCH, COMPONENTS_PER_LEAF] {
            let Some(ClockTreeNode::Branch(children)) = link.as_deref() else {
                return 0;
            };
            link = &children[index / span % CHILDREN_PER_BRANCH];
        }
        match link.as_deref() {
            Some(ClockTreeNode::Leaf(epochs)) => epochs[index % COMPONENTS_PER_LEAF],
            _ => 0,
        }
    }

    fn set_epoch(&mut self, index: usize, epoch: Epoch) {
        if self.epoch_at(index) == epoch {
            return;
        }
        if self.roots.len() <= index / COMPONENTS_PER_ROOT {
            self.roots.resize(index / COMPONENTS_PER_ROOT + 1, None);
        }
        set_epoch_in_subtree(
            &mut self.roots[index / COMPONENTS_PER_ROOT],
            COMPONENTS_PER_ROOT,
            index % COMPONENTS_PER_ROOT,
            epoch,
        );
    }

    fn join_componentwise(&mut self, other: &PersistentEpochTree) -> bool {
        if self.roots.len() < other.roots.len() {
            self.roots.resize(other.roots.len(), None);
        }
        join_subtrees_pairwise(&mut self.roots, &other.roots)
    }
}

fn set_epoch_in_subtree(link: &mut ClockSubtree, span: usize, index: usize, epoch: Epoch) {
    let node = link.get_or_insert_with(|| {
        Rc::new(match span {
            COMPONENTS_PER_LEAF => ClockTreeNode::Leaf([0; COMPONENTS_PER_LEAF]),
            _ => ClockTreeNode::Branch(Default::default()),
        })
    });
    match Rc::make_mut(node) {
        ClockTreeNode::Leaf(epochs) => epochs[index] = epoch,
        ClockTreeNode::Branch(children) => {
            let span = span / CHILDREN_PER_BRANCH;
            set_epoch_in_subtree(&mut children[index / span], span, index % span, epoch);
        }
    }
}

fn subtree_dominates(mine: &ClockSubtree, theirs: &ClockSubtree) -> bool {
    match (mine.as_deref(), theirs.as_deref()) {
        (_, None) => true,
        (Some(a), Some(b)) if core::ptr::eq(a, b) => true,
        (Some(ClockTreeNode::Leaf(a)), Some(ClockTreeNode::Leaf(b))) => a.iter().zip(b).all(|(a, b)| a >= b),
        (Some(ClockTreeNode::Branch(a)), Some(ClockTreeNode::Branch(b))) => {
            a.iter().zip(b).all(|(a, b)| subtree_dominates(a, b))
        }
        (_, Some(ClockTreeNode::Leaf(b))) => *b == [0; COMPONENTS_PER_LEAF],
        (_, Some(ClockTreeNode::Branch(b))) => b.iter().all(|b| subtree_dominates(&None, b)),
    }
}

fn join_subtrees_pairwise(mine: &mut [ClockSubtree], theirs: &[ClockSubtree]) -> bool {
    let mut grew = false;
    for (mine, theirs) in mine.iter_mut().zip(theirs) {
        grew |= join_subtree(mine, theirs);
    }
    grew
}

fn join_subtree(mine: &mut ClockSubtree, theirs: &ClockSubtree) -> bool {
    let grows = !subtree_dominates(mine, theirs);
    if subtree_dominates(theirs, mine) {
        mine.clone_from(theirs);
    } else if let (true, Some(mine), Some(theirs)) = (grows, mine, theirs) {
        match (Rc::make_mut(mine), &**theirs) {
            (ClockTreeNode::Leaf(a), ClockTreeNode::Leaf(b)) => {
                a.iter_mut().zip(b).for_each(|(a, b)| *a = (*a).max(*b))
            }
            (ClockTreeNode::Branch(a), ClockTreeNode::Branch(b)) => _ = join_subtrees_pairwise(a, b),
            // Nodes at the same depth are of the same kind.
            _ => {}
        }
    }
    grows
}
