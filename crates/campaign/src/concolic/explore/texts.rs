//! The parts of an input that mutation and editing change as byte strings, and the dictionary words that they insert.

use crate::program::explored_input::{set_variable, variable};
use deadheat_confirm::Program;
use deadheat_explore::Path as RunPath;
use deadheat_wire::trace::source;
use object::{Object, ObjectSection};
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;

/// The maximum number of dictionary words that are read from each list: that of the program's own code and that of its dependencies.
const MAX_DICTIONARY_WORDS: usize = 4_000;

/// A part of an input that can be changed as a byte string: standard input, a file, a variable or an argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Text {
    Stdin,
    /// A file, by its name.
    File(Vec<u8>),
    /// An environment variable, by its name.
    Variable(Vec<u8>),
    /// An argument, counted from 0.
    Argument(usize),
}

impl Text {
    /// The part of the input whose contents or length the symbolic source `number` stands for in this path.
    pub(super) fn from_symbolic_source(number: u32, path: &RunPath) -> Option<Text> {
        let number = source::of_length(number).unwrap_or(number);
        let name = || path.names.get(&number).cloned();
        match source::split(number) {
            (source::STDIN, _) => Some(Text::Stdin),
            (source::FILE, _) => name().map(Text::File),
            (source::VARIABLE, _) => name().map(Text::Variable),
            (source::ARGUMENT, n) => (n as usize).checked_sub(1).map(Text::Argument),
            _ => None,
        }
    }

    /// The parts of the input that a run has read.
    pub(super) fn all(path: &RunPath) -> Vec<Text> {
        let sources = path.values.keys().map(|symbol| symbol.source);
        let sources: BTreeSet<u32> = sources.map(|n| source::of_length(n).unwrap_or(n)).collect();
        sources
            .into_iter()
            .filter_map(|n| Text::from_symbolic_source(n, path))
            .collect()
    }

    pub(super) fn is_stream(&self) -> bool {
        matches!(self, Text::Stdin | Text::File(_))
    }

    pub(super) fn contents(&self, program: &Program) -> Vec<u8> {
        match self {
            Text::Stdin => program.stdin.clone(),
            Text::File(name) => match program.chosen.files.iter().find(|(known, _)| known == name) {
                Some((_, bytes)) => bytes.clone(),
                None => std::fs::read(program.directory.join(OsStr::from_bytes(name))).unwrap_or_default(),
            },
            Text::Variable(name) => variable(program, name).unwrap_or_default(),
            Text::Argument(n) => program.args.get(*n).map_or(Vec::new(), |own| own.as_bytes().to_vec()),
        }
    }

    /// Returns a copy of `program` in which this part of the input is replaced by `bytes`.
    pub(super) fn replaced(&self, program: &Program, bytes: Vec<u8>) -> Program {
        let mut program = program.clone();
        match self {
            Text::Stdin => program.stdin = bytes,
            Text::File(name) => {
                let files = &mut program.chosen.files;
                files.retain(|(known, _)| known != name);
                files.push((name.clone(), bytes));
                files.sort();
            }
            Text::Variable(name) => {
                set_variable(&mut program, name, Some(bytes));
                program.chosen.variables.sort();
            }
            Text::Argument(n) => {
                if let Some(argument) = program.args.get_mut(*n) {
                    *argument = OsString::from_vec(bytes);
                }
            }
        }
        program
    }
}

/// Reads the dictionary words for mutation from the symbolic build at `flavour`: those of the program's own code, and those of its
/// dependencies. The compiler pass lists them (`pass`, `concolic/words.rs`).
pub(super) fn words(flavour: &Path) -> [Vec<Vec<u8>>; 2] {
    let bytes = std::fs::read(flavour).unwrap_or_default();
    let elf = object::File::parse(&*bytes).ok();
    ["dh_words", "dh_dependency_words"].map(|name| {
        let data = elf.as_ref().and_then(|elf| elf.section_by_name(name)?.data().ok());
        let words = data.unwrap_or_default().split(|byte| *byte == 0);
        let words: BTreeSet<&[u8]> = words.filter(|word| !word.is_empty()).collect();
        words
            .into_iter()
            .take(MAX_DICTIONARY_WORDS)
            .map(<[u8]>::to_vec)
            .collect()
    })
}
