//! Names for symbols and functions that stay when other files change, in the place of their numbers.
//!
//! A name is a digest of what the symbol is called, in which unit if that is its only one, and of what an execution may
//! learn of it: what a constant holds, whether a function has a body. What is written and read for another program is
//! written by names ([`Identities::write`]).

use super::content::Content;
use super::instruction_names::{Instructions, Named};
use super::sharing::{Common, Sharing};
use crate::domain::access_path::Site;
use crate::domain::digest::{Wide, digest};
use crate::domain::stable_names::{self, Kind, Naming, function_number};
use crate::program::subject::Subject;
use deadheat_ir::{Constant, ConstantId, Linkage, SymbolId, SymbolKind};
use rayon::prelude::*;
use rustc_hash::FxHashMap;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};
use std::cell::RefCell;
use std::sync::Arc;

/// Names are above all numbers, which stand for themselves where there is no row.
const NAME: u64 = 1 << 63;

/// The names of a program.
#[derive(Debug, Default)]
pub(crate) struct Identities {
    pub(super) symbols: Vec<u64>,
    pub(super) functions: Vec<u64>,
    constants: Vec<u64>,
    symbol_of: FxHashMap<u64, u32>,
    function_of: FxHashMap<u64, u32>,
    pub(super) common: Common,
    /// Of each function's instructions.
    instructions: Vec<Named>,
}

thread_local! {
    /// Those of the value that is being written or read.
    static CURRENT: RefCell<Option<Names>> = const { RefCell::new(None) };
}

impl Identities {
    /// Of a program.
    pub(super) fn of(subject: &Subject<'_>) -> Identities {
        let module = subject.module;
        let mut all = Identities::default();
        // A unit's own symbols stand together, its functions after its variables.
        let mut unit = 0;
        let mut units = vec![0; module.symbols.len()];
        for (id, symbol) in module.symbols.iter().enumerate().rev() {
            if let (Linkage::Internal, Some(body)) = (symbol.linkage, symbol.body()) {
                unit = module[body].unit;
            }
            units[id] = unit;
        }
        let mut times: FxHashMap<(u64, &str), u32> = FxHashMap::default();
        for (id, symbol) in module.symbols() {
            let own = match symbol.linkage {
                Linkage::Internal => {
                    let unit = symbol.body().map_or(units[id.index()], |body| module[body].unit);
                    let source = module.units.get(unit as usize).map_or("", |unit| &unit.source);
                    digest(&source) as u64
                }
                _ => 0,
            };
            let name = module.name(id);
            let times = times.entry((own, name)).or_default();
            *times += 1;
            let kind = matches!(symbol.kind, SymbolKind::Function { .. });
            let known = (symbol.body().is_some(), subject.model(id).is_some());
            all.symbols
                .push(digest(&(own, name, *times, kind, known)) as u64 | NAME);
        }
        all.constants = constants(subject, &all.symbols);
        let learnt: Vec<u64> = module.symbols().map(|(id, _)| all.learnt(subject, id)).collect();
        for (name, learnt) in all.symbols.iter_mut().zip(learnt) {
            *name = digest(&(*name, learnt)) as u64 | NAME;
        }
        all.constants = constants(subject, &all.symbols);
        all.functions = module.functions.iter().map(|f| all.symbols[f.symbol.index()]).collect();
        let number = |names: &[u64]| names.iter().copied().zip(0..).collect();
        all.symbol_of = number(&all.symbols);
        all.function_of = number(&all.functions);
        all
    }

    /// What an execution may learn of a symbol.
    fn learnt(&self, subject: &Subject<'_>, symbol: SymbolId) -> u64 {
        let learnt = match &subject.module[symbol].kind {
            SymbolKind::Function { attributes, .. } => return self.content(attributes) as u64,
            SymbolKind::Variable {
                structure,
                constant,
                thread_local,
                initialisers,
                ..
            } => {
                let held = initialisers
                    .iter()
                    .filter_map(|i| match *constant || is_address(subject, i.value) {
                        true => Some((i.offset, self.constant(i.value.number()))),
                        false => None,
                    });
                let own = subject.start_only.may_write(symbol);
                let locks = subject.semaphore_locks.range((symbol, i64::MIN)..=(symbol, i64::MAX));
                digest(&(
                    locks.map(|(_, offset)| offset).collect::<Vec<_>>(),
                    structure.is_none(),
                    constant,
                    thread_local,
                    own,
                    held.collect::<Vec<_>>(),
                ))
            }
            SymbolKind::Alias { .. } => 1,
            SymbolKind::IFunc { .. } => 2,
        };
        learnt as u64
    }

    /// The digest of a value of the program's.
    pub(super) fn content(&self, value: &impl Serialize) -> u128 {
        self.digest(value, false)
    }

    /// The same without the numbers of a function's own values and blocks.
    pub(super) fn outline(&self, value: &impl Serialize) -> u32 {
        self.digest(value, true) as u32
    }

    fn digest(&self, value: &impl Serialize, is_outline: bool) -> u128 {
        let mut content = Content {
            identities: self,
            hash: Wide::default(),
            is_outline,
        };
        match value.serialize(&mut content) {
            Ok(()) => content.hash.wide(),
            Err(_) => 0,
        }
    }

    /// Names instructions as far as can be as they were named in an earlier program, whose functions had these names.
    pub(super) fn name_instructions(&mut self, subject: &Subject<'_>, functions: &[u64], before: &[Instructions]) {
        let before: FxHashMap<u64, &Instructions> = functions.iter().copied().zip(before).collect();
        let all = subject.module.functions.par_iter().zip(&self.functions);
        let all = all.map(|(body, name)| Named::of(body, self, before.get(name).copied()));
        self.instructions = all.collect();
    }

    /// How instructions are named, by function.
    pub(super) fn instructions(&self) -> Vec<Instructions> {
        self.instructions.iter().map(|named| named.kept.clone()).collect()
    }

    pub(super) fn constant(&self, number: u32) -> u64 {
        self.constants.get(number as usize).copied().unwrap_or(number.into())
    }

    /// The name of a symbol; a number without a row stands for itself.
    pub(super) fn symbol(&self, number: u32) -> u64 {
        self.symbols.get(number as usize).copied().unwrap_or(number.into())
    }

    /// The name of a function.
    pub(super) fn function(&self, number: u32) -> u64 {
        self.functions.get(number as usize).copied().unwrap_or(number.into())
    }

    /// The function of a name.
    pub(super) fn function_of(&self, name: u64) -> Option<u32> {
        self.function_of.get(&name).copied()
    }

    /// Whether symbols and functions of an earlier program, named in order, have the same order here as far as they are here.
    pub(super) fn agree(&self, symbols: &[u64], functions: &[u64]) -> bool {
        let in_order = |names: &[u64], of: &FxHashMap<u64, u32>| {
            let numbers: Vec<u32> = names.iter().filter_map(|name| of.get(name).copied()).collect();
            numbers.is_sorted_by(|a, b| a < b)
        };
        let one_each = self.symbol_of.len() == self.symbols.len() && self.function_of.len() == self.functions.len();
        one_each && in_order(symbols, &self.symbol_of) && in_order(functions, &self.function_of)
    }

    /// A value with names in the place of numbers: a table of them, and the value.
    pub(super) fn write(self: &Arc<Self>, value: &impl Serialize) -> Option<Vec<u8>> {
        CURRENT.set(Some(Names::of(self)));
        let (written, table) = stable_names::with(self.clone(), Vec::new(), || postcard::to_vec(value));
        CURRENT.set(None);
        let mut all = postcard::to_vec(&table).ok()?;
        all.extend(written.ok()?);
        Some(all)
    }

    /// Whether all symbols and functions that such a value names are here.
    pub(super) fn knows(&self, written: &[u8]) -> bool {
        let is_here = |name: &u64| name & NAME == 0 || self.symbol_of.contains_key(name);
        postcard::take_from_bytes::<Vec<u64>>(written).is_ok_and(|(table, _)| table.iter().all(is_here))
    }

    /// A value that was written so, or its beginning; none if it names what is not here.
    pub(super) fn read<T: DeserializeOwned>(self: &Arc<Self>, written: &[u8]) -> Option<T> {
        let (table, rest) = postcard::take_from_bytes(written).ok()?;
        CURRENT.set(Some(Names::of(self)));
        let (value, _) = stable_names::with(self.clone(), table, || postcard::from_bytes(rest));
        CURRENT.set(None);
        value.ok()
    }
}

/// The names in one value.
pub(super) struct Names {
    pub(super) identities: Arc<Identities>,
    pub(super) sharing: Sharing,
}

/// Those of the value that is being written or read; none outside of that.
pub(super) fn with_names<T>(with: impl FnOnce(&mut Names) -> T) -> Option<T> {
    CURRENT.with_borrow_mut(|names| names.as_mut().map(with))
}

impl Names {
    fn of(identities: &Arc<Identities>) -> Names {
        Names {
            identities: Arc::clone(identities),
            sharing: Sharing::default(),
        }
    }
}

fn is_address(subject: &Subject<'_>, value: ConstantId) -> bool {
    matches!(subject.module[value], Constant::Address { .. })
}

/// What constants hold, by the names of symbols.
fn constants(subject: &Subject<'_>, symbols: &[u64]) -> Vec<u64> {
    let mut all: Vec<u64> = Vec::with_capacity(subject.module.constants.len());
    for constant in &subject.module.constants {
        let held = match constant {
            Constant::Integer { bits, value } => digest(&(1, bits, value)),
            Constant::Null => 2,
            Constant::Undefined => 3,
            Constant::Opaque => 4,
            Constant::Address { symbol, offset, .. } => digest(&(5, symbols[symbol.index()], offset)),
            Constant::Aggregate(members) => {
                let member = |(offset, id): &(u64, ConstantId)| (*offset, all.get(id.index()).copied());
                digest(&members.iter().map(member).collect::<Vec<_>>())
            }
        };
        all.push(held as u64);
    }
    all
}

/// An instruction by its function's name and its own.
#[derive(Serialize, Deserialize)]
struct SiteName(#[serde(with = "function_number")] u32, u32);

impl Serialize for Site {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let named = |names: &mut Names| {
            let function = names.identities.instructions.get(self.function as usize);
            function.map_or(self.instruction, |named| named.name(self.instruction))
        };
        let name = with_names(named).ok_or_else(|| ser::Error::custom("no names"))?;
        SiteName(self.function, name).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Site {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Site, D::Error> {
        let SiteName(function, name) = SiteName::deserialize(from)?;
        let numbered = |names: &mut Names| match names.identities.instructions.get(function as usize) {
            Some(named) => named.number(name),
            None => Some(name),
        };
        let instruction = with_names(numbered).flatten();
        let instruction = instruction.ok_or_else(|| D::Error::custom("gone"))?;
        Ok(Site { function, instruction })
    }
}

impl Naming for Identities {
    fn name(&self, kind: Kind, number: u32) -> u64 {
        match kind {
            Kind::Symbol => self.symbol(number),
            Kind::Function => self.function(number),
        }
    }

    fn number(&self, kind: Kind, name: u64) -> Option<u32> {
        match kind {
            _ if name & NAME == 0 => u32::try_from(name).ok(),
            Kind::Symbol => self.symbol_of.get(&name).copied(),
            Kind::Function => self.function_of(name),
        }
    }
}
