//! Builds the runtime, the pass and the other parts into the executable, since `cargo install` installs nothing else.
//!
//! Debug builds and `cargo xtask build`, which installs the parts as files, embed an empty archive.

use std::error::Error;
use std::hash::{DefaultHasher, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-env-changed=DEADHEAT_SEPARATE_PARTS");
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let archive = out.join("parts.tar");
    if env::var("PROFILE")? == "release" && env::var_os("DEADHEAT_SEPARATE_PARTS").is_none() {
        println!("cargo:rerun-if-changed=..");
        build_parts(&out, &archive)?;
    } else {
        fs::write(&archive, "")?;
    }
    let mut hasher = DefaultHasher::new();
    hasher.write(&fs::read(archive)?);
    println!("cargo:rustc-env=DEADHEAT_PARTS_HASH={:x}", hasher.finish());
    Ok(())
}

fn build_parts(out: &Path, archive: &Path) -> Result<(), Box<dyn Error>> {
    let dist = out.join("dist");
    let xtask = || -> Result<Command, env::VarError> {
        let mut cargo = Command::new(env::var("CARGO")?);
        // The outer cargo holds the lock of its own directory.
        cargo.current_dir("../..").env("CARGO_TARGET_DIR", out.join("target"));
        cargo.arg("xtask");
        Ok(cargo)
    };
    run(xtask()?.args(["deps", "--check"]))?;
    run(xtask()?.args(["build", "--parts"]).arg(&dist))?;
    run(Command::new("tar").arg("-cf").arg(archive).arg("-C").arg(dist).arg("."))
}

fn run(command: &mut Command) -> Result<(), Box<dyn Error>> {
    match command.status()? {
        status if status.success() => Ok(()),
        status => Err(format!("{command:?} failed: {status}").into()),
    }
}
