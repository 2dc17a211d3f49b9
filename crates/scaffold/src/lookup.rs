//! Finds the type that the user named.

use crate::NewTestError;
use crate::cargo::{CargoMetadataPackage, UserCargoProject};
use crate::catalog::{CrateItemCatalog, ExportedItem};
use crate::rustdoc::CrateItem;
use crate::signature::DefinitionPath;
use std::fs;
use std::path::Path;

/// The type path that the user gave, split into its segments. There is at least one.
pub struct TypePathQuery(Vec<String>);

/// The type to test.
pub struct TypeUnderTest {
    pub path: Vec<String>,
    pub key: DefinitionPath,
    /// All public items of the crate that exports the type.
    pub exports: Vec<ExportedItem>,
}

impl TypeUnderTest {
    pub fn type_name(&self) -> &str {
        self.path.last().map_or("", |name| name)
    }
}

/// Whether a source file below `path` contains `word`. It saves running rustdoc on every dependency.
fn sources_contain_word(path: &Path, word: &str) -> bool {
    let mut entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries.any(|entry| match (entry.path(), entry.file_type()) {
        (path, Ok(kind)) if kind.is_dir() => sources_contain_word(&path, word),
        (path, _) => {
            path.extension().is_some_and(|extension| extension == "rs")
                && fs::read_to_string(path).is_ok_and(|text| text.contains(word))
        }
    })
}

impl TypePathQuery {
    pub fn parse(text: &str) -> Result<TypePathQuery, NewTestError> {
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
            true => Ok(TypePathQuery(segments)),
            false => Err(NewTestError::InvalidName(text.into())),
        }
    }

    /// Finds the named type. If its path begins with a crate's name, that crate is searched; otherwise the package's library, and then its
    /// dependencies.
    pub fn find_type_under_test(
        &self,
        project: &UserCargoProject,
        catalog: &CrateItemCatalog,
    ) -> Result<TypeUnderTest, NewTestError> {
        let package = project.selected_package();
        let own_name = package.library_target().map(|library| library.crate_name());
        let own = own_name.as_deref().map(|name| (name, package));
        let dependencies = || {
            project
                .dependencies_usable_in_tests()
                .filter(|(_, package)| package.library_target().is_some())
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
            found = exported_types_with_suffix(catalog, library, rest, true)?;
        } else if let Some(library) = own {
            found = exported_types_with_suffix(catalog, library, &self.0, first == "crate")?;
        }
        if found.is_empty() && named.is_none() {
            for library in dependencies() {
                let source = library.1.library_target().and_then(|library| library.src_path.parent());
                if source.is_some_and(|source| sources_contain_word(source, rest.last().unwrap_or(first))) {
                    found.extend(exported_types_with_suffix(catalog, library, &self.0, false).unwrap_or_default());
                }
            }
        }
        let mut keys = std::collections::HashSet::new();
        found.retain(|subject| keys.insert(subject.key.clone()));
        let name = self.0.join("::");
        match found.len() {
            0 => Err(NewTestError::UnknownType {
                name,
                package: package.name.clone(),
            }),
            1 => Ok(found.remove(0)),
            _ => Err(NewTestError::AmbiguousType {
                name,
                paths: found.iter().map(|subject| subject.path.join("::")).collect(),
            }),
        }
    }
}

/// The exported types whose paths end with `suffix`. With `is_from_root`, a type at exactly that path from the crate's root is the only
/// result, if there is one.
fn exported_types_with_suffix(
    catalog: &CrateItemCatalog,
    (name, package): (&str, &CargoMetadataPackage),
    suffix: &[String],
    is_from_root: bool,
) -> Result<Vec<TypeUnderTest>, NewTestError> {
    let exports = catalog.exported_items(name, package)?;
    let is_type =
        |export: &&ExportedItem| matches!(catalog.look_up_item(&export.key).as_deref(), Some(CrateItem::Type(_)));
    let mut found: Vec<_> = exports
        .iter()
        .filter(|export| export.path.ends_with(suffix))
        .filter(is_type)
        .collect();
    if is_from_root && let Some(exact) = found.iter().find(|export| export.path[1..] == *suffix) {
        found = vec![exact];
    }
    let subject = |export: &ExportedItem| TypeUnderTest {
        path: export.path.clone(),
        key: export.key.clone(),
        exports: exports.clone(),
    };
    Ok(found.into_iter().map(subject).collect())
}
