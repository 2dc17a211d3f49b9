//! The recipes of `benches/corpus/projects`: where a project comes from, how it is built, and which tests it runs.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::layout;

/// The directory of the corpus in the repository.
pub fn directory() -> PathBuf {
    layout::root().join("benches/corpus")
}

/// The language of the code that is mutated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub enum Language {
    C,
    #[serde(rename = "C++")]
    Cxx,
    Rust,
}

impl fmt::Display for Language {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Language::C => "C",
            Language::Cxx => "C++",
            Language::Rust => "Rust",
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

/// A package of a registry.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// The upstream archive of a source package of Debian 13, as `NAME_VERSION`.
    Debian(String),
    /// A crate, as `NAME@VERSION`.
    Crate(String),
}

/// The recipe of one project. benches/README.md describes the keys.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Project {
    #[serde(skip)]
    pub name: String,
    pub language: Language,
    pub half: Half,
    pub source: Source,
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
    /// For each of the project's own atomic operations, the one without ordering.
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
    /// Whether its tests form suites of their own, because they would change how deadheat runs the others.
    #[serde(default)]
    pub own_suite: bool,
    /// Each test is a program's name and its arguments. `$SOURCE` stands for the directory of the sources.
    pub tests: Vec<String>,
}

impl Project {
    /// The names of the programs that its tests run.
    pub fn test_programs(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.tests.iter().filter_map(|test| test.split(' ').next()).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

/// Every project, in the order of their names.
pub fn load_all() -> Result<Vec<Project>> {
    let mut projects = Vec::new();
    for entry in fs::read_dir(directory().join("projects"))? {
        let path = entry?.path();
        let recipe = toml::from_str(&fs::read_to_string(&path)?).with_context(|| path.display().to_string())?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        projects.push(Project { name, ..recipe });
    }
    projects.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(projects)
}
