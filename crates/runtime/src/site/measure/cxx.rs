//! Finds the bytes that precompiled functions of the C++ libraries access in streams and trees. The layouts are part of their ABIs.
//!
//! The addresses passed to this module's functions are those of the objects that the library call uses.

use super::{AccessedRangeCallback, LOWEST_VALID_ADDRESS, read_volatile_unaligned};

const WORD_BYTES: u64 = 8;
/// The offsets of the links in a node of libstdc++'s red-black tree. In its header, they lead to the root and to the outermost nodes.
const NODE_PARENT_OFFSET: u64 = 8;
const NODE_LEFT_OFFSET: u64 = 16;
const NODE_RIGHT_OFFSET: u64 = 24;
/// The offsets of a tree node's two child links, for an iterator step in this direction: first the one ahead, then the one behind.
pub(super) const SUCCESSOR_LINK_OFFSETS: [u64; 2] = [NODE_RIGHT_OFFSET, NODE_LEFT_OFFSET];
pub(super) const PREDECESSOR_LINK_OFFSETS: [u64; 2] = [NODE_LEFT_OFFSET, NODE_RIGHT_OFFSET];
/// The maximum depth to which a tree is followed. No tree is deeper, unless a race has damaged it.
const MAX_TREE_DEPTH: usize = 128;

/// The prefixes of the mangled names of the standard stream buffer classes, which have no lock. A class of the program's may have one.
const STANDARD_STREAMBUF_PREFIXES: [&[u8]; 5] = [
    b"NSt7__cxx1115basic_stringbufI",
    b"St15basic_stringbufI",
    b"St13basic_filebufI",
    b"NSt3__115basic_stringbufI",
    b"NSt3__113basic_filebufI",
];

/// The address of a stream's buffer. The pointer to it lies at `offset` in the stream's virtual base class.
pub(super) unsafe fn streambuf_address(stream: u64, offset: u64) -> u64 {
    // SAFETY: a stream's virtual table has the offset of that base three words before its functions.
    unsafe {
        read_volatile_unaligned(
            stream.wrapping_add(read_volatile_unaligned(
                read_volatile_unaligned::<u64>(stream) - 3 * WORD_BYTES,
            )) + offset,
        )
    }
}

/// Reports the word at this offset in a stream buffer, if the buffer is of a standard class.
pub(super) unsafe fn report_streambuf_access(buffer: u64, offset: u64, found: AccessedRangeCallback<'_>) {
    let link = |address: u64, offset: u64| {
        // SAFETY: a buffer, its virtual table or its `type_info`. A class that was compiled without the latter has a null pointer.
        (address >= LOWEST_VALID_ADDRESS)
            .then(|| unsafe { read_volatile_unaligned::<u64>(address.wrapping_add(offset)) })
    };
    let name = link(buffer, 0).and_then(|table| link(link(table, WORD_BYTES.wrapping_neg())?, WORD_BYTES));
    let is_named = |name: u64, start: &[u8]| {
        (name..)
            .zip(start)
            // SAFETY: the name is compared only up to its terminator.
            .all(|(at, byte)| unsafe { read_volatile_unaligned::<u8>(at) } == *byte)
    };
    if name.is_some_and(|name| STANDARD_STREAMBUF_PREFIXES.iter().any(|start| is_named(name, start))) {
        found(buffer + offset, WORD_BYTES);
    }
}

/// Reports the child links that an iterator reads to step from a tree node to its neighbour in this direction.
pub(super) unsafe fn report_iterator_step_reads(
    node: u64,
    [ahead, behind]: [u64; 2],
    found: AccessedRangeCallback<'_>,
) {
    // SAFETY: the nodes of a tree. Only its header is red and its own grandparent.
    unsafe {
        let parent = read_volatile_unaligned::<u64>(node + NODE_PARENT_OFFSET);
        if read_volatile_unaligned::<u32>(node) == 0
            && (parent == 0 || read_volatile_unaligned::<u64>(parent + NODE_PARENT_OFFSET) == node)
        {
            return found(node + NODE_RIGHT_OFFSET, WORD_BYTES);
        }
        let mut link = node + ahead;
        for _ in 0..MAX_TREE_DEPTH {
            found(link, WORD_BYTES);
            match read_volatile_unaligned::<u64>(link) {
                0 => break,
                child => link = child + behind,
            }
        }
    }
}

/// Reports the links that are written when a node is inserted into a tree below this parent.
pub(super) unsafe fn report_tree_insertion_writes(
    parent: u64,
    header: u64,
    is_left: bool,
    found: AccessedRangeCallback<'_>,
) {
    if parent == header {
        return found(header + NODE_PARENT_OFFSET, 3 * WORD_BYTES);
    }
    let side = if is_left { NODE_LEFT_OFFSET } else { NODE_RIGHT_OFFSET };
    found(parent + side, WORD_BYTES);
    // SAFETY: the header of a tree.
    if unsafe { read_volatile_unaligned::<u64>(header + side) } == parent {
        found(header + side, WORD_BYTES);
    }
}
