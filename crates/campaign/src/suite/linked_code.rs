//! The functions of a linked program as measuring sees them: which have an entry, who calls whom in the machine code,
//! what else refers to them.
//!
//! References are the calls, jumps and addresses in the decoded instructions of each symbol's code: what is called has
//! a caller; what a jump or an address leads to has callers that are not known. Where code belongs to no symbol or
//! cannot be decoded, any four bytes that lead to a function's start as a 32-bit distance count as such an address.
//! Addresses in data are the program's relocations and the words that they may have left behind. Detecting bodies do
//! not run when functions are measured, so that what they refer to does not count.
//!
//! Cost: each instruction decoded once, one look-up for each reference.

use deadheat_model::SiteKind;
use deadheat_pairs::LinkedFunction;
use deadheat_wire::object::{DESCS, META, PATCH_SIZE, SITE_SIZE, SITES, UNITS, VARIANT_SIZE, VARIANTS};
use deadheat_wire::sites::{Section, Tables};
use iced_x86::{Decoder, DecoderOptions};
use object::{Object, ObjectSection, ObjectSymbol, SectionKind, SymbolKind};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::Path;

/// The functions of a linked program.
#[derive(Debug, Default)]
pub struct LinkedCode {
    /// Ascending by address.
    pub functions: Vec<LinkedFunction>,
    /// The index of each one's entry site, if it has one.
    pub entries: Vec<Option<u32>>,
}

/// The code of one function.
#[derive(Clone, Copy, Debug)]
struct Extent {
    start: u64,
    end: u64,
    /// It runs in phase 1 only.
    detecting: bool,
}

struct Reader<'a> {
    elf: object::File<'a>,
    extents: Vec<Extent>,
    starts: HashMap<u64, u32>,
    code: LinkedCode,
}

/// Reads a program's file.
///
/// # Errors
/// Why its functions are not known, in words.
pub fn read(path: &Path) -> Result<LinkedCode, String> {
    let bytes = deadheat_confirm::run::mapped::map(path).map_err(|e| e.to_string())?;
    let elf = object::File::parse(&*bytes).map_err(|e| e.to_string())?;
    if elf.kind() != object::ObjectKind::Dynamic {
        return Err("it is not position independent".into());
    }
    let mut reader = Reader::new(elf)?;
    reader.sites();
    reader.references_in_code();
    reader.references_in_data();
    Ok(reader.code)
}

impl<'a> Reader<'a> {
    fn new(elf: object::File<'a>) -> Result<Reader<'a>, String> {
        let mut found: Vec<(u64, u64, String)> = elf
            .symbols()
            .filter(|s| s.is_definition() && s.kind() == SymbolKind::Text && s.size() > 0)
            .map(|s| (s.address(), s.address() + s.size(), s.name().unwrap_or_default().into()))
            .collect();
        found.sort();
        found.dedup();
        if found.is_empty() {
            return Err("its symbols were stripped".into());
        }
        let mut reader = Reader {
            elf,
            extents: Vec::new(),
            starts: HashMap::new(),
            code: LinkedCode::default(),
        };
        for (start, end, name) in found {
            match reader.extents.last_mut() {
                Some(last) if last.start == start => {
                    last.end = last.end.max(end);
                    let known = reader.code.functions.last_mut();
                    known.into_iter().for_each(|f| f.names.push(name.clone()));
                }
                _ => {
                    let place = reader.extents.len() as u32;
                    reader.starts.insert(start, place);
                    reader.extents.push(Extent {
                        start,
                        end,
                        detecting: false,
                    });
                    reader.code.functions.push(LinkedFunction {
                        names: vec![name],
                        sources: Some(Vec::new()),
                        ..LinkedFunction::default()
                    });
                }
            }
        }
        reader.code.entries = vec![None; reader.extents.len()];
        Ok(reader)
    }

    fn section(&self, name: &str) -> (u64, Vec<u8>) {
        let found = self.elf.section_by_name(name);
        found.map_or((0, Vec::new()), |s| {
            (s.address(), s.data().unwrap_or_default().to_vec())
        })
    }

    /// The function at an address.
    fn containing(&self, address: u64) -> Option<usize> {
        let at = self.extents.partition_point(|e| e.start <= address).checked_sub(1)?;
        (address < self.extents[at].end).then_some(at)
    }

    /// Entries, what is watched where, and which bodies detect.
    fn sites(&mut self) {
        let (address, rows) = self.section(VARIANTS);
        for (n, row) in rows.chunks_exact(VARIANT_SIZE).enumerate() {
            let place = leads_to(address + (n * VARIANT_SIZE) as u64 + 4, &row[4..]);
            if let Some(at) = place.and_then(|a| self.containing(a)) {
                self.extents[at].detecting = true;
            }
        }
        let (descs, meta, units) = (self.section(DESCS), self.section(META), self.section(UNITS));
        fn borrow(section: &(u64, Vec<u8>)) -> Section<'_> {
            Section {
                address: section.0,
                bytes: &section.1,
            }
        }
        let tables = Tables {
            descs: borrow(&descs),
            meta: borrow(&meta),
            units: borrow(&units),
        };
        let mut sources: Vec<Option<BTreeSet<String>>> = vec![Some(BTreeSet::new()); self.extents.len()];
        let (address, rows) = self.section(SITES);
        for (n, row) in rows.chunks_exact(PATCH_SIZE).enumerate() {
            let row_address = address + (n * PATCH_SIZE) as u64;
            let nop = leads_to(row_address, row).and_then(|a| self.containing(a));
            let index = leads_to(row_address + 4, &row[4..])
                .and_then(|desc| u32::try_from(desc.checked_sub(descs.0)? / SITE_SIZE as u64).ok());
            let (Some(at), Some(index)) = (nop, index) else {
                continue;
            };
            let Some(site) = tables.site(index) else { continue };
            match site.desc.kind {
                // Two entries in one function: neither is its own.
                SiteKind::Entry => {
                    self.code.functions[at].measurable = self.code.entries[at].is_none();
                    self.code.entries[at] = Some(index);
                }
                kind if kind.is_access() => match site.location {
                    Some(location) => drop(sources[at].as_mut().map(|names| names.insert(location.function))),
                    None => sources[at] = None,
                },
                _ => {}
            }
        }
        for (function, names) in self.code.functions.iter_mut().zip(sources) {
            function.sources = names.map(|names| names.into_iter().collect());
        }
    }

    fn references_in_code(&mut self) {
        let mut callers: BTreeSet<(u32, u32)> = BTreeSet::new();
        let mut referred: HashSet<u32> = HashSet::new();
        for section in self.elf.sections().filter(|s| s.kind() == SectionKind::Text) {
            let (address, bytes) = (section.address(), section.data().unwrap_or_default());
            let within = |a: u64| {
                usize::try_from(a.checked_sub(address)?)
                    .ok()
                    .filter(|a| *a <= bytes.len())
            };
            // The end of what symbols cover so far.
            let mut covered = 0;
            for (from, extent) in self.extents.iter().enumerate() {
                let (Some(start), Some(end)) = (within(extent.start), within(extent.end)) else {
                    continue;
                };
                if covered < start {
                    referred.extend(self.any_distances(address + covered as u64, &bytes[covered..start]));
                }
                covered = covered.max(end);
                if extent.detecting {
                    continue;
                }
                let Some(references) = references(extent.start, &bytes[start..end]) else {
                    referred.extend(self.any_distances(extent.start, &bytes[start..end]));
                    continue;
                };
                for (to, call) in references {
                    match self.starts.get(&to) {
                        Some(to) if call => drop(callers.insert((*to, from as u32))),
                        // Back to its own start.
                        Some(to) if *to != from as u32 => drop(referred.insert(*to)),
                        _ => {}
                    }
                }
            }
            referred.extend(self.any_distances(address + covered as u64, &bytes[covered..]));
        }
        for (to, from) in callers {
            self.code.functions[to as usize].callers.push(from);
        }
        for to in referred {
            self.code.functions[to as usize].referred = true;
        }
    }

    /// The functions that any four bytes of code lead to, if they are a distance.
    fn any_distances(&self, start: u64, code: &[u8]) -> Vec<u32> {
        let places = code.windows(4).enumerate();
        // Zeros: the padding before a function.
        let distances = places.filter(|(_, distance)| *distance != [0; 4]);
        let to = distances.filter_map(|(at, distance)| leads_to(start + at as u64, distance));
        to.filter_map(|to| self.starts.get(&(to + 4)).copied()).collect()
    }

    fn references_in_data(&mut self) {
        let mut addresses: HashSet<u64> = HashSet::new();
        let relocations = self.elf.dynamic_relocations().into_iter().flatten();
        addresses.extend(relocations.map(|(_, relocation)| relocation.addend() as u64));
        let exported = self.elf.dynamic_symbols().filter(|s| s.is_definition());
        addresses.extend(exported.map(|s| s.address()));
        let is_data = |kind| matches!(kind, SectionKind::Data | SectionKind::ReadOnlyData);
        for section in self.elf.sections().filter(|s| is_data(s.kind())) {
            let words = section.data().unwrap_or_default().chunks_exact(8);
            addresses.extend(words.filter_map(|word| Some(u64::from_le_bytes(word.try_into().ok()?))));
        }
        for (start, at) in &self.starts {
            self.code.functions[*at as usize].referred |= addresses.contains(start);
        }
    }
}

/// Where the instructions of a function lead, and whether each is a call; none if some cannot be decoded.
fn references(start: u64, code: &[u8]) -> Option<Vec<(u64, bool)>> {
    let mut references = Vec::new();
    for instruction in Decoder::with_ip(64, code, start, DecoderOptions::NONE) {
        if instruction.is_invalid() {
            return None;
        }
        if instruction.is_ip_rel_memory_operand() {
            references.push((instruction.ip_rel_memory_address(), false));
        }
        if instruction.near_branch_target() != 0 {
            references.push((instruction.near_branch_target(), instruction.is_call_near()));
        }
    }
    Some(references)
}

/// Where the 32-bit distance at this address leads, counted from the field itself.
fn leads_to(field: u64, bytes: &[u8]) -> Option<u64> {
    let distance = i32::from_le_bytes(bytes.get(..4)?.try_into().ok()?);
    field.checked_add_signed(distance.into())
}

#[cfg(test)]
mod tests {
    use super::references;

    #[test]
    fn a_number_in_an_instruction_is_no_reference() {
        let number = [0xb8, 0x10, 0, 0, 0, 0xc3]; // mov eax, 0x10; ret
        assert_eq!(references(0x1000, &number), Some(vec![]));
        let others = [
            0xe8, 0x10, 0, 0, 0, // call 0x1015
            0x48, 0x8d, 0x05, 0x10, 0, 0, 0, // lea rax, [0x101c]
            0x74, 0x02, // je 0x1010
            0xe9, 0x10, 0, 0, 0, // jmp 0x1023
        ];
        let found = [(0x1015, true), (0x101c, false), (0x1010, false), (0x1023, false)];
        assert_eq!(references(0x1000, &others), Some(found.to_vec()));
        assert_eq!(references(0x1000, &[0x06]), None);
    }
}
