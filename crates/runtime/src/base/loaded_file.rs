//! The dynamic symbols and relocations of the files that the loader has mapped.

use crate::base::bytes::c_string;
use crate::base::images;
use crate::base::sys::sys;
use alloc::vec::Vec;
use core::ffi::{CStr, c_void};
use core::ops::Range;
use libc::{Elf64_Phdr, Elf64_Sym, c_int, dl_phdr_info};

const DT_PLTRELSZ: u64 = 2;
const DT_STRTAB: u64 = 5;
const DT_SYMTAB: u64 = 6;
const DT_RELA: u64 = 7;
const DT_RELASZ: u64 = 8;
const DT_JMPREL: u64 = 23;
const DT_GNU_HASH: u64 = 0x6fff_fef5;
const DT_VERSYM: u64 = 0x6fff_fff0;
const DT_VERNEED: u64 = 0x6fff_fffe;
const STT_FUNC: u8 = 2;
const STT_GNU_IFUNC: u8 = 10;
const R_X86_64_64: u64 = 1;
const R_X86_64_GLOB_DAT: u64 = 6;
const R_X86_64_JUMP_SLOT: u64 = 7;
const PAGE_SIZE: u64 = 4096;

/// An executable or shared library that the dynamic loader has mapped. Its tables stay mapped while no other thread runs.
pub struct LoadedFile {
    /// The file name without the directory.
    pub name: &'static [u8],
    bias: u64,
    headers: &'static [Elf64_Phdr],
}

/// A relocation: a memory slot that the dynamic loader fills with the address of a symbol.
pub struct SymbolRelocation {
    /// The symbol's name.
    pub name: &'static CStr,
    /// The address of the slot that the loader fills.
    pub slot: u64,
    /// Whether the slot is in the global offset table rather than in a variable.
    pub is_in_got: bool,
    /// Whether only calls use the slot (a PLT slot), so that the loader may fill it lazily at the first call.
    pub is_plt_slot: bool,
    index: u64,
    symbol: Elf64_Sym,
}

unsafe extern "C" fn collect_loaded_file(info: *mut dl_phdr_info, _size: usize, files: *mut c_void) -> c_int {
    // SAFETY: the loader's structure, and the vector that `list_all` passed.
    unsafe {
        let info = &*info;
        let name = c_string(info.dlpi_name).rsplit(|byte| *byte == b'/').next();
        (*files.cast::<Vec<LoadedFile>>()).push(LoadedFile {
            name: name.unwrap_or_default(),
            bias: info.dlpi_addr,
            headers: core::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()),
        });
    }
    0
}

impl SymbolRelocation {
    /// Whether the relocation refers to a function that the file does not define.
    pub fn is_imported_function(&self) -> bool {
        self.symbol.st_shndx == 0 && matches!(self.symbol.st_info & 0xf, STT_FUNC | STT_GNU_IFUNC)
    }

    /// The address that the slot currently holds.
    pub fn slot_value(&self) -> u64 {
        // SAFETY: the loader has relocated this place.
        unsafe { (self.slot as *const u64).read_unaligned() }
    }
}

impl LoadedFile {
    /// Lists all loaded files, the executable first.
    pub fn list_all() -> Vec<LoadedFile> {
        let mut files: Vec<LoadedFile> = Vec::new();
        // SAFETY: the callback gets our vector back.
        unsafe { images::each(collect_loaded_file, (&raw mut files).cast()) };
        files
    }

    fn segments_of_type(&self, kind: u32) -> impl Iterator<Item = Range<u64>> {
        let of_kind = self.headers.iter().filter(move |header| header.p_type == kind);
        of_kind.map(|header| self.bias + header.p_vaddr..self.bias + header.p_vaddr + header.p_memsz)
    }

    /// Whether the address lies in one of the file's segments.
    pub fn contains_address(&self, address: u64) -> bool {
        self.segments_of_type(libc::PT_LOAD)
            .any(|segment| segment.contains(&address))
    }

    /// Whether the address lies in one of the file's executable segments.
    pub fn is_code_address(&self, address: u64) -> bool {
        let holds = |header: &Elf64_Phdr| address.wrapping_sub(self.bias + header.p_vaddr) < header.p_memsz;
        let mut code = self.headers.iter().filter(|header| header.p_flags & libc::PF_X != 0);
        code.any(|header| header.p_type == libc::PT_LOAD && holds(header))
    }

    /// The file's GNU build ID.
    pub fn build_id(&self) -> Option<&'static [u8]> {
        const NT_GNU_BUILD_ID: u32 = 3;
        self.segments_of_type(libc::PT_NOTE).find_map(|segment| {
            // SAFETY: notes lie in a loaded segment.
            let mut notes = unsafe {
                core::slice::from_raw_parts(segment.start as *const u8, (segment.end - segment.start) as usize)
            };
            loop {
                let (header, rest) = notes.split_first_chunk::<12>()?;
                let [name, size, kind] = [0, 1, 2].map(|index| u32::from_le_bytes(header.as_chunks().0[index]));
                let (name, rest) = rest.split_at_checked((name as usize).next_multiple_of(4))?;
                if (name, kind) == (b"GNU\0", NT_GNU_BUILD_ID) {
                    return rest.get(..size as usize);
                }
                notes = rest.get((size as usize).next_multiple_of(4)..)?;
            }
        })
    }

    fn dynamic_entry_value(&self, tag: u64) -> Option<u64> {
        let entries = self.segments_of_type(libc::PT_DYNAMIC).next()?.step_by(16);
        // SAFETY: entries of the mapped dynamic section.
        let entries = entries.map(|at| unsafe { (at as *const [u64; 2]).read() });
        let found = entries.take_while(|entry| entry[0] != 0).find(|entry| entry[0] == tag);
        found.map(|entry| entry[1])
    }

    /// The address of the table with this dynamic tag. The loader relocates the entry in place, except in a read-only dynamic section.
    fn dynamic_table_address(&self, tag: u64) -> Option<u64> {
        self.dynamic_entry_value(tag)
            .map(|value| if value < self.bias { self.bias + value } else { value })
    }

    /// Returns a function that maps an index to the file's dynamic symbol and its name.
    fn symbol_lookup_by_index(&self) -> Option<impl Fn(u64) -> (&'static CStr, Elf64_Sym)> {
        let (symbols, strings) = (
            self.dynamic_table_address(DT_SYMTAB)?,
            self.dynamic_table_address(DT_STRTAB)?,
        );
        // SAFETY: indices come from the file's own hash table and relocations.
        Some(move |index: u64| unsafe {
            let symbol = (symbols as *const Elf64_Sym).add(index as usize).read();
            (
                CStr::from_ptr((strings + u64::from(symbol.st_name)) as *const _),
                symbol,
            )
        })
    }

    /// The dynamic symbols that the file defines, each with its address.
    pub fn defined_symbols(&self) -> impl Iterator<Item = (&'static [u8], u64)> {
        // SAFETY: the file's hash table.
        let count = self
            .dynamic_table_address(DT_GNU_HASH)
            .map_or(0, |hash| unsafe { images::covered(hash) });
        let symbols = self
            .symbol_lookup_by_index()
            .into_iter()
            .flat_map(move |symbol| (0..count.into()).map(symbol));
        let defined = symbols.filter(|(_, symbol)| symbol.st_shndx != 0);
        defined.map(|(name, symbol)| (name.to_bytes(), self.bias + symbol.st_value))
    }

    /// The file's relocation slots that hold the address of a symbol.
    pub fn symbol_relocations(&self) -> impl Iterator<Item = SymbolRelocation> {
        let symbol = self.symbol_lookup_by_index();
        let table = |(start, size)| {
            Some(
                self.dynamic_table_address(start)?
                    ..self.dynamic_table_address(start)? + self.dynamic_entry_value(size)?,
            )
        };
        let tables = [(DT_RELA, DT_RELASZ), (DT_JMPREL, DT_PLTRELSZ)].map(table);
        let entries = tables.into_iter().flatten().flat_map(|table| table.step_by(24));
        entries.filter_map(move |at| {
            // SAFETY: an entry of a mapped relocation table.
            let [offset, info, addend] = unsafe { (at as *const [u64; 3]).read() };
            let (kind, index) = (info & 0xffff_ffff, info >> 32);
            let is_in_table = matches!(kind, R_X86_64_GLOB_DAT | R_X86_64_JUMP_SLOT);
            let symbol = symbol
                .as_ref()
                .filter(|_| is_in_table || kind == R_X86_64_64 && addend == 0)?;
            let (name, symbol) = symbol(index);
            Some(SymbolRelocation {
                name,
                slot: self.bias + offset,
                is_in_got: is_in_table,
                is_plt_slot: kind == R_X86_64_JUMP_SLOT,
                index,
                symbol,
            })
        })
    }

    /// The library name and the symbol version that a relocation requires.
    pub fn required_symbol_version(&self, reference: &SymbolRelocation) -> Option<(&'static [u8], &'static CStr)> {
        let (strings, mut need) = (
            self.dynamic_table_address(DT_STRTAB)?,
            self.dynamic_table_address(DT_VERNEED)?,
        );
        // SAFETY: the file's own tables. Both kinds of entry have four words, of which the last is the distance to the next.
        unsafe {
            let wanted = (self.dynamic_table_address(DT_VERSYM)? as *const u16)
                .add(reference.index as usize)
                .read()
                & 0x7fff;
            let words = |at: u64| (at as *const [u32; 4]).read().map(u64::from);
            let string = |offset: u64| CStr::from_ptr((strings + offset) as *const _);
            loop {
                let [_, file, first, next] = words(need);
                let following = |at: &u64| Some(at + words(*at)[3]).filter(|next| next != at);
                let mut versions = core::iter::successors(Some(need + first), following).map(words);
                if let Some([_, _, name, _]) = versions.find(|version| version[1] >> 16 == wanted.into()) {
                    return Some((string(file).to_bytes(), string(name)));
                }
                need += Some(next).filter(|next| *next != 0)?;
            }
        }
    }

    /// Writes `value` into a relocation slot. Returns false if the slot lies in memory that cannot be made writable.
    pub fn write_relocation_slot(&self, slot: u64, value: u64) -> bool {
        let is_writable = |header: &Elf64_Phdr| {
            let offset = slot.wrapping_sub(self.bias + header.p_vaddr);
            header.p_type == libc::PT_LOAD && header.p_flags & libc::PF_W != 0 && offset < header.p_memsz
        };
        if !self.headers.iter().any(is_writable) {
            return false;
        }
        let page = slot & !(PAGE_SIZE - 1);
        // The loader protects the whole pages of this segment.
        let mut protected = self.segments_of_type(libc::PT_GNU_RELRO);
        let is_protected =
            protected.any(|range| range.start & !(PAGE_SIZE - 1) <= page && page + PAGE_SIZE <= range.end);
        // SAFETY: a slot of this file's table, whose page gets its protection back.
        unsafe {
            if is_protected && sys!(libc::SYS_mprotect, page, PAGE_SIZE, libc::PROT_READ | libc::PROT_WRITE) != 0 {
                return false;
            }
            (slot as *mut u64).write_unaligned(value);
            if is_protected {
                sys!(libc::SYS_mprotect, page, PAGE_SIZE, libc::PROT_READ);
            }
        }
        true
    }
}
