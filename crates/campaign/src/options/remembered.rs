//! The options and the test with which a finding was made, so that `deadheat verify` can use them again.
//!
//! They are stored under the finding's replay token, which names one execution of one build with one input.
//!
//! A store may come from someone else, and a replay neither runs a check nor leaves the isolation by itself. So whoever gives such
//! an option also gets a mark in their own cache, and a stored option counts only with its mark.

use crate::predict::earlier::HandedOn;
use crate::program::hash::Fnv;
use crate::program::input::Input;
use crate::store::{Store, StoreError, Subject};
use deadheat_confirm::user_cache;
use deadheat_model::weak::MemoryModel;
use deadheat_planner::Effort;
use deadheat_report::{Finding, Report};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

/// How a finding was made.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Remembered {
    /// The options that a configuration file can have too.
    pub command_line: CommandLine,
    /// `--check`.
    pub check: Option<String>,
    /// `--expect-output same`.
    pub same_output: bool,
    /// `--no-isolation`.
    pub no_isolation: bool,
    /// `--memory-model`.
    pub memory_model: MemoryModel,
    /// `--max-spurious`.
    pub max_spurious: u32,
    /// `--switch`, in 1/1024.
    pub switch: u32,
    /// The test of a suite that has shown it.
    pub test: Option<RememberedTest>,
    /// The threads that the program started under the default schedule; 0 if that is not known.
    pub threads: usize,
}

/// What the command line has, before a configuration file adds its defaults. Paths are absolute.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandLine {
    /// Where the configuration file is.
    pub configuration: Configuration,
    /// `--effort`, or the one that `--require-exhaustive` implies.
    pub effort: Option<Effort>,
    /// `--timeout`.
    pub timeout: Option<Duration>,
    /// `--suppressions`.
    pub suppressions: Option<PathBuf>,
    /// `--baseline`.
    pub baseline: Option<PathBuf>,
}

/// Which configuration file a command uses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Configuration {
    /// None.
    Ignored,
    /// This file.
    File(PathBuf),
    /// The first one in or above these directories, and then the current one.
    Nearest(Vec<PathBuf>),
}

impl Default for Configuration {
    fn default() -> Configuration {
        Configuration::Nearest(Vec::new())
    }
}

/// A test of a suite.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RememberedTest {
    /// Its name in reports.
    pub name: String,
    /// The command that it was split from, or else its executable.
    pub group: String,
    /// Its CTest labels or Meson suites.
    pub labels: Vec<String>,
    /// The build system's test whose script has started it.
    pub script: Option<String>,
    /// Its entry in a build system's list of tests.
    pub listing: Option<Listing>,
    /// Its search had a share of the suite's price in place of a budget.
    pub had_price: bool,
    /// It started its threads, and also reported that it skips itself.
    pub skipped_in_part: bool,
    /// The seconds that all its runs took.
    pub seconds: f64,
}

/// Where a build system lists a test.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Listing {
    /// The build directory.
    pub directory: PathBuf,
    /// The configuration of a multi-configuration build.
    pub configuration: Option<String>,
    /// The build system's name of the test.
    pub name: String,
}

/// A stored option that does more than a replay would.
#[derive(Clone, Copy, Debug)]
pub enum Privilege<'a> {
    /// This shell command runs after each run.
    Check(&'a str),
    /// Runs use the real file system.
    NoIsolation,
}

impl Remembered {
    fn privileges(&self) -> impl Iterator<Item = Privilege<'_>> {
        let check = self.check.as_deref().map(Privilege::Check);
        check
            .into_iter()
            .chain(self.no_isolation.then_some(Privilege::NoIsolation))
    }

    /// A hunt also reports the stored findings of its build, which its own options might not have shown. So the options
    /// that an execution was first found with stay.
    fn after(mut self, earlier: Remembered) -> Remembered {
        self.check = earlier.check.or(self.check);
        self.same_output |= earlier.same_output;
        self.max_spurious = self.max_spurious.max(earlier.max_spurious);
        self.command_line.effort = self.command_line.effort.max(earlier.command_line.effort);
        Remembered {
            memory_model: earlier.memory_model,
            switch: earlier.switch,
            test: self.test.or(earlier.test),
            ..self
        }
    }
}

fn subject(finding: &Finding) -> Option<Subject> {
    let token = finding.replay.as_deref()?;
    Some(Subject::Execution(Fnv::default().text(token).number()))
}

impl Store {
    /// Keeps how the findings of one hunt were made.
    pub fn remember(&self, report: &Report, hunt: &HandedOn, mut how: Remembered) -> Result<(), StoreError> {
        how.threads = hunt.threads;
        let subjects: Vec<Subject> = report.findings.iter().filter_map(subject).collect();
        let program = u64::from_str_radix(&report.program.hash, 16).unwrap_or_default();
        if subjects.is_empty() {
            return Ok(());
        }
        if let Some(input) = self.input(program, hunt.input)? {
            for mark in how.privileges().filter_map(|privilege| self.mark(privilege, &input)) {
                // Without the mark, `verify` asks for the option.
                let _ = std::fs::create_dir_all(mark.with_file_name("")).and_then(|()| std::fs::write(mark, ""));
            }
        }
        self.together(|| {
            subjects.into_iter().try_for_each(|subject| {
                let earlier = self.note(subject)?.into_iter();
                self.save_note(subject, &earlier.fold(how.clone(), Remembered::after))
            })
        })
    }

    /// How a finding was made, unless an earlier version has stored it or its hunt was killed.
    pub fn remembered(&self, finding: &Finding) -> Result<Option<Remembered>, StoreError> {
        subject(finding).map_or(Ok(None), |subject| self.note(subject))
    }

    /// Whether this user has given the option to a hunt with this store and input.
    pub fn was_granted(&self, privilege: Privilege<'_>, input: &Input) -> bool {
        self.mark(privilege, input).is_some_and(|mark| mark.exists())
    }

    fn mark(&self, privilege: Privilege<'_>, input: &Input) -> Option<PathBuf> {
        let store = self.directory()?.canonicalize().ok()?;
        let what = (&input.file, &input.args, &input.directory, &input.setup, &input.client);
        let hash = blake3::hash(format!("{:?}", (privilege, store, what)).as_bytes());
        Some(user_cache::directory().ok()?.join("granted").join(hash.to_string()))
    }
}
