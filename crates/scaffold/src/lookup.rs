//! Finds the type that the user named.

use crate::Error;
use crate::cargo::{Package, Project};
use crate::catalog::{Catalog, Export};
use crate::rustdoc::Item;
use crate::signature::Key;
use std::fs;
use std::path::Path;

/// The type path that the user gave, split into its segments. There is at least one.
pub struct Query(Vec<String>);

/// The type to test.
pub struct Subject {
    pub path: Vec<String>,
    pub key: Key,
    /// All public items of the crate that exports the type.
    pub exports: Vec<Export>,
}

impl Subject {
    pub fn name(&self) -> &str {
        self.path.last().map_or("", |name| name)
    }
}

/// Whether a source file below `path` contains `word`. It saves running rustdoc on every dependency.
fn mentions(path: &Path, word: &str) -> bool {
    let mut entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.any(|entry| match (entry.path(), entry.file_type()) {
        (path, Ok(kind)) if kind.is_dir() => mentions(&path, word),
        (path, _) => {
            path.extension().is_some_and(|extension| extension == "rs")
                && fs::read_to_string(path).is_ok_and(|text| text.contains(word))
        }
    })
}

impl Query {
    pub fn parse(text: &str) -> Result<Query, Error> {
        let mut segments: Vec<String> = text
            .trim()
            .trim_start_matches("::")
            .split("::")
            .map(String::from)
            .collect();
        if segments.len() > 1 {
            segments[0] = segments[0].replace('-', "_");
        }
        let is_name = |name: &String| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        match segments.iter().all(is_name) {
            true => Ok(Query(segments)),
            false => Err(Error::InvalidName(text.into())),
        }
    }

    /// Finds the named type. If its path begins with a crate's name, that crate is searched; otherwise the package's library, and then its
    /// dependencies.
    pub fn find(&self, project: &Project, catalog: &Catalog) -> Result<Subject, Error> {
        let package = project.package();
        let own_name = package.library().map(|library| library.crate_name());
        let own = own_name.as_deref().map(|name| (name, package));
        let dependencies = || {
            project
                .dependencies()
                .filter(|(_, package)| package.library().is_some())
        };
        let (first, rest) = (&self.0[0], &self.0[1..]);
        let named = match &**first {
            "crate" => own,
            _ => own
                .filter(|(name, _)| name == first)
                .or_else(|| dependencies().find(|(name, _)| name == first)),
        };

        let mut found = Vec::new();
        if let Some(library) = named.filter(|_| !rest.is_empty()) {
            found = matches(catalog, library, rest, true)?;
        } else if let Some(library) = own {
            found = matches(catalog, library, &self.0, first == "crate")?;
        }
        if found.is_empty() && named.is_none() {
            for library in dependencies() {
                let source = library.1.library().and_then(|library| library.src_path.parent());
                if source.is_some_and(|source| mentions(source, rest.last().unwrap_or(first))) {
                    found.extend(matches(catalog, library, &self.0, false).unwrap_or_default());
                }
            }
        }
        let mut keys = std::collections::HashSet::new();
        found.retain(|subject| keys.insert(subject.key.clone()));
        let name = self.0.join("::");
        match found.len() {
            0 => Err(Error::UnknownType {
                name,
                package: package.name.clone(),
            }),
            1 => Ok(found.remove(0)),
            _ => Err(Error::AmbiguousType {
                name,
                paths: found.iter().map(|subject| subject.path.join("::")).collect(),
            }),
        }
    }
}

/// The exported types whose paths end with `suffix`. With `is_from_root`, a type at exactly that path from the crate's root is the only
/// result, if there is one.
fn matches(
    catalog: &Catalog,
    (name, package): (&str, &Package),
    suffix: &[String],
    is_from_root: bool,
) -> Result<Vec<Subject>, Error> {
    let exports = catalog.exports(name, package)?;
    let is_type = |export: &&Export| matches!(catalog.item(&export.key).as_deref(), Some(Item::Type(_)));
    let mut found: Vec<_> = exports
        .iter()
        .filter(|export| export.path.ends_with(suffix))
        .filter(is_type)
        .collect();
    if is_from_root && let Some(exact) = found.iter().find(|export| export.path[1..] == *suffix) {
        found = vec![exact];
    }
    let subject = |export: &Export| Subject {
        path: export.path.clone(),
        key: export.key.clone(),
        exports: exports.clone(),
    };
    Ok(found.into_iter().map(subject).collect())
}
