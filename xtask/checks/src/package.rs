//! `cargo xtask package`: a Debian package, a relocatable tarball and a conda package of the built installation, in
//! `target/package`.

use std::fs;
use std::path::Path;
use std::process::Command;

use object::Object;

use crate::layout::{self, part};
use crate::{Outcome, install, licences, llvm_parts, process};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The Debian packages of the clang versions for which deadheat has a compiler pass, as alternatives in a package dependency.
const SUPPORTED_CLANG_PACKAGES: &str = "clang-22 | clang-23 | clang-21 | clang-20 | clang-19";
/// The newest symbol versions that the programs may use: those of Red Hat Enterprise Linux 9.
const MAX_SYMBOL_VERSIONS: [(&str, u32); 3] = [("GLIBC_2.", 34), ("GLIBCXX_3.4.", 29), ("CXXABI_1.3.", 13)];
/// The files and directories of the repository that the packages have in `share/doc/deadheat`.
pub const PACKAGED_DOCUMENTS: [&str; 8] = [
    "README.md",
    "CHANGELOG.md",
    "LICENSE-MIT",
    "LICENSE-APACHE",
    "docs",
    "examples",
    "packaging",
    "skills",
];

/// The name of the tarball's top directory, which is also its file name without `.tar.gz`.
pub fn tarball_base_name() -> String {
    format!("deadheat-{VERSION}-x86_64-linux")
}

/// The file name of the Debian package.
pub fn debian_package_file_name() -> String {
    format!("deadheat_{VERSION}_amd64.deb")
}

/// Runs `cargo xtask package`: writes the tarball, the Debian package and the conda package to `target/package`.
pub fn build_all_packages(arguments: &[String]) -> Outcome {
    if !arguments.is_empty() {
        return Err("usage: cargo xtask package".into());
    }
    let output = layout::target().join("package");
    if output.exists() {
        fs::remove_dir_all(&output)?;
    }
    let name = tarball_base_name();
    let (tree, root) = (output.join(&name), output.join("root"));
    stage_installation(&tree)?;
    let tarball = output.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "--sort=name", "-czf"]);
    process::run(tar.arg(&tarball).arg("-C").arg(&output).arg(&name))?;
    build_conda_package(&tree, &output)?;

    fs::create_dir_all(root.join("DEBIAN"))?;
    fs::rename(&tree, root.join("usr"))?;
    // Debian compresses man pages, and its zsh has a directory of its own for the completions of packages.
    let share = root.join("usr/share");
    process::run(Command::new("gzip").arg("-9nr").arg(share.join("man")))?;
    fs::rename(share.join("zsh/site-functions"), share.join("zsh/vendor-completions"))?;
    fs::write(root.join("DEBIAN/control"), debian_control_file_text())?;
    let package = output.join(debian_package_file_name());
    let mut dpkg = Command::new("dpkg-deb");
    process::run(dpkg.args(["--root-owner-group", "--build"]).arg(&root).arg(&package))?;
    fs::remove_dir_all(&root)?;
    eprintln!("wrote {} and {}", tarball.display(), package.display());
    Ok(())
}

/// Copies the installation with its documents, and strips its programs. The objects that are linked into users'
/// programs keep their symbols.
fn stage_installation(prefix: &Path) -> Outcome {
    install::copy_dist(prefix)?;
    let mut programs = Vec::from([part::TOOL, part::LLVM_HOST].map(|file| prefix.join(file)));
    for major in llvm_parts::VERSIONS {
        let parts = fs::read_dir(prefix.join(part::LLVM).join(major.to_string()));
        let parts = parts.map_err(|_| format!("the pass for LLVM {major} is not built; `make package` builds it"))?;
        programs.extend(parts.flatten().map(|file| file.path()));
    }
    programs.iter().try_for_each(|program| check_symbol_versions(program))?;
    process::run(Command::new("llvm-strip-22").args(programs))?;
    let documents = prefix.join("share/doc/deadheat");
    // Files that git ignores, such as a store among the examples, are left out.
    let mut git = Command::new("git");
    let tracked = process::output(git.arg("ls-files").args(PACKAGED_DOCUMENTS).current_dir(layout::root()));
    let tracked = tracked.ok().filter(|names| !names.is_empty());
    for name in tracked
        .as_deref()
        .map_or(PACKAGED_DOCUMENTS.to_vec(), |names| names.lines().collect())
    {
        let copy = documents.join(name);
        fs::create_dir_all(copy.parent().unwrap_or(&documents))?;
        match layout::root().join(name) {
            directory if directory.is_dir() => install::copy(&directory, &copy)?,
            file => _ = fs::copy(file, copy)?,
        }
    }
    fs::write(documents.join("copyright"), licences::generate_licence_notices()?)?;
    // The builder's umask must not decide who can use the files.
    Ok(process::run(
        Command::new("chmod").args(["-R", "u=rwX,go=rX"]).arg(prefix),
    )?)
}

/// Fails if a program would not start on the oldest supported system.
fn check_symbol_versions(program: &Path) -> Outcome {
    let data = fs::read(program)?;
    let file = object::File::parse(&*data)?;
    let names = file
        .section_by_name(".dynstr")
        .map(|section| object::ObjectSection::data(&section))
        .transpose()?;
    let is_too_new = |name: &&str| {
        MAX_SYMBOL_VERSIONS
            .iter()
            .any(|(prefix, last)| name.strip_prefix(prefix).and_then(|n| n.parse().ok()) > Some(*last))
    };
    match String::from_utf8_lossy(names.unwrap_or_default())
        .split('\0')
        .find(is_too_new)
    {
        Some(version) => Err(format!("{} needs {version}; build the packages on Debian 12", program.display()).into()),
        None => Ok(()),
    }
}

/// Builds the conda package from the copy of the installation in `tree`, if `rattler-build` is installed.
fn build_conda_package(tree: &Path, output: &Path) -> Outcome {
    const CONDA_BUILDER_PROGRAM: &str = "rattler-build";
    if Command::new(CONDA_BUILDER_PROGRAM).arg("--version").output().is_err() {
        eprintln!("{CONDA_BUILDER_PROGRAM} is not installed, so there is no conda package");
        return Ok(());
    }
    let channel = output.join("conda");
    let mut builder = Command::new(CONDA_BUILDER_PROGRAM);
    builder.args(["build", "--quiet", "--channel", "conda-forge", "--recipe"]);
    builder
        .arg(layout::root().join("packaging/recipe.yaml"))
        .arg("--output-dir")
        .arg(&channel);
    process::run(builder.env("DEADHEAT_VERSION", VERSION).env("DEADHEAT_TREE", tree))?;
    // The builder lets only its user read the package.
    process::run(Command::new("chmod").args(["-R", "a+rX"]).arg(&channel))?;
    eprintln!("wrote the conda channel {}", channel.display());
    Ok(())
}

fn debian_control_file_text() -> String {
    format!(
        "Package: deadheat
Version: {VERSION}
Architecture: amd64
Maintainer: The deadheat project
Section: devel
Priority: optional
Depends: libc6 (>= 2.34), libgcc-s1, libstdc++6, libc6-dev, gcc | c-compiler | {SUPPORTED_CLANG_PACKAGES}
Recommends: {SUPPORTED_CLANG_PACKAGES}, g++
Suggests: lld, gdb, git, libomp-22-dev, python3-dev
Description: finds, proves and replays concurrency bugs
 deadheat finds data races, deadlocks and atomicity violations in C, C++ and
 Rust programs, and proves them by making them happen.
"
    )
}
