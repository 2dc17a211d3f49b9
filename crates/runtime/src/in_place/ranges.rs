//! A map from ranges of addresses to values, with a fixed capacity.

use arrayvec::ArrayVec;
use core::ops::Range;

/// An address range and the value that it maps to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeMapEntry<T> {
    pub start: u64,
    pub end: u64,
    pub value: T,
}

pub const MAX_RANGE_MAP_ENTRIES: usize = 2048;

/// A map from address ranges to values. The ranges are sorted, and two adjacent ones have different values.
pub struct AddressRangeMap<T>(ArrayVec<RangeMapEntry<T>, MAX_RANGE_MAP_ENTRIES>);

impl<T: Copy + Eq> AddressRangeMap<T> {
    pub fn entries(&self) -> &[RangeMapEntry<T>] {
        &self.0
    }

    /// Replaces the contents of this map with the entries of another map.
    pub fn replace_entries(&mut self, pieces: &[RangeMapEntry<T>]) {
        self.0.clear();
        let _ = self.0.try_extend_from_slice(pieces);
    }

    fn overlapping_indices(&self, range: &Range<u64>) -> Range<usize> {
        let first = self.0.partition_point(|piece| piece.end <= range.start);
        first..first + self.0[first..].partition_point(|piece| piece.start < range.end)
    }

    /// The entries of the map that overlap this address range.
    pub fn overlapping(&self, range: &Range<u64>) -> &[RangeMapEntry<T>] {
        &self.0[self.overlapping_indices(range)]
    }

    /// Whether each address of the range has a value.
    pub fn covers(&self, range: &Range<u64>) -> bool {
        let reach = |end: u64, piece: &RangeMapEntry<T>| (piece.start <= end).then_some(piece.end);
        self.overlapping(range).iter().try_fold(range.start, reach) >= Some(range.end)
    }

    /// The value at an address, and the next address at which it changes.
    pub fn value_and_end_at(&self, address: u64) -> (Option<T>, u64) {
        match self.0.get(self.0.partition_point(|piece| piece.end <= address)) {
            Some(piece) if piece.start <= address => (Some(piece.value), piece.end),
            Some(piece) => (None, piece.start),
            None => (None, u64::MAX),
        }
    }

    /// Maps a range to this value, or removes it for `None`. Returns false if the map is full.
    #[must_use]
    pub fn set(&mut self, range: Range<u64>, value: Option<T>) -> bool {
        if self.0.remaining_capacity() < 2 || range.is_empty() {
            return range.is_empty();
        }
        let touched = self.overlapping_indices(&(range.start.saturating_sub(1)..range.end.saturating_add(1)));
        let old = &self.0[touched.clone()];
        let (start, end) = (range.start, range.end);
        let before = old
            .first()
            .filter(|piece| piece.start < start)
            .map(|piece| RangeMapEntry { end: start, ..*piece });
        let after = old
            .last()
            .filter(|piece| piece.end > end)
            .map(|piece| RangeMapEntry { start: end, ..*piece });
        let mut new = ArrayVec::<RangeMapEntry<T>, 3>::new();
        for piece in [before, value.map(|value| RangeMapEntry { start, end, value }), after]
            .into_iter()
            .flatten()
        {
            match new.last_mut() {
                Some(last) if last.end == piece.start && last.value == piece.value => last.end = piece.end,
                _ => new.push(piece),
            }
        }
        let kept = new.len().min(touched.len());
        self.0[touched.start..][..kept].copy_from_slice(&new[..kept]);
        self.0.drain(touched.start + kept..touched.end);
        for (at, piece) in (touched.start..).zip(new).skip(kept) {
            self.0.insert(at, piece);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_agrees_with_an_array_and_joins_equal_neighbours() {
        let (mut ranges, mut array) = (AddressRangeMap(ArrayVec::new()), [None; 24]);
        let mut seed = 1u64;
        let mut below = |limit: u64| {
            seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
            (seed >> 33) % limit
        };
        for _ in 0..5000 {
            let start = below(24);
            let (range, value) = (start..start + below(25 - start).min(6), below(3).checked_sub(1));
            let part = &mut array[range.start as usize..range.end as usize];
            assert!(range.is_empty() || ranges.covers(&range) == part.iter().all(Option::is_some));
            part.fill(value);
            assert!(ranges.set(range, value));
            assert_eq!(core::array::from_fn(|at| ranges.value_and_end_at(at as u64).0), array);
            let runs = array.chunk_by(|a, b| a == b).filter(|run| run[0].is_some());
            assert_eq!(ranges.entries().len(), runs.count());
        }
    }
}
