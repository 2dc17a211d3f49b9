//! The languages of the C compiler drivers.

/// The language that the compiler driver compiles by default, according to how it was called. File names and `-x` override it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// `cc`: C, linked against the C library.
    C,
    /// `c++`: C++, even for `.c` files, linked against the C++ library.
    Cxx,
}
