//! The components of a vector clock beyond its first threads, as a persistent tree.
//!
//! With thousands of threads most clocks are copies of another clock that differ in a few components. Clocks share
//! the nodes in which they agree, so a copy costs one pointer, a changed component copies one path, and a join skips
//! the shared nodes. A join keeps the other clock's node wherever that is the result, so that sharing is not lost.

use crate::vector_clock::Epoch;
use alloc::rc::Rc;
use alloc::vec::Vec;

/// Components of a leaf and children of a branch: with its tag and reference counts a node fits in 128 bytes.
const LEAF: usize = 24;
const FAN_OUT: usize = 12;
/// Components below one root.
const ROOT: usize = LEAF * FAN_OUT * FAN_OUT;

/// A subtree; `None` if all its components are 0.
type Link = Option<Rc<Node>>;

#[derive(Clone, Debug)]
enum Node {
    Leaf([Epoch; LEAF]),
    Branch([Link; FAN_OUT]),
}

/// Epochs by index; missing ones are 0.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClockTree {
    roots: Vec<Link>,
}

impl ClockTree {
    pub const fn new() -> ClockTree {
        ClockTree { roots: Vec::new() }
    }

    /// Whether no component was set since the last [`clear`](Self::clear).
    #[inline]
    pub fn is_unused(&self) -> bool {
        self.roots.is_empty()
    }

    pub fn clear(&mut self) {
        self.roots.clear();
    }

    pub fn get(&self, index: usize) -> Epoch {
        let mut link = self.roots.get(index / ROOT).unwrap_or(&None);
        for span in [LEAF * FAN_OUT, LEAF] {
            let Some(Node::Branch(children)) = link.as_deref() else {
                return 0;
            };
            link = &children[index / span % FAN_OUT];
        }
        match link.as_deref() {
            Some(Node::Leaf(epochs)) => epochs[index % LEAF],
            _ => 0,
        }
    }

    pub fn set(&mut self, index: usize, epoch: Epoch) {
        if self.get(index) == epoch {
            return;
        }
        if self.roots.len() <= index / ROOT {
            self.roots.resize(index / ROOT + 1, None);
        }
        set(&mut self.roots[index / ROOT], ROOT, index % ROOT, epoch);
    }

    /// Takes the maximum of each component; returns whether any grew.
    pub fn join(&mut self, other: &ClockTree) -> bool {
        if self.roots.len() < other.roots.len() {
            self.roots.resize(other.roots.len(), None);
        }
        join_all(&mut self.roots, &other.roots)
    }

    /// Whether no component of `other` is greater.
    pub fn covers(&self, other: &ClockTree) -> bool {
        let mine = self.roots.iter().chain(core::iter::repeat(&None));
        mine.zip(&other.roots).all(|(mine, theirs)| covers(mine, theirs))
    }
}

fn set(link: &mut Link, span: usize, index: usize, epoch: Epoch) {
    let node = link.get_or_insert_with(|| {
        Rc::new(match span {
            LEAF => Node::Leaf([0; LEAF]),
            _ => Node::Branch(Default::default()),
        })
    });
    match Rc::make_mut(node) {
        Node::Leaf(epochs) => epochs[index] = epoch,
        Node::Branch(children) => {
            let span = span / FAN_OUT;
            set(&mut children[index / span], span, index % span, epoch);
        }
    }
}

fn covers(mine: &Link, theirs: &Link) -> bool {
    match (mine.as_deref(), theirs.as_deref()) {
        (_, None) => true,
        (Some(a), Some(b)) if core::ptr::eq(a, b) => true,
        (Some(Node::Leaf(a)), Some(Node::Leaf(b))) => a.iter().zip(b).all(|(a, b)| a >= b),
        (Some(Node::Branch(a)), Some(Node::Branch(b))) => a.iter().zip(b).all(|(a, b)| covers(a, b)),
        (_, Some(Node::Leaf(b))) => *b == [0; LEAF],
        (_, Some(Node::Branch(b))) => b.iter().all(|b| covers(&None, b)),
    }
}

fn join_all(mine: &mut [Link], theirs: &[Link]) -> bool {
    let mut grew = false;
    for (mine, theirs) in mine.iter_mut().zip(theirs) {
        grew |= join(mine, theirs);
    }
    grew
}

fn join(mine: &mut Link, theirs: &Link) -> bool {
    let grows = !covers(mine, theirs);
    if covers(theirs, mine) {
        mine.clone_from(theirs);
    } else if let (true, Some(mine), Some(theirs)) = (grows, mine, theirs) {
        match (Rc::make_mut(mine), &**theirs) {
            (Node::Leaf(a), Node::Leaf(b)) => a.iter_mut().zip(b).for_each(|(a, b)| *a = (*a).max(*b)),
            (Node::Branch(a), Node::Branch(b)) => _ = join_all(a, b),
            // Nodes at the same depth are of the same kind.
            _ => {}
        }
    }
    grows
}
