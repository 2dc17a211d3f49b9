//! `doctor`: what this machine has of what deadheat needs, and how to get the rest.

mod self_test;

use crate::driver::compiler::Compiler;
use crate::driver::frontend::{Frontend, VARIABLE};
use crate::driver::{Language, installation};
use crate::driver::rust::command_line::TARGET;
use crate::driver::rust::toolchain::Toolchain;
use deadheat_campaign::confirm::isolation::Isolation;
use deadheat_campaign::confirm::{Program, Stage, StageOptions};
use deadheat_campaign::report::exit;
use deadheat_campaign::report::notice::SANITIZER_LOSSES;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// How much a missing thing matters.
#[derive(Clone, Copy, PartialEq)]
enum Weight {
    Needed,
    Useful,
}

/// `deadheat doctor`.
pub fn doctor() -> ExitCode {
    let mut sound = true;
    let mut tell = |name: &str, weight: Weight, found: Result<String, String>| match found {
        Ok(what) => anstream::println!("ok       {name}: {what}"),
        Err(what) if weight == Weight::Useful => anstream::println!("limited  {name}: {what}"),
        Err(what) => {
            sound = false;
            anstream::println!("MISSING  {name}: {what}");
        }
    };
    tell("processor", Weight::Needed, processor());
    if Frontend::take(&mut Vec::new()).is_ok_and(|chosen| chosen != Frontend::Pass) {
        let loss = format!("it chooses ThreadSanitizer's instrumentation. {SANITIZER_LOSSES}. To get the full tool: unset {VARIABLE}");
        tell(VARIABLE, Weight::Useful, Err(loss));
    }
    let compiler = Compiler::choose(Frontend::Pass, Language::C).map_err(|error| error.to_string());
    match compiler.as_ref().ok().and_then(Compiler::fallback) {
        Some(loss) => tell("compiler", Weight::Useful, Err(loss)),
        None => tell("compiler", Weight::Needed, compiler.and_then(|c| clang(&c.program))),
    }
    tell("deadheat's parts", Weight::Needed, parts());
    let directory = tempfile::tempdir().map_err(|error| format!("no temporary directory: {error}"));
    let directory = directory.as_ref().map(|directory| directory.path()).map_err(String::clone);
    let hunted = directory.clone().and_then(self_test::run);
    let has_program = hunted.is_ok();
    tell("a hunt in a small racy program", Weight::Needed, hunted);
    if has_program {
        tell("runs in place", Weight::Useful, directory.and_then(self_test::in_place));
    }
    tell("rustc (for Rust programs)", Weight::Useful, rustc());
    tell("shared memory", Weight::Useful, shared_memory());
    tell("isolation of runs", Weight::Useful, isolation());
    tell(
        "gdb (for replay --gdb)",
        Weight::Useful,
        version("gdb", "apt-get install gdb"),
    );
    if sound {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(exit::FAILED)
    }
}

fn processor() -> Result<String, String> {
    if let Some(emulator) = emulator() {
        return Err(format!(
            "deadheat runs under the user-mode emulator {}, which lacks the kernel features that a hunt needs; use an x86-64 \
             machine, or a virtual machine with an x86-64 kernel",
            emulator.display()
        ));
    }
    match std::env::consts::ARCH {
        "x86_64" if !has_fsgsbase() => {
            Err("no FSGSBASE; it needs Linux 5.9 or later and a processor from 2012 or later".into())
        }
        "x86_64" => Ok("x86-64".into()),
        other => Err(format!("{other}; deadheat works on x86-64 Linux only")),
    }
}

/// The user-mode emulator that runs this process. It shows the emulated program as `/proc/self/exe`, but not under the
/// thread's other names.
fn emulator() -> Option<PathBuf> {
    let real = std::fs::read_link("/proc/thread-self/exe").ok()?;
    (real != std::fs::read_link("/proc/self/exe").ok()?).then_some(real)
}

/// Whether programs may set the GS base, as detection does.
fn has_fsgsbase() -> bool {
    const AT_HWCAP2: u64 = 26;
    const FSGSBASE: u64 = 2;
    let vector = std::fs::read("/proc/self/auxv").unwrap_or_default();
    let words: Vec<u64> = vector
        .as_chunks()
        .0
        .iter()
        .map(|word| u64::from_ne_bytes(*word))
        .collect();
    words
        .chunks_exact(2)
        .any(|pair| pair[0] == AT_HWCAP2 && pair[1] & FSGSBASE != 0)
}

fn version(program: &str, advice: &str) -> Result<String, String> {
    let output = Command::new(program)
        .arg("--version")
        .output()
        .map_err(|_| format!("not found; {advice}"))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    Ok(text.lines().next().unwrap_or_default().to_string())
}

fn clang(path: &Path) -> Result<String, String> {
    let found = version(&path.to_string_lossy(), "apt-get install clang-22 lld-22")?;
    match found.contains("clang version ") {
        true => Ok(found),
        false => Err(format!(
            "{} is {found}; apt-get install clang-22 lld-22",
            path.display()
        )),
    }
}

/// Whether there is a Rust compiler, and one that the plugin fits.
fn rustc() -> Result<String, String> {
    let name = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let path = installation::which(&name).ok_or("not found; install Rust 1.100 (https://rustup.rs)")?;
    let toolchain = Toolchain::of(&path).map_err(|e| e.to_string())?;
    toolchain.check().map_err(|e| e.to_string())?;
    if !toolchain.libraries.is_dir() {
        return Err(format!(
            "{} is missing; rustup target add {TARGET}",
            toolchain.libraries.display()
        ));
    }
    toolchain.sites().map_err(|e| e.to_string())?;
    if let Err(why) = toolchain.plugin() {
        return Err(toolchain.fallback(&why));
    }
    Ok(format!("{} with LLVM {}", toolchain.release, toolchain.llvm))
}

fn parts() -> Result<String, String> {
    installation::Parts::find().map_err(|e| e.to_string())?;
    Ok(installation::directory().display().to_string())
}

fn shared_memory() -> Result<String, String> {
    let stat =
        rustix::fs::statvfs("/dev/shm").map_err(|e| format!("/dev/shm: {e}; the temporary directory is used"))?;
    let free = (stat.f_bavail * stat.f_frsize) >> 20;
    if free < 512 {
        Err(format!(
            "{free} MiB free in /dev/shm; the temporary directory is used instead"
        ))
    } else {
        Ok(format!("{free} MiB free"))
    }
}

fn isolation() -> Result<String, String> {
    let directory = std::env::current_dir().unwrap_or_else(|_| PathBuf::from("/"));
    let program = Program {
        file: PathBuf::from("/bin/true"),
        name: "true".into(),
        args: vec![],
        directory,
        environment: vec![],
        stdin: vec![],
        chosen: Default::default(),
    };
    let stage = Stage::new(program, StageOptions::default()).map_err(|e| e.to_string())?;
    match (&stage.isolation, stage.isolation.limits()) {
        (_, Some(limits)) => Err(limits),
        (Isolation::Overlay { directories, .. }, None) => {
            let shown = directories
                .iter()
                .map(|d| Path::new(d).display().to_string())
                .collect::<Vec<_>>()
                .join(", ");
            Ok(format!("private overlays of {shown}; own network"))
        }
        (_, None) => Ok(String::new()),
    }
}
