//! Checks that imports inside a crate only go down its layers.
//!
//! The layers of a crate are the list items of its `lib.rs` comment, top to bottom. Each is a top-level module, or
//! several that may use each other. There are no exceptions: a layer of the runtime calls upwards through `events`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::layout;

const LAYERED_CRATES: [&str; 5] = ["campaign", "confirm", "relay", "report", "runtime"];

/// Parses a crate's layers from the list in its `lib.rs` comment, top to bottom. A layer is a group of modules that may import only from
/// itself and from lower layers.
fn parse_module_layers(lib: &str) -> Vec<Vec<&str>> {
    let items = lib.lines().filter_map(|line| line.strip_prefix("//! - [`"));
    let names = items.filter_map(|item| Some(item.split_once("`]:")?.0));
    names.map(|names| names.split("`], [`").collect()).collect()
}

pub fn rust_files_below(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(rust_files_below(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    files
}

/// The first segment of each path that starts at the crate root, in a file `depth` modules below the root.
/// It is empty for a group of imports that spans lines.
fn imported_top_level_modules(source: &str, depth: usize) -> Vec<&str> {
    let mut found = Vec::new();
    let mut to_root = "super::".repeat(depth);
    for line in source.lines() {
        if line.trim_start_matches("pub(crate) ").starts_with("mod ") && line.ends_with('{') {
            to_root = "super::".repeat(depth + 1);
        } else if line == "}" {
            to_root = "super::".repeat(depth);
        }
        if line.trim_start().starts_with("//") {
            continue;
        }
        for root in ["crate::", &to_root] {
            let paths = line.split(root).skip(1);
            let paths = paths.flat_map(
                |path| match path.strip_prefix('{').and_then(|group| group.split_once('}')) {
                    Some((group, _)) => group.split(", ").collect(),
                    None => vec![path],
                },
            );
            found.extend(paths.filter_map(|path| path.split(|c: char| !c.is_alphanumeric() && c != '_').next()));
        }
    }
    found
}

/// A message for each import in the file at `path` that breaks the order of the layers. `path` is relative to the crate's `src`.
fn layering_violations(layers: &[Vec<&str>], path: &Path, source: &str) -> Vec<String> {
    let own = Path::new(path.iter().next().unwrap()).file_stem().unwrap();
    let Some(level) = layers.iter().position(|layer| layer.iter().any(|name| own == *name)) else {
        return vec![format!("{} is in none of the layers that lib.rs lists", path.display())];
    };
    let depth = path.iter().count() - usize::from(path.ends_with("mod.rs"));
    let imports = imported_top_level_modules(source, depth).into_iter();
    imports
        .filter(|import| !layers[level..].concat().contains(import))
        .map(|import| {
            format!(
                "{} uses `crate::{import}`, which is not a layer at or below its own",
                path.display()
            )
        })
        .collect()
}

#[test]
fn imports_go_down_the_layers() {
    for name in LAYERED_CRATES {
        let src = layout::root().join("crates").join(name).join("src");
        let lib = fs::read_to_string(src.join("lib.rs")).unwrap();
        let layers = parse_module_layers(&lib);
        let mut wrong = Vec::new();
        for file in rust_files_below(&src)
            .iter()
            .filter(|file| **file != src.join("lib.rs"))
        {
            let source = fs::read_to_string(file).unwrap();
            wrong.extend(layering_violations(&layers, file.strip_prefix(&src).unwrap(), &source));
        }
        assert!(wrong.is_empty(), "in {name}:\n{}", wrong.join("\n"));
    }
}

#[test]
fn the_runtimes_upward_interface_is_small() {
    let src = layout::root().join("crates/runtime/src");
    let events = fs::read_to_string(src.join("events.rs")).unwrap();
    let entries = events
        .split_once("\ninterface! {")
        .unwrap()
        .1
        .matches("\n    fn ")
        .count();
    assert!((1..=25).contains(&entries), "{entries} entries");
    for file in rust_files_below(&src)
        .iter()
        .filter(|file| !file.ends_with("events.rs"))
    {
        let has_own = fs::read_to_string(file).unwrap().contains("extern \"Rust\"");
        assert!(!has_own, "{} bypasses the layers", file.display());
    }
}

#[test]
fn every_way_to_import_upwards_is_found() {
    let count =
        |path: &str, source: &str| layering_violations(&[vec!["top"], vec!["bottom"]], Path::new(path), source).len();
    assert_eq!(count("top/a.rs", "use crate::bottom::B;\nuse super::Sibling;"), 0);
    assert_eq!(
        count(
            "bottom.rs",
            "/// See [`crate::top`].\nmod tests {\n    use super::*;\n}"
        ),
        0
    );
    assert_eq!(count("bottom/b.rs", "let a = crate::top::a();"), 1);
    assert_eq!(count("bottom/b.rs", "use super::super::top;"), 1);
    assert_eq!(count("bottom/b.rs", "use crate::{top, bottom};"), 1);
    assert_eq!(count("bottom/b.rs", "use crate::Reexported;"), 1);
    assert_eq!(count("unlisted.rs", ""), 1);
}
