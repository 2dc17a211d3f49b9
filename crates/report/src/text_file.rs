//! The reader for text files that users write: suppressions, input lists, TOML and JSON.
//!
//! A file gives the same text however an editor saved it. Byte order marks are dropped, UTF-16 and UTF-32 are decoded,
//! and CRLF and CR become LF, so line numbers match the editor's. Legacy code pages are not guessed: bytes that are not
//! UTF-8 are an error, except in a line that starts with `#`. No more than the size limit is ever read.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// One mebibyte, the unit of size limits.
pub const MIB: u64 = 1 << 20;
/// The size limit for files that are written by hand or by a script: lists, suppressions, configuration.
pub const LIST_LIMIT: u64 = 16 * MIB;
/// The size limit for JSON reports.
pub const REPORT_LIMIT: u64 = 128 * MIB;

const BYTE_ORDER_MARK: char = '\u{feff}';
/// Ctrl-Z, which `copy` on Windows appends to a file.
const DOS_END_OF_FILE: char = '\u{1a}';

/// Why a text file cannot be used. The message names the file.
#[derive(Debug, thiserror::Error)]
#[error("{}: {problem}", path.display())]
pub struct TextFileError {
    /// The file, as the user named it.
    pub path: PathBuf,
    /// What is wrong with the file.
    pub problem: TextFileProblem,
}

/// What is wrong with a text file.
#[derive(Debug, thiserror::Error)]
pub enum TextFileProblem {
    /// The file cannot be opened or read.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file is larger than the size limit.
    #[error("the file is larger than the limit of {} MiB. Check that it is the right file, or split it", limit / MIB)]
    TooLarge {
        /// The limit in bytes.
        limit: u64,
    },
    /// The file contains NUL characters.
    #[error("this is not a text file (line {line} contains a NUL byte). Check the path, or save it as plain text")]
    Binary {
        /// The number of the first line with a NUL character, counted from 1.
        line: usize,
    },
    /// The file is not valid in its encoding.
    #[error("line {line} is not valid {encoding}. Save the file as UTF-8")]
    Encoding {
        /// The number of the first invalid line, counted from 1.
        line: usize,
        /// The encoding that the file was read in.
        encoding: &'static str,
    },
}

/// Reads a file of at most `limit` bytes as text with LF line endings. Pipes and devices work too.
pub fn read(path: &Path, limit: u64) -> Result<String, TextFileError> {
    read_with_size_limit(path, limit)
        .and_then(decode)
        .map_err(|problem| TextFileError {
            path: path.into(),
            problem,
        })
}

/// Reads a file of at most `limit` bytes without decoding it.
pub fn read_bytes(path: &Path, limit: u64) -> Result<Vec<u8>, TextFileError> {
    read_with_size_limit(path, limit).map_err(|problem| TextFileError {
        path: path.into(),
        problem,
    })
}

fn read_with_size_limit(path: &Path, limit: u64) -> Result<Vec<u8>, TextFileProblem> {
    let file = File::open(path)?;
    let metadata = file.metadata()?;
    if metadata.len() > limit {
        return Err(TextFileProblem::TooLarge { limit });
    }
    // Growing would copy a stream and double its memory, whereas reserved pages cost nothing until they are written.
    let capacity = if metadata.is_file() { metadata.len() } else { limit };
    let mut bytes = Vec::new();
    let _ = bytes.try_reserve_exact((capacity as usize).saturating_add(1));
    file.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(TextFileProblem::TooLarge { limit });
    }
    Ok(bytes)
}

/// Decodes the contents of a text file as [`read`] does.
pub fn decode(bytes: Vec<u8>) -> Result<String, TextFileProblem> {
    // Without a byte order mark, UTF-16 shows in the NUL half of its first characters, which are ASCII in all our formats.
    let text = match bytes[..] {
        [0xff, 0xfe, 0, 0, ..] => decode_utf32_text(&bytes, u32::from_le_bytes)?,
        [0, 0, 0xfe, 0xff, ..] => decode_utf32_text(&bytes, u32::from_be_bytes)?,
        [0xff, 0xfe, ..] | [1..0x80, 0] | [1..0x80, 0, 1..=0xff, _, ..] => {
            decode_utf16_text(&bytes, u16::from_le_bytes)?
        }
        [0xfe, 0xff, ..] | [0, 1..0x80] | [0, 1..0x80, _, 1..=0xff, ..] => {
            decode_utf16_text(&bytes, u16::from_be_bytes)?
        }
        _ => decode_utf8_text(bytes)?,
    };
    let mut text = normalise_newlines_and_boms(text);
    if let Some(at) = text.find('\0') {
        return Err(TextFileProblem::Binary {
            line: line_number_after(&text[..at]),
        });
    }
    text.truncate(text.trim_end_matches(DOS_END_OF_FILE).len());
    Ok(text)
}

/// Makes line endings LF, and drops the byte order mark from the start of each line: `cat` leaves one per joined file.
fn normalise_newlines_and_boms(mut text: String) -> String {
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n");
    }
    if text.contains(BYTE_ORDER_MARK) {
        let lines = text.split_inclusive('\n');
        text = lines.map(|line| line.trim_start_matches(BYTE_ORDER_MARK)).collect();
    }
    text
}

/// The number of the line that the character after `before` is in.
fn line_number_after(before: &str) -> usize {
    1 + before.matches(['\n', '\r']).count() - before.matches("\r\n").count()
}

fn decode_utf8_text(bytes: Vec<u8>) -> Result<String, TextFileProblem> {
    let bytes = match String::from_utf8(bytes) {
        Ok(text) => return Ok(text),
        Err(error) => error.into_bytes(),
    };
    let mut text = String::new();
    for line in bytes.split_inclusive(|byte| matches!(byte, b'\n' | b'\r')) {
        let lossy = String::from_utf8_lossy(line);
        let is_comment = lossy.trim_start_matches(BYTE_ORDER_MARK).trim_start().starts_with('#');
        if !is_comment && str::from_utf8(line).is_err() {
            let line = line_number_after(&text);
            return Err(match bytes.iter().position(|byte| *byte == 0) {
                Some(at) => TextFileProblem::Binary {
                    line: line_number_after(&String::from_utf8_lossy(&bytes[..at])),
                },
                None => TextFileProblem::Encoding {
                    line,
                    encoding: "UTF-8",
                },
            });
        }
        text.push_str(&lossy);
    }
    Ok(text)
}

fn decode_utf16_text(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextFileProblem> {
    let (units, rest) = bytes.as_chunks();
    let characters = char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok);
    join_decoded_characters(characters, rest, "UTF-16")
}

fn decode_utf32_text(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Result<String, TextFileProblem> {
    let (units, rest) = bytes.as_chunks();
    join_decoded_characters(units.iter().copied().map(unit).map(char::from_u32), rest, "UTF-32")
}

/// Joins decoded characters. `None` is an invalid one, and `rest` holds the bytes of a truncated last one.
fn join_decoded_characters(
    characters: impl Iterator<Item = Option<char>>,
    rest: &[u8],
    encoding: &'static str,
) -> Result<String, TextFileProblem> {
    let mut text = String::new();
    for character in characters.chain(rest.first().map(|_| None)) {
        match character {
            Some(character) => text.push(character),
            None => {
                let line = line_number_after(&text);
                return Err(TextFileProblem::Encoding { line, encoding });
            }
        }
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "# caf\u{e9} \u{1f980}\nrace:a\n\nrace:b\n";

    fn encodings(text: &str) -> Vec<Vec<u8>> {
        let marked = format!("{BYTE_ORDER_MARK}{text}");
        let mut all = Vec::new();
        for text in [text, &marked] {
            all.push(text.as_bytes().to_vec());
            all.push(text.encode_utf16().flat_map(u16::to_le_bytes).collect());
            all.push(text.encode_utf16().flat_map(u16::to_be_bytes).collect());
        }
        all.push(marked.chars().flat_map(|c| u32::from(c).to_le_bytes()).collect());
        all.push(marked.chars().flat_map(|c| u32::from(c).to_be_bytes()).collect());
        all
    }

    fn message(bytes: &[u8]) -> String {
        decode(bytes.to_vec()).unwrap_err().to_string()
    }

    #[test]
    fn every_encoding_and_line_ending_gives_the_clean_text() {
        for ending in ["\n", "\r\n", "\r"] {
            for bytes in encodings(&CLEAN.replace('\n', ending)) {
                assert_eq!(decode(bytes.clone()).unwrap(), CLEAN, "{bytes:x?}");
            }
        }
    }

    #[test]
    fn joined_files_lose_their_marks() {
        assert_eq!(decode("\u{feff}a\r\n\u{feff}b\r\n\u{1a}".into()).unwrap(), "a\nb\n");
    }

    #[test]
    fn a_legacy_code_page_is_accepted_only_in_comments() {
        assert_eq!(decode(b" # caf\xe9\ra\r".into()).unwrap(), " # caf\u{fffd}\na\n");
        assert!(message(b"a\r\nb\r\ncaf\xe9").starts_with("line 3 is not valid UTF-8"));
    }

    #[test]
    fn damaged_and_binary_files_are_refused() {
        assert!(message(b"\xff\xfea\0\n\0b").starts_with("line 2 is not valid UTF-16"));
        assert!(message(b"\xff\xfe\0\xd8a\0").starts_with("line 1 is not valid UTF-16"));
        for binary in [&b"\x7fELF\x02\x01\x01\0"[..], b"\x1f\x8b\x08\0", b"\0\0\0\0"] {
            assert!(message(binary).starts_with("this is not a text file"));
        }
    }

    #[test]
    fn an_endless_file_is_refused_at_the_limit() {
        let error = read(Path::new("/dev/zero"), MIB).unwrap_err();
        assert!(matches!(error.problem, TextFileProblem::TooLarge { limit: MIB }));
        assert!(
            error
                .to_string()
                .starts_with("/dev/zero: the file is larger than the limit of 1 MiB")
        );
    }
}
