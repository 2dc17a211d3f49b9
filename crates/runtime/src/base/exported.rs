//! The names that the runtime exports. Every run looks up its libraries' imports here, so the index is built at compile time.

const EXPORTED_NAMES: &str = include_str!("../../exports.txt");
/// The number of slots in the hash table of exported names. It must be more than twice the number of names.
const HASH_TABLE_SLOTS: usize = 2048;
const EMPTY_SLOT: u16 = u16::MAX;

/// A hash table with linear probing of the exported names. Each slot holds the offset of a name's line in `EXPORTED_NAMES`.
static EXPORTED_NAME_TABLE: [u16; HASH_TABLE_SLOTS] = {
    assert!(EXPORTED_NAMES.len() < EMPTY_SLOT as usize);
    let mut index = [EMPTY_SLOT; HASH_TABLE_SLOTS];
    let (mut offset, mut lines) = (0, 0);
    while offset < EXPORTED_NAMES.len() {
        let name = name_at_offset(offset);
        let mut slot = first_probe_slot(name);
        while index[slot] != EMPTY_SLOT {
            slot = (slot + 1) % HASH_TABLE_SLOTS;
        }
        index[slot] = offset as u16;
        offset += name.len() + 1;
        lines += 1;
        assert!(2 * lines < HASH_TABLE_SLOTS);
    }
    index
};

const fn name_at_offset(offset: usize) -> &'static [u8] {
    let rest = EXPORTED_NAMES.as_bytes().split_at(offset).1;
    let mut len = 0;
    while len < rest.len() && rest[len] != b'\n' {
        len += 1;
    }
    rest.split_at(len).0
}

const fn first_probe_slot(mut name: &[u8]) -> usize {
    let mut hash = 0usize;
    while let [byte, rest @ ..] = name {
        hash = hash.wrapping_mul(31).wrapping_add(*byte as usize);
        name = rest;
    }
    hash % HASH_TABLE_SLOTS
}

/// Whether the runtime defines a function of this name.
pub fn exports(name: &str) -> bool {
    let probed = (first_probe_slot(name.as_bytes())..).map(|slot| EXPORTED_NAME_TABLE[slot % HASH_TABLE_SLOTS]);
    let mut offsets = probed.take_while(|offset| *offset != EMPTY_SLOT);
    offsets.any(|offset| name_at_offset(offset.into()) == name.as_bytes())
}

/// The name prefixes of the C library's synchronisation functions.
pub const SYNC_FUNCTION_PREFIXES: [&str; 6] = ["pthread_", "sem_", "mtx_", "cnd_", "thrd_", "call_once"];

/// Whether a function synchronises threads.
pub fn synchronises(name: &str) -> bool {
    name == "syscall" || SYNC_FUNCTION_PREFIXES.iter().any(|f| name.starts_with(f))
}
