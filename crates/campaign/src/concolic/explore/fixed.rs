//! What an exploration is to leave as it is given.

use deadheat_wire::trace::source::*;
use serde::{Deserialize, Serialize};

/// The user's names, and the kinds of sources that each stands for.
const NAMES: [(&str, &[u8]); 7] = [
    ("arguments", &[ARGUMENT, ARGUMENT_COUNT]),
    ("environment", &[VARIABLE, VARIABLE_SET]),
    ("stdin", &[STDIN, STDIN_LENGTH]),
    ("files", &[FILE, FILE_LENGTH]),
    ("connections", &[CONNECTION]),
    ("random", &[RAND, RANDOM]),
    ("time", &[TIME]),
];

/// Kinds of input, as in [`deadheat_wire::plan::Symbolic::fixed`]. Read from names with commas between them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fixed(pub(super) u16);

impl Fixed {
    pub(super) fn has_files(self) -> bool {
        self.0 >> FILE & 1 != 0
    }
}

impl std::str::FromStr for Fixed {
    type Err = String;

    fn from_str(names: &str) -> Result<Fixed, String> {
        names.split(',').try_fold(Fixed(0), |Fixed(all), name| {
            let known = NAMES.iter().find(|known| known.0 == name);
            let (_, kinds) = known.ok_or_else(|| format!("`{name}` is none of {}", NAMES.map(|n| n.0).join(", ")))?;
            Ok(Fixed(kinds.iter().fold(all, |all, kind| all | 1 << kind)))
        })
    }
}
