//! `cargo xtask install PREFIX` copies the built installation to its place, and `uninstall` removes it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::layout::{self, part};
use crate::{Outcome, process};

/// Where `deadheat write-manual share` puts its files, and how their names begin.
const MANUAL: [(&str, &str); 4] = [
    ("share/man/man1", "deadheat"),
    ("share/bash-completion/completions", "deadheat"),
    ("share/zsh/site-functions", "_deadheat"),
    ("share/fish/vendor_completions.d", "deadheat"),
];

/// Copies `./dist` below the prefix.
pub fn run(arguments: &[String]) -> Outcome {
    let [prefix] = arguments else {
        return Err("usage: cargo xtask install PREFIX".into());
    };
    let place = destination(prefix)?;
    copy_dist(&place)?;
    eprintln!(
        "installed below {}: add {}/bin to PATH",
        place.display(),
        place.display()
    );
    Ok(())
}

/// Removes what `install` put below the prefix.
pub fn uninstall(arguments: &[String]) -> Outcome {
    let [prefix] = arguments else {
        return Err("usage: cargo xtask uninstall PREFIX".into());
    };
    let place = destination(prefix)?;
    match remove(&place)? {
        0 => Err(format!("deadheat is not installed below {}", place.display()).into()),
        _ => {
            eprintln!("removed from {}", place.display());
            Ok(())
        }
    }
}

/// Returns how many of the installation's parts were there.
fn remove(prefix: &Path) -> Result<usize, String> {
    let mut removed = 0;
    let files = [part::TOOL, part::HEADER, part::GCC_HEADER, part::API_HEADER];
    let directories = [part::LIB, part::API_HEADERS];
    for name in files.iter().chain(&directories).chain(&part::DRIVERS) {
        let path = prefix.join(name);
        let result = if directories.contains(name) {
            fs::remove_dir_all(&path)
        } else {
            fs::remove_file(&path)
        };
        match result {
            Ok(()) => removed += 1,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(format!("{}: {error}", path.display())),
        }
    }
    for (directory, name) in MANUAL {
        for entry in fs::read_dir(prefix.join(directory)).into_iter().flatten().flatten() {
            if entry.file_name().to_string_lossy().split(['-', '.']).next() == Some(name) {
                fs::remove_file(entry.path()).map_err(|error| format!("{}: {error}", entry.path().display()))?;
            }
        }
    }
    Ok(removed)
}

fn destination(prefix: &str) -> Result<PathBuf, Box<dyn std::error::Error>> {
    let prefix = std::path::absolute(prefix)?;
    Ok(match std::env::var_os("DESTDIR").filter(|stage| !stage.is_empty()) {
        Some(stage) => Path::new(&stage).join(prefix.strip_prefix("/")?),
        None => prefix,
    })
}

/// Copies `./dist` into a directory, if it is complete, and adds the man pages and completion scripts.
pub fn copy_dist(place: &Path) -> Outcome {
    let dist = layout::dist();
    for needed in [
        part::TOOL,
        part::PASS,
        part::LLVM_HOST,
        part::RUNTIME,
        part::MODULE,
        part::EXPORTS,
    ] {
        if !dist.join(needed).is_file() {
            return Err(format!("{needed} is not built: run `cargo xtask build` first").into());
        }
    }
    // An earlier installation may have the pass for a version of LLVM that this one lacks. It would not match the new runtime.
    for earlier in fs::read_dir(place.join(part::LLVM)).into_iter().flatten().flatten() {
        if earlier.path().is_dir() && !dist.join(part::LLVM).join(earlier.file_name()).exists() {
            fs::remove_dir_all(earlier.path())?;
        }
    }
    copy(&dist, place)?;
    let mut tool = Command::new(dist.join(part::TOOL));
    Ok(process::run(tool.arg("write-manual").arg(place.join("share")))?)
}

/// Copies a directory; a file is replaced in one step, since it may be running.
pub fn copy(from: &Path, to: &Path) -> Outcome {
    fs::create_dir_all(to).map_err(|error| format!("{}: {error}", to.display()))?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let name = entry.file_name();
        // Files in the making by a build that runs or was broken off.
        if name.to_string_lossy().starts_with('.') {
            continue;
        }
        let (source, target) = (entry.path(), to.join(&name));
        if entry.file_type()?.is_dir() {
            copy(&source, &target)?;
            continue;
        }
        let near = to.join(format!(".{}.{}", name.to_string_lossy(), std::process::id()));
        if entry.file_type()?.is_symlink() {
            std::os::unix::fs::symlink(fs::read_link(&source)?, &near)?;
        } else {
            fs::copy(&source, &near)?;
        }
        fs::rename(&near, &target)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uninstalling_removes_our_files_and_no_others() {
        let prefix = std::env::temp_dir().join(format!("dh-uninstall-{}", std::process::id()));
        let others = ["bin/other", "include/other.h", "lib/libother.so", "share/man/man1/deadheater.1"];
        let page = "share/man/man1/deadheat-hunt.1";
        let api = "include/deadheat_api/builder.hpp";
        for name in [part::TOOL, part::HEADER, part::PASS, api, page].iter().chain(&others) {
            let path = prefix.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        std::os::unix::fs::symlink("deadheat", prefix.join(part::DRIVERS[0])).unwrap();
        assert_eq!((remove(&prefix), remove(&prefix)), (Ok(5), Ok(0)));
        assert!(others.iter().all(|name| prefix.join(name).exists()));
        assert!(!prefix.join(page).exists());
        fs::remove_dir_all(prefix).unwrap();
    }
}
