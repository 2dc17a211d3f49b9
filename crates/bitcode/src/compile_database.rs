//! Compile databases (`compile_commands.json`): each command once more with clang, for the front end's bitcode.
//!
//! What a command read is noted with the hashes of its contents; while none of it changes the module comes from the
//! cache and nothing is compiled.

use crate::ReadError;
use crate::cache::{Cache, Key};
use crate::compile_flags::{drop_refused, expand_response_files, without_launchers};
use deadheat_ir::Module;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// One command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompileCommand {
    /// Where it runs.
    pub directory: PathBuf,
    /// What it compiles.
    pub file: PathBuf,
    /// The compiler's arguments, its own name left out.
    pub arguments: Vec<String>,
    /// It is C++ where the file's name does not say so: the compiler was called as a C++ compiler.
    pub cxx: bool,
}

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

#[derive(Deserialize)]
struct Entry {
    directory: PathBuf,
    file: PathBuf,
    arguments: Option<Vec<String>>,
    command: Option<String>,
}

/// Reads a database. Assembly sources are left out.
///
/// # Errors
/// If it is none.
pub fn parse(path: &Path) -> Result<Vec<CompileCommand>, ReadError> {
    let refused = |reason: String| ReadError::Database {
        path: path.to_owned(),
        reason,
    };
    // It is parsed as it is read, so a file of another kind is refused at its first byte, whatever its size.
    let mut reader = BufReader::new(File::open(path).map_err(|error| refused(error.to_string()))?);
    let start = reader.fill_buf().map_err(|error| refused(error.to_string()))?;
    if start.starts_with(BYTE_ORDER_MARK) {
        reader.consume(BYTE_ORDER_MARK.len());
    } else if start.starts_with(&[0xff, 0xfe]) || start.starts_with(&[0xfe, 0xff]) {
        return Err(refused("the file is UTF-16; save it as UTF-8".into()));
    }
    let entries: Vec<Entry> =
        serde_json::from_reader(reader).map_err(|error| refused(format!("not a compile database: {error}")))?;
    let mut commands = Vec::new();
    for entry in entries {
        if entry
            .file
            .extension()
            .is_some_and(|e| e == "S" || e == "s" || e == "asm")
        {
            continue;
        }
        let words = match (entry.arguments, entry.command) {
            (Some(words), _) => words,
            (None, Some(command)) => words(&command),
            (None, None) => {
                return Err(refused(format!(
                    "{} has neither command nor arguments",
                    entry.file.display()
                )));
            }
        };
        if words.is_empty() {
            continue;
        }
        let (compiler, arguments) = without_launchers(&words);
        commands.push(CompileCommand {
            arguments: front_end(&expand_response_files(arguments, &entry.directory)),
            directory: entry.directory,
            file: entry.file,
            cxx: compiler.ends_with("++") || compiler.contains("++-"),
        });
    }
    Ok(commands)
}

/// The arguments less those that say what is made and where.
fn front_end(arguments: &[String]) -> Vec<String> {
    let mut kept = Vec::new();
    let mut words = arguments.iter();
    while let Some(word) = words.next() {
        match word.as_str() {
            "-o" | "-MF" | "-MT" | "-MQ" => {
                words.next();
            }
            "-c" | "-S" | "-E" | "-MD" | "-MMD" | "-MP" | "-M" | "-MM" | "-Werror" => {}
            word if word.starts_with("-flto") || word.starts_with("-Wp,-M") || word.starts_with("-Werror=") => {}
            word if word.starts_with("-fplugin") || word.starts_with("-fpass-plugin") => {}
            word => kept.push(word.to_owned()),
        }
    }
    kept
}

/// A command's words, as a shell takes them apart.
pub(crate) fn words(command: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = command.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (None, ' ' | '\t' | '\n') => words.extend(word.take()),
            (None, '\'' | '"') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (Some(open), close) if open == close => quote = None,
            (None | Some('"'), '\\') => word.get_or_insert_default().extend(chars.next()),
            (_, c) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// What a command read the last time, and the module that came of it.
#[derive(Serialize, Deserialize)]
struct Manifest {
    read: Vec<(PathBuf, [u8; 32])>,
    module: Key,
}

/// What a command's manifest is kept under.
fn manifest_key(command: &CompileCommand, cache: &Cache) -> Key {
    let mut text = format!(
        "{}\0{}\0{}",
        command.directory.display(),
        command.file.display(),
        command.cxx
    );
    command.arguments.iter().for_each(|word| {
        text.push('\0');
        text += word;
    });
    cache.key(text.as_bytes())
}

fn hash(path: &Path) -> Option<[u8; 32]> {
    Some(*blake3::hash(&std::fs::read(path).ok()?).as_bytes())
}

/// The module of a command all of whose files are as they were.
pub fn unchanged(command: &CompileCommand, cache: &Cache) -> Option<(Key, Module)> {
    let manifest = cache.entry(&manifest_key(command, cache), "read")?;
    let manifest: Manifest = postcard::from_bytes(&manifest).ok()?;
    let same = |(path, old): &(PathBuf, [u8; 32])| hash(path) == Some(*old);
    manifest.read.iter().all(same).then_some(())?;
    Some((manifest.module, cache.module(&manifest.module)?))
}

/// Compiles, for the front end's bitcode; says what clang said if it fails.
pub fn compile(command: &CompileCommand, clang: &[std::ffi::OsString], cache: &Cache) -> Result<Vec<u8>, String> {
    let (clang, own_options) = clang.split_first().ok_or("clang is not installed")?;
    let scratch = tempfile::tempdir().map_err(|error| error.to_string())?;
    let (output, dependencies) = (scratch.path().join("module.bc"), scratch.path().join("module.d"));
    let run = |arguments: &[String]| {
        let mut compiler = Command::new(clang);
        compiler.args(own_options).current_dir(&command.directory).stdin(Stdio::null());
        if command.cxx {
            compiler.arg("--driver-mode=g++");
        }
        let (options, files) = arguments.split_at(arguments.iter().position(|a| a == "--").unwrap_or(arguments.len()));
        // `-w` alone leaves the warnings that clang makes errors and gcc does not, such as implicit declarations.
        compiler
            .args(options)
            .args(["-w", "-Wno-everything", "-Qunused-arguments", "-fno-color-diagnostics"]);
        compiler.args([
            "-g",
            "-c",
            "-emit-llvm",
            "-Xclang",
            "-disable-llvm-passes",
            "-MD",
            "-MF",
        ]);
        compiler.arg(&dependencies).arg("-o").arg(&output).args(files);
        compiler
            .output()
            .map_err(|error| format!("{}: {error}", clang.display()))
    };
    let mut arguments = command.arguments.clone();
    let mut result = run(&arguments)?;
    while !result.status.success() && drop_refused(&mut arguments, &String::from_utf8_lossy(&result.stderr)) {
        result = run(&arguments)?;
    }
    if !result.status.success() {
        let said = String::from_utf8_lossy(&result.stderr);
        let line = said
            .lines()
            .find(|line| line.contains("error"))
            .or(said.lines().next())
            .unwrap_or_default();
        return Err(format!("clang: {line}"));
    }
    let bitcode = std::fs::read(&output).map_err(|error| error.to_string())?;
    let rule = std::fs::read_to_string(&dependencies).unwrap_or_default();
    let read: Option<Vec<(PathBuf, [u8; 32])>> = prerequisites(&rule)
        .into_iter()
        .map(|path| {
            let path = command.directory.join(path);
            Some((path.clone(), hash(&path)?))
        })
        .collect();
    if let Some(read) = read.filter(|read| !read.is_empty()) {
        let manifest = Manifest {
            read,
            module: cache.key(&bitcode),
        };
        if let Ok(manifest) = postcard::to_vec(&manifest) {
            cache.keep(&manifest_key(command, cache), "read", &manifest);
        }
    }
    Ok(bitcode)
}

/// The prerequisites of a make rule.
fn prerequisites(rule: &str) -> Vec<String> {
    let rule = rule.replace("\\\n", " ");
    let Some((_, list)) = rule.split_once(": ") else {
        return Vec::new();
    };
    let mut files = vec![String::new()];
    let mut chars = list.chars().peekable();
    while let Some(c) = chars.next() {
        let last = files.last_mut();
        match c {
            '\\' if chars.peek() == Some(&' ') || chars.peek() == Some(&'#') => {
                let escaped = chars.next();
                last.into_iter().for_each(|file| file.extend(escaped));
            }
            '$' if chars.peek() == Some(&'$') => last.into_iter().for_each(|file| file.extend(chars.next())),
            c if c.is_whitespace() => files.push(String::new()),
            c => last.into_iter().for_each(|file| file.push(c)),
        }
    }
    files.retain(|file| !file.is_empty());
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_come_apart_as_in_a_shell() {
        assert_eq!(
            words(r#"cc -DA="b c" -D'x y' a\ b.c  -I."#),
            ["cc", "-DA=b c", "-Dx y", "a b.c", "-I."]
        );
        assert_eq!(words(r#"cc -DN=\"q\" """#), ["cc", "-DN=\"q\"", ""]);
    }

    #[test]
    fn what_is_made_is_left_out() {
        let given = [
            "-c",
            "-O2",
            "-o",
            "a.o",
            "-MD",
            "-MF",
            "a.d",
            "-Wp,-MMD,x.d",
            "-flto=thin",
            "a.c",
        ];
        assert_eq!(front_end(&given.map(String::from)), ["-O2", "a.c"]);
    }

    #[test]
    fn rules_tell_what_was_read() {
        assert_eq!(
            prerequisites("a.o: a.c b\\ c.h \\\n  d$$.h\n"),
            ["a.c", "b c.h", "d$.h"]
        );
        assert_eq!(prerequisites(""), Vec::<String>::new());
    }
}
