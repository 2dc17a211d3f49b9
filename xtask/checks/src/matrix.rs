//! `cargo xtask matrix`: runs a sample of the test cases in other environments, changing one factor at a time, such as the Debian release,
//! the compiler or the allocator.
//!
//! Other Debian releases are installed into `target/roots` with `mmdebstrap`. That and entering them needs root.

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Outcome, cases, layout, package, process, symbols};

/// The Debian releases that are tested, each with the packages that it needs besides `g++`.
const TESTED_DEBIAN_RELEASES: [(&str, &str); 4] = [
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
const GITHUB_ACTION_ROOTFS_NAME: &str = "runner";

/// The one aspect of the environment that a row of the test matrix changes.
#[derive(Clone, Copy)]
enum EnvironmentVariation {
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

const TEST_MATRIX_ROWS: [(&str, EnvironmentVariation); 13] = [
    ("debian-11", EnvironmentVariation::Sysroot("bullseye")),
    ("debian-13", EnvironmentVariation::Root("trixie", "clang-22")),
    ("debian-sid", EnvironmentVariation::Root("sid", "clang-22")),
    ("clang-19", EnvironmentVariation::Clang("clang-19")),
    ("clang-21", EnvironmentVariation::Root("sid", "clang-21")),
    ("clang-23", EnvironmentVariation::Root("sid", "clang-23")),
    ("rust-only", EnvironmentVariation::RustOnly),
    ("conda", EnvironmentVariation::Conda),
    ("action", EnvironmentVariation::Action),
    ("libc++", EnvironmentVariation::Libcxx),
    ("jemalloc", EnvironmentVariation::Allocator("libjemalloc.so.2")),
    ("mimalloc", EnvironmentVariation::Allocator("libmimalloc.so.2")),
    ("tcmalloc", EnvironmentVariation::Allocator("libtcmalloc_minimal.so.4")),
];

/// A shell script whose arguments are a root directory, directories to mount at the same paths inside it, `--`, and a command to run there.
const ENTER_ROOTFS_SCRIPT: &str = r#"set -e; root=$1; shift
while [ "$1" != -- ]; do mkdir -p "$root$1"; mount --rbind "$1" "$root$1"; shift; done; shift
mount --rbind "$root" "$root"; cd "$root"; mkdir -p old; pivot_root . old; exec "$@""#;

/// Runs the named rows of the test matrix, or all. Further options are passed to `cargo xtask cases`, and replace the default sample.
pub fn run_matrix_subcommand(arguments: &[String]) -> Outcome {
    let first_option = arguments.iter().position(|word| word.starts_with('-'));
    let (names, options) = arguments.split_at(first_option.unwrap_or(arguments.len()));
    if let Some(unknown) = names
        .iter()
        .find(|name| TEST_MATRIX_ROWS.iter().all(|row| row.0 != *name))
    {
        let known = TEST_MATRIX_ROWS.map(|row| row.0).join(", ");
        return Err(format!("unknown row `{unknown}`; the rows are {known}").into());
    }
    let choices: Vec<Vec<&str>> = match options {
        [] => vec![vec!["--sample"], vec!["--filter", "/environments/"]],
        options => vec![options.iter().map(String::as_str).collect()],
    };
    let mut failed = Vec::new();
    for (name, factor) in TEST_MATRIX_ROWS {
        if !names.is_empty() && !names.iter().any(|wanted| wanted == name) {
            continue;
        }
        println!("== {name}");
        if let EnvironmentVariation::Root(release, _) = factor {
            let directory = ensure_debian_rootfs(release)?.join("usr/lib/x86_64-linux-gnu");
            let libraries = ["libc.so.6", "libstdc++.so.6"].map(|file| directory.join(file).display().to_string());
            failed.extend(
                symbols::check_for_unreviewed_symbols(&libraries)
                    .is_err()
                    .then_some(name),
            );
            let names = process::run(command_in_environment(factor, &std::env::current_exe()?)?.arg("names"));
            failed.extend((names.is_err() && !failed.contains(&name)).then_some(name));
        }
        match factor {
            EnvironmentVariation::Conda => install_conda_package()?,
            EnvironmentVariation::RustOnly => unpack_package_tarball()?,
            EnvironmentVariation::Action => {
                failed.extend(
                    test_github_action()
                        .inspect_err(|error| eprintln!("{error}"))
                        .is_err()
                        .then_some(name),
                );
                continue;
            }
            _ => {}
        }
        check_variation_takes_effect(factor).map_err(|error| format!("{name}: {error}"))?;
        for choice in &choices {
            let mut cases = command_in_environment(factor, &std::env::current_exe()?)?;
            cases.arg("cases").args(choice);
            if matches!(factor, EnvironmentVariation::Sysroot("bullseye")) {
                // Its libstdc++ has no `std::barrier`.
                cases.args(["--skip", "cpp/sync/barrier"]);
            }
            if matches!(factor, EnvironmentVariation::RustOnly) {
                cases.args(["--filter", "rust/"]);
            }
            if matches!(factor, EnvironmentVariation::Allocator(_)) {
                // Only glibc's allocator notices a double free of a large block.
                cases.args(["--skip", "c/free/large_twice"]);
            }
            if matches!(factor, EnvironmentVariation::Libcxx) {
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

/// Checks that this change of the environment really takes effect. The loader ignores a missing allocator, and deadheat falls back if it
/// has no compiler pass; either would let the row of the test matrix pass untested.
fn check_variation_takes_effect(factor: EnvironmentVariation) -> Outcome {
    if let EnvironmentVariation::Allocator(library) = factor {
        let maps = process::output(Command::new("cat").arg("/proc/self/maps").env("LD_PRELOAD", library))?;
        return match maps.contains(library) {
            true => Ok(()),
            false => Err(format!("{library} is not installed; `cargo xtask deps --tests` installs it").into()),
        };
    }
    let prefix = match factor {
        EnvironmentVariation::RustOnly => return Ok(()),
        EnvironmentVariation::Conda => conda_environment_path(),
        _ => layout::dist(),
    };
    let mut compiler = command_in_environment(factor, &prefix.join(layout::part::TOOL))?;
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
fn command_in_environment(factor: EnvironmentVariation, program: &Path) -> Result<Command, Box<dyn std::error::Error>> {
    let mut command = Command::new(program);
    match factor {
        EnvironmentVariation::Sysroot(release) => command.env(
            "DEADHEAT_CLANG",
            write_sysroot_clang_wrapper(&ensure_debian_rootfs(release)?)?,
        ),
        EnvironmentVariation::Clang(clang) => command.env("DEADHEAT_CLANG", clang),
        EnvironmentVariation::Libcxx => {
            command = command_in_environment(EnvironmentVariation::Root("trixie", "clang-22"), program)?;
            command.env("DEADHEAT_CLANG", write_libcxx_clang_wrapper()?)
        }
        EnvironmentVariation::RustOnly => {
            command = command_in_environment(EnvironmentVariation::Root("bookworm", ""), program)?;
            command.env(
                "DEADHEAT_DIST",
                layout::target().join("package").join(package::tarball_base_name()),
            )
        }
        EnvironmentVariation::Conda => {
            command = command_in_environment(EnvironmentVariation::Root("bookworm", ""), program)?;
            command.env("DEADHEAT_DIST", conda_environment_path())
        }
        EnvironmentVariation::Action => {
            return command_in_environment(EnvironmentVariation::Root(GITHUB_ACTION_ROOTFS_NAME, ""), program);
        }
        EnvironmentVariation::Allocator(library) => command.env(cases::PRELOAD, library),
        EnvironmentVariation::Root(release, clang) => {
            let toolchain = process::output(Command::new("rustc").args(["--print", "sysroot"]))?;
            let toolchain = Path::new(toolchain.trim());
            command = Command::new("unshare");
            command
                .args(["--mount", "sh", "-c", ENTER_ROOTFS_SCRIPT, "sh"])
                .arg(ensure_debian_rootfs(release)?);
            command.args(["/proc", "/dev", "/sys"]).arg(toolchain);
            command.arg(layout::root()).arg(layout::target()).arg(layout::dist());
            command.arg("--").arg(program).env("RUSTC", toolchain.join("bin/rustc"));
            command.env("DEADHEAT_CACHE", layout::target().join("matrix-cache"));
            command.env("DEADHEAT_CLANG", clang)
        }
    };
    Ok(command)
}

fn unpack_package_tarball() -> Outcome {
    let mut tar = Command::new("tar");
    tar.arg("-xf").arg(format!("{}.tar.gz", package::tarball_base_name()));
    Ok(process::run(tar.current_dir(layout::target().join("package")))?)
}

/// Tests the GitHub Action. It installs packages, so it runs in a fresh copy of the Debian 12 root file system.
fn test_github_action() -> Outcome {
    let clean = ensure_debian_rootfs("bookworm")?;
    let runner = clean.with_file_name(GITHUB_ACTION_ROOTFS_NAME);
    if runner.exists() {
        fs::remove_dir_all(&runner)?;
    }
    process::run(Command::new("cp").arg("-a").arg(clean).arg(runner))?;
    let mut script = command_in_environment(
        EnvironmentVariation::Action,
        &layout::root().join("xtask/checks/src/matrix/action.sh"),
    )?;
    script.arg(layout::root()).arg(
        layout::target()
            .join("package")
            .join(package::debian_package_file_name()),
    );
    Ok(process::run(&mut script)?)
}

fn conda_environment_path() -> PathBuf {
    layout::target().join("conda-environment")
}

/// Installs the conda package from its file, as a user would.
fn install_conda_package() -> Outcome {
    if conda_environment_path().exists() {
        fs::remove_dir_all(conda_environment_path())?;
    }
    let mut micromamba = Command::new("micromamba");
    micromamba
        .args(["create", "--quiet", "--yes", "--prefix"])
        .arg(conda_environment_path());
    micromamba.arg("--channel").arg(layout::target().join("package/conda"));
    Ok(process::run(micromamba.args(["--channel", "conda-forge", "deadheat"]))?)
}

/// The directory with the root file system of a Debian release, which is installed if it is missing.
fn ensure_debian_rootfs(release: &str) -> Result<PathBuf, Box<dyn std::error::Error>> {
    let root = layout::target().join("roots").join(release);
    if !root.join("usr/bin/g++").is_symlink() {
        fs::create_dir_all(&root)?;
        let packages = TESTED_DEBIAN_RELEASES
            .iter()
            .find(|known| known.0 == release)
            .map_or("", |r| r.1);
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

/// Writes a script that runs clang so that programs use the headers, libraries and loader of another root file system. Returns its path.
fn write_sysroot_clang_wrapper(root: &Path) -> Result<OsString, Box<dyn std::error::Error>> {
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
    write_executable_script(root.join("cross-clang"), text)
}

/// Writes a script that runs clang with libc++ as the C++ library, and returns its path.
fn write_libcxx_clang_wrapper() -> Result<OsString, Box<dyn std::error::Error>> {
    let text = r#"#!/bin/sh
exec clang-22 "$@" --start-no-unused-arguments -stdlib=libc++ --end-no-unused-arguments
"#;
    write_executable_script(layout::target().join("libcxx-clang"), text)
}

fn write_executable_script(path: PathBuf, text: &str) -> Result<OsString, Box<dyn std::error::Error>> {
    fs::write(&path, text)?;
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    Ok(path.into())
}
