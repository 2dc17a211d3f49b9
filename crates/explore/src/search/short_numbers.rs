//! Lengthens numbers in the input that have too few digits to reach a branch edge.
//!
//! The length of a text is often decided long before its number is parsed, by `strlen` or by the search for a separator. No
//! flip near the comparison then makes the number longer. So if an uncovered edge is infeasible and depends on digits, the
//! caller is asked for the same input with one more digit, on whose path the edge is tried again.

use super::{Order, Search};
use crate::expression::Symbol;
use crate::novelty::Side;
use crate::path::Path;

/// The maximum number of lengthened inputs that are requested for one branch edge and one number of digits.
const MAX_LENGTHENINGS_PER_EDGE: u8 = 3;
/// The maximum number of digits to which a number grows: for a branch edge in the program's own code, and for one in a library.
const MAX_DIGITS_OWN_AND_LIBRARY: [u32; 2] = [19, 6];
/// The maximum number of input numbers in one branch condition that are lengthened.
const MAX_NUMBERS_PER_CONDITION: usize = 2;

/// A number in the input of a run that should get one more digit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShortNumber {
    /// The run whose input contains the number.
    pub parent: u32,
    /// The input byte that holds the number's first digit.
    pub start: Symbol,
}

impl Search {
    /// Removes and returns the pending requests to add a digit to a number in the input. Each number appears once.
    pub fn take_numbers_to_lengthen(&mut self) -> Vec<ShortNumber> {
        std::mem::take(&mut self.short_numbers)
    }

    /// Requests one more digit for the numbers in the constraint at `position`, whose other branch edge is infeasible on this path.
    pub(super) fn lengthen_numbers(&mut self, parent: u32, path: &Path, position: usize) {
        let constraint = &path.constraints[position];
        let side = Side::of(constraint).other();
        if self.order != Order::Generational || self.sides.contains(&side) {
            return;
        }
        let in_library = !self.own.has(constraint) && !constraint.kind.is_about_addresses();
        for span in self
            .store
            .symbols(constraint.about)
            .iter()
            .rev()
            .take(MAX_NUMBERS_PER_CONDITION)
        {
            let symbol = |offset| Symbol {
                source: span.source,
                offset,
            };
            let is_digit = |offset: &u32| path.values.get(&symbol(*offset)).is_some_and(u8::is_ascii_digit);
            let digits = (0..=span.last).rev().take_while(is_digit).count() as u32;
            if !(1..MAX_DIGITS_OWN_AND_LIBRARY[usize::from(in_library)]).contains(&digits) {
                continue;
            }
            let attempts = self.lengthened.entry((side, digits)).or_default();
            let start = symbol(span.last + 1 - digits);
            if *attempts < MAX_LENGTHENINGS_PER_EDGE {
                *attempts += 1;
                if !self.short_numbers.contains(&ShortNumber { parent, start }) {
                    self.short_numbers.push(ShortNumber { parent, start });
                }
            }
        }
    }
}
