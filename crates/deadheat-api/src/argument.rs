//! The argument types of a generated test's operations. A generated call stores only small numbers, from which its arguments are made.

use crate::payload::{LivePayloadCounter, Payload};
use crate::protocol::description::Domain;

/// A type that an operation can take. Use a tuple for several arguments.
///
/// Integers are 1, 2 or 3, and strings the same as text. For other values, map these in the operation, or implement this trait.
pub trait Argument: 'static {
    /// The set of allowed values for each number that [`Argument::from_numbers`] takes.
    fn domains() -> Vec<Domain>;

    /// Builds the argument from the small numbers that were generated for a call.
    fn from_numbers(numbers: &mut Numbers<'_>) -> Self;
}

/// The small numbers that were generated for one call of an operation, from which its arguments are built.
#[derive(Debug)]
pub struct Numbers<'a> {
    pub(crate) remaining: &'a [u8],
    pub(crate) live_payloads: LivePayloadCounter,
}

impl Numbers<'_> {
    /// Removes and returns the next of the numbers that were generated for the call's arguments.
    pub fn take(&mut self) -> u8 {
        let (first, rest) = self
            .remaining
            .split_first()
            .expect("an argument takes more numbers than it has domains");
        self.remaining = rest;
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
        Payload::with_leak_counter(numbers.take(), Some(numbers.live_payloads))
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
