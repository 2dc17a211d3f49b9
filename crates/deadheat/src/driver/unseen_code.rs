//! Whether the code in a file that the linker read has sites, all of it.
//!
//! Asked of what the linker says it read, not of the command line: archives that `-l` found, members of linker scripts,
//! what the assembler or another compiler made. An object may be several compilers' (`ld -r`), so it is not enough that
//! there are sites in it: each byte of its code must belong to a function that the pass has seen, or be padding.

use std::ffi::OsStr;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use deadheat_campaign::confirm::run::mapped;
use object::read::archive::ArchiveFile;
use object::{Object, ObjectKind, ObjectSection, ObjectSymbol, ReadRef, SectionKind, SymbolKind};
use rustc_hash::FxHashMap as HashMap;

use super::link_map::InputSection;
use super::link_record::{CALLS, is_rusts_own};
use super::test_frameworks::Framework;

/// Name of the section in which the pass names the functions that it has seen.
const SEEN: &str = ".dh.seen";

/// Objects and archives that come with compiler and C library and order nothing between a program's threads but by calls
/// that the runtime takes over, or by calls that are sites themselves (`__atomic_*`).
const TOOLCHAINS: [&str; 12] = [
    "Scrt1.o",
    "crt1.o",
    "crti.o",
    "crtn.o",
    "crtbegin.o",
    "crtbeginS.o",
    "crtend.o",
    "crtendS.o",
    "libatomic.a",
    "libc_nonshared.a",
    "libgcc.a",
    "libgcc_eh.a",
];

/// Members of an archive that are named one by one, at most.
const NAMED: usize = 3;

/// Whether the file is a part of the toolchain: by its name and its place, since a project may have a `libgcc.a` too.
fn is_toolchains(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let known = TOOLCHAINS.contains(&&*name) || name.starts_with("libclang_rt.") && name.ends_with(".a");
    let place = path.canonicalize().unwrap_or_default();
    let system = ["/usr/lib", "/usr/lib64", "/usr/lib32", "/lib", "/lib64"];
    // A toolchain in a sysroot or under /opt keeps these files beside its start files.
    let has_start_files = || ["crti.o", "crtbegin.o"].iter().any(|file| place.with_file_name(file).exists());
    known && (system.iter().any(|directory| place.starts_with(directory)) || has_start_files())
}

/// An object with code that the pass has not seen.
pub struct Unseen {
    /// The file that the linker read.
    pub file: String,
    /// The object's name, if that file is an archive.
    pub member: Option<String>,
    /// That code by section; `None` if the object cannot be read.
    pub sections: Option<Sections>,
    /// It is part of a test framework, whose races are of no interest.
    pub is_modelled: bool,
    /// That code was written in assembly, so no build can instrument it.
    pub is_assembly: bool,
}

type Sections = Vec<(InputSection, Vec<Range<usize>>)>;

impl Unseen {
    fn unreadable(file: &str) -> Unseen {
        Unseen {
            file: file.into(),
            member: None,
            sections: None,
            is_modelled: false,
            is_assembly: false,
        }
    }

    fn name(&self) -> String {
        match &self.member {
            Some(member) => format!("{}({member})", self.file),
            None => self.file.clone(),
        }
    }
}

/// The names of these objects for a report. Many members of an archive are named together.
pub fn names(unseen: &[&Unseen]) -> Vec<String> {
    let of_file = |objects: &[&Unseen]| match objects.len() {
        count if count > NAMED => vec![format!("{} ({count} of its objects)", objects[0].file)],
        _ => objects.iter().map(|object| object.name()).collect(),
    };
    unseen.chunk_by(|a, b| a.file == b.file).flat_map(of_file).collect()
}

/// The objects of a file that have code without sites. A file that cannot be read is one.
pub fn in_file(path: &Path) -> Vec<Unseen> {
    if is_toolchains(path) {
        return Vec::new();
    }
    let name = path.to_string_lossy();
    let found = mapped::map(path).ok().and_then(|data| look(&data, path, &name));
    found.unwrap_or_else(|| vec![Unseen::unreadable(&name)])
}

fn look(data: &[u8], path: &Path, name: &str) -> Option<Vec<Unseen>> {
    if data.starts_with(b"!<arch>") || data.starts_with(b"!<thin>") {
        in_archive(data, path, name)
    } else {
        in_object(data, Unseen::unreadable(name), None).map(Vec::from_iter)
    }
}

/// None if the archive cannot be read to its end.
fn in_archive(data: &[u8], path: &Path, name: &str) -> Option<Vec<Unseen>> {
    let mut found = Vec::new();
    for member in ArchiveFile::parse(data).ok()?.members() {
        let member = member.ok()?;
        if member.is_thin() {
            let beside = path.parent()?.join(OsStr::from_bytes(member.name()));
            found.extend(in_file(&beside));
            continue;
        }
        let bytes = member.data(data).ok()?;
        let unseen = Unseen {
            member: Some(String::from_utf8_lossy(member.name()).into()),
            ..Unseen::unreadable(name)
        };
        found.extend(in_object(bytes, unseen, Framework::of_archive(path))?);
    }
    Some(found)
}

/// Fills in the sections of `unseen`, and returns it if there are any. The outer `None` is for an unreadable object.
fn in_object<'data>(
    bytes: &'data [u8],
    unseen: Unseen,
    framework: Option<Framework>,
) -> Option<Option<Unseen>> {
    if !bytes.starts_with(b"\x7fELF") {
        // The linker makes code of bitcode, long after the pass. All else is text: linker scripts, lists of symbols.
        let is_bitcode = bytes.starts_with(b"BC\xc0\xde") || bytes.starts_with(b"\xde\xc0\x17\x0b");
        return Some(is_bitcode.then_some(unseen));
    }
    let object = object::File::parse(bytes).ok()?;
    let is_code = |s: &object::Section<'data, '_, _>| s.kind() == SectionKind::Text && s.size() > 0;
    let code: Vec<_> = object.sections().filter(is_code).collect();
    let seen = object.section_by_name(SEEN).and_then(|s| s.data().ok());
    // Calls of ThreadSanitizer's interface are sites, and are known as such by themselves.
    let is_call = |s: object::Symbol<'data, '_, _>| s.is_undefined() && s.name().is_ok_and(|n| n.starts_with(CALLS));
    let has_calls = || seen.is_none() && object.symbols().any(is_call);
    // What a library does is asked of it when it is loaded.
    if object.kind() == ObjectKind::Dynamic || code.is_empty() || is_rusts_own(&object, &unseen.file) || has_calls() {
        return Some(None);
    }
    let is_of = |framework: &Framework| object.symbols().any(|s| s.name().is_ok_and(|name| framework.owns(name)));
    let framework = framework.filter(|framework| seen.is_none() && is_of(framework));
    let mut covered = covered(&object, seen.unwrap_or_default());
    let mut sections = Sections::new();
    for section in code {
        let (name, bytes) = (section.name().ok()?, section.data().ok()?);
        let ranges = match framework {
            // An inline function's section is named after it.
            Some(framework) => framework.unseen_ranges(bytes, name.contains("._Z") && !framework.owns(name)),
            None => uncovered(bytes, covered.remove(&section.index().0).unwrap_or_default()),
        };
        let (file, name, size) = (unseen.name(), name.into(), section.size());
        sections.extend((!ranges.is_empty()).then_some((InputSection { file, name, size }, ranges)));
    }
    // An object that `ld -r` has joined names several sources, and only compilers write a comment.
    let sources = object.symbols().filter(|s| s.kind() == SymbolKind::File).count();
    Some((!sections.is_empty()).then_some(Unseen {
        is_assembly: seen.is_some() && sources == 1 || sources == 0 && object.section_by_name(".comment").is_none(),
        sections: Some(sections),
        is_modelled: framework.is_some(),
        ..unseen
    }))
}

/// By section, where functions lie that the pass has seen. There may be as many local functions of a name as it saw.
fn covered<'data, R: ReadRef<'data>>(
    object: &object::File<'data, R>,
    seen: &'data [u8],
) -> HashMap<usize, Vec<Range<usize>>> {
    let mut names: HashMap<&[u8], usize> = HashMap::default();
    for name in seen.split(|b| *b == 0) {
        *names.entry(name).or_default() += 1;
    }
    let mut covered: HashMap<usize, Vec<Range<usize>>> = HashMap::default();
    // Constants among the code are never executed, and the program may read them.
    for symbol in object.symbols().filter(|s| s.kind() == SymbolKind::Data) {
        let range = symbol.address() as usize..symbol.address().saturating_add(symbol.size()) as usize;
        let section = symbol.section_index().map(|section| covered.entry(section.0).or_default());
        section.into_iter().for_each(|ranges| ranges.push(range.clone()));
    }
    for symbol in object
        .symbols()
        .filter(|s| s.is_definition() && s.kind() == SymbolKind::Text)
    {
        let (Some(section), Ok(name)) = (symbol.section_index(), symbol.name_bytes()) else {
            continue;
        };
        let Some(count) = names.get_mut(name).filter(|count| **count > 0) else {
            continue;
        };
        *count -= usize::from(symbol.is_local());
        let start = symbol.address() as usize;
        let range = start..start.saturating_add(symbol.size() as usize);
        covered.entry(section.0).or_default().push(range);
    }
    covered
}

/// The parts of the code that are neither in these ranges nor padding.
fn uncovered(code: &[u8], mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
    ranges.sort_unstable_by_key(|range| range.start);
    let (mut gaps, mut at) = (Vec::new(), 0);
    for range in ranges.into_iter().chain(std::iter::once(code.len()..code.len())) {
        let gap = at..range.start.min(code.len());
        gaps.extend(code.get(gap.clone()).is_some_and(|bytes| !is_padding(bytes)).then_some(gap));
        at = at.max(range.end);
    }
    gaps
}

/// Whether this is what assemblers and linkers put between functions: zeros, breakpoints, and NOPs of any length.
pub fn is_padding(mut code: &[u8]) -> bool {
    while let Some((&first, rest)) = code.split_first() {
        code = match first {
            0 | 0x90 | 0xcc | 0x66 | 0x2e => rest,
            0x0f => match rest {
                [0x1f, operand, rest @ ..] => {
                    let (mode, register) = (operand >> 6, operand & 7);
                    let index = usize::from(mode != 3 && register == 4);
                    let distance = match mode {
                        1 => 1,
                        2 => 4,
                        0 if register == 5 => 4,
                        _ => 0,
                    };
                    match rest.get(index + distance..) {
                        Some(rest) => rest,
                        None => return false,
                    }
                }
                _ => return false,
            },
            _ => return false,
        };
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padding_is_told_from_code() {
        // cs nopw 0x0(%rax,%rax,1); nopl 0x0(%rax); xchg %ax,%ax; nop
        assert!(is_padding(&[0x66, 0x66, 0x2e, 0x0f, 0x1f, 0x84, 0, 0, 0, 0, 0]));
        assert!(is_padding(&[0x0f, 0x1f, 0x80, 0, 0, 0, 0, 0x66, 0x90, 0x90, 0xcc]));
        assert!(is_padding(&[]));
        // lock incl (%rdi); ret
        assert!(!is_padding(&[0xf0, 0xff, 0x07]));
        assert!(!is_padding(&[0xc3]));
        assert!(!is_padding(&[0x0f, 0x1f, 0x84, 0]));
    }

    #[test]
    fn functions_and_padding_fill_a_section() {
        let code = [0xc3, 0x90, 0x90, 0xf0, 0xff, 0x07, 0xc3, 0xcc];
        assert_eq!(uncovered(&code, vec![3..7, 0..1]), []);
        assert!(uncovered(&code, std::iter::once(0..1).collect()).into_iter().eq(Some(1..8)));
        assert!(uncovered(&code, std::iter::once(3..7).collect()).into_iter().eq(Some(0..3)));
        assert!(uncovered(&code, vec![]).into_iter().eq(Some(0..8)));
    }
}
