//! Finds the bytes that a library call accesses, by the [rule](deadheat_wire::measure) of its site.
//!
//! A rule reads only memory that the call reads too, or has written. It calls nothing of the C library, which could change the vector
//! registers that a site does not save.

mod cxx;
mod text;

use crate::os::descriptors::{socket_option, takes};
use deadheat_wire::measure::{COUNT_SHIFT, LIMIT_SHIFT, Measure, NO_LIMIT};
use libc::{iovec, msghdr, pollfd};

/// No object lies below this address. A test may pass such a pointer to get `EFAULT`.
const LOWEST_ADDRESS: u64 = 4096;
/// The maximum length of an `iovec` array that the kernel accepts.
const MAX_VECTORS: u64 = 1024;

/// A callback that receives the address and the length of each memory range that a library call accesses.
type Found<'a> = &'a mut dyn FnMut(u64, u64);

/// The value at an address.
///
/// # Safety
/// The address is readable.
unsafe fn load<T>(address: u64) -> T {
    // SAFETY: the caller's promise. The read is volatile, so that no loop becomes a call of the C library.
    unsafe { (address as *const Unaligned<T>).read_volatile().0 }
}

#[repr(C, packed)]
struct Unaligned<T>(T);

/// Calls `found` with each range that a call accesses.
///
/// # Safety
/// The pointer and the operand are those of a call that the rule with this number describes.
pub unsafe fn ranges(number: u32, pointer: u64, operand: u64, found: Found<'_>) {
    let Some(measure) = Measure::numbered(number).filter(|_| pointer >= LOWEST_ADDRESS) else {
        return;
    };
    let (other, count) = (operand & ((1 << COUNT_SHIFT) - 1), operand >> COUNT_SHIFT);
    let (high, low) = ((operand >> 32) as i32, operand & u64::from(u32::MAX));
    let (limit, byte) = (operand >> LIMIT_SHIFT, operand as u8);
    let compared = if count == NO_LIMIT { u64::MAX } else { count };
    // With `MSG_TRUNC`, a stream's data is thrown away.
    let received = || low * u64::from(high == 0 || socket_option(high - 1, libc::SO_TYPE) != libc::SOCK_STREAM);
    let taken = || u64::from(takes(high, u32::MAX));
    // SAFETY: the caller's promise.
    unsafe {
        let message = || {
            (
                load::<msghdr>(pointer).msg_iov as u64,
                load::<msghdr>(pointer).msg_iovlen as u64,
            )
        };
        let length = match measure {
            Measure::Compared => text::compared(pointer, other, compared, |byte| byte),
            Measure::ComparedIgnoringCase => text::compared(pointer, other, compared, |byte| byte.to_ascii_lowercase()),
            Measure::UntilByte => text::until_either(pointer, limit, [byte; 2]),
            Measure::StringUntilByte => text::until_either(pointer, limit, [byte, 0]),
            Measure::Span => text::span(pointer, operand, true) + 1,
            Measure::ComplementSpan => text::span(pointer, operand, false) + 1,
            Measure::TokenEnd => {
                return text::token_end(pointer, operand)
                    .into_iter()
                    .for_each(|end| found(end, 1));
            }
            Measure::UntilSubstring => text::until_substring(pointer, operand, |byte| byte),
            Measure::UntilSubstringIgnoringCase => {
                text::until_substring(pointer, operand, |byte| byte.to_ascii_lowercase())
            }
            Measure::Number => text::number(pointer, operand),
            Measure::WideString => 4 * (1 + (0..).take_while(|at| load::<u32>(pointer + 4 * at) != 0).count() as u64),
            Measure::Gathered => return buffers((pointer, low), taken(), found),
            Measure::GatheredMessage => return buffers(message(), taken(), found),
            Measure::Scattered => return buffers((pointer, MAX_VECTORS), operand, found),
            Measure::ScatteredMessage if low > 0 => return buffers(message(), received(), found),
            Measure::ScatteredMessage => 0,
            Measure::Received => received(),
            Measure::FormatStrings => return text::format_strings(pointer, operand, found),
            Measure::FormatArgument => text::format_argument(pointer, other, count as usize),
            Measure::PollResults => {
                let result =
                    |at: u64| pointer + at * size_of::<pollfd>() as u64 + core::mem::offset_of!(pollfd, revents) as u64;
                return (0..operand).for_each(|at| found(result(at), size_of::<i16>() as u64));
            }
            Measure::StreamBuffer => return cxx::buffer(cxx::buffer_of(pointer, high as u64), low, found),
            Measure::Buffer => return cxx::buffer(pointer, low, found),
            Measure::TreeSuccessor => return cxx::neighbour(pointer, cxx::FORWARDS, found),
            Measure::TreePredecessor => return cxx::neighbour(pointer, cxx::BACKWARDS, found),
            Measure::TreeInsertion => return cxx::insertion(pointer, other, count & 1 != 0, found),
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
unsafe fn buffers((array, count): (u64, u64), mut left: u64, found: Found<'_>) {
    for at in (0..count).take_while(|_| array >= LOWEST_ADDRESS && count <= MAX_VECTORS) {
        if left == 0 {
            break;
        }
        // SAFETY: the caller's promise.
        let part = unsafe { load::<iovec>(array + at * size_of::<iovec>() as u64) };
        let length = left.min(part.iov_len as u64);
        left -= length;
        if length > 0 && part.iov_base as u64 >= LOWEST_ADDRESS {
            found(part.iov_base as u64, length);
        }
    }
}
