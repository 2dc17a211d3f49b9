//! Finds the bytes that precompiled functions of the C++ libraries access in streams and trees. The layouts are part of their ABIs.
//!
//! The addresses passed to this module's functions are those of the objects that the library call uses.

use super::{Found, LOWEST_ADDRESS, load};

const WORD: u64 = 8;
/// The offsets of the links in a node of libstdc++'s red-black tree. In its header, they lead to the root and to the outermost nodes.
const PARENT: u64 = 8;
const LEFT: u64 = 16;
const RIGHT: u64 = 24;
/// The offsets of a tree node's two child links, for an iterator step in this direction: first the one ahead, then the one behind.
pub(super) const FORWARDS: [u64; 2] = [RIGHT, LEFT];
pub(super) const BACKWARDS: [u64; 2] = [LEFT, RIGHT];
/// The maximum depth to which a tree is followed. No tree is deeper, unless a race has damaged it.
const MAX_DEPTH: usize = 128;

/// The prefixes of the mangled names of the standard stream buffer classes, which have no lock. A class of the program's may have one.
const BUFFERS: [&[u8]; 5] = [
    b"NSt7__cxx1115basic_stringbufI",
    b"St15basic_stringbufI",
    b"St13basic_filebufI",
    b"NSt3__115basic_stringbufI",
    b"NSt3__113basic_filebufI",
];

/// The address of a stream's buffer. The pointer to it lies at `offset` in the stream's virtual base class.
pub(super) unsafe fn buffer_of(stream: u64, offset: u64) -> u64 {
    // SAFETY: a stream's virtual table has the offset of that base three words before its functions.
    unsafe { load(stream.wrapping_add(load(load::<u64>(stream) - 3 * WORD)) + offset) }
}

/// Reports the word at this offset in a stream buffer, if the buffer is of a standard class.
pub(super) unsafe fn buffer(buffer: u64, offset: u64, found: Found<'_>) {
    let link = |address: u64, offset: u64| {
        // SAFETY: a buffer, its virtual table or its `type_info`. A class that was compiled without the latter has a null pointer.
        (address >= LOWEST_ADDRESS).then(|| unsafe { load::<u64>(address.wrapping_add(offset)) })
    };
    let name = link(buffer, 0).and_then(|table| link(link(table, WORD.wrapping_neg())?, WORD));
    // SAFETY: the name is compared only up to its terminator.
    let is_named = |name: u64, start: &[u8]| (name..).zip(start).all(|(at, byte)| unsafe { load::<u8>(at) } == *byte);
    if name.is_some_and(|name| BUFFERS.iter().any(|start| is_named(name, start))) {
        found(buffer + offset, WORD);
    }
}

/// Reports the child links that an iterator reads to step from a tree node to its neighbour in this direction.
pub(super) unsafe fn neighbour(node: u64, [ahead, behind]: [u64; 2], found: Found<'_>) {
    // SAFETY: the nodes of a tree. Only its header is red and its own grandparent.
    unsafe {
        let parent = load::<u64>(node + PARENT);
        if load::<u32>(node) == 0 && (parent == 0 || load::<u64>(parent + PARENT) == node) {
            return found(node + RIGHT, WORD);
        }
        let mut link = node + ahead;
        for _ in 0..MAX_DEPTH {
            found(link, WORD);
            match load::<u64>(link) {
                0 => break,
                child => link = child + behind,
            }
        }
    }
}

/// Reports the links that are written when a node is inserted into a tree below this parent.
pub(super) unsafe fn insertion(parent: u64, header: u64, is_left: bool, found: Found<'_>) {
    if parent == header {
        return found(header + PARENT, 3 * WORD);
    }
    let side = if is_left { LEFT } else { RIGHT };
    found(parent + side, WORD);
    // SAFETY: the header of a tree.
    if unsafe { load::<u64>(header + side) } == parent {
        found(header + side, WORD);
    }
}
