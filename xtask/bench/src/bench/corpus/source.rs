//! Downloads the packages of the corpus, and ThreadSanitizer 23, into the cache.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use anyhow::{Context, Result, ensure};

use super::project::UpstreamPackage;

const TSAN_23_CONDA_PACKAGE: &str = "compiler-rt23_linux-64=23.1.3";

/// The lock that lets only one download run at a time, because the package managers lock their directories.
static DOWNLOAD_LOCK: Mutex<()> = Mutex::new(());

/// Runs a command and returns its standard output. The error has its standard error.
pub fn run_and_capture_stdout(command: &mut Command) -> Result<String> {
    let output = command
        .output()
        .with_context(|| format!("{:?}", command.get_program()))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// The files below a directory that match these patterns, relative to it. A pattern without a match is an error.
pub fn files_matching_globs(directory: &Path, patterns: &[String]) -> Result<Vec<String>> {
    let mut files = Vec::new();
    for pattern in patterns {
        let (before, root) = (files.len(), glob::Pattern::escape(&directory.to_string_lossy()));
        for path in glob::glob(&format!("{root}/{pattern}"))? {
            files.push(path?.strip_prefix(directory)?.to_string_lossy().into_owned());
        }
        ensure!(files.len() > before, "no file matches {pattern}");
    }
    Ok(files)
}

/// Downloads a project's package if necessary, and unpacks it into the empty directory `tree`.
pub fn download_and_unpack(source: &UpstreamPackage, cache: &Path, tree: &Path) -> Result<()> {
    let _alone = DOWNLOAD_LOCK.lock();
    let downloads = cache.join("downloads");
    fs::create_dir_all(&downloads)?;
    let archive = match source {
        UpstreamPackage::Debian(package) => fetch_debian_source_archive(package, &downloads)?,
        UpstreamPackage::Crate(package) => fetch_crate_archive(package, &downloads)?,
    };
    run_and_capture_stdout(
        Command::new("tar")
            .args(["--strip-components=1", "-xf"])
            .arg(archive)
            .current_dir(tree),
    )?;
    Ok(())
}

/// The upstream source archive of a Debian package, downloaded if necessary. Debian's patches are left out, since an update of them would
/// move the lines by which mutants are named.
fn fetch_debian_source_archive(package: &str, downloads: &Path) -> Result<PathBuf> {
    let find =
        || files_matching_globs(downloads, &[format!("{package}.orig.tar.*z*")]).map(|files| downloads.join(&files[0]));
    if let Ok(archive) = find() {
        return Ok(archive);
    }
    let apt = |arguments: &[&str]| {
        run_and_capture_stdout(
            xtask::private_apt::isolated_apt_get_command(downloads, "deb-src", "trixie")?.args(arguments),
        )
    };
    apt(&["update"])?;
    let (name, _) = package
        .split_once('_')
        .context("a package of Debian is named as NAME_VERSION")?;
    apt(&["source", "--download-only", "--only-source", name])?;
    find().with_context(|| format!("Debian 13 has another version than {package}"))
}

fn fetch_crate_archive(package: &str, downloads: &Path) -> Result<PathBuf> {
    // Outside the repository, cargo asks the registry and not the workspace.
    run_and_capture_stdout(
        Command::new("cargo")
            .args(["info", package])
            .current_dir(std::env::temp_dir()),
    )?;
    let default = || Some(std::env::home_dir()?.join(".cargo"));
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from).or_else(default);
    let home = home.unwrap_or_else(|| downloads.to_owned());
    let pattern = format!("registry/cache/*/{}.crate", package.replace('@', "-"));
    Ok(home.join(&files_matching_globs(&home, &[pattern])?[0]))
}

/// A resource directory for clang that has the runtime of ThreadSanitizer 23, from conda-forge.
pub fn fetch_tsan_23_resource_dir(cache: &Path) -> Result<PathBuf> {
    let _alone = DOWNLOAD_LOCK.lock();
    let (prefix, resources) = (cache.join("tsan23"), cache.join("tsan23/lib/clang/23"));
    if !resources.exists() {
        let options = [
            "create",
            "--quiet",
            "--yes",
            "--no-deps",
            "--channel",
            "conda-forge",
            TSAN_23_CONDA_PACKAGE,
        ];
        run_and_capture_stdout(Command::new("micromamba").args(options).arg("--prefix").arg(prefix))?;
    }
    Ok(resources)
}
