//! The test cases of a Boost.Test executable.
//!
//! Boost's listing ignores `--run_test`, so the filters are applied here, by the rules of `deduce_run_status` in Boost's `framework.ipp`. A
//! case runs in one process with the cases that it depends on, which Boost adds by itself.

use super::framework::{CaseListing, FrameworkTestCase, TestCaseExecutionStatus};
use super::wildcard;
use crate::suite::native;
use deadheat_confirm::Program;
use std::collections::{BTreeSet, HashMap};

/// The arguments with which a Boost.Test executable only prints information and runs no test.
pub(super) const INFO_ONLY_ARGUMENTS: &[&str] = &[
    "--list_content",
    "--list_content=HRF",
    "--list_content=DOT",
    "--list_labels",
    "--usage",
    "--version",
];
/// Options added to each case's command, each with the prefixes that show that the command already sets it. Boost's default report does not
/// say whether a precondition has skipped the case.
const DEFAULT_REPORT_OPTIONS: [(&str, &[&str]); 2] = [
    ("--report_level=short", &["-r", "--report_l"]),
    ("--color_output=no", &["-x", "--co", "--no_co"]),
];
/// The characters that have a meaning in a Boost.Test filter. Recent versions of Boost replace them in names.
const FILTER_SPECIAL_CHARS: [char; 7] = [':', '*', '@', '+', '!', '/', ','];

/// A Boost.Test command line, split into filters, other options and the test module's own arguments.
#[derive(Debug, Default, PartialEq, Eq)]
struct BoostCommandLine<'a> {
    filters: Vec<&'a str>,
    /// The Boost.Test options other than the filters.
    options: Vec<&'a str>,
    /// `--` and the words after it, which belong to the test module.
    custom: &'a [&'a str],
}

impl<'a> BoostCommandLine<'a> {
    fn from_arguments(program: &'a Program, arguments: &'a [&'a str]) -> BoostCommandLine<'a> {
        let end = arguments.iter().position(|word| *word == "--");
        let (own, custom) = arguments.split_at(end.unwrap_or(arguments.len()));
        let mut command = BoostCommandLine {
            custom,
            ..BoostCommandLine::default()
        };
        let mut words = own.iter().copied();
        while let Some(word) = words.next() {
            let (name, value) = word.split_once('=').unzip();
            // Boost accepts any unambiguous prefix of an option.
            match name.unwrap_or(word) {
                name if name == "-t" || name.starts_with("--ru") && "--run_test".starts_with(name) => {
                    command.filters.extend(value.or_else(|| words.next()));
                }
                _ => command.options.push(word),
            }
        }
        if command.filters.is_empty() {
            command.filters.extend(env_variable(program, "BOOST_TEST_RUN_FILTERS"));
        }
        command
    }
}

fn env_variable<'a>(program: &'a Program, name: &str) -> Option<&'a str> {
    program.environment.iter().find(|(known, _)| known == name)?.1.to_str()
}

/// A node of a Boost.Test executable's test tree: a test case or a test suite.
#[derive(Debug, Default)]
struct BoostTestUnit {
    /// The names from the outermost suite down to this unit; empty for the master suite.
    path: Vec<String>,
    labels: Vec<String>,
    is_suite: bool,
    is_enabled_by_default: bool,
    parent: Option<usize>,
    /// The index in the tree that follows this unit's last descendant.
    end: usize,
    dependencies: Vec<usize>,
}

/// The test cases and suites of a Boost.Test executable, in pre-order: each suite comes directly before its descendants.
struct BoostTestTree(Vec<BoostTestUnit>);

impl BoostTestTree {
    fn list_from_program(program: &Program, command: &BoostCommandLine<'_>) -> Option<BoostTestTree> {
        let bare = Program {
            args: Vec::new(),
            ..program.clone()
        };
        let arguments = [&["--list_content=DOT", "--report_sink=stdout"], command.custom].concat();
        match native::list(&bare, &arguments)? {
            (0, listing) => BoostTestTree::parse_dot_listing(&listing),
            _ => None,
        }
    }

    /// Parses Boost's test listing in Graphviz format, which is the only format with labels and dependencies.
    fn parse_dot_listing(listing: &str) -> Option<BoostTestTree> {
        let (mut units, mut open) = (Vec::<BoostTestUnit>::new(), Vec::<usize>::new());
        let (mut indices, mut dependencies) = (HashMap::new(), Vec::new());
        for line in listing.split_once("digraph G {")?.1.lines() {
            if line == "{" {
                units.last_mut()?.is_suite = true;
                open.push(units.len() - 1);
            } else if line == "}" {
                let Some(suite) = open.pop() else { break };
                units[suite].end = units.len();
            } else if let Some((edge, _)) = line.split_once("[color=red") {
                dependencies.push(edge.split_once(" -> ")?);
            } else if let Some((id, attributes)) = line.split_once("[shape=") {
                let (style, label) = attributes.strip_suffix("\"];")?.split_once(",label=\"")?;
                let (name, parent) = (label.split('|').next()?, open.last().copied());
                let labels = label.split_once("|labels:").map_or("", |(_, labels)| labels);
                indices.insert(id, units.len());
                units.push(BoostTestUnit {
                    path: parent.map_or(Vec::new(), |suite| [&units[suite].path[..], &[name.into()]].concat()),
                    labels: labels.split(" @").skip(1).map(String::from).collect(),
                    is_enabled_by_default: style.ends_with("color=green"),
                    parent,
                    end: units.len() + 1,
                    ..BoostTestUnit::default()
                });
            }
        }
        for (unit, dependency) in dependencies {
            units[*indices.get(unit)?].dependencies.push(*indices.get(dependency)?);
        }
        (open.is_empty() && !units.is_empty()).then_some(BoostTestTree(units))
    }

    fn cases_under_unit(&self, unit: usize) -> impl Iterator<Item = usize> {
        (unit..self.0[unit].end).filter(|index| !self.0[*index].is_suite)
    }

    /// The indices of the test cases and suites that `case`, or a suite that contains it, depends on.
    fn dependencies_of_case(&self, case: usize) -> impl Iterator<Item = usize> {
        let with_suites = std::iter::successors(Some(case), |unit| self.0[*unit].parent);
        with_suites.flat_map(|unit| self.0[unit].dependencies.iter().copied())
    }

    /// The cases that one filter names, by a label or by a path.
    fn cases_matching_filter(&self, filter: &str) -> Vec<usize> {
        let levels: Vec<&str> = filter.split('/').filter(|level| !level.is_empty()).collect();
        let has_name = |(level, name): (&&str, &String)| level.split(',').any(|one| wildcard::matches(one, name));
        let matches = |unit: &BoostTestUnit| match filter.strip_prefix('@') {
            Some(label) => unit.labels.iter().any(|own| own == label),
            None => unit.path.len() == levels.len() && levels.iter().zip(&unit.path).all(has_name),
        };
        let units = (0..self.0.len()).filter(|index| matches(&self.0[*index]));
        units.flat_map(|unit| self.cases_under_unit(unit)).collect()
    }

    /// Enables these cases and all that they depend on.
    fn enable_with_dependencies(&self, enabled: &mut BTreeSet<usize>, mut cases: Vec<usize>) {
        while let Some(case) = cases.pop() {
            if enabled.insert(case) {
                cases.extend(
                    self.dependencies_of_case(case)
                        .flat_map(|unit| self.cases_under_unit(unit)),
                );
            }
        }
    }

    /// Returns the cases that the filters ask for, and the subset of them that Boost runs.
    fn requested_and_running_cases(&self, filters: &[&str]) -> (BTreeSet<usize>, BTreeSet<usize>) {
        let filters = filters.iter().flat_map(|filter| filter.split(':'));
        let (disablers, enablers): (Vec<&str>, Vec<&str>) = filters
            .filter(|filter| !filter.is_empty())
            .partition(|filter| filter.starts_with('!'));
        let (mut asked, mut enabled) = (BTreeSet::new(), BTreeSet::new());
        if enablers.iter().all(|filter| filter.starts_with('+')) {
            asked.extend(self.cases_under_unit(0));
            enabled.extend(
                self.cases_under_unit(0)
                    .filter(|case| self.0[*case].is_enabled_by_default),
            );
        }
        for filter in enablers {
            self.enable_with_dependencies(&mut enabled, self.cases_matching_filter(filter.trim_start_matches('+')));
        }
        asked.extend(&enabled);
        for case in disablers
            .iter()
            .flat_map(|filter| self.cases_matching_filter(&filter[1..]))
        {
            asked.remove(&case);
            enabled.remove(&case);
        }
        // A case is skipped if it depends on a unit that does not run.
        loop {
            let is_missing = |unit| !self.cases_under_unit(unit).any(|case| enabled.contains(&case));
            let skipped = enabled
                .iter()
                .find(|case| self.dependencies_of_case(**case).any(is_missing));
            match skipped.copied() {
                Some(case) => enabled.remove(&case),
                None => return (asked, enabled),
            };
        }
    }

    fn full_name(&self, unit: usize) -> String {
        self.0[unit].path.join("/")
    }

    /// Builds the filter that runs one case. It excludes cases outside `running`, which a dependency on their suite would otherwise enable.
    fn filter_for_case(&self, case: usize, running: &BTreeSet<usize>) -> String {
        let mut needed = BTreeSet::new();
        self.enable_with_dependencies(&mut needed, vec![case]);
        let unwanted = needed.difference(running).filter(|other| **other != case);
        // An enabler changes nothing for Boost, but records that the case was disabled already.
        let own = match self.0[case].is_enabled_by_default {
            true => self.full_name(case),
            false => format!("{0}:+{0}", self.full_name(case)),
        };
        unwanted.fold(own, |filter, other| format!("{filter}:!{}", self.full_name(*other)))
    }
}

pub(super) fn list_test_cases(program: &Program, arguments: &[&str]) -> CaseListing {
    let command = BoostCommandLine::from_arguments(program, arguments);
    let can_be_named = |unit: &BoostTestUnit| unit.path.iter().all(|name| !name.contains(FILTER_SPECIAL_CHARS));
    let Some(tree) = BoostTestTree::list_from_program(program, &command).filter(|tree| tree.0.iter().all(can_be_named))
    else {
        return CaseListing::Unknown;
    };
    let (asked, running) = tree.requested_and_running_cases(&command.filters);
    // Boost rejects an option that is given twice.
    let is_given = |spelling: &&str| command.options.iter().any(|word| word.starts_with(spelling));
    let defaults = DEFAULT_REPORT_OPTIONS
        .iter()
        .filter(|(_, spellings)| !spellings.iter().any(is_given));
    let defaults: Vec<&str> = defaults.map(|(option, _)| *option).collect();
    CaseListing::from_listed_cases(asked.into_iter().map(|case| {
        let filter = format!("--run_test={}", tree.filter_for_case(case, &running));
        let own = [&[&*filter], &defaults[..], command.custom].concat();
        FrameworkTestCase {
            is_disabled: !running.contains(&case),
            ..FrameworkTestCase::with_arguments(&tree.full_name(case), &command.options, &own)
        }
    }))
}

/// The number of test cases that a command would run.
pub(super) fn count_selected_cases(program: &Program, arguments: &[&str]) -> Option<usize> {
    let command = BoostCommandLine::from_arguments(program, arguments);
    Some(
        BoostTestTree::list_from_program(program, &command)?
            .requested_and_running_cases(&command.filters)
            .1
            .len(),
    )
}

/// Whether the command names one disabled case, without a `+` filter that enables it. Boost runs such a case all the same.
pub(super) fn forces_disabled_case(program: &Program, arguments: &[&str]) -> bool {
    let command = BoostCommandLine::from_arguments(program, arguments);
    let [filter] = command.filters[..] else { return false };
    let is_disabled = |tree: BoostTestTree| {
        let is_named = |case: &usize| filter.split(':').next() == Some(&tree.full_name(*case));
        tree.cases_under_unit(0)
            .filter(is_named)
            .any(|case| !tree.0[case].is_enabled_by_default)
    };
    !filter.contains(":+") && BoostTestTree::list_from_program(program, &command).is_some_and(is_disabled)
}

/// Determines whether a Boost.Test run executed any case, from a setup error or report lines such as `1 test case out of 3 passed`.
pub(super) fn execution_from_output(output: &str) -> Option<TestCaseExecutionStatus> {
    let errors = ["no test cases matching filter", "test tree is empty"];
    if (errors.iter()).any(|error| output.contains(&format!("Test setup error: {error}"))) {
        return Some(TestCaseExecutionStatus::Nothing);
    }
    let is_count = |line: &&str| line.contains(" test case out of ") || line.contains(" test cases out of ");
    let counts: Vec<&str> = output.lines().filter(is_count).collect();
    let are_skipped = counts.iter().all(|line| line.ends_with(" skipped"));
    (!counts.is_empty()).then_some(if are_skipped {
        TestCaseExecutionStatus::Skipped
    } else {
        TestCaseExecutionStatus::Cases
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sample Boost.Test listing, in which `after` depends on the suite `s`, and `stranded` on the disabled case in that suite.
    const LISTING: &str = r#"digraph G {rankdir=LR;
tu1[shape=ellipse,peripheries=2,fontname=Helvetica,color=green,label="m"];
{
tu2[shape=Mrecord,fontname=Helvetica,color=green,label="s|t.cpp(1)|labels: @slow @io"];
tu1 -> tu2;
{
tu65536[shape=Mrecord,fontname=Helvetica,color=green,label="on|t.cpp(2)"];
tu65537[shape=Mrecord,fontname=Helvetica,color=yellow,label="off|t.cpp(3)"];
}
tu65538[shape=Mrecord,fontname=Helvetica,color=green,label="after|t.cpp(4)"];
tu65538 -> tu2[color=red,style=dotted,constraint=false];
tu65539[shape=Mrecord,fontname=Helvetica,color=green,label="stranded|t.cpp(5)"];
tu65539 -> tu65537[color=red,style=dotted,constraint=false];
}
}
"#;

    #[test]
    fn filters_select_what_boost_runs() {
        let tree = BoostTestTree::parse_dot_listing(LISTING).unwrap();
        for (filters, expected) in [
            (&[][..], "s/on after"),
            (&["@io"], "s/on s/off"),
            (&["s/*n,x"], "s/on"),
            (&["after:!s/off"], "s/on after"),
            (&["+s/off", "!after"], "s/on s/off stranded"),
            (&["!s"], ""),
            (&["on"], ""),
        ] {
            let running = tree
                .requested_and_running_cases(filters)
                .1
                .into_iter()
                .map(|case| tree.full_name(case));
            assert_eq!(Vec::from_iter(running).join(" "), expected, "{filters:?}");
        }
        assert_eq!(
            tree.filter_for_case(4, &tree.requested_and_running_cases(&[]).1),
            "after:!s/off"
        );
    }

    #[test]
    fn each_spelling_of_a_filter_is_found() {
        let program = Program::find("false".as_ref(), Vec::new()).unwrap();
        let words = ["-t", "a", "--run=b", "--random=1", "--run_test", "c", "--", "-t"];
        let expected = BoostCommandLine {
            filters: vec!["a", "b", "c"],
            options: vec!["--random=1"],
            custom: &["--", "-t"],
        };
        assert_eq!(BoostCommandLine::from_arguments(&program, &words), expected);
    }
}
