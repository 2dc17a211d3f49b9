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

/// The number of clock components in a leaf. With `FAN_OUT` children in a branch, any node fits in 128 bytes with tag and reference counts.
const LEAF: usize = 24;
const FAN_OUT: usize = 12;
/// The number of clock components in the subtree of one root.
const ROOT: usize = LEAF * FAN_OUT * FAN_OUT;

/// A subtree; `None` if all its components are 0.
type Link = Option<Rc<Node>>;

#[derive(Clone, Debug)]
enum Node {
    Leaf([Epoch; LEAF]),
    Branch([Link; FAN_OUT]),
}

/// Vector clock components by index; missing ones are 0. Most runs have few threads, so an unused tree takes a single word.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClockTree(Option<Box<Components>>);

#[derive(Clone, Debug, Default)]
struct Components {
    tree: Tree,
    /// The index and epoch of the component that was set last. It overrides the tree's value, and is never less than that value.
    latest: Option<(usize, Epoch)>,
}

impl ClockTree {
    pub const fn new() -> ClockTree {
        ClockTree(None)
    }

    #[inline]
    fn used(&self) -> Option<&Components> {
        self.0
            .as_deref()
            .filter(|c| c.latest.is_some() || !c.tree.roots.is_empty())
    }

    /// Whether no component was set since the last [`clear`](Self::clear).
    #[inline]
    pub fn is_unused(&self) -> bool {
        self.used().is_none()
    }

    pub fn clear(&mut self) {
        if let Some(mine) = &mut self.0 {
            mine.tree.roots.clear();
            mine.latest = None;
        }
    }

    /// Becomes a copy of `other`, keeping its memory.
    pub fn copy_from(&mut self, other: &ClockTree) {
        let Some(theirs) = other.used() else {
            return self.clear();
        };
        let mine = self.0.get_or_insert_default();
        if !mine.tree.is_same(&theirs.tree) {
            mine.tree.roots.clone_from(&theirs.tree.roots);
        }
        mine.latest = theirs.latest;
    }

    #[inline]
    pub fn get(&self, index: usize) -> Epoch {
        self.0.as_ref().map_or(0, |mine| mine.get(index))
    }

    pub fn set(&mut self, index: usize, epoch: Epoch) {
        let before = self.get(index);
        if epoch == before {
            return;
        }
        let mine = self.0.get_or_insert_default();
        if let Some((at, epoch)) = mine.latest.replace((index, epoch)).filter(|(at, _)| *at != index) {
            mine.tree.set(at, epoch);
        }
        if epoch < before {
            mine.tree.set(index, epoch);
        }
    }

    /// Takes the maximum of each component; returns whether any grew.
    pub fn join(&mut self, other: &ClockTree) -> bool {
        let Some(theirs) = other.used() else { return false };
        let mine = self.0.get_or_insert_default();
        let mut grew = false;
        if !mine.tree.is_same(&theirs.tree) {
            if let Some((at, epoch)) = mine.latest.take_if(|(at, _)| theirs.tree.get(*at) > mine.tree.get(*at)) {
                mine.tree.set(at, epoch);
            }
            grew = mine.tree.join(&theirs.tree);
        }
        if let Some((index, epoch)) = theirs.latest.filter(|(index, epoch)| *epoch > mine.get(*index)) {
            match mine.latest {
                Some((at, _)) if at != index => mine.tree.set(index, epoch),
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
        self.used().is_none_or(|mine| {
            mine.latest.is_none_or(|(_, epoch)| epoch == 0) && mine.tree.roots.iter().all(|root| covers(&None, root))
        })
    }
}

impl Components {
    #[inline]
    fn get(&self, index: usize) -> Epoch {
        match self.latest {
            Some((at, epoch)) if at == index => epoch,
            _ => self.tree.get(index),
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Tree {
    roots: Vec<Link>,
}

impl Tree {
    /// Whether `self` and `other` share all their nodes.
    fn is_same(&self, other: &Tree) -> bool {
        let node = |link: &Link| link.as_ref().map(Rc::as_ptr);
        self.roots.iter().map(node).eq(other.roots.iter().map(node))
    }

    fn get(&self, index: usize) -> Epoch {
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

    fn set(&mut self, index: usize, epoch: Epoch) {
        if self.get(index) == epoch {
            return;
        }
        if self.roots.len() <= index / ROOT {
            self.roots.resize(index / ROOT + 1, None);
        }
        set(&mut self.roots[index / ROOT], ROOT, index % ROOT, epoch);
    }

    fn join(&mut self, other: &Tree) -> bool {
        if self.roots.len() < other.roots.len() {
            self.roots.resize(other.roots.len(), None);
        }
        join_all(&mut self.roots, &other.roots)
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
