//! CMake's regular expressions, as CTest matches them against a test's output.
//!
//! They match bytes. `^` and `$` are the ends of the whole output, and a dot matches a newline. A backslash makes the
//! next character literal, except in brackets, where it is ordinary. There are no counted repetitions and no named
//! classes. An invalid expression matches nothing.

use super::CapturedOutput;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use std::sync::OnceLock;

/// A regular expression in CMake's syntax.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CMakeRegex {
    source: String,
    #[serde(skip)]
    compiled: OnceLock<Option<Regex>>,
}

impl From<&str> for CMakeRegex {
    fn from(source: &str) -> CMakeRegex {
        CMakeRegex {
            source: source.into(),
            compiled: OnceLock::new(),
        }
    }
}

impl PartialEq for CMakeRegex {
    fn eq(&self, other: &CMakeRegex) -> bool {
        self.source == other.source
    }
}

impl Eq for CMakeRegex {}

impl CMakeRegex {
    /// The regular expression as the user wrote it.
    pub fn source(&self) -> &str {
        &self.source
    }

    /// Whether the pattern matches `text`, which is a test's output as prepared by [`output_as_ctest_reads_it`].
    pub(super) fn is_match(&self, text: &str) -> bool {
        // A plain search is far faster in a long output.
        if self.source.is_ascii() && !self.source.contains(|c| "^$.[()|*+?\\".contains(c)) {
            return text.contains(&self.source);
        }
        let compile = || Regex::new(&translate_cmake_regex(self.source.as_bytes())?).ok();
        let regex = self.compiled.get_or_init(compile).as_ref();
        regex.is_some_and(|regex| regex.is_match(text))
    }
}

/// The output as CTest would read it, with one character for each byte. CTest reads both streams from one pipe. Their
/// interleaving is not recorded here, so there is a text for each of the two orders.
pub(super) fn output_as_ctest_reads_it(printed: CapturedOutput<'_>) -> Vec<String> {
    let text = |first: &[u8], second: &[u8]| {
        let text: String = first.iter().chain(second).map(|byte| char::from(*byte)).collect();
        // CTest splits the output into lines, and ends each with a newline.
        let mut text = text.replace('\0', "\n").replace("\r\n", "\n");
        if !text.is_empty() && !text.ends_with('\n') {
            text.push('\n');
        }
        text
    };
    let mut texts = vec![text(printed.stdout, printed.stderr)];
    if !printed.stdout.is_empty() && !printed.stderr.is_empty() {
        texts.push(text(printed.stderr, printed.stdout));
    }
    texts
}

/// Translates a CMake regular expression to the syntax of `regex-lite`. Returns `None` if it is invalid.
fn translate_cmake_regex(mut source: &[u8]) -> Option<String> {
    let mut regex = String::from("(?s)");
    let mut has_operand = false;
    while let Some(&byte) = source.split_off_first() {
        match byte {
            b'*' | b'+' | b'?' if !has_operand => return None,
            b'*' | b'+' | b'?' | b'(' | b')' | b'|' | b'^' | b'$' | b'.' => regex.push(byte.into()),
            b'\\' => regex += &escape_byte_for_regex(*source.split_off_first()?),
            b'[' => regex += &translate_character_class(&mut source)?,
            _ => regex += &escape_byte_for_regex(byte),
        }
        has_operand = !b"*+?(|".contains(&byte);
    }
    Some(regex)
}

/// Translates the character class that `source` starts with, after its opening bracket, and advances `source` past it.
fn translate_character_class(source: &mut &[u8]) -> Option<String> {
    let is_negated = source.first() == Some(&b'^');
    let rest = &source[usize::from(is_negated)..];
    // The first member may be a closing bracket.
    let end = 1 + rest.get(1..)?.iter().position(|byte| *byte == b']')?;
    let members = &rest[..end];
    *source = &rest[end + 1..];
    let mut regex = String::from(if is_negated { "[^" } else { "[" });
    for (at, &member) in members.iter().enumerate() {
        regex += &match members.get(at + 1) {
            Some(&last) if member == b'-' && at > 0 => format!(
                "{}-{}",
                escape_byte_for_regex(members[at - 1]),
                escape_byte_for_regex(last)
            ),
            _ => escape_byte_for_regex(member),
        };
    }
    Some(regex + "]")
}

fn escape_byte_for_regex(byte: u8) -> String {
    format!("\\x{byte:02x}")
}

#[cfg(test)]
mod tests {
    use super::super::tests::printed;
    use super::*;

    #[test]
    fn the_syntax_is_that_of_cmake() {
        for (pattern, output, expected) in [
            ("a.b", "a\nb", true),
            ("^b", "a\nb", false),
            ("a$", "a", false),
            ("^a\n$", "a\r\n", true),
            ("^a\n$", "a", true),
            ("^$", "", true),
            (r"\d", "1", false),
            (r"\d\.", "d.", true),
            ("a{2}", "aa", false),
            ("a{2}.", "a{2}!", true),
            (r"^[\d]", "\\", true),
            ("[[:digit:]]", "1", false),
            ("[[:digit:]]", "d]", true),
            ("[]x]", "]", true),
            ("^[^]x]", "]", false),
            ("^[a-c-]+\n", "b-", true),
            ("^[a-c]", "-", false),
            ("[a&&b]", "&", true),
            ("^..\n$", "é", true),
            ("é+", "é", true),
            ("(ok|fine) [0-9]+", "fine 12", true),
            ("*** failed", "*** failed", false),
            ("(?i)a", "a", false),
            ("a*?", "a", false),
            ("(a", "(a", false),
        ] {
            let found = CMakeRegex::from(pattern).is_match(&output_as_ctest_reads_it(printed(output))[0]);
            assert_eq!(found, expected, "{pattern:?} in {output:?}");
        }
    }
}
