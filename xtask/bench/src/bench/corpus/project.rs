//! The project definitions (recipes) in `benches/corpus/projects`: where a project comes from, how it is built, and which tests it runs.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::layout;

/// The directory of the corpus in the repository.
pub fn corpus_directory() -> PathBuf {
    layout::root().join("benches/corpus")
}

/// The language of the code that is mutated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub enum ProjectLanguage {
    C,
    #[serde(rename = "C++")]
    Cxx,
    Rust,
}

impl fmt::Display for ProjectLanguage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ProjectLanguage::C => "C",
            ProjectLanguage::Cxx => "C++",
            ProjectLanguage::Rust => "Rust",
        })
    }
}

/// The part of the corpus that a project belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Half {
    /// For daily work.
    Tuning,
    /// Only for published figures. Its misses are never listed.
    Check,
}

/// The package from which a corpus project's sources are downloaded.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UpstreamPackage {
    /// The upstream archive of a source package of Debian 13, as `NAME_VERSION`.
    Debian(String),
    /// A crate, as `NAME@VERSION`.
    Crate(String),
}

/// The definition of one corpus project: where it comes from, how it is built, and which tests it runs. benches/README.md describes the
/// keys.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct CorpusProject {
    #[serde(skip)]
    pub name: String,
    pub language: ProjectLanguage,
    pub half: Half,
    pub source: UpstreamPackage,
    /// Debian packages that the build needs.
    #[serde(default)]
    pub needs: Vec<String>,
    /// A shell script that runs once in the unpacked sources, to configure them or to make inputs.
    #[serde(default)]
    pub prepare: String,
    /// Patterns for the files that get mutants.
    pub mutate: Vec<String>,
    /// Functions that lock a mutex, although their names do not say so.
    #[serde(default)]
    pub locks: Vec<String>,
    /// Maps each of the project's own atomic functions to its counterpart with relaxed ordering, which a mutant calls instead.
    #[serde(default)]
    pub relaxed: BTreeMap<String, String>,
    /// Options of the C or C++ compiler, or of `cargo test`.
    #[serde(default)]
    pub flags: Vec<String>,
    /// Options of the linker.
    #[serde(default)]
    pub libraries: Vec<String>,
    /// Patterns for the sources that every program is linked with.
    #[serde(default)]
    pub sources: Vec<String>,
    /// Patterns for the further sources of each C or C++ program.
    #[serde(default)]
    pub programs: BTreeMap<String, Vec<String>>,
    /// The crate's development dependencies that its selected tests need. The others are removed.
    #[serde(default)]
    pub dev_dependencies: Vec<String>,
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// Whether this project's tests run in a test suite of their own, because they would change how deadheat runs the other projects'
    /// tests.
    #[serde(default)]
    pub own_suite: bool,
    /// Each test is a program's name and its arguments. `$SOURCE` stands for the directory of the sources.
    pub tests: Vec<String>,
}

impl CorpusProject {
    /// The names of the programs that the project's tests run, sorted and without duplicates.
    pub fn test_program_names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.tests.iter().filter_map(|test| test.split(' ').next()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

/// Loads the definitions of all corpus projects, in the order of their names.
pub fn load_all_projects() -> Result<Vec<CorpusProject>> {
    let mut projects = Vec::new();
    for entry in fs::read_dir(corpus_directory().join("projects"))? {
        let path = entry?.path();
        let recipe = toml::from_str(&fs::read_to_string(&path)?).with_context(|| path.display().to_string())?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        projects.push(CorpusProject { name, ..recipe });
    }
    projects.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(projects)
}
