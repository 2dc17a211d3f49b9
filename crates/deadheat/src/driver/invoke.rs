//! One compiler command, carried out: this process becomes clang.
//!
//! The link record and overlong command lines are handed over as memory files that clang and the linker
//! inherit and open under `/proc/self/fd`, so that nothing is left behind and no process has to wait.

use std::convert::Infallible;
use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use rustix::fs::{MemfdFlags, memfd_create};

use super::command_line::{CommandLine, Content, Stage};
use super::compiler::Compiler;
use super::frontend::{Frontend, SPECS};
use super::installation::{self, Parts};
use super::link_record::LinkRecord;
use super::linker;
use super::log::{self, Entry};
use super::rust::command_line::TARGET;
use super::plan::{self, Output, Plan};
use super::error::DriverError;
use super::{ignorelist, prefix_map, response_file, thread_sanitizer};
use super::language::Language;

const TUNABLES: &str = "GLIBC_TUNABLES";
/// Huge pages and larger free lists save clang a tenth of its time on instrumented code.
const FAST_MALLOC: &str = "glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=2000";

/// Bytes of arguments from which on they are handed over in a response file. The kernel takes more, but
/// clang's own children get as much again.
const LONG: usize = 256 * 1024;

/// Who has started the driver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A user or a build system, which may have compiled the linked objects with the same driver.
    User,
    /// rustc, which only links. Its code has the pass whichever C compiler there is.
    Rustc,
}

/// Becomes clang. Returns only if that fails.
pub fn run(language: Language, arguments: &[OsString], caller: Caller) -> Result<Infallible, DriverError> {
    if caller == Caller::User && compiles_for_build_script() {
        return Err(run_uninstrumented(language, arguments));
    }
    let mut words = response_file::expand(arguments);
    let wanted = Frontend::take(&mut words)?;
    let mut line = CommandLine::parse(language, &words);
    if add_for_private_build(&line, &mut words) {
        line = CommandLine::parse(language, &words);
    }
    let chosen = match line.has_work() {
        true => Compiler::choose(wanted, language)?,
        false => Compiler::for_questions(wanted, language)?,
    };
    let (frontend, compiler) = (chosen.frontend, chosen.program.clone());
    line.frontend = frontend;
    let directory = std::env::current_dir().unwrap_or_default();
    let probe = line.is_probe(&directory);
    // What only asks or preprocesses works without our parts.
    let needs_parts = line.has_work() && line.stage >= Stage::Assembly;
    let mut parts = if needs_parts {
        Parts::find()?
    } else {
        Parts::under(&installation::directory())
    };
    let only_bitcode = std::env::var_os(plan::BITCODE_ONLY).is_some();
    parts.pass = chosen.pass.clone().unwrap_or(parts.pass);
    let planned = if only_bitcode && let Some(why) = chosen.fallback() {
        Err(DriverError::Refused(format!("no bitcode can be kept: {why}")))
    } else if only_bitcode {
        Ok(plan::bitcode_only(&line, &parts, probe))
    } else {
        let has_lists = needs_parts && !frontend.is_gcc();
        let converted = has_lists.then(|| ignorelist::convert(&mut line)).transpose();
        converted.and_then(|_| plan::plan(&line, &parts, probe))
    };
    let mut plan = match planned {
        Ok(plan) => plan,
        Err(error) => {
            if !probe {
                log::append(&Entry {
                    refused: Some(error.to_string()),
                    ..Entry::default()
                });
            }
            return Err(error);
        }
    };
    if caller == Caller::User && !probe && matches!(plan.links, Some(Output::Executable | Output::SharedLibrary)) {
        plan.warnings.extend(chosen.fallback());
    }
    if !probe {
        tell(&line, &plan, &directory);
    }
    let linker = if probe {
        None
    } else {
        stand_before_linker(&line, &mut plan, &parts, &compiler)
    };
    let record = record(&line, &words, &plan, &directory);
    let inputs = record.as_ref().map(path_of);
    let mut all = plan.command_line(language, inputs);
    let specs = if frontend.is_gcc() && plan.instruments {
        memory_file("deadheat-specs", SPECS.as_bytes())
    } else {
        None
    };
    if let Some(file) = &specs {
        let mut option = OsString::from("-specs=");
        option.push(path_of(file));
        all.insert(0, option);
    }
    let as_written = plan.changes_nothing(&line) && words.len() == arguments.len();
    let long = if as_written { None } else { shorten(&mut all) };
    let mut command = super::clang::command(&compiler, &words);
    command.args(&all).envs(prefix_map::for_pass(&line));
    if std::env::var_os(TUNABLES).is_none() {
        command.env(TUNABLES, FAST_MALLOC);
    }
    if let Some(real) = linker {
        command.env(linker::REAL, real);
    }
    let error = command.exec();
    drop((record, long, specs));
    Err(DriverError::Start {
        program: compiler,
        source: error,
    })
}

/// Whether this process compiles C code for a build dependency or a procedural macro, which run without deadheat's runtime.
///
/// The `cc` crate picks the same compiler for those as for the program, since both have one target. Only cargo's output
/// directory differs: for the program it is `TARGET/PROFILE/build/PACKAGE/HASH/out`, or one level less in cargo's older layout.
fn compiles_for_build_script() -> bool {
    let variable = |name| std::env::var_os(name).map(PathBuf::from);
    let is_our_build = variable("RUSTC_WRAPPER").is_some_and(|wrapper| wrapper.ends_with("deadheat-rustc"));
    // A makefile may export an `OUT_DIR` of its own. Only cargo sets this variable, and only for a build script.
    let is_build_script = is_our_build && variable("CARGO_CFG_TARGET_ARCH").is_some();
    is_build_script && variable("OUT_DIR").is_some_and(|out| !out.iter().rev().take(6).any(|name| name == TARGET))
}

/// Becomes the compiler that a build would use without deadheat. Returns only if that fails.
fn run_uninstrumented(language: Language, arguments: &[OsString]) -> DriverError {
    let mode = (language == Language::Cxx).then_some("--driver-mode=g++");
    let gcc = Frontend::Gcc.compiler(language).map(|gcc| (gcc, None));
    match gcc.or_else(|_| super::clang::path().map(|clang| (clang, mode))) {
        Ok((program, mode)) => DriverError::Start {
            source: super::clang::command(&program, arguments).args(mode).args(arguments).exec(),
            program,
        },
        Err(error) => error,
    }
}

/// Adds the options that a compilation in a private build needs. Returns whether there are any.
fn add_for_private_build(line: &CommandLine, words: &mut Vec<OsString>) -> bool {
    let compiles = line.has_content(Content::Source) || line.has_content(Content::Header);
    let Some(mapping) = prefix_map::of_private_build().filter(|_| compiles) else {
        return false;
    };
    words.insert(0, format!("-fdebug-prefix-map={mapping}").into());
    let mentions_ndebug = words.iter().any(|word| word.to_string_lossy().contains("NDEBUG"));
    if mentions_ndebug && std::env::var_os(super::private_build::step::ASSERTIONS_VARIABLE).is_some() {
        let end = words.iter().position(|word| word == "--").unwrap_or(words.len());
        words.insert(end, "-UNDEBUG".into());
    }
    true
}

/// Says what was changed, and notes it for the build's summary.
fn tell(line: &CommandLine, plan: &Plan, directory: &Path) {
    for warning in &plan.warnings {
        eprintln!("deadheat: note: {warning}");
    }
    if line.has("-v") || std::env::var_os("DEADHEAT_NOTES").is_some() {
        plan.notes.iter().for_each(|note| eprintln!("deadheat: note: {note}"));
    }
    if std::env::var_os(log::VARIABLE).is_none() || line.stage < Stage::Object || line.has("-###") {
        return;
    }
    let mut entry = Entry {
        notes: plan.notes.clone(),
        ..Entry::default()
    };
    for input in line
        .inputs
        .iter()
        .filter(|i| !matches!(i.content, Content::Linkable | Content::Header))
    {
        let watched = plan.instruments && matches!(input.content, Content::Source | Content::Ir);
        let list = if watched {
            &mut entry.watched
        } else {
            &mut entry.unwatched
        };
        list.push(directory.join(&input.path).to_string_lossy().into_owned());
    }
    if let Some(made) = plan.links.filter(|made| *made != Output::Relocatable) {
        let output = line.last_value("-o").unwrap_or("a.out".as_ref());
        entry.linked = Some(directory.join(output).to_string_lossy().into_owned());
        entry.runtime = made == Output::Executable;
    }
    log::append(&entry);
}

/// The link record as an open file, if something is linked for good.
fn record(line: &CommandLine, words: &[OsString], plan: &Plan, directory: &Path) -> Option<OwnedFd> {
    let linked = matches!(plan.links, Some(Output::Executable | Output::SharedLibrary));
    if !linked || line.has("-###") {
        return None;
    }
    let mut record = LinkRecord::describe(line, words, directory);
    prefix_map::make_relative(&mut record);
    memory_file("deadheat-link", &record.to_object(thread_sanitizer::is_asked_for(line))?)
}

/// Has clang call us in the place of the linker, where something is linked for good; returns the linker.
fn stand_before_linker(line: &CommandLine, plan: &mut Plan, parts: &Parts, clang: &Path) -> Option<PathBuf> {
    let linked = matches!(plan.links, Some(Output::Executable | Output::SharedLibrary));
    if !linked || line.has("-###") {
        return None;
    }
    let real = linker::real(line, clang)?;
    if plan.gcc {
        // gcc looks for the linker in this directory first.
        plan.ours.extend(["-B".into(), parts.linker.with_file_name("").into()]);
        return Some(real);
    }
    plan.theirs.retain(|word| !word.as_bytes().starts_with(b"--ld-path="));
    let mut option = OsString::from("--ld-path=");
    option.push(&parts.linker);
    plan.ours.push(option);
    Some(real)
}

/// Puts arguments that are too long for a command line into a response file.
fn shorten(words: &mut Vec<OsString>) -> Option<OwnedFd> {
    if words.iter().map(|word| word.len() + 9).sum::<usize>() < LONG {
        return None;
    }
    // The driver mode is looked for on the command line itself.
    let mode = words
        .first()
        .filter(|word| word.to_string_lossy().starts_with("--driver-mode="))
        .cloned();
    let file = memory_file(
        "deadheat-arguments",
        &response_file::join(&words[mode.is_some() as usize..]),
    )?;
    let mut argument = OsString::from("@");
    argument.push(path_of(&file));
    *words = mode.into_iter().chain([argument]).collect();
    Some(file)
}

/// A file in memory that child processes inherit; none where there is no `/proc` to open it by.
pub fn memory_file(name: &str, contents: &[u8]) -> Option<OwnedFd> {
    let file = memfd_create(name, MemfdFlags::empty()).ok()?;
    let mut file = File::from(file);
    file.write_all(contents).ok()?;
    let file = OwnedFd::from(file);
    Path::new(&path_of(&file)).exists().then_some(file)
}

pub fn path_of(file: &OwnedFd) -> OsString {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}
