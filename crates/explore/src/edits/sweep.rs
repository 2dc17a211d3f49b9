//! Tries each word of the program's own code as one more option of a command line, and then as the value of an option.
//!
//! An option wants a word as its value if the program refuses it both alone and with a number. Unknown options are refused
//! too, but they are the majority, and all take nearly the same branches.

use super::{
    InputByteString, PLACEHOLDER_OPTION_VALUE, ProgramWordDictionary, with_option_dashes, with_placeholder_value,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

/// Generates command lines that try each word of the program as an option, and then as an option's value. It learns from their runs, so it
/// may yield more after it has returned `None`.
pub struct OptionTrialGenerator {
    base_arguments: Vec<InputByteString>,
    words: Rc<[InputByteString]>,
    /// The number of command lines generated so far that add a word as an option. All words are tried in one form before the next form.
    option_trials_made: usize,
    pending_command_lines: VecDeque<Vec<InputByteString>>,
    /// Each word as an option with a numeric value, such as `--word=1`.
    options_with_number: BTreeSet<InputByteString>,
    /// The options that the program rejected with a numeric value, written without the value, each with the branch edges of that run.
    rejected_options: BTreeMap<InputByteString, Vec<u32>>,
    /// The options that need no value, or have been tried with every word as their value.
    resolved_options: BTreeSet<InputByteString>,
    /// The last check found no option that needs a word as its value, and no option has been rejected since.
    is_idle: bool,
}

impl OptionTrialGenerator {
    /// Creates a generator of command lines that each add one argument, made from a dictionary word, to the command line `given`.
    pub fn new(given: Vec<InputByteString>, dictionary: &ProgramWordDictionary) -> OptionTrialGenerator {
        let words = dictionary.0.first().cloned().unwrap_or_default();
        OptionTrialGenerator {
            base_arguments: given,
            options_with_number: words
                .iter()
                .map(|word| with_placeholder_value(&with_option_dashes(word)))
                .collect(),
            words,
            option_trials_made: 0,
            pending_command_lines: VecDeque::new(),
            rejected_options: BTreeMap::new(),
            resolved_options: BTreeSet::new(),
            is_idle: false,
        }
    }

    /// Records whether the program accepted the argument that a run added to the base command line. Other command lines are ignored. `hits`
    /// says for each branch edge whether the run took it.
    pub fn record_run_result(&mut self, arguments: &[InputByteString], succeeded: bool, hits: &[u8]) {
        let given = &self.base_arguments[..];
        let Some([added]) = arguments.strip_prefix(given).or(arguments.strip_suffix(given)) else {
            return;
        };
        if succeeded {
            self.resolved_options.insert([added, &b"="[..]].concat());
        } else if let Some(option) = added
            .strip_suffix(PLACEHOLDER_OPTION_VALUE)
            .filter(|_| self.options_with_number.contains(added))
        {
            let edges = (0..).zip(hits).filter(|(_, hits)| **hits != 0).map(|(edge, _)| edge);
            self.rejected_options.insert(option.to_vec(), edges.collect());
            self.is_idle = false;
        }
    }

    /// An option that probably needs a word as its value: the rejected option whose run has the most unusual branch edges, if those are
    /// more than twice the median. An edge is unusual if fewer than half of the rejected runs take it.
    fn find_option_taking_a_word(&self) -> Option<InputByteString> {
        let mut takers: BTreeMap<u32, usize> = BTreeMap::new();
        for edge in self.rejected_options.values().flatten() {
            *takers.entry(*edge).or_default() += 1;
        }
        let is_unusual = |edge: &&u32| takers[*edge] * 2 < self.rejected_options.len();
        let options = self.rejected_options.iter();
        let mut options: Vec<_> = options
            .map(|(option, edges)| (edges.iter().filter(is_unusual).count(), option))
            .collect();
        options.sort();
        let median = options.get(options.len() / 2)?.0;
        let open = options
            .iter()
            .rfind(|(unusual, option)| *unusual > 2 * median && !self.resolved_options.contains(*option));
        open.map(|(_, option)| (*option).clone())
    }

    fn command_line_with_appended(&self, last: InputByteString) -> Vec<InputByteString> {
        [&self.base_arguments[..], &[last]].concat()
    }
}

impl Iterator for OptionTrialGenerator {
    type Item = Vec<InputByteString>;

    fn next(&mut self) -> Option<Vec<InputByteString>> {
        if self.option_trials_made < 3 * self.words.len() {
            let (form, word) = (
                self.option_trials_made / self.words.len(),
                self.option_trials_made % self.words.len(),
            );
            let option = with_option_dashes(&self.words[word]);
            self.option_trials_made += 1;
            return Some(match form {
                0 => [&[option], &self.base_arguments[..]].concat(),
                1 => self.command_line_with_appended(with_placeholder_value(&option)),
                _ => self.command_line_with_appended(option),
            });
        }
        if self.pending_command_lines.is_empty() && !self.is_idle {
            let option = self.find_option_taking_a_word();
            self.is_idle = option.is_none();
            let option = option?;
            let values = self.words.iter().filter(|word| word[0] != b'-');
            self.pending_command_lines = values
                .map(|value| self.command_line_with_appended([&option[..], value].concat()))
                .collect();
            self.resolved_options.insert(option);
        }
        self.pending_command_lines.pop_front()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<InputByteString> {
        text.split(' ').map(|word| word.as_bytes().to_vec()).collect()
    }

    #[test]
    fn each_own_word_is_added_as_an_option() {
        let dictionary = ProgramWordDictionary::new(&words("fast --keep"), &words("help"));
        let edits: Vec<_> = OptionTrialGenerator::new(words("in"), &dictionary).collect();
        let wanted = "--keep in,--fast in,in --keep=1,in --fast=1,in --keep,in --fast";
        assert_eq!(edits, wanted.split(',').map(words).collect::<Vec<_>>());
    }

    #[test]
    fn only_an_option_that_wants_a_word_gets_each_word() {
        let dictionary = ProgramWordDictionary::new(&words("eager jobs keep lazy mode none zero"), &[]);
        let mut sweep = OptionTrialGenerator::new(words("in"), &dictionary);
        let mut made = Vec::new();
        while let Some(arguments) = sweep.next() {
            let last = String::from_utf8(arguments[1].clone()).unwrap();
            let known = ["--jobs", "--keep", "--mode"]
                .iter()
                .position(|name| last.starts_with(name));
            let succeeded = ["--keep", "--jobs=1", "--mode=eager"].contains(&&*last);
            let mut hits = [0; 4];
            hits[known.unwrap_or(3)] = 1;
            sweep.record_run_result(&arguments, succeeded, &hits);
            made.push(last);
        }
        let values = ["eager", "jobs", "keep", "lazy", "mode", "none", "zero"];
        assert_eq!(made[3 * 7..], values.map(|value| format!("--mode={value}")));
    }
}
