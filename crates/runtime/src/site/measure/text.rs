//! How far the C library reads the strings that it compares, searches, parses and prints.
//!
//! The addresses passed to this module's functions are those of a library call's strings, so each is readable as far as that call reads it.

use super::{AccessedRangeCallback, LOWEST_VALID_ADDRESS, read_volatile_unaligned};
use alloc::vec::Vec;
use deadheat_wire::format::{self, PrintfArgumentKind, PrintfStringPrecision};
use deadheat_wire::measure::FRACTION;

/// An endless iterator over the bytes from this address on.
unsafe fn bytes_from_address(start: u64) -> impl Iterator<Item = u8> + Clone {
    // SAFETY: the caller takes only those that are readable.
    (start..).map(|address| unsafe { read_volatile_unaligned::<u8>(address) })
}

/// The bytes of a C string, without its terminator.
unsafe fn c_string_bytes(start: u64) -> impl Iterator<Item = u8> + Clone {
    // SAFETY: they end at the terminator.
    unsafe { bytes_from_address(start) }.take_while(|byte| *byte != 0)
}

/// The number of bytes up to and including the first for which `is_last` holds, or `limit` if there is none before that.
pub(super) unsafe fn length_through_match(start: u64, limit: u64, is_last: impl FnMut(u8) -> bool) -> u64 {
    // SAFETY: the call reads as far.
    let last = unsafe { bytes_from_address(start) }
        .take(limit as usize)
        .position(is_last);
    last.map_or(limit, |at| at as u64 + 1)
}

/// The number of bytes up to and including the first of the `wanted` bytes, at most `limit`. Reads aligned words, which never cross a page.
pub(super) unsafe fn length_through_either_byte(start: u64, limit: u64, wanted: [u8; 2]) -> u64 {
    const ONE_IN_EVERY_BYTE: u64 = u64::MAX / 0xff;
    let has = |word: u64, byte: u8| {
        let zeroed = word ^ (ONE_IN_EVERY_BYTE * u64::from(byte));
        zeroed.wrapping_sub(ONE_IN_EVERY_BYTE) & !zeroed & (ONE_IN_EVERY_BYTE << 7) != 0
    };
    let mut length = 0;
    // SAFETY: the call reads the byte at `length`.
    unsafe {
        while length < limit {
            let address = start + length;
            let word = address
                .is_multiple_of(8)
                .then(|| read_volatile_unaligned::<u64>(address));
            if word.is_some_and(|word| !has(word, wanted[0]) && !has(word, wanted[1])) {
                length += 8;
            } else if matches!(read_volatile_unaligned::<u8>(address), own if own == wanted[0] || own == wanted[1]) {
                return length + 1;
            } else {
                length += 1;
            }
        }
    }
    limit
}

/// The number of bytes of the string `own` that a comparison with `other` reads. Two bytes are equal if `key` maps them to the same value.
pub(super) unsafe fn bytes_read_by_comparison(own: u64, other: u64, limit: u64, key: impl Fn(u8) -> u8) -> u64 {
    // SAFETY: the call reads both as far.
    unsafe {
        let mut others = bytes_from_address(other);
        length_through_match(own, limit, |byte| {
            Some(key(byte)) != others.next().map(&key) || byte == 0
        })
    }
}

/// The number of a string's leading characters that are in the set (with `are_members`), or that are not in it.
pub(super) unsafe fn prefix_span_length(string: u64, set: u64, are_members: bool) -> u64 {
    // SAFETY: both are strings.
    let (string, set) = unsafe { (c_string_bytes(string), c_string_bytes(set)) };
    string
        .take_while(|byte| set.clone().any(|member| member == *byte) == are_members)
        .count() as u64
}

/// The address of the delimiter that follows a string's first token.
pub(super) unsafe fn first_token_end_address(string: u64, delimiters: u64) -> Option<u64> {
    // SAFETY: both are strings.
    unsafe {
        let token = string + prefix_span_length(string, delimiters, true);
        Some(token + prefix_span_length(token, delimiters, false))
            .filter(|end| read_volatile_unaligned::<u8>(*end) != 0)
    }
}

/// The number of bytes of a string up to the end of the first occurrence of `wanted`, or its whole size if there is none.
pub(super) unsafe fn length_through_substring(string: u64, wanted: u64, key: impl Fn(u8) -> u8) -> u64 {
    // SAFETY: both are strings.
    unsafe {
        let wanted = c_string_bytes(wanted).map(&key);
        let length = wanted.clone().count();
        let mut at = string;
        while !c_string_bytes(at).take(length).map(&key).eq(wanted.clone()) {
            if read_volatile_unaligned::<u8>(at) == 0 {
                return at - string + 1;
            }
            at += 1;
        }
        at - string + length as u64
    }
}

/// The number of bytes read to parse a number in this base, including white space and a sign before it and one byte after it.
pub(super) unsafe fn bytes_read_parsing_number(text: u64, base: u64) -> u64 {
    // SAFETY: the text is read only up to a byte that ends the number.
    unsafe {
        let skip = |from: u64, most: usize, test: &dyn Fn(&u8) -> bool| {
            from + c_string_bytes(from).take(most).take_while(test).count() as u64
        };
        let at = skip(skip(text, usize::MAX, &u8::is_ascii_whitespace), 1, &|byte| {
            b"+-".contains(byte)
        });
        let has_prefix = c_string_bytes(at)
            .take(2)
            .map(|byte| byte.to_ascii_lowercase())
            .eq(*b"0x");
        let (at, radix) = match base {
            0 | 16 if has_prefix => (at + 2, 16),
            0 if read_volatile_unaligned::<u8>(at) == b'0' => (at, 8),
            0 | FRACTION => (at, 10),
            2..=36 => (at, base as u32),
            _ => return 0,
        };
        let digits = |from: u64| skip(from, usize::MAX, &|byte| char::from(*byte).is_digit(radix));
        let end = match digits(at) {
            end if base == FRACTION && read_volatile_unaligned::<u8>(end) == b'.' => digits(end + 1),
            end => end,
        };
        end - text + 1
    }
}

/// The number of bytes of a string that `printf` reads with this precision. `previous` is the argument before the string.
unsafe fn bytes_read_printing_string(string: u64, precision: PrintfStringPrecision, previous: Option<i32>) -> u64 {
    let limit = match (precision, previous) {
        _ if string < LOWEST_VALID_ADDRESS => 0,
        (PrintfStringPrecision::Unlimited, _) => u64::MAX,
        (PrintfStringPrecision::Fixed(characters), _) => characters.into(),
        (PrintfStringPrecision::Previous, previous) => {
            previous.map_or(0, |characters| u64::try_from(characters).unwrap_or(u64::MAX))
        }
    };
    // SAFETY: the call prints as much.
    unsafe { length_through_match(string, limit, |byte| byte == 0) }
}

/// The number of bytes that a `printf` format reads through the argument with this number. 0 unless it prints that as a string.
pub(super) unsafe fn bytes_read_from_printf_argument(argument: u64, format: u64, number: usize) -> u64 {
    // SAFETY: the format is a string, and so is an argument that it prints as one.
    unsafe {
        match format::printf_argument_kinds(&Vec::from_iter(c_string_bytes(format))).nth(number) {
            Some(PrintfArgumentKind::String(precision)) => bytes_read_printing_string(argument, precision, None),
            _ => 0,
        }
    }
}

/// The layout of a C `va_list` on x86-64, used to walk the arguments of a `vprintf`-like call.
#[repr(C)]
struct X86VaList {
    integer_offset: u32,
    float_offset: u32,
    stack: u64,
    registers: u64,
}

impl X86VaList {
    /// The offsets at which the integer and the floating-point registers end in the register save area of a `va_list`.
    const INTEGER_REGISTERS_END_OFFSET: u32 = 48;
    const FLOAT_REGISTERS_END_OFFSET: u32 = 176;

    /// Returns the address of the next argument in the `va_list`, which has this type, and advances past it.
    fn next_argument_address(&mut self, argument: PrintfArgumentKind) -> u64 {
        let (offset, size, end) = match argument {
            PrintfArgumentKind::Integer | PrintfArgumentKind::String(_) => {
                (&mut self.integer_offset, 8, X86VaList::INTEGER_REGISTERS_END_OFFSET)
            }
            PrintfArgumentKind::Double => (&mut self.float_offset, 16, X86VaList::FLOAT_REGISTERS_END_OFFSET),
            PrintfArgumentKind::LongDouble => {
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
pub(super) unsafe fn report_printf_string_reads(list: u64, format: u64, found: AccessedRangeCallback<'_>) {
    // SAFETY: the list has the arguments that the format takes.
    unsafe {
        let (mut list, mut previous) = (read_volatile_unaligned::<X86VaList>(list), None);
        for argument in format::printf_argument_kinds(&Vec::from_iter(c_string_bytes(format))) {
            let value = read_volatile_unaligned::<u64>(list.next_argument_address(argument));
            if let PrintfArgumentKind::String(precision) = argument
                && let length @ 1.. = bytes_read_printing_string(value, precision, previous)
            {
                found(value, length);
            }
            previous = Some(value as i32);
        }
    }
}
