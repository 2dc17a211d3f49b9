//! Notices about shards and their merge.

use super::Notice;
use crate::words::count;
use serde::{Deserialize, Serialize};
use std::fmt;

/// What shards split.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Work {
    /// The tests of a suite.
    Tests,
    /// A list of inputs.
    Inputs,
    /// The seeds of one hunt.
    Seeds,
    /// The files of a scan.
    Files,
}

impl Work {
    fn unit(self) -> &'static str {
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
    /// The report is that of one shard.
    Part {
        /// Its number, and the number of shards.
        shard: (u32, u32),
        /// What is split.
        work: Work,
        /// The number of its units, and of all.
        units: (usize, usize),
        /// Its store.
        store: String,
    },
    /// The store of `--shard-times` does not exist.
    NoTimes(String),
    /// Shards without a usable result.
    Missing {
        /// Their numbers, ascending.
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
        /// Which.
        path: String,
        /// The error.
        why: String,
    },
    /// The run of the finding with this id was in a damaged store.
    NoRun(String),
    /// A shard ended with an error.
    Failed {
        /// Its number.
        index: u32,
        /// The message.
        error: String,
    },
    /// A program was scanned in this many slices.
    Sliced(u32),
    /// No function matches this name of `--entry`.
    NoEntry(String),
}

/// How the jobs of two stores differ.
#[derive(Clone, Debug, PartialEq)]
pub enum Mismatch {
    /// They split different things.
    Work(Work, Work),
    /// They have different versions of this file.
    Build(String),
    /// They have different numbers of shards.
    Count(u32, u32),
    /// They have different units, or assign them differently.
    Split(Work),
}

impl From<ShardNotice> for Notice {
    fn from(notice: ShardNotice) -> Notice {
        Notice::Shard(notice)
    }
}

impl Notice {
    /// The notice, as one that applies to these shards only.
    pub fn of_shards(self, shards: Vec<u32>) -> Notice {
        match self {
            Notice::Counter(text) => Notice::Counter(format!("{}: {text}", numbers(&shards))),
            notice => Notice::Text(format!("{}: {notice}", numbers(&shards))),
        }
    }
}

/// `shard 2` or `shards 2, 5-9`.
fn numbers(shards: &[u32]) -> String {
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
                    _ => write!(f, "{} of {}", units.0, count(units.1 as u64, work.unit()))?,
                }
                write!(f, "; `deadheat merge` combines its store {store} with the others")
            }
            ShardNotice::NoTimes(store) => {
                write!(f, "there is no store at {store}, so shards are not balanced by time")
            }
            ShardNotice::Missing { shards, count } => {
                let verb = if shards.len() == 1 { "is" } else { "are" };
                write!(f, "{} of {count} {verb} missing", numbers(shards))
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

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mismatch::Work(a, b) => write!(f, "one splits {}s and the other {}s", a.unit(), b.unit()),
            Mismatch::Build(file) => write!(
                f,
                "they are of different builds of {file}; build once, and give every shard those files"
            ),
            Mismatch::Count(a, b) => write!(f, "one is from a split into {a} shards and the other into {b}"),
            Mismatch::Split(Work::Seeds) => f.write_str("they differ in the program, its input or --seed"),
            Mismatch::Split(work) => write!(
                f,
                "they have different {}s or split them differently; give every shard the same arguments and the same \
                 --shard-times",
                work.unit()
            ),
        }
    }
}
