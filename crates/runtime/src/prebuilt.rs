//! Rewrites the code of prebuilt shared libraries, so that the runtime sees how they synchronise.
//!
//! An instruction of interest gets a [`Hook`]. A jump replaces it, with some of its neighbours if it is shorter than the jump. The stub at
//! the jump's target calls the runtime and then executes those instructions. Code that cannot be rewritten stays uninstrumented.

pub mod cache;
mod instruction;
mod stubs;
mod windows;

pub use instruction::{Hook, HookKind};
pub use stubs::HOOK_OFFSET;

use crate::base::held::Held;
use crate::base::images::Image;
use crate::base::loaded_file::LoadedFile;
use crate::base::{near, system_libraries, work};
use crate::memory::unwind;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use windows::{Survey, Window};

/// A prebuilt shared library whose code the runtime has patched with hooks.
pub struct Library {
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
static LIBRARIES: Held<Vec<Library>> = Held::new(Vec::new());

/// Applies a function to the rewritten library that has this code address.
#[inline]
pub fn with_library<R>(address: u64, work: impl FnOnce(&mut Library) -> R) -> Option<R> {
    let libraries = &mut *LIBRARIES.borrow_mut();
    let at = libraries.partition_point(|library| library.code.end <= address);
    libraries
        .get_mut(at)
        .filter(|library| library.code.start <= address)
        .map(work)
}

/// Whether any library was rewritten.
#[inline]
pub fn exist() -> bool {
    !LIBRARIES.borrow().is_empty()
}

/// Whether this code address is in a rewritten library.
#[inline]
pub fn contains(address: u64) -> bool {
    with_library(address, |_| ()).is_some()
}

fn is_rewritten(image: &Image) -> bool {
    image.code.first().is_some_and(|code| contains(code.start))
}

/// The paths of the libraries that may synchronise without the runtime noticing.
pub fn opaque(images: &[Image]) -> Vec<String> {
    let mut opaque = system_libraries::opaque(images);
    let modelled = || {
        images
            .iter()
            .filter(|image| system_libraries::is_libcxx(image) && is_rewritten(image))
    };
    opaque.retain(|name| modelled().all(|image| image.name != *name));
    opaque
}

/// The paths among `opaque` (libraries that may synchronise unnoticed) that were not rewritten, so no hook reports entries into them.
pub fn not_rewritten(images: &[Image], opaque: &[String]) -> Vec<String> {
    let is_silent = |image: &&Image| opaque.contains(&image.name) && !is_rewritten(image);
    images
        .iter()
        .filter(is_silent)
        .map(|image| image.name.clone())
        .collect()
}

/// Whether this loaded file may still need [`rewrite`].
pub fn is_due(image: &Image) -> bool {
    !image.code.is_empty() && !is_rewritten(image) && system_libraries::is_prebuilt(image)
}

/// Patches hooks into those of the loaded files that need them. Their stubs call `entry`. `opened` is the load bias of a file that `dlopen`
/// has just returned; the program may call any function of that file without importing it.
pub fn rewrite(images: &[Image], opened: Option<u64>, entry: u64) {
    let new = Vec::from_iter(images.iter().filter(|image| is_due(image)));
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
    let (files, mut plans) = (LoadedFile::all(), Vec::new());
    for image in new {
        let code = image.code[0].start..image.code[image.code.len() - 1].end;
        let Some(file) = files.iter().find(|file| file.contains(code.start)) else {
            continue;
        };
        // The C library calls an allocator while it holds locks of its own, so no thread may be paused there.
        if file.definitions().any(|(name, _)| name == b"malloc") {
            continue;
        }
        let is_called = |name: &[u8]| opened == Some(image.bias) || imports.binary_search(&name).is_ok();
        let mut called = addresses(file.definitions().filter(|(name, _)| is_called(name)));
        called.retain(|address| code.contains(address) && !system_libraries::is_language_runtime(image));
        let mut windows = cache::windows(file.build_id(), &code, || all_windows(file, &code));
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
            let was_entry = window.is_entry;
            window.is_entry &= called.binary_search(&window.code.start).is_ok();
            was_entry == window.is_entry || window.steps().any(|(_, hooks)| hooks[1].is_some())
        });
        plans.push(windows);
        work::count_rare(|rare| &mut rare.libraries);
        let libraries = &mut *LIBRARIES.borrow_mut();
        let (name, at) = (
            image.name.clone(),
            libraries.partition_point(|known| known.code.start < code.start),
        );
        libraries.insert(
            at,
            Library {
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
    install(&plans, entry);
}

/// The addresses of these symbols, ascending.
fn addresses<'a>(symbols: impl Iterator<Item = (&'a [u8], u64)>) -> Vec<u64> {
    let mut addresses = Vec::from_iter(symbols.map(|(_, address)| address));
    addresses.sort_unstable();
    addresses
}

/// All instruction windows of a library that may need patching, whichever program uses it, in ascending order.
fn all_windows(file: &LoadedFile, code: &Range<u64>) -> Vec<Window> {
    let (mut functions, entries) = (unwind::functions_beside(code.start), addresses(file.definitions()));
    windows::add_padding(&mut functions);
    let survey = Survey::of(&functions);
    let of_function = |function: &Range<u64>| {
        let is_entry = entries.binary_search(&function.start).is_ok();
        (is_entry || survey.has_hooks(function)).then(|| windows::of(function, is_entry, &survey, file))
    };
    functions.iter().filter_map(of_function).flatten().collect()
}

/// Patches the libraries: writes a stub for each instruction window, and then replaces the windows by jumps to the stubs.
fn install(plans: &[Vec<Window>], entry: u64) {
    let all = || plans.iter().flatten();
    let (Some(low), Some(high)) = (all().map(|w| w.code.start).min(), all().map(|w| w.code.end).max()) else {
        return;
    };
    let size = all().map(stubs::max_size).sum::<u64>() + size_of::<u64>() as u64;
    let Some(mut pages) = near::Pages::reserve(low, high, size) else {
        // The libraries lie too far apart to share their stubs' pages.
        return plans
            .chunks(1)
            .filter(|_| plans.len() > 1)
            .for_each(|plan| install(plan, entry));
    };
    let Some(entry) = pages.put(&entry.to_le_bytes()) else {
        return;
    };
    let mut jump = |window: &Window| {
        let stub = pages.put(&stubs::stub(window, pages.next(), entry)?)?;
        Some((window.code.start, stubs::jump(window, stub)?))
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
