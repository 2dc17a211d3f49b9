//! The job that shards share: its units of work, and what identifies it.

use super::ShardId;
use super::split::{self, ShardWorkUnit};
use super::times::WorkUnitDurations;
use crate::program::hash::Fnv;
use crate::program::input::hash_file;
use crate::suite::test_case::{SuiteTest, executable_file_name};
use deadheat_confirm::Program;
pub use deadheat_report::notice::Work;
use object::Object;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The prefix of [`ShardedJob::split`] for a single test that an external test harness has launched.
const EXTERNAL_HARNESS_JOB_PREFIX: &str = "launched ";

/// A file's name and a hash of its version. Checkouts may lie at different paths, so the directory is left out.
pub type FileNameAndVersion = (String, String);

/// A job (tests, inputs, seeds or files to scan) before it is split into shards.
#[derive(Clone, Debug)]
pub struct Whole {
    /// The kind of work that is split: tests, inputs, seeds or files.
    pub work: Work,
    /// The units of work, in the order of a run without shards.
    pub units: Vec<ShardWorkUnit>,
    /// The files that are run or scanned.
    pub builds: BTreeSet<FileNameAndVersion>,
    /// Further settings that must be equal in all shards, as text that goes into the job's hash.
    settings: String,
}

/// The description that all shards of one job have in common, by which their results are recognised as belonging together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardedJob {
    /// The kind of work that is split: tests, inputs, seeds or files.
    pub work: Work,
    /// The number of shards.
    pub count: u32,
    /// The files that are run or scanned.
    pub builds: BTreeSet<FileNameAndVersion>,
    /// A hash of all units of work and the shard that each is assigned to.
    pub split: String,
}

/// The part of a job that one shard does.
#[derive(Clone, Debug)]
pub struct ShardAssignment {
    /// The shard that does this part.
    pub shard: ShardId,
    /// The job that this part belongs to.
    pub job: ShardedJob,
    /// The shard's units of work, each with its position in the whole job, in ascending order.
    pub units: Vec<(usize, ShardWorkUnit)>,
    /// The number of units of work in the whole job.
    pub total_units: usize,
}

impl Whole {
    /// Creates a job whose units of work are the selected tests of a suite.
    pub fn from_tests(tests: &[&SuiteTest]) -> Whole {
        let programs = tests.iter().map(|test| &test.program);
        Whole::from_programs(Work::Tests, tests.iter().map(|test| test.name.clone()), programs)
    }

    /// Creates a job whose units of work are these inputs.
    pub fn of_inputs(inputs: &[Program]) -> Whole {
        Whole::from_programs(Work::Inputs, inputs.iter().map(unit_name_of_input), inputs)
    }

    /// Creates a job for a single hunt, whose random seeds are divided among the shards, starting from `seed`.
    pub fn of_seeds(program: &Program, seed: u64) -> Whole {
        Whole {
            settings: format!("{} {seed}", unit_name_of_input(program)),
            ..Whole::from_programs(Work::Seeds, [], [program])
        }
    }

    /// Creates a job for a static scan. Every shard reads the files in `core`, and a slice of the `others`.
    pub fn from_scan_files(core: &[PathBuf], others: &[PathBuf]) -> Whole {
        let here = std::env::current_dir().unwrap_or_default();
        let name = |path: &Path| path.strip_prefix(&here).unwrap_or(path).to_string_lossy().into_owned();
        let unit = |path: &PathBuf| ShardWorkUnit {
            name: name(path),
            weight: path.metadata().map_or(0, |file| file.len()),
        };
        let units: Vec<ShardWorkUnit> = others.iter().map(unit).collect();
        // To hash the files of all slices would cost each shard as much as reading the whole program.
        let sizes = units.iter().map(|unit| (unit.name.clone(), unit.weight.to_string()));
        let hashes = core.iter().map(|path| (name(path), build_id_or_hash(path)));
        Whole {
            work: Work::Files,
            builds: hashes.chain(sizes).collect(),
            units,
            settings: String::new(),
        }
    }

    fn from_programs<'p>(
        work: Work,
        names: impl IntoIterator<Item = String>,
        programs: impl IntoIterator<Item = &'p Program>,
    ) -> Whole {
        let mut programs: Vec<&Program> = programs.into_iter().collect();
        programs.sort_by_key(|program| &program.file);
        programs.dedup_by_key(|program| &program.file);
        let build = |program: &Program| (executable_file_name(program), build_id_or_hash(&program.file));
        Whole {
            work,
            units: names
                .into_iter()
                .map(|name| ShardWorkUnit { name, weight: 1 })
                .collect(),
            builds: programs.into_iter().map(build).collect(),
            settings: String::new(),
        }
    }

    /// Computes the part of the job that `shard` does, balanced by the `times` of an earlier run.
    pub fn assignment_for(&self, shard: ShardId, times: &WorkUnitDurations) -> ShardAssignment {
        let split = match self.work {
            Work::Files => split::assign_by_directory,
            _ => split::assign_by_weight,
        };
        let shards = split(&times.weight_by_duration(&self.units), shard.count);
        let mut assigned: Vec<(&str, u32)> = self.units.iter().map(|unit| &*unit.name).zip(shards.clone()).collect();
        assigned.sort_unstable();
        let mut hash = Fnv::default();
        hash.text(&self.settings);
        for (name, index) in assigned {
            hash.text(name).bytes(&index.to_le_bytes());
        }
        let own = (0..self.units.len()).filter(|unit| shards[*unit] == shard.index);
        ShardAssignment {
            shard,
            job: ShardedJob {
                work: self.work,
                count: shard.count,
                builds: self.builds.clone(),
                split: hash.hex(),
            },
            units: own.map(|unit| (unit, self.units[unit].clone())).collect(),
            total_units: self.units.len(),
        }
    }
}

impl ShardedJob {
    /// Whether this job is a single test that an external harness has launched. Any number of such jobs can be merged.
    pub fn is_externally_launched(&self) -> bool {
        self.split.starts_with(EXTERNAL_HARNESS_JOB_PREFIX)
    }
}

impl ShardAssignment {
    /// Creates a one-shard job with all tests of the command `name`, which an external harness has launched.
    pub fn for_external_harness(name: &str, tests: &[&SuiteTest]) -> ShardAssignment {
        let mut part =
            Whole::from_tests(tests).assignment_for(ShardId { index: 1, count: 1 }, &WorkUnitDurations::default());
        part.job.split = format!("{EXTERNAL_HARNESS_JOB_PREFIX}{name}");
        part
    }

    /// Whether the unit of work at this position in the whole job belongs to this shard.
    pub fn contains_unit(&self, position: usize) -> bool {
        self.units.binary_search_by_key(&position, |unit| unit.0).is_ok()
    }

    /// Keeps this shard's items from `all`, which has one item for each unit of work in the whole job.
    pub fn select<T>(&self, all: Vec<T>) -> Vec<T> {
        let own = all
            .into_iter()
            .enumerate()
            .filter(|(position, _)| self.contains_unit(*position));
        own.map(|(_, item)| item).collect()
    }
}

/// The name that identifies an input among a job's units of work: a hash of the program's arguments and standard input.
pub(super) fn unit_name_of_input(program: &Program) -> String {
    let mut hash = Fnv::default();
    for argument in program.args.iter().map(Path::new) {
        let relative = argument.strip_prefix(&program.directory).unwrap_or(argument);
        hash.bytes(relative.as_os_str().as_bytes()).bytes(&[0xff]);
    }
    format!("input {}", hash.bytes(&program.stdin).hex())
}

/// The linker's build id, which is quick to read, or else a hash of the file. Empty if the file is missing.
fn build_id_or_hash(path: &Path) -> String {
    let build_id = || {
        let file = object::ReadCache::new(std::fs::File::open(path).ok()?);
        let id = object::File::parse(&file).ok()?.build_id().ok()??;
        Some(Fnv::default().bytes(id).number())
    };
    let hash = build_id().or_else(|| hash_file(path).ok());
    hash.map(|hash| format!("{hash:016x}")).unwrap_or_default()
}
