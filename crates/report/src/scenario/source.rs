//! Builds a regression test that runs one fixed scenario, from the source of the generated test that found it.

use crate::frame::Frame;
use crate::source::Sources;
use std::path::{Path, PathBuf};

/// The maximum number of lines that are copied from a generated test.
const MAX_COPIED_TEST_LINES: usize = 200;
const INDENT: &str = "    ";

/// Copies the test statement between these `lines` of `file`, and inserts `.scenario(..)` before its `.run()`. A relative `file` is looked
/// up in the directories of `frames`, then in `directory` and its ancestors, since cargo names files relative to the workspace but runs
/// tests in their package.
pub fn regression_test(
    file: &str,
    lines: (u32, u32),
    scenario: &str,
    frames: &[&Frame],
    directory: &Path,
) -> Option<String> {
    let compiled = frames
        .iter()
        .map(|frame| frame.path())
        .filter(|path| path.ends_with(file));
    let mut places = compiled.chain(directory.ancestors().map(|directory| directory.join(file)));
    let path: PathBuf = places.find(|path| path.is_file())?;
    let mut sources = Sources::default();
    let source = sources.lines("", path.to_str()?)?.get(..lines.1 as usize)?;
    // GCC gives the last line of a constructor.
    let mut before = (0..source.len().min(lines.0 as usize))
        .rev()
        .take(MAX_COPIED_TEST_LINES);
    let first = before.find(|at| ["Test", "Pair"].iter().any(|name| source[*at].contains(name)))?;
    test_source_with_scenario(
        Some(&source[first..]).filter(|lines| lines.len() <= MAX_COPIED_TEST_LINES)?,
        scenario,
        file.ends_with(".rs"),
    )
}

fn test_source_with_scenario(lines: &[String], scenario: &str, is_rust: bool) -> Option<String> {
    let margin = |line: &String| line.len() - line.trim_start_matches([' ', '\t']).len();
    let (common, indent) = (margin(lines.first()?), if is_rust { INDENT } else { "" });
    let mut lines = Vec::from_iter(
        lines
            .iter()
            .map(|line| format!("{indent}{}", line[margin(line).min(common)..].trim_end())),
    );
    let last = lines.pop()?;
    let (before, _) = last.rsplit_once(".run(")?;
    let separator = if before.trim().is_empty() {
        format!("\n{before}")
    } else {
        String::new()
    };
    lines.push(format!("{before}.scenario({scenario:?}){separator}.run();"));
    let statement = lines.join("\n");
    Some(if is_rust {
        format!("#[test]\nfn regression() {{\n{statement}\n}}")
    } else {
        statement
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scenario_comes_before_run() {
        let lines = |text: &str| Vec::from_iter(text.lines().map(String::from));
        assert_eq!(
            test_source_with_scenario(
                &lines("\t\tTest::new(f)\n\t\t\t.op(\"a\", g)\n\t\t\t.run()"),
                "a() | a()",
                true
            )
            .unwrap(),
            "#[test]\nfn regression() {\n    Test::new(f)\n    \t.op(\"a\", g)\n    \t.scenario(\"a() | a()\")\n    \t.run();\n}"
        );
        assert_eq!(
            test_source_with_scenario(&lines("  test(f).run();"), "a()", false).unwrap(),
            "test(f).scenario(\"a()\").run();"
        );
        assert_eq!(test_source_with_scenario(&lines("edited since"), "a()", true), None);
    }
}
