//! Reads the suppressions that come with a program: `__tsan_default_suppressions` and, in a build with `-fsanitize=thread`, those of
//! `__tsan_default_options` and of `TSAN_OPTIONS` in its environment.
//!
//! The functions are not called. Their code is searched for the address of the constant string that they return.

use deadheat_confirm::{PerFile, Program};
use deadheat_report::suppression::TsanOptions;
use deadheat_report::{Notice, Suppressions};
use object::{Object, ObjectSection, ObjectSymbol, ReadCache, ReadRef, SectionKind};
use std::collections::BTreeSet;
use std::path::Path;

pub use deadheat_wire::object::SANITIZE_THREAD;

/// The section in which object files from earlier deadheat releases keep their ignorelists, each as a string that begins with
/// `IGNORELIST_PREFIX`.
const IGNORELIST_SECTION: &str = ".GCC.command.line";
const IGNORELIST_PREFIX: &str = "deadheat-ignorelist:";
const TSAN_SUPPRESSIONS_FUNCTION: &str = "__tsan_default_suppressions";
const TSAN_OPTIONS_FUNCTION: &str = "__tsan_default_options";
const TSAN_OPTIONS_VARIABLE: &str = "TSAN_OPTIONS";
/// The maximum code size of a function that only returns a constant, including its frame setup and instrumentation.
const MAX_CONSTANT_FUNCTION_BYTES: u64 = 96;

/// The suppressions and ThreadSanitizer options that are embedded in an executable.
#[derive(Clone, Default)]
struct EmbeddedSuppressions {
    suppressions: Suppressions,
    /// The result of `__tsan_default_options`, if the executable was built with `-fsanitize=thread`.
    options: Option<String>,
    /// The reasons why some embedded suppressions or options cannot be used.
    problems: Vec<String>,
}

/// ThreadSanitizer's options, or the file that they name, cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{origin}: {problem}")]
pub struct TsanOptionsError {
    origin: &'static str,
    problem: String,
}

/// The suppressions of a program, and a notice if it has some that cannot be used.
pub fn read(program: &Program) -> Result<(Suppressions, Option<Notice>), TsanOptionsError> {
    static EMBEDDED_SUPPRESSIONS_CACHE: PerFile<EmbeddedSuppressions> = PerFile::new();
    let mut embedded = EMBEDDED_SUPPRESSIONS_CACHE.get(&program.file, || {
        read_from_executable(&program.file).unwrap_or_default()
    });
    if let Some(defaults) = &embedded.options {
        embedded
            .suppressions
            .extend(&suppressions_from_tsan_options(program, defaults)?);
    }
    let problems = Some(embedded.problems.join("; ")).filter(|text| !text.is_empty());
    Ok((embedded.suppressions, problems.map(Notice::DefaultSuppressionsUnusable)))
}

fn suppressions_from_tsan_options(program: &Program, defaults: &str) -> Result<Suppressions, TsanOptionsError> {
    // The tests of a suite mostly name the same file.
    static SUPPRESSION_FILE_CACHE: PerFile<Suppressions> = PerFile::new();
    let variable = program
        .environment
        .iter()
        .rfind(|(name, _)| name == TSAN_OPTIONS_VARIABLE);
    let variable = variable.map(|(_, value)| value.to_string_lossy()).unwrap_or_default();
    let mut options = TsanOptions::default();
    let mut named_by = TSAN_OPTIONS_FUNCTION;
    for (origin, text) in [(TSAN_OPTIONS_FUNCTION, defaults), (TSAN_OPTIONS_VARIABLE, &variable)] {
        let before = options.value("suppressions").map(str::to_owned);
        let read = options.read(text, &program.directory);
        read.map_err(|problem| TsanOptionsError { origin, problem })?;
        if options.value("suppressions") != before.as_deref() {
            named_by = origin;
        }
    }
    let mut all = Suppressions::of_options(&options);
    if let Some(name) = options.value("suppressions").filter(|name| !name.is_empty()) {
        // As in ThreadSanitizer, a relative name that is not in the working directory is looked for beside the executable.
        let (here, beside) = (program.directory.join(name), program.file.with_file_name("").join(name));
        let file = if !here.exists() && beside.exists() {
            beside
        } else {
            here
        };
        let read = SUPPRESSION_FILE_CACHE.try_get(&file, || Suppressions::read(&file));
        all.extend(&read.map_err(|error| TsanOptionsError {
            origin: named_by,
            problem: error.to_string(),
        })?);
    }
    Ok(all)
}

fn read_from_executable(program: &Path) -> Option<EmbeddedSuppressions> {
    let cache = ReadCache::new(std::fs::File::open(program).ok()?);
    let elf = object::File::parse(&cache).ok()?;
    let mut embedded = EmbeddedSuppressions::default();
    let recorded = elf
        .section_by_name(IGNORELIST_SECTION)
        .and_then(|section| section.data().ok());
    let strings = recorded.unwrap_or_default().split(|byte| *byte == 0);
    let lists: BTreeSet<&[u8]> = strings
        .filter_map(|text| text.strip_prefix(IGNORELIST_PREFIX.as_bytes()))
        .collect();
    for list in lists {
        let list = Suppressions::of_ignorelist(&String::from_utf8_lossy(list));
        embedded.suppressions.extend(&list);
    }
    let own = string_returned_by_function(&elf, TSAN_SUPPRESSIONS_FUNCTION);
    match own.and_then(|text| Suppressions::of_program(&text).map_err(|error| error.to_string())) {
        Ok(own) => embedded.suppressions.extend(&own),
        Err(why) => embedded.problems.push(why),
    }
    if elf.section_by_name(SANITIZE_THREAD).is_some() {
        let defaults =
            string_returned_by_function(&elf, TSAN_OPTIONS_FUNCTION).map_err(|why| embedded.problems.push(why));
        embedded.options = Some(defaults.unwrap_or_default());
    }
    Some(embedded)
}

/// The string that a function returns; empty if the executable has no such function.
fn string_returned_by_function<'d, R: ReadRef<'d>>(elf: &object::File<'d, R>, name: &str) -> Result<String, String> {
    // Each symbol's name costs a read of the file, so the string tables are searched first.
    let has_name = |table: &str| {
        let names = elf.section_by_name(table).and_then(|section| section.data().ok());
        names.is_some_and(|names| memchr::memmem::find(names, name.as_bytes()).is_some())
    };
    if !has_name(".strtab") && !has_name(".dynstr") {
        return Ok(String::new());
    }
    let mut symbols = elf.symbols().chain(elf.dynamic_symbols());
    let Some(function) = symbols.find(|symbol| symbol.is_definition() && symbol.name() == Ok(name)) else {
        return Ok(String::new());
    };
    string_loaded_by_code(elf, function.address(), function.size())
        .ok_or_else(|| format!("{name} does not return one constant string"))
}

/// The string whose address a short function loads, if there is exactly one.
fn string_loaded_by_code<'d, R: ReadRef<'d>>(elf: &object::File<'d, R>, address: u64, size: u64) -> Option<String> {
    let code = section_bytes_from_address(elf, address, &[SectionKind::Text])?.get(..size as usize)?;
    let code = (size <= MAX_CONSTANT_FUNCTION_BYTES).then_some(code)?;
    let mut strings = BTreeSet::new();
    for (end, instruction) in (address + 7..).zip(code.windows(7)) {
        // `lea` or `mov` of a 64-bit register from an operand that is relative to the next instruction.
        if let [0x48 | 0x4c, opcode @ (0x8d | 0x8b), mode, a, b, c, d] = *instruction
            && mode & 0xc7 == 0x05
        {
            let operand = end.wrapping_add_signed(i32::from_le_bytes([a, b, c, d]).into());
            let target = if opcode == 0x8d {
                Some(operand)
            } else {
                initial_pointer_value(elf, operand)
            };
            let kinds = [
                SectionKind::ReadOnlyData,
                SectionKind::ReadOnlyString,
                SectionKind::Data,
            ];
            let bytes = target.and_then(|target| section_bytes_from_address(elf, target, &kinds));
            strings.extend(bytes.and_then(|bytes| bytes.split(|byte| *byte == 0).next()));
        }
    }
    let only = strings.first().filter(|_| strings.len() == 1)?;
    Some(String::from_utf8_lossy(only).into_owned())
}

/// The initial value of a pointer variable in a position-independent file.
fn initial_pointer_value<'d, R: ReadRef<'d>>(elf: &object::File<'d, R>, address: u64) -> Option<u64> {
    let (_, relocation) = elf.dynamic_relocations()?.find(|(at, _)| *at == address)?;
    relocation.addend().try_into().ok()
}

/// The rest of the section that contains an address.
fn section_bytes_from_address<'d, R: ReadRef<'d>>(
    elf: &object::File<'d, R>,
    address: u64,
    kinds: &[SectionKind],
) -> Option<&'d [u8]> {
    let mut sections = elf.sections().filter(|section| kinds.contains(&section.kind()));
    let section = sections.find(|section| {
        address
            .checked_sub(section.address())
            .is_some_and(|at| at < section.size())
    })?;
    section.data().ok()?.get((address - section.address()) as usize..)
}
