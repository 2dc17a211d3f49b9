//! Systematic edits of a command line or a short text, using words from the program's string constants.
//!
//! C++ and Rust programs compare the lengths of two strings before their bytes, and lengths are concrete. The solver therefore
//! never sees a comparison with a word of another length. Putting each word in each place makes those comparisons happen, and
//! the solver goes on from there. Each sequence of edits is lazy, and has the likeliest first.

mod sweep;

pub use sweep::OptionTrialGenerator;

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

/// A byte string: a dictionary word, a command-line argument or an input text.
pub type InputByteString = Vec<u8>;

/// The placeholder value that options are given. The solver later turns it into the number that a branch needs.
const PLACEHOLDER_OPTION_VALUE: &[u8] = b"1";
/// The maximum number of tokens at the end of a text or an argument that are replaced.
const MAX_TRAILING_TOKENS_REPLACED: usize = 4;
/// The maximum number of arguments at the end of a command line that are edited.
const MAX_TRAILING_ARGS_EDITED: usize = 3;
/// In a program with more string constants than this, every single letter is also tried as an option, since its short options are probably
/// characters, not strings.
const WORD_COUNT_TO_TRY_SHORT_OPTIONS: usize = 64;

/// The words in a program's string constants, in groups that are tried one after the other.
#[derive(Clone, Debug, Default)]
pub struct ProgramWordDictionary(Vec<Rc<[InputByteString]>>);

impl ProgramWordDictionary {
    /// Builds the dictionary from the strings of the program's own code, and those of its dependencies.
    pub fn new(own: &[InputByteString], dependencies: &[InputByteString]) -> ProgramWordDictionary {
        let mut seen = BTreeSet::new();
        let mut group = |strings: &[InputByteString]| -> Rc<[InputByteString]> {
            let parts = strings.iter().flat_map(|string| string.split(|b| b",|".contains(b)));
            let mut words: Vec<&[u8]> = parts.filter(|word| looks_like_option_or_keyword(word)).collect();
            words.sort_by_key(|word| (word[0] != b'-', word.iter().any(u8::is_ascii_uppercase)));
            words
                .into_iter()
                .map(<[u8]>::to_vec)
                .filter(|w| seen.insert(w.clone()))
                .collect()
        };
        let many = own.len() + dependencies.len() > WORD_COUNT_TO_TRY_SHORT_OPTIONS;
        let letters = (b'a'..=b'z').chain(b'A'..=b'Z').filter(|_| many);
        let letters: Vec<InputByteString> = letters.map(|letter| vec![b'-', letter]).collect();
        ProgramWordDictionary(vec![group(own), group(&letters), group(dependencies)])
    }

    /// Calls `edit` for every dictionary word and yields the results. Each group of words is gone through twice before the next group: for
    /// the usual forms of a word, and then for the rare ones.
    fn flat_map_words<T, F>(&self, edit: F) -> impl Iterator<Item = T> + use<T, F>
    where
        F: Fn(&[u8], WordFormRarity) -> Vec<T>,
    {
        let passes =
            |group: Rc<[InputByteString]>| [(group.clone(), WordFormRarity::Usual), (group, WordFormRarity::Rare)];
        let groups = self.0.clone().into_iter().flat_map(passes);
        let words = groups.flat_map(|(group, pass)| (0..group.len()).map(move |n| (group[n].clone(), pass)));
        words.flat_map(move |(word, pass)| edit(&word, pass))
    }
}

/// A pass over the dictionary. All words of a group are tried in the usual forms before any is tried in the rare ones.
#[derive(Clone, Copy, PartialEq, Eq)]
enum WordFormRarity {
    Usual,
    Rare,
}

/// Whether a string may be an option, a key or a keyword, unlike a path or a format.
fn looks_like_option_or_keyword(word: &[u8]) -> bool {
    let name = word.strip_suffix(b"=").or(word.strip_suffix(b":")).unwrap_or(word);
    let is_plain = |b: &u8| b.is_ascii_alphanumeric() || b"-_.+".contains(b);
    let is_source_file = [&b".rs"[..], b".c", b".cc", b".cpp", b".h"]
        .iter()
        .any(|end| name.ends_with(end));
    name.iter().all(is_plain) && name.iter().any(u8::is_ascii_alphabetic) && !is_source_file
}

/// The last tokens of a text: what lies between separators, empty or not. The dashes of an option are no part of its token.
fn trailing_token_ranges(text: &[u8]) -> Vec<Range<usize>> {
    let separates = |b: &u8| b.is_ascii_whitespace() || b.is_ascii_punctuation() && !b"-_".contains(b);
    let mut start = 0;
    let mut all = Vec::new();
    for token in text.split(separates) {
        let dashes = token.iter().take(2).take_while(|b| **b == b'-').count();
        all.push(start + dashes..start + token.len());
        start += token.len() + 1;
    }
    all.split_off(all.len().saturating_sub(MAX_TRAILING_TOKENS_REPLACED))
}

/// Variants of the text, in each of which one of its last few tokens is replaced by `word`.
fn variants_with_token_replaced(text: &[u8], word: &[u8]) -> Vec<InputByteString> {
    let with = |token: Range<usize>| [&text[..token.start], word, &text[token.end..]].concat();
    trailing_token_ranges(text).into_iter().rev().map(with).collect()
}

/// The word with a placeholder value: `word=1`, or `word1` if the word already ends in `=` or `:`.
fn with_placeholder_value(word: &[u8]) -> InputByteString {
    let separator: &[u8] = if word.ends_with(b"=") || word.ends_with(b":") {
        b""
    } else {
        b"="
    };
    [word, separator, PLACEHOLDER_OPTION_VALUE].concat()
}

/// The word as a command-line option: with one dash if it is a single letter, otherwise two, unless it already begins with a dash.
fn with_option_dashes(word: &[u8]) -> InputByteString {
    let dashes: &[u8] = match word {
        [b'-', ..] => b"",
        [_] => b"-",
        _ => b"--",
    };
    [dashes, word].concat()
}

/// The lists of arguments that are tried for a word in this pass, such as an option with or without a value.
fn argument_forms_of_word(word: &[u8], pass: WordFormRarity) -> Vec<Vec<InputByteString>> {
    let dashed = |dashes: &[u8]| [dashes, word].concat();
    let alone = |word: InputByteString| vec![word];
    let valued = |word: InputByteString| vec![word, PLACEHOLDER_OPTION_VALUE.to_vec()];
    let option = with_option_dashes(word);
    match (pass, word[0]) {
        (WordFormRarity::Usual, b'-') => vec![
            alone(with_placeholder_value(&option)),
            alone(option.clone()),
            valued(option),
        ],
        (WordFormRarity::Usual, _) => [
            with_placeholder_value(&option),
            option,
            with_placeholder_value(word),
            dashed(b""),
        ]
        .map(alone)
        .into(),
        (WordFormRarity::Rare, b'-') => vec![alone([word, PLACEHOLDER_OPTION_VALUE].concat())],
        (WordFormRarity::Rare, _) => vec![valued(option), valued(dashed(b"")), valued(dashed(b"-"))],
    }
}

/// Variants of the command line, in each of which one of the last few arguments is replaced by one of the results of `change` for it.
fn variants_with_arg_changed(
    arguments: &[InputByteString],
    change: impl Fn(&[u8]) -> Vec<InputByteString>,
) -> Vec<Vec<InputByteString>> {
    let mut made = Vec::new();
    for n in (0..arguments.len()).rev().take(MAX_TRAILING_ARGS_EDITED) {
        let with = |changed| [&arguments[..n], &[changed], &arguments[n + 1..]].concat();
        made.extend(change(&arguments[n]).into_iter().map(with));
    }
    made
}

/// The edited variants of a command line. `others` are arguments that had an effect in other inputs, and are combined with `arguments`.
pub fn command_line_variants(
    arguments: Vec<InputByteString>,
    others: &[Vec<InputByteString>],
    dictionary: &ProgramWordDictionary,
) -> impl Iterator<Item = Vec<InputByteString>> + use<> {
    let mut first = vec![[&arguments[..], &[PLACEHOLDER_OPTION_VALUE.to_vec()]].concat()];
    first.extend(variants_with_arg_changed(&arguments, |own| {
        vec![[own, PLACEHOLDER_OPTION_VALUE].concat(), with_placeholder_value(own)]
    }));
    first.extend(variants_with_arg_changed(&arguments, |own| {
        variants_with_token_replaced(own, PLACEHOLDER_OPTION_VALUE)
    }));
    first.extend((0..arguments.len()).map(|n| [&arguments[..n], &arguments[n + 1..]].concat()));
    for other in others {
        // Both may begin with the same subcommand.
        let shared = other.iter().take_while(|word| arguments.contains(word)).count();
        let other = &other[shared..];
        first.extend([[&arguments[..], other].concat(), [other, &arguments[..]].concat()]);
    }
    let with_word = move |word: &[u8], pass| {
        let mut made = match pass {
            WordFormRarity::Usual if word[0] == b'-' => Vec::new(),
            WordFormRarity::Usual => {
                variants_with_arg_changed(&arguments, |own| variants_with_token_replaced(own, word))
            }
            WordFormRarity::Rare => variants_with_arg_changed(&arguments, |own| {
                let joined = [(b"=", word), (b",", word), (b",", &with_placeholder_value(word))];
                joined.map(|(between, last)| [own, between, last].concat()).into()
            }),
        };
        let without_last = &arguments[..arguments.len().saturating_sub(1)];
        for form in argument_forms_of_word(word, pass) {
            let form = &form[..];
            made.extend([[without_last, form], [&arguments, form], [form, &arguments]].map(|both| both.concat()));
        }
        made
    };
    first.into_iter().chain(dictionary.flat_map_words(with_word))
}

/// The edited variants of a short text: an environment variable, standard input or a file. Trailing newlines stay at the end, as one.
pub fn text_variants(text: &[u8], dictionary: &ProgramWordDictionary) -> impl Iterator<Item = InputByteString> + use<> {
    let length = text.iter().rposition(|b| *b != b'\n').map_or(0, |last| last + 1);
    let (body, end) = (text[..length].to_vec(), text[length..].first().copied());
    let appended = |body: &[u8], between: &[&[u8]], last: &[u8]| -> Vec<InputByteString> {
        between.iter().map(|between| [body, between, last].concat()).collect()
    };
    let mut first = appended(&body, &[b"", b" ", b"=", b"\n", b":", b","], PLACEHOLDER_OPTION_VALUE);
    first.extend(variants_with_token_replaced(&body, PLACEHOLDER_OPTION_VALUE));
    let with_word = move |word: &[u8], pass| {
        let valued = [word, b" ", PLACEHOLDER_OPTION_VALUE].concat();
        match pass {
            WordFormRarity::Usual => [
                variants_with_token_replaced(&body, word),
                vec![with_placeholder_value(word), valued],
                appended(&body, &[b" ", b"\n"], word),
            ]
            .concat(),
            WordFormRarity::Rare => [
                appended(&body, &[b"=", b",", b":"], word),
                appended(&body, &[b"\n", b" ", b","], &with_placeholder_value(word)),
                appended(&body, &[b"\n", b" "], &valued),
            ]
            .concat(),
        }
    };
    let all = first.into_iter().chain(dictionary.flat_map_words(with_word));
    all.map(move |body| body.into_iter().chain(end).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<InputByteString> {
        text.split(' ').map(|word| word.as_bytes().to_vec()).collect()
    }

    #[test]
    fn options_keys_and_values_are_tried_with_own_words_first() {
        let dictionary = ProgramWordDictionary::new(&words("-l,--level fast src/main.rs %d"), &words("help"));
        let edits: Vec<_> = command_line_variants(words("--mode=x"), &[words("-v")], &dictionary).collect();
        let place = |wanted: &str| edits.iter().position(|edit| *edit == words(wanted));
        for wanted in [
            "--mode=x -v",
            "--level=1",
            "--mode=x -l 1",
            "--mode=fast",
            "--fast=x",
            "fast=1",
        ] {
            assert!(place(wanted).is_some() && place(wanted) < place("--help"), "{wanted}");
        }
        assert!(
            edits
                .iter()
                .flatten()
                .all(|word| !word.contains(&b'%') && !word.contains(&b'/'))
        );
    }

    #[test]
    fn a_text_keeps_its_line_end() {
        let edits: Vec<_> = text_variants(b"set x\n\n", &ProgramWordDictionary::new(&words("level"), &[])).collect();
        for wanted in ["set level\n", "set x 1\n", "set x\nlevel=1\n"] {
            assert!(edits.contains(&wanted.as_bytes().to_vec()), "{wanted}");
        }
    }
}
