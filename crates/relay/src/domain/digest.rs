//! A 128-bit digest of a hashable value.

use std::hash::{Hash, Hasher};

/// A 128-bit digest of the data that the value's `Hash` implementation writes.
pub(crate) fn digest(value: &impl Hash) -> u128 {
    let mut hasher = Wide::default();
    value.hash(&mut hasher);
    hasher.wide()
}

/// A 128-bit hasher. Each of its two halves mixes every input word with its previous state by a folded multiplication.
#[derive(Default)]
pub(crate) struct Wide(u64, u64);

fn folded_multiply(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

impl Wide {
    /// The 128-bit digest of the input so far.
    pub(crate) fn wide(&self) -> u128 {
        let high = folded_multiply(self.0 ^ 0xd6e8_feb8_6659_fd93, 0x9e37_79b9_7f4a_7c15);
        let low = folded_multiply(self.1 ^ 0xca5a_8263_9512_1157, 0xc2b2_ae3d_27d4_eb4f);
        u128::from(high) << 64 | u128::from(low)
    }
}

impl Hasher for Wide {
    fn finish(&self) -> u64 {
        self.wide() as u64
    }

    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            self.write_u64(u64::from_le_bytes(word));
        }
    }

    fn write_u8(&mut self, n: u8) {
        self.write_u64(n.into());
    }

    fn write_u16(&mut self, n: u16) {
        self.write_u64(n.into());
    }

    fn write_u32(&mut self, n: u32) {
        self.write_u64(n.into());
    }

    fn write_usize(&mut self, n: usize) {
        self.write_u64(n as u64);
    }

    fn write_u64(&mut self, n: u64) {
        self.0 = folded_multiply(
            self.0.rotate_left(29) ^ n ^ 0x2545_f491_4f6c_dd1d,
            0x9fb2_1c65_1e98_df25,
        );
        self.1 = folded_multiply(
            self.1 ^ n.rotate_left(32) ^ 0x6c62_272e_07bb_0142,
            0xe703_7ed1_a0b4_28db,
        ) ^ n;
    }
}
