//! Shards: parts of one job that run on different machines, and the merge of their results.
//!
//! Every shard computes the same [`split`] of a [`job`] and works on its own part, in a store of its own. When it has
//! finished it writes a [`record`] into that store. A [`merge`] is a function of the set of records, so their order and
//! repetitions do not matter.

pub mod job;
pub mod merge;
pub mod record;
pub mod split;
pub mod times;

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The maximum number of shards of one job.
pub const MAX_SHARDS: u32 = 10_000;

/// One of several shards, written `I/N`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ShardId {
    /// The shard's number, counted from 1.
    pub index: u32,
    /// The number of shards.
    pub count: u32,
}

impl ShardId {
    /// The first random seed of this shard's range, given the job's `first` seed. Shard 1 has the seeds of a hunt without shards.
    pub fn seed(self, first: u64) -> u64 {
        first.wrapping_add(u64::from(self.index - 1) << 40)
    }
}

impl FromStr for ShardId {
    type Err = String;

    fn from_str(text: &str) -> Result<ShardId, String> {
        let numbers = text.split_once('/');
        match numbers.and_then(|(index, count)| Some((index.parse().ok()?, count.parse().ok()?))) {
            None => Err("write the shard's number and the number of shards, for example 2/8".into()),
            Some((_, count)) if count > MAX_SHARDS => Err(format!("there can be at most {MAX_SHARDS} shards")),
            Some((index, count)) if (1..=count).contains(&index) => Ok(ShardId { index, count }),
            Some(_) => Err("shards are numbered from 1 to N".into()),
        }
    }
}

impl fmt::Display for ShardId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_from_one_to_the_count_are_shards() {
        assert_eq!("2/8".parse(), Ok(ShardId { index: 2, count: 8 }));
        for wrong in ["0/8", "9/8", "1/0", "2", "a/b", "-1/2", "1/2/3", "1/10001", ""] {
            assert!(wrong.parse::<ShardId>().is_err(), "{wrong}");
        }
    }
}
