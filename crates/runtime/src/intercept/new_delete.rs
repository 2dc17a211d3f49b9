//! Routes `operator new` and `operator delete` through `malloc` and `free` where an allocator library replaces them.
//!
//! jemalloc, mimalloc and tcmalloc define these operators themselves, so the runtime would not see their blocks. In a
//! controlled run, every reference to them is bound to the C++ library's definitions instead. Those call our `malloc` and
//! `free`, which call the same allocator, so a block may still be freed either way.

use crate::base::bytes::c_string;
use crate::base::sys::sys;
use crate::base::{images, real};
use alloc::vec::Vec;
use core::ffi::c_void;
use core::ops::Range;
use libc::{Elf64_Phdr, Elf64_Sym, c_int, dl_phdr_info};

const DT_PLTRELSZ: u64 = 2;
const DT_STRTAB: u64 = 5;
const DT_SYMTAB: u64 = 6;
const DT_RELA: u64 = 7;
const DT_RELASZ: u64 = 8;
const DT_JMPREL: u64 = 23;
const DT_GNU_HASH: u64 = 0x6fff_fef5;
const R_X86_64_GLOB_DAT: u64 = 6;
const R_X86_64_JUMP_SLOT: u64 = 7;
const PAGE: u64 = 4096;

/// The mangled names of all forms of the operators begin with one of these.
const OPERATORS: [&[u8]; 4] = [b"_Znwm", b"_Znam", b"_ZdlPv", b"_ZdaPv"];
/// The libraries with the default definitions.
const CXX_LIBRARIES: [&[u8]; 2] = [b"libstdc++.so", b"libc++abi.so"];

/// A loaded file. Its tables stay mapped while no other thread runs.
struct File {
    name: &'static [u8],
    bias: u64,
    headers: &'static [Elf64_Phdr],
}

/// Binds the operators in all loaded files, if the library that provides `malloc` defines them.
pub fn rebind() {
    let mut files: Vec<File> = Vec::new();
    // SAFETY: the callback gets our vector back.
    unsafe { images::each(collect, (&raw mut files).cast()) };
    let malloc = real::find(c"malloc") as u64;
    let allocator = files.iter().find(|file| file.contains(malloc));
    let Some(allocator) = allocator.filter(|file| !file.name.starts_with(b"libc.so")) else {
        return;
    };
    let is_cxx_library = |file: &&File| CXX_LIBRARIES.iter().any(|name| file.name.starts_with(name));
    let defaults = files.iter().filter(is_cxx_library).flat_map(File::defined_operators);
    // An operator that the program replaces is left alone.
    let is_the_allocators = |(name, _): &(&[u8], u64)| {
        let name = alloc::ffi::CString::new(*name);
        name.is_ok_and(|name| allocator.contains(real::look_up(libc::RTLD_DEFAULT, &name) as u64))
    };
    let defaults: Vec<(&[u8], u64)> = defaults.filter(is_the_allocators).collect();
    if !defaults.is_empty() {
        // Not in the allocator itself: tcmalloc's `malloc_usable_size`, which our `malloc` calls, uses `new`.
        let others = files.iter().filter(|file| !file.contains(malloc));
        others.for_each(|file| file.bind(&defaults));
    }
}

unsafe extern "C" fn collect(info: *mut dl_phdr_info, _size: usize, files: *mut c_void) -> c_int {
    // SAFETY: the loader's structure, and the vector that `rebind` passed.
    unsafe {
        let info = &*info;
        let name = c_string(info.dlpi_name).rsplit(|byte| *byte == b'/').next();
        (*files.cast::<Vec<File>>()).push(File {
            name: name.unwrap_or_default(),
            bias: info.dlpi_addr,
            headers: core::slice::from_raw_parts(info.dlpi_phdr, info.dlpi_phnum.into()),
        });
    }
    0
}

impl File {
    fn segments(&self, kind: u32) -> impl Iterator<Item = Range<u64>> {
        let of_kind = self.headers.iter().filter(move |header| header.p_type == kind);
        of_kind.map(|header| self.bias + header.p_vaddr..self.bias + header.p_vaddr + header.p_memsz)
    }

    fn contains(&self, address: u64) -> bool {
        self.segments(libc::PT_LOAD).any(|segment| segment.contains(&address))
    }

    fn dynamic(&self, tag: u64) -> Option<u64> {
        let entries = self.segments(libc::PT_DYNAMIC).next()?.step_by(16);
        // SAFETY: entries of the mapped dynamic section.
        let entries = entries.map(|at| unsafe { (at as *const [u64; 2]).read() });
        let found = entries.take_while(|entry| entry[0] != 0).find(|entry| entry[0] == tag);
        found.map(|entry| entry[1])
    }

    /// The address of a table. The loader relocates it in place, except in a read-only dynamic section.
    fn table(&self, tag: u64) -> Option<u64> {
        self.dynamic(tag)
            .map(|value| if value < self.bias { self.bias + value } else { value })
    }

    /// Reads symbols by index, each with its name.
    fn symbols(&self) -> Option<impl Fn(u64) -> (&'static [u8], Elf64_Sym)> {
        let (symbols, strings) = (self.table(DT_SYMTAB)?, self.table(DT_STRTAB)?);
        // SAFETY: indices come from the file's own hash table and relocations.
        Some(move |index: u64| unsafe {
            let symbol = (symbols as *const Elf64_Sym).add(index as usize).read();
            (c_string((strings + u64::from(symbol.st_name)) as *const _), symbol)
        })
    }

    fn defined_operators(&self) -> Vec<(&'static [u8], u64)> {
        let (Some(symbol), Some(hash)) = (self.symbols(), self.table(DT_GNU_HASH)) else {
            return Vec::new();
        };
        // SAFETY: the file's hash table.
        let count = unsafe { images::covered(hash) };
        let defined = (0..count.into()).map(symbol).filter(|(_, symbol)| symbol.st_shndx != 0);
        let operators = defined.filter(|(name, _)| OPERATORS.iter().any(|prefix| name.starts_with(prefix)));
        operators.map(|(name, s)| (name, self.bias + s.st_value)).collect()
    }

    /// Writes these addresses into the global offset table's slots for these names.
    fn bind(&self, targets: &[(&[u8], u64)]) {
        let Some(symbol) = self.symbols() else { return };
        let table = |(start, size)| Some(self.table(start)?..self.table(start)? + self.dynamic(size)?);
        let tables = [(DT_RELA, DT_RELASZ), (DT_JMPREL, DT_PLTRELSZ)].map(table);
        for at in tables.into_iter().flatten().flat_map(|table| table.step_by(24)) {
            // SAFETY: an entry of a mapped relocation table.
            let [offset, info, _] = unsafe { (at as *const [u64; 3]).read() };
            if matches!(info & 0xffff_ffff, R_X86_64_GLOB_DAT | R_X86_64_JUMP_SLOT) {
                let name = symbol(info >> 32).0;
                if let Some((_, target)) = targets.iter().find(|target| target.0 == name) {
                    self.write(self.bias + offset, *target);
                }
            }
        }
    }

    fn write(&self, slot: u64, value: u64) {
        let page = slot & !(PAGE - 1);
        // The loader protects the whole pages of this segment.
        let mut protected = self.segments(libc::PT_GNU_RELRO);
        let is_protected = protected.any(|range| range.start & !(PAGE - 1) <= page && page + PAGE <= range.end);
        // SAFETY: a slot of this file's table, whose page gets its protection back.
        unsafe {
            if is_protected && sys!(libc::SYS_mprotect, page, PAGE, libc::PROT_READ | libc::PROT_WRITE) != 0 {
                return;
            }
            (slot as *mut u64).write(value);
            if is_protected {
                sys!(libc::SYS_mprotect, page, PAGE, libc::PROT_READ);
            }
        }
    }
}
