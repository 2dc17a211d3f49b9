//! Runs one command of a build in a copy of the project: a hidden subcommand makes the original files read-only, then starts the command.

use super::ROOT;
use crate::driver::{cache, installation};
use deadheat_campaign::confirm::run::read_only::{self, ReadOnlyMechanism};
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
pub const COPY_ROOT_ENV_VAR: &str = "DEADHEAT_COPY_ROOT";
/// The environment variable that makes the compiler drivers keep assertions enabled.
pub const ASSERTIONS_VARIABLE: &str = "DEADHEAT_KEEP_ASSERTIONS";

const STEP_SETTINGS_FILE_NAME: &str = "step";
/// Environment variables that name the cache or home directories of build tools, which stay writable. Variables with `CACHE` in their names
/// count too.
const TOOL_DIRECTORY_ENV_VARS: [&str; 8] = [
    "HOME",
    "TMPDIR",
    "CARGO_HOME",
    "CARGO_TARGET_DIR",
    "RUSTUP_HOME",
    "CONAN_HOME",
    "CONAN_USER_HOME",
    "VCPKG_ROOT",
];

/// The settings shared by all commands of one private build: which paths are read-only or writable, and how compilers are treated.
#[derive(Debug)]
pub(super) struct BuildStepSettings {
    pub read_only: Vec<PathBuf>,
    pub writable: Vec<PathBuf>,
    pub replaces_compilers: bool,
    pub keeps_assertions: bool,
}

/// The serialised form of `BuildStepSettings`. A path need not be UTF-8, so it is written as bytes.
#[derive(Serialize, Deserialize)]
struct SerializedStepSettings([Vec<OsString>; 2], [bool; 2]);

impl BuildStepSettings {
    pub fn save_to_directory(self, directory: &Path) -> io::Result<()> {
        let paths = [self.read_only, self.writable].map(|paths| paths.into_iter().map(Into::into).collect());
        let saved = SerializedStepSettings(paths, [self.replaces_compilers, self.keeps_assertions]);
        deadheat_campaign::atomic_file::write(&directory.join(STEP_SETTINGS_FILE_NAME), |file| {
            Ok(serde_json::to_writer(io::BufWriter::new(file), &saved)?)
        })
    }

    fn load_from_directory(directory: &Path) -> io::Result<BuildStepSettings> {
        let SerializedStepSettings(paths, [replaces_compilers, keeps_assertions]) =
            serde_json::from_slice(&std::fs::read(directory.join(STEP_SETTINGS_FILE_NAME))?)?;
        let [read_only, writable] = paths.map(|paths| paths.into_iter().map(Into::into).collect());
        Ok(BuildStepSettings {
            read_only,
            writable,
            replaces_compilers,
            keeps_assertions,
        })
    }
}

/// The caches of compilers and package managers. CI systems often keep them inside the project.
pub(super) fn tool_cache_directories(project: &Path) -> Vec<PathBuf> {
    let is_tools = |name: &OsString| {
        name.to_str()
            .is_some_and(|name| name.contains("CACHE") || TOOL_DIRECTORY_ENV_VARS.contains(&name))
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
    run_with_read_only_sources(directory.as_ref(), Command::new(program).args(arguments)).unwrap_or_else(|error| {
        eprintln!(
            "deadheat: error: this project needs `{}`, which cannot be started: {error}",
            program.display()
        );
        ExitCode::from(127)
    })
}

fn run_with_read_only_sources(directory: &Path, command: &mut Command) -> io::Result<ExitCode> {
    let settings = BuildStepSettings::load_from_directory(directory)?;
    command
        .env(COPY_ROOT_ENV_VAR, directory.join(ROOT))
        .env("PWD", std::env::current_dir()?);
    command.envs(settings.keeps_assertions.then_some((ASSERTIONS_VARIABLE, "1")));
    if settings.replaces_compilers {
        command.env(
            preload::LD_PRELOAD_VARIABLE,
            preload::ld_preload_with_library(std::env::var_os(preload::LD_PRELOAD_VARIABLE).as_deref())?,
        );
        command.env(preload::COMPILER_DRIVER_DIR_VARIABLE, installation::bin());
    }
    let temporary = std::env::temp_dir().canonicalize().unwrap_or_default();
    let is_in_temporary = settings.read_only.iter().any(|path| path.starts_with(&temporary));
    if read_only::make_paths_read_only(&settings.read_only, &settings.writable) == ReadOnlyMechanism::Landlock
        && is_in_temporary
    {
        std::fs::create_dir_all(directory.join("tmp"))?;
        command.env("TMPDIR", directory.join("tmp"));
    }
    let Some(_recording) = recording::pass_recording_to_command(command) else {
        return Err(command.exec());
    };
    let status = command.status()?;
    Ok(ExitCode::from(
        status.code().unwrap_or(128 + status.signal().unwrap_or(0)) as u8,
    ))
}
