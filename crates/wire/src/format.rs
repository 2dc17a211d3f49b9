//! Parses the format strings of `printf` and `scanf`. The compiler pass uses it for constant formats, and the runtime for the others.

use alloc::vec::Vec;

/// How an argument of `printf` is passed and used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrintfArgumentKind {
    /// An integer, or a pointer that is not dereferenced.
    Integer,
    /// A `double`.
    Double,
    /// A `long double`.
    LongDouble,
    /// A string, with the limit on the characters that are printed.
    String(PrintfStringPrecision),
}

/// The maximum number of characters that `printf` prints of a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrintfStringPrecision {
    /// The whole string is printed.
    Unlimited,
    /// At most this many characters are printed, as with `%.12s`.
    Fixed(u32),
    /// The previous argument gives the limit, as with `%.*s`. A negative one means no limit.
    Previous,
}

/// The kinds of the arguments that a `printf` format takes. The list ends at a conversion that is not standard, or that names its argument
/// by a number.
pub fn printf_argument_kinds(mut format: &[u8]) -> impl Iterator<Item = PrintfArgumentKind> {
    let conversions = core::iter::from_fn(move || {
        let rest = &format[format.iter().position(|byte| *byte == b'%')? + 1..];
        let is_modifier = |byte: &&u8| b"0123456789-+ #'.*hljztLq".contains(byte);
        let (modifiers, rest) = rest.split_at(rest.iter().take_while(is_modifier).count());
        let (letter, rest) = rest.split_first()?;
        format = rest;
        let argument = match letter {
            b'%' | b'm' => None,
            b's' if !modifiers.contains(&b'l') => Some(PrintfArgumentKind::String(parse_string_precision(modifiers))),
            _ if b"diouxXcspn".contains(letter) => Some(PrintfArgumentKind::Integer),
            _ if !b"eEfFgGaA".contains(letter) => return None,
            _ if modifiers.contains(&b'L') => Some(PrintfArgumentKind::LongDouble),
            _ => Some(PrintfArgumentKind::Double),
        };
        let stars = modifiers.iter().filter(|byte| **byte == b'*');
        Some(stars.map(|_| PrintfArgumentKind::Integer).chain(argument))
    });
    conversions.fuse().flatten()
}

fn parse_string_precision(modifiers: &[u8]) -> PrintfStringPrecision {
    let Some(dot) = modifiers.iter().position(|byte| *byte == b'.') else {
        return PrintfStringPrecision::Unlimited;
    };
    let digits = modifiers[dot + 1..].iter().take_while(|byte| byte.is_ascii_digit());
    let append = |number: u32, digit: &u8| number.saturating_mul(10).saturating_add((digit - b'0').into());
    match modifiers.get(dot + 1) {
        Some(b'*') => PrintfStringPrecision::Previous,
        _ => PrintfStringPrecision::Fixed(digits.fold(0, append)),
    }
}

/// The number of bytes that each conversion of a `scanf` format stores, with 0 for a string. The list ends at a conversion that is not
/// standard, and at `%n`, which the return value of `scanf` does not count.
pub fn scanned_sizes(mut format: &[u8]) -> Vec<u64> {
    let mut sizes = Vec::new();
    while let Some(start) = format.iter().position(|byte| *byte == b'%') {
        let rest = &format[start + 1..];
        let is_modifier = |byte: &&u8| b"0123456789*hljztLq".contains(byte);
        let (modifiers, rest) = rest.split_at(rest.iter().take_while(is_modifier).count());
        let Some((letter, mut rest)) = rest.split_first() else {
            break;
        };
        let count = |wanted: &[u8]| modifiers.iter().filter(|byte| wanted.contains(byte)).count();
        let is_long = count(b"ljztLq") > 0;
        let size = match letter {
            b'%' => None,
            b's' | b'[' if !is_long => Some(0),
            b'c' => Some(1),
            b'p' => Some(8),
            _ if b"diouxXeEfFgGaA".contains(letter) => Some(if is_long { 8 } else { 4 >> count(b"h").min(2) }),
            _ => break,
        };
        if *letter == b'[' {
            // The first member of a set may be the closing bracket.
            let members = rest.iter().enumerate().skip(1 + usize::from(rest.starts_with(b"^")));
            let end = members.filter(|(_, byte)| **byte == b']').map(|(at, _)| at).next();
            rest = &rest[end.unwrap_or(rest.len())..];
        }
        sizes.extend(size.filter(|_| count(b"*") == 0));
        format = rest;
    }
    sizes
}

#[cfg(test)]
mod tests {
    use super::{PrintfArgumentKind::*, PrintfStringPrecision::*, printf_argument_kinds, scanned_sizes};
    use alloc::vec::Vec;

    #[test]
    fn each_conversion_takes_its_arguments() {
        let of = |format: &str| Vec::from_iter(printf_argument_kinds(format.as_bytes()));
        assert_eq!(of("100%% %m %-8s %5.2f"), [String(Unlimited), Double]);
        assert_eq!(
            of("%*.*s %.12s"),
            [Integer, Integer, String(Previous), String(Fixed(12))]
        );
        assert_eq!(of("%ls %Lg %.s"), [Integer, LongDouble, String(Fixed(0))]);
        assert_eq!(of("%d %2$s %s"), [Integer]);
    }

    #[test]
    fn each_conversion_stores_its_size() {
        assert_eq!(scanned_sizes(b"%d %*d %hhu %lf %9s %c"), [4, 1, 8, 0, 1]);
        assert_eq!(scanned_sizes(b"%[]%d] %hd %n %d"), [0, 2]);
        assert_eq!(scanned_sizes(b"%2$d %1$d"), []);
    }
}
