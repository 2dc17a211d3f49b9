//! Source files as URIs relative to the root of the repository, which is where code hosts look for them.

use crate::finding::Frame;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::path::{Component, Path, PathBuf};

/// The name that SARIF's `uriBaseId` uses for the root of the repository.
pub(super) const BASE: &str = "%SRCROOT%";
/// The environment variables in which GitHub Actions and GitLab CI give the directory of the checkout.
const CI_CHECKOUT_VARIABLES: [&str; 2] = ["GITHUB_WORKSPACE", "CI_PROJECT_DIR"];
const URI_ESCAPED_CHARACTERS: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The root directory of the sources, with a cache of the SARIF location of each file.
pub(crate) struct Repository {
    root: PathBuf,
    artifacts: HashMap<PathBuf, Value>,
}

impl Repository {
    /// Finds the git repository that contains `sample`, a location in the user's code. Without git, the root is the checkout of the CI job,
    /// or else the nearest directory that contains both the location and the working directory.
    pub fn of(sample: Option<&Frame>) -> Repository {
        let here = std::env::current_dir().unwrap_or_default();
        let sample = sample.and_then(|frame| frame.path().canonicalize().ok());
        let holds_sample = |root: &Path| sample.as_ref().is_none_or(|sample| sample.starts_with(root));
        let of_ci = CI_CHECKOUT_VARIABLES
            .iter()
            .filter_map(|name| Path::new(&std::env::var_os(name)?).canonicalize().ok());
        let of_git = sample
            .as_ref()
            .unwrap_or(&here)
            .ancestors()
            .find(|directory| is_git_root(directory));
        let shared = here.ancestors().filter(|directory| directory.parent().is_some());
        let mut roots = of_git
            .map(PathBuf::from)
            .into_iter()
            .chain(of_ci)
            .chain(shared.map(PathBuf::from));
        Repository {
            root: roots.find(|root| holds_sample(root)).unwrap_or_else(|| here.clone()),
            artifacts: HashMap::new(),
        }
    }

    /// The root of the repository as an absolute URI.
    pub fn uri(&self) -> String {
        format!("file://{}", percent_encoded_path(&self.root.join("")))
    }

    /// The path of a frame's file relative to the repository root. `None` if the file is outside it or the frame has no line.
    pub fn relative_path_of(&self, frame: &Frame) -> Option<PathBuf> {
        Some(frame_path_from_root(frame, &self.root)).filter(|path| path.is_relative() && frame.line > 0)
    }

    /// The SARIF `artifactLocation` of a frame's file. A file outside the repository gets an absolute URI.
    pub fn artifact(&mut self, frame: &Frame) -> Value {
        let root = &self.root;
        let located = || match frame_path_from_root(frame, root) {
            path if path.is_absolute() => json!({ "uri": format!("file://{}", percent_encoded_path(&path)) }),
            path => json!({ "uri": percent_encoded_path(&path), "uriBaseId": BASE }),
        };
        self.artifacts.entry(frame.path()).or_insert_with(located).clone()
    }
}

/// Whether a directory is the root of a git repository. A submodule does not count: its files are named from its parent's root.
fn is_git_root(directory: &Path) -> bool {
    let git = directory.join(".git");
    git.is_dir() || std::fs::read_to_string(git).is_ok_and(|link| !link.contains("/modules/"))
}

/// The path of a frame's file relative to `root`, or its absolute path if it is outside `root`.
fn frame_path_from_root(frame: &Frame, root: &Path) -> PathBuf {
    let path = frame.path();
    let from_root = |path: PathBuf| path.strip_prefix(root).map_or(path.clone(), PathBuf::from);
    if let Ok(real) = path.canonicalize() {
        return from_root(real);
    }
    // The path was mapped with -ffile-prefix-map, or the program was built in another checkout.
    let path = from_root(without_dot_components(&path));
    let names: Vec<_> = path
        .components()
        .filter(|part| matches!(part, Component::Normal(_)))
        .collect();
    let mut tails = (0..names.len()).map(|start| names[start..].iter().collect::<PathBuf>());
    tails
        .find(|tail| frame.of_user() && root.join(tail).is_file())
        .unwrap_or(path.clone())
}

fn without_dot_components(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir => drop(plain.pop()),
            name => plain.push(name),
        }
    }
    plain
}

fn percent_encoded_path(path: &Path) -> String {
    percent_encode(path.as_os_str().as_encoded_bytes(), URI_ESCAPED_CHARACTERS).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_named_from_the_root_however_they_were_compiled() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).canonicalize().unwrap();
        let mut repository = Repository {
            root: root.clone(),
            artifacts: HashMap::new(),
        };
        let tests = root.join("tests").display().to_string();
        for (directory, file, uri) in [
            (tests.as_str(), "../src/sarif.rs", "src/sarif.rs"),
            ("./build", "./src/sarif.rs", "src/sarif.rs"),
            ("/other/checkout", "src/sarif.rs", "src/sarif.rs"),
            (tests.as_str(), "a b#1:ü%.c", "tests/a%20b%231%3A%C3%BC%25.c"),
            ("", "/rustc/1/src/lib.rs", "file:///rustc/1/src/lib.rs"),
        ] {
            let frame = Frame {
                directory: directory.into(),
                file: file.into(),
                line: 1,
                ..Frame::default()
            };
            assert_eq!(repository.artifact(&frame)["uri"], uri);
        }
    }
}
