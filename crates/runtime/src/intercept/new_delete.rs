//! Routes `operator new` and `operator delete` through `malloc` and `free` where an allocator library replaces them.
//!
//! jemalloc, mimalloc and tcmalloc define these operators themselves, so the runtime would not see their blocks. In a
//! controlled run, every reference to them is bound to the C++ library's definitions instead. Those call our `malloc` and
//! `free`, which call the same allocator, so a block may still be freed either way.

use crate::base::loaded_file::LoadedFile;
use crate::base::real;
use alloc::vec::Vec;

/// The prefixes of the mangled names of all forms of `operator new` and `operator delete`.
const NEW_DELETE_SYMBOL_PREFIXES: [&[u8]; 4] = [b"_Znwm", b"_Znam", b"_ZdlPv", b"_ZdaPv"];
/// The C++ libraries that have the default definitions of `operator new` and `operator delete`.
const CXX_LIBRARY_FILE_PREFIXES: [&[u8]; 2] = [b"libstdc++.so", b"libc++abi.so"];

/// Binds `operator new` and `delete` in all loaded files to the C++ library's, if the library that provides `malloc` replaces them.
pub fn rebind() {
    let files = LoadedFile::list_all();
    let malloc = real::find(c"malloc") as u64;
    let allocator = files.iter().find(|file| file.contains_address(malloc));
    let Some(allocator) = allocator.filter(|file| !file.name.starts_with(b"libc.so")) else {
        return;
    };
    let is_cxx_library = |file: &&LoadedFile| CXX_LIBRARY_FILE_PREFIXES.iter().any(|name| file.name.starts_with(name));
    let defaults = files
        .iter()
        .filter(is_cxx_library)
        .flat_map(LoadedFile::defined_symbols);
    let defaults =
        defaults.filter(|(name, _)| NEW_DELETE_SYMBOL_PREFIXES.iter().any(|prefix| name.starts_with(prefix)));
    // An operator that the program replaces is left alone.
    let is_the_allocators = |(name, _): &(&[u8], u64)| {
        let name = alloc::ffi::CString::new(*name);
        name.is_ok_and(|name| allocator.contains_address(real::look_up(libc::RTLD_DEFAULT, &name) as u64))
    };
    let defaults: Vec<(&[u8], u64)> = defaults.filter(is_the_allocators).collect();
    if !defaults.is_empty() {
        // Not in the allocator itself: tcmalloc's `malloc_usable_size`, which our `malloc` calls, uses `new`.
        for file in files.iter().filter(|file| !file.contains_address(malloc)) {
            for reference in file.symbol_relocations().filter(|reference| reference.is_in_got) {
                if let Some((_, target)) = defaults.iter().find(|target| target.0 == reference.name.to_bytes()) {
                    file.write_relocation_slot(reference.slot, *target);
                }
            }
        }
    }
}
