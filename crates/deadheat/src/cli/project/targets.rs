//! Chooses the targets of a CMake or Meson build that some tests need.

use deadheat_campaign::suite::test_case::SuiteTest;
use object::{Object, ObjectSection};
use regex_lite::Regex;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// A regular expression for the header and library names of those test frameworks whose executables deadheat splits into test cases.
const TEST_FRAMEWORK_REGEX: &str =
    r"(?i)\bg(test|mock)|catch2|catch(_\w+)?\.hpp|doctest|boost.(unit_)?test|\bqt?\d?test|glib|\butest\.h";

/// The tests or the program that a build must produce.
#[derive(Clone, Copy)]
pub enum BuildGoal<'a> {
    /// All tests that are not skipped.
    Suite {
        /// Whether the configuration file skips a test.
        is_skipped: &'a dyn Fn(&SuiteTest) -> bool,
    },
    /// Only some tests.
    Selection {
        /// Whether a test is selected by its own name and labels.
        is_selected: &'a dyn Fn(&SuiteTest) -> bool,
        /// The user's patterns for test names, which may also match the cases within a test.
        filters: &'a [Regex],
    },
    /// One executable.
    Program(&'a Path),
}

/// A CMake or Meson build target that makes an executable or a plugin.
#[derive(Debug)]
pub(super) struct BuildTarget {
    /// The name by which the build tool knows the target.
    pub name: String,
    /// The file that the target produces.
    pub file: PathBuf,
    /// Whether the target is a plugin: a program may load it at run time, which the build system does not know.
    pub is_plugin: bool,
    pub sources: Vec<PathBuf>,
    /// The target's compiler and linker options that name other libraries.
    pub options: String,
}

/// A test as its build system lists it before the build.
#[derive(Debug)]
pub(super) struct TestWithBuildTargets {
    pub test: SuiteTest,
    /// The indices of the targets that the test names.
    pub targets: Vec<usize>,
    /// Whether the test's program is not one of the targets, so that the test may need any of them.
    pub is_script: bool,
    /// Whether this entry stands for tests that are known only once its target is built.
    pub is_placeholder: bool,
}

/// The targets that are to be built.
#[derive(Debug)]
pub(super) struct TargetsToBuild<'a> {
    /// Whether the default target must be built, before `targets`.
    pub needs_all: bool,
    pub targets: Vec<&'a BuildTarget>,
}

/// Chooses the targets that must be built for the `wanted` tests or program.
pub(super) fn choose_targets_to_build<'a>(
    wanted: BuildGoal<'_>,
    tests: &[TestWithBuildTargets],
    targets: &'a [BuildTarget],
) -> TargetsToBuild<'a> {
    let enabled = tests.iter().filter(|listed| !listed.test.is_disabled());
    let mut more = BTreeSet::new();
    let (needed, needs_all): (Vec<&TestWithBuildTargets>, bool) = match wanted {
        BuildGoal::Suite { is_skipped } => (enabled.filter(|listed| !is_skipped(&listed.test)).collect(), true),
        BuildGoal::Selection { is_selected, filters } => {
            let may_have_cases = |listed: &TestWithBuildTargets| {
                let own = listed.targets.first().map(|own| &targets[*own]);
                own.is_some_and(|own| {
                    listed.is_placeholder && filters.is_empty()
                        || own.may_have_matching_test_case(filters, listed.is_placeholder)
                })
            };
            let needed = Vec::from_iter(enabled.filter(|listed| is_selected(&listed.test) || may_have_cases(listed)));
            // The cases of a script's programs, and a case that no source names, are known only after a whole build.
            let needs_all = needed.is_empty() || needed.iter().any(|listed| listed.is_script);
            (
                if needed.is_empty() {
                    tests.iter().collect()
                } else {
                    needed
                },
                needs_all,
            )
        }
        BuildGoal::Program(program) => {
            let own = targets.iter().position(|target| is_same_file(&target.file, program));
            let needed = Vec::from_iter(enabled.filter(|listed| own.is_none_or(|own| listed.targets.contains(&own))));
            let texts = read_rodata_section(program);
            let is_named = |target: &BuildTarget| {
                let name = [
                    b"/",
                    target.file.file_name().unwrap_or_default().as_encoded_bytes(),
                    b"\0",
                ]
                .concat();
                memchr::memmem::find(&texts, &name).is_some()
            };
            let is_used = |target: &BuildTarget| target.file.exists() && (target.is_plugin || is_named(target));
            more.extend(
                own.into_iter()
                    .chain((0..targets.len()).filter(|other| is_used(&targets[*other]))),
            );
            (needed, own.is_none())
        }
    };
    let has_prerequisites = |listed: &&TestWithBuildTargets| {
        !listed.test.relations.requires.is_empty() || !listed.test.relations.depends.is_empty()
    };
    let has_prerequisites = needed.iter().any(has_prerequisites);
    let prerequisites = tests
        .iter()
        .filter(|other| has_prerequisites && other.test.relations.is_needed_for_side_effects());
    more.extend(
        needed
            .into_iter()
            .chain(prerequisites)
            .flat_map(|listed| &listed.targets),
    );
    // An old plugin would not fail a test, and would hide a change.
    more.extend((0..targets.len()).filter(|other| targets[*other].is_plugin && targets[*other].file.exists()));
    TargetsToBuild {
        needs_all,
        targets: more.into_iter().map(|position| &targets[position]).collect(),
    }
}

impl BuildTarget {
    /// Whether one of the patterns may match a test case in this target: it uses a test framework, and its sources contain a word of the
    /// pattern. If its executable exists, no such word is needed, because that executable would list the cases of its old sources.
    fn may_have_matching_test_case(&self, filters: &[Regex], has_framework: bool) -> bool {
        let read = |file: &PathBuf| String::from_utf8_lossy(&std::fs::read(file).unwrap_or_default()).to_lowercase();
        let text = String::from_iter(self.sources.iter().map(read));
        let mut includes = text.lines().filter(|line| line.trim_start().starts_with('#'));
        let has_framework = has_framework
            || Regex::new(TEST_FRAMEWORK_REGEX)
                .is_ok_and(|name| name.is_match(&self.options) || includes.any(|line| name.is_match(line)));
        let has_word = |filter: &Regex| {
            let pattern = filter.as_str().to_lowercase();
            let words = Vec::from_iter(
                pattern
                    .split(|c: char| !c.is_alphanumeric() && c != '_')
                    .filter(|word| !word.is_empty()),
            );
            words.is_empty() || words.iter().any(|word| text.contains(word))
        };
        has_framework && filters.iter().any(|filter| self.file.exists() || has_word(filter))
    }
}

fn is_same_file(one: &Path, other: &Path) -> bool {
    one == other
        || one
            .canonicalize()
            .is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

/// The string constants of an executable, among which are the paths of the programs that it starts.
fn read_rodata_section(program: &Path) -> Vec<u8> {
    let bytes = std::fs::read(program).unwrap_or_default();
    let section = |file: object::File<'_>| Some(file.section_by_name(".rodata")?.data().ok()?.to_vec());
    object::File::parse(&*bytes).ok().and_then(section).unwrap_or_default()
}
