//! Many inputs of one program: `--inputs FILE`, the same for `select`, `hunt` and `detect`.
//!
//! FILE is a list of command lines, a directory of files, a store, `ctest:DIR` (the tests of a CTest build directory that
//! run the program) or `cargo` (the tests of a Rust test program). In a list each line is one input: shell words
//! that are added to the program's arguments, and before them `stdin=FILE`, `env=NAME=VALUE`, `cwd=DIR`, or
//! `files=DIR`, which makes an input of each file of a directory. `#` begins a comment. A file of a directory takes the
//! place of `@@` in the arguments, else it is the standard input. Of a store, the inputs that it keeps of the program.
//! Relative names in a list are relative to its own directory.

pub mod ctest;
pub mod libtest;
pub mod list;

use crate::program::hash::Fnv;
use crate::program::input::Input;
use crate::program::stdin;
use crate::store::Store;
use deadheat_confirm::Program;
use deadheat_report::text_file::{self, TextFileError};
use list::Line;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Most inputs of one list.
const MOST: usize = list::MAX_INPUTS;
/// What a file's name takes the place of.
const PLACE: &[u8] = b"@@";

/// Why inputs cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum InputsError {
    /// A file or directory.
    #[error("{0}: {1}")]
    Read(PathBuf, std::io::Error),
    /// The text of a list.
    #[error(transparent)]
    Text(#[from] TextFileError),
    /// A line.
    #[error("{0}:{1}: {2}")]
    Line(PathBuf, usize, String),
    /// Nothing there.
    #[error("{0}: there is no input in it")]
    Empty(PathBuf),
    /// No program there.
    #[error("{0}: there is no program in it")]
    NoProgram(PathBuf),
    /// Too many.
    #[error("{0}: more than {MOST} inputs")]
    TooMany(PathBuf),
    /// A store.
    #[error("{0}")]
    Store(String),
    /// A build directory with tests.
    #[error("{0}: {1}")]
    Tests(PathBuf, String),
    /// A program that lists no tests.
    #[error("{0} lists no tests when asked to (--list --format terse): `cargo` is for Rust test programs")]
    NoTests(PathBuf),
}

/// What was read.
#[derive(Debug, Default)]
pub struct List {
    /// The program with each input, in order.
    pub programs: Vec<Program>,
    /// What was left out.
    pub notices: Vec<String>,
}

impl From<Vec<Program>> for List {
    fn from(programs: Vec<Program>) -> List {
        List {
            programs,
            notices: Vec::new(),
        }
    }
}

/// The file that makes a directory a store.
const STORE: &str = "store.sqlite";
/// What says that inputs are the tests of a CTest build directory.
const CTEST: &[u8] = b"ctest:";
/// What says that inputs are the program's own tests.
const CARGO: &str = "cargo";

/// The inputs that `from` names for this program.
pub fn read(from: &Path, program: &Program) -> Result<List, InputsError> {
    let io = |e| InputsError::Read(from.into(), e);
    let mut list = if let Some(directory) = from.as_os_str().as_bytes().strip_prefix(CTEST) {
        ctest::read(&std::path::absolute(OsStr::from_bytes(directory)).map_err(io)?, program)?
    } else if from == Path::new(CARGO) {
        libtest::read(program)?
    } else {
        named(&std::path::absolute(from).map_err(io)?, program)?.into()
    };
    if !from.join(STORE).exists() {
        list.programs.iter_mut().for_each(|own| note_settings(own, program));
    }
    let has_place = |own: &Program| own.args.iter().any(|a| replaced(a, from).is_some());
    if list.programs.iter().any(has_place) {
        let told =
            "`@@` is given to the program as it is: it stands for a file only with a directory of inputs, or `files=`";
        list.notices.push(told.into());
    }
    match list.programs.len() {
        0 => Err(InputsError::Empty(from.into())),
        n if n > MOST => Err(InputsError::TooMany(from.into())),
        _ => Ok(list),
    }
}

/// Notes the variables that an input sets, which its name does not depend on otherwise. Another directory sets `PWD`, as in a shell.
fn note_settings(own: &mut Program, base: &Program) {
    if own.directory != base.directory {
        own.environment.retain(|(name, _)| name != "PWD");
        own.environment.push(("PWD".into(), own.directory.clone().into()));
    }
    let bytes = |text: &OsString| text.as_bytes().to_vec();
    let set = own.environment.iter().filter(|v| !base.environment.contains(v));
    let set = set.map(|(name, value)| (bytes(name), Some(bytes(value))));
    let has = |name: &OsString| own.environment.iter().any(|(own, _)| own == name);
    let removed = base.environment.iter().filter(|(name, _)| !has(name));
    let changes: Vec<_> = set.chain(removed.map(|(name, _)| (bytes(name), None))).collect();
    own.chosen.variables.extend(changes);
    own.chosen.variables.sort();
}

/// The inputs of a store, directory or list.
fn named(from: &Path, program: &Program) -> Result<Vec<Program>, InputsError> {
    let io = |e| InputsError::Read(from.into(), e);
    Ok(if from.join(STORE).exists() {
        stored(from, program)?
    } else if from.is_dir() {
        let files = files(from).map_err(io)?;
        if files.len() > MOST {
            return Err(InputsError::TooMany(from.into()));
        }
        let of_directory = Resolved {
            files: Some(files),
            ..Resolved::default()
        };
        let inputs = expand(from, vec![of_directory], program)?;
        inputs.into_iter().map(|(_, input)| input).collect()
    } else {
        let inputs = expand(from, resolve(from)?, program)?;
        inputs.into_iter().map(|(_, input)| input).collect()
    })
}

/// A program of a list that cannot be run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// As the list names it.
    pub name: String,
    /// The line, and why.
    pub why: String,
}

/// The programs of a list: each line is one, its name and arguments as shell words, after any of `stdin=FILE`,
/// `env=NAME=VALUE`, `cwd=DIR`. A name with a slash is relative to the list's own directory. A program that is not there
/// is an entry that says so.
pub fn programs(list: &Path) -> Result<Vec<Result<Program, Missing>>, InputsError> {
    let io = |e| InputsError::Read(list.into(), e);
    let list = std::path::absolute(list).map_err(io)?;
    let here = list.parent().unwrap_or(Path::new("/"));
    // A name that exists stands for the program until the line's own is known.
    let nobody = Program::find(OsStr::new("/bin/sh"), Vec::new()).map_err(|e| io(std::io::Error::other(e)))?;
    let mut programs = Vec::new();
    for (number, line) in expand(&list, resolve(&list)?, &nobody)? {
        let Some((name, args)) = line.args.split_first() else {
            return Err(InputsError::Line(list, number, "name the program to run".into()));
        };
        let path = if name.as_bytes().contains(&b'/') {
            here.join(name).into_os_string()
        } else {
            name.clone()
        };
        let found = Program::find(&path, args.to_vec());
        programs.push(match found {
            Ok(found) => Ok(Program {
                file: found.file,
                name: name.clone(),
                args: args.to_vec(),
                ..line
            }),
            Err(error) => Err(Missing {
                name: name.to_string_lossy().into_owned(),
                why: format!("line {number}: {error}"),
            }),
        });
    }
    match programs.len() {
        0 => Err(InputsError::NoProgram(list)),
        _ => Ok(programs),
    }
}

fn stored(directory: &Path, program: &Program) -> Result<Vec<Program>, InputsError> {
    let error = |e: crate::store::StoreError| InputsError::Store(e.to_string());
    let all = Store::read(directory).and_then(|s| s.inputs()).map_err(error)?;
    let mut own: Vec<Program> = all
        .iter()
        .map(Input::program)
        .filter(|p| p.file == program.file)
        .collect();
    own.reverse();
    Ok(own)
}

/// The files of a directory, by name. It stops at one more than a list may have.
fn files(directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_file() {
            found.push(path);
        }
        if found.len() > MOST {
            break;
        }
    }
    found.sort();
    Ok(found)
}

fn replaced(argument: &OsStr, file: &Path) -> Option<OsString> {
    let bytes = argument.as_bytes();
    let at = bytes.windows(PLACE.len()).position(|w| w == PLACE)?;
    let mut with = OsString::from(OsStr::from_bytes(&bytes[..at]));
    with.push(file);
    with.push(OsStr::from_bytes(&bytes[at + PLACE.len()..]));
    Some(with)
}

/// A line with its paths looked up. No file has been read yet.
#[derive(Debug, Default)]
struct Resolved {
    line: Line,
    stdin: Option<PathBuf>,
    directory: Option<PathBuf>,
    files: Option<Vec<PathBuf>>,
}

/// Reads a list, and checks the number of its inputs.
fn resolve(list: &Path) -> Result<Vec<Resolved>, InputsError> {
    let at = |number, why: String| InputsError::Line(list.into(), number, why);
    let text = text_file::read(list, text_file::LIST_LIMIT)?;
    let lines = list::parse(&text).map_err(|(number, error)| at(number, error.to_string()))?;
    let here = list.parent().unwrap_or(Path::new("/"));
    let path = |name: &Option<String>| name.as_ref().map(|name| here.join(name));
    let (mut resolved, mut count) = (Vec::new(), 0);
    for line in lines {
        let directory = path(&line.directory);
        if let Some(directory) = directory.as_ref().filter(|directory| !directory.is_dir()) {
            return Err(at(line.number, format!("{} is no directory", directory.display())));
        }
        let listed = |of: PathBuf| files(&of).map_err(|e| at(line.number, format!("{}: {e}", of.display())));
        let files = path(&line.files).map(listed).transpose()?;
        count += files.as_ref().map_or(1, Vec::len);
        if count > MOST {
            return Err(InputsError::TooMany(list.into()));
        }
        resolved.push(Resolved {
            stdin: path(&line.stdin),
            directory,
            files,
            line,
        });
    }
    Ok(resolved)
}

impl Resolved {
    /// The file of `files=` and the standard input's file, for each input of the line.
    fn inputs<'a>(&'a self, program: &Program) -> Vec<(Option<&'a Path>, Option<&'a Path>)> {
        let Some(files) = &self.files else {
            return vec![(None, self.stdin.as_deref())];
        };
        let own = self.line.arguments.iter().map(OsStr::new);
        let mut arguments = program.args.iter().map(OsString::as_os_str).chain(own);
        let has_place = arguments.any(|argument| replaced(argument, Path::new("")).is_some());
        let input = |file: &'a PathBuf| match has_place {
            true => (Some(file.as_path()), self.stdin.as_deref()),
            false => (None, Some(file.as_path())),
        };
        files.iter().map(input).collect()
    }

    /// The program with what the line adds, and with `file` in the place of `@@`.
    fn apply(&self, program: &Program, file: Option<&Path>) -> Program {
        let mut program = program.clone();
        if let Some(directory) = &self.directory {
            program.directory.clone_from(directory);
        }
        for (name, value) in &self.line.variables {
            program.environment.retain(|(known, _)| known != name.as_str());
            program.environment.push((name.into(), value.into()));
        }
        program.args.extend(self.line.arguments.iter().map(OsString::from));
        for argument in &mut program.args {
            if let Some(replaced) = file.and_then(|file| replaced(argument, file)) {
                *argument = replaced;
            }
        }
        program
    }
}

/// The inputs of some lines, each with its line number. The size of their standard inputs is checked before any is read.
fn expand(list: &Path, lines: Vec<Resolved>, program: &Program) -> Result<Vec<(usize, Program)>, InputsError> {
    let inputs = || {
        lines
            .iter()
            .flat_map(|line| line.inputs(program).into_iter().map(move |input| (line, input)))
    };
    let size = |stdin: Option<&Path>| stdin.map_or(program.stdin.len() as u64, |f| f.metadata().map_or(0, |m| m.len()));
    let total = inputs().fold(0u64, |sum, (_, (_, stdin))| sum.saturating_add(size(stdin)));
    if total > stdin::LIMIT {
        return Err(InputsError::Read(list.into(), stdin::too_large()));
    }
    let (mut programs, mut left) = (Vec::new(), stdin::LIMIT);
    for (resolved, (file, stdin)) in inputs() {
        let (number, mut own) = (resolved.line.number, resolved.apply(program, file));
        if let Some(path) = stdin {
            let read = std::fs::File::open(path).and_then(|file| stdin::read(file, left));
            own.stdin = read.map_err(|error| match number {
                0 => InputsError::Read(path.into(), error),
                _ => InputsError::Line(list.into(), number, format!("{}: {error}", path.display())),
            })?;
            left -= own.stdin.len() as u64;
        }
        programs.push((number, own));
    }
    Ok(programs)
}

/// A name for all that an input consists of: beside what [`Input::hash`] covers, its working directory, and its
/// environment as far as a list sets it.
pub fn name(input: &Input, base: &Program) -> u64 {
    let program = input.program();
    let mut hash = Fnv::default();
    hash.bytes(&input.hash().to_le_bytes()).bytes(&input.directory);
    for (name, value) in program.environment.iter().filter(|v| !base.environment.contains(v)) {
        hash.bytes(name.as_bytes())
            .bytes(&[0xff])
            .bytes(value.as_bytes())
            .bytes(&[0xff]);
    }
    hash.number()
}

#[cfg(test)]
mod tests {
    use super::*;
    use deadheat_confirm::Chosen;

    fn program(args: &[&str]) -> Program {
        Program {
            file: "/p".into(),
            name: "p".into(),
            args: args.iter().map(OsString::from).collect(),
            directory: "/".into(),
            environment: vec![("A".into(), "1".into())],
            stdin: Vec::new(),
            chosen: Chosen::default(),
        }
    }

    /// Reads a list from a directory that also holds `corpus/a`.
    fn of_list(text: &[u8], args: &[&str]) -> Result<Vec<Program>, InputsError> {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        std::fs::create_dir(path("corpus")).unwrap();
        std::fs::write(path("corpus/a"), "contents").unwrap();
        let huge = std::fs::File::create(path("huge")).unwrap();
        huge.set_len(stdin::LIMIT / 2 + 1).unwrap();
        std::fs::write(path("list"), text).unwrap();
        named(&path("list"), &program(args))
    }

    #[test]
    fn a_line_adds_to_the_program() {
        let one = &of_list(b"env=B=x=y -n 3 env=C=1", &["first"]).unwrap()[0];
        assert_eq!(one.args, ["first", "-n", "3", "env=C=1"]);
        assert_eq!(one.environment.last(), Some(&("B".into(), "x=y".into())));
        assert!(of_list(b"cwd=/no/such/place", &[]).is_err());
    }

    #[test]
    fn a_file_takes_its_place() {
        let placed = &of_list(b"files=corpus", &["-i=@@"]).unwrap()[0];
        assert!(placed.args[0].as_bytes().ends_with(b"/corpus/a") && placed.stdin.is_empty());
        let piped = &of_list(b"files=corpus", &["-i"]).unwrap()[0];
        assert_eq!(
            (&piped.args[..], &piped.stdin[..]),
            (&["-i".into()][..], &b"contents"[..])
        );
    }

    #[test]
    fn a_list_saved_on_windows_gives_the_same_inputs() {
        let inputs = of_list(b"\xef\xbb\xbfrace\r\nsafe\rlast", &[]).unwrap();
        let arguments: Vec<_> = inputs.into_iter().flat_map(|input| input.args).collect();
        assert_eq!(arguments, ["race", "safe", "last"]);
    }

    #[test]
    fn standard_inputs_share_one_limit() {
        let error = of_list(b"stdin=huge a\nstdin=huge b", &[]).unwrap_err();
        assert!(error.to_string().contains("more than 1 GiB"), "{error}");
    }
}
