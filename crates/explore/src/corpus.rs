//! The inputs that others are made of by chance, and whose turn it is.
//!
//! An input is kept if it took a branch side as often as none before, by AFL's classes of counts, or is clearly the shortest
//! that takes some side. Half of the turns go to that shortest input of a side, the sooner the fewer runs have taken the side
//! (C. Lemieux, K. Sen, *FairFuzz*, ASE 2018): what lies behind it was looked for least, and in a short input a change hits
//! what matters.
//!
//! Cost: a run that is seen, and a turn, are linear in the sides of the program.

use std::cmp::Reverse;
use std::sync::Arc;

/// Inputs of any kind, with what their runs took.
#[derive(Debug)]
pub struct Corpus<T> {
    /// Those that brought a new class, each with its turns so far.
    entries: Vec<(Arc<T>, u32)>,
    sides: Vec<Side<T>>,
}

#[derive(Debug)]
struct Side<T> {
    /// Classes of counts that it has had, a bit each.
    classes: u8,
    /// Runs that took it, and turns that it had.
    taken: u32,
    /// With its length.
    shortest: Option<(Arc<T>, usize)>,
}

/// A side's weight is this by [`Side::taken`].
const WEIGHT: u32 = 1 << 24;
/// A turn counts as so many runs that took the side, even if none does.
const TURN: u32 = 4;

impl<T> Default for Corpus<T> {
    fn default() -> Corpus<T> {
        Corpus {
            entries: Vec::new(),
            sides: Vec::new(),
        }
    }
}

impl<T> Corpus<T> {
    /// Whether there is no input to go on from.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Takes in the run of an input that is so long: how often it took each side. `input` is called if it is kept.
    pub fn see(&mut self, hits: &[u8], length: usize, input: impl FnOnce() -> T) {
        if self.sides.len() < hits.len() {
            self.sides.resize_with(hits.len(), || Side {
                classes: 0,
                taken: 0,
                shortest: None,
            });
        }
        let (mut is_new, mut shorter) = (false, Vec::new());
        for (side, hits) in self.sides.iter_mut().zip(hits).filter(|(_, hits)| **hits != 0) {
            is_new |= class(*hits) & !side.classes != 0;
            side.classes |= class(*hits);
            side.taken = side.taken.saturating_add(1);
            if side
                .shortest
                .as_ref()
                .is_none_or(|(_, known)| length < known - known / 8)
            {
                shorter.push(side);
            }
        }
        if is_new || !shorter.is_empty() {
            let input = Arc::new(input());
            for side in shorter {
                side.shortest = Some((input.clone(), length));
            }
            self.entries.extend(is_new.then_some((input, 0)));
        }
    }

    /// The input whose turn it is: of a rare side, the last of those that had the fewest turns, or any. `random` is 64
    /// random bits.
    pub fn pick(&mut self, random: u64) -> Option<Arc<T>> {
        let (kind, random) = (random % 4, random / 4);
        let entry = match kind {
            0 => {
                self.entries
                    .iter_mut()
                    .enumerate()
                    .min_by_key(|(n, entry)| (entry.1, Reverse(*n)))?
                    .1
            }
            1 => return self.any(random),
            _ => return self.of_a_rare_side(random),
        };
        entry.1 += 1;
        Some(entry.0.clone())
    }

    /// Any input, by 64 random bits; by 0 the first.
    pub fn any(&self, random: u64) -> Option<Arc<T>> {
        let n = random.checked_rem(self.entries.len() as u64)?;
        Some(self.entries[n as usize].0.clone())
    }

    fn of_a_rare_side(&mut self, random: u64) -> Option<Arc<T>> {
        let weight = |side: &Side<T>| u64::from(WEIGHT.checked_div(side.taken).map_or(0, |weight| weight + 1));
        let mut left = random.checked_rem(self.sides.iter().map(weight).sum())?;
        for side in &mut self.sides {
            if left < weight(side) {
                side.taken = side.taken.saturating_add(TURN);
                return side.shortest.as_ref().map(|(input, _)| input.clone());
            }
            left -= weight(side);
        }
        None
    }
}

/// The class of a count that is not 0, a bit.
fn class(hits: u8) -> u8 {
    match hits {
        ..=1 => 1,
        2 => 2,
        3 => 4,
        4..=7 => 8,
        8..=15 => 16,
        16..=31 => 32,
        32..=127 => 64,
        128.. => 128,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::expression::mixed;

    #[test]
    fn the_shortest_input_of_a_rare_side_has_most_turns() {
        let mut corpus = Corpus::default();
        assert_eq!(corpus.pick(7), None);
        corpus.see(&[1, 1], 40, || "long");
        corpus.see(&[1, 0], 1, || "common");
        corpus.see(&[1, 1], 20, || "short");
        (0..100_000).for_each(|_| corpus.see(&[1, 0], 1, || unreachable!()));
        let picked: Vec<_> = (0..400).filter_map(|n| corpus.pick(mixed(n))).collect();
        let turns = |input| picked.iter().filter(|picked| ***picked == input).count();
        assert!(turns("short") > 150 && turns("long") > 150 && turns("common") < 10);
    }
}
