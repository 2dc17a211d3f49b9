//! Turns on the build option that enables a project's tests, if the project has no tests by default.

use super::SourceProject;
use crate::cli::refusal::Refusal;
use regex_lite::Regex;

/// Configures the project again with these pairs of option and value, except for the options that the user has set.
pub(super) fn reconfigure_with_test_options<'a>(
    project: &SourceProject,
    options: impl Iterator<Item = (&'a str, &'a str)>,
    configure: impl Fn(&[String]) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    let options = options.filter(|(name, _)| !project.has_argument_containing(name));
    let words = Vec::from_iter(options.map(|(name, value)| format!("-D{name}={value}")));
    if words.is_empty() {
        return Ok(());
    }
    anstream::eprintln!(
        "deadheat: the project has no tests by default, so it is configured with {}",
        words.join(" ")
    );
    configure(&words)
}

/// Whether an option turns all tests on, by its name: `BUILD_TESTING`, `QUEUE_ENABLE_TESTS`, but not `ENABLE_SLOW_TESTS`.
pub(super) fn is_enable_tests_option(option: &str, project: &str) -> bool {
    let letters = |text: &str| text.to_lowercase().replace(['_', '-'], "");
    let (option, project) = (letters(option), letters(project));
    let pattern = Regex::new("^([a-z0-9]*?)(?:build|enable|with)?(?:unit)?test(?:s|ing)?$");
    let prefix = pattern
        .ok()
        .and_then(|pattern| Some(pattern.captures(&option)?[1].to_owned()));
    prefix.is_some_and(|prefix| prefix.is_empty() || project.contains(&prefix))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_projects_own_switch_for_all_tests_is_turned_on() {
        for option in [
            "BUILD_TESTING",
            "tests",
            "MY_QUEUE_BUILD_TESTS",
            "queue_enable_unit_tests",
        ] {
            assert!(super::is_enable_tests_option(option, "libmy-queue"), "{option}");
        }
        for option in [
            "gtest_build_tests",
            "QUEUE_ENABLE_SLOW_TESTS",
            "BUILD_LATEST",
            "QUEUE_TEST_ONLINE",
        ] {
            assert!(!super::is_enable_tests_option(option, "libmy-queue"), "{option}");
        }
    }
}
