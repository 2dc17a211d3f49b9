//! Rewrites the code of prebuilt shared libraries, so that the runtime sees how they synchronise.
//!
//! An instruction of interest gets a [`InstructionHook`]. A jump replaces it, with some of its neighbours if it is shorter than the jump. The stub at
//! the jump's target calls the runtime and then executes those instructions. Code that cannot be rewritten stays uninstrumented.

pub mod cache;
mod instruction;
mod stubs;
mod windows;

pub use instruction::{HookKind, InstructionHook};
pub use stubs::HOOK_OFFSET_FROM_RETURN;

use crate::base::held::Held;
use crate::base::images::Image;
use crate::base::loaded_file::LoadedFile;
use crate::base::{near, system_libraries, work};
use crate::memory::unwind;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use windows::{HookedFunctionsAndJumpTargets, InstructionPatchWindow};

/// A prebuilt shared library whose code the runtime has patched with hooks.
pub struct PatchedLibrary {
    /// The library's path, as the dynamic loader reports it.
    pub name: String,
    /// The addresses from the start of the library's first executable segment to the end of its last.
    pub code: Range<u64>,
    /// Whether a thread has entered the library while several threads existed.
    pub was_entered: bool,
    /// Whether the library is the standard library of a language.
    pub is_language_runtime: bool,
    /// Whether the library's hooks reveal all of its synchronisation.
    pub is_modelled: bool,
}

/// The rewritten libraries, sorted by address.
static PATCHED_LIBRARIES: Held<Vec<PatchedLibrary>> = Held::new(Vec::new());

/// Applies a function to the rewritten library that has this code address.
#[inline]
pub fn with_library<R>(address: u64, work: impl FnOnce(&mut PatchedLibrary) -> R) -> Option<R> {
    let libraries = &mut *PATCHED_LIBRARIES.borrow_mut();
    let at = libraries.partition_point(|library| library.code.end <= address);
    libraries
        .get_mut(at)
        .filter(|library| library.code.start <= address)
        .map(work)
}

/// Whether the runtime has patched hooks into any prebuilt library.
#[inline]
pub fn is_any_library_patched() -> bool {
    !PATCHED_LIBRARIES.borrow().is_empty()
}

/// Whether this code address is in a prebuilt library that the runtime has patched with hooks.
#[inline]
pub fn contains(address: u64) -> bool {
    with_library(address, |_| ()).is_some()
}

fn is_already_patched(image: &Image) -> bool {
    image.code.first().is_some_and(|code| contains(code.start))
}

/// The paths of the libraries that may synchronise without the runtime noticing.
pub fn opaque(images: &[Image]) -> Vec<String> {
    let mut opaque = system_libraries::libraries_with_hidden_sync(images);
    let modelled = || {
        images
            .iter()
            .filter(|image| system_libraries::is_libcxx(image) && is_already_patched(image))
    };
    opaque.retain(|name| modelled().all(|image| image.name != *name));
    opaque
}

/// The paths among `opaque` (libraries that may synchronise unnoticed) that were not rewritten, so no hook reports entries into them.
pub fn not_rewritten(images: &[Image], opaque: &[String]) -> Vec<String> {
    let is_silent = |image: &&Image| opaque.contains(&image.name) && !is_already_patched(image);
    images
        .iter()
        .filter(is_silent)
        .map(|image| image.name.clone())
        .collect()
}

/// Whether this loaded file is a prebuilt library that [`patch_libraries`] has not patched with hooks yet.
pub fn needs_patching(image: &Image) -> bool {
    !image.code.is_empty() && !is_already_patched(image) && system_libraries::is_unmodelled_library(image)
}

/// Patches hooks into those of the loaded files that need them. Their stubs call `entry`. `opened` is the load bias of a file that `dlopen`
/// has just returned; the program may call any function of that file without importing it.
pub fn patch_libraries(images: &[Image], opened: Option<u64>, entry: u64) {
    let new = Vec::from_iter(images.iter().filter(|image| needs_patching(image)));
    if new.is_empty() {
        return;
    }
    let instrumented = images.iter().filter(|image| system_libraries::is_instrumented(image));
    let mut imports = Vec::from_iter(
        instrumented
            .flat_map(|image| &image.imports)
            .map(|name| name.as_bytes()),
    );
    imports.sort_unstable();
    let (files, mut plans) = (LoadedFile::list_all(), Vec::new());
    for image in new {
        let code = image.code[0].start..image.code[image.code.len() - 1].end;
        let Some(file) = files.iter().find(|file| file.contains_address(code.start)) else {
            continue;
        };
        // The C library calls an allocator while it holds locks of its own, so no thread may be paused there.
        if file.defined_symbols().any(|(name, _)| name == b"malloc") {
            continue;
        }
        let is_called = |name: &[u8]| opened == Some(image.bias) || imports.binary_search(&name).is_ok();
        let mut called = sorted_symbol_addresses(file.defined_symbols().filter(|(name, _)| is_called(name)));
        called.retain(|address| code.contains(address) && !system_libraries::is_language_runtime(image));
        let mut windows =
            cache::load_or_compute_patch_windows(file.build_id(), &code, || find_all_patch_windows(file, &code));
        let has_hook = |address: &u64| {
            windows
                .binary_search_by_key(address, |window| window.code.start)
                .is_ok()
        };
        // Without unwind tables, its functions cannot be found.
        if !called.is_empty() && !called.iter().any(has_hook) {
            continue;
        }
        windows.retain_mut(|window| {
            let was_entry = window.is_function_entry;
            window.is_function_entry &= called.binary_search(&window.code.start).is_ok();
            was_entry == window.is_function_entry
                || window.instructions_with_hooks().any(|(_, hooks)| hooks[1].is_some())
        });
        plans.push(windows);
        work::count_rare(|rare| &mut rare.libraries);
        let libraries = &mut *PATCHED_LIBRARIES.borrow_mut();
        let (name, at) = (
            image.name.clone(),
            libraries.partition_point(|known| known.code.start < code.start),
        );
        libraries.insert(
            at,
            PatchedLibrary {
                name,
                code,
                was_entered: false,
                is_language_runtime: system_libraries::is_language_runtime(image),
                is_modelled: system_libraries::is_libcxx(image),
            },
        );
    }
    if opened.is_some() && !plans.is_empty() {
        work::count_rare(|rare| &mut rare.opened_libraries);
    }
    plans.retain(|windows| !windows.is_empty());
    install_stubs_and_jumps(&plans, entry);
}

/// The addresses of these symbols, ascending.
fn sorted_symbol_addresses<'a>(symbols: impl Iterator<Item = (&'a [u8], u64)>) -> Vec<u64> {
    let mut addresses = Vec::from_iter(symbols.map(|(_, address)| address));
    addresses.sort_unstable();
    addresses
}

/// All instruction windows (runs of instructions that a jump to a stub replaces) of a library that may need patching, whichever program
/// uses it, in ascending order.
fn find_all_patch_windows(file: &LoadedFile, code: &Range<u64>) -> Vec<InstructionPatchWindow> {
    let (mut functions, entries) = (
        unwind::functions_beside(code.start),
        sorted_symbol_addresses(file.defined_symbols()),
    );
    windows::extend_over_padding(&mut functions);
    let survey = HookedFunctionsAndJumpTargets::scan_functions(&functions);
    let of_function = |function: &Range<u64>| {
        let is_entry = entries.binary_search(&function.start).is_ok();
        (is_entry || survey.function_needs_hooks(function))
            .then(|| windows::choose_patch_windows(function, is_entry, &survey, file))
    };
    functions.iter().filter_map(of_function).flatten().collect()
}

/// Patches the libraries: writes a stub for each window (a run of instructions to be hooked), and then replaces the windows by jumps to the
/// stubs.
fn install_stubs_and_jumps(plans: &[Vec<InstructionPatchWindow>], entry: u64) {
    let all = || plans.iter().flatten();
    let (Some(low), Some(high)) = (all().map(|w| w.code.start).min(), all().map(|w| w.code.end).max()) else {
        return;
    };
    let size = all().map(stubs::max_stub_bytes).sum::<u64>() + size_of::<u64>() as u64;
    let Some(mut pages) = near::Pages::reserve(low, high, size) else {
        // The libraries lie too far apart to share their stubs' pages.
        return plans
            .chunks(1)
            .filter(|_| plans.len() > 1)
            .for_each(|plan| install_stubs_and_jumps(plan, entry));
    };
    let Some(entry) = pages.put(&entry.to_le_bytes()) else {
        return;
    };
    let mut jump = |window: &InstructionPatchWindow| {
        let stub = pages.put(&stubs::generate_stub(window, pages.next(), entry)?)?;
        Some((window.code.start, stubs::encode_jump_to_stub(window, stub)?))
    };
    let jumps = Vec::from_iter(
        plans
            .iter()
            .map(|plan| Vec::from_iter(plan.iter().filter_map(&mut jump))),
    );
    if !pages.seal() {
        return;
    }
    for jumps in jumps {
        let (Some((start, _)), Some((last, code))) = (jumps.first(), jumps.last()) else {
            continue;
        };
        let protect = |protection| near::protect(*start, last + code.len() as u64 - start, protection);
        if protect(libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) {
            for (at, code) in &jumps {
                // SAFETY: whole instructions in pages that were just made writable. No thread is between them, since none is a call.
                unsafe { core::ptr::copy_nonoverlapping(code.as_ptr(), *at as *mut u8, code.len()) };
            }
            protect(libc::PROT_READ | libc::PROT_EXEC);
        }
    }
}
