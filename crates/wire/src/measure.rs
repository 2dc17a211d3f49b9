//! The rules by which the runtime finds the bytes that a library call accesses.
//!
//! An instrumented call has a pointer, a rule and one operand. The runtime applies the rule only while the call's site is enabled, so a
//! native run pays nothing. A rule gives only bytes that the call is sure to access, since each of them can prove a race.

/// The bit at which a count begins in an operand that also holds an address.
pub const COUNT_SHIFT: u32 = 48;
/// The count of a [`Measure::Compared`] that has no limit.
pub const NO_LIMIT: u64 = (1 << (64 - COUNT_SHIFT)) - 1;
/// The bit at which the limit begins in the operand of a search for a byte.
pub const LIMIT_SHIFT: u32 = 8;
/// The largest length limit that fits in the operand of a search for a byte.
pub const MAX_LIMIT: u64 = u64::MAX >> LIMIT_SHIFT;

/// The flag in the operand of a [`Measure::Number`] which says that the number may have a decimal point.
pub const FRACTION: u64 = 1 << 32;

/// The operand of the stream rules for libstdc++: the offset of a stream's buffer pointer (high half), and of the buffer's put pointer.
pub const STREAM_OF_LIBSTDCXX: u64 = 232 << 32 | 40;
/// The operand of the stream rules for libc++: the offset of a stream's buffer pointer (high half), and of the buffer's put pointer.
pub const STREAM_OF_LIBCXX: u64 = 40 << 32 | 48;

macro_rules! measures {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A rule by which the runtime finds the bytes that a library call accesses. Object files store its number, so new rules are
        /// appended.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Measure {
            $($(#[$doc])* $name,)*
        }

        impl Measure {
            /// The rule with this number.
            pub fn numbered(number: u32) -> Option<Measure> {
                [$(Measure::$name),*].get(number as usize).copied()
            }
        }
    };
}

measures! {
    /// A string up to its first difference from another. The operand holds the other string's address, and a length limit as its count.
    Compared,
    /// Like `Compared`, but ignoring the case of letters.
    ComparedIgnoringCase,
    /// Memory up to the first occurrence of a byte. The operand holds that byte and a length limit.
    UntilByte,
    /// Like `UntilByte`, but the string's terminating NUL also ends the search.
    StringUntilByte,
    /// A string up to its first character that is not in the set at the operand.
    Span,
    /// A string up to its first character that is in the set at the operand.
    ComplementSpan,
    /// The delimiter after a string's first token. The set of delimiters is at the operand.
    TokenEnd,
    /// A string up to the end of the first occurrence of the string at the operand.
    UntilSubstring,
    /// Like `UntilSubstring`, but ignoring the case of letters.
    UntilSubstringIgnoringCase,
    /// The text of a number, and the character after it. The operand is the base.
    Number,
    /// A wide string with its terminator.
    WideString,
    /// The buffers of an array of `iovec`, up to as many bytes as a descriptor accepts now. The operand holds the descriptor above the
    /// count.
    Gathered,
    /// Like `Gathered`, for the buffers of a `msghdr`.
    GatheredMessage,
    /// The buffers of an array of `iovec` that have received as many bytes as the operand says.
    Scattered,
    /// Like `Scattered`, for the buffers of a `msghdr`. If the call had `MSG_TRUNC`, the operand holds the descriptor plus 1 above the
    /// count.
    ScatteredMessage,
    /// The bytes that a call has received into a single buffer. The operand is as for `ScatteredMessage`.
    Received,
    /// The strings of a `va_list` that the format at the operand prints.
    FormatStrings,
    /// An argument of `printf`, if it is printed as a string. The operand has the address of the format, and the argument's number as its count.
    FormatArgument,
    /// The results in an array of `pollfd`, whose length is the operand.
    PollResults,
    /// The put pointer of a C++ stream's buffer, if that is a `stringbuf` or a `filebuf`. Those have no lock.
    StreamBuffer,
    /// Like `StreamBuffer`, but the pointer is to the buffer itself and not to its stream.
    Buffer,
    /// The links that libstdc++ follows from a node of a `map` or a `set` to the next.
    TreeSuccessor,
    /// The links that libstdc++ follows from a node of a `map` or a `set` to the previous node.
    TreePredecessor,
    /// The links that an insertion below a node changes. The operand has the address of the tree's header, and a count of 1 for the left side.
    TreeInsertion,
}
