//! The syntax of input lists and program lists.
//!
//! Each line holds shell words, of which the leading ones may be `stdin=FILE`, `env=NAME=VALUE`, `cwd=DIR` or
//! `files=DIR`. Nothing is expanded, and `#` begins a comment. Parsing opens no file and stops at the first limit.

use shlex::Shlex;

/// The maximum number of inputs in one list.
pub const MAX_INPUTS: usize = 10_000;
/// The maximum number of words in one list.
const MAX_WORDS_PER_LIST: usize = 1_000_000;

/// One parsed line of an input list that is neither blank nor a comment: the settings and arguments of one input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Line {
    /// The line number, counted from 1.
    pub number: usize,
    /// The file that the line's `stdin=` setting names as standard input.
    pub stdin: Option<String>,
    /// The working directory that the line's `cwd=` setting names.
    pub directory: Option<String>,
    /// The directory that the line's `files=` setting names.
    pub files: Option<String>,
    /// The names and values of `env=`, in order.
    pub variables: Vec<(String, String)>,
    /// The words of the line that follow the leading settings.
    pub arguments: Vec<String>,
}

/// Why a line of an input list cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ListSyntaxError {
    /// An unbalanced quote.
    #[error("a quote is not closed")]
    OpenQuote,
    /// `env=` without a value.
    #[error("write env=NAME=VALUE")]
    Variable,
    /// The list has more than [`MAX_INPUTS`] inputs with this line.
    #[error("more than {MAX_INPUTS} inputs; split the list")]
    TooManyLines,
    /// The list has more than the maximum number of words with this line.
    #[error("more than {MAX_WORDS_PER_LIST} words; split the list")]
    TooManyWords,
}

/// Parses a list. An error comes with its line number.
pub fn parse(text: &str) -> Result<Vec<Line>, (usize, ListSyntaxError)> {
    let mut lines = Vec::new();
    let mut words_left = MAX_WORDS_PER_LIST;
    for (number, line) in (1..).zip(text.lines()) {
        let words = split_shell_words(line, words_left).map_err(|error| (number, error))?;
        if words.is_empty() {
            continue;
        }
        if lines.len() == MAX_INPUTS {
            return Err((number, ListSyntaxError::TooManyLines));
        }
        words_left -= words.len();
        lines.push(Line::from_words(number, words).map_err(|error| (number, error))?);
    }
    Ok(lines)
}

impl Line {
    fn from_words(number: usize, words: Vec<String>) -> Result<Line, ListSyntaxError> {
        let mut line = Line {
            number,
            ..Line::default()
        };
        let mut words = words.into_iter().peekable();
        while let Some((key, value)) = words.peek().and_then(|word| word.split_once('=')) {
            match key {
                "stdin" => line.stdin = Some(value.into()),
                "cwd" => line.directory = Some(value.into()),
                "files" => line.files = Some(value.into()),
                "env" => {
                    let (name, value) = value.split_once('=').ok_or(ListSyntaxError::Variable)?;
                    line.variables.push((name.into(), value.into()));
                }
                _ => break,
            }
            words.next();
        }
        line.arguments = words.collect();
        Ok(line)
    }
}

/// Replaces each white space character that is neither quoted nor escaped, such as a no-break space, with an ASCII space.
fn normalise_whitespace(line: &str) -> String {
    let (mut quote, mut is_escaped) = (None, false);
    let plain = |character: char| {
        match (std::mem::take(&mut is_escaped), quote, character) {
            (true, ..) => {}
            (_, None | Some('"'), '\\') => is_escaped = true,
            (_, None, '\'' | '"') => quote = Some(character),
            (_, None, _) if character.is_whitespace() => return ' ',
            _ => quote = quote.filter(|quote| *quote != character),
        }
        character
    };
    line.chars().map(plain).collect()
}

/// Splits a line into at most `limit` words, as a shell does.
fn split_shell_words(line: &str, limit: usize) -> Result<Vec<String>, ListSyntaxError> {
    let line = normalise_whitespace(line);
    // A backslash at the end escapes nothing, and is dropped.
    let backslashes = line.len() - line.trim_end_matches('\\').len();
    let mut lexer = Shlex::new(&line[..line.len() - backslashes % 2]);
    let words: Vec<String> = lexer.by_ref().take(limit + 1).collect();
    match () {
        () if words.len() > limit => Err(ListSyntaxError::TooManyWords),
        () if lexer.had_error => Err(ListSyntaxError::OpenQuote),
        () => Ok(words),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_those_of_a_shell() {
        let split = |line| split_shell_words(line, 10).unwrap();
        assert_eq!(split(r#"a 'b c' "d\"e" f\ g '' # h"#), ["a", "b c", "d\"e", "f g", ""]);
        assert_eq!(split_shell_words("'a", 10), Err(ListSyntaxError::OpenQuote));
        assert_eq!(split(r"a b\\\"), ["a", r"b\"]);
        assert_eq!(
            split("a\u{a0}b\x0c'c\u{a0}d' e\\\u{a0}f"),
            ["a", "b", "c\u{a0}d", "e\u{a0}f"]
        );
        assert!(split("  # nothing").is_empty());
        assert_eq!(split_shell_words("a b c", 2), Err(ListSyntaxError::TooManyWords));
        assert_eq!(split_shell_words("a b # c", 2).unwrap(), ["a", "b"]);
    }

    #[test]
    fn parsing_stops_at_the_first_input_beyond_the_limit() {
        let full = format!("# comment\n{}", "a\n".repeat(MAX_INPUTS));
        assert_eq!(parse(&full).unwrap().len(), MAX_INPUTS);
        let error = parse(&format!("{full}a\n'never read"));
        assert_eq!(error, Err((MAX_INPUTS + 2, ListSyntaxError::TooManyLines)));
    }
}
