//! `cargo xtask names`: checks that the standard libraries of this system still have the names that deadheat knows them by.
//!
//! A name that no longer matches causes no error in a hunt. It only makes the search weaker or slower, so this check must notice.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use deadheat_model::{Known, RUST_DEPENDENCIES};

use crate::{Outcome, layout, process};

const ROLES_RS_PATH: &str = "crates/campaign/src/search/roles.rs";

/// The symbol and file names of Rust's standard library that deadheat matches outside the table [`Known`], each group with the source file
/// that uses it.
const RUST_STD_NAMES_BY_FILE: [(&str, &[&str]); 4] = [
    (
        ROLES_RS_PATH,
        &[
            "alloc/src/sync.rs",
            "std/src/thread/thread.rs",
            "mpmc/context.rs",
            "std/src/sys/sync/",
            "thread_parking",
            "increment_num_running_threads",
            "delete_current_info",
            "Packet<",
            "read_unlock",
            "write_unlock",
            "downgrade",
            "wait_timeout",
            "drop_in_place",
            "drop_glue",
            "Cell<core::option::Option<alloc::sync::Arc<std::sync::poison::mutex::Mutex<alloc::vec::Vec<u8",
        ],
    ),
    (
        "crates/pass/cpp/rust_threads.cc",
        &[
            "14stack_overflow11thread_info4LOCK",
            "14stack_overflow11thread_info9SPIN_LOCK",
        ],
    ),
    (
        "crates/pass/cpp/rust_allocator.cc",
        &[
            "__rust_alloc",
            "__rust_alloc_zeroed",
            "__rust_dealloc",
            "__rust_realloc",
        ],
    ),
    ("crates/pass/src/concolic/hashes.rs", &["4core4hash3sip"]),
];

/// The symbol and file names of libstdc++ that deadheat matches outside the table `Known`, each group with the source file that uses it.
const LIBSTDCXX_NAMES_BY_FILE: [(&str, &[&str]); 1] = [(
    ROLES_RS_PATH,
    &[
        "/atomic_wait.h",
        "_M_waiting",
        "_M_release",
        "_M_release_last_use",
        "_M_weak_release",
        "_M_add_ref_copy",
        "_M_weak_add_ref",
        "_M_get_use_count",
        "_M_add_ref_lock_nothrow",
    ],
)];

/// Groups of alternative names, which replaced each other in some release of a library. One name of each group must match.
const STD_NAME_VARIANTS_ACROSS_RELEASES: [&[&str]; 5] = [
    &RUST_DEPENDENCIES,
    &["/unix/futex.rs", "/sync/futex/"],
    &["drop_in_place", "drop_glue"],
    &[
        "_M_waiting",
        "_ZNSt8__detail11__wait_impl",
        "_ZNSt8__detail17__wait_until_impl",
        "_ZNSt8__detail11__wait_args",
    ],
    &["/unix/weak/", "std/src/sys/weak/"],
];

/// Fails with a list of the names that deadheat relies on and this system's standard libraries lack, if there are any.
pub fn check_standard_library_names(_: &[String]) -> Outcome {
    match names_missing_from_std_libs()? {
        names if names.is_empty() => Ok(()),
        names => Err(format!(
            "the standard libraries no longer have these names: {}",
            names.join(", ")
        )
        .into()),
    }
}

fn names_missing_from_std_libs() -> Result<Vec<String>, Box<dyn Error>> {
    let of_rust = [
        Known::RustScaffolding,
        Known::RustCaller,
        Known::RustPrivate,
        Known::RustHandle,
    ];
    let mut rust = Vec::from_iter(of_rust.iter().flat_map(|known| known.name_patterns()).copied());
    rust.extend(
        Known::LockSlowPath
            .name_patterns()
            .iter()
            .filter(|name| name.ends_with("_contended")),
    );
    rust.extend(Known::System.name_patterns().iter().filter(|name| **name != "/usr/"));
    let (mut cxx, wrappers): (Vec<&str>, Vec<&str>) = Known::AtomicWrapper
        .name_patterns()
        .iter()
        .partition(|name| name.ends_with(".h"));
    rust.extend(
        wrappers
            .into_iter()
            .chain(std_names_checked_as_still_used(&RUST_STD_NAMES_BY_FILE)?),
    );
    let exports = fs::read_to_string(layout::root().join("crates/runtime/exports.txt"))?;
    cxx.extend(
        exports
            .lines()
            // The cases with libc++ check its names.
            .filter(|name| name.starts_with("_Z") && !name.starts_with("_ZNSt3__1"))
            .chain(std_names_checked_as_still_used(&LIBSTDCXX_NAMES_BY_FILE)?),
    );
    Ok([
        names_absent_from_library(&rust, &read_rust_std_libraries()?),
        names_absent_from_library(&cxx, &read_libstdcxx_and_headers()?),
    ]
    .concat())
}

/// All names in `table`. Fails if a listed source file no longer contains one of its names, so that the table stays up to date.
fn std_names_checked_as_still_used(table: &[(&str, &[&'static str])]) -> Result<Vec<&'static str>, Box<dyn Error>> {
    for (file, names) in table {
        let source = fs::read_to_string(layout::root().join(file))?;
        if let Some(name) = names.iter().find(|name| !source.contains(**name)) {
            return Err(format!("{file} no longer uses the name {name}").into());
        }
    }
    Ok(table.iter().flat_map(|(_, names)| names.iter().copied()).collect())
}

fn names_absent_from_library(names: &[&str], library: &[u8]) -> Vec<String> {
    let is_there = |name: &str| memchr::memmem::find(library, name.as_bytes()).is_some();
    let has_other_spelling = |name: &str| {
        let group = STD_NAME_VARIANTS_ACROSS_RELEASES
            .iter()
            .find(|group| group.iter().any(|spelling| name.starts_with(spelling)));
        group.is_some_and(|group| group.iter().any(|other| !name.starts_with(other) && is_there(other)))
    };
    let absent = names.iter().filter(|name| !is_there(name) && !has_other_spelling(name));
    absent.map(|name| name.to_string()).collect()
}

/// The paths and contents of the files in a directory whose names start with one of the prefixes.
fn concat_files_with_prefixes(directory: &Path, prefixes: &[&str]) -> Result<Vec<u8>, Box<dyn Error>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(directory)?.flatten() {
        if prefixes
            .iter()
            .any(|prefix| entry.file_name().to_string_lossy().starts_with(prefix))
        {
            all.extend(entry.path().as_os_str().as_encoded_bytes());
            all.extend(fs::read(entry.path())?);
        }
    }
    Ok(all)
}

fn read_rust_std_libraries() -> Result<Vec<u8>, Box<dyn Error>> {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let directory = process::output(Command::new(rustc).args(["--print", "target-libdir"]))?;
    concat_files_with_prefixes(
        Path::new(directory.trim()),
        &["libstd-", "liballoc-", "libcore-", "libtest-"],
    )
}

fn read_libstdcxx_and_headers() -> Result<Vec<u8>, Box<dyn Error>> {
    let ask = |option| process::output(Command::new("g++").arg(option)).map(|answer| PathBuf::from(answer.trim()));
    let headers = Path::new("/usr/include/c++").join(ask("-dumpversion")?);
    let bits = concat_files_with_prefixes(&headers.join("bits"), &["atomic_", "shared_ptr_"])?;
    let library = fs::read(ask("-print-file-name=libstdc++.so")?)?;
    Ok([
        bits,
        concat_files_with_prefixes(&headers.join("ext"), &["atomicity"])?,
        library,
    ]
    .concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_systems_libraries_have_every_known_name() {
        assert_eq!(names_missing_from_std_libs().unwrap(), [""; 0]);
    }

    #[test]
    fn a_name_is_missing_unless_another_spelling_matches() {
        let names = ["/unix/futex.rs", "/sync/futex/", "lock_contended"];
        assert_eq!(
            names_absent_from_library(&names, b"std/src/sys/sync/futex/unix.rs"),
            ["lock_contended"]
        );
        assert_eq!(
            names_absent_from_library(&names, b"std/src/sys/waiting.rs lock_contended"),
            names[..2]
        );
    }
}
