//! The hashes of a linked file's functions by address, which tell whether the code on a stack has changed.

use super::linked_file::{BinaryHashesAndSymbols, SymbolNameHash, symbol_name_hash};
use deadheat_confirm::run::mapped;
use object::{Object, ObjectSymbol, SymbolKind};
use rustc_hash::FxHashMap;
use std::path::Path;

/// The suffix of the symbol of a function's detecting body, the copy that is instrumented for race detection.
const INSTRUMENTED_SYMBOL_SUFFIX: &[u8] = b".dh";

/// The start address, end address and hash of each function body in a linked file, sorted by address.
#[derive(Debug, Default)]
pub struct FunctionHashes(Vec<(u64, u64, u64)>);

impl FunctionHashes {
    pub(super) fn read(path: &Path, file: &BinaryHashesAndSymbols) -> Option<FunctionHashes> {
        // Static functions of several units can have one name.
        let mut by_name = FxHashMap::<SymbolNameHash, u64>::default();
        for function in &file.functions {
            let hash = by_name.entry(function.name_hash).or_default();
            *hash = hash.wrapping_add(function.description.hash as u64);
        }
        let data = mapped::map(path).ok()?;
        let elf = object::File::parse(&*data).ok()?;
        let body = |symbol: object::Symbol<'_, '_>| {
            let name = symbol.name_bytes().ok().filter(|_| symbol.kind() == SymbolKind::Text)?;
            let hash = by_name.get(&symbol_name_hash(
                name.strip_suffix(INSTRUMENTED_SYMBOL_SUFFIX).unwrap_or(name),
            ))?;
            Some((symbol.address(), symbol.address().saturating_add(symbol.size()), *hash))
        };
        let mut bodies: Vec<_> = elf.symbols().filter_map(body).collect();
        bodies.sort_unstable();
        Some(FunctionHashes(bodies))
    }

    /// The hash of the function that a call with this return address is in.
    pub fn hash_at_return_address(&self, address: u64) -> Option<u64> {
        let after = self.0.partition_point(|(start, ..)| *start < address);
        let (_, end, hash) = self.0[after.checked_sub(1)?];
        (address <= end).then_some(hash)
    }
}
