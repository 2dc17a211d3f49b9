//! Makes what a program does before `main` independent of its arguments, so that the tests of an executable can share it.
//!
//! The arguments lie directly before the environment. The tool sets an environment variable whose only purpose is padding. In every
//! controlled run that variable is moved between the two, so that all other variables have the same addresses whatever the arguments are. A
//! run in place can then *hide* its arguments until `main`: their pointers lead to no memory. If the program uses one of those pointers
//! after all, the run is abandoned.

use crate::base::bytes::c_string;
use crate::base::held::Shared;
use crate::in_place::HIDDEN_ARGV_TRAP_ADDRESSES;
use core::cell::Cell;
use deadheat_wire::server::PADDING_VARIABLE;
use libc::c_char;

/// The location in memory of the command-line arguments after the program's name.
#[derive(Clone, Copy)]
struct ArgumentMemory {
    list: *mut *const c_char,
    count: usize,
    /// The strings of the arguments, with the padding that follows them.
    bytes: *mut [u8],
}

static HIDDEN_ARGUMENT_MEMORY: Shared<Cell<Option<ArgumentMemory>>> = Shared::cell(None);

/// Moves the environment variable that the tool adds as padding in front of the other variables. With `hides`, also points the arguments at
/// unmapped memory until `main`, if possible.
///
/// # Safety
/// These are the dynamic loader's lists, and no code of the program has run.
pub unsafe fn arrange(arguments: *const *const c_char, environment: *const *const c_char, hides: bool) {
    // SAFETY: the caller's promise.
    unsafe {
        let count = (environment.offset_from(arguments) as usize).saturating_sub(2);
        let Some(end) = move_padding_variable_first(*arguments.add(count), environment.cast_mut()).filter(|_| hides)
        else {
            return;
        };
        let start = address_after_c_string(*arguments);
        let area = ArgumentMemory {
            list: arguments.add(1).cast_mut(),
            count,
            bytes: core::ptr::slice_from_raw_parts_mut(start, end as usize - start as usize),
        };
        core::slice::from_raw_parts_mut(area.list, count).fill(HIDDEN_ARGV_TRAP_ADDRESSES.start as *const c_char);
        (*area.bytes).fill(b'-');
        HIDDEN_ARGUMENT_MEMORY.set(Some(area));
    }
}

/// Whether the program's arguments are hidden: until `main`, their pointers lead to no memory.
pub fn are_hidden() -> bool {
    HIDDEN_ARGUMENT_MEMORY.get().is_some()
}

/// Makes the arguments, which have pointed to unmapped memory so far, those of `command`. That command differs from the one that the
/// process started with only in its arguments.
pub fn install_real_arguments(command: &[u8]) {
    let Some(area) = HIDDEN_ARGUMENT_MEMORY.take() else {
        return;
    };
    // SAFETY: the places that `arrange` has found.
    let (list, mut rest) = unsafe { (core::slice::from_raw_parts_mut(area.list, area.count), &mut *area.bytes) };
    for (entry, string) in list.iter_mut().zip(command.split_inclusive(|byte| *byte == 0).skip(1)) {
        let place;
        (place, rest) = rest.split_at_mut(string.len());
        place.copy_from_slice(string);
        *entry = place.as_ptr().cast();
    }
}

/// The address after the NUL of a string.
unsafe fn address_after_c_string(string: *const c_char) -> *mut u8 {
    // SAFETY: the caller's string.
    unsafe { string.add(c_string(string).len() + 1).cast_mut().cast() }
}

/// Moves the value of the environment variable that the tool adds as padding, and then that variable with an empty value, before all other
/// environment variables. Returns the variable's new address. Works only on an environment that the tool has laid out, in which the
/// variables are sorted.
unsafe fn move_padding_variable_first(
    last_argument: *const c_char,
    environment: *mut *const c_char,
) -> Option<*mut u8> {
    let name = PADDING_VARIABLE.as_bytes();
    // SAFETY: the loader's strings. Those that are moved lie end to end, and nothing else refers to them.
    unsafe {
        let start = (!last_argument.is_null()).then(|| address_after_c_string(last_argument))?;
        let (mut end, mut before) = (start, 0);
        while *environment.add(before) == end.cast() && c_string(end.cast()) < name {
            (end, before) = (address_after_c_string(end.cast()), before + 1);
        }
        let padding = (*environment.add(before) == end.cast()).then(|| c_string(end.cast()))?;
        let (len, value) = (padding.len() + 1, padding.strip_prefix(name)?.strip_prefix(b"=")?.len());
        let moved = core::slice::from_raw_parts_mut(start, end as usize - start as usize + len);
        moved.rotate_right(len);
        moved[..len - 1].rotate_right(value);
        let entries = core::slice::from_raw_parts_mut(environment, before + 1);
        entries.iter_mut().for_each(|entry| *entry = entry.add(len));
        entries[before] = start.add(value).cast();
        Some(start.add(value))
    }
}
