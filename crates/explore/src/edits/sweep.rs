//! Tries each word of the program's own code as one more option of a command line, and then as the value of an option.
//!
//! An option wants a word as its value if the program refuses it both alone and with a number. Unknown options are refused
//! too, but they are the majority, and all take nearly the same branches.

use super::{Bytes, Dictionary, NUMBER, assigned, option};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

/// Generates command lines that try each word of the program as an option, and then as an option's value. It learns from their runs, so it
/// may yield more after it has returned `None`.
pub struct Sweep {
    given: Vec<Bytes>,
    words: Rc<[Bytes]>,
    /// The number of command lines generated so far that add a word as an option. All words are tried in one form before the next form.
    swept: usize,
    due: VecDeque<Vec<Bytes>>,
    /// Each word as an option with a numeric value, such as `--word=1`.
    numbered: BTreeSet<Bytes>,
    /// The options that the program rejected with a numeric value, written without the value, each with the branch edges of that run.
    refused: BTreeMap<Bytes, Vec<u32>>,
    /// The options that need no value, or have been tried with every word as their value.
    settled: BTreeSet<Bytes>,
    /// The last check found no option that needs a word as its value, and no option has been rejected since.
    is_idle: bool,
}

impl Sweep {
    /// A sweep that adds one argument at a time to the command line `given`.
    pub fn new(given: Vec<Bytes>, dictionary: &Dictionary) -> Sweep {
        let words = dictionary.0.first().cloned().unwrap_or_default();
        Sweep {
            given,
            numbered: words.iter().map(|word| assigned(&option(word))).collect(),
            words,
            swept: 0,
            due: VecDeque::new(),
            refused: BTreeMap::new(),
            settled: BTreeSet::new(),
            is_idle: false,
        }
    }

    /// Learns from a run with any command line. `hits` says for each branch edge whether the run took it.
    pub fn observe(&mut self, arguments: &[Bytes], succeeded: bool, hits: &[u8]) {
        let given = &self.given[..];
        let Some([added]) = arguments.strip_prefix(given).or(arguments.strip_suffix(given)) else {
            return;
        };
        if succeeded {
            self.settled.insert([added, &b"="[..]].concat());
        } else if let Some(option) = added.strip_suffix(NUMBER).filter(|_| self.numbered.contains(added)) {
            let edges = (0..).zip(hits).filter(|(_, hits)| **hits != 0).map(|(edge, _)| edge);
            self.refused.insert(option.to_vec(), edges.collect());
            self.is_idle = false;
        }
    }

    /// An option that probably needs a word as its value: the rejected option whose run has the most unusual branch edges, if those are
    /// more than twice the median. An edge is unusual if fewer than half of the rejected runs take it.
    fn wants_word(&self) -> Option<Bytes> {
        let mut takers: BTreeMap<u32, usize> = BTreeMap::new();
        for edge in self.refused.values().flatten() {
            *takers.entry(*edge).or_default() += 1;
        }
        let is_unusual = |edge: &&u32| takers[*edge] * 2 < self.refused.len();
        let options = self.refused.iter();
        let mut options: Vec<_> = options
            .map(|(option, edges)| (edges.iter().filter(is_unusual).count(), option))
            .collect();
        options.sort();
        let median = options.get(options.len() / 2)?.0;
        let open = options
            .iter()
            .rfind(|(unusual, option)| *unusual > 2 * median && !self.settled.contains(*option));
        open.map(|(_, option)| (*option).clone())
    }

    fn with(&self, last: Bytes) -> Vec<Bytes> {
        [&self.given[..], &[last]].concat()
    }
}

impl Iterator for Sweep {
    type Item = Vec<Bytes>;

    fn next(&mut self) -> Option<Vec<Bytes>> {
        if self.swept < 3 * self.words.len() {
            let (form, word) = (self.swept / self.words.len(), self.swept % self.words.len());
            let option = option(&self.words[word]);
            self.swept += 1;
            return Some(match form {
                0 => [&[option], &self.given[..]].concat(),
                1 => self.with(assigned(&option)),
                _ => self.with(option),
            });
        }
        if self.due.is_empty() && !self.is_idle {
            let option = self.wants_word();
            self.is_idle = option.is_none();
            let option = option?;
            let values = self.words.iter().filter(|word| word[0] != b'-');
            self.due = values.map(|value| self.with([&option[..], value].concat())).collect();
            self.settled.insert(option);
        }
        self.due.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<Bytes> {
        text.split(' ').map(|word| word.as_bytes().to_vec()).collect()
    }

    #[test]
    fn each_own_word_is_added_as_an_option() {
        let dictionary = Dictionary::new(&words("fast --keep"), &words("help"));
        let edits: Vec<_> = Sweep::new(words("in"), &dictionary).collect();
        let wanted = "--keep in,--fast in,in --keep=1,in --fast=1,in --keep,in --fast";
        assert_eq!(edits, wanted.split(',').map(words).collect::<Vec<_>>());
    }

    #[test]
    fn only_an_option_that_wants_a_word_gets_each_word() {
        let dictionary = Dictionary::new(&words("eager jobs keep lazy mode none zero"), &[]);
        let mut sweep = Sweep::new(words("in"), &dictionary);
        let mut made = Vec::new();
        while let Some(arguments) = sweep.next() {
            let last = String::from_utf8(arguments[1].clone()).unwrap();
            let known = ["--jobs", "--keep", "--mode"]
                .iter()
                .position(|name| last.starts_with(name));
            let succeeded = ["--keep", "--jobs=1", "--mode=eager"].contains(&&*last);
            let mut hits = [0; 4];
            hits[known.unwrap_or(3)] = 1;
            sweep.observe(&arguments, succeeded, &hits);
            made.push(last);
        }
        let values = ["eager", "jobs", "keep", "lazy", "mode", "none", "zero"];
        assert_eq!(made[3 * 7..], values.map(|value| format!("--mode={value}")));
    }
}
