//! Finds or downloads the headers of a version of LLVM. Nothing is installed outside the build directory.
//!
//! Debian 12 packages only some versions. Others come from Debian's unstable release, where apt downloads one package with lists
//! of its own and checks its signature. No release of Debian has version 20, so micromamba gets that from conda-forge.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Outcome, layout, private_apt, process};

const LLVM_MAJOR_NOT_IN_DEBIAN: u32 = 20;

fn include_dir_env_var(major: u32) -> String {
    format!("LLVM_{major}_INCLUDE")
}

fn downloaded_headers_dir(major: u32) -> PathBuf {
    layout::target().join(format!("llvm-{major}-headers"))
}

/// The include directories with the headers of this LLVM version, if they are on this machine: `$LLVM_<N>_INCLUDE`, installed ones, or
/// downloaded ones.
pub fn find_local_include_dirs(major: u32) -> Option<Vec<PathBuf>> {
    if let Some(named) = std::env::var_os(include_dir_env_var(major)) {
        return Some(vec![named.into()]);
    }
    let debian =
        |root: &Path| Vec::from(["llvm", "llvm-c"].map(|name| root.join(format!("usr/include/{name}-{major}"))));
    let places = [
        debian(Path::new("/")),
        debian(&downloaded_headers_dir(major)),
        vec![downloaded_headers_dir(major).join("include")],
    ];
    places
        .into_iter()
        .find(|place| place[0].join("llvm/IR/Module.h").is_file())
}

/// The include directories with the headers of this LLVM version. The headers are downloaded if [`find_local_include_dirs`] does not find them.
pub fn find_or_download_headers(major: u32) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let failed = |why: &dyn std::fmt::Display| {
        format!(
            "the headers of LLVM {major} cannot be downloaded ({why}); name their directory in {}",
            include_dir_env_var(major)
        )
    };
    if find_local_include_dirs(major).is_none() {
        download_headers(major).map_err(|error| failed(&error))?;
    }
    Ok(find_local_include_dirs(major).ok_or_else(|| failed(&"the package lacks them"))?)
}

fn download_headers(major: u32) -> Outcome {
    let work = downloaded_headers_dir(major).with_extension(std::process::id().to_string());
    fs::create_dir_all(&work)?;
    if major == LLVM_MAJOR_NOT_IN_DEBIAN {
        let mut conda = Command::new("micromamba");
        conda.args([
            "create",
            "--quiet",
            "--yes",
            "--no-deps",
            "--channel",
            "conda-forge",
            "--prefix",
        ]);
        process::run(conda.arg(work.join("root")).arg(format!("llvmdev={major}")))?;
    } else {
        download_from_debian(major, &work)?;
    }
    fs::rename(work.join("root"), downloaded_headers_dir(major))?;
    Ok(fs::remove_dir_all(work)?)
}

fn download_from_debian(major: u32, work: &Path) -> Outcome {
    let apt = || private_apt::isolated_apt_get_command(work, "deb", "sid");
    process::run(apt()?.arg("update"))?;
    process::run(apt()?.args(["download", &format!("llvm-{major}-dev/sid")]))?;
    // The static libraries in the package are ten times the size of its headers.
    let unpack = "mkdir root && dpkg-deb --fsys-tarfile llvm-*.deb | tar -x -C root ./usr/include";
    Ok(process::run(
        Command::new("sh").args(["-ec", unpack]).current_dir(work),
    )?)
}
