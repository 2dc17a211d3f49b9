//! How far the C library reads the strings that it compares, searches, parses and prints.
//!
//! The addresses passed to this module's functions are those of a library call's strings, so each is readable as far as that call reads it.

use super::{Found, LOWEST_ADDRESS, load};
use alloc::vec::Vec;
use deadheat_wire::format::{self, Argument, Precision};
use deadheat_wire::measure::FRACTION;

/// An endless iterator over the bytes from this address on.
unsafe fn bytes(start: u64) -> impl Iterator<Item = u8> + Clone {
    // SAFETY: the caller takes only those that are readable.
    (start..).map(|address| unsafe { load::<u8>(address) })
}

/// The bytes of a C string, without its terminator.
unsafe fn characters(start: u64) -> impl Iterator<Item = u8> + Clone {
    // SAFETY: they end at the terminator.
    unsafe { bytes(start) }.take_while(|byte| *byte != 0)
}

/// The number of bytes up to and including the first for which `is_last` holds, or `limit` if there is none before that.
pub(super) unsafe fn until(start: u64, limit: u64, is_last: impl FnMut(u8) -> bool) -> u64 {
    // SAFETY: the call reads as far.
    let last = unsafe { bytes(start) }.take(limit as usize).position(is_last);
    last.map_or(limit, |at| at as u64 + 1)
}

/// The number of bytes up to and including the first of the `wanted` bytes, at most `limit`. Reads aligned words, which never cross a page.
pub(super) unsafe fn until_either(start: u64, limit: u64, wanted: [u8; 2]) -> u64 {
    const ONES: u64 = u64::MAX / 0xff;
    let has = |word: u64, byte: u8| {
        let zeroed = word ^ (ONES * u64::from(byte));
        zeroed.wrapping_sub(ONES) & !zeroed & (ONES << 7) != 0
    };
    let mut length = 0;
    // SAFETY: the call reads the byte at `length`.
    unsafe {
        while length < limit {
            let address = start + length;
            let word = address.is_multiple_of(8).then(|| load::<u64>(address));
            if word.is_some_and(|word| !has(word, wanted[0]) && !has(word, wanted[1])) {
                length += 8;
            } else if matches!(load::<u8>(address), own if own == wanted[0] || own == wanted[1]) {
                return length + 1;
            } else {
                length += 1;
            }
        }
    }
    limit
}

/// The number of bytes of the string `own` that a comparison with `other` reads. Two bytes are equal if `key` maps them to the same value.
pub(super) unsafe fn compared(own: u64, other: u64, limit: u64, key: impl Fn(u8) -> u8) -> u64 {
    // SAFETY: the call reads both as far.
    unsafe {
        let mut others = bytes(other);
        until(own, limit, |byte| {
            Some(key(byte)) != others.next().map(&key) || byte == 0
        })
    }
}

/// The number of a string's leading characters that are in the set (with `are_members`), or that are not in it.
pub(super) unsafe fn span(string: u64, set: u64, are_members: bool) -> u64 {
    // SAFETY: both are strings.
    let (string, set) = unsafe { (characters(string), characters(set)) };
    string
        .take_while(|byte| set.clone().any(|member| member == *byte) == are_members)
        .count() as u64
}

/// The address of the delimiter that follows a string's first token.
pub(super) unsafe fn token_end(string: u64, delimiters: u64) -> Option<u64> {
    // SAFETY: both are strings.
    unsafe {
        let token = string + span(string, delimiters, true);
        Some(token + span(token, delimiters, false)).filter(|end| load::<u8>(*end) != 0)
    }
}

/// The number of bytes of a string up to the end of the first occurrence of `wanted`, or its whole size if there is none.
pub(super) unsafe fn until_substring(string: u64, wanted: u64, key: impl Fn(u8) -> u8) -> u64 {
    // SAFETY: both are strings.
    unsafe {
        let wanted = characters(wanted).map(&key);
        let length = wanted.clone().count();
        let mut at = string;
        while !characters(at).take(length).map(&key).eq(wanted.clone()) {
            if load::<u8>(at) == 0 {
                return at - string + 1;
            }
            at += 1;
        }
        at - string + length as u64
    }
}

/// The number of bytes read to parse a number in this base, including white space and a sign before it and one byte after it.
pub(super) unsafe fn number(text: u64, base: u64) -> u64 {
    // SAFETY: the text is read only up to a byte that ends the number.
    unsafe {
        let skip = |from: u64, most: usize, test: &dyn Fn(&u8) -> bool| {
            from + characters(from).take(most).take_while(test).count() as u64
        };
        let at = skip(skip(text, usize::MAX, &u8::is_ascii_whitespace), 1, &|byte| {
            b"+-".contains(byte)
        });
        let has_prefix = characters(at).take(2).map(|byte| byte.to_ascii_lowercase()).eq(*b"0x");
        let (at, radix) = match base {
            0 | 16 if has_prefix => (at + 2, 16),
            0 if load::<u8>(at) == b'0' => (at, 8),
            0 | FRACTION => (at, 10),
            2..=36 => (at, base as u32),
            _ => return 0,
        };
        let digits = |from: u64| skip(from, usize::MAX, &|byte| char::from(*byte).is_digit(radix));
        let end = match digits(at) {
            end if base == FRACTION && load::<u8>(end) == b'.' => digits(end + 1),
            end => end,
        };
        end - text + 1
    }
}

/// The number of bytes of a string that `printf` reads with this precision. `previous` is the argument before the string.
unsafe fn printed(string: u64, precision: Precision, previous: Option<i32>) -> u64 {
    let limit = match (precision, previous) {
        _ if string < LOWEST_ADDRESS => 0,
        (Precision::Unlimited, _) => u64::MAX,
        (Precision::Fixed(characters), _) => characters.into(),
        (Precision::Previous, previous) => {
            previous.map_or(0, |characters| u64::try_from(characters).unwrap_or(u64::MAX))
        }
    };
    // SAFETY: the call prints as much.
    unsafe { until(string, limit, |byte| byte == 0) }
}

/// The number of bytes that a `printf` format reads through the argument with this number. 0 unless it prints that as a string.
pub(super) unsafe fn format_argument(argument: u64, format: u64, number: usize) -> u64 {
    // SAFETY: the format is a string, and so is an argument that it prints as one.
    unsafe {
        match format::arguments(&Vec::from_iter(characters(format))).nth(number) {
            Some(Argument::String(precision)) => printed(argument, precision, None),
            _ => 0,
        }
    }
}

/// A `va_list` of x86-64.
#[repr(C)]
struct List {
    integer_offset: u32,
    float_offset: u32,
    stack: u64,
    registers: u64,
}

impl List {
    /// The offsets at which the integer and the floating-point registers end in the register save area of a `va_list`.
    const INTEGERS_END: u32 = 48;
    const FLOATS_END: u32 = 176;

    /// Returns the address of the next argument.
    fn next(&mut self, argument: Argument) -> u64 {
        let (offset, size, end) = match argument {
            Argument::Integer | Argument::String(_) => (&mut self.integer_offset, 8, List::INTEGERS_END),
            Argument::Double => (&mut self.float_offset, 16, List::FLOATS_END),
            Argument::LongDouble => {
                self.stack = self.stack.next_multiple_of(16) + 16;
                return self.stack - 16;
            }
        };
        if *offset < end {
            *offset += size;
            return self.registers + u64::from(*offset - size);
        }
        self.stack += 8;
        self.stack - 8
    }
}

/// Reports the bytes of each string in a `va_list` that a `printf` format prints.
pub(super) unsafe fn format_strings(list: u64, format: u64, found: Found<'_>) {
    // SAFETY: the list has the arguments that the format takes.
    unsafe {
        let (mut list, mut previous) = (load::<List>(list), None);
        for argument in format::arguments(&Vec::from_iter(characters(format))) {
            let value = load::<u64>(list.next(argument));
            if let Argument::String(precision) = argument
                && let length @ 1.. = printed(value, precision, previous)
            {
                found(value, length);
            }
            previous = Some(value as i32);
        }
    }
}
