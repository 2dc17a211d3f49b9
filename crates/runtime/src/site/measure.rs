//! Finds the bytes that a library call accesses. They are measured at run time, since only bytes that the call really touches may prove a
//! race. The compiler pass names a [rule](deadheat_wire::measure) and its operands at the instrumented call.
//!
//! A rule reads only memory that the call reads too, or has written. It calls nothing of the C library, which could change the vector
//! registers that the instrumentation does not save.

mod cxx;
mod text;

use crate::os::descriptors::{socket_option, takes};
use deadheat_wire::measure::{BYTE_SEARCH_LIMIT_SHIFT, COUNT_ABOVE_ADDRESS_SHIFT, Measure, UNLIMITED_COMPARE_LENGTH};
use libc::{iovec, msghdr, pollfd};

/// No object lies below this address. A test may pass such a pointer to get `EFAULT`.
const LOWEST_VALID_ADDRESS: u64 = 4096;
/// The maximum length of an `iovec` array that the kernel accepts.
const MAX_IOVEC_COUNT: u64 = 1024;

/// A callback that receives the address and the length of each memory range that a library call accesses.
type AccessedRangeCallback<'a> = &'a mut dyn FnMut(u64, u64);

/// Reads the value at an address, which need not be aligned.
///
/// # Safety
/// The address is readable.
unsafe fn read_volatile_unaligned<T>(address: u64) -> T {
    // SAFETY: the caller's promise. The read is volatile, so that no loop becomes a call of the C library.
    unsafe { (address as *const Unaligned<T>).read_volatile().0 }
}

#[repr(C, packed)]
struct Unaligned<T>(T);

/// Calls `found` with the address and length of each memory range that a library call accesses. `number` selects the rule that says how to
/// find them.
///
/// # Safety
/// The pointer and the operand are those of a call that the rule with this number describes.
pub unsafe fn ranges(number: u32, pointer: u64, operand: u64, found: AccessedRangeCallback<'_>) {
    let Some(measure) = Measure::numbered(number).filter(|_| pointer >= LOWEST_VALID_ADDRESS) else {
        return;
    };
    let (other, count) = (
        operand & ((1 << COUNT_ABOVE_ADDRESS_SHIFT) - 1),
        operand >> COUNT_ABOVE_ADDRESS_SHIFT,
    );
    let (high, low) = ((operand >> 32) as i32, operand & u64::from(u32::MAX));
    let (limit, byte) = (operand >> BYTE_SEARCH_LIMIT_SHIFT, operand as u8);
    let compared = if count == UNLIMITED_COMPARE_LENGTH {
        u64::MAX
    } else {
        count
    };
    // With `MSG_TRUNC`, a stream's data is thrown away.
    let received = || low * u64::from(high == 0 || socket_option(high - 1, libc::SO_TYPE) != libc::SOCK_STREAM);
    let taken = || u64::from(takes(high, u32::MAX));
    // SAFETY: the caller's promise.
    unsafe {
        let message = || {
            (
                read_volatile_unaligned::<msghdr>(pointer).msg_iov as u64,
                read_volatile_unaligned::<msghdr>(pointer).msg_iovlen as u64,
            )
        };
        let length = match measure {
            Measure::Compared => text::bytes_read_by_comparison(pointer, other, compared, |byte| byte),
            Measure::ComparedIgnoringCase => {
                text::bytes_read_by_comparison(pointer, other, compared, |byte| byte.to_ascii_lowercase())
            }
            Measure::UntilByte => text::length_through_either_byte(pointer, limit, [byte; 2]),
            Measure::StringUntilByte => text::length_through_either_byte(pointer, limit, [byte, 0]),
            Measure::Span => text::prefix_span_length(pointer, operand, true) + 1,
            Measure::ComplementSpan => text::prefix_span_length(pointer, operand, false) + 1,
            Measure::TokenEnd => {
                return text::first_token_end_address(pointer, operand)
                    .into_iter()
                    .for_each(|end| found(end, 1));
            }
            Measure::UntilSubstring => text::length_through_substring(pointer, operand, |byte| byte),
            Measure::UntilSubstringIgnoringCase => {
                text::length_through_substring(pointer, operand, |byte| byte.to_ascii_lowercase())
            }
            Measure::Number => text::bytes_read_parsing_number(pointer, operand),
            Measure::WideString => {
                4 * (1
                    + (0..)
                        .take_while(|at| read_volatile_unaligned::<u32>(pointer + 4 * at) != 0)
                        .count() as u64)
            }
            Measure::Gathered => return report_iovec_ranges((pointer, low), taken(), found),
            Measure::GatheredMessage => return report_iovec_ranges(message(), taken(), found),
            Measure::Scattered => return report_iovec_ranges((pointer, MAX_IOVEC_COUNT), operand, found),
            Measure::ScatteredMessage if low > 0 => return report_iovec_ranges(message(), received(), found),
            Measure::ScatteredMessage => 0,
            Measure::Received => received(),
            Measure::FormatStrings => return text::report_printf_string_reads(pointer, operand, found),
            Measure::FormatArgument => text::bytes_read_from_printf_argument(pointer, other, count as usize),
            Measure::PollResults => {
                let result =
                    |at: u64| pointer + at * size_of::<pollfd>() as u64 + core::mem::offset_of!(pollfd, revents) as u64;
                return (0..operand).for_each(|at| found(result(at), size_of::<i16>() as u64));
            }
            Measure::StreamBuffer => {
                return cxx::report_streambuf_access(cxx::streambuf_address(pointer, high as u64), low, found);
            }
            Measure::Buffer => return cxx::report_streambuf_access(pointer, low, found),
            Measure::TreeSuccessor => {
                return cxx::report_iterator_step_reads(pointer, cxx::SUCCESSOR_LINK_OFFSETS, found);
            }
            Measure::TreePredecessor => {
                return cxx::report_iterator_step_reads(pointer, cxx::PREDECESSOR_LINK_OFFSETS, found);
            }
            Measure::TreeInsertion => return cxx::report_tree_insertion_writes(pointer, other, count & 1 != 0, found),
        };
        if length > 0 {
            found(pointer, length);
        }
    }
}

/// Reports the first `left` bytes of the buffers that an array of `count` `iovec`s describes.
///
/// # Safety
/// The array is readable as far as it describes those bytes.
unsafe fn report_iovec_ranges((array, count): (u64, u64), mut left: u64, found: AccessedRangeCallback<'_>) {
    for at in (0..count).take_while(|_| array >= LOWEST_VALID_ADDRESS && count <= MAX_IOVEC_COUNT) {
        if left == 0 {
            break;
        }
        // SAFETY: the caller's promise.
        let part = unsafe { read_volatile_unaligned::<iovec>(array + at * size_of::<iovec>() as u64) };
        let length = left.min(part.iov_len as u64);
        left -= length;
        if length > 0 && part.iov_base as u64 >= LOWEST_VALID_ADDRESS {
            found(part.iov_base as u64, length);
        }
    }
}
