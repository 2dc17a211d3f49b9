//! Runs one command of a build in a copy of the project: a hidden subcommand makes the original files read-only, then starts the command.

use super::ROOT;
use crate::driver::{cache, installation};
use deadheat_campaign::confirm::run::read_only::{self, Restriction};
use deadheat_campaign::suite::recording::{self, preload};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// The hidden subcommand that runs one build step. Its arguments are the build's cache directory, a program, and the program's arguments.
pub const COMMAND: &str = "in-private-build";
/// The environment variable that gives the compiler drivers the root directory of the project's copy.
pub const ROOT_VARIABLE: &str = "DEADHEAT_COPY_ROOT";
/// The environment variable that makes the compiler drivers keep assertions enabled.
pub const ASSERTIONS_VARIABLE: &str = "DEADHEAT_KEEP_ASSERTIONS";

const FILE: &str = "step";
/// Variables that name the directories of tools, apart from those with `CACHE` in their names.
const TOOL_VARIABLES: [&str; 8] = [
    "HOME",
    "TMPDIR",
    "CARGO_HOME",
    "CARGO_TARGET_DIR",
    "RUSTUP_HOME",
    "CONAN_HOME",
    "CONAN_USER_HOME",
    "VCPKG_ROOT",
];

/// What all steps of a build have in common.
#[derive(Debug)]
pub(super) struct Settings {
    pub read_only: Vec<PathBuf>,
    pub writable: Vec<PathBuf>,
    pub replaces_compilers: bool,
    pub keeps_assertions: bool,
}

/// The serialised form of `Settings`. A path need not be UTF-8, so it is written as bytes.
#[derive(Serialize, Deserialize)]
struct Saved([Vec<OsString>; 2], [bool; 2]);

impl Settings {
    pub fn save(self, directory: &Path) -> io::Result<()> {
        let paths = [self.read_only, self.writable].map(|paths| paths.into_iter().map(Into::into).collect());
        let saved = Saved(paths, [self.replaces_compilers, self.keeps_assertions]);
        deadheat_campaign::atomic_file::write(&directory.join(FILE), |file| {
            Ok(serde_json::to_writer(io::BufWriter::new(file), &saved)?)
        })
    }

    fn load(directory: &Path) -> io::Result<Settings> {
        let Saved(paths, [replaces_compilers, keeps_assertions]) =
            serde_json::from_slice(&std::fs::read(directory.join(FILE))?)?;
        let [read_only, writable] = paths.map(|paths| paths.into_iter().map(Into::into).collect());
        Ok(Settings {
            read_only,
            writable,
            replaces_compilers,
            keeps_assertions,
        })
    }
}

/// The caches of compilers and package managers. CI systems often keep them inside the project.
pub(super) fn tool_directories(project: &Path) -> Vec<PathBuf> {
    let is_tools = |name: &OsString| {
        name.to_str()
            .is_some_and(|name| name.contains("CACHE") || TOOL_VARIABLES.contains(&name))
    };
    let named = std::env::vars_os()
        .filter(|(name, _)| is_tools(name))
        .map(|(_, value)| PathBuf::from(value));
    let home = std::env::home_dir().unwrap_or_default();
    let usual = [".cache", ".cargo/registry", ".cargo/git"].map(|name| home.join(name));
    let all = named
        .chain(usual)
        .chain(cache::directory())
        .filter(|path| path.is_absolute());
    let all = all.filter_map(|path| path.canonicalize().ok());
    all.filter(|path| path.is_dir() && !project.starts_with(path)).collect()
}

/// Runs the hidden subcommand `in-private-build`, which starts one build step. The process must have only one thread.
pub fn run(arguments: &[OsString]) -> ExitCode {
    let [directory, program, arguments @ ..] = arguments else {
        eprintln!("deadheat: error: `{COMMAND}` is an internal command of `deadheat test`");
        return ExitCode::from(2);
    };
    start(directory.as_ref(), Command::new(program).args(arguments)).unwrap_or_else(|error| {
        eprintln!(
            "deadheat: error: this project needs `{}`, which cannot be started: {error}",
            program.display()
        );
        ExitCode::from(127)
    })
}

fn start(directory: &Path, command: &mut Command) -> io::Result<ExitCode> {
    let settings = Settings::load(directory)?;
    command
        .env(ROOT_VARIABLE, directory.join(ROOT))
        .env("PWD", std::env::current_dir()?);
    command.envs(settings.keeps_assertions.then_some((ASSERTIONS_VARIABLE, "1")));
    if settings.replaces_compilers {
        command.env(
            preload::VARIABLE,
            preload::added(std::env::var_os(preload::VARIABLE).as_deref())?,
        );
        command.env(preload::DRIVERS_VARIABLE, installation::bin());
    }
    let temporary = std::env::temp_dir().canonicalize().unwrap_or_default();
    let is_in_temporary = settings.read_only.iter().any(|path| path.starts_with(&temporary));
    if read_only::restrict(&settings.read_only, &settings.writable) == Restriction::Landlock && is_in_temporary {
        std::fs::create_dir_all(directory.join("tmp"))?;
        command.env("TMPDIR", directory.join("tmp"));
    }
    let Some(_recording) = recording::pass_on(command) else {
        return Err(command.exec());
    };
    let status = command.status()?;
    Ok(ExitCode::from(
        status.code().unwrap_or(128 + status.signal().unwrap_or(0)) as u8,
    ))
}
