//! The rules by which the runtime finds the bytes that a library call accesses.
//!
//! An instrumented call has a pointer, a rule and one 64-bit operand. The runtime applies the rule only while the call's instrumentation is
//! enabled, so a native run pays nothing. A rule gives only bytes that the call is sure to access, since each of them can prove a race.

/// An instrumented library call passes one 64-bit operand from which the runtime computes the accessed bytes. If that operand holds both an
/// address and a count, the count begins at this bit.
pub const COUNT_ABOVE_ADDRESS_SHIFT: u32 = 48;
/// The count in the operand of a [`Measure::Compared`] which means that the string comparison has no length limit, as in `strcmp`.
pub const UNLIMITED_COMPARE_LENGTH: u64 = (1 << (64 - COUNT_ABOVE_ADDRESS_SHIFT)) - 1;
/// The operand of an instrumented call that searches for a byte, such as `memchr`, holds that byte and a length limit. The limit begins at
/// this bit.
pub const BYTE_SEARCH_LIMIT_SHIFT: u32 = 8;
/// The largest length limit that fits in the 64-bit operand of an instrumented call that searches for a byte, such as `memchr`.
pub const MAX_BYTE_SEARCH_LENGTH: u64 = u64::MAX >> BYTE_SEARCH_LIMIT_SHIFT;

/// The flag in the operand of a [`Measure::Number`] which says that the number may have a decimal point.
pub const FRACTION: u64 = 1 << 32;

/// Where libstdc++ keeps the state that output to a C++ stream changes: the offset of a stream's buffer pointer (high half), and of the
/// buffer's put pointer (low half). It is the operand of instrumented stream calls.
pub const LIBSTDCXX_STREAM_OFFSETS: u64 = 232 << 32 | 40;
/// Where libc++ keeps the state that output to a C++ stream changes: the offset of a stream's buffer pointer (high half), and of the
/// buffer's put pointer (low half). It is the operand of instrumented stream calls.
pub const LIBCXX_STREAM_OFFSETS: u64 = 40 << 32 | 48;

macro_rules! measures {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A rule by which the runtime finds the bytes that a library call accesses. Object files store its number, so new rules are
        /// appended.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Measure {
            $($(#[$doc])* $name,)*
        }

        impl Measure {
            /// The rule for finding a call's accessed bytes that has this number in object files.
            pub fn numbered(number: u32) -> Option<Measure> {
                [$(Measure::$name),*].get(number as usize).copied()
            }
        }
    };
}

measures! {
    /// The call reads a string up to its first difference from another, as `strcmp` does. The operand holds the other string's address, and
    /// a length limit as its count.
    Compared,
    /// Like `Compared`, but ignoring the case of letters.
    ComparedIgnoringCase,
    /// The call reads memory up to the first occurrence of a byte, as `memchr` does. The operand holds that byte and a length limit.
    UntilByte,
    /// Like `UntilByte`, but the string's terminating NUL also ends the search.
    StringUntilByte,
    /// The call reads a string up to its first character that is not in a set, as `strspn` does. The operand is the address of the set.
    Span,
    /// The call reads a string up to its first character that is in a set, as `strcspn` does. The operand is the address of the set.
    ComplementSpan,
    /// The call accesses the delimiter after a string's first token, as `strtok` does. The operand is the address of the set of delimiters.
    TokenEnd,
    /// The call reads a string up to the end of the first occurrence of a substring, as `strstr` does. The operand is the address of the
    /// substring.
    UntilSubstring,
    /// Like `UntilSubstring`, but ignoring the case of letters.
    UntilSubstringIgnoringCase,
    /// The call reads the text of a number and the character after it, as `strtol` does. The operand is the base.
    Number,
    /// The call accesses a wide string, including its terminator.
    WideString,
    /// The call reads the buffers of an array of `iovec`, as `writev` does, up to as many bytes as the file descriptor accepts now. The
    /// operand holds the descriptor above the count.
    Gathered,
    /// Like `Gathered`, for the buffers of a `msghdr`.
    GatheredMessage,
    /// The call has filled the buffers of an array of `iovec`, as `readv` does, with as many bytes as the operand says.
    Scattered,
    /// Like `Scattered`, for the buffers of a `msghdr`. If the call had `MSG_TRUNC`, the operand holds the descriptor plus 1 above the
    /// count.
    ScatteredMessage,
    /// The bytes that a call has received into a single buffer. The operand is as for `ScatteredMessage`.
    Received,
    /// The call reads those strings of a `va_list` that a `printf` format prints. The operand is the address of the format.
    FormatStrings,
    /// An argument of `printf`, if it is printed as a string. The operand has the address of the format, and the argument's number as its count.
    FormatArgument,
    /// The call writes the result fields in an array of `pollfd`, whose length is the operand.
    PollResults,
    /// The put pointer of a C++ stream's buffer, if that is a `stringbuf` or a `filebuf`. Those have no lock.
    StreamBuffer,
    /// Like `StreamBuffer`, but the pointer is to the buffer itself and not to its stream.
    Buffer,
    /// The links that libstdc++ follows from a node of a `map` or a `set` to the next.
    TreeSuccessor,
    /// The links that libstdc++ follows from a node of a `map` or a `set` to the previous node.
    TreePredecessor,
    /// The links that an insertion below a node of a `map` or a `set` changes. The operand has the address of the tree's header, and a
    /// count of 1 for the left side.
    TreeInsertion,
}
