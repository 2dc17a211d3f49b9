//! The options and the test with which a finding was made, so that `deadheat verify` can use them again.
//!
//! They are stored under the finding's replay token, which names one execution of one build with one input.
//!
//! A store may come from someone else, so stored options alone must not run a check command or turn off isolation. Giving such an option
//! therefore also writes a marker file to the user's own cache, and a stored option applies only if its marker exists.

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

/// The options and the test with which a finding was made, stored so that `deadheat verify` can use them again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Remembered {
    /// The command-line options that a configuration file can also set.
    pub command_line: CommandLine,
    /// The shell command of `--check`, which runs after each run.
    pub check: Option<String>,
    /// Whether `--expect-output same` was given.
    pub same_output: bool,
    /// Whether `--no-isolation` was given.
    pub no_isolation: bool,
    /// The value of `--memory-model`.
    pub memory_model: MemoryModel,
    /// The value of `--max-spurious`.
    pub max_spurious: u32,
    /// The value of `--switch`: the probability of a thread switch at a scheduling point, in units of 1/1024.
    pub switch: u32,
    /// The test that showed the finding, if it was found in a test suite.
    pub test: Option<RememberedTest>,
    /// The number of threads that the program started under the default schedule; 0 if that is not known.
    pub threads: usize,
}

/// The options as given on the command line, before a configuration file adds its defaults. Paths are absolute.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CommandLine {
    /// Where the configuration file is.
    pub configuration: Configuration,
    /// The value of `--effort`, or the effort that `--require-exhaustive` implies.
    pub effort: Option<Effort>,
    /// The value of `--timeout`.
    pub timeout: Option<Duration>,
    /// The file given with `--suppressions`.
    pub suppressions: Option<PathBuf>,
    /// The file given with `--baseline`.
    pub baseline: Option<PathBuf>,
}

/// Which configuration file a command uses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Configuration {
    /// No configuration file is used.
    Ignored,
    /// The configuration file at this path is used.
    File(PathBuf),
    /// The first configuration file in or above these directories is used, or else the first in or above the current directory.
    Nearest(Vec<PathBuf>),
}

impl Default for Configuration {
    fn default() -> Configuration {
        Configuration::Nearest(Vec::new())
    }
}

/// The stored description of the test of a suite that showed a finding.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RememberedTest {
    /// The test's name in reports.
    pub name: String,
    /// The command that the test was split from, or else the test's executable.
    pub group: String,
    /// The test's CTest labels or Meson suites.
    pub labels: Vec<String>,
    /// The build system's test whose script started this test, if any.
    pub script: Option<String>,
    /// The test's entry in a build system's list of tests.
    pub listing: Option<Listing>,
    /// Whether the test's search was limited by its share of the suite's default budget of work, instead of by a time budget.
    pub had_price: bool,
    /// Whether the test started its threads but also reported that it was skipped.
    pub skipped_in_part: bool,
    /// The total duration of the test's runs, in seconds.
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

/// A stored option that runs a command or turns off isolation, and so applies only if this user has given it before.
#[derive(Clone, Copy, Debug)]
pub enum Privilege<'a> {
    /// This shell command runs after each run.
    Check(&'a str),
    /// Runs use the real file system.
    NoIsolation,
}

impl Remembered {
    fn privileged_options(&self) -> impl Iterator<Item = Privilege<'_>> {
        let check = self.check.as_deref().map(Privilege::Check);
        check
            .into_iter()
            .chain(self.no_isolation.then_some(Privilege::NoIsolation))
    }

    /// Merges these options with the `earlier` ones for the same execution. A command also reports the findings that earlier commands
    /// stored for its build, which its own options might not have shown, so the options that first found an execution are kept.
    fn merged_with_earlier(mut self, earlier: Remembered) -> Remembered {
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

fn store_key_of_finding(finding: &Finding) -> Option<Subject> {
    let token = finding.replay.as_deref()?;
    Some(Subject::Execution(Fnv::default().text(token).number()))
}

impl Store {
    /// Stores the options with which the findings of one hunt were made.
    pub fn save_finding_options(
        &self,
        report: &Report,
        hunt: &HandedOn,
        mut how: Remembered,
    ) -> Result<(), StoreError> {
        how.threads = hunt.threads;
        let subjects: Vec<Subject> = report.findings.iter().filter_map(store_key_of_finding).collect();
        let program = u64::from_str_radix(&report.program.hash, 16).unwrap_or_default();
        if subjects.is_empty() {
            return Ok(());
        }
        if let Some(input) = self.input(program, hunt.input)? {
            for mark in how
                .privileged_options()
                .filter_map(|privilege| self.privilege_marker_path(privilege, &input))
            {
                // Without the mark, `verify` asks for the option.
                let _ = std::fs::create_dir_all(mark.with_file_name("")).and_then(|()| std::fs::write(mark, ""));
            }
        }
        self.together(|| {
            subjects.into_iter().try_for_each(|subject| {
                let earlier = self.load_json_note(subject)?.into_iter();
                self.save_json_note(subject, &earlier.fold(how.clone(), Remembered::merged_with_earlier))
            })
        })
    }

    /// The stored options with which a finding was made. `None` if an older version stored the finding or its hunt was killed.
    pub fn load_finding_options(&self, finding: &Finding) -> Result<Option<Remembered>, StoreError> {
        store_key_of_finding(finding).map_or(Ok(None), |subject| self.load_json_note(subject))
    }

    /// Whether this user has passed the privileged option (a check command, or no isolation) on a command line with this store and input
    /// before.
    pub fn was_privilege_granted(&self, privilege: Privilege<'_>, input: &Input) -> bool {
        self.privilege_marker_path(privilege, input)
            .is_some_and(|mark| mark.exists())
    }

    fn privilege_marker_path(&self, privilege: Privilege<'_>, input: &Input) -> Option<PathBuf> {
        let store = self.directory()?.canonicalize().ok()?;
        let what = (&input.file, &input.args, &input.directory, &input.setup, &input.client);
        let hash = blake3::hash(format!("{:?}", (privilege, store, what)).as_bytes());
        Some(user_cache::directory().ok()?.join("granted").join(hash.to_string()))
    }
}
