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
use super::project::{self, CorpusProject, ProjectLanguage};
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
    pub fn to_absolute(&self) -> Result<Places> {
        Ok(Places {
            dist: std::path::absolute(&self.dist)?,
            cache: std::path::absolute(&self.cache)?,
        })
    }
}

/// The instrumentation of a build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuildInstrumentation {
    Native,
    Tsan22,
    Tsan23,
    Deadheat,
}

/// A test's command line and its environment.
#[derive(Clone, Debug)]
pub struct CorpusTestCommand {
    pub command: Vec<String>,
    pub environment: BTreeMap<String, String>,
}

impl CorpusTestCommand {
    /// The same test command with one more environment variable.
    pub fn with_env_var(mut self, name: &str, value: impl Into<String>) -> CorpusTestCommand {
        self.environment.insert(name.into(), value.into());
        self
    }
}

/// The result of compiling a project. The error holds the compiler's messages.
type CompilationResult = Result<(), String>;

/// One corpus project's directory in the cache, with its unpacked sources, the mutants that are inserted into them, and their builds.
pub struct ProjectBuildDirectory<'a> {
    pub project: &'a CorpusProject,
    pub places: &'a Places,
    directory: PathBuf,
    /// The text of each mutated file before the mutants were inserted.
    originals: BTreeMap<String, String>,
    /// The mutants that no compiler has rejected, by their numbers.
    mutants: BTreeMap<usize, Mutant>,
}

impl<'a> ProjectBuildDirectory<'a> {
    /// Downloads the projects if necessary, and makes these builds. Rust has no builds with ThreadSanitizer.
    pub fn prepare_and_build_all(
        projects: &'a [CorpusProject],
        places: &'a Places,
        builds: &[BuildInstrumentation],
    ) -> Result<Vec<ProjectBuildDirectory<'a>>> {
        let needs = projects.iter().flat_map(|project| &project.needs).map(String::as_str);
        let missing = lacking(&Vec::from_iter(BTreeSet::from_iter(needs.chain(["cmake"]))));
        ensure!(missing.is_empty(), "run as root: apt-get install {}", missing.join(" "));
        let open = |project| {
            ProjectBuildDirectory::prepare_and_build(project, places, builds).with_context(|| project.name.clone())
        };
        // Every build runs to its end, so that an error in one project does not waste those of the others.
        let opened: Vec<_> = projects.par_iter().with_max_len(1).map(open).collect();
        opened.into_iter().collect()
    }

    fn prepare_and_build(
        project: &'a CorpusProject,
        places: &'a Places,
        builds: &[BuildInstrumentation],
    ) -> Result<ProjectBuildDirectory<'a>> {
        let mut workspace = ProjectBuildDirectory {
            project,
            places,
            directory: places.cache.join("projects").join(&project.name),
            originals: BTreeMap::new(),
            mutants: BTreeMap::new(),
        };
        workspace.unpack_sources()?;
        workspace.find_mutants()?;
        for &build in builds {
            while let Err(messages) = workspace.build_test_programs(build)? {
                workspace.drop_uncompilable_mutants(&messages)?;
            }
        }
        Ok(workspace)
    }

    fn source_directory(&self) -> PathBuf {
        self.directory.join("source")
    }

    fn output_directory(&self, build: BuildInstrumentation) -> PathBuf {
        self.directory.join(format!("{build:?}").to_lowercase())
    }

    fn unpack_sources(&self) -> Result<()> {
        let project = self.project;
        let inputs = (format!("{:?}", project.source), &project.prepare, &project.mutate);
        if let Some(stamp) = BuildInputsStamp::clear_directory_if_outdated(&self.directory, inputs)? {
            fs::create_dir(self.source_directory())?;
            source::download_and_unpack(&project.source, &self.places.cache, &self.source_directory())?;
            source::run_and_capture_stdout(
                Command::new("sh")
                    .args(["-ec", &project.prepare])
                    .current_dir(self.source_directory()),
            )?;
            let mut originals = BTreeMap::new();
            let manifest = (project.language == ProjectLanguage::Rust).then(|| cargo::MANIFEST_FILE_NAME.to_owned());
            for file in source::files_matching_globs(&self.source_directory(), &project.mutate)?
                .into_iter()
                .chain(manifest)
            {
                let text = String::from_utf8_lossy(&fs::read(self.source_directory().join(&file))?).into_owned();
                originals.insert(file, text);
            }
            fs::write(self.directory.join("originals.json"), serde_json::to_vec(&originals)?)?;
            stamp.mark_up_to_date()?;
        }
        Ok(())
    }

    fn find_mutants(&mut self) -> Result<()> {
        self.originals = serde_json::from_slice(&fs::read(self.directory.join("originals.json"))?)?;
        let mut all = Vec::new();
        for (file, text) in self
            .originals
            .iter()
            .filter(|(file, _)| *file != cargo::MANIFEST_FILE_NAME)
        {
            all.extend(rewrite::find_mutants_in_file(self.project, file, text)?);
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
    fn drop_uncompilable_mutants(&mut self, messages: &str) -> Result<()> {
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
    fn write_mutated_sources(&self) -> Result<u64> {
        let mut hasher = DefaultHasher::new();
        for (file, original) in &self.originals {
            let own = self.mutants.iter().filter(|(_, mutant)| mutant.file == *file);
            let text = match file.as_str() {
                cargo::MANIFEST_FILE_NAME => cargo::manifest_for_mutant_build(self.project, original)?,
                _ => mutant::insert_mutants(original, own.map(|(number, mutant)| (*number, mutant))),
            };
            text.hash(&mut hasher);
            if fs::read(self.source_directory().join(file))? != text.as_bytes() {
                fs::write(self.source_directory().join(file), text)?;
            }
        }
        Ok(hasher.finish())
    }

    fn build_test_programs(&self, build: BuildInstrumentation) -> Result<CompilationResult> {
        let sources = self.write_mutated_sources()?;
        match (self.project.language, build) {
            (ProjectLanguage::Rust, BuildInstrumentation::Tsan22 | BuildInstrumentation::Tsan23) => Ok(Ok(())),
            (ProjectLanguage::Rust, _) => cargo::build_rust_tests(self, build, sources),
            (ProjectLanguage::C | ProjectLanguage::Cxx, _) => clang::build_c_or_cxx_tests(self, build, sources),
        }
    }

    /// The hashes of deadheat's compiler pass and of its runtime library, if this build uses them.
    fn pass_and_runtime_hashes(&self, build: BuildInstrumentation) -> Result<[Option<blake3::Hash>; 2]> {
        let hash = |part: &str| {
            let file = self.places.dist.join(part);
            let contents = fs::read(&file).with_context(|| format!("{} is missing; `make` builds it", file.display()));
            contents.map(|contents| Some(blake3::hash(&contents)))
        };
        Ok(match build {
            BuildInstrumentation::Deadheat => [hash(part::PASS)?, hash(part::RUNTIME)?],
            _ => [None; 2],
        })
    }

    /// The name of the mutant with this number.
    pub fn mutant_name(&self, number: usize) -> Option<String> {
        self.mutants.get(&number).map(Mutant::name)
    }

    /// The command and environment that run a test of this build, with one mutant enabled or none.
    pub fn test_command(
        &self,
        build: BuildInstrumentation,
        test: &str,
        mutant: Option<&str>,
    ) -> Result<CorpusTestCommand> {
        let words = shlex::split(test).with_context(|| format!("`{test}` has an open quote"))?;
        let tree = self.source_directory().to_string_lossy().into_owned();
        let mut command: Vec<String> = words.iter().map(|word| word.replace("$SOURCE", &tree)).collect();
        command[0] = self
            .output_directory(build)
            .join(&command[0])
            .to_string_lossy()
            .into_owned();
        let number = match mutant {
            Some(name) => {
                let known = self.mutants.iter().find(|(_, mutant)| mutant.name() == name);
                *known.with_context(|| format!("the build has no mutant {name}"))?.0
            }
            None => 0,
        };
        let environment = self.project.environment.clone();
        Ok(CorpusTestCommand { command, environment }.with_env_var("MUTANT", format!("{number:05}")))
    }
}

/// The path of a file of the small support library that the mutated sources call to find out which mutant is enabled.
fn mutant_runtime_path(file: &str) -> PathBuf {
    project::corpus_directory().join("runtime").join(file)
}

/// A file with the hash of the inputs from which a directory was made, so that the directory is made again only when they change.
struct BuildInputsStamp {
    file: PathBuf,
    hash: String,
}

impl BuildInputsStamp {
    /// Empties a directory that was not made from these inputs, and returns the stamp to write once it is made.
    fn clear_directory_if_outdated(directory: &Path, inputs: impl Hash) -> Result<Option<BuildInputsStamp>> {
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
        Ok(Some(BuildInputsStamp { file, hash }))
    }

    fn mark_up_to_date(self) -> Result<()> {
        Ok(fs::write(self.file, self.hash)?)
    }
}
