//! The names that the runtime exports. Every run looks up its libraries' imports here, so the index is built at compile time.

const LIST: &str = include_str!("../../exports.txt");
/// The number of slots in the hash table of exported names. It must be more than twice the number of names.
const SLOTS: usize = 2048;
const EMPTY: u16 = u16::MAX;

/// A hash table with linear probing of the exported names. Each slot holds the offset of a name's line in `LIST`.
static INDEX: [u16; SLOTS] = {
    assert!(LIST.len() < EMPTY as usize);
    let mut index = [EMPTY; SLOTS];
    let (mut offset, mut lines) = (0, 0);
    while offset < LIST.len() {
        let name = line(offset);
        let mut slot = first_slot(name);
        while index[slot] != EMPTY {
            slot = (slot + 1) % SLOTS;
        }
        index[slot] = offset as u16;
        offset += name.len() + 1;
        lines += 1;
        assert!(2 * lines < SLOTS);
    }
    index
};

const fn line(offset: usize) -> &'static [u8] {
    let rest = LIST.as_bytes().split_at(offset).1;
    let mut len = 0;
    while len < rest.len() && rest[len] != b'\n' {
        len += 1;
    }
    rest.split_at(len).0
}

const fn first_slot(mut name: &[u8]) -> usize {
    let mut hash = 0usize;
    while let [byte, rest @ ..] = name {
        hash = hash.wrapping_mul(31).wrapping_add(*byte as usize);
        name = rest;
    }
    hash % SLOTS
}

/// Whether the runtime defines a function of this name.
pub fn exports(name: &str) -> bool {
    let probed = (first_slot(name.as_bytes())..).map(|slot| INDEX[slot % SLOTS]);
    let mut offsets = probed.take_while(|offset| *offset != EMPTY);
    offsets.any(|offset| line(offset.into()) == name.as_bytes())
}

/// The name prefixes of the C library's synchronisation functions.
pub const FAMILIES: [&str; 6] = ["pthread_", "sem_", "mtx_", "cnd_", "thrd_", "call_once"];

/// Whether a function synchronises threads.
pub fn synchronises(name: &str) -> bool {
    name == "syscall" || FAMILIES.iter().any(|f| name.starts_with(f))
}
