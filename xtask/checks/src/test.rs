//! `cargo xtask test`: builds the installation that we ship, and runs the lint checks, the Rust tests and a cross-section of the test cases
//! in `cases/`.
//!
//! There are two builds, side by side: the installation, exactly as `make` builds it, and the test programs. Each test then
//! runs in a process of its own, in one queue with the cases. `--quick` is for `make check`: it installs the debug build of
//! the tool, and runs the unit tests, the compatibility tests and one case of each kind. `--long` adds the tests
//! in `long-tests.txt` and the other cases, for which `make test` has no time.

mod programs;

use std::error::Error;
use std::path::Path;
use std::thread;

use crate::cases::{self, Case};
use crate::layout::{self, part};
use crate::lint::{self, LintChecks};
use crate::queue::{self, Status, Task};
use crate::{Outcome, build};

const USAGE_MESSAGE: &str = "usage: cargo xtask test [--quick | --long] [--no-cases] [--filter TEXT] [-j N]";

/// The oldest clang for which deadheat has a compiler pass. It is Debian 13's default compiler.
const OLDEST_CLANG: &str = "clang-19";
/// The test cases that also run with the oldest supported clang. They cover C and C++, and each of deadheat's analyses that needs the
/// compiler pass.
const OLDEST_CLANG_CASES: [&str; 3] = [
    "c/paper/figure1.c",
    "cpp/guards/scope_ended.cpp",
    "c/juliet/global_12.c",
];

/// The Rust tests that only `--long` and `make test-full` run, one in each line.
const LONG_TEST_NAMES: &str = include_str!("../long-tests.txt");

/// Parts of the names of the tests that `--quick` runs.
const QUICK_TEST_NAME_PATTERNS: [&str; 3] = [" unit ", " released_layouts ", " compatibility::"];
/// The compatibility tests that `--quick` leaves out. They build cargo projects, and would take a quarter of its time.
const TESTS_EXCLUDED_FROM_QUICK: [&str; 2] = [
    "::cargo_deadheat_runs_with_every_option",
    "::a_released_copy_of_the_crate_works",
];

/// The crates whose tests need no installation of deadheat, so they can run while the installation is still being built.
const CRATES_TESTED_WITHOUT_INSTALL: [&str; 8] = [
    "detect",
    "dpor",
    "explore",
    "pairs",
    "planner",
    "points-to",
    "report",
    "schedule",
];

#[derive(Default)]
struct XtaskTestOptions {
    is_quick: bool,
    is_long: bool,
    has_no_cases: bool,
    /// Only tasks whose name contains this text are run.
    filter: String,
    workers: Option<usize>,
}

impl XtaskTestOptions {
    fn parse(arguments: &[String]) -> Option<XtaskTestOptions> {
        let (mut options, mut rest) = (XtaskTestOptions::default(), arguments.iter());
        while let Some(argument) = rest.next() {
            match argument.as_str() {
                "--quick" => options.is_quick = true,
                "--long" => options.is_long = true,
                "--no-cases" => options.has_no_cases = true,
                "--filter" => options.filter = rest.next()?.clone(),
                "-j" => options.workers = Some(rest.next()?.parse().ok().filter(|workers| *workers > 0)?),
                _ => return None,
            }
        }
        Some(options)
    }

    fn filter_selected_tasks<'a>(&self, mut tasks: Vec<Task<'a>>) -> Vec<Task<'a>> {
        tasks.retain(|task| task.name.contains(&self.filter));
        // A test that is asked for by its name runs however long it is.
        let runs_all = self.is_long || !self.filter.is_empty();
        tasks.retain(|task| runs_all || LONG_TEST_NAMES.lines().all(|name| name != task.name));
        tasks
    }
}

/// Runs `cargo xtask test`: builds deadheat, and runs the lint checks, the Rust tests and the test cases.
pub fn run_test_subcommand(arguments: &[String]) -> Outcome {
    let options = XtaskTestOptions::parse(arguments).ok_or(USAGE_MESSAGE)?;
    let dist = match options.is_quick {
        true => layout::target().join("check"),
        false => layout::dist(),
    };
    let (lint, cases, tool) = (LintChecks::new()?, cases::all()?, dist.join(part::TOOL));
    queue::run(options.workers.unwrap_or_else(queue::default_workers), |queue| {
        let add_cases = || {
            tasks_for_test_cases(&options, &cases, &tool).map(|tasks| queue.add(options.filter_selected_tasks(tasks)))
        };
        let install = || match options.is_quick {
            true => build::parts(&dist, &[]),
            false => build::installation(&dist).and_then(|()| add_cases()),
        };
        let (installed, tests) = thread::scope(|scope| {
            let installing = scope.spawn(|| install().map_err(|error| error.to_string()));
            let built = lint.build_tests_with_clippy(queue);
            queue.add(options.filter_selected_tasks(lint.tasks_except_clippy()));
            let mut tests = built.and_then(|cargo_output| Ok(programs::tasks_for_rust_tests(&cargo_output, &dist)?));
            if let (Ok(tests), false) = (&mut tests, options.is_quick) {
                let is_early = |test: &mut Task<'_>| {
                    CRATES_TESTED_WITHOUT_INSTALL
                        .iter()
                        .any(|name| test.name.split(' ').next() == Some(name))
                };
                queue.add(
                    options.filter_selected_tasks(tests.extract_if(.., is_early).chain([doc_tests_task()]).collect()),
                );
            }
            (installing.join().expect("the build does not panic"), tests)
        });
        let mut tests = tests?;
        installed?;
        if options.is_quick {
            build::place(&layout::target().join("debug/deadheat"), &tool)?;
            add_cases()?;
            let is_among = |test: &Task<'_>, parts: &[&str]| parts.iter().any(|part| test.name.contains(part));
            tests.retain(|test| {
                is_among(test, &QUICK_TEST_NAME_PATTERNS) && !is_among(test, &TESTS_EXCLUDED_FROM_QUICK)
            });
        }
        queue.add(options.filter_selected_tasks(tests));
        Ok(())
    })
}

fn tasks_for_test_cases<'a>(
    options: &XtaskTestOptions,
    cases: &'a [Case],
    tool: &'a Path,
) -> Result<Vec<Task<'a>>, Box<dyn Error>> {
    let choices = match (options.has_no_cases, options.is_quick) {
        (true, _) => Vec::new(),
        (false, true) => vec![vec!["--smoke"]],
        (false, false) => {
            let with_oldest = OLDEST_CLANG_CASES.map(|case| vec!["--clang", OLDEST_CLANG, "--filter", case]);
            let mut varied = vec!["--varied"];
            varied.extend((!options.is_long).then_some("--cross-section"));
            [&[varied], &with_oldest[..]].concat()
        }
    };
    let mut tasks = Vec::new();
    for words in choices {
        let choice = cases::Options::parse(&Vec::from_iter(words.into_iter().map(String::from)))?;
        tasks.extend(cases::tasks(cases, &choice, tool)?);
    }
    Ok(tasks)
}

fn doc_tests_task() -> Task<'static> {
    Task::new("doc tests", || {
        Status::from_running_command(lint::cargo_with_clippy().args(["test", "--workspace", "--doc", "--quiet"]))
    })
}
