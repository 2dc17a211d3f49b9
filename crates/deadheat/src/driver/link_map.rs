//! Finds input sections in a linker's map, as bfd, gold, lld and mold write it.

use memchr::{memchr, memmem, memrchr};

/// An input section as a map names it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct InputSection {
    /// The object file that the section comes from, or `archive(member)`.
    pub file: String,
    pub name: String,
    pub size: u64,
}

/// The input sections that were not discarded and whose lines contain this text, with their addresses. The map of a large program
/// has a million lines, so the others are not parsed.
pub fn find_input_sections<'a>(map: &'a [u8], text: &'a str) -> impl Iterator<Item = (InputSection, u64)> {
    let line_at = |at: usize| {
        let start = memrchr(b'\n', &map[..at]).map_or(0, |end| end + 1);
        let end = memchr(b'\n', &map[at..]).map_or(map.len(), |length| at + length);
        (start, String::from_utf8_lossy(&map[start..end]))
    };
    let section_at = move |at: usize| {
        let (start, line) = line_at(at);
        parse_lld_or_mold_line(&line).or_else(|| parse_bfd_or_gold_line(&line_at(start.saturating_sub(1)).1, &line))
    };
    memmem::find_iter(map, text)
        .filter_map(section_at)
        .filter(|(_, address)| *address > 0)
}

/// Splits off the first word.
fn split_first_word(text: &str) -> Option<(&str, &str)> {
    let (word, rest) = text.trim_start().split_once(' ')?;
    Some((word, rest.trim_start()))
}

fn parse_hex(word: &str) -> Option<u64> {
    u64::from_str_radix(word.strip_prefix("0x").unwrap_or(word), 16).ok()
}

/// Parses a section's line in a map of lld, `ADDRESS ADDRESS SIZE ALIGNMENT FILE:(SECTION)`, or of mold, which starts with `0xADDRESS SIZE
/// ALIGNMENT` and has a decimal size.
fn parse_lld_or_mold_line(line: &str) -> Option<(InputSection, u64)> {
    let (line, name) = line.strip_suffix(')')?.rsplit_once(":(")?;
    let (address, rest) = split_first_word(line)?;
    let (second, rest) = split_first_word(rest)?;
    let (size, rest) = match address.starts_with("0x") {
        true => (second.parse().ok()?, rest),
        false => split_first_word(rest).and_then(|(size, rest)| Some((parse_hex(size)?, rest)))?,
    };
    let (file, name) = (split_first_word(rest)?.1.into(), name.into());
    Some((InputSection { file, name, size }, parse_hex(address)?))
}

/// Parses a section's line in a map of bfd or gold: ` SECTION 0xADDRESS 0xSIZE FILE`. A long section name stands alone on the previous
/// line.
fn parse_bfd_or_gold_line(previous: &str, line: &str) -> Option<(InputSection, u64)> {
    let (name, rest) = match split_first_word(line)? {
        (first, _) if first.starts_with("0x") => (previous.trim(), line),
        named => named,
    };
    let (address, rest) = split_first_word(rest)?;
    let (size, file) = split_first_word(rest)?;
    let (address, size) = (address.strip_prefix("0x")?, size.strip_prefix("0x")?);
    let (file, name, size) = (file.into(), name.into(), parse_hex(size)?);
    Some((InputSection { file, name, size }, parse_hex(address)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_linker_gives_the_same_address() {
        let section = InputSection {
            file: "my lib.a(flag.o)".into(),
            name: ".text.publish".into(),
            size: 26,
        };
        for map in [
            " .text.publish  0x0000000000001140       0x1a my lib.a(flag.o)\n        0x0000000000001140   publish",
            " .text.publish\n   0x0000000000000000 0x1a my lib.a(flag.o)\n .text.publish\n   0x1140 0x1a my lib.a(flag.o)",
            "            1140             1140       1a    16         my lib.a(flag.o):(.text.publish)",
            "            0x1140         26    16         my lib.a(flag.o):(.text.publish)",
        ] {
            let found: Vec<_> = find_input_sections(map.as_bytes(), "lib.a").collect();
            assert_eq!(found, [(section.clone(), 0x1140)], "{map}");
        }
    }
}
