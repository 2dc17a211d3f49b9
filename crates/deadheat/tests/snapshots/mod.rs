//! What a user reads: the terminal report of each kind of finding in each language, every help text, and the manual.
//!
//! `DEADHEAT_UPDATE=1` rewrites the expected files; read the diff before committing it. The findings are recorded by
//! `record.sh`, so that these tests need few hunts.

mod causes;
mod findings;
mod help;
mod hunts;

pub use causes::assert_advice;
use std::path::{Path, PathBuf};

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/snapshots").join(name)
}

fn assert_snapshot(name: &str, actual: &str) {
    if std::env::var_os("DEADHEAT_UPDATE").is_some() {
        std::fs::write(file(name), actual).unwrap();
    }
    let expected = std::fs::read_to_string(file(name)).unwrap_or_default();
    assert!(
        expected == actual,
        "{name} differs; DEADHEAT_UPDATE=1 accepts the change.\n--- expected\n{expected}\n--- actual\n{actual}"
    );
}
