//! The projects and their mutants, as the files `benches/differential/PROJECT.toml` describe them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::path::PathBuf;

use serde::Deserialize;

use super::Fallible;
use crate::layout;

/// A Debian source package, and how to build some of its tests.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Project {
    /// The name of the source package, which is also that of the file.
    #[serde(skip)]
    pub name: String,
    pub framework: Framework,
    /// Whether the framework is Debian's static library, and so not instrumented.
    pub prebuilt: bool,
    /// Debian packages that the build needs.
    #[serde(default)]
    pub needs: Vec<String>,
    /// Options of every compilation.
    pub flags: Vec<String>,
    /// Options at the end of every link.
    #[serde(default)]
    pub libraries: Vec<String>,
    /// Source files of every program.
    #[serde(default)]
    pub sources: Vec<String>,
    /// Further options for the files of `sources`.
    #[serde(default)]
    pub source_flags: Vec<String>,
    /// Environment variables of every test.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// The test programs, each with its further source files.
    pub programs: BTreeMap<String, Vec<String>>,
    #[serde(rename = "mutant")]
    pub mutants: Vec<Mutant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum Framework {
    GoogleTest,
    Catch2,
    #[serde(rename = "doctest")]
    Doctest,
}

/// A change that removes synchronisation from one file of a project.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mutant {
    pub name: String,
    pub kind: Kind,
    pub file: String,
    pub edits: Vec<Edit>,
    pub program: String,
    /// The test case that executes the changed code, or the program's name to run all of it.
    pub test: String,
    /// Why ThreadSanitizer's report is no true race, if it is none.
    pub false_report: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// A lock is removed, or released too early.
    Lock,
    /// An atomic operation becomes relaxed, or plain.
    Ordering,
    /// A thread is not joined, or the end of its work is not awaited.
    Join,
    /// A fence is removed.
    Fence,
}

/// Replaces text within a line, so that all lines keep their numbers.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    line: usize,
    old: String,
    new: String,
}

/// A test case of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Test<'a> {
    pub program: &'a str,
    pub name: &'a str,
}

impl fmt::Display for Framework {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Framework::GoogleTest => "GoogleTest",
            Framework::Catch2 => "Catch2",
            Framework::Doctest => "doctest",
        })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Kind::Lock => "lock",
            Kind::Ordering => "ordering",
            Kind::Join => "join",
            Kind::Fence => "fence",
        })
    }
}

impl Project {
    pub fn parse(name: &str, text: &str) -> Fallible<Project> {
        let mut project: Project = toml::from_str(text)?;
        project.name = name.to_owned();
        let mut names = BTreeSet::new();
        for mutant in &project.mutants {
            if !names.insert(&mutant.name) {
                return Err(format!("two mutants are named `{}`", mutant.name).into());
            }
            if !project.programs.contains_key(&mutant.program) {
                return Err(format!("{}: there is no program `{}`", mutant.name, mutant.program).into());
            }
        }
        Ok(project)
    }

    /// The name of a mutant on the command line and in the recorded verdicts.
    pub fn id(&self, mutant: &Mutant) -> String {
        format!("{}/{}", self.name, mutant.name)
    }
}

impl Mutant {
    pub fn test(&self) -> Test<'_> {
        Test {
            program: &self.program,
            name: &self.test,
        }
    }

    /// The text of the mutant's file after its edits.
    pub fn apply(&self, original: &str) -> Fallible<String> {
        let mut lines: Vec<String> = original.split_inclusive('\n').map(str::to_owned).collect();
        for Edit { line, old, new } in &self.edits {
            let text = line.checked_sub(1).and_then(|index| lines.get_mut(index));
            let Some(text) = text.filter(|text| text.matches(old).count() == 1) else {
                let place = format!("{}:{line}", self.file);
                return Err(format!("{place} does not contain `{old}` once; the mutants are for Debian 12").into());
            };
            *text = text.replace(old, new);
        }
        Ok(lines.concat())
    }
}

/// Where the projects and the recorded verdicts are.
pub fn directory() -> PathBuf {
    layout::root().join("benches/differential")
}

/// All projects, ordered by name.
pub fn load_all() -> Fallible<Vec<Project>> {
    let mut projects = Vec::new();
    for entry in fs::read_dir(directory())? {
        let path = entry?.path();
        if let Some(name) = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".toml")) {
            let project = Project::parse(name, &fs::read_to_string(&path)?);
            projects.push(project.map_err(|error| format!("{}: {error}", path.display()))?);
        }
    }
    projects.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(projects)
}

/// Keeps the named projects and mutants, or all if none is named.
pub fn select(mut projects: Vec<Project>, names: &[String]) -> Fallible<Vec<Project>> {
    for name in names {
        let has = |project: &Project| project.name == *name || project.mutants.iter().any(|m| project.id(m) == *name);
        if !projects.iter().any(has) {
            return Err(format!("there is no project or mutant `{name}` in {}", directory().display()).into());
        }
    }
    for project in &mut projects {
        if !names.is_empty() && !names.contains(&project.name) {
            let mutants = std::mem::take(&mut project.mutants).into_iter();
            project.mutants = mutants.filter(|mutant| names.contains(&project.id(mutant))).collect();
        }
    }
    projects.retain(|project| !project.mutants.is_empty());
    Ok(projects)
}

#[cfg(test)]
pub mod tests {
    use super::*;

    const EXAMPLE: &str = r#"
        framework = "Catch2"
        prebuilt = true
        flags = []
        programs.unit = ["unit.cc"]
        mutant = [
            { name = "push", kind = "lock", file = "q.h", program = "unit", test = "t", edits = [
                { line = 2, old = "lock();", new = "" },
            ] },
            { name = "pop", kind = "fence", file = "q.h", program = "unit", test = "t", edits = [] },
        ]"#;

    pub fn example(name: &str) -> Project {
        Project::parse(name, EXAMPLE).unwrap()
    }

    #[test]
    fn an_edit_changes_only_its_line() {
        let mutated = example("queue").mutants[0].apply("lock();\r\n  lock(); x++;\nlock();");
        assert_eq!(mutated.unwrap(), "lock();\r\n   x++;\nlock();");
    }

    #[test]
    fn an_edit_that_does_not_fit_is_an_error() {
        for text in ["lock();\n", "lock();\nx++;\n", "\nlock(); lock();\n"] {
            let error = example("queue").mutants[0].apply(text).unwrap_err();
            assert!(error.to_string().starts_with("q.h:2 "), "{error}");
        }
    }

    #[test]
    fn a_repeated_name_or_an_unknown_program_is_an_error() {
        assert!(Project::parse("queue", &EXAMPLE.replace("pop", "push")).is_err());
        assert!(Project::parse("queue", &EXAMPLE.replace("programs.unit", "programs.other")).is_err());
    }

    #[test]
    fn names_select_projects_and_mutants() {
        let selected = |names: &[&str]| -> Fallible<Vec<String>> {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            let projects = select(vec![example("a"), example("b"), example("c")], &names)?;
            let ids = projects.iter().flat_map(|p| p.mutants.iter().map(|m| p.id(m)));
            Ok(ids.collect())
        };
        assert_eq!(selected(&[]).unwrap().len(), 6);
        assert_eq!(selected(&["c/pop", "a"]).unwrap(), ["a/push", "a/pop", "c/pop"]);
        assert!(selected(&["a", "pop"]).is_err());
    }
}
