//! One trial: a tool makes inputs from the seed for some time, and a third build counts the branches that they take.

use std::error::Error;
use std::ffi::OsString;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};

use super::subjects::Subject;
use crate::layout::{self, part};
use crate::real::{sources, steps};

/// What makes inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tool {
    /// AFL++ as it comes, with `afl-clang-fast`.
    Afl,
    /// `deadheat explore -j 1` as it comes.
    Explore,
}

impl Tool {
    /// Both.
    pub const ALL: [Tool; 2] = [Tool::Afl, Tool::Explore];

    /// On the command line, and of its build.
    pub fn name(self) -> &'static str {
        match self {
            Tool::Afl => "afl",
            Tool::Explore => "explore",
        }
    }
}

/// What a trial came to.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trial {
    pub program: String,
    pub tool: Tool,
    /// The tool's seed of chance.
    pub number: u32,
    pub seconds: u32,
    pub date: String,
    /// Sides of branches in the package's files, as `llvm-cov` counts them at `-O0`.
    pub branches: u64,
    /// Those that the inputs take.
    pub covered: u64,
}

/// A program with its sources and its seed, in a directory of its own.
pub struct Place<'a> {
    subject: &'a Subject,
    directory: PathBuf,
    source: PathBuf,
}

impl Place<'_> {
    /// Gets the sources, and makes the seed and the build that counts.
    pub fn new(subject: &Subject) -> Result<Place<'_>, Box<dyn Error>> {
        let directory = layout::target().join("bench/explore").join(subject.name);
        let source = sources::unpacked(subject.package, &directory)?;
        let seed = format!("mkdir -p seeds; {} > seeds/seed", subject.seed);
        steps::run(&directory, &Vec::new(), &seed, "seed")?;
        let place = Place {
            subject,
            directory,
            source,
        };
        let flags = "-O0 -fprofile-instr-generate -fcoverage-mapping";
        place.build("counting", ["clang-22", "clang++-22"].map(|c| format!("{c} {flags}")))?;
        Ok(place)
    }

    /// Builds the program for a tool.
    pub fn build_for(&self, tool: Tool) -> Result<(), Box<dyn Error>> {
        let own = |name| format!("{} {name}", layout::dist().join(part::TOOL).display());
        let compilers = match tool {
            Tool::Afl => ["afl-clang-fast", "afl-clang-fast++"].map(String::from),
            Tool::Explore => ["cc", "c++"].map(own),
        };
        self.build(tool.name(), compilers.map(|compiler| compiler + " -g -O2"))
    }

    fn build(&self, name: &str, [c, cxx]: [String; 2]) -> Result<(), Box<dyn Error>> {
        let environment = vec![
            ("CC", c.into()),
            ("CXX", cxx.into()),
            ("DRIVERS", layout::root().join("benches/explore")),
            ("OUT", self.directory.join(name)),
        ];
        steps::run(&self.source, &environment, self.subject.build, name)?;
        Ok(())
    }

    /// Makes a trial. What the tool wrote stays in the directory `TOOL-NUMBER`.
    pub fn trial(&self, tool: Tool, number: u32, seconds: u32) -> Result<Trial, Box<dyn Error>> {
        let work = self.directory.join(format!("{}-{number}", tool.name()));
        let _ = fs::remove_dir_all(&work);
        fs::create_dir_all(&work)?;
        let (command, inputs) = match tool {
            Tool::Afl => (
                format!(
                    "AFL_NO_UI=1 AFL_SKIP_CPUFREQ=1 AFL_NO_AFFINITY=1 AFL_I_DONT_CARE_ABOUT_MISSING_CRASHES=1 \
                     afl-fuzz -i ../seeds -o out -s {number} -V {seconds}"
                ),
                "out/default/queue",
            ),
            Tool::Explore => (
                format!(
                    "\"$TOOL\" explore -q -j 1 --seed {number} --budget {seconds}s --exit-code 0 --store store \
                     --stdin ../seeds/seed --export out"
                ),
                "out",
            ),
        };
        let command = format!("{command} -- ../{}", tool.name());
        let environment = vec![("TOOL", layout::dist().join(part::TOOL))];
        steps::run(&work, &environment, &command, "trial")?;
        let entries = fs::read_dir(work.join(inputs))?.flatten().map(|entry| match tool {
            Tool::Afl => entry.path(),
            Tool::Explore => entry.path().join("stdin"),
        });
        let (branches, covered) = self.count(entries.filter(|path| path.is_file()), &work)?;
        Ok(Trial {
            program: self.subject.name.into(),
            tool,
            number,
            seconds,
            date: crate::bench::table::date(),
            branches,
            covered,
        })
    }

    /// Sides of branches, and those that these inputs take. An input that crashes, or runs for a second, counts for nothing.
    fn count(&self, inputs: impl Iterator<Item = PathBuf>, work: &Path) -> Result<(u64, u64), Box<dyn Error>> {
        let program = self.directory.join("counting");
        for input in inputs {
            let mut run = Command::new("timeout");
            run.arg("1").arg(&program);
            run.env("LLVM_PROFILE_FILE", work.join("%m.profraw")).current_dir(work);
            run.stdin(File::open(input)?).stdout(Stdio::null());
            run.stderr(Stdio::null()).status()?;
        }
        let merge = "llvm-profdata-22 merge *.profraw -o counts";
        steps::run(work, &Vec::new(), merge, "merge")?;
        let mut profile = OsString::from("--instr-profile=");
        profile.push(work.join("counts"));
        let mut export = Command::new("llvm-cov-22");
        export.args(["export", "--summary-only"]).arg(profile);
        let summary = export.arg(&program).arg(&self.source).output()?;
        let summary: serde_json::Value = serde_json::from_slice(&summary.stdout)?;
        let number = |name: &str| summary["data"][0]["totals"]["branches"][name].as_u64();
        Ok(number("count")
            .zip(number("covered"))
            .ok_or("llvm-cov counted no branches")?)
    }
}
