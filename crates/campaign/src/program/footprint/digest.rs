//! The hash of a sequence of values.

use std::hash::{Hash, Hasher};

/// A builder of a BLAKE3 hash. Values are added through [`Hash`], which keeps their boundaries distinct.
///
/// That encoding may change with the Rust compiler. So may everything else that a footprint depends on in deadheat itself.
#[derive(Default)]
pub(super) struct Digest(Vec<u8>);

impl Digest {
    pub(super) fn add(&mut self, value: impl Hash) -> &mut Digest {
        value.hash(self);
        self
    }

    pub(super) fn value(&self) -> u128 {
        of_bytes(&self.0)
    }
}

impl Hasher for Digest {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        self.value() as u64
    }
}

/// The first 16 bytes of a hash, as a little-endian number.
pub(super) fn shortened(hash: blake3::Hash) -> u128 {
    u128::from_le_bytes(std::array::from_fn(|at| hash.as_bytes()[at]))
}

pub(super) fn of_bytes(bytes: &[u8]) -> u128 {
    shortened(blake3::hash(bytes))
}
