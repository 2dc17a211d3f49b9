//! The languages of the C compiler drivers.

/// What the driver was called to compile by default; file names and `-x` override it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// `cc`: C, linked against the C library.
    C,
    /// `c++`: `.c` too is C++, linked against the C++ library.
    Cxx,
}
