//! A mutant is a set of insertions into one source file, which take effect only if its number is chosen at run time.
//!
//! So one build holds all mutants of a project (mutant schemata: Untch, Offutt and Harrold, ISSTA 1993). No insertion has a line
//! break, so every line keeps its number.

use std::cmp::Reverse;
use std::fmt;
use std::ops::Range;

/// A mutation operator: a kind of fault that is injected into a program. benches/README.md has an example of each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MutationOperator {
    /// The mutant unlocks and relocks the mutex between the test of a condition and the wait for it.
    Gap,
    /// The mutant turns a broadcast into a signal that wakes only one waiter.
    One,
    /// A notification is left out.
    Drop,
    /// A read-modify-write operation becomes a load and a store.
    Rmw,
    /// The mutex is unlocked and locked between a test and the action that depends on it.
    Split,
    /// The condition is not tested again after a wait.
    Once,
    /// A lock and its unlock are left out.
    NoLock,
    /// An atomic operation becomes relaxed, or a fence is left out.
    Order,
    /// A join is left out.
    Join,
    /// Two nested locks are taken in the opposite order.
    Swap,
    /// A store moves past its notification or unlock.
    Late,
}

impl fmt::Display for MutationOperator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// Text to insert before and after a piece of the source. [`MUTANT_NUMBER_PLACEHOLDER`] in it stands for the mutant's number.
#[derive(Clone, Debug)]
pub struct TextInsertedAroundRange {
    pub range: Range<usize>,
    pub before: String,
    pub after: String,
}

/// The placeholder in a mutant's inserted text that is replaced by the mutant's number.
pub const MUTANT_NUMBER_PLACEHOLDER: &str = "@ID";

/// One injected fault at one place of a source file.
#[derive(Clone, Debug)]
pub struct Mutant {
    pub operator: MutationOperator,
    /// The path of the mutated file, relative to the project's directory.
    pub file: String,
    pub line: usize,
    pub column: usize,
    pub insertions: Vec<TextInsertedAroundRange>,
}

impl Mutant {
    /// The name by which stored results and reports refer to the mutant: its operator, file, line and column, such as
    /// `gap:src/pool.c:83:9`.
    pub fn name(&self) -> String {
        format!("{}:{}:{}:{}", self.operator, self.file, self.line, self.column)
    }

    /// Whether the mutant inserts text into this line of its file's `source`.
    pub fn changes_line(&self, source: &str, line: usize) -> bool {
        let line_at = |offset: usize| source[..offset].matches('\n').count() + 1;
        let ends = |wrap: &TextInsertedAroundRange| [line_at(wrap.range.start), line_at(wrap.range.end)];
        self.insertions.iter().flat_map(ends).any(|changed| changed == line)
    }
}

/// Extracts the mutation operator from a mutant's name, such as `gap` from `gap:src/pool.c:83:9`.
pub fn operator_from_mutant_name(name: &str) -> &str {
    name.split(':').next().unwrap_or_default()
}

/// The source text with the insertions of these numbered mutants. The ranges of their `insertions` must nest or be disjoint.
pub fn insert_mutants<'a>(source: &str, mutants: impl IntoIterator<Item = (usize, &'a Mutant)>) -> String {
    let mut wraps: Vec<(usize, &TextInsertedAroundRange)> = Vec::new();
    for (number, mutant) in mutants {
        wraps.extend(mutant.insertions.iter().map(|wrap| (number, wrap)));
    }
    wraps.sort_by_key(|(_, wrap)| (wrap.range.start, Reverse(wrap.range.end)));
    // At one offset, inner wraps end first, then outer ones, and then the next ones begin.
    let mut insertions = Vec::new();
    for (rank, (number, wrap)) in (1isize..).zip(wraps) {
        insertions.push((
            wrap.range.start,
            rank,
            wrap.before.replace(MUTANT_NUMBER_PLACEHOLDER, &number.to_string()),
        ));
        insertions.push((
            wrap.range.end,
            -rank,
            wrap.after.replace(MUTANT_NUMBER_PLACEHOLDER, &number.to_string()),
        ));
    }
    insertions.sort();
    let (mut text, mut copied) = (String::new(), 0);
    for (offset, _, insertion) in insertions {
        text.extend([&source[copied..offset], &insertion]);
        copied = offset;
    }
    text + &source[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wraps_nest_and_carry_their_numbers() {
        let mutant = |range, before: &str, after: &str| Mutant {
            operator: MutationOperator::Drop,
            file: "a.c".into(),
            line: 1,
            column: 1,
            insertions: vec![TextInsertedAroundRange {
                range,
                before: format!("{before}{MUTANT_NUMBER_PLACEHOLDER}"),
                after: after.into(),
            }],
        };
        let mutants = [
            mutant(0..1, "(", ")"),
            mutant(0..2, "{", "}"),
            mutant(0..2, "[", "]"),
            mutant(2..3, "<", ">"),
        ];
        assert_eq!(insert_mutants("abc\n", (1..).zip(&mutants)), "{2[3(1a)b]}<4c>\n");
    }
}
