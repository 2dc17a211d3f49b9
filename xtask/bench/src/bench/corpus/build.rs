//! A project's directory in the cache: its sources with all mutants, and their builds.
//!
//! Each step leaves a stamp with a hash of its inputs, and is repeated only if those have changed.

mod cargo;
mod clang;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use rayon::prelude::*;
use regex_lite::Regex;

use super::mutant::{self, Mutant};
use super::project::{self, Language, Project};
use super::{rewrite, source};
use crate::layout::{self, part};
use crate::real::sources::lacking;

/// The directories that a measurement uses.
#[derive(clap::Args)]
pub struct Places {
    /// The installation to measure
    #[arg(long, global = true, value_name = "DIR", default_value_os_t = layout::dist())]
    pub dist: PathBuf,
    /// Sources, builds and reports
    #[arg(long, global = true, value_name = "DIR", default_value_os_t = layout::target().join("corpus"))]
    pub cache: PathBuf,
}

impl Places {
    /// The same directories, for commands that run elsewhere.
    pub fn absolute(&self) -> Result<Places> {
        Ok(Places {
            dist: std::path::absolute(&self.dist)?,
            cache: std::path::absolute(&self.cache)?,
        })
    }
}

/// The instrumentation of a build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Build {
    Native,
    Tsan22,
    Tsan23,
    Deadheat,
}

/// A test's command line and its environment.
#[derive(Clone, Debug)]
pub struct Launch {
    pub command: Vec<String>,
    pub environment: BTreeMap<String, String>,
}

impl Launch {
    /// The same command with one more variable.
    pub fn with(mut self, name: &str, value: impl Into<String>) -> Launch {
        self.environment.insert(name.into(), value.into());
        self
    }
}

/// The compiler's messages, if it has rejected the sources.
type Compiled = Result<(), String>;

/// The prepared sources of one project.
pub struct Workspace<'a> {
    pub project: &'a Project,
    pub places: &'a Places,
    directory: PathBuf,
    /// The text of each mutated file before the rewriting.
    originals: BTreeMap<String, String>,
    /// The mutants that no compiler has rejected, by their numbers.
    mutants: BTreeMap<usize, Mutant>,
}

impl<'a> Workspace<'a> {
    /// Downloads the projects if necessary, and makes these builds. Rust has no builds with ThreadSanitizer.
    pub fn open_all(projects: &'a [Project], places: &'a Places, builds: &[Build]) -> Result<Vec<Workspace<'a>>> {
        let needs = projects.iter().flat_map(|project| &project.needs).map(String::as_str);
        let missing = lacking(&Vec::from_iter(BTreeSet::from_iter(needs.chain(["cmake"]))));
        ensure!(missing.is_empty(), "run as root: apt-get install {}", missing.join(" "));
        let open = |project| Workspace::open(project, places, builds).with_context(|| project.name.clone());
        // Every build runs to its end, so that an error in one project does not waste those of the others.
        let opened: Vec<_> = projects.par_iter().with_max_len(1).map(open).collect();
        opened.into_iter().collect()
    }

    fn open(project: &'a Project, places: &'a Places, builds: &[Build]) -> Result<Workspace<'a>> {
        let mut workspace = Workspace {
            project,
            places,
            directory: places.cache.join("projects").join(&project.name),
            originals: BTreeMap::new(),
            mutants: BTreeMap::new(),
        };
        workspace.unpack()?;
        workspace.find_mutants()?;
        for &build in builds {
            while let Err(messages) = workspace.build(build)? {
                workspace.reject(&messages)?;
            }
        }
        Ok(workspace)
    }

    fn tree(&self) -> PathBuf {
        self.directory.join("source")
    }

    fn output(&self, build: Build) -> PathBuf {
        self.directory.join(format!("{build:?}").to_lowercase())
    }

    fn unpack(&self) -> Result<()> {
        let project = self.project;
        let inputs = (format!("{:?}", project.source), &project.prepare, &project.mutate);
        if let Some(stamp) = Stamp::if_outdated(&self.directory, inputs)? {
            fs::create_dir(self.tree())?;
            source::unpack(&project.source, &self.places.cache, &self.tree())?;
            source::run(
                Command::new("sh")
                    .args(["-ec", &project.prepare])
                    .current_dir(self.tree()),
            )?;
            let mut originals = BTreeMap::new();
            let manifest = (project.language == Language::Rust).then(|| cargo::MANIFEST.to_owned());
            for file in source::matching(&self.tree(), &project.mutate)?
                .into_iter()
                .chain(manifest)
            {
                let text = String::from_utf8_lossy(&fs::read(self.tree().join(&file))?).into_owned();
                originals.insert(file, text);
            }
            fs::write(self.directory.join("originals.json"), serde_json::to_vec(&originals)?)?;
            stamp.write()?;
        }
        Ok(())
    }

    fn find_mutants(&mut self) -> Result<()> {
        self.originals = serde_json::from_slice(&fs::read(self.directory.join("originals.json"))?)?;
        let mut all = Vec::new();
        for (file, text) in self.originals.iter().filter(|(file, _)| *file != cargo::MANIFEST) {
            all.extend(rewrite::mutants(self.project, file, text)?);
        }
        let rejected = fs::read_to_string(self.directory.join("rejected")).unwrap_or_default();
        let rejected: BTreeSet<&str> = rejected.lines().collect();
        self.mutants = (1..)
            .zip(all)
            .filter(|(_, mutant)| !rejected.contains(&*mutant.name()))
            .collect();
        Ok(())
    }

    /// Removes the mutants in the lines that a compiler's errors name, or else in those that its notes name.
    fn reject(&mut self, messages: &str) -> Result<()> {
        let place = Regex::new(r"(?m)^(\S+?):(\d+):\d+: (error|note)")?;
        for level in ["error", "note"] {
            let named = place.captures_iter(messages).filter(|parts| &parts[3] == level);
            let lines: BTreeSet<(PathBuf, usize)> = named
                .filter_map(|parts| Some((parts[1].into(), parts[2].parse().ok()?)))
                .collect();
            let is_named = |mutant: &Mutant| {
                let source = &self.originals[&mutant.file];
                lines
                    .iter()
                    .any(|(file, line)| file.ends_with(&mutant.file) && mutant.changes_line(source, *line))
            };
            let removed = self.mutants.extract_if(.., |_, mutant| is_named(mutant));
            let names: String = removed.map(|(_, mutant)| mutant.name() + "\n").collect();
            if !names.is_empty() {
                let file = self.directory.join("rejected");
                return Ok(fs::write(
                    &file,
                    fs::read_to_string(&file).unwrap_or_default() + &names,
                )?);
            }
        }
        bail!("the sources do not compile:\n{messages}")
    }

    /// Writes the sources with their mutants, and returns a hash of them.
    fn write_sources(&self) -> Result<u64> {
        let mut hasher = DefaultHasher::new();
        for (file, original) in &self.originals {
            let own = self.mutants.iter().filter(|(_, mutant)| mutant.file == *file);
            let text = match file.as_str() {
                cargo::MANIFEST => cargo::manifest(self.project, original)?,
                _ => mutant::apply(original, own.map(|(number, mutant)| (*number, mutant))),
            };
            text.hash(&mut hasher);
            if fs::read(self.tree().join(file))? != text.as_bytes() {
                fs::write(self.tree().join(file), text)?;
            }
        }
        Ok(hasher.finish())
    }

    fn build(&self, build: Build) -> Result<Compiled> {
        let sources = self.write_sources()?;
        match (self.project.language, build) {
            (Language::Rust, Build::Tsan22 | Build::Tsan23) => Ok(Ok(())),
            (Language::Rust, _) => cargo::build(self, build, sources),
            (Language::C | Language::Cxx, _) => clang::build(self, build, sources),
        }
    }

    /// Hashes of the part of deadheat that compiles, and of the part that is linked, if this build uses them.
    fn deadheat_parts(&self, build: Build) -> Result<[Option<blake3::Hash>; 2]> {
        let hash = |part: &str| {
            let file = self.places.dist.join(part);
            let contents = fs::read(&file).with_context(|| format!("{} is missing; `make` builds it", file.display()));
            contents.map(|contents| Some(blake3::hash(&contents)))
        };
        Ok(match build {
            Build::Deadheat => [hash(part::PASS)?, hash(part::RUNTIME)?],
            _ => [None; 2],
        })
    }

    /// The name of the mutant with this number.
    pub fn mutant_name(&self, number: usize) -> Option<String> {
        self.mutants.get(&number).map(Mutant::name)
    }

    /// How to run a test of this build, with one mutant or none.
    pub fn launch(&self, build: Build, test: &str, mutant: Option<&str>) -> Result<Launch> {
        let words = shlex::split(test).with_context(|| format!("`{test}` has an open quote"))?;
        let tree = self.tree().to_string_lossy().into_owned();
        let mut command: Vec<String> = words.iter().map(|word| word.replace("$SOURCE", &tree)).collect();
        command[0] = self.output(build).join(&command[0]).to_string_lossy().into_owned();
        let number = match mutant {
            Some(name) => {
                let known = self.mutants.iter().find(|(_, mutant)| mutant.name() == name);
                *known.with_context(|| format!("the build has no mutant {name}"))?.0
            }
            None => 0,
        };
        let environment = self.project.environment.clone();
        Ok(Launch { command, environment }.with("MUTANT", format!("{number:05}")))
    }
}

/// A file of the runtime that the rewritten sources call.
fn runtime(file: &str) -> PathBuf {
    project::directory().join("runtime").join(file)
}

/// The record that a directory was made from certain inputs.
struct Stamp {
    file: PathBuf,
    hash: String,
}

impl Stamp {
    /// Empties a directory that was not made from these inputs, and returns the stamp to write once it is made.
    fn if_outdated(directory: &Path, inputs: impl Hash) -> Result<Option<Stamp>> {
        let mut hasher = DefaultHasher::new();
        inputs.hash(&mut hasher);
        let (file, hash) = (directory.join("stamp"), hasher.finish().to_string());
        if fs::read_to_string(&file).is_ok_and(|stored| stored == hash) {
            return Ok(None);
        }
        if directory.exists() {
            fs::remove_dir_all(directory)?;
        }
        fs::create_dir_all(directory)?;
        Ok(Some(Stamp { file, hash }))
    }

    fn write(self) -> Result<()> {
        Ok(fs::write(self.file, self.hash)?)
    }
}
