//! The hash of a sequence of values.

use std::hash::{Hash, Hasher};

/// A builder of a BLAKE3 hash. Values are added through [`Hash`], which keeps their boundaries distinct.
///
/// The bytes that [`Hash`] produces may change with the Rust compiler, as may everything else in deadheat itself that a footprint's hash
/// depends on.
#[derive(Default)]
pub(super) struct Blake3Builder(Vec<u8>);

impl Blake3Builder {
    pub(super) fn add(&mut self, value: impl Hash) -> &mut Blake3Builder {
        value.hash(self);
        self
    }

    pub(super) fn finish_u128(&self) -> u128 {
        hash_bytes(&self.0)
    }
}

impl Hasher for Blake3Builder {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        self.finish_u128() as u64
    }
}

/// The first 16 bytes of a hash, as a little-endian number.
pub(super) fn truncate_to_u128(hash: blake3::Hash) -> u128 {
    u128::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
}

pub(super) fn hash_bytes(bytes: &[u8]) -> u128 {
    truncate_to_u128(blake3::hash(bytes))
}
