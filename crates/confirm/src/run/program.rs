//! What is run: the file, its arguments, input and environment; and whether it was built with deadheat.

use crate::run::per_file::PerFile;
use deadheat_wire::object::{UNIT_SIZE, UNITS, VERSION};
use object::{Object, ObjectSection, ObjectSymbol};
use std::ffi::{OsStr, OsString};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A program with everything that a run of it depends on.
#[derive(Clone, Debug)]
pub struct Program {
    /// The executable, absolute.
    pub file: PathBuf,
    /// Its name as the user typed it (`argv[0]`).
    pub name: OsString,
    /// Arguments after the name.
    pub args: Vec<OsString>,
    /// Working directory, absolute.
    pub directory: PathBuf,
    /// Environment, in order.
    pub environment: Vec<(OsString, OsString)>,
    /// Standard input's contents.
    pub stdin: Vec<u8>,
    /// What was chosen for it beside what a user can give on a command line.
    pub chosen: Chosen,
}

/// Input that an exploration chose.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Chosen {
    /// Environment variables that were set or, without a value, removed; `environment` has them already.
    pub variables: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    /// Values of random numbers, time and marked buffers, as in the plan.
    pub values: Vec<(u32, Vec<Option<u8>>)>,
    /// Files with other contents than they have: names relative to the working directory, or absolute. See
    /// [`crate::run::restored`] for other changes.
    pub files: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Chosen {
    /// Whether nothing was chosen.
    pub fn is_empty(&self) -> bool {
        self.variables.is_empty() && self.values.is_empty() && self.files.is_empty()
    }
}

/// Why a program cannot be hunted in.
#[derive(Debug, thiserror::Error)]
pub enum ProgramError {
    /// The name is empty.
    #[error("the name of the program is empty")]
    Nameless,
    /// There is no such file.
    #[error("there is no program `{0}`{1}")]
    Missing(String, String),
    /// Not a file.
    #[error("`{0}` is a directory, not a program")]
    Directory(PathBuf),
    /// Not executable.
    #[error("`{0}` is not executable; `chmod +x` it if it is a program")]
    NotExecutable(PathBuf),
    /// Cannot be read.
    #[error("`{0}` cannot be read: {1}")]
    Unreadable(PathBuf, std::io::Error),
    /// A script.
    #[error("`{0}` is a script; name the program that it starts (built with `deadheat cc` or `deadheat c++`)")]
    Script(PathBuf),
    /// Another machine's program, or no program at all.
    #[error("`{0}` is not an x86-64 Linux program")]
    Foreign(PathBuf),
    /// Built by an ordinary compiler.
    #[error(
        "`{0}` was not built with deadheat.\n  Build it again, for example:\n    deadheat cc -g -O1 -pthread {1}.c -o {1}\n    CC=\"deadheat cc\" CXX=\"deadheat c++\" make\n    deadheat build -- make -j4\n  Objects of a ThreadSanitizer build only need to be linked again: deadheat cc -fsanitize=thread *.o\n  So does a host that loads an instrumented library. If it cannot be linked again, load the library from a small program of your own"
    )]
    NotBuilt(PathBuf, String),
    /// Only linked by deadheat, and a run loaded no instrumented library.
    #[error(
        "`{0}` was not built with deadheat: it was only linked by it, and loaded no instrumented library.\n  Compile its sources, or those of its plugin, with `deadheat cc` or `deadheat c++`"
    )]
    NoSites(PathBuf),
    /// A Python program has imported no instrumented extension.
    #[error(
        "the Python program imported no extension module that was built with deadheat.\n  Build yours again: deadheat build -- pip install --force-reinstall --no-deps --no-cache-dir .\n  Remove its `build` directory first, or the old objects may be reused"
    )]
    NoExtension,
    /// Built by another version of deadheat, or some of it was.
    #[error(
        "of the {of} source files in `{file}` {others} were compiled by another version of deadheat (layout {found}, this one's is {own}).\n  Build it again, all of it (make clean, or touch the sources)",
        own = deadheat_wire::object::VERSION
    )]
    OtherVersion {
        /// The program.
        file: PathBuf,
        /// Source files of another version.
        others: usize,
        /// All of them.
        of: usize,
        /// Version of one of those.
        found: u32,
    },
}

impl Program {
    /// Finds `name` as a shell would (a path if it has a slash, else along `PATH`) and takes working
    /// directory and environment from this process. Variables of deadheat's own are left out.
    pub fn find(name: &OsStr, args: Vec<OsString>) -> Result<Program, ProgramError> {
        let directory = std::env::current_dir().map_err(|e| ProgramError::Unreadable(".".into(), e))?;
        let file = locate(name, &directory)?;
        Ok(Program {
            file,
            name: name.to_owned(),
            args,
            directory,
            environment: inherited_environment(),
            stdin: Vec::new(),
            chosen: Chosen::default(),
        })
    }

    /// Whether it is the launcher of a Python interpreter.
    pub fn is_python(&self) -> bool {
        self.file.ends_with(deadheat_wire::python::LAUNCHER)
    }

    /// The node id of its pytest test, which is in its last argument.
    pub(crate) fn python_test(&self) -> Option<&[u8]> {
        let last = self.args.last().filter(|_| self.is_python())?;
        last.as_encoded_bytes().strip_prefix(deadheat_wire::python::TEST_OPTION.as_bytes())
    }

    /// The arguments of a controlled run, whose plan selects the pytest test.
    pub(crate) fn shared_args(&self) -> &[OsString] {
        &self.args[..self.args.len() - usize::from(self.python_test().is_some())]
    }

    /// Whether it calls `listen` itself, so that two runs on one network would clash.
    pub fn listens(&self) -> bool {
        imports(&self.file).is_some_and(|names| names.iter().any(|name| name == "listen"))
    }

    /// Checks that the file can be run under a plan; `Ok` says whether it has symbols.
    pub fn check(&self) -> Result<Build, ProgramError> {
        static CHECKED: PerFile<Build> = PerFile::new();
        CHECKED.try_get(&self.file, || check(&self.file))
    }
}

/// This process's environment as a program gets it, without deadheat's own variables.
///
/// Printing the backtrace of a Rust panic takes far longer than a typical run, and the report has that stack anyway.
/// Backtraces that the program captures itself stay as they were.
pub fn inherited_environment() -> Vec<(OsString, OsString)> {
    let is_own = |key: &OsStr| key.as_encoded_bytes().starts_with(b"DEADHEAT_");
    let mut environment = Vec::from_iter(std::env::vars_os().filter(|(key, _)| !is_own(key)));
    let wanted = environment.iter_mut().find(|(name, value)| name == "RUST_BACKTRACE" && value != "0");
    let before = wanted.map(|(_, value)| std::mem::replace(value, "0".into()));
    if let Some(before) = before.filter(|_| environment.iter().all(|(name, _)| name != "RUST_LIB_BACKTRACE")) {
        environment.push(("RUST_LIB_BACKTRACE".into(), before));
    }
    environment
}

/// The undefined dynamic symbols of a file, if it can be read.
pub(crate) fn imports(file: &Path) -> Option<Arc<[String]>> {
    static IMPORTS: PerFile<Option<Arc<[String]>>> = PerFile::new();
    IMPORTS.get(file, || {
        let data = crate::run::mapped::map(file).ok()?;
        let elf = object::File::parse(&*data).ok()?;
        let undefined = elf.dynamic_symbols().filter(|symbol| symbol.is_undefined());
        Some(undefined.filter_map(|s| Some(s.name().ok()?.to_owned())).collect())
    })
}

fn locate(name: &OsStr, directory: &Path) -> Result<PathBuf, ProgramError> {
    if name.is_empty() {
        return Err(ProgramError::Nameless);
    }
    let shown = || name.to_string_lossy().into_owned();
    if name.as_encoded_bytes().contains(&b'/') {
        let path = directory.join(name);
        return match path.canonicalize() {
            Ok(path) if path.is_dir() => Err(ProgramError::Directory(path)),
            Ok(path) => Ok(path),
            Err(_) => Err(ProgramError::Missing(shown(), String::new())),
        };
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path)
        .map(|d| d.join(name))
        .find(|p| p.is_file() && executable(p));
    found.and_then(|p| p.canonicalize().ok()).ok_or_else(|| {
        let near = if directory.join(name).exists() {
            format!("; did you mean `./{}`?", shown())
        } else {
            " in PATH".into()
        };
        ProgramError::Missing(shown(), near)
    })
}

fn executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|m| m.permissions().mode() & 0o111 != 0)
}

/// What the file says of its build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Build {
    /// Whether it still has debug information (stacks and variables have names with it).
    pub debug: bool,
    /// Whether the file itself has instrumented code. If not, only a library that it loads can have some.
    pub has_sites: bool,
}

/// Checks one file; see [`Program::check`].
pub fn check(file: &Path) -> Result<Build, ProgramError> {
    if !executable(file) {
        return Err(ProgramError::NotExecutable(file.into()));
    }
    let bytes = crate::run::mapped::map(file).map_err(|e| ProgramError::Unreadable(file.into(), e))?;
    if bytes.starts_with(b"#!") {
        return Err(ProgramError::Script(file.into()));
    }
    let elf = match object::File::parse(&*bytes) {
        Ok(elf) if elf.architecture() == object::Architecture::X86_64 && elf.format() == object::BinaryFormat::Elf => {
            elf
        }
        _ => return Err(ProgramError::Foreign(file.into())),
    };
    let units = elf.section_by_name(UNITS);
    let units = units.and_then(|s| s.data().ok()).unwrap_or_default();
    let has_sites = !units.is_empty() || links_watched_code(&elf);
    if !has_sites && !has_runtime(&elf) {
        let stem = file
            .file_name()
            .map(|n| n.to_string_lossy().into_owned())
            .unwrap_or_default();
        // The name goes into a command that the user may paste.
        let is_plain = !stem.is_empty() && stem.chars().all(|c| c.is_ascii_alphanumeric() || "-_.+".contains(c));
        return Err(ProgramError::NotBuilt(file.into(), if is_plain { stem } else { "program".into() }));
    }
    let version = |row: &[u8]| Some(u32::from_le_bytes(row.first_chunk().copied()?));
    let rows = || units.chunks_exact(UNIT_SIZE).filter_map(version);
    if let Some(found) = rows().find(|v| *v != VERSION) {
        return Err(ProgramError::OtherVersion {
            file: file.into(),
            others: rows().filter(|v| *v != VERSION).count(),
            of: rows().count(),
            found,
        });
    }
    Ok(Build {
        debug: elf.section_by_name(".debug_info").is_some(),
        has_sites,
    })
}

/// Whether instrumented libraries find the runtime in this file.
fn has_runtime(elf: &object::File<'_>) -> bool {
    elf.dynamic_symbols().any(|symbol| symbol.is_definition() && symbol.name() == Ok("dh_register_module"))
}

/// Whether a record of the compiler driver says that objects with sites of some kind were linked into the file: code
/// that calls the `__tsan_*` interface has no units.
fn links_watched_code(elf: &object::File<'_>) -> bool {
    const WATCHED: &[u8] = b"\"watched\":";
    let record = elf
        .section_by_name(".dh.link")
        .and_then(|s| s.data().ok())
        .unwrap_or_default();
    let mut places = record.windows(WATCHED.len() + 1);
    places.any(|w| w.starts_with(WATCHED) && (b'1'..=b'9').contains(&w[WATCHED.len()]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_wrong_program_is_told_apart() {
        let missing = Program::find(OsStr::new("./no-such-program"), vec![]);
        assert!(matches!(missing, Err(ProgramError::Missing(..))));
        assert!(matches!(
            Program::find(OsStr::new("/tmp/"), vec![]),
            Err(ProgramError::Directory(_))
        ));
        assert!(matches!(
            check(Path::new("/etc/passwd")),
            Err(ProgramError::NotExecutable(_))
        ));
        assert!(matches!(check(Path::new("/bin/true")), Err(ProgramError::NotBuilt(..))));
        let told = check(Path::new("/bin/true")).unwrap_err().to_string();
        assert!(
            told.contains("not built with deadheat") && told.contains("deadheat cc"),
            "{told}"
        );
    }
}
