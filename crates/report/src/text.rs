//! Small pieces of text that depend on no type of the report.

/// The maximum number of locations, such as files or calls, that one sentence lists.
const MAX_LISTED_LOCATIONS: usize = 3;

/// Formats a number with a singular or plural noun: `1 run`, `2 runs`.
pub fn count(number: u64, what: &str) -> String {
    format!("{number} {what}{}", if number == 1 { "" } else { "s" })
}

/// FNV-1a of the parts, as 16 hexadecimal digits.
pub fn hash(parts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for part in parts {
        for byte in part.as_ref().bytes().chain([0xff]) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    format!("{hash:016x}")
}

/// The short label of a thread in a trace: `main`, `T1`, `T2`.
pub fn who(thread: u32) -> String {
    match thread {
        0 => "main".into(),
        n => format!("T{n}"),
    }
}

/// Escapes every control character except the tab, so that a terminal cannot act on the text. The Unicode controls that reverse the
/// direction of text are escaped too.
pub fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c.is_control() && c != '\t' || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            true => out.extend(c.escape_default()),
            false => out.push(c),
        }
    }
    out
}

/// Escapes control characters as `printable` does, but keeps the line breaks.
pub fn printable_lines(text: &str) -> String {
    text.split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// Joins the first few places with commas, and says how many more there are.
pub(crate) fn abbreviated_list<'a>(places: impl IntoIterator<Item = &'a String>) -> String {
    let places: Vec<&str> = places.into_iter().map(String::as_str).collect();
    match places.split_at_checked(MAX_LISTED_LOCATIONS) {
        Some((named, more @ [_, ..])) => format!("{} and {} more", named.join(", "), more.len()),
        _ => places.join(", "),
    }
}

/// Formats a value for people: 1, 2, 4 or 8 bytes as a little-endian number (decimal if small), other sizes as hexadecimal bytes.
pub fn value(bytes: &[u8], size: u64) -> Option<String> {
    let bytes = bytes
        .get(..(size as usize).min(bytes.len()))
        .filter(|b| !b.is_empty())?;
    if !matches!(bytes.len(), 1 | 2 | 4 | 8) {
        return Some(bytes.iter().map(|b| format!("{b:02x}")).collect::<Vec<_>>().join(" "));
    }
    let mut wide = [0; 8];
    wide[..bytes.len()].copy_from_slice(bytes);
    let unsigned = u64::from_le_bytes(wide);
    let shift = 64 - 8 * bytes.len() as u32;
    let signed = ((unsigned << shift) as i64) >> shift;
    Some(if (-1_000_000..1_000_000_000).contains(&signed) {
        signed.to_string()
    } else {
        format!("{unsigned:#x}")
    })
}
