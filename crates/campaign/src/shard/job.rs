//! The job that shards share: its units of work, and what identifies it.

use super::Shard;
use super::split::{self, Unit};
use super::times::Times;
use crate::program::hash::Fnv;
use crate::program::input::hash_file;
use crate::suite::test_case::{Test, file_name};
use deadheat_confirm::Program;
pub use deadheat_report::notice::Work;
use object::Object;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The start of [`Job::split`] for a launched test.
const LAUNCHED: &str = "launched ";

/// A file's name and a hash of its version. Checkouts may lie at different paths, so the directory is left out.
pub type Build = (String, String);

/// A job that is not split yet.
#[derive(Clone, Debug)]
pub struct Whole {
    /// What is split.
    pub work: Work,
    /// The units, in the order of a run without shards.
    pub units: Vec<Unit>,
    /// The files that are run or scanned.
    pub builds: BTreeSet<Build>,
    /// What else all shards must agree in.
    settings: String,
}

/// What the shards of one job have in common.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// What is split.
    pub work: Work,
    /// The number of shards.
    pub count: u32,
    /// The files that are run or scanned.
    pub builds: BTreeSet<Build>,
    /// Hash of all units and their shards.
    pub split: String,
}

/// The part of a job that one shard does.
#[derive(Clone, Debug)]
pub struct Part {
    /// The shard.
    pub shard: Shard,
    /// The job.
    pub job: Job,
    /// Its units, with their positions among all, ascending.
    pub units: Vec<(usize, Unit)>,
    /// The number of all units.
    pub all: usize,
}

impl Whole {
    /// The selected tests of a suite.
    pub fn of_tests(tests: &[&Test]) -> Whole {
        let programs = tests.iter().map(|test| &test.program);
        Whole::of_programs(Work::Tests, tests.iter().map(|test| test.name.clone()), programs)
    }

    /// A list of inputs.
    pub fn of_inputs(inputs: &[Program]) -> Whole {
        Whole::of_programs(Work::Inputs, inputs.iter().map(input_name), inputs)
    }

    /// One hunt, whose seeds begin with this one.
    pub fn of_seeds(program: &Program, seed: u64) -> Whole {
        Whole {
            settings: format!("{} {seed}", input_name(program)),
            ..Whole::of_programs(Work::Seeds, [], [program])
        }
    }

    /// The files of a scan. Every shard reads those of the `core`, and a slice of the `others`.
    pub fn of_files(core: &[PathBuf], others: &[PathBuf]) -> Whole {
        let here = std::env::current_dir().unwrap_or_default();
        let name = |path: &Path| path.strip_prefix(&here).unwrap_or(path).to_string_lossy().into_owned();
        let unit = |path: &PathBuf| Unit {
            name: name(path),
            weight: path.metadata().map_or(0, |file| file.len()),
        };
        let units: Vec<Unit> = others.iter().map(unit).collect();
        // To hash the files of all slices would cost each shard as much as reading the whole program.
        let sizes = units.iter().map(|unit| (unit.name.clone(), unit.weight.to_string()));
        let hashes = core.iter().map(|path| (name(path), version(path)));
        Whole {
            work: Work::Files,
            builds: hashes.chain(sizes).collect(),
            units,
            settings: String::new(),
        }
    }

    fn of_programs<'p>(
        work: Work,
        names: impl IntoIterator<Item = String>,
        programs: impl IntoIterator<Item = &'p Program>,
    ) -> Whole {
        let mut programs: Vec<&Program> = programs.into_iter().collect();
        programs.sort_by_key(|program| &program.file);
        programs.dedup_by_key(|program| &program.file);
        let build = |program: &Program| (file_name(program), version(&program.file));
        Whole {
            work,
            units: names.into_iter().map(|name| Unit { name, weight: 1 }).collect(),
            builds: programs.into_iter().map(build).collect(),
            settings: String::new(),
        }
    }

    /// One shard's part.
    pub fn part(&self, shard: Shard, times: &Times) -> Part {
        let split = match self.work {
            Work::Files => split::by_directory,
            _ => split::balanced,
        };
        let shards = split(&times.weigh(&self.units), shard.count);
        let mut assigned: Vec<(&str, u32)> = self.units.iter().map(|unit| &*unit.name).zip(shards.clone()).collect();
        assigned.sort_unstable();
        let mut hash = Fnv::default();
        hash.text(&self.settings);
        for (name, index) in assigned {
            hash.text(name).bytes(&index.to_le_bytes());
        }
        let own = (0..self.units.len()).filter(|unit| shards[*unit] == shard.index);
        Part {
            shard,
            job: Job {
                work: self.work,
                count: shard.count,
                builds: self.builds.clone(),
                split: hash.hex(),
            },
            units: own.map(|unit| (unit, self.units[unit].clone())).collect(),
            all: self.units.len(),
        }
    }
}

impl Job {
    /// Whether it is one test that a harness has launched. Any number of such jobs can be merged.
    pub fn is_launched(&self) -> bool {
        self.split.starts_with(LAUNCHED)
    }
}

impl Part {
    /// All tests of the launched command with this name.
    pub fn launched(name: &str, tests: &[&Test]) -> Part {
        let mut part = Whole::of_tests(tests).part(Shard { index: 1, count: 1 }, &Times::default());
        part.job.split = format!("{LAUNCHED}{name}");
        part
    }

    /// Whether the unit at this position is the shard's.
    pub fn has(&self, position: usize) -> bool {
        self.units.binary_search_by_key(&position, |unit| unit.0).is_ok()
    }

    /// The shard's items, of a list with one item for each unit.
    pub fn select<T>(&self, all: Vec<T>) -> Vec<T> {
        let own = all.into_iter().enumerate().filter(|(position, _)| self.has(*position));
        own.map(|(_, item)| item).collect()
    }
}

/// The name of an input as a unit of work.
pub(super) fn input_name(program: &Program) -> String {
    let mut hash = Fnv::default();
    for argument in program.args.iter().map(Path::new) {
        let relative = argument.strip_prefix(&program.directory).unwrap_or(argument);
        hash.bytes(relative.as_os_str().as_bytes()).bytes(&[0xff]);
    }
    format!("input {}", hash.bytes(&program.stdin).hex())
}

/// The linker's build id, which is quick to read, or else a hash of the file. Empty if the file is missing.
fn version(path: &Path) -> String {
    let build_id = || {
        let file = object::ReadCache::new(std::fs::File::open(path).ok()?);
        let id = object::File::parse(&file).ok()?.build_id().ok()??;
        Some(Fnv::default().bytes(id).number())
    };
    let hash = build_id().or_else(|| hash_file(path).ok());
    hash.map(|hash| format!("{hash:016x}")).unwrap_or_default()
}
