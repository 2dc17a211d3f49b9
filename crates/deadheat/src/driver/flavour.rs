//! A program's symbolic flavour: its kept bitcode compiled again with concolic instrumentation, and linked as
//! the program was.
//!
//! The section `.dh.bc` holds the front end's bitcode of every module that was linked, the section `.dh.link`
//! how. Objects without bitcode (assembly, other compilers) and libraries go in as they are, their code
//! concrete. A flavour is kept in the store's directory under the hash of its program.

mod cxx_library;
mod modules;

pub use modules::Building;

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use deadheat_campaign::confirm::run::tied::tie_to_this_thread;
use deadheat_campaign::hash::Fnv;
use object::{Object, ObjectSection};

use self::modules::{Backend, Compiler, Module};
use super::clang::Clang;
use super::command_line::{Argument, CommandLine, Content};
use super::installation::{self, Parts};
use super::link_record::{self, InputKind, LinkInput, LinkRecord};
use super::llvm_parts::{self, Llvm, Unavailable};
use super::rust::standard_library::Library;
use super::error::DriverError;
use super::language::Language;

/// Name of the section with bitcode, and what each piece begins with (`deadheat_wire::object`).
const BITCODE: &str = ".dh.bc";
const MAGIC: [u8; 8] = *b"DHBC\x01\0\0\0";

/// Why there is no flavour.
#[derive(Debug, thiserror::Error)]
pub enum FlavourError {
    /// The parts or clang.
    #[error(transparent)]
    Driver(#[from] DriverError),
    /// No clang has a pass. The text is the command that installs one.
    #[error("the symbolic build needs clang 19 to 23. To install it: {0}")]
    NoClang(String),
    /// Reading or writing.
    #[error("{0}: {1}")]
    File(PathBuf, std::io::Error),
    /// Not a program that can be read.
    #[error("{0} cannot be read as a program: {1}")]
    Program(PathBuf, String),
    /// No bitcode.
    #[error(
        "{0} holds no bitcode: it was linked with symbols stripped by a tool that drops unknown sections, or built without `deadheat cc`"
    )]
    NoBitcode(PathBuf),
    /// No link record.
    #[error("{0} does not say how it was linked")]
    NoRecord(PathBuf),
    /// The link record lacks the allocator shim.
    #[error("{0} was built with an older deadheat, whose Rust programs cannot be explored; build it again")]
    OldRustProgram(PathBuf),
    /// The compiler.
    #[error("the symbolic build failed:\n{0}")]
    Compiler(String),
}

/// The symbolic flavour of a program, made if it is not there yet. `store` is the store's directory; `touches` says
/// whether it is to tell of accesses; `report` is told how compiling goes on.
pub fn symbolic(
    program: &Path,
    store: &Path,
    jobs: usize,
    touches: bool,
    report: impl Fn(Building) + Sync,
) -> Result<PathBuf, FlavourError> {
    let file = |path: &Path| {
        let path = path.to_owned();
        move |error| FlavourError::File(path, error)
    };
    let bytes = fs::read(program).map_err(file(program))?;
    let clang = Clang::for_bitcode(&[program.to_owned()]).ok().filter(|clang| llvm_parts::pass(clang.major).is_ok());
    let unavailable = |why: Unavailable| FlavourError::Compiler(why.to_string());
    let with_pass = |command, major| llvm_parts::pass(major).map(|pass| Backend { command, pass }).map_err(unavailable);
    let for_source = clang.as_ref().map(|clang| with_pass(super::clang::command_words(&clang.path, &[]), clang.major)).transpose()?;
    let for_bitcode = match Llvm::of_newer_rustc(&[program.to_owned()], clang.as_ref()) {
        Some(llvm) => with_pass(llvm.code_generator().map_err(unavailable)?, llvm.major)?,
        None => for_source.clone().ok_or_else(|| FlavourError::NoClang(super::fallback::install_clang()))?,
    };
    let parts = Parts::find()?;
    // A flavour is as good as the plugin and the runtime that it was made with.
    let mut hash = Fnv::default();
    hash.bytes(&bytes);
    for part in [&for_bitcode.pass, &parts.runtime, &models(touches)] {
        stamp(part, &mut hash).map_err(file(part))?;
    }
    hash.bytes(&[touches.into()]).text(cxx_library::SOURCE);
    let directory = store.join("symbolic").join(format!("{:016x}", hash.number()));
    let made = directory.join("program");
    if made.is_file() {
        return Ok(made);
    }
    let elf = object::File::parse(&*bytes).map_err(|e| FlavourError::Program(program.into(), e.to_string()))?;
    let section = |name: &str| {
        elf.section_by_name(name)
            .and_then(|s| s.data().ok())
            .unwrap_or_default()
    };
    let pieces = pieces(section(BITCODE));
    if pieces.is_empty() {
        return Err(FlavourError::NoBitcode(program.into()));
    }
    let records = link_record::parse(section(link_record::SECTION));
    // Relocatable links that went in carry records, too; the program's own names it as its output.
    let own = |r: &&LinkRecord| Path::new(&r.output).file_name() == program.file_name();
    let record = records.iter().rev().find(own).or(records.last());
    let record = record.ok_or_else(|| FlavourError::NoRecord(program.into()))?;
    let is_rust = record.inputs.iter().any(|input| input.path.ends_with(".rcgu.o"));
    if is_rust && record.inputs.iter().all(|input| input.contents.is_empty()) {
        return Err(FlavourError::OldRustProgram(program.into()));
    }
    let record = &LinkRecord {
        directory: program.with_file_name("").join(&record.directory).display().to_string(),
        ..record.clone()
    };
    fs::create_dir_all(&directory).map_err(file(&directory))?;
    let work = tempfile::tempdir_in(&directory).map_err(file(&directory))?;
    let mut modules: Vec<Module> = pieces.into_iter().map(Module::Bitcode).collect();
    // A debug build of Rust is many times the code of a release build, for which rustc has the linker optimise too.
    let is_debug_rust = is_rust && !record.arguments.iter().any(|word| word == "-Wl,-O1");
    if is_debug_rust {
        let libraries = record.inputs.iter().filter_map(|input| Library::at(Path::new(&input.path)));
        modules.extend(libraries.flat_map(|library| library.shared_generics()).map(Module::Shipped));
    }
    modules.extend(cxx_library::used_by(&elf).filter(|_| for_source.is_some()).map(Module::CxxLibrary));
    let mut compiler = Compiler::new(for_source.as_ref().unwrap_or(&for_bitcode), &for_bitcode, touches, work.path());
    compiler.is_quick = is_debug_rust;
    let mut objects = compiler.compile_all(&modules, jobs, report)?;
    for (n, shim) in record.inputs.iter().filter(|i| !i.contents.is_empty()).enumerate() {
        let object = work.path().join(format!("shim{n}.o"));
        fs::write(&object, &shim.contents).map_err(file(&object))?;
        objects.push(object);
    }
    let near = work.path().join("program");
    link(record, &objects, &parts, &models(touches), &near)?;
    fs::rename(&near, &made).map_err(file(&made))?;
    Ok(made)
}

/// Mixes in which file a part is: its length and when it was written. Reading tens of megabytes each time would cost more
/// than a whole exploration of a small program.
fn stamp(part: &Path, hash: &mut Fnv) -> std::io::Result<()> {
    let about = fs::metadata(part)?;
    for number in [about.size(), about.mtime() as u64, about.mtime_nsec() as u64] {
        hash.bytes(&number.to_le_bytes());
    }
    Ok(())
}

/// The models of library functions, beside the other parts.
fn models(touches: bool) -> PathBuf {
    let name = if touches {
        "deadheat_models_touches.o"
    } else {
        "deadheat_models.o"
    };
    installation::directory().join(name)
}

/// The compressed pieces of bitcode in a section; a damaged rest is left out.
fn pieces(mut section: &[u8]) -> Vec<&[u8]> {
    let mut all = Vec::new();
    while let Some(start) = section.windows(MAGIC.len()).position(|w| w == MAGIC) {
        let rest = &section[start + MAGIC.len()..];
        let Some((length, rest)) = rest.split_first_chunk::<8>() else {
            break;
        };
        let Some((frame, rest)) = usize::try_from(u64::from_le_bytes(*length))
            .ok()
            .and_then(|n| rest.split_at_checked(n))
        else {
            break;
        };
        all.push(frame);
        section = rest;
    }
    all
}

/// Links as the program was linked, with these objects in the place of what they were made from: with the linker that is
/// twice as fast, unless the program needs its own.
fn link(
    record: &LinkRecord,
    objects: &[PathBuf],
    parts: &Parts,
    models: &Path,
    output: &Path,
) -> Result<(), FlavourError> {
    let own = || run(&mut link_command(record, objects, parts, models, output)?);
    let mut fast = link_command(record, objects, parts, models, output)?;
    fast.arg("-fuse-ld=lld");
    run(&mut fast).or_else(|_| own())
}

fn link_command(
    record: &LinkRecord,
    objects: &[PathBuf],
    parts: &Parts,
    models: &Path,
    output: &Path,
) -> Result<Command, FlavourError> {
    let language = if record.driver == "c++" {
        Language::Cxx
    } else {
        Language::C
    };
    let words: Vec<OsString> = record.arguments.iter().map(OsString::from).collect();
    let mut line = CommandLine::parse(language, &words);
    super::thread_sanitizer::remove(&mut line);
    let compiler = super::compiler::Compiler::for_questions(super::frontend::Frontend::Pass, language)?;
    let mut command = super::clang::command(&compiler.program, &words);
    command.args((!compiler.frontend.is_gcc()).then_some("-Qunused-arguments"));
    // A program that was copied elsewhere still links, unless it named libraries by relative paths.
    if Path::new(&record.directory).is_dir() {
        command.current_dir(&record.directory);
    }
    if language == Language::Cxx && !compiler.frontend.is_gcc() {
        command.arg("--driver-mode=g++");
    }
    let mut list = OsString::from("-Wl,--dynamic-list=");
    list.push(&parts.exports);
    command.arg("-pie").arg(list);
    command.args(objects).arg(&parts.runtime).arg(&parts.module).arg(models);
    command.arg(super::plan::SPLIT_LIBC);
    for argument in &line.arguments {
        match argument {
            Argument::Input(n) => {
                let input = &line.inputs[*n];
                let recorded = record.inputs.iter().find(|i| *i.path == input.path);
                let gone = matches!(input.content, Content::Source | Content::Header | Content::Ir)
                    || recorded.is_some_and(|recorded| is_replaced(recorded, record));
                if !gone {
                    command.arg(&input.path);
                }
            }
            Argument::Option(word) => {
                if belongs(&word.to_string_lossy()) {
                    command.arg(word);
                }
            }
            Argument::WithValue(word, value) => {
                let name = word.to_string_lossy();
                if belongs(&name) && !matches!(&*name, "-o" | "-x" | "-MF" | "-MT" | "-MQ" | "-include") {
                    command.arg(word).arg(value);
                }
            }
            Argument::EndOfOptions => {}
        }
    }
    command.arg("-o").arg(output);
    Ok(command)
}

/// Whether the new objects hold all that an input of the old link gave. rustc deletes its inputs after the link.
fn is_replaced(input: &LinkInput, record: &LinkRecord) -> bool {
    let is_deleted = !Path::new(&record.directory).join(&input.path).exists();
    match input.kind {
        InputKind::Object if input.watched > 0 || !input.contents.is_empty() => true,
        InputKind::Object => is_deleted && input.unwatched == 0,
        InputKind::Archive => is_deleted && input.unwatched == 0 && input.watched > 0,
        _ => false,
    }
}

/// Whether an option of the old link has a place in this one.
fn belongs(option: &str) -> bool {
    let reads_archives_whole = option.contains("whole-archive");
    let other = option.starts_with("-x")
        || option.starts_with("-M")
        || option.starts_with("-o")
        || option.starts_with("-W") && !option.starts_with("-Wl,")
        || option.starts_with("-flto")
        || matches!(option, "-no-pie" | "-nopie" | "-static-pie" | "-v" | "-s" | "-c")
        || option.contains("--version-script");
    !(reads_archives_whole || other)
}

fn run(command: &mut Command) -> Result<(), FlavourError> {
    let name = command.get_program().to_owned();
    let output = tie_to_this_thread(command).output();
    let output = output.map_err(|e| FlavourError::File(name.into(), e))?;
    if output.status.success() {
        return Ok(());
    }
    const MOST: usize = 4_000;
    let text = String::from_utf8_lossy(&output.stderr);
    let text: String = text.chars().take(MOST).collect();
    Err(FlavourError::Compiler(format!("{text}({})", output.status)))
}
