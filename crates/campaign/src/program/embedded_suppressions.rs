//! The suppressions that a program carries: `__tsan_default_suppressions`, and the ignorelists of its compilation.
//!
//! The function is not called. Its code is searched for the address of the constant string that it returns.

use deadheat_confirm::PerFile;
use deadheat_report::{Notice, Suppressions};
use object::{Object, ObjectSection, ObjectSymbol, ReadCache, ReadRef, SectionKind};
use std::collections::BTreeSet;
use std::path::Path;

/// Starts a string in [`IGNORELIST_SECTION`] whose rest is an ignorelist.
pub const IGNORELIST_PREFIX: &str = "deadheat-ignorelist:";
/// The section in which clang records a string of the driver's choice.
const IGNORELIST_SECTION: &str = ".GCC.command.line";
const FUNCTION: &str = "__tsan_default_suppressions";
/// A function that only returns a constant is no longer than this, with its frame and its site.
const MAX_FUNCTION_BYTES: u64 = 96;

/// The suppressions of an executable, and a notice if it has some that cannot be used.
pub fn read(program: &Path) -> (Suppressions, Option<Notice>) {
    static READ: PerFile<(Suppressions, Option<Notice>)> = PerFile::new();
    READ.get(program, || parse(program))
}

fn parse(program: &Path) -> (Suppressions, Option<Notice>) {
    let mut all = Suppressions::default();
    let Ok(cache) = std::fs::File::open(program).map(ReadCache::new) else {
        return (all, None);
    };
    let Ok(elf) = object::File::parse(&cache) else {
        return (all, None);
    };
    let recorded = elf
        .section_by_name(IGNORELIST_SECTION)
        .and_then(|section| section.data().ok());
    let strings = recorded.unwrap_or_default().split(|byte| *byte == 0);
    let lists: BTreeSet<&[u8]> = strings
        .filter_map(|text| text.strip_prefix(IGNORELIST_PREFIX.as_bytes()))
        .collect();
    for list in lists {
        all.extend(&Suppressions::of_ignorelist(&String::from_utf8_lossy(list)));
    }
    // Each symbol's name costs a read of the file, so the string tables are searched first.
    let has_name = |table: &str| {
        let names = elf.section_by_name(table).and_then(|section| section.data().ok());
        names.is_some_and(|names| memchr::memmem::find(names, FUNCTION.as_bytes()).is_some())
    };
    if !has_name(".strtab") && !has_name(".dynstr") {
        return (all, None);
    }
    let mut symbols = elf.symbols().chain(elf.dynamic_symbols());
    let Some(function) = symbols.find(|symbol| symbol.is_definition() && symbol.name() == Ok(FUNCTION)) else {
        return (all, None);
    };
    let parsed = match returned_string(&elf, function.address(), function.size()) {
        Some(text) => Suppressions::of_program(&text).map_err(|error| error.to_string()),
        None => Err(format!("{FUNCTION} does not return one constant string")),
    };
    match parsed {
        Ok(own) => {
            all.extend(&own);
            (all, None)
        }
        Err(why) => (all, Some(Notice::DefaultSuppressionsUnusable(why))),
    }
}

/// The string whose address a short function loads, if there is exactly one.
fn returned_string<'d, R: ReadRef<'d>>(elf: &object::File<'d, R>, address: u64, size: u64) -> Option<String> {
    let code = bytes_at(elf, address, &[SectionKind::Text])?.get(..size as usize)?;
    let code = Some(code).filter(|_| size <= MAX_FUNCTION_BYTES)?;
    let mut strings = BTreeSet::new();
    for (end, instruction) in (address + 7..).zip(code.windows(7)) {
        // `lea` or `mov` of a 64-bit register from an operand that is relative to the next instruction.
        if let [0x48 | 0x4c, opcode @ (0x8d | 0x8b), mode, a, b, c, d] = *instruction
            && mode & 0xc7 == 0x05
        {
            let operand = end.wrapping_add_signed(i32::from_le_bytes([a, b, c, d]).into());
            let target = if opcode == 0x8d {
                Some(operand)
            } else {
                pointer_at(elf, operand)
            };
            let kinds = [
                SectionKind::ReadOnlyData,
                SectionKind::ReadOnlyString,
                SectionKind::Data,
            ];
            let bytes = target.and_then(|target| bytes_at(elf, target, &kinds));
            strings.extend(bytes.and_then(|bytes| bytes.split(|byte| *byte == 0).next()));
        }
    }
    let only = strings.first().filter(|_| strings.len() == 1)?;
    Some(String::from_utf8_lossy(only).into_owned())
}

/// The initial value of a pointer variable in a position-independent file.
fn pointer_at<'d, R: ReadRef<'d>>(elf: &object::File<'d, R>, address: u64) -> Option<u64> {
    let (_, relocation) = elf.dynamic_relocations()?.find(|(at, _)| *at == address)?;
    relocation.addend().try_into().ok()
}

/// The rest of the section that contains an address.
fn bytes_at<'d, R: ReadRef<'d>>(elf: &object::File<'d, R>, address: u64, kinds: &[SectionKind]) -> Option<&'d [u8]> {
    let mut sections = elf.sections().filter(|section| kinds.contains(&section.kind()));
    let section = sections.find(|section| {
        address
            .checked_sub(section.address())
            .is_some_and(|at| at < section.size())
    })?;
    section.data().ok()?.get((address - section.address()) as usize..)
}
