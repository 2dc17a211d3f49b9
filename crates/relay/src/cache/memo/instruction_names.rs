//! Names for instructions that stay when others are added to their function or taken out of it.
//!
//! Results name what a function makes by its instructions, and so do those of its callers. A name is the instruction's
//! number when its function was first seen; after a change, what is alike in the same order keeps its name, and the rest
//! gets names that were never given before. So names are in the order of numbers wherever two programs have both, and a
//! changed function whose summary says the same as before says it in the same words.

use super::identity::Identities;
use deadheat_ir::Function;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

/// Cells of the table by which two versions of a function are compared at most; beyond it what is alike at both ends is.
const CELLS: usize = 1 << 20;
/// Above all names: numbers that are no instruction's stand for themselves.
const NO_NAME: u32 = 1 << 31;

/// A function's instructions, as they are kept.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Instructions {
    /// What tells each from others, but for the numbers of what it uses.
    alike: Vec<u32>,
    /// Their names, where these are not their numbers.
    names: Vec<u32>,
    /// The first name that was never given.
    next: u32,
}

/// The names of one function's instructions.
#[derive(Debug, Default)]
pub(super) struct Named {
    pub(super) kept: Instructions,
    numbers: FxHashMap<u32, u32>,
}

impl Named {
    /// Of a function, of which this was kept.
    pub(super) fn of(function: &Function, identities: &Identities, before: Option<&Instructions>) -> Named {
        let alike = function.instructions.iter();
        let alike: Vec<u32> = alike.map(|i| identities.outline(i)).collect();
        let count = alike.len() as u32;
        let kept = match before {
            Some(before) if before.alike == alike => before.clone(),
            Some(before) => before.followed_by(alike),
            None => Instructions {
                alike,
                names: Vec::new(),
                next: count,
            },
        };
        let numbers = kept.names.iter().copied().zip(0..).collect();
        Named { kept, numbers }
    }

    /// The name of an instruction.
    pub(super) fn name(&self, number: u32) -> u32 {
        self.kept.names.get(number as usize).copied().unwrap_or(number)
    }

    /// The instruction of a name, if there is one.
    pub(super) fn number(&self, name: u32) -> Option<u32> {
        match self.kept.names.is_empty() {
            _ if name >= NO_NAME => Some(name),
            true => Some(name).filter(|n| (*n as usize) < self.kept.alike.len()),
            false => self.numbers.get(&name).copied(),
        }
    }
}

impl Instructions {
    /// The next version of the function.
    fn followed_by(&self, alike: Vec<u32>) -> Instructions {
        let mut next = self.next;
        let mut names = vec![None; alike.len()];
        for (old, new) in common(&self.alike, &alike) {
            names[new] = Some(self.names.get(old).copied().unwrap_or(old as u32));
        }
        let mut new = || {
            next += 1;
            next - 1
        };
        let names = names.into_iter().map(|known| known.unwrap_or_else(&mut new));
        let names = names.collect();
        Instructions { alike, names, next }
    }
}

/// What two sequences have in common, in order: the places in both.
fn common(a: &[u32], b: &[u32]) -> Vec<(usize, usize)> {
    let first = a.iter().zip(b).take_while(|(x, y)| x == y).count();
    let (rest, other) = (&a[first..], &b[first..]);
    let last = rest.iter().rev().zip(other.iter().rev());
    let last = last.take_while(|(x, y)| x == y).count();
    let (rest, other) = (&rest[..rest.len() - last], &other[..other.len() - last]);
    let mut all: Vec<(usize, usize)> = (0..first).map(|n| (n, n)).collect();
    if rest.len().saturating_mul(other.len()) <= CELLS {
        let longest = longest_common(rest, other).into_iter();
        all.extend(longest.map(|(x, y)| (first + x, first + y)));
    }
    all.extend((0..last).rev().map(|n| (a.len() - 1 - n, b.len() - 1 - n)));
    all
}

/// The longest sequence that two have in common (Wagner and Fischer).
fn longest_common(a: &[u32], b: &[u32]) -> Vec<(usize, usize)> {
    let width = b.len() + 1;
    // How long it is from here on.
    let mut length = vec![0_u32; (a.len() + 1) * width];
    for x in (0..a.len()).rev() {
        for y in (0..b.len()).rev() {
            length[x * width + y] = match a[x] == b[y] {
                true => length[(x + 1) * width + y + 1] + 1,
                false => length[(x + 1) * width + y].max(length[x * width + y + 1]),
            };
        }
    }
    let (mut x, mut y, mut all) = (0, 0, Vec::new());
    while x < a.len() && y < b.len() {
        if a[x] == b[y] {
            all.push((x, y));
            (x, y) = (x + 1, y + 1);
        } else if length[(x + 1) * width + y] >= length[x * width + y + 1] {
            x += 1;
        } else {
            y += 1;
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn kept(alike: &[u32]) -> Instructions {
        Instructions {
            alike: alike.to_vec(),
            names: vec![],
            next: alike.len() as u32,
        }
    }

    #[test]
    fn what_stays_keeps_its_name() {
        let first = kept(&[5, 6, 7, 7]);
        let second = first.followed_by(vec![9, 5, 7, 8, 7]);
        assert_eq!((&second.names[..], second.next), (&[4, 0, 2, 5, 3][..], 6));
        let third = second.followed_by(vec![5, 6, 7, 7]);
        assert_eq!((&third.names[..], third.next), (&[0, 6, 2, 3][..], 7));
    }

    proptest! {
        #[test]
        fn names_are_in_order_and_never_given_again(versions in proptest::collection::vec(
            proptest::collection::vec(0_u32..4, 0..12), 2..6)) {
            let mut now = kept(&versions[0]);
            for alike in &versions[1..] {
                let next = now.followed_by(alike.clone());
                let before: Vec<u32> = (0..now.alike.len()).map(|n| now.names.get(n).copied().unwrap_or(n as u32)).collect();
                let places = next.names.iter().filter_map(|name| before.iter().position(|b| b == name));
                let places: Vec<usize> = places.collect();
                prop_assert!(places.is_sorted_by(|a, b| a < b));
                let new = next.names.iter().filter(|name| !before.contains(name));
                prop_assert!(new.clone().all(|name| (now.next..next.next).contains(name)));
                prop_assert_eq!(new.count() + places.len(), next.names.len());
                now = next;
            }
        }
    }
}
