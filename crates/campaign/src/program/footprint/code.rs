//! Hashes the code of all files that a test loads, keyed by function name.
//!
//! A footprint names a function by a *bucket*, a short hash of its name. The hash of a bucket covers every definition in
//! it, in all files. So a new definition that overrides an old one changes it, and a collision only costs precision.

use super::digest::Digest;
use super::link_digest::Reach;
use super::linked_file::{self, Description, Key, LinkedFile};
use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The width of a function name's hash (its bucket). A changed function then collides with a test that entered 2,000 other functions once
/// in 8,000 times.
const BUCKET_BITS: u32 = 24;

type Bucket = u32;

fn bucket(key: Key) -> Bucket {
    (key >> (Key::BITS - BUCKET_BITS)) as Bucket
}

/// A set of functions, stored as the gaps between their sorted name hashes (buckets). Small numbers are short in every format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Functions(Vec<u32>);

impl Functions {
    pub(super) fn of_keys(keys: impl IntoIterator<Item = Key>) -> Functions {
        Functions::of_buckets(keys.into_iter().map(bucket).collect())
    }

    fn of_buckets(mut buckets: Vec<Bucket>) -> Functions {
        buckets.sort_unstable();
        buckets.dedup();
        for at in (1..buckets.len()).rev() {
            buckets[at] -= buckets[at - 1];
        }
        Functions(buckets)
    }

    fn buckets(&self) -> impl Iterator<Item = Bucket> {
        self.0.iter().scan(0, |bucket: &mut Bucket, gap| {
            *bucket = bucket.wrapping_add(*gap);
            Some(*bucket)
        })
    }

    /// Keeps only the `symbols` whose functions are in this set.
    pub(super) fn retain_among(&self, symbols: &mut Vec<String>) {
        let buckets: FxHashSet<Bucket> = self.buckets().collect();
        symbols.retain(|symbol| buckets.contains(&bucket(linked_file::key(symbol.as_bytes()))));
    }

    pub(super) fn union(&self, other: &Functions) -> Functions {
        Functions::of_buckets(self.buckets().chain(other.buckets()).collect())
    }
}

/// The code hashes of a set of linked files: one for each bucket of function names, and one for what they all depend on.
#[derive(Debug)]
pub(super) struct Code {
    /// The hash of the code and data that every run depends on, and what that code may use without the runtime recording it.
    common: (u128, Reach),
    buckets: FxHashMap<Bucket, (u128, Reach)>,
}

/// The definitions in all loaded files, used to resolve the symbols that a function or compilation unit refers to.
struct Definitions {
    functions: FxHashSet<Key>,
    reaches: FxHashMap<Key, Reach>,
    look_ups: [Key; 2],
    /// The hashes of what each file exports.
    exports: Vec<u128>,
}

impl Definitions {
    /// The hashes of all files' exports, if this code looks symbols up by name with `dlsym` or `dlvsym`.
    fn looked_up(&self, description: &Description) -> Option<&[u128]> {
        let looks_up = description.symbols.iter().any(|key| self.look_ups.contains(key));
        looks_up.then_some(&self.exports)
    }

    /// The symbols of `description` that are functions for which the compiler pass recorded a hash. This set changes when a program starts
    /// to define what it took from a library, or a weak symbol that was missing.
    fn defined(&self, description: &Description) -> impl Iterator<Item = Key> {
        let symbols = description.symbols.iter().copied();
        symbols.filter(|key| self.functions.contains(key))
    }

    fn reach(&self, description: &Description) -> Reach {
        let imports = description.symbols.iter().filter(|key| !self.functions.contains(key));
        let reaches = imports.filter_map(|key| self.reaches.get(key).copied());
        reaches.fold(description.reach(), Reach::max)
    }
}

impl Code {
    pub(super) fn of(files: &[Arc<LinkedFile>]) -> Code {
        let functions = files.iter().flat_map(|file| &file.functions);
        let reaches = Reach::imports().map(|(name, reach)| (linked_file::key(name.as_bytes()), reach));
        let definitions = Definitions {
            functions: functions.map(|function| function.key).collect(),
            reaches: reaches.collect(),
            look_ups: linked_file::LOOK_UPS.map(linked_file::key),
            exports: files.iter().map(|file| file.exports).collect(),
        };
        Code {
            common: common(files, &definitions),
            buckets: buckets(files, &definitions),
        }
    }

    /// Hashes all code that a run of these functions depends on. Returns what that code may use without the runtime recording it.
    pub(super) fn add_to(&self, digest: &mut Digest, functions: &Functions) -> Reach {
        let (hash, mut reach) = self.common;
        digest.add(hash);
        for bucket in functions.buckets() {
            let (hash, own) = self.buckets.get(&bucket).copied().unwrap_or_default();
            digest.add(hash);
            reach = reach.max(own);
        }
        reach
    }
}

fn common(files: &[Arc<LinkedFile>], definitions: &Definitions) -> (u128, Reach) {
    let (mut digest, mut reach) = (Digest::default(), Reach::Recorded);
    let (described, others): (Vec<_>, Vec<_>) = files.iter().partition(|file| file.is_described);
    // Other libraries call these in place of their own functions, as when a program brings its own `malloc`.
    let is_interposed = |key: &&Key| others.iter().any(|file| file.dynamic_symbols.contains(key));
    let exports = described.iter().flat_map(|file| &file.dynamic_symbols);
    let mut bound: Vec<Key> = exports.filter(is_interposed).copied().collect();
    for file in files {
        digest.add((file.common, file.looks_up.then_some(&definitions.exports)));
        reach = reach.max(file.reach);
        for unit in &file.units {
            bound.extend(definitions.defined(unit));
            definitions
                .looked_up(unit)
                .iter()
                .for_each(|exports| _ = digest.add(exports));
            reach = reach.max(definitions.reach(unit));
        }
    }
    bound.sort_unstable();
    bound.dedup();
    (digest.add(bound).value(), reach)
}

fn buckets(files: &[Arc<LinkedFile>], definitions: &Definitions) -> FxHashMap<Bucket, (u128, Reach)> {
    // The order of a name's definitions decides which is used. The number and order of Rust's copies vary between builds.
    let mut all = Vec::new();
    for (number, file) in files.iter().enumerate() {
        for (position, function) in file.functions.iter().enumerate() {
            let description = &function.description;
            let position = if description.is_copy() { 0 } else { position };
            all.push(((function.key, number, position, description.hash), description));
        }
    }
    all.sort_unstable_by_key(|(order, _)| *order);
    all.dedup_by_key(|(order, _)| *order);
    let hashed = all.chunk_by(|a, b| bucket(a.0.0) == bucket(b.0.0)).map(|members| {
        let (mut digest, mut reach) = (Digest::default(), Reach::Recorded);
        for ((key, number, _, hash), description) in members {
            digest.add((key, number, hash, definitions.defined(description).collect::<Vec<_>>()));
            digest.add(definitions.looked_up(description));
            reach = reach.max(definitions.reach(description));
        }
        (bucket(members[0].0.0), (digest.value(), reach))
    });
    hashed.collect()
}
