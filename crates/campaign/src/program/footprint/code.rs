//! Hashes the code of all files that a test loads, keyed by function name.
//!
//! A footprint, the list of everything that a test's runs used, names a function by a *bucket*, a short hash of its name. The hash of a
//! bucket covers every definition in it, in all files. So a new definition that overrides an old one changes it, and a collision only costs
//! precision.

use super::digest::Blake3Builder;
use super::link_digest::UntrackedAccess;
use super::linked_file::{self, BinaryHashesAndSymbols, CodeMetadata, SymbolNameHash};
use rustc_hash::{FxHashMap, FxHashSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The width of a function name's hash (its bucket). A changed function then collides with a test that entered 2,000 other functions once
/// in 8,000 times.
const SHORT_NAME_HASH_BITS: u32 = 24;

type ShortNameHash = u32;

fn short_name_hash(key: SymbolNameHash) -> ShortNameHash {
    (key >> (SymbolNameHash::BITS - SHORT_NAME_HASH_BITS)) as ShortNameHash
}

/// A set of functions, stored as the gaps between their sorted name hashes (buckets). Small numbers are short in every format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CompactFunctionSet(Vec<u32>);

impl CompactFunctionSet {
    pub(super) fn from_name_hashes(keys: impl IntoIterator<Item = SymbolNameHash>) -> CompactFunctionSet {
        CompactFunctionSet::from_short_hashes(keys.into_iter().map(short_name_hash).collect())
    }

    fn from_short_hashes(mut buckets: Vec<ShortNameHash>) -> CompactFunctionSet {
        buckets.sort_unstable();
        buckets.dedup();
        for at in (1..buckets.len()).rev() {
            buckets[at] -= buckets[at - 1];
        }
        CompactFunctionSet(buckets)
    }

    fn short_name_hashes(&self) -> impl Iterator<Item = ShortNameHash> {
        self.0.iter().scan(0, |bucket: &mut ShortNameHash, gap| {
            *bucket = bucket.wrapping_add(*gap);
            Some(*bucket)
        })
    }

    /// Keeps only the `symbols` whose functions are in this set.
    pub(super) fn retain_contained_symbols(&self, symbols: &mut Vec<String>) {
        let buckets: FxHashSet<ShortNameHash> = self.short_name_hashes().collect();
        symbols.retain(|symbol| buckets.contains(&short_name_hash(linked_file::symbol_name_hash(symbol.as_bytes()))));
    }

    pub(super) fn union(&self, other: &CompactFunctionSet) -> CompactFunctionSet {
        CompactFunctionSet::from_short_hashes(self.short_name_hashes().chain(other.short_name_hashes()).collect())
    }
}

/// The code hashes of a set of linked files: one for each bucket (the functions whose names have the same short hash), and one for the code
/// and data that every run depends on.
#[derive(Debug)]
pub(super) struct CodeHashes {
    /// The hash of the code and data that every run depends on, and what that code may use without the runtime recording it.
    common: (u128, UntrackedAccess),
    buckets: FxHashMap<ShortNameHash, (u128, UntrackedAccess)>,
}

/// The definitions in all loaded files, used to resolve the symbols that a function or compilation unit refers to.
struct LoadedSymbolDefinitions {
    functions: FxHashSet<SymbolNameHash>,
    reaches: FxHashMap<SymbolNameHash, UntrackedAccess>,
    dlsym_name_hashes: [SymbolNameHash; 2],
    /// The hashes of what each file exports.
    exports: Vec<u128>,
}

impl LoadedSymbolDefinitions {
    /// The hashes of all files' exports, if this code looks symbols up by name with `dlsym` or `dlvsym`.
    fn exports_if_dlsym_is_used(&self, description: &CodeMetadata) -> Option<&[u128]> {
        let looks_up = description
            .symbols
            .iter()
            .any(|key| self.dlsym_name_hashes.contains(key));
        looks_up.then_some(&self.exports)
    }

    /// The symbols of `description` that are functions for which the compiler pass recorded a hash. This set changes when a program starts
    /// to define what it took from a library, or a weak symbol that was missing.
    fn referenced_hashed_functions(&self, description: &CodeMetadata) -> impl Iterator<Item = SymbolNameHash> {
        let symbols = description.symbols.iter().copied();
        symbols.filter(|key| self.functions.contains(key))
    }

    fn untracked_access_of(&self, description: &CodeMetadata) -> UntrackedAccess {
        let imports = description.symbols.iter().filter(|key| !self.functions.contains(key));
        let reaches = imports.filter_map(|key| self.reaches.get(key).copied());
        reaches.fold(description.untracked_access(), UntrackedAccess::max)
    }
}

impl CodeHashes {
    pub(super) fn from_linked_files(files: &[Arc<BinaryHashesAndSymbols>]) -> CodeHashes {
        let functions = files.iter().flat_map(|file| &file.functions);
        let reaches = UntrackedAccess::symbols_with_untracked_access()
            .map(|(name, reach)| (linked_file::symbol_name_hash(name.as_bytes()), reach));
        let definitions = LoadedSymbolDefinitions {
            functions: functions.map(|function| function.name_hash).collect(),
            reaches: reaches.collect(),
            dlsym_name_hashes: linked_file::SYMBOL_LOOKUP_FUNCTIONS.map(linked_file::symbol_name_hash),
            exports: files.iter().map(|file| file.exports).collect(),
        };
        CodeHashes {
            common: hash_common_dependencies(files, &definitions),
            buckets: hash_functions_by_name(files, &definitions),
        }
    }

    /// Hashes all code that a run of these functions depends on. Returns what that code may use without the runtime recording it.
    pub(super) fn hash_functions_into(
        &self,
        digest: &mut Blake3Builder,
        functions: &CompactFunctionSet,
    ) -> UntrackedAccess {
        let (hash, mut reach) = self.common;
        digest.add(hash);
        for bucket in functions.short_name_hashes() {
            let (hash, own) = self.buckets.get(&bucket).copied().unwrap_or_default();
            digest.add(hash);
            reach = reach.max(own);
        }
        reach
    }
}

fn hash_common_dependencies(
    files: &[Arc<BinaryHashesAndSymbols>],
    definitions: &LoadedSymbolDefinitions,
) -> (u128, UntrackedAccess) {
    let (mut digest, mut reach) = (Blake3Builder::default(), UntrackedAccess::Recorded);
    let (described, others): (Vec<_>, Vec<_>) = files.iter().partition(|file| file.has_recorded_hashes);
    // Other libraries call these in place of their own functions, as when a program brings its own `malloc`.
    let is_interposed = |key: &&SymbolNameHash| others.iter().any(|file| file.dynamic_symbols.contains(key));
    let exports = described.iter().flat_map(|file| &file.dynamic_symbols);
    let mut bound: Vec<SymbolNameHash> = exports.filter(is_interposed).copied().collect();
    for file in files {
        digest.add((file.common, file.imports_dlsym.then_some(&definitions.exports)));
        reach = reach.max(file.reach);
        for unit in &file.units {
            bound.extend(definitions.referenced_hashed_functions(unit));
            definitions
                .exports_if_dlsym_is_used(unit)
                .iter()
                .for_each(|exports| _ = digest.add(exports));
            reach = reach.max(definitions.untracked_access_of(unit));
        }
    }
    bound.sort_unstable();
    bound.dedup();
    (digest.add(bound).finish_u128(), reach)
}

fn hash_functions_by_name(
    files: &[Arc<BinaryHashesAndSymbols>],
    definitions: &LoadedSymbolDefinitions,
) -> FxHashMap<ShortNameHash, (u128, UntrackedAccess)> {
    // The order of a name's definitions decides which is used. The number and order of Rust's copies vary between builds.
    let mut all = Vec::new();
    for (number, file) in files.iter().enumerate() {
        for (position, function) in file.functions.iter().enumerate() {
            let description = &function.description;
            let position = if description.has_identical_duplicates() {
                0
            } else {
                position
            };
            all.push(((function.name_hash, number, position, description.hash), description));
        }
    }
    all.sort_unstable_by_key(|(order, _)| *order);
    all.dedup_by_key(|(order, _)| *order);
    let hashed = all
        .chunk_by(|a, b| short_name_hash(a.0.0) == short_name_hash(b.0.0))
        .map(|members| {
            let (mut digest, mut reach) = (Blake3Builder::default(), UntrackedAccess::Recorded);
            for ((key, number, _, hash), description) in members {
                digest.add((
                    key,
                    number,
                    hash,
                    definitions.referenced_hashed_functions(description).collect::<Vec<_>>(),
                ));
                digest.add(definitions.exports_if_dlsym_is_used(description));
                reach = reach.max(definitions.untracked_access_of(description));
            }
            (short_name_hash(members[0].0.0), (digest.finish_u128(), reach))
        });
    hashed.collect()
}
