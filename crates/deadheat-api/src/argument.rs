//! The arguments of operations. A scenario has only small numbers, from which they are made.

use crate::payload::{Ledger, Payload};
use crate::protocol::description::Domain;

/// A type that an operation can take. Use a tuple for several arguments.
///
/// Integers are 1, 2 or 3, and strings the same as text. For other values, map these in the operation, or implement this trait.
pub trait Argument: 'static {
    /// The domain of each number that [`Argument::from_numbers`] takes.
    fn domains() -> Vec<Domain>;

    /// Makes the argument.
    fn from_numbers(numbers: &mut Numbers<'_>) -> Self;
}

/// The numbers of one call.
#[derive(Debug)]
pub struct Numbers<'a> {
    pub(crate) left: &'a [u8],
    pub(crate) ledger: Ledger,
}

impl Numbers<'_> {
    /// The next number.
    pub fn take(&mut self) -> u8 {
        let (first, rest) = self
            .left
            .split_first()
            .expect("an argument takes more numbers than it has domains");
        self.left = rest;
        *first
    }
}

macro_rules! argument {
    ($($($type:ty),+ : $domain:expr, |$number:ident| $value:expr;)+) => { $($(
        impl Argument for $type {
            fn domains() -> Vec<Domain> {
                vec![$domain]
            }

            fn from_numbers(numbers: &mut Numbers<'_>) -> Self {
                let $number = numbers.take();
                $value
            }
        }
    )+)+ };
}

argument! {
    u8: Domain::Range(1, 3), |number| number;
    u16, u32, u64, u128, usize, i16, i32, i64, i128, isize, f32, f64: Domain::Range(1, 3), |number| Self::from(number);
    i8: Domain::Range(1, 3), |number| number as i8;
    bool: Domain::Range(0, 1), |number| number != 0;
    String: Domain::Range(1, 3), |number| number.to_string();
}

impl Argument for Payload {
    fn domains() -> Vec<Domain> {
        vec![Domain::Unique]
    }

    fn from_numbers(numbers: &mut Numbers<'_>) -> Self {
        Payload::counted(numbers.take(), Some(numbers.ledger))
    }
}

impl Argument for () {
    fn domains() -> Vec<Domain> {
        Vec::new()
    }

    fn from_numbers(_: &mut Numbers<'_>) {}
}

macro_rules! tuple {
    ($($name:ident)+) => {
        impl<$($name: Argument),+> Argument for ($($name,)+) {
            fn domains() -> Vec<Domain> {
                [$($name::domains()),+].concat()
            }

            fn from_numbers(numbers: &mut Numbers<'_>) -> Self {
                ($($name::from_numbers(numbers),)+)
            }
        }
    };
}

tuple!(A B);
tuple!(A B C);
tuple!(A B C D);
