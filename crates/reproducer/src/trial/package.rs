//! Writes a scratch package with the dependencies of the user's package.
//!
//! A copy of the workspace's lock file keeps the versions. `cargo metadata --no-deps` writes nothing in the user's tree.

use crate::error::Error;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use toml_edit::{Array, DocumentMut, InlineTable, Item, value};

#[derive(Deserialize)]
struct CargoWorkspaceMetadata {
    packages: Vec<CargoWorkspaceMember>,
    target_directory: PathBuf,
    workspace_root: PathBuf,
}

#[derive(Deserialize)]
struct CargoWorkspaceMember {
    name: String,
    edition: String,
    manifest_path: PathBuf,
    dependencies: Vec<CargoMetadataDependency>,
    features: BTreeMap<String, Vec<String>>,
    targets: Vec<CargoMemberTarget>,
}

#[derive(Deserialize)]
struct CargoMemberTarget {
    kind: Vec<String>,
}

#[derive(Deserialize)]
struct CargoMetadataDependency {
    name: String,
    rename: Option<String>,
    req: String,
    kind: Option<String>,
    optional: bool,
    uses_default_features: bool,
    features: Vec<String>,
    target: Option<String>,
    source: Option<String>,
    registry: Option<String>,
    path: Option<String>,
}

/// The user's Cargo package, against which a reproducer is built.
pub(super) struct UserCargoPackage {
    pub directory: PathBuf,
    pub target_directory: PathBuf,
    workspace_root: PathBuf,
    member: CargoWorkspaceMember,
}

impl UserCargoPackage {
    pub fn from_manifest(manifest: &Path, offline: bool) -> Result<UserCargoPackage, Error> {
        let manifest = manifest.canonicalize().map_err(Error::io_at_path(manifest))?;
        let directory = manifest.parent().unwrap_or(&manifest).to_owned();
        let output = super::cargo_command("metadata", &directory, offline)
            .args(["--no-deps", "--format-version=1", "--manifest-path"])
            .arg(&manifest)
            .output()
            .map_err(Error::io_at_path("cargo"))?;
        let metadata: CargoWorkspaceMetadata = serde_json::from_slice(&output.stdout)
            .map_err(|_| Error::Package(String::from_utf8_lossy(&output.stderr).into()))?;
        let is_named =
            |member: &CargoWorkspaceMember| member.manifest_path.canonicalize().is_ok_and(|own| own == manifest);
        let member = metadata.packages.into_iter().find(is_named).ok_or_else(|| {
            Error::Package(format!(
                "{} has no package. Name the manifest of a member.",
                manifest.display()
            ))
        })?;
        Ok(UserCargoPackage {
            directory,
            target_directory: metadata.target_directory,
            workspace_root: metadata.workspace_root,
            member,
        })
    }

    pub fn write_scratch_package(&self, scratch: &Path, test: &str) -> Result<(), Error> {
        let write = |name: &str, text: &[u8]| {
            fs::write(scratch.join(name), text).map_err(Error::io_at_path(scratch.join(name)))
        };
        write("Cargo.toml", self.scratch_manifest()?.to_string().as_bytes())?;
        write(
            "Cargo.lock",
            &fs::read(self.workspace_root.join("Cargo.lock")).unwrap_or_default(),
        )?;
        write("reproducer.rs", test.as_bytes())
    }

    fn scratch_manifest(&self) -> Result<DocumentMut, Error> {
        let parse = |text: &str| {
            text.parse::<DocumentMut>()
                .map_err(|error| Error::Package(error.to_string()))
        };
        let mut manifest = parse(
            "[package]\nname = 'deadheat-native-trial'\nversion = '0.0.0'\n\n\
             [[test]]\nname = 'reproducer'\npath = 'reproducer.rs'\n\n[workspace]\n",
        )?;
        manifest["package"]["edition"] = value(self.member.edition.as_str().max("2018"));
        let root = self.workspace_root.join("Cargo.toml");
        let root = parse(&fs::read_to_string(&root).map_err(Error::io_at_path(&root))?)?;
        if let Some(resolver) = ["workspace", "package"]
            .iter()
            .find_map(|table| root.get(table)?.get("resolver"))
        {
            manifest["workspace"]["resolver"] = resolver.clone();
        }
        if let Some(patch) = root.get("patch") {
            manifest["patch"] = patch.clone();
            make_paths_absolute(&mut manifest["patch"], &self.workspace_root);
        }
        let mut kinds = self.member.targets.iter().flat_map(|target| &target.kind);
        if kinds.any(|kind| ["lib", "rlib", "dylib", "proc-macro"].contains(&kind.as_str())) {
            manifest["dependencies"][&self.member.name]["path"] = value(&*self.directory.to_string_lossy());
        }
        let enabled = self.default_features();
        for dependency in self.member.dependencies.iter().filter(|own| own.name != "deadheat-api") {
            let key = dependency.rename.as_ref().unwrap_or(&dependency.name);
            let is_enabled =
                |feature: &&str| *feature == format!("dep:{key}") || feature.starts_with(&format!("{key}/"));
            let table = match dependency.kind.as_deref() {
                None if !dependency.optional || enabled.iter().any(is_enabled) => "dependencies",
                Some("dev") => "dev-dependencies",
                _ => continue,
            };
            let features = enabled.iter().filter_map(|feature| {
                let (owner, feature) = feature.split_once('/')?;
                (owner.trim_end_matches('?') == key).then_some(feature)
            });
            let entry = value(dependency.manifest_entry(features));
            match &dependency.target {
                Some(platform) => manifest["target"][platform][table][key] = entry,
                None => manifest[table][key] = entry,
            }
        }
        Ok(manifest)
    }

    /// Everything that the feature `default` enables, directly or not.
    fn default_features(&self) -> BTreeSet<&str> {
        let (mut enabled, mut left) = (BTreeSet::new(), vec!["default"]);
        while let Some(feature) = left.pop() {
            if enabled.insert(feature) {
                left.extend(
                    self.member
                        .features
                        .get(feature)
                        .into_iter()
                        .flatten()
                        .map(String::as_str),
                );
            }
        }
        enabled
    }
}

impl CargoMetadataDependency {
    fn manifest_entry<'a>(&'a self, more_features: impl Iterator<Item = &'a str>) -> InlineTable {
        let mut entry = InlineTable::new();
        entry.insert("package", self.name.as_str().into());
        entry.insert("default-features", self.uses_default_features.into());
        let features = self.features.iter().map(String::as_str).chain(more_features);
        entry.insert("features", Array::from_iter(features).into());
        if let Some(path) = &self.path {
            entry.insert("path", path.into());
        } else if let Some(git) = self.source.as_ref().and_then(|source| source.strip_prefix("git+")) {
            let (url, reference) = git.split_once('?').unwrap_or((git, ""));
            entry.insert("git", url.into());
            if let Some((kind, name)) = reference.split_once('=') {
                entry.insert(kind, name.replace("%2F", "/").into());
            }
        } else {
            entry.insert("version", self.req.as_str().into());
            if let Some(index) = &self.registry {
                entry.insert("registry-index", index.into());
            }
        }
        entry
    }
}

fn make_paths_absolute(item: &mut Item, root: &Path) {
    for (key, item) in item.as_table_like_mut().into_iter().flat_map(|table| table.iter_mut()) {
        match item.as_str() {
            Some(path) if key == "path" => *item = value(&*root.join(path).to_string_lossy()),
            _ => make_paths_absolute(item, root),
        }
    }
}
