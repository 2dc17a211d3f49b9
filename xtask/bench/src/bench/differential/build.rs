//! Builds a project's test programs, with and without a mutation.
//!
//! Each variant has a tree of hard links to the sources, in which a mutant replaces one file. A mutant compiles only
//! the sources that include that file, and links the unmutated objects of the others. An object is compiled again when
//! its options, the mutation or the compiler pass change. Programs are always linked again, for the current runtime.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::project::{Mutant, Project, Test};
use super::{Action, Fallible, Options, Toolchain};
use crate::bench::verdict::link::{Driver, run_quietly};
use crate::layout;
use crate::real::sources;

/// The directory of the variant without a mutation.
const UNMUTATED: &str = "unmutated";

/// A project's place in the cache, locked against other runs of the benchmark.
pub struct Workspace<'a> {
    pub project: &'a Project,
    toolchain: Toolchain<'a>,
    directory: PathBuf,
    /// Identifies the build of the compiler pass. It is absent if objects of any build will do.
    pass: Option<u64>,
    _lock: File,
}

impl<'a> Workspace<'a> {
    pub fn open(project: &'a Project, toolchain: Toolchain<'a>, options: &Options) -> Fallible<Workspace<'a>> {
        let directory = options.cache.join(&project.name);
        fs::create_dir_all(&directory)?;
        let lock = File::create(directory.join("lock"))?;
        lock.lock()?;
        let compiles = matches!(options.action, Action::Hunt | Action::BuildOnly);
        let pass = match compiles && !options.keep_objects {
            true => Some(digest(fs::read(options.dist.join(layout::part::PASS))?)),
            false => None,
        };
        Ok(Workspace {
            project,
            toolchain,
            directory,
            pass,
            _lock: lock,
        })
    }

    /// The test's program, freshly linked.
    pub fn program(&self, test: Test, mutant: Option<&Mutant>) -> Fallible<PathBuf> {
        let original = self.tree(None)?;
        let mutated = mutant.map(|mutant| self.tree(Some(mutant))).transpose()?;
        let mut link = self.compiler();
        let mut is_mutated = false;
        for source in self.project.programs[test.program].iter().chain(&self.project.sources) {
            let mut object = self.object(source, &original, None)?;
            if let Some((mutant, tree)) = mutant.zip(mutated.as_ref())
                && includes(&fs::read_to_string(object.with_extension("d"))?, &mutant.file)
            {
                object = self.object(source, tree, Some(mutant))?;
                is_mutated = true;
            }
            link.arg(object);
        }
        if let Some(mutant) = mutant.filter(|_| !is_mutated) {
            return Err(format!("{} is no part of the program {}", mutant.file, test.program).into());
        }
        let program = self.output(mutant).join(test.program);
        run_quietly(link.args(&self.project.libraries).arg("-o").arg(&program))?;
        Ok(program)
    }

    /// The working directory of a test, which also keeps its reports and logs.
    pub fn run_directory(&self, test: Test, mutant: Option<&Mutant>) -> PathBuf {
        let name = test.name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        self.output(mutant).join(format!("run-{}-{name}", test.program))
    }

    fn variant(&self, mutant: Option<&Mutant>) -> PathBuf {
        let name = mutant.map_or(UNMUTATED, |mutant| &mutant.name);
        self.directory.join("variants").join(name)
    }

    fn output(&self, mutant: Option<&Mutant>) -> PathBuf {
        self.variant(mutant).join(self.toolchain.name())
    }

    fn compiler(&self) -> Command {
        let mut command = Command::new(self.toolchain.program(Driver::Cxx));
        command.args(self.toolchain.options()).args(["-g", "-pthread", "-w"]);
        command
    }

    /// The sources of a variant.
    fn tree(&self, mutant: Option<&Mutant>) -> Fallible<PathBuf> {
        let needs: Vec<&str> = self.project.needs.iter().map(String::as_str).collect();
        let lacking = sources::lacking(&needs);
        if !lacking.is_empty() {
            return Err(format!("install these packages first: {}", lacking.join(" ")).into());
        }
        let source = sources::unpacked(&self.project.name, &self.directory)?;
        let tree = self.variant(mutant).join("tree");
        super::empty_directory(&tree)?;
        run_quietly(Command::new("cp").arg("-alT").arg(&source).arg(&tree))?;
        if let Some(mutant) = mutant {
            let file = tree.join(&mutant.file);
            let text = fs::read_to_string(&file).map_err(|error| format!("{}: {error}", file.display()))?;
            // Writing through the hard link would change every variant.
            fs::remove_file(&file)?;
            fs::write(&file, mutant.apply(&text)?)?;
        }
        Ok(tree)
    }

    /// The object of a source file, compiled unless it is up to date. Its dependencies are in a `.d` file beside it.
    fn object(&self, source: &str, tree: &Path, mutant: Option<&Mutant>) -> Fallible<PathBuf> {
        let mut flags = self.project.flags.clone();
        if self.project.sources.iter().any(|shared| shared == source) {
            flags.extend_from_slice(&self.project.source_flags);
        }
        let mutated = mutant.map(|mutant| fs::read(tree.join(&mutant.file))).transpose()?;
        let inputs = digest((tree, &flags, mutated));
        let object = self.output(mutant).join("objects").join(source).with_extension("o");
        let stamp = object.with_extension("stamp");
        let recorded = fs::read(&stamp)
            .ok()
            .and_then(|json| serde_json::from_slice(&json).ok());
        if recorded.is_some_and(|recorded| is_current(recorded, inputs, self.pass)) {
            return Ok(object);
        }
        fs::create_dir_all(object.parent().unwrap_or(&self.directory))?;
        // An interrupted compilation must not leave the old stamp beside a new object.
        fs::write(&stamp, "")?;
        let mut command = self.compiler();
        command.current_dir(tree).args(&flags);
        run_quietly(command.args(["-MMD", "-c", source, "-o"]).arg(&object))?;
        fs::write(stamp, serde_json::to_vec(&(inputs, self.pass))?)?;
        Ok(object)
    }
}

fn digest(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Whether an object's stamp has these digests of its inputs and of the pass.
fn is_current(stamp: (u64, Option<u64>), inputs: u64, pass: Option<u64>) -> bool {
    stamp.0 == inputs && (pass.is_none() || stamp.1 == pass)
}

/// Whether a compiler's dependency file names a file. Both are relative to the top of the tree.
fn includes(dependencies: &str, file: &str) -> bool {
    let normal = |path: &str| {
        let mut parts = Vec::new();
        for part in path.split('/').filter(|part| *part != ".") {
            match part {
                ".." => drop(parts.pop()),
                _ => parts.push(part),
            }
        }
        parts.join("/")
    };
    dependencies.split_whitespace().any(|path| normal(path) == file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dependency_is_found_under_any_spelling() {
        let dependencies = "/cache/a.o: test/a.cc ./db/list.h \\\n  test/tbb/../../src/lock.h\n";
        for file in ["test/a.cc", "db/list.h", "src/lock.h"] {
            assert!(includes(dependencies, file), "{file}");
        }
        assert!(!includes(dependencies, "list.h"));
    }

    #[test]
    fn only_a_change_of_the_pass_can_be_ignored() {
        assert!(is_current((1, Some(7)), 1, Some(7)));
        assert!(!is_current((1, Some(7)), 1, Some(8)));
        assert!(is_current((1, Some(7)), 1, None));
        assert!(!is_current((1, Some(7)), 2, None));
        assert!(!is_current((1, None), 1, Some(7)));
    }
}
