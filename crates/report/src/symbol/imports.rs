//! Finds the imported function that a call instruction calls. The callee may jump on to functions that a stripped library does not name.

use object::{Object, ObjectSegment, ObjectSymbol, ObjectSymbolTable, ReadCache, RelocationTarget};
use std::collections::HashMap;
use std::fs::File;
use std::path::Path;

/// The bytes of `endbr64`, and the prefix `bnd`. Either may precede the jump in a procedure linkage table.
const PLT_JUMP_PREFIXES: [&[u8]; 2] = [&[0xf3, 0x0f, 0x1e, 0xfa], &[0xf2]];

/// The imported symbols of an ELF file, and the means to read its code.
#[derive(Default)]
pub(super) struct Imports {
    /// The imported symbols, by the addresses of their relocation slots.
    slots: HashMap<u64, String>,
    file: Option<File>,
    /// The address range of each segment, with its offset in the file.
    segments: Vec<(std::ops::Range<u64>, u64)>,
}

impl Imports {
    pub(super) fn read(path: &Path) -> Imports {
        let read = || {
            let data = ReadCache::new(File::open(path).ok()?);
            let elf = object::File::parse(&data).ok()?;
            let symbols = elf.dynamic_symbol_table()?;
            let slot = |(address, relocation): (u64, object::Relocation)| match relocation.target() {
                RelocationTarget::Symbol(index) => {
                    Some((address, symbols.symbol_by_index(index).ok()?.name().ok()?.into()))
                }
                _ => None,
            };
            let segment = |one: object::Segment<'_, '_, _>| {
                (one.address()..one.address() + one.file_range().1, one.file_range().0)
            };
            Some(Imports {
                slots: elf.dynamic_relocations()?.filter_map(slot).collect(),
                file: File::open(path).ok(),
                segments: elf.segments().map(segment).collect(),
            })
        };
        read().unwrap_or_default()
    }

    fn read_bytes_at<const N: usize>(&self, address: u64) -> Option<[u8; N]> {
        let (range, position) = self.segments.iter().find(|(range, _)| range.contains(&address))?;
        let mut bytes = [0; N];
        std::os::unix::fs::FileExt::read_exact_at(self.file.as_ref()?, &mut bytes, position + address - range.start)
            .ok()?;
        Some(bytes)
    }

    /// The symbol of the function that the call with this return address calls.
    pub(super) fn called_before(&self, address: u64) -> Option<&str> {
        let target = |end: u64, distance: [u8; 4]| end.wrapping_add_signed(i32::from_le_bytes(distance).into());
        let slot = match self.read_bytes_at(address.checked_sub(6)?)? {
            [0xff, 0x15, a, b, c, d] => target(address, [a, b, c, d]),
            [_, 0xe8, a, b, c, d] => {
                let entry = target(address, [a, b, c, d]);
                let code: [u8; 11] = self.read_bytes_at(entry)?;
                let jump = PLT_JUMP_PREFIXES
                    .iter()
                    .fold(&code[..], |rest, prefix| rest.strip_prefix(*prefix).unwrap_or(rest));
                let [0xff, 0x25, a, b, c, d, ..] = *jump else {
                    return None;
                };
                target(entry + (code.len() - jump.len() + 6) as u64, [a, b, c, d])
            }
            _ => return None,
        };
        self.slots.get(&slot).map(String::as_str)
    }
}
