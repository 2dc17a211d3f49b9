//! Hashing that is the same in every run.

/// A hasher without random state: the same keys give the same table in every run.
#[derive(Clone, Copy, Default)]
pub struct FixedState;

/// The deterministic hasher that [`FixedState`] builds.
pub struct DeterministicHasher(u64);

impl core::hash::BuildHasher for FixedState {
    type Hasher = DeterministicHasher;
    fn build_hasher(&self) -> DeterministicHasher {
        DeterministicHasher(0)
    }
}

impl core::hash::Hasher for DeterministicHasher {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        for word in words {
            self.write_u64(u64::from_le_bytes(*word));
        }
        for byte in rest {
            self.write_u64(u64::from(*byte));
        }
    }
    fn write_u64(&mut self, n: u64) {
        let mixed = (self.0 ^ n).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        self.0 = mixed ^ mixed >> 29;
    }
}
