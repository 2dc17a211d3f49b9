//! How control gets from the sides of branches to the lines of the source: a graph that the pass writes into the section
//! [`SECTION`] of a symbolic flavour. It is not loaded. Nodes are hashes, so the parts of all modules join by themselves; two
//! static functions of one name are one node.

/// Name of the section: edges, end to end.
pub const SECTION: &str = ".dh.flow";

/// Whether a source file is a system header or belongs to a crate that cargo downloaded.
pub fn is_dependency(path: &str) -> bool {
    let parts = ["/usr/include/", "/usr/local/include/", "/registry/src/", "/git/checkouts/"];
    parts.iter().any(|part| path.contains(part))
}

/// What control comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Node(u64);

impl Node {
    /// The start of a thread.
    pub const THREAD: Node = Node(2);

    /// The entry of a function, by its symbol.
    pub fn function(name: &str) -> Node {
        Node(0xcbf2_9ce4_8422_2325).named(name)
    }

    /// A line of a file, as the compiler was given it.
    pub fn line(file: &str, line: u32) -> Node {
        Node(1).named(file).part(line.into())
    }

    /// A side of the branch with this site.
    pub fn side(site: u64, taken: bool) -> Node {
        Node(site).part(taken.into())
    }

    /// Another node that belongs to this one.
    pub fn part(self, number: u64) -> Node {
        let mixed = (self.0.rotate_left(23) ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        Node(mixed ^ mixed >> 29)
    }

    /// The same by a name.
    pub fn named(self, name: &str) -> Node {
        name.bytes().fold(self, |node, byte| node.part(byte.into()))
    }
}

/// Control may go from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Edge {
    /// From where.
    pub from: Node,
    /// Where to.
    pub to: Node,
    /// 0 where a run that has the one has the other; else about the number of decisions that it takes.
    pub cost: u8,
}

impl Edge {
    /// Bytes of an edge: `from u64, to u64, cost u8`, little-endian.
    pub const SIZE: usize = 17;

    /// As in the section.
    pub fn encode(self) -> impl Iterator<Item = u8> {
        let nodes = [self.from, self.to].into_iter();
        nodes.flat_map(|node| node.0.to_le_bytes()).chain([self.cost])
    }

    /// The edges of a section; a rest that is cut is left out.
    pub fn all(section: &[u8]) -> impl Iterator<Item = Edge> {
        section.chunks_exact(Edge::SIZE).filter_map(|row| {
            let (from, row) = row.split_first_chunk()?;
            let (to, row) = row.split_first_chunk()?;
            let [from, to] = [from, to].map(|bytes| Node(u64::from_le_bytes(*bytes)));
            Some(Edge { from, to, cost: row[0] })
        })
    }
}
