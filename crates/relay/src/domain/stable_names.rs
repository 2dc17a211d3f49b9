//! Serialises the numbers of symbols and functions as names that stay the same when other files change.
//!
//! A serialised value holds indices into a table of its names. Serde passes no context, so the table is thread-local while it is in use.

use rustc_hash::FxHashMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::cell::RefCell;
use std::sync::Arc;

/// Whether a number identifies a symbol or a function.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Symbol,
    Function,
}

/// Converts between the symbol and function numbers of one program and their stable names.
pub(crate) trait Naming {
    fn name(&self, kind: Kind, number: u32) -> u64;
    fn number(&self, kind: Kind, name: u64) -> Option<u32>;
}

struct StableNameTable {
    naming: Arc<dyn Naming>,
    names: Vec<u64>,
    indices: FxHashMap<u64, u32>,
}

thread_local! {
    static CURRENT_NAME_TABLE: RefCell<Option<StableNameTable>> = const { RefCell::new(None) };
}

/// Runs `work`, which serialises or deserialises a value, with a name table that starts as `names`. Returns the result and the final table.
pub(crate) fn with<T>(naming: Arc<dyn Naming>, names: Vec<u64>, work: impl FnOnce() -> T) -> (T, Vec<u64>) {
    let indices = FxHashMap::default();
    CURRENT_NAME_TABLE.set(Some(StableNameTable { naming, names, indices }));
    let result = work();
    (
        result,
        CURRENT_NAME_TABLE.take().map(|table| table.names).unwrap_or_default(),
    )
}

fn serialize_as_stable_name<S: Serializer>(kind: Kind, number: u32, to: S) -> Result<S::Ok, S::Error> {
    let index = CURRENT_NAME_TABLE.with_borrow_mut(|table| {
        let StableNameTable { naming, names, indices } = table.as_mut()?;
        Some(*indices.entry(naming.name(kind, number)).or_insert_with_key(|name| {
            names.push(*name);
            names.len() as u32 - 1
        }))
    });
    index.ok_or_else(|| ser::Error::custom("no names"))?.serialize(to)
}

fn deserialize_stable_name<'de, D: Deserializer<'de>>(kind: Kind, from: D) -> Result<u32, D::Error> {
    let index = u32::deserialize(from)? as usize;
    let number = CURRENT_NAME_TABLE.with_borrow(|table| {
        let table = table.as_ref()?;
        table.naming.number(kind, *table.names.get(index)?)
    });
    number.ok_or_else(|| de::Error::custom("gone"))
}

macro_rules! named {
    ($(#[$doc:meta])* $module:ident, $kind:ident) => {
        $(#[$doc])*
        pub(crate) mod $module {
            pub(crate) fn serialize<S: serde::Serializer>(number: &u32, to: S) -> Result<S::Ok, S::Error> {
                super::serialize_as_stable_name(super::Kind::$kind, *number, to)
            }

            pub(crate) fn deserialize<'de, D: serde::Deserializer<'de>>(from: D) -> Result<u32, D::Error> {
                super::deserialize_stable_name(super::Kind::$kind, from)
            }
        }
    };
}

named! {
    /// Serde adapter that writes a symbol's number as a stable name, which stays the same when other files change.
    symbol_number, Symbol
}
named! {
    /// Serde adapter that writes a function's number as a stable name, which stays the same when other files change.
    function_number, Function
}

/// Serialises the map from thread creation sites to their start functions, with stable names in place of numbers.
pub(crate) mod creations {
    use super::symbol_number;
    use crate::domain::access_path::Site;
    use deadheat_ir::SymbolId;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use std::collections::{BTreeMap, BTreeSet};

    #[derive(Serialize, Deserialize)]
    struct StableSymbol(#[serde(with = "symbol_number")] u32);

    type StartFunctionsBySite = BTreeMap<Site, BTreeSet<SymbolId>>;

    pub(crate) fn serialize<S: Serializer>(creations: &StartFunctionsBySite, to: S) -> Result<S::Ok, S::Error> {
        let symbols = |all: &BTreeSet<SymbolId>| all.iter().map(|s| StableSymbol(s.number())).collect::<Vec<_>>();
        to.collect_seq(creations.iter().map(|(site, all)| (site, symbols(all))))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<StartFunctionsBySite, D::Error> {
        let all: Vec<(Site, Vec<StableSymbol>)> = Deserialize::deserialize(from)?;
        let symbols = |all: Vec<StableSymbol>| all.into_iter().map(|s| SymbolId::new(s.0)).collect();
        Ok(all.into_iter().map(|(site, all)| (site, symbols(all))).collect())
    }
}
