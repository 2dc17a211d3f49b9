//! Checks what ARCHITECTURE.md says about the planner, the clock and the executor.

use crate::layers::rust_files_below;
use crate::layout;

/// The files of these crates' sources that contain any of the words, outside comments and unit tests.
fn source_files_containing_any(crates: &[&str], words: &[&str]) -> Vec<String> {
    let root = layout::root().join("crates");
    let has_word = |file: &std::path::PathBuf| {
        let source = std::fs::read_to_string(file).unwrap();
        let code = source.lines().take_while(|line| *line != "#[cfg(test)]");
        let mut code = code.filter(|line| !line.trim_start().starts_with("//"));
        code.any(|line| words.iter().any(|word| line.contains(word)))
    };
    let files = crates
        .iter()
        .flat_map(|name| rust_files_below(&root.join(name).join("src")));
    let name = |file: std::path::PathBuf| file.strip_prefix(&root).unwrap().display().to_string();
    files.filter(has_word).map(name).collect()
}

#[test]
fn the_searches_use_no_clock_thread_or_file() {
    let words = [
        "std::time",
        "std::thread",
        "std::fs",
        "std::io",
        "std::env",
        "std::process",
    ];
    assert_eq!(source_files_containing_any(&["planner", "dpor"], &words), [""; 0]);
}

#[test]
fn runs_are_spread_over_threads_in_one_place() {
    let files = source_files_containing_any(&["campaign", "confirm"], &["spawn_scoped"]);
    // The first waits for one run while it watches files.
    assert_eq!(
        files,
        ["campaign/src/program/output_files.rs", "confirm/src/stage/workers.rs"]
    );
}
