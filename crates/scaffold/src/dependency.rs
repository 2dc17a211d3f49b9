//! Copies `deadheat-api` into the workspace, and edits the manifests.

use crate::NewTestError;
use crate::cargo::UserCargoProject;
use crate::changes::UndoableFileChanges;
use std::fs;
use std::path::{Path, PathBuf};
use toml_edit::{Array, ArrayOfTables, DocumentMut, InlineTable, Item, Table, Value, value};

const API_PACKAGE_NAME: &str = "deadheat-api";
/// The directory in the workspace's root into which `deadheat-api` is copied.
const VENDOR_DIRECTORY: &str = "third-party";
const EMBEDDED_API_FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/api_files.rs"));
/// The `rustfmt.toml` of the copied crate. Without it, `cargo fmt --all`, which visits path dependencies, would reformat the copy.
const VENDORED_RUSTFMT_CONFIG: &str = "disable_all_formatting = true\n";
const BYTE_ORDER_MARK: &str = "\u{feff}";

pub struct ApiDependencySetup {
    /// The name by which the generated test refers to the `deadheat-api` crate.
    pub crate_name: String,
    pub edited_manifest: Option<PathBuf>,
    pub copied_api: Option<PathBuf>,
}

/// Makes `deadheat-api` available to the test `target`, and declares that target if cargo would not discover it.
pub fn add_api_dev_dependency(
    project: &UserCargoProject,
    target: &str,
    changes: &mut UndoableFileChanges,
) -> Result<ApiDependencySetup, NewTestError> {
    let package = project.selected_package();
    edit_manifest(&package.manifest_path, changes, |manifest| {
        declare_test_if_no_autotests(manifest, target)
    })?;
    let mut dependency = ApiDependencySetup {
        crate_name: API_PACKAGE_NAME.replace('-', "_"),
        edited_manifest: None,
        copied_api: None,
    };
    if let Some(present) = project
        .dependencies_usable_in_tests()
        .find(|(_, package)| package.name == API_PACKAGE_NAME)
    {
        dependency.crate_name = present.0.into();
        return Ok(dependency);
    }

    let (root, mut source) = (project.workspace_root(), InlineTable::new());
    let (root_manifest, copy) = (
        root.join("Cargo.toml"),
        root.join(VENDOR_DIRECTORY).join(API_PACKAGE_NAME),
    );
    edit_manifest(&root_manifest, changes, |manifest| {
        let workspace = manifest.get("workspace");
        if workspace
            .and_then(|workspace| workspace.get("dependencies")?.get(API_PACKAGE_NAME))
            .is_some()
        {
            source.insert("workspace", true.into());
            return Some(());
        }
        source.insert(
            "path",
            relative_path(package.manifest_directory(), &copy)
                .display()
                .to_string()
                .into(),
        );
        exclude_api_from_workspace(manifest, root.join(VENDOR_DIRECTORY).exists())
    })?;
    if source.contains_key("path") && !copy.join("Cargo.toml").exists() {
        for (name, content) in EMBEDDED_API_FILES
            .iter()
            .copied()
            .chain([("rustfmt.toml", VENDORED_RUSTFMT_CONFIG.as_bytes())])
        {
            if !copy.join(name).exists() {
                changes.write_with_backup(&copy.join(name), content)?;
            }
        }
        dependency.copied_api = Some(copy);
    }
    edit_manifest(&package.manifest_path, changes, |manifest| {
        let table = manifest.entry("dev-dependencies").or_insert(toml_edit::table());
        if let Item::Table(table) = table {
            table.set_implicit(false);
        }
        table.as_table_like_mut()?.insert(API_PACKAGE_NAME, value(source));
        Some(())
    })?;
    dependency.edited_manifest = Some(package.manifest_path.clone());
    Ok(dependency)
}

/// Adds the copy of `deadheat-api` to `workspace.exclude`, because a path dependency inside a workspace otherwise becomes a member.
fn exclude_api_from_workspace(manifest: &mut DocumentMut, parent_exists: bool) -> Option<()> {
    let Some(workspace) = manifest.get_mut("workspace") else {
        return Some(());
    };
    let workspace = workspace.as_table_like_mut()?;
    let members = workspace.get("members").and_then(Item::as_array);
    let members: Vec<_> = members.into_iter().flatten().filter_map(Value::as_str).collect();
    // A pattern such as `*` would take the new parent directory for a package.
    let path = match !parent_exists
        && members
            .iter()
            .any(|member| member.contains('*') && !member.contains('/'))
    {
        true => VENDOR_DIRECTORY.into(),
        false => format!("{VENDOR_DIRECTORY}/{API_PACKAGE_NAME}"),
    };
    let excluded = workspace
        .entry("exclude")
        .or_insert(value(Array::new()))
        .as_array_mut()?;
    if !excluded
        .iter()
        .filter_map(Value::as_str)
        .any(|other| Path::new(&path).starts_with(other))
    {
        let prefix = excluded.iter().last().and_then(|last| last.decor().prefix()?.as_str());
        match prefix.and_then(|prefix| prefix.rsplit_once('\n')) {
            Some((_, indent)) => excluded.push_formatted(Value::from(path).decorated(format!("\n{indent}"), "")),
            None => excluded.push(path),
        }
    }
    Some(())
}

fn declare_test_if_no_autotests(manifest: &mut DocumentMut, target: &str) -> Option<()> {
    if manifest.get("package")?.get("autotests").and_then(Item::as_bool) == Some(false) {
        let test = Table::from_iter([("name", target)]);
        match manifest.entry("test").or_insert(ArrayOfTables::new().into()) {
            Item::ArrayOfTables(tests) => tests.push(test),
            tests => tests.as_array_mut()?.push(test.into_inline_table()),
        }
    }
    Some(())
}

/// Applies `change` to the manifest at `path`, and keeps its line endings and byte order mark. `change` returns `None` if a key has an
/// unexpected type.
fn edit_manifest(
    path: &Path,
    changes: &mut UndoableFileChanges,
    change: impl FnOnce(&mut DocumentMut) -> Option<()>,
) -> Result<(), NewTestError> {
    let error = |reason| NewTestError::Manifest {
        path: path.into(),
        reason,
    };
    let original = fs::read_to_string(path).map_err(NewTestError::file_error_mapper(path))?;
    let body = original.trim_start_matches(BYTE_ORDER_MARK);
    let mut manifest = body.parse::<DocumentMut>().map_err(|cause| error(cause.to_string()))?;
    let before = manifest.to_string();
    change(&mut manifest).ok_or_else(|| error("a key has an unexpected type".into()))?;
    let mut text = manifest.to_string();
    if text == before {
        return Ok(());
    }
    if 2 * body.matches("\r\n").count() > body.matches('\n').count() {
        text = text.replace("\r\n", "\n").replace('\n', "\r\n");
    }
    changes.write_with_backup(path, [&original[..original.len() - body.len()], &text].concat())
}

fn relative_path(from: &Path, to: &Path) -> PathBuf {
    let shared = from.iter().zip(to).take_while(|(a, b)| a == b).count();
    let up = from.iter().skip(shared).map(|_| "..".as_ref());
    up.chain(to.iter().skip(shared)).collect()
}
