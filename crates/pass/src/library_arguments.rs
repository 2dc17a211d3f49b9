//! The small objects that functions of the C library access through their arguments, and the strings that `printf` reads.
//!
//! Only accesses that every call makes are listed, since each can prove a race.
//! Names that programs often give to functions of their own, such as `remove` and `link`, are left out.

use crate::ir::{self, Ir, Value, is_plain_pointer, llvm, operand};
use crate::measured;
use crate::statement::{Extent, Statement};
use deadheat_model::SiteKind::{self, Read, ReadWrite, Write};
use deadheat_wire::format::{self, PrintfArgumentKind, PrintfStringPrecision};
use deadheat_wire::measure::Measure;
use llvm_sys::LLVMIntPredicate::LLVMIntEQ;
use llvm_sys::core::*;

/// An access that a C library function makes through an argument: the argument's index, the kind of access, and the number of bytes.
type LibcArgumentAccess = (u32, SiteKind, u64);

/// The special byte count that stands for a whole C string with its terminator.
const SIZE_WHOLE_C_STRING: u64 = 0;

/// The accesses that C library functions make through their arguments. Each row has space-separated function names and their accesses.
const LIBC_ARGUMENT_ACCESSES: &[(&str, &[LibcArgumentAccess])] = &[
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
    ("sincos", &[(1, Write, 8), (2, Write, 8)]),
    ("sincosf", &[(1, Write, 4), (2, Write, 4)]),
    ("lgamma_r lgammaf_r", &[(1, Write, 4)]),
    ("remquo remquof", &[(2, Write, 4)]),
    (
        "getpwnam getpwnam_r getgrnam getgrnam_r gethostbyname getaddrinfo",
        &[(0, Read, SIZE_WHOLE_C_STRING)],
    ),
    ("regcomp regexec strxfrm", &[(1, Read, SIZE_WHOLE_C_STRING)]),
    ("fnmatch", &[(0, Read, 1), (1, Read, 1)]),
    ("time asprintf vasprintf", &[(0, Write, 8)]),
    ("timespec_get", &[(0, Write, 16)]),
    ("mktime timegm", &[(0, ReadWrite, 24)]),
    ("asctime_r", &[(0, Read, 28)]),
    ("ctime_r", &[(0, Read, 8)]),
    ("sigemptyset sigfillset", &[(0, Write, 8)]),
    ("sigaddset sigdelset", &[(0, ReadWrite, 8)]),
    ("sigismember", &[(0, Read, 8)]),
    ("wcschr", &[(0, Read, 4)]),
    ("wcscmp wcscasecmp wcscoll", &[(0, Read, 4), (1, Read, 4)]),
    ("wcscpy wcpcpy", &[(0, Write, 4)]),
    ("wcscat", &[(0, Read, 4)]),
    (
        "__xpg_basename getenv secure_getenv unsetenv perror",
        &[(0, Read, SIZE_WHOLE_C_STRING)],
    ),
    ("inet_addr inet_aton", &[(0, Read, 1)]),
    (
        "open creat fopen opendir stat lstat readlink realpath chdir mkdir rmdir unlink",
        &[(0, Read, SIZE_WHOLE_C_STRING)],
    ),
    (
        "openat fstatat unlinkat mkdirat inet_pton",
        &[(1, Read, SIZE_WHOLE_C_STRING)],
    ),
    (
        "setenv rename symlink",
        &[(0, Read, SIZE_WHOLE_C_STRING), (1, Read, SIZE_WHOLE_C_STRING)],
    ),
];

/// The `printf` family: each function, the index of its format argument, and that index in its `_FORTIFY_SOURCE` variant. Each function
/// also has a variant for a `va_list`.
const PRINTF_FORMAT_ARG_INDICES: [(&str, u32, u32); 6] = [
    ("printf", 0, 1),
    ("fprintf", 1, 2),
    ("dprintf", 1, 2),
    ("asprintf", 1, 2),
    ("sprintf", 1, 3),
    ("snprintf", 2, 4),
];

/// Adds to `found` the accesses that a call of the C library function `name` makes. `is_checked` marks its `_FORTIFY_SOURCE` variant.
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
    let listed = LIBC_ARGUMENT_ACCESSES
        .iter()
        .filter(|(names, _)| names.split(' ').any(|known| known == name));
    for &(number, kind, bytes) in listed.flat_map(|(_, accesses)| *accesses) {
        if let Some(pointer) = pointer(number).filter(|pointer| !points_to_constant_data(*pointer)) {
            ir.position(call, call);
            let extent = match bytes {
                SIZE_WHOLE_C_STRING => measured::string(ir, None),
                _ => Extent::Dynamic(unless_null(pointer, ir.int(bytes), ir.int(0))),
            };
            found.push(Statement::access(call, kind, pointer, extent));
        }
    }
    let (has_list, name) = name.strip_prefix('v').map_or((false, name), |name| (true, name));
    let Some(&(_, plain, checked)) = PRINTF_FORMAT_ARG_INDICES.iter().find(|(known, ..)| *known == name) else {
        return;
    };
    let position = if is_checked { checked } else { plain };
    let Some(format) = pointer(position) else { return };
    let mut read = |pointer: Value, extent: Extent| found.push(Statement::access(call, Read, pointer, extent));
    let variable = |number: u32| pointer(position + 1 + number).filter(|string| !points_to_constant_data(*string));
    let is_literal = points_to_constant_data(format) && !llvm!(LLVMIsAGlobalVariable(format)).is_null();
    ir.position(call, call);
    read(format, measured::string(ir, None));
    match is_literal.then(|| ir::initial_string(format)).flatten() {
        // The list is on the thread's own stack and the format may be a constant, and the site of either would be dropped.
        _ if has_list => {
            let list = pointer(position + 1).map(|list| ir.pointer(ir.address(list), 0));
            list.into_iter()
                .for_each(|list| read(list, Extent::Measured(Measure::FormatStrings, ir.address(format))));
        }
        Some(text) => {
            for (argument, number) in format::printf_argument_kinds(&text).zip(0..) {
                let (PrintfArgumentKind::String(precision), Some(string)) = (argument, variable(number)) else {
                    continue;
                };
                let limit = match precision {
                    PrintfStringPrecision::Unlimited => None,
                    PrintfStringPrecision::Fixed(characters) => Some(ir.int(characters.into())),
                    PrintfStringPrecision::Previous if ir::is_integer(operand(call, position + number), 32) => {
                        Some(ir.widen(operand(call, position + number)))
                    }
                    PrintfStringPrecision::Previous => continue,
                };
                read(string, measured::string(ir, limit));
            }
        }
        None => {
            for (string, number) in (0..ir::argument_count(call)).filter_map(|number| Some((variable(number)?, number)))
            {
                read(
                    string,
                    measured::extent_from_pointer_and_count(ir, Measure::FormatArgument, format, ir.int(number.into())),
                );
            }
        }
    }
}

fn points_to_constant_data(pointer: Value) -> bool {
    llvm!(crate::shim::dh_is_constant_data(pointer)) != 0
}
