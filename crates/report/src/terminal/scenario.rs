//! Prints the scenario of a finding in a generated test: the calls that each thread made, and a regression test for them.

use super::style::{BOLD, LINE_NUMBER_STYLE, paint};
use crate::reading::printable;
use crate::scenario::Scenario;
use std::fmt::{Result, Write};

/// The maximum number of lines of a regression test that is copied into the report.
const MAX_PRINTED_TEST_LINES: usize = 20;

/// Writes the calls that the threads of a generated test made, and the results that serial runs of those calls allow.
pub fn write(out: &mut String, scenario: &Scenario) -> Result {
    writeln!(out, "  {}", paint(BOLD, "scenario:"))?;
    scenario
        .call_table_lines()
        .iter()
        .try_for_each(|line| writeln!(out, "    {line}"))?;
    let allowed = scenario.serial_result_lines();
    if !allowed.is_empty() {
        writeln!(out, "  {}", paint(BOLD, "serial runs allow:"))?;
    }
    allowed.iter().try_for_each(|line| writeln!(out, "    {line}"))?;
    scenario
        .explain_serial_mismatch()
        .iter()
        .try_for_each(|line| writeln!(out, "  {line}"))
}

/// Writes a regression test that the user can paste. The caller must not escape control characters in `scenario`, since that would escape
/// the test's line breaks.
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
        .filter(|test| test.lines().count() <= MAX_PRINTED_TEST_LINES)
    else {
        let line = printable(&format!(".scenario({:?})", scenario.text));
        return writeln!(out, "  to test only this scenario, add before `.run()`: {line}");
    };
    writeln!(out, "  {}", paint(BOLD, "a test of only this scenario:"))?;
    test.lines()
        .try_for_each(|line| writeln!(out, "    {}", paint(LINE_NUMBER_STYLE, printable(line))))
}
