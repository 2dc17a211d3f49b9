//! The rules by which the runtime finds the bytes that a library call accesses.
//!
//! The site of such a call has a pointer, a rule and one operand. The runtime applies the rule only while the site is on, so a program
//! that runs by itself pays nothing. A rule gives only bytes that the call is sure to access, since each of them can prove a race.

/// The bit at which a count begins in an operand that also holds an address.
pub const COUNT_SHIFT: u32 = 48;
/// The count of a [`Measure::Compared`] that has no limit.
pub const NO_LIMIT: u64 = (1 << (64 - COUNT_SHIFT)) - 1;
/// The bit at which the limit begins in the operand of a search for a byte.
pub const LIMIT_SHIFT: u32 = 8;
/// The largest such limit.
pub const MAX_LIMIT: u64 = u64::MAX >> LIMIT_SHIFT;

/// The operand of a [`Measure::Number`] that may have a decimal point.
pub const FRACTION: u64 = 1 << 32;

/// The operands of the rules for streams: the offsets of a stream's buffer pointer, and of the buffer's put pointer.
pub const STREAM_OF_LIBSTDCXX: u64 = 232 << 32 | 40;
/// The same for libc++.
pub const STREAM_OF_LIBCXX: u64 = 40 << 32 | 48;

macro_rules! measures {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// A rule. Objects hold its number, so new rules are appended.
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
    /// A string up to its first difference from another. The operand has the address of that, and a limit as its count.
    Compared,
    /// The same, but the case of letters makes no difference.
    ComparedIgnoringCase,
    /// Memory up to a byte. The operand has that byte and a limit.
    UntilByte,
    /// The same, but a terminator ends it too.
    StringUntilByte,
    /// A string up to its first character that is not in the set at the operand.
    Span,
    /// A string up to its first character that is in the set at the operand.
    ComplementSpan,
    /// The delimiter after a string's first token. The set of delimiters is at the operand.
    TokenEnd,
    /// A string up to the end of the first occurrence of the string at the operand.
    UntilSubstring,
    /// The same, but the case of letters makes no difference.
    UntilSubstringIgnoringCase,
    /// The text of a number, and the character after it. The operand is the base.
    Number,
    /// A wide string with its terminator.
    WideString,
    /// The buffers of an array of `iovec`, as far as a descriptor takes data now. The operand has the descriptor above the count.
    Gathered,
    /// The same for a `msghdr`.
    GatheredMessage,
    /// The buffers of an array of `iovec` that have received as many bytes as the operand says.
    Scattered,
    /// The same for a `msghdr`. Above that number is one more than the descriptor if the call had `MSG_TRUNC`.
    ScatteredMessage,
    /// The same for one buffer.
    Received,
    /// The strings of a `va_list` that the format at the operand prints.
    FormatStrings,
    /// An argument of `printf`, if it is printed as a string. The operand has the address of the format, and the argument's number as its count.
    FormatArgument,
    /// The results in an array of `pollfd`, whose length is the operand.
    PollResults,
    /// The put pointer of a C++ stream's buffer, if that is a `stringbuf` or a `filebuf`. Those have no lock.
    StreamBuffer,
    /// The same for the buffer itself.
    Buffer,
    /// The links that libstdc++ follows from a node of a `map` or a `set` to the next.
    TreeSuccessor,
    /// The same towards the previous node.
    TreePredecessor,
    /// The links that an insertion below a node changes. The operand has the address of the tree's header, and a count of 1 for the left side.
    TreeInsertion,
}
