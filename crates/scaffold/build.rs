//! Lists the files of `deadheat-api`, which the library embeds.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn files_in(path: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| files_in(&entry?.path(), files));
    }
    files.push(path.into());
    Ok(())
}

fn main() -> io::Result<()> {
    let directory = |name| PathBuf::from(env::var_os(name).expect("cargo sets it"));
    let repository = directory("CARGO_MANIFEST_DIR").join("../..");
    let api = repository.join("crates/deadheat-api");
    let mut table = String::new();
    for (base, name) in [
        (&api, "Cargo.toml"),
        (&api, "src"),
        (&repository, "LICENSE-APACHE"),
        (&repository, "LICENSE-MIT"),
    ] {
        println!("cargo::rerun-if-changed={}", base.join(name).display());
        let mut files = Vec::new();
        files_in(&base.join(name), &mut files)?;
        files.sort();
        for file in files {
            let name = file.strip_prefix(base).expect("it was found there");
            table += &format!("({name:?}, include_bytes!({file:?})),\n");
        }
    }
    fs::write(directory("OUT_DIR").join("api_files.rs"), format!("&[\n{table}]"))
}
