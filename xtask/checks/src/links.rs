//! Checks the links and the length of the documentation.

use std::fs;
use std::path::{Path, PathBuf};

use regex_lite::Regex;

use crate::layout;
use crate::package::PACKAGED_DOCUMENTS;

fn markdown_files_in(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.extension().is_some_and(|end| end == "md"))
        .collect()
}

/// The text of a Markdown page without its fenced code blocks.
fn text_without_code_blocks(page: &Path) -> String {
    let text = fs::read_to_string(page).unwrap();
    format!("\n{text}").split("\n```").step_by(2).collect()
}

/// The anchor that GitHub gives to a heading.
fn github_heading_anchor(heading: &str) -> String {
    let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
    words.replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
}

#[test]
fn every_link_has_a_target_and_those_of_packaged_pages_are_packaged() {
    let root = layout::root().canonicalize().unwrap();
    let is_packaged = |path: &Path| PACKAGED_DOCUMENTS.iter().any(|name| path.starts_with(root.join(name)));
    let crates = fs::read_dir(root.join("crates"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let directories = crates.chain(["", "docs", "benches"].map(|name| root.join(name)));
    let link = Regex::new(r"\]\(([^):#\s]*)(?:#([^)]*))?\)").unwrap();
    let mut dead = Vec::new();
    for page in directories
        .filter(|path| path.is_dir())
        .flat_map(|directory| markdown_files_in(&directory))
    {
        for found in link.captures_iter(&text_without_code_blocks(&page)) {
            let target = if found[1].is_empty() {
                page.clone()
            } else {
                page.with_file_name(&found[1])
            };
            let is_alive = target.canonicalize().is_ok_and(|target| {
                let has = |name: &str| {
                    text_without_code_blocks(&target)
                        .lines()
                        .any(|line| line.starts_with('#') && github_heading_anchor(line) == name)
                };
                (is_packaged(&target) || !is_packaged(&page)) && found.get(2).is_none_or(|name| has(name.as_str()))
            });
            dead.extend((!is_alive).then(|| format!("{}: {}", page.display(), &found[0])));
        }
    }
    assert!(dead.is_empty(), "{dead:#?}");
}

#[test]
fn the_manual_is_short() {
    let docs = layout::root().join("docs");
    let words = |page: &Path| fs::read_to_string(page).unwrap().split_whitespace().count();
    let written = markdown_files_in(&docs)
        .into_iter()
        .filter(|page| !page.ends_with("options.md"));
    let (all, figures) = (
        written.map(|page| words(&page)).sum::<usize>(),
        words(&docs.join("figures.md")),
    );
    assert!(
        all <= 28_000 && figures <= 3_000,
        "{all} words, of which {figures} are figures"
    );
}
