//! The headers of the LLVM that the current rustc has, which Debian 12 does not package.
//!
//! They are taken from Debian's unstable release. apt downloads that one package with lists of its own and checks its
//! signature; nothing is installed.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{layout, process};

const SOURCE: &str =
    "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian sid main\n";

/// The directories with the headers of this version of LLVM: `$LLVM_<N>_INCLUDE`, the installed ones, or downloaded ones.
pub fn directories(major: u32) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    let variable = format!("LLVM_{major}_INCLUDE");
    if let Some(named) = std::env::var_os(&variable) {
        return Ok(vec![named.into()]);
    }
    let below = |root: &Path| {
        vec![
            root.join(format!("usr/include/llvm-{major}")),
            root.join(format!("usr/include/llvm-c-{major}")),
        ]
    };
    let has_headers = |root: &Path| below(root)[0].join("llvm/IR/Module.h").is_file();
    let unpacked = layout::target().join(format!("llvm-{major}-headers"));
    if has_headers(Path::new("/")) {
        return Ok(below(Path::new("/")));
    }
    if !has_headers(&unpacked) {
        let failed = |error| {
            format!("the headers of LLVM {major} cannot be downloaded ({error}); name their directory in {variable}")
        };
        download(major, &unpacked).map_err(failed)?;
    }
    Ok(below(&unpacked))
}

fn download(major: u32, unpacked: &Path) -> Result<(), Box<dyn Error>> {
    let work = unpacked.with_extension(std::process::id().to_string());
    fs::create_dir_all(work.join("lists/partial"))?;
    fs::write(work.join("sources.list"), SOURCE)?;
    let apt = |arguments: &[&str]| {
        let mut apt = Command::new("apt-get");
        for (option, file) in [
            ("Etc::SourceList", "sources.list"),
            ("Etc::SourceParts", "none"),
            ("State::Lists", "lists"),
            ("Cache", ""),
        ] {
            apt.arg(format!("-oDir::{option}={}", work.join(file).display()));
        }
        apt.args(["-qq", "-oAcquire::Languages=none"]);
        process::run(apt.args(arguments).current_dir(&work))
    };
    apt(&["update"])?;
    apt(&["download", &format!("llvm-{major}-dev/sid")])?;
    // The static libraries in the package are ten times the size of its headers.
    let unpack = "mkdir root && dpkg-deb --fsys-tarfile llvm-*.deb | tar -x -C root ./usr/include";
    process::run(Command::new("sh").args(["-ec", unpack]).current_dir(&work))?;
    fs::rename(work.join("root"), unpacked)?;
    Ok(fs::remove_dir_all(work)?)
}
