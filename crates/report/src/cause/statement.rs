//! A name for a statement that survives added lines, comments, indentation and another checkout path.
//!
//! Like the issue hash of clang's static analyser, it is made of the function and the source text, not of the line number.
//! Where the source cannot be read the line number stands in, so a moved statement then looks new and never like another.

use crate::finding::Frame;
use crate::source::Sources;
use crate::text::hash;

/// A statement of the user's code, identified by its function and source text, so that edits elsewhere do not change its key.
pub(super) struct SourceStatement {
    /// A hash that identifies the statement, and stays the same when the code around it is edited.
    pub key: String,
    /// The statement's source text without comments; empty if the source is not available.
    text: String,
}

impl SourceStatement {
    pub fn from_frame(frame: &Frame, sources: &mut Sources) -> SourceStatement {
        let function = frame.bare_function_name();
        let lines = sources.lines(&frame.directory, &frame.file).unwrap_or_default();
        let (text, position) = match lines.get(..frame.line as usize).and_then(<[String]>::split_last) {
            Some((line, above)) => statement_text_and_position(line, above, frame.column, &function),
            None => (String::new(), format!("line {}:{}", frame.line, frame.column)),
        };
        let key = hash([frame.file_name(), &function, &without_spaces(&text), &position]);
        SourceStatement { key, text }
    }

    /// Whether the statement's text contains this identifier.
    pub fn mentions_identifier(&self, name: &str) -> bool {
        has_word(&self.text, name)
    }
}

/// Returns the text of the statement at a column, and a position string: the column's offset in the statement, and the number of identical
/// statements before it in the function.
fn statement_text_and_position(line: &str, above: &[String], column: u32, function: &str) -> (String, String) {
    const STATEMENT_SEPARATORS: [char; 3] = [';', '{', '}'];
    let split = line.floor_char_boundary(column.saturating_sub(1) as usize);
    let (before, after) = (without_comments(&line[..split]), without_comments(&line[split..]));
    let (earlier, head) = before.rsplit_once(STATEMENT_SEPARATORS).unwrap_or(("", &before));
    let text = format!("{head}{}", after.split(STATEMENT_SEPARATORS).next().unwrap_or_default());
    let name = function
        .rsplit("::")
        .find(|part| *part != "operator")
        .unwrap_or_default();
    let wanted = without_spaces(&text);
    let mut equal = 0;
    for code in std::iter::once(earlier.to_string()).chain(above.iter().rev().map(|line| without_comments(line))) {
        equal += code
            .split(STATEMENT_SEPARATORS)
            .filter(|s| without_spaces(s) == wanted)
            .count();
        // The function's head, or the end of the one before it.
        if has_word(&code, name) || code.starts_with('}') {
            break;
        }
    }
    (text, format!("{}#{equal}", without_spaces(head).len()))
}

fn without_comments(line: &str) -> String {
    let mut parts = line.split("/*");
    let first = parts.next().unwrap_or_default().to_string();
    let code = parts.fold(first, |code, part| {
        code + part.split_once("*/").map_or("", |(_, rest)| rest)
    });
    code.split("//").next().unwrap_or_default().into()
}

fn without_spaces(text: &str) -> String {
    text.split_whitespace().collect()
}

fn has_word(text: &str, word: &str) -> bool {
    !word.is_empty()
        && text
            .split(|c: char| !c.is_alphanumeric() && c != '_')
            .any(|w| w == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The text and position that identify the statement marked with `@` in `source`.
    fn name(source: &str) -> (String, String) {
        let mut lines: Vec<String> = source.lines().map(String::from).collect();
        let line = lines.iter().position(|line| line.contains('@')).unwrap();
        let column = lines[line].find('@').unwrap();
        lines[line].remove(column);
        let (text, position) = statement_text_and_position(&lines[line], &lines[..line], column as u32 + 1, "work");
        (without_spaces(&text), position)
    }

    #[test]
    fn layout_comments_and_other_functions_do_not_matter() {
        let plain = name("void work() { a@++; }");
        for edited in [
            "// a++;\nvoid work() {\n\tb = 1;\n\ta @++; // racy\n}",
            "void other() {\n  a++;\n}\nvoid work() {\n  /* größe */ a@++;\n}",
        ] {
            assert_eq!(name(edited), plain, "{edited}");
        }
    }

    #[test]
    fn statements_on_one_line_and_equal_statements_differ() {
        assert_ne!(name("void work() { a@++; b++; }"), name("void work() { a++; b@++; }"));
        assert_ne!(
            name("void work() { f(a@++, b++); }"),
            name("void work() { f(a++, b@++); }")
        );
        assert_ne!(
            name("void work() {\na@++;\na++;\n}"),
            name("void work() {\na++;\na@++;\n}")
        );
    }
}
