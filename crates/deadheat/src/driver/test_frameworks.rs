//! Models the synchronisation in prebuilt, statically linked test frameworks, which are not instrumented.
//!
//! These frameworks order threads by mutexes, which the runtime intercepts, and by reference counts, which are locked instructions. They
//! have no hand-written release or acquire that a plain `mov` could hide. So only their locked instructions count as uninstrumented code
//! that may synchronise, and an assertion does not order threads.

use deadheat_campaign::program::hidden_barriers;
use std::ops::Range;
use std::path::Path;

/// For each known test framework, the prefix of its archive's file name and the mangled namespace of its code.
const ARCHIVE_PREFIXES_AND_NAMESPACES: [(&str, &str); 5] = [
    ("libgtest", "7testing"),
    ("libgmock", "7testing"),
    ("libCatch2", "5Catch"),
    ("libboost_unit_test_framework", "5boost"),
    ("libboost_test_exec_monitor", "5boost"),
];
/// The suffixes that may follow a framework's prefix in an archive's name. A further `d` marks a debug build.
const ARCHIVE_NAME_SUFFIXES: [&str; 5] = ["", "_main", "Main", "WithMain", "-mt"];

/// A known prebuilt C++ test framework (GoogleTest, Catch2 or Boost.Test), identified by the mangled namespace of its symbols.
#[derive(Clone, Copy)]
pub struct Framework {
    namespace: &'static str,
}

impl Framework {
    /// The framework that an archive is named after.
    pub fn of_archive(path: &Path) -> Option<Framework> {
        let stem = path.file_name()?.to_str()?.strip_suffix(".a")?;
        let is_named = |(start, _): &&(&str, &str)| {
            let ending = stem.strip_prefix(start);
            ending.is_some_and(|ending| ARCHIVE_NAME_SUFFIXES.contains(&ending.strip_suffix('d').unwrap_or(ending)))
        };
        ARCHIVE_PREFIXES_AND_NAMESPACES
            .iter()
            .find(is_named)
            .map(|(_, namespace)| Framework { namespace })
    }

    /// Whether a symbol belongs to the framework, or is a template instance with one of its types.
    pub fn owns(self, symbol: &str) -> bool {
        symbol.contains(self.namespace)
    }

    /// The byte ranges in a code section of the framework that count as uninstrumented synchronisation: its locked instructions.
    ///
    /// `is_shared` says that the section is a template instance which the program may use too. An instance of `std::shared_ptr` skips its
    /// locked instruction for the last owner, so a shared section with such an instruction counts as a whole.
    pub fn unseen_ranges(self, code: &[u8], is_shared: bool) -> Vec<Range<usize>> {
        let barriers: Vec<Range<usize>> = hidden_barriers::barrier_offsets(code).map(|at| at..at + 1).collect();
        match is_shared && !barriers.is_empty() {
            true => std::iter::once(0..code.len()).collect(),
            false => barriers,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_frameworks_own_archives_are_modelled() {
        let is_known = |name: &str| Framework::of_archive(Path::new(name)).is_some();
        assert!(
            ["/x/libgtest.a", "libgmock_maind.a", "libCatch2WithMain.a"]
                .into_iter()
                .all(is_known)
        );
        assert!(
            !["libgtest_helpers.a", "libgtest.so", "gtest.a"]
                .into_iter()
                .any(is_known)
        );
    }

    #[test]
    fn a_locked_instruction_is_unseen_and_a_shared_function_with_one_as_a_whole() {
        let framework = Framework::of_archive(Path::new("libgtest.a")).unwrap();
        // mov (%rdi),%eax; lock incl (%rdi); ret
        let code = [0x8b, 0x07, 0xf0, 0xff, 0x07, 0xc3];
        assert!(framework.unseen_ranges(&code, false).into_iter().eq(Some(2..3)));
        assert!(framework.unseen_ranges(&code, true).into_iter().eq(Some(0..6)));
        assert!(framework.unseen_ranges(&code[..2], true).is_empty());
    }
}
