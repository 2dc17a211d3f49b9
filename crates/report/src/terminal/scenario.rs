//! The scenario of a finding in a generated test.

use super::style::{BOLD, GUTTER, paint};
use crate::reading::printable;
use crate::scenario::Scenario;
use std::fmt::{Result, Write};

/// A longer test is not copied into the report.
const MAX_TEST_LINES: usize = 20;

/// Its calls, and what serial runs allow.
pub fn write(out: &mut String, scenario: &Scenario) -> Result {
    writeln!(out, "  {}", paint(BOLD, "scenario:"))?;
    scenario
        .table()
        .iter()
        .try_for_each(|line| writeln!(out, "    {line}"))?;
    let allowed = scenario.serial_results();
    if !allowed.is_empty() {
        writeln!(out, "  {}", paint(BOLD, "serial runs allow:"))?;
    }
    allowed.iter().try_for_each(|line| writeln!(out, "    {line}"))?;
    scenario
        .real_time()
        .iter()
        .try_for_each(|line| writeln!(out, "  {line}"))
}

/// The test to paste. `scenario` is not sanitised, since that would escape its line ends.
pub fn write_test(out: &mut String, id: &str, scenario: &Scenario) -> Result {
    if scenario
        .source
        .as_ref()
        .is_some_and(|source| source.file.ends_with(".rs"))
    {
        writeln!(
            out,
            "  a test that needs no deadheat: cargo deadheat reproduce {}",
            printable(id)
        )?;
    }
    let Some(test) = scenario
        .test
        .as_ref()
        .filter(|test| test.lines().count() <= MAX_TEST_LINES)
    else {
        let line = printable(&format!(".scenario({:?})", scenario.text));
        return writeln!(out, "  to test only this scenario, add before `.run()`: {line}");
    };
    writeln!(out, "  {}", paint(BOLD, "a test of only this scenario:"))?;
    test.lines()
        .try_for_each(|line| writeln!(out, "    {}", paint(GUTTER, printable(line))))
}
