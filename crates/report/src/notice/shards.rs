//! Notices about shards and their merge.

use super::Notice;
use crate::words::count;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The kind of work that is divided among shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Work {
    /// The tests of a suite.
    Tests,
    /// A list of inputs.
    Inputs,
    /// The random seeds with which one program is tested.
    Seeds,
    /// The source files of a static analysis (`deadheat scan`).
    Files,
}

impl Work {
    fn sharded_item_noun(self) -> &'static str {
        match self {
            Work::Tests => "test",
            Work::Inputs => "input",
            Work::Seeds => "seed",
            Work::Files => "file",
        }
    }
}

/// A notice about shards.
#[derive(Clone, Debug, PartialEq)]
pub enum ShardNotice {
    /// The report covers only one shard.
    Part {
        /// The shard's number, and the total number of shards.
        shard: (u32, u32),
        /// The kind of work that is divided among the shards.
        work: Work,
        /// The number of work units, such as tests, in this shard and in all shards together.
        units: (usize, usize),
        /// The path of the shard's store.
        store: String,
    },
    /// The store of `--shard-times` does not exist.
    NoTimes(String),
    /// Shards without a usable result.
    Missing {
        /// The numbers of the missing shards, ascending.
        shards: Vec<u32>,
        /// The number of all shards.
        count: u32,
    },
    /// A store that was named does not exist.
    NoStore(String),
    /// A store has no record of a finished shard.
    Unfinished(String),
    /// A store or a record cannot be read.
    Damaged {
        /// The path of the damaged store or record.
        path: String,
        /// The error that occurred when reading the store or record.
        why: String,
    },
    /// The recorded run of the finding with this id is lost, because the shard's store that held it is damaged.
    NoRun(String),
    /// A shard ended with an error.
    Failed {
        /// The number of the failed shard.
        index: u32,
        /// The shard's error message.
        error: String,
    },
    /// The static analysis split the program into this many slices, and analysed each separately.
    Sliced(u32),
    /// No function matches this name of `--entry`.
    NoEntry(String),
}

/// Why the shards in two stores do not belong to the same job.
#[derive(Clone, Debug, PartialEq)]
pub enum ShardMismatch {
    /// The two stores divide different kinds of work.
    Work(Work, Work),
    /// The two stores come from different builds of this file.
    Build(String),
    /// The two stores come from splits into different numbers of shards.
    Count(u32, u32),
    /// The two stores have different work units, or assign them to shards differently.
    Split(Work),
}

impl From<ShardNotice> for Notice {
    fn from(notice: ShardNotice) -> Notice {
        Notice::Shard(notice)
    }
}

impl Notice {
    /// Prefixes the notice with the numbers of the shards to which it applies.
    pub fn with_shard_prefix(self, shards: Vec<u32>) -> Notice {
        match self {
            Notice::Counter(text) => Notice::Counter(format!("{}: {text}", format_shard_numbers(&shards))),
            notice => Notice::Text(format!("{}: {notice}", format_shard_numbers(&shards))),
        }
    }
}

/// Formats shard numbers, as in `shard 2` or `shards 2, 5-9`.
fn format_shard_numbers(shards: &[u32]) -> String {
    let range = |range: &[u32]| match range {
        [first, .., last] => format!("{first}-{last}"),
        _ => range[0].to_string(),
    };
    let ranges: Vec<String> = shards.chunk_by(|a, b| a + 1 == *b).map(range).collect();
    format!(
        "shard{} {}",
        if shards.len() == 1 { "" } else { "s" },
        ranges.join(", ")
    )
}

impl fmt::Display for ShardNotice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ShardNotice::Part {
                shard,
                work,
                units,
                store,
            } => {
                write!(f, "this is shard {} of {}, with ", shard.0, shard.1)?;
                match work {
                    Work::Seeds => write!(f, "its own seeds")?,
                    _ => write!(f, "{} of {}", units.0, count(units.1 as u64, work.sharded_item_noun()))?,
                }
                write!(f, "; `deadheat merge` combines its store {store} with the others")
            }
            ShardNotice::NoTimes(store) => {
                write!(f, "there is no store at {store}, so shards are not balanced by time")
            }
            ShardNotice::Missing { shards, count } => {
                let verb = if shards.len() == 1 { "is" } else { "are" };
                write!(f, "{} of {count} {verb} missing", format_shard_numbers(shards))
            }
            ShardNotice::NoStore(store) => write!(f, "{store} does not exist"),
            ShardNotice::Unfinished(store) => write!(
                f,
                "{store} has no finished shard: its command failed, was killed, or ran without --shard"
            ),
            ShardNotice::Damaged { path, why } => write!(f, "{path} is damaged ({why})"),
            ShardNotice::NoRun(id) => write!(
                f,
                "the run of {id} was in a damaged store; replay it by its token, which --format json has"
            ),
            ShardNotice::Failed { index, error } => write!(f, "shard {index} failed: {error}"),
            ShardNotice::NoEntry(entry) => write!(f, "--entry {entry} matches no function that was scanned"),
            ShardNotice::Sliced(slices) => write!(
                f,
                "the program was scanned in {slices} slices, so races between two slices and calls from one slice into \
                 another were not seen"
            ),
        }
    }
}

impl fmt::Display for ShardMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ShardMismatch::Work(a, b) => write!(
                f,
                "one splits {}s and the other {}s",
                a.sharded_item_noun(),
                b.sharded_item_noun()
            ),
            ShardMismatch::Build(file) => write!(
                f,
                "they are of different builds of {file}; build once, and give every shard those files"
            ),
            ShardMismatch::Count(a, b) => write!(f, "one is from a split into {a} shards and the other into {b}"),
            ShardMismatch::Split(Work::Seeds) => f.write_str("they differ in the program, its input or --seed"),
            ShardMismatch::Split(work) => write!(
                f,
                "they have different {}s or split them differently; give every shard the same arguments and the same \
                 --shard-times",
                work.sharded_item_noun()
            ),
        }
    }
}
