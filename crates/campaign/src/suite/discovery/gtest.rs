//! The test cases of a GoogleTest executable.

use super::framework::{Case, Cases};
use crate::suite::native;
use deadheat_confirm::Program;

const FILTER: &str = "--gtest_filter=";

pub(super) fn cases(program: &Program, arguments: &[&str]) -> Cases {
    let filter = arguments.iter().rev().find_map(|word| word.strip_prefix(FILTER));
    if filter.is_some_and(|filter| !filter.is_empty() && !filter.contains(['*', '?', ':', '-'])) {
        return Cases::One;
    }
    let Some((0, listing)) = native::list(program, &["--gtest_list_tests"]) else {
        return Cases::Unknown;
    };
    let runs_disabled = arguments.contains(&"--gtest_also_run_disabled_tests");
    let shared = arguments.iter().filter(|word| !word.starts_with(FILTER));
    Cases::listed(parse(&listing).into_iter().map(|name| {
        let selection = format!("{FILTER}{name}");
        Case {
            arguments: shared.clone().map(Into::into).chain([selection.into()]).collect(),
            is_disabled: !runs_disabled && name.split(['.', '/']).any(|part| part.starts_with("DISABLED_")),
            name,
        }
    }))
}

/// A listing has a line `Suite.` for each suite and an indented line for each of its tests. Both may end in a comment.
fn parse(listing: &str) -> Vec<String> {
    let (mut names, mut suite) = (Vec::new(), None);
    for line in listing.lines() {
        let text = line.split("  # ").next().unwrap_or_default().trim_end();
        let is_name = |text: &&str| !text.is_empty() && !text.contains(' ');
        match (text.strip_prefix("  ").filter(is_name), suite) {
            (Some(test), Some(suite)) => names.push(format!("{suite}{test}")),
            _ if is_name(&text) && text.ends_with('.') => suite = Some(text),
            _ => {}
        }
    }
    names
}

#[cfg(test)]
mod tests {
    #[test]
    fn comments_and_other_output_are_ignored() {
        let listing = "Running main() from gtest_main.cc\n  loaded\nCache.\n  Hit\nSome/Sizes.\n  Fill/0  # GetParam() = 1\n\
                       Typed/0.  # TypeParam = unsigned int\n  Works\nAll done.\n";
        assert_eq!(
            super::parse(listing),
            ["Cache.Hit", "Some/Sizes.Fill/0", "Typed/0.Works"]
        );
    }
}
