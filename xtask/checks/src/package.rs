//! `cargo xtask package`: a Debian package and a relocatable tarball of the built installation, in `target/package`.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::layout::{self, part};
use crate::{Outcome, install, licences, process};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The files and directories of the repository that the packages have in `share/doc/deadheat`.
pub const DOCUMENTS: [&str; 8] = [
    "README.md",
    "CHANGELOG.md",
    "LICENSE-MIT",
    "LICENSE-APACHE",
    "docs",
    "examples",
    "packaging",
    "skills",
];

/// Writes both files.
pub fn run(arguments: &[String]) -> Outcome {
    if !arguments.is_empty() {
        return Err("usage: cargo xtask package".into());
    }
    let output = layout::target().join("package");
    if output.exists() {
        fs::remove_dir_all(&output)?;
    }
    let name = format!("deadheat-{VERSION}-x86_64-linux");
    let (tree, root) = (output.join(&name), output.join("root"));
    stage(&tree)?;
    let tarball = output.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "--sort=name", "-czf"]);
    process::run(tar.arg(&tarball).arg("-C").arg(&output).arg(&name))?;

    fs::create_dir_all(root.join("DEBIAN"))?;
    fs::rename(&tree, root.join("usr"))?;
    // Debian compresses man pages, and its zsh has a directory of its own for the completions of packages.
    let share = root.join("usr/share");
    process::run(Command::new("gzip").arg("-9nr").arg(share.join("man")))?;
    fs::rename(share.join("zsh/site-functions"), share.join("zsh/vendor-completions"))?;
    fs::write(root.join("DEBIAN/control"), control(&glibc_version()?))?;
    let package = output.join(format!("deadheat_{VERSION}_amd64.deb"));
    let mut dpkg = Command::new("dpkg-deb");
    process::run(dpkg.args(["--root-owner-group", "--build"]).arg(&root).arg(&package))?;
    fs::remove_dir_all(&root)?;
    eprintln!("wrote {} and {}", tarball.display(), package.display());
    Ok(())
}

/// Copies the installation with its documents, and strips its programs. The objects that are linked into users'
/// programs keep their symbols.
fn stage(prefix: &Path) -> Outcome {
    install::copy_dist(prefix)?;
    let programs = [part::TOOL, part::PASS, part::LOWERING].map(|file| prefix.join(file));
    process::run(Command::new("llvm-strip-22").args(programs))?;
    let documents = prefix.join("share/doc/deadheat");
    // Files that git ignores, such as a store among the examples, are left out.
    let mut git = Command::new("git");
    let tracked = process::output(git.arg("ls-files").args(DOCUMENTS).current_dir(layout::root()));
    let tracked = tracked.ok().filter(|names| !names.is_empty());
    for name in tracked
        .as_deref()
        .map_or(DOCUMENTS.to_vec(), |names| names.lines().collect())
    {
        let copy = documents.join(name);
        fs::create_dir_all(copy.parent().unwrap_or(&documents))?;
        match layout::root().join(name) {
            directory if directory.is_dir() => install::copy(&directory, &copy)?,
            file => _ = fs::copy(file, copy)?,
        }
    }
    fs::write(documents.join("copyright"), licences::notices()?)?;
    // The builder's umask must not decide who can use the files.
    Ok(process::run(
        Command::new("chmod").args(["-R", "u=rwX,go=rX"]).arg(prefix),
    )?)
}

/// The programs need at least the C library that they were built with.
fn glibc_version() -> Result<String, String> {
    let text = process::output(Command::new("getconf").arg("GNU_LIBC_VERSION"))?;
    Ok(text.trim().trim_start_matches("glibc ").to_owned())
}

fn control(glibc: &str) -> String {
    format!(
        "Package: deadheat
Version: {VERSION}
Architecture: amd64
Maintainer: The deadheat project
Section: devel
Priority: optional
Depends: libc6 (>= {glibc}), libgcc-s1, libstdc++6, libc6-dev, clang-22 | clang-23 | clang-21 | clang-19
Recommends: lld-22 | lld, g++, llvm-22-dev | llvm-23-dev | llvm-21-dev | llvm-19-dev
Suggests: gdb, git, libomp-22-dev, python3-dev
Description: finds, proves and replays concurrency bugs
 deadheat finds data races, deadlocks and atomicity violations in C, C++ and
 Rust programs, and proves them by making them happen.
"
    )
}
