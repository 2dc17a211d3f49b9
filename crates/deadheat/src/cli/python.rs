//! Support for Python programs: inspects the user's interpreter, and builds and caches its launcher, an instrumented executable that embeds
//! that interpreter (`python/` in this crate).

use crate::driver::cache;
use deadheat_campaign::confirm::Program;
use deadheat_campaign::input::hash_file;
use serde::Deserialize;
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const LAUNCHER_FILE_NAME: &str = deadheat_campaign::confirm::PYTHON_LAUNCHER;
/// The file name of the script that runs pytest. It lies beside the launcher, the instrumented executable that embeds Python.
pub const PYTEST_SCRIPT: &str = "deadheat_pytest.py";
const SUPPORTED_PYTHON_VERSIONS: std::ops::RangeInclusive<(u32, u32)> = (3, 11)..=(3, 15);
/// The directory that the launcher's debug information names for its sources, so that its stack frames count as system code.
const LAUNCHER_DEBUG_SOURCE_PATH: &str = "/usr/share/deadheat/python";

macro_rules! sources {
    ($($name:literal),*) => { [$(($name, include_str!(concat!("../../python/", $name)))),*] };
}
const UNINSTRUMENTED_LAUNCHER_SOURCES: [(&str, &str); 7] = sources!(
    "main.c",
    "environment.c",
    "frames.c",
    "locks.c",
    "loops.c",
    "methods.c",
    "objects.c"
);
const OTHER_LAUNCHER_FILES: [(&str, &str); 4] = sources!("lists.c", "hooks.h", "launcher.h", "deadheat_pytest.py");

/// Why an interpreter cannot run under deadheat.
#[derive(Debug, thiserror::Error)]
pub enum PythonError {
    #[error("`{0}` does not start as a Python interpreter: {1}")]
    Start(String, String),
    #[error("{0} is {1}; deadheat supports CPython 3.11 to 3.15. Make a virtual environment with one of those")]
    Version(PathBuf, String),
    #[error(
        "{0} has no shared library {1}, which deadheat needs to run it. Install that (on Debian: apt-get install libpython3-dev; \
         with conda: conda install libpython), or use an interpreter that was configured with --enable-shared"
    )]
    NoLibrary(PathBuf, String),
    #[error("the headers of {0} are not in {1}. Install them (on Debian: apt-get install python3-dev)")]
    NoHeaders(PathBuf, PathBuf),
    #[error("the launcher for {0} cannot be built: {1}")]
    Build(PathBuf, io::Error),
}

/// The facts about a Python interpreter that `describe.py` prints.
#[derive(Debug, Deserialize, Hash)]
struct DescribedPythonInterpreter {
    implementation: String,
    version: (u32, u32),
    build: String,
    executable: PathBuf,
    include: PathBuf,
    abi: String,
    directories: Vec<PathBuf>,
}

/// Whether a command's name is that of a Python interpreter, such as `python3.14t`.
fn is_python_interpreter_name(name: &OsStr) -> bool {
    let name = Path::new(name).file_name().unwrap_or_default().to_string_lossy();
    let version = name.strip_prefix("python").or(name.strip_prefix("pypy"));
    version.is_some_and(|version| {
        version
            .trim_end_matches(['t', 'd'])
            .chars()
            .all(|c| c.is_ascii_digit() || c == '.')
    })
}

/// The interpreter that the user has named, or else the first of `python` and `python3` on `PATH`.
pub fn choose_interpreter(named: Option<&OsStr>) -> &OsStr {
    let has_python = Program::find("python".as_ref(), Vec::new()).is_ok();
    named.unwrap_or(OsStr::new(if has_python { "python" } else { "python3" }))
}

/// Finds a program as a shell would. A Python interpreter is replaced by an instrumented launcher that embeds it, unless deadheat has
/// linked that interpreter.
pub fn find(name: &OsStr, arguments: Vec<OsString>) -> Result<Program, String> {
    let mut program = Program::find(name, arguments).map_err(|error| error.to_string())?;
    if is_python_interpreter_name(name) && program.check().is_err() {
        program.file = find_or_build_launcher(name).map_err(|error| error.to_string())?;
    }
    // OpenBLAS starts its threads when numpy is imported, and runs can be forked only before the first thread.
    if program.is_python()
        && program
            .environment
            .iter()
            .all(|(name, _)| name != "OPENBLAS_NUM_THREADS")
    {
        program.environment.push(("OPENBLAS_NUM_THREADS".into(), "1".into()));
    }
    Ok(program)
}

fn find_or_build_launcher(name: &OsStr) -> Result<PathBuf, PythonError> {
    let cannot_start = |why: String| PythonError::Start(name.to_string_lossy().into_owned(), why);
    let described =
        stdout_of_successful_command(Command::new(name).args(["-I", "-c", include_str!("../../python/describe.py")]));
    let described = described.map_err(|error| cannot_start(error.to_string()))?;
    let python: DescribedPythonInterpreter =
        serde_json::from_slice(&described).map_err(|error| cannot_start(error.to_string()))?;
    let executable = python.executable.clone();
    if python.implementation != "cpython" || !SUPPORTED_PYTHON_VERSIONS.contains(&python.version) {
        let (major, minor) = python.version;
        return Err(PythonError::Version(
            executable,
            format!("{} {major}.{minor}", python.implementation),
        ));
    }
    let file = format!("libpython{}.so.1.0", python.abi);
    let mut libraries = python.directories.iter().map(|directory| directory.join(&file));
    let Some(library) = libraries.find(|library| library.is_file()) else {
        return Err(PythonError::NoLibrary(executable, file));
    };
    if !python.include.join("Python.h").is_file() {
        return Err(PythonError::NoHeaders(executable, python.include));
    }
    let parts = crate::driver::installation::directory();
    let built_with = ["deadheat_rt.o", crate::driver::installation::PASS].map(|part| hash_file(&parts.join(part)).ok());
    let key = (
        &python,
        built_with,
        UNINSTRUMENTED_LAUNCHER_SOURCES,
        OTHER_LAUNCHER_FILES,
    );
    let entry = cache::find_or_create_entry("python", key, |directory| {
        compile_launcher(&python, &library, directory)
    });
    Ok(entry
        .map_err(|error| PythonError::Build(executable, error))?
        .join(LAUNCHER_FILE_NAME))
}

fn compile_launcher(python: &DescribedPythonInterpreter, library: &Path, directory: &Path) -> io::Result<()> {
    for (name, text) in UNINSTRUMENTED_LAUNCHER_SOURCES.iter().chain(&OTHER_LAUNCHER_FILES) {
        std::fs::write(directory.join(name), text)?;
    }
    let escaped = python
        .executable
        .as_os_str()
        .as_encoded_bytes()
        .iter()
        .map(|byte| format!("\\{byte:03o}"));
    let common = |compiler: &mut Command| {
        compiler.args([
            "-g",
            "-O1",
            "-fPIC",
            "-DNDEBUG",
            "-fno-omit-frame-pointer",
            "-fno-optimize-sibling-calls",
        ]);
        compiler.arg(format!(
            "-ffile-prefix-map={}={LAUNCHER_DEBUG_SOURCE_PATH}",
            directory.display()
        ));
        compiler.arg(format!(
            "-DPYTHON_EXECUTABLE=\"{}\"",
            String::from_iter(escaped.clone())
        ));
        compiler
            .arg("-I")
            .arg(&python.include)
            .arg("-I")
            .arg(python.include.join("internal"));
        stdout_of_successful_command(compiler.current_dir(directory)).map(drop)
    };
    let clang = crate::driver::uninstrumented_compiler().map_err(io::Error::other)?;
    common(
        crate::driver::clang::command(&clang, &[])
            .args(["-c", "-fvisibility=hidden"])
            .args(UNINSTRUMENTED_LAUNCHER_SOURCES.map(|(name, _)| name)),
    )?;
    let mut linker = Command::new(std::env::current_exe()?);
    linker
        .arg("cc")
        .arg(directory.join("lists.c"))
        .args(UNINSTRUMENTED_LAUNCHER_SOURCES.map(|(name, _)| name.replace(".c", ".o")));
    linker
        .arg(library)
        .args(["-Xlinker", "-rpath", "-Xlinker"])
        .args(library.parent());
    common(linker.args(["-Wl,--export-dynamic-symbol=Py*", "-o", LAUNCHER_FILE_NAME]))
}

/// The standard output of a command. If it fails, the error has its standard error.
fn stdout_of_successful_command(command: &mut Command) -> io::Result<Vec<u8>> {
    let output = command.stdin(Stdio::null()).output()?;
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(io::Error::other(
            String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interpreter_is_known_by_its_name() {
        let names = [
            "python",
            ".venv/bin/python3.14t",
            "pypy3",
            "./python_test",
            "python3-config",
        ];
        assert_eq!(
            names.map(|name| is_python_interpreter_name(name.as_ref())),
            [true, true, true, false, false]
        );
    }
}
