//! Lists the uninstrumented libraries that are known not to synchronise threads without the runtime's knowledge.
//!
//! If any other uninstrumented library is loaded, the lack of a happens-before edge proves nothing. `cargo xtask symbols` lists what must
//! be classified before a newer version is added here.

use crate::base::held::Shared;
use crate::base::images::{self, Image};
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;

/// The known system libraries, each as prefixes of its file name and of a symbol version that it defines. A project's own `libutil.so` has
/// no such version, and so does not match. libc++ is not listed, since its locked instructions must be rewritten.
const VERSIONED_SYSTEM_LIBRARIES: [(&str, &str); 12] = [
    ("libc.so", "GLIBC_2."),
    ("libm.so", "GLIBC_2."),
    ("ld-linux", "GLIBC_2."),
    ("libpthread.so", "GLIBC_2."),
    ("libdl.so", "GLIBC_2."),
    ("librt.so", "GLIBC_2."),
    ("libutil.so", "GLIBC_2."),
    ("libresolv.so", "GLIBC_2."),
    ("libgcc_s.so", "GCC_3."),
    ("libstdc++.so", "GLIBCXX_3."),
    ("libatomic.so", "LIBATOMIC_1."),
    ("linux-vdso.so", "LINUX_2."),
];

/// The newest symbol versions that were checked for hidden synchronisation: glibc 2.43 and the libstdc++ of GCC 16.
const NEWEST_AUDITED_SYMBOL_VERSIONS: [(&str, u32); 3] = [("GLIBC_2.", 43), ("GLIBCXX_3.4.", 36), ("CXXABI_1.3.", 17)];

/// Functions of the checked glibc versions that can order threads, but that the runtime does not model.
const UNMODELLED_GLIBC_FUNCTIONS: [&str; 3] = ["openat2", "pidfd_spawn", "pidfd_spawnp"];

/// Libraries without symbol versions, known by their names in the system's directories.
const UNVERSIONED_SYSTEM_LIBRARIES: [&str; 6] = [
    "libc++abi.so",
    "libunwind.so",
    "libnss_",
    "libjemalloc.so",
    "libmimalloc.so",
    "libtcmalloc_minimal.so",
];
/// Libraries whose code is never rewritten, because the runtime models them in another way or they run inside its own functions.
const NEVER_REWRITTEN_LIBRARIES: [&str; 6] = [
    "libomp.so",
    "libpython",
    "libasan",
    "liblsan",
    "libubsan",
    "libclang_rt",
];
const SYSTEM_LIBRARY_DIRECTORIES: [&str; 4] = ["/lib/", "/lib64/", "/usr/lib/", "/usr/lib64/"];

/// The name prefixes, after `__kmpc_`, of the `libomp` functions whose synchronisation its tool interface reports.
const OMPT_REPORTED_FUNCTIONS: [&str; 25] = [
    "barrier",
    "copyprivate",
    "critical",
    "dispatch_",
    "doacross_",
    "end_",
    "flush",
    "for_static_",
    "fork_call",
    "global_thread_num",
    "masked",
    "master",
    "omp_task_alloc",
    "omp_task_begin_if0",
    "omp_task_complete_if0",
    "omp_task_with_deps",
    "omp_taskwait",
    "omp_taskyield",
    "ordered",
    "push_",
    "reduce",
    "serialized_parallel",
    "single",
    "taskgroup",
    "taskloop",
];
/// Public functions of `libomp` that order threads or recycle memory without reporting it through its tool interface.
const OMPT_UNREPORTED_FUNCTIONS: [&str; 6] = [
    "omp_fulfill_event",
    "omp_free",
    "omp_realloc",
    "omp_target_",
    "GOMP_",
    "kmp_free",
];

/// The start and end addresses of `libomp`, once it is loaded.
static LIBOMP_ADDRESS_RANGE: Shared<Cell<(u64, u64)>> = Shared::cell((0, 0));

/// Whether this code address is in `libomp`.
#[inline]
pub fn is_openmp(address: u64) -> bool {
    let (start, end) = LIBOMP_ADDRESS_RANGE.get();
    (start..end).contains(&address)
}

fn has_unreported_openmp_sync(import: &&str) -> bool {
    match import.strip_prefix("__kmpc_") {
        Some(name) => name != "omp_task" && !OMPT_REPORTED_FUNCTIONS.iter().any(|known| name.starts_with(known)),
        None => OMPT_UNREPORTED_FUNCTIONS.iter().any(|start| import.starts_with(start)),
    }
}

/// The paths of the uninstrumented libraries that may synchronise threads without the runtime's knowledge.
pub fn libraries_with_hidden_sync(images: &[Image]) -> Vec<String> {
    let imports = |image: &Image, names: &[&str]| names.iter().any(|name| image.imports.contains(name));
    let calls_unmodelled = images.iter().any(|image| imports(image, &UNMODELLED_GLIBC_FUNCTIONS));
    let is_opaque = |image: &&Image| {
        if file_name(image).starts_with("libomp.so") {
            let extent = images::extents()
                .into_iter()
                .find(|extent| extent.contains(&image.bias));
            LIBOMP_ADDRESS_RANGE.set(extent.map_or((0, 0), |extent| (extent.start, extent.end)));
            return images
                .iter()
                .flat_map(|image| &image.imports)
                .any(has_unreported_openmp_sync);
        }
        !is_instrumented(image)
            && (!is_audited_system_library(image) || calls_unmodelled && file_name(image).starts_with("libc.so"))
    };
    let opaque = images.iter().filter(is_opaque);
    opaque.map(|image| image.name.clone()).collect()
}

/// Whether a loaded file is the executable or an instrumented library.
pub fn is_instrumented(image: &Image) -> bool {
    image.name.is_empty()
        || ["dh_register_module", "__tsan_init"]
            .iter()
            .any(|name| image.imports.contains(name))
}

/// Whether a loaded file is an uninstrumented library for which the runtime has no model.
pub fn is_unmodelled_library(image: &Image) -> bool {
    let is_left_alone = NEVER_REWRITTEN_LIBRARIES
        .iter()
        .any(|name| file_name(image).starts_with(name));
    !is_instrumented(image)
        && !is_versioned_system_library(image)
        && !is_audited_system_library(image)
        && !is_left_alone
}

/// Whether a loaded file is libc++ or Rust's standard library. Most calls into those only work on their arguments.
pub fn is_language_runtime(image: &Image) -> bool {
    ["libc++.so", "libstd-"]
        .iter()
        .any(|name| file_name(image).starts_with(name))
}

/// Whether a loaded file is libc++. The runtime intercepts those of its functions that synchronise without a locked instruction.
pub fn is_libcxx(image: &Image) -> bool {
    file_name(image).starts_with("libc++.so")
}

fn is_versioned_system_library(image: &Image) -> bool {
    let defines = |prefix: &str| image.versions.iter().any(|version| version.starts_with(prefix));
    VERSIONED_SYSTEM_LIBRARIES
        .iter()
        .any(|known| file_name(image).starts_with(known.0) && defines(known.1))
}

fn file_name(image: &Image) -> &str {
    image.name.rsplit('/').next().unwrap_or_default()
}

fn is_audited_system_library(image: &Image) -> bool {
    let (name, versions) = (file_name(image), &image.versions);
    let in_system = SYSTEM_LIBRARY_DIRECTORIES
        .iter()
        .any(|directory| image.name.starts_with(directory));
    is_versioned_system_library(image) && !versions.iter().any(is_newer_than_audited_version)
        || in_system && UNVERSIONED_SYSTEM_LIBRARIES.iter().any(|known| name.starts_with(known))
}

fn is_newer_than_audited_version(version: &&str) -> bool {
    let number = |prefix| version.strip_prefix(prefix)?.parse::<u32>().ok();
    let mut checked = NEWEST_AUDITED_SYMBOL_VERSIONS.into_iter();
    checked.any(|(prefix, last)| number(prefix).is_some_and(|number| number > last))
}
