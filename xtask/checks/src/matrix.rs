//! `cargo xtask matrix`: a sample of the cases, with one factor of the environment changed at a time.
//!
//! Other Debian releases are installed into `target/roots` with `mmdebstrap`. That and entering them needs root.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Outcome, cases, layout, package, process, symbols};

/// The Debian releases that are tested, each with the packages that it needs besides `g++`.
const RELEASES: [(&str, &str); 4] = [
    ("bullseye", "make"),
    ("bookworm", "make"),
    // Its libc++.so is version 19, whichever headers are installed.
    ("trixie", "clang-22,lld-22,libc++-dev,libc++abi-dev,libcli11-dev"),
    (
        "sid",
        "clang-22,lld-22,libclang-rt-22-dev,libomp-22-dev,libc++-dev,libc++abi-dev,libcli11-dev,clang-21,clang-23",
    ),
];

/// The name of the root file system in which the GitHub Action is tested.
const RUNNER: &str = "runner";

/// The one aspect of the environment that a row of the test matrix changes.
#[derive(Clone, Copy)]
enum Factor {
    /// Programs are built for and run with this Debian release's libraries. The tool itself needs a newer glibc than that release has.
    Sysroot(&'static str),
    /// Everything runs in the root file system of this Debian release, with this clang.
    Root(&'static str, &'static str),
    /// The Rust cases run with the tarball from `make package`, in Debian 12 without any clang or LLVM.
    RustOnly,
    /// The cases run with the conda package from `make package`, in Debian 12 without another clang.
    Conda,
    /// The GitHub Action installs the Debian package in a root without clang 22, and tests without namespaces.
    Action,
    /// Programs are compiled by this machine's clang of this name.
    Clang(&'static str),
    /// C++ programs use libc++, in Debian 13.
    Libcxx,
    /// This allocator library is preloaded into the tested programs.
    Allocator(&'static str),
}

const ROWS: [(&str, Factor); 13] = [
    ("debian-11", Factor::Sysroot("bullseye")),
    ("debian-13", Factor::Root("trixie", "clang-22")),
    ("debian-sid", Factor::Root("sid", "clang-22")),
    ("clang-19", Factor::Clang("clang-19")),
    ("clang-21", Factor::Root("sid", "clang-21")),
    ("clang-23", Factor::Root("sid", "clang-23")),
    ("rust-only", Factor::RustOnly),
    ("conda", Factor::Conda),
    ("action", Factor::Action),
    ("libc++", Factor::Libcxx),
    ("jemalloc", Factor::Allocator("libjemalloc.so.2")),
    ("mimalloc", Factor::Allocator("libmimalloc.so.2")),
    ("tcmalloc", Factor::Allocator("libtcmalloc_minimal.so.4")),
];

/// A shell script whose arguments are a root directory, directories to mount at the same paths inside it, `--`, and a command to run there.
const ENTER: &str = r#"set -e; root=$1; shift
while [ "$1" != -- ]; do mkdir -p "$root$1"; mount --rbind "$1" "$root$1"; shift; done; shift
mount --rbind "$root" "$root"; cd "$root"; mkdir -p old; pivot_root . old; exec "$@""#;

/// Runs the named rows of the test matrix, or all. Further options are passed to `cargo xtask cases`, and replace the default sample.
pub fn run(arguments: &[String]) -> Outcome {
    let first_option = arguments.iter().position(|word| word.starts_with('-'));
    let (names, options) = arguments.split_at(first_option.unwrap_or(arguments.len()));
    if let Some(unknown) = names.iter().find(|name| ROWS.iter().all(|row| row.0 != *name)) {
        let known = ROWS.map(|row| row.0).join(", ");
        return Err(format!("unknown row `{unknown}`; the rows are {known}").into());
    }
    let choices: Vec<Vec<&str>> = match options {
        [] => vec![vec!["--sample"], vec!["--filter", "/environments/"]],
        options => vec![options.iter().map(String::as_str).collect()],
    };
    let mut failed = Vec::new();
    for (name, factor) in ROWS {
        if !names.is_empty() && !names.iter().any(|wanted| wanted == name) {
            continue;
        }
        println!("== {name}");
        if let Factor::Root(release, _) = factor {
            let directory = root(release)?.join("usr/lib/x86_64-linux-gnu");
            let libraries = ["libc.so.6", "libstdc++.so.6"].map(|file| directory.join(file).display().to_string());
            failed.extend(symbols::run(&libraries).is_err().then_some(name));
            let names = process::run(changed(factor, &std::env::current_exe()?)?.arg("names"));
            failed.extend((names.is_err() && !failed.contains(&name)).then_some(name));
        }
        match factor {
            Factor::Conda => install_conda_package()?,
            Factor::RustOnly => unpack_tarball()?,
            Factor::Action => {
                failed.extend(
                    run_action()
                        .inspect_err(|error| eprintln!("{error}"))
                        .is_err()
                        .then_some(name),
                );
                continue;
            }
            _ => {}
        }
        check_in_effect(factor).map_err(|error| format!("{name}: {error}"))?;
        for choice in &choices {
            let mut cases = changed(factor, &std::env::current_exe()?)?;
            cases.arg("cases").args(choice);
            if matches!(factor, Factor::Sysroot("bullseye")) {
                // Its libstdc++ has no `std::barrier`.
                cases.args(["--skip", "cpp/sync/barrier"]);
            }
            if matches!(factor, Factor::RustOnly) {
                cases.args(["--filter", "rust/"]);
            }
            if matches!(factor, Factor::Allocator(_)) {
                // Only glibc's allocator notices a double free of a large block.
                cases.args(["--skip", "c/free/large_twice"]);
            }
            if matches!(factor, Factor::Libcxx) {
                // No load is stale beside it.
                cases.args(["--opaque", "--skip", "/weak/"]);
                if options.is_empty() {
                    cases.args([
                        "--filter",
                        if *choice == ["--sample"] {
                            "cpp/"
                        } else {
                            "cpp/environments/"
                        },
                    ]);
                }
            }
            if process::run(&mut cases).is_err() && !failed.contains(&name) {
                failed.push(name);
            }
        }
    }
    match failed.is_empty() {
        true => Ok(()),
        false => Err(format!("failed: {}", failed.join(", ")).into()),
    }
}

/// Checks that the changed factor really takes effect. The loader ignores a missing allocator, and the tool falls back if it has no
/// compiler pass; either would let the row pass untested.
fn check_in_effect(factor: Factor) -> Outcome {
    if let Factor::Allocator(library) = factor {
        let maps = process::output(Command::new("cat").arg("/proc/self/maps").env("LD_PRELOAD", library))?;
        return match maps.contains(library) {
            true => Ok(()),
            false => Err(format!("{library} is not installed; `cargo xtask deps --tests` installs it").into()),
        };
    }
    let prefix = match factor {
        Factor::RustOnly => return Ok(()),
        Factor::Conda => conda_environment(),
        _ => layout::dist(),
    };
    let mut compiler = changed(factor, &prefix.join(layout::part::TOOL))?;
    let output = compiler.args(["cc", "-###", "-xc", "/dev/null"]).output()?;
    match String::from_utf8_lossy(&output.stderr) {
        told if told.contains("-fpass-plugin=") => Ok(()),
        told => Err(format!(
            "the pass is not used; is clang installed, and was the tool built with `--every-llvm`?\n{told}"
        )
        .into()),
    }
}

/// A command that runs `program` in the environment that `factor` describes.
fn changed(factor: Factor, program: &Path) -> Result<Command, Box<dyn std::error::Error>> {
    let mut command = Command::new(program);
    match factor {
        Factor::Sysroot(release) => command.env("DEADHEAT_CLANG", cross_compiler(&root(release)?)?),
        Factor::Clang(clang) => command.env("DEADHEAT_CLANG", clang),
        Factor::Libcxx => {
            command = changed(Factor::Root("trixie", "clang-22"), program)?;
            command.env("DEADHEAT_CLANG", libcxx_compiler()?)
        }
        Factor::RustOnly => {
            command = changed(Factor::Root("bookworm", ""), program)?;
            command.env(
                "DEADHEAT_DIST",
                layout::target().join("package").join(package::tarball_name()),
            )
        }
        Factor::Conda => {
            command = changed(Factor::Root("bookworm", ""), program)?;
            command.env("DEADHEAT_DIST", conda_environment())
        }
        Factor::Action => return changed(Factor::Root(RUNNER, ""), program),
        Factor::Allocator(library) => command.env(cases::PRELOAD, library),
        Factor::Root(release, clang) => {
            let toolchain = process::output(Command::new("rustc").args(["--print", "sysroot"]))?;
            let toolchain = Path::new(toolchain.trim());
            command = Command::new("unshare");
            command.args(["--mount", "sh", "-c", ENTER, "sh"]).arg(root(release)?);
            command.args(["/proc", "/dev", "/sys"]).arg(toolchain);
            command.arg(layout::root()).arg(layout::target()).arg(layout::dist());
            command.arg("--").arg(program).env("RUSTC", toolchain.join("bin/rustc"));
            command.env("DEADHEAT_CACHE", layout::target().join("matrix-cache"));
            command.env("DEADHEAT_CLANG", clang)
        }
    };
    Ok(command)
}

fn unpack_tarball() -> Outcome {
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(format!("{}.tar.gz", package::tarball_name()));
    Ok(process::run(tar.current_dir(layout::target().join("package")))?)
}

/// Tests the GitHub Action. It installs packages, so it runs in a fresh copy of the Debian 12 root file system.
fn run_action() -> Outcome {
    let clean = root("bookworm")?;
    let runner = clean.with_file_name(RUNNER);
    if runner.exists() {
        fs::remove_dir_all(&runner)?;
    }
    process::run(Command::new("cp").arg("-a").arg(clean).arg(runner))?;
    let mut script = changed(
        Factor::Action,
        &layout::root().join("xtask/checks/src/matrix/action.sh"),
    )?;
    script
        .arg(layout::root())
        .arg(layout::target().join("package").join(package::debian_name()));
    Ok(process::run(&mut script)?)
}

fn conda_environment() -> PathBuf {
    layout::target().join("conda-environment")
}

/// Installs the conda package from its file, as a user would.
fn install_conda_package() -> Outcome {
    if conda_environment().exists() {
        fs::remove_dir_all(conda_environment())?;
    }
    let mut micromamba = Command::new("micromamba");
    micromamba
        .args(["create", "--quiet", "--yes", "--prefix"])
        .arg(conda_environment());
    micromamba.arg("--channel").arg(layout::target().join("package/conda"));
    Ok(process::run(micromamba.args(["--channel", "conda-forge", "deadheat"]))?)
}

/// The root directory of a release, which is installed if it is missing.
fn root(release: &str) -> Result<PathBuf, Box<dyn std::error::Error>> {
    let root = layout::target().join("roots").join(release);
    if !root.join("usr/bin/g++").is_symlink() {
        fs::create_dir_all(&root)?;
        let packages = RELEASES.iter().find(|known| known.0 == release).map_or("", |r| r.1);
        let mut install = Command::new("mmdebstrap");
        install.args(["--variant=apt", &format!("--include=g++,{packages}"), release]);
        process::run(
            install
                .arg(&root)
                .arg(format!("deb http://deb.debian.org/debian {release} main")),
        )?;
    }
    Ok(root.canonicalize()?)
}

/// A script that runs clang so that programs use the headers, libraries and loader of another root.
fn cross_compiler(root: &Path) -> Result<OsString, Box<dyn std::error::Error>> {
    // Absolute links would lead out of the root.
    for entry in fs::read_dir(root.join("usr/lib/x86_64-linux-gnu"))?.chain(fs::read_dir(root.join("lib64"))?) {
        let link = entry?.path();
        if let Some(target) = fs::read_link(&link)
            .ok()
            .filter(|to| to.is_absolute() && !to.starts_with(root))
        {
            fs::remove_file(&link)?;
            std::os::unix::fs::symlink(root.join(target.strip_prefix("/")?), &link)?;
        }
    }
    let text = r#"#!/bin/sh
root=$(dirname "$0"); lib=lib/x86_64-linux-gnu
exec clang-22 --sysroot="$root" --start-no-unused-arguments "-Wl,--dynamic-linker=$root/$lib/ld-linux-x86-64.so.2" \
    "-Wl,--disable-new-dtags,-rpath,$root/$lib:$root/usr/$lib" --end-no-unused-arguments "$@"
"#;
    script(root.join("cross-clang"), text)
}

/// A script that runs clang with libc++ as the C++ library.
fn libcxx_compiler() -> Result<OsString, Box<dyn std::error::Error>> {
    let text = r#"#!/bin/sh
exec clang-22 "$@" --start-no-unused-arguments -stdlib=libc++ --end-no-unused-arguments
"#;
    script(layout::target().join("libcxx-clang"), text)
}

fn script(path: PathBuf, text: &str) -> Result<OsString, Box<dyn std::error::Error>> {
    fs::write(&path, text)?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    Ok(path.into())
}
