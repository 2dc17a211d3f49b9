//! The small objects that functions of the C library access through their arguments, and the strings that `printf` reads.
//!
//! Only accesses that every call makes are listed, since each can prove a race. Of a string, that is its first character.
//! Names that programs often give to functions of their own, such as `remove` and `link`, are left out.

use crate::ir::{self, Ir, Value, is_plain_pointer, llvm, operand};
use crate::statement::{Extent, Statement};
use deadheat_model::SiteKind::{self, Read, ReadWrite, Write};
use deadheat_wire::object::FLAG_STREAM;
use llvm_sys::LLVMIntPredicate::LLVMIntEQ;
use llvm_sys::core::*;

/// The number of an argument, what the call does with it, and the number of bytes.
type Access = (u32, SiteKind, u64);

/// The accesses of each function whose name is on the line.
const ACCESSES: &[(&str, &[Access])] = &[
    ("rand_r", &[(0, ReadWrite, 4)]),
    ("erand48 nrand48 jrand48", &[(0, ReadWrite, 6)]),
    ("drand48_r lrand48_r mrand48_r", &[(0, ReadWrite, 6), (1, Write, 8)]),
    ("srand48_r", &[(1, Write, 6)]),
    ("random_r", &[(0, ReadWrite, 16), (1, Write, 4)]),
    ("srandom_r", &[(1, Write, 16)]),
    (
        "strtol strtoul strtoll strtoull strtod strtof strtold strtoimax strtoumax",
        &[(1, Write, 8)],
    ),
    (
        "wcstol wcstoul wcstoll wcstoull wcstod wcstof wcstold",
        &[(0, Read, 4), (1, Write, 8)],
    ),
    ("frexp frexpf frexpl modff", &[(1, Write, 4)]),
    ("modf", &[(1, Write, 8)]),
    ("time asprintf vasprintf", &[(0, Write, 8)]),
    ("timespec_get", &[(0, Write, 16)]),
    ("mktime timegm", &[(0, ReadWrite, 24)]),
    ("asctime_r", &[(0, Read, 28)]),
    ("ctime_r", &[(0, Read, 8)]),
    ("sigemptyset sigfillset", &[(0, Write, 8)]),
    ("sigaddset sigdelset", &[(0, ReadWrite, 8)]),
    ("sigismember", &[(0, Read, 8)]),
    ("wcslen wcschr wcsrchr wcsdup", &[(0, Read, 4)]),
    ("wcscmp wcscasecmp wcscoll", &[(0, Read, 4), (1, Read, 4)]),
    ("wcscpy wcpcpy", &[(1, Read, 4), (0, Write, 4)]),
    ("wcscat", &[(0, Read, 4), (1, Read, 4)]),
    (
        "rawmemchr __xpg_basename inet_addr inet_aton getenv secure_getenv unsetenv perror",
        &[(0, Read, 1)],
    ),
    (
        "open creat fopen opendir stat lstat readlink realpath chdir mkdir rmdir unlink",
        &[(0, Read, 1)],
    ),
    ("openat fstatat unlinkat mkdirat inet_pton", &[(1, Read, 1)]),
    ("strverscmp setenv rename symlink", &[(0, Read, 1), (1, Read, 1)]),
];

/// The functions with a format, its position, and its position in the variant of `_FORTIFY_SOURCE`.
const FORMATS: [(&str, u32, u32); 6] = [
    ("printf", 0, 1),
    ("fprintf", 1, 2),
    ("dprintf", 1, 2),
    ("asprintf", 1, 2),
    ("sprintf", 1, 3),
    ("snprintf", 2, 4),
];

/// Adds the statements of a call of this function. `is_checked` means that it is the variant of `_FORTIFY_SOURCE`.
pub fn of_call(ir: &Ir, call: Value, name: &str, is_checked: bool, found: &mut Vec<Statement>) {
    let name = name.trim_start_matches("__isoc23_").trim_end_matches("64");
    let pointer = |number: u32| {
        let argument = (number < ir::argument_count(call)).then(|| operand(call, number))?;
        (is_plain_pointer(argument) && llvm!(LLVMIsNull(argument)) == 0).then_some(argument)
    };
    let unless_null = |pointer: Value, value: Value, otherwise: Value| {
        ir.position(call, call);
        let is_null = ir.compare(LLVMIntEQ, pointer, llvm!(LLVMConstNull(ir.ptr)));
        ir.select(is_null, otherwise, value)
    };
    let listed = ACCESSES
        .iter()
        .filter(|(names, _)| names.split(' ').any(|known| known == name));
    for &(number, kind, bytes) in listed.flat_map(|(_, accesses)| *accesses) {
        if let Some(pointer) = pointer(number).filter(|pointer| !is_constant(*pointer)) {
            let length = unless_null(pointer, ir.int(bytes), ir.int(0));
            found.push(Statement::access(call, kind, pointer, Extent::Dynamic(length)));
        }
    }
    let Some(&(_, plain, checked)) = FORMATS.iter().find(|(known, ..)| *known == name) else {
        return;
    };
    let position = if is_checked { checked } else { plain };
    let format = pointer(position).filter(|format| is_constant(*format));
    let format = format.filter(|format| !llvm!(LLVMIsAGlobalVariable(*format)).is_null());
    let Some((format, text)) = format.and_then(|format| Some((format, ir::initial_string(format)?))) else {
        return;
    };
    let strings = string_arguments(&text).into_iter();
    let strings = strings.filter_map(|number| pointer(position + 1 + number));
    for string in strings.filter(|string| !is_constant(*string)) {
        // A null pointer is printed as "(null)", so the format stands in for it.
        let read = Statement::access(call, Read, unless_null(string, string, format), Extent::CString);
        let flags = if matches!(name, "printf" | "fprintf") {
            FLAG_STREAM
        } else {
            0
        };
        found.push(Statement { flags, ..read });
    }
}

fn is_constant(pointer: Value) -> bool {
    llvm!(crate::shim::dh_is_constant_data(pointer)) != 0
}

/// The arguments after a format that are read up to their terminator. The list ends at a conversion that is not standard.
fn string_arguments(format: &[u8]) -> Vec<u32> {
    let (mut strings, mut argument, mut rest) = (Vec::new(), 0, format);
    while let Some(start) = rest.iter().position(|byte| *byte == b'%') {
        rest = &rest[start + 1..];
        let length = rest
            .iter()
            .take_while(|byte| b"0123456789-+ #'.*hljztLq".contains(byte));
        let (modifiers, conversion) = rest.split_at(length.count());
        argument += modifiers.iter().filter(|byte| **byte == b'*').count() as u32;
        match conversion.first() {
            Some(b'%' | b'm') => {}
            Some(letter) if b"diouxXeEfFgGaAcspn".contains(letter) => {
                if *letter == b's' && !modifiers.iter().any(|byte| b".l".contains(byte)) {
                    strings.push(argument);
                }
                argument += 1;
            }
            _ => break,
        }
        rest = &conversion[1..];
    }
    strings
}
