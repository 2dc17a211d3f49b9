//! Checks that no import cycle in a crate has more than [`MAX_FILES_IN_IMPORT_CYCLE`] files.
//!
//! A file imports another if it has a path into that module, in a `use` or in its code. `mod` is no import.

use std::collections::BTreeMap;
use std::fs;

use petgraph::graph::DiGraph;
use regex_lite::Regex;

use crate::layers::rust_files_below;
use crate::layout;

const MAX_FILES_IN_IMPORT_CYCLE: usize = 8;

type RustModulePath = Vec<String>;

/// Flattens a `use` tree, and appends to `paths` each imported name with its full path.
fn flatten_use_tree(prefix: &str, tree: &str, paths: &mut Vec<(String, String)>) {
    let (mut depth, mut start) = (0, 0);
    for (at, character) in format!("{tree},").char_indices() {
        depth += i32::from(character == '{') - i32::from(character == '}');
        if character != ',' || depth > 0 {
            continue;
        }
        let part = tree[std::mem::replace(&mut start, at + 1)..at].trim();
        if let Some((head, group)) = part.split_once('{') {
            flatten_use_tree(
                &format!("{prefix}{head}"),
                group.strip_suffix('}').unwrap_or(group),
                paths,
            );
        } else if !part.is_empty() {
            let (path, alias) = part.split_once(" as ").unwrap_or((part, ""));
            let path = format!("{prefix}{path}").trim_end_matches("::self").to_owned();
            let name = Some(alias)
                .filter(|alias| !alias.is_empty())
                .or(path.rsplit("::").next());
            paths.push((name.unwrap().to_owned(), path.clone()));
        }
    }
}

/// The modules that the module `own` imports, among those in `files`, which maps each module of the crate to its source text.
pub fn imported_modules(own: &RustModulePath, files: &BTreeMap<RustModulePath, String>) -> Vec<RustModulePath> {
    let regex = |pattern| Regex::new(pattern).unwrap();
    let source = files[own].split("#[cfg(test)]\nmod tests {").next().unwrap();
    let source = regex(r"//.*|pub\(in [^)]*\)").replace_all(source, "");
    let uses = regex(r"\buse ([^;]*);");
    let mut used = Vec::new();
    uses.captures_iter(&source)
        .for_each(|tree| flatten_use_tree("", &tree[1], &mut used));

    let children = files
        .keys()
        .filter(|module| module.len() == own.len() + 1 && module.starts_with(own));
    let mut names: BTreeMap<String, RustModulePath> = children
        .map(|child| (child[own.len()].clone(), child.clone()))
        .collect();
    let resolve = |path: &str, names: &BTreeMap<String, RustModulePath>| {
        let mut segments = path.split("::");
        let mut module = match segments.next()? {
            "crate" => Vec::new(),
            "self" => own.clone(),
            "super" => own.split_last()?.1.to_vec(),
            name => names.get(name)?.clone(),
        };
        for segment in segments {
            match segment {
                "super" => drop(module.pop()),
                _ => module.push(segment.to_owned()),
            }
        }
        Some(module)
    };
    let mut paths = Vec::new();
    for (name, path) in used {
        if let Some(path) = resolve(&path, &names) {
            names.insert(name, path.clone());
            paths.push(path);
        }
    }
    let code = uses.replace_all(&source, "");
    paths.extend(
        regex(r"\w+(::\w+)+")
            .find_iter(&code)
            .filter_map(|path| resolve(path.as_str(), &names)),
    );
    let file = |path: RustModulePath| {
        (1..=path.len())
            .rev()
            .map(|len| path[..len].to_vec())
            .find(|file| files.contains_key(file))
    };
    paths.into_iter().filter_map(file).collect()
}

fn largest_import_cycle(files: &BTreeMap<RustModulePath, String>) -> Vec<String> {
    let mut graph = DiGraph::<String, ()>::new();
    let nodes: BTreeMap<_, _> = files
        .keys()
        .map(|file| (file, graph.add_node(file.join("::"))))
        .collect();
    for (file, node) in &nodes {
        graph.extend_with_edges(imported_modules(file, files).iter().map(|other| (*node, nodes[other])));
    }
    let largest = petgraph::algo::kosaraju_scc(&graph).into_iter().max_by_key(Vec::len);
    largest.unwrap().into_iter().map(|node| graph[node].clone()).collect()
}

pub fn module_path_of_file(path: &str) -> RustModulePath {
    let path = path.trim_end_matches(".rs").trim_end_matches("/mod");
    path.split('/').filter(|_| path != "lib").map(str::to_owned).collect()
}

#[test]
fn import_cycles_are_small() {
    let crates = fs::read_dir(layout::root().join("crates"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    for src in crates
        .chain(["xtask", "xtask/checks", "xtask/bench"].map(|home| layout::root().join(home)))
        .map(|home| home.join("src"))
        .filter(|src| src.is_dir())
    {
        let read = |file: std::path::PathBuf| {
            let own = module_path_of_file(file.strip_prefix(&src).unwrap().to_str().unwrap());
            (own, fs::read_to_string(&file).unwrap())
        };
        let cycle = largest_import_cycle(&rust_files_below(&src).into_iter().map(read).collect());
        assert!(
            cycle.len() <= MAX_FILES_IN_IMPORT_CYCLE,
            "in {src:?}, these import each other: {cycle:?}"
        );
    }
}

#[test]
fn every_kind_of_import_closes_a_cycle() {
    let size = |last: &str| {
        let files = [
            ("a/mod.rs", "mod b; fn f() { b::g() }"),
            ("a/b.rs", "use crate::{c::{self as other, T}, d};"),
            ("c.rs", "use crate::d;\nfn f() { d::e::h() }"),
            ("d.rs", "pub mod e;"),
            ("d/e.rs", last),
        ];
        largest_import_cycle(
            &files
                .map(|(path, source)| (module_path_of_file(path), source.to_owned()))
                .into(),
        )
        .len()
    };
    assert_eq!(size("/// See [`crate::a`].\nuse super::T;"), 1);
    assert_eq!(size("fn h() { super::super::a::f() }"), 4);
    assert_eq!(size("use crate::a::b::g;"), 3);
}
