//! What a run depends on besides the schedule, kept so that a stored execution can be run again.

use crate::program::hash::Fnv;
use crate::program::output_files;
use crate::program::withheld::{self, is_withheld};
use deadheat_confirm::{Chosen, Client, Harness, PerFile, Program, StageOptions, harness};
use serde::{Deserialize, Serialize};
use std::ffi::{OsStr, OsString};
use std::io::BufRead;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::PathBuf;

/// A program with its input, as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Input {
    /// The executable.
    pub file: Vec<u8>,
    /// Hash of its contents.
    pub program: u64,
    /// `argv[0]`.
    pub name: Vec<u8>,
    /// Arguments.
    pub args: Vec<Vec<u8>>,
    /// Working directory.
    pub directory: Vec<u8>,
    /// Environment. In an input from a store, some values are [withheld].
    pub environment: Vec<(Vec<u8>, Vec<u8>)>,
    /// Standard input.
    pub stdin: Vec<u8>,
    /// The setup command.
    pub setup: Option<String>,
    /// Who talks to the program.
    pub client: Option<Client>,
    /// Whether child processes are followed.
    pub follow: bool,
    /// What an exploration chose.
    pub chosen: Chosen,
    /// Hashes of the contents of the files that arguments name, large ones and outputs apart.
    pub contents: Vec<u64>,
}

impl Input {
    /// Whether the executable is another one by now, or is gone.
    pub fn is_outdated(&self) -> bool {
        hash_file(&PathBuf::from(text(&self.file))).ok() != Some(self.program)
    }

    /// Whether a file that is part of the input has changed or gone since.
    pub fn has_other_files(&self) -> bool {
        let mut now = contents(&named_files(&self.program())).into_iter();
        !self.contents.iter().all(|file| now.any(|other| other == *file))
    }

    /// Removes the files that the program only writes from the input. Finding them may take one run with these options.
    pub fn without_outputs(mut self, program: &Program, options: StageOptions) -> Input {
        let mut files = named_files(program);
        self.contents.clear();
        if !files.is_empty() {
            let outputs = output_files::among(&files, program, self.hash(), options);
            files.retain(|file| !outputs.contains(file));
            self.contents = contents(&files);
        }
        self
    }

    /// Whether this input has a hash, with all of its files or with some of them left out as outputs, and under the rules
    /// of any test harness.
    pub fn may_have_hash(&self, hash: u64) -> bool {
        let count = self.contents.len();
        let without = |is_output: &dyn Fn(usize) -> bool| {
            let kept = self.contents.iter().enumerate().filter(|(n, _)| !is_output(*n));
            self.hash_with(&kept.map(|(_, file)| *file).collect::<Vec<_>>())
        };
        let is_it = |own: u64| own >> RULE_BITS == hash >> RULE_BITS;
        is_it(self.hash())
            || (0..count).any(|a| (a..count).any(|b| is_it(without(&|n| n == a || n == b))))
            || count <= MAX_COMBINED && (0..1u32 << count).any(|set| is_it(without(&|n| set >> n & 1 == 1)))
    }

    /// The rules of the test's harness as they are stored, if they can fail a run that exits with status 0.
    pub fn rejecting_rules(&self) -> Option<&[u8]> {
        let mut variables = self.environment.iter();
        let (_, rules) = variables.find(|(name, _)| name == harness::VARIABLE.as_bytes())?;
        Harness::parse(rules)?.can_reject().then_some(rules)
    }

    /// Whether another input is this one, but for what the files hold that the arguments name.
    pub fn is_like(&self, other: &Input) -> bool {
        let with_these_files = Input {
            contents: self.contents.clone(),
            ..other.clone()
        };
        self.program == other.program && self.hash() == with_these_files.hash()
    }

    /// The program and its arguments, as a shell takes them.
    pub fn command(&self) -> String {
        let words: Vec<String> = [&self.name]
            .into_iter()
            .chain(&self.args)
            .map(|word| shell_word(word))
            .collect();
        words.join(" ")
    }
}

/// A word as a shell takes it.
pub fn shell_word(bytes: &[u8]) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./=+:,@%".contains(c);
    let text = String::from_utf8_lossy(bytes);
    match text.chars().all(plain) && !text.is_empty() {
        true => text.into_owned(),
        // These quotes, which bash and zsh know, can hold any byte without printing it.
        false if text.contains(|c: char| c.is_control() || c == char::REPLACEMENT_CHARACTER) => {
            format!("$'{}'", bytes.escape_ascii())
        }
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
}

/// A file whose contents are part of an input's name is at most so large.
const LARGEST: u64 = 64 << 20;

/// Of up to this many files, any may be outputs when a token is checked; of more, any two.
const MAX_COMBINED: usize = 12;

/// A harness's rules change only this many low bits of an input's hash. Results under other rules are kept apart, and a
/// token still fits the bare command, since the rules do not change a run.
const RULE_BITS: u32 = 24;

/// The files that the arguments name, large ones apart.
fn named_files(program: &Program) -> Vec<PathBuf> {
    let paths = program.args.iter().map(|argument| program.directory.join(argument));
    let small = paths.filter(|path| path.metadata().is_ok_and(|m| m.is_file() && m.len() <= LARGEST));
    small.collect()
}

/// See [`Input::contents`].
fn contents(files: &[PathBuf]) -> Vec<u64> {
    files.iter().filter_map(|path| hash_file(path).ok()).collect()
}

fn bytes(text: &OsStr) -> Vec<u8> {
    text.as_bytes().to_vec()
}

fn text(bytes: &[u8]) -> OsString {
    OsString::from_vec(bytes.to_vec())
}

impl Input {
    /// The input of a program that is about to be run.
    pub fn of(program: &Program, setup: Option<String>) -> std::io::Result<Input> {
        Ok(Input {
            file: bytes(program.file.as_os_str()),
            program: hash_file(&program.file)?,
            name: bytes(&program.name),
            args: program.args.iter().map(|a| bytes(a)).collect(),
            directory: bytes(program.directory.as_os_str()),
            environment: program.environment.iter().map(|(k, v)| (bytes(k), bytes(v))).collect(),
            stdin: program.stdin.clone(),
            setup,
            client: None,
            follow: true,
            chosen: program.chosen.clone(),
            contents: contents(&named_files(program)),
        })
    }

    /// The same with a client, and with or without child processes.
    pub fn served(self, client: Option<Client>, follow: bool) -> Input {
        Input { client, follow, ..self }
    }

    /// The program to run again. A withheld variable is as in this process: set to its present value, or not at all.
    pub fn program(&self) -> Program {
        self.program_with(|name, _| withheld::current(name))
    }

    /// The program to repeat an execution with. Its environment has the recorded names and lengths, so its addresses are the
    /// recorded ones. A withheld value is a filler, unless this process has one of that length.
    pub fn program_as_recorded(&self) -> Program {
        self.program_with(|name, length| {
            let current = withheld::current(name).filter(|value| value.len() == length);
            current.or_else(|| Some(withheld::filler(length)))
        })
    }

    /// The names of the withheld variables that this process does not have.
    pub fn missing_variables(&self) -> Vec<String> {
        let is_missing = |(name, value): &&(Vec<u8>, Vec<u8>)| is_withheld(value) && withheld::current(name).is_none();
        let missing = self.environment.iter().filter(is_missing);
        missing
            .map(|(name, _)| String::from_utf8_lossy(name).into_owned())
            .collect()
    }

    /// `restored` gives the value of a withheld variable from its name and its length.
    fn program_with(&self, restored: impl Fn(&[u8], usize) -> Option<OsString>) -> Program {
        let variable = |(name, value): &(Vec<u8>, Vec<u8>)| match is_withheld(value) {
            true => Some((text(name), restored(name, value.len())?)),
            false => Some((text(name), text(value))),
        };
        Program {
            file: PathBuf::from(text(&self.file)),
            name: text(&self.name),
            args: self.args.iter().map(|a| text(a)).collect(),
            directory: PathBuf::from(text(&self.directory)),
            environment: self.environment.iter().filter_map(variable).collect(),
            stdin: self.stdin.clone(),
            chosen: self.chosen.clone(),
        }
    }

    /// Its name in a store, as `--input` takes it.
    pub fn id(&self) -> String {
        format!("i{:08x}", self.hash() as u32)
    }

    /// The program and its arguments, as a person writes them.
    pub fn told(&self) -> String {
        let words = [&self.file].into_iter().chain(&self.args);
        words.map(|w| String::from_utf8_lossy(w)).collect::<Vec<_>>().join(" ")
    }

    /// Hash of what the user gives: arguments and the files they name, standard input, setup. Not of the environment, which
    /// differs a little from shell to shell.
    pub fn hash(&self) -> u64 {
        self.hash_with(&self.contents)
    }

    fn hash_with(&self, contents: &[u64]) -> u64 {
        let mut hash = Fnv::default();
        for part in self.args.iter().chain([&self.stdin]) {
            hash.bytes(part).bytes(&[0xff]);
        }
        for file in contents {
            hash.bytes(&file.to_le_bytes());
        }
        hash.text(self.setup.as_deref().unwrap_or_default());
        if self.client.is_some() || !self.follow {
            hash.bytes(&postcard::to_vec(&(&self.client, self.follow)).unwrap_or_default());
        }
        if !self.chosen.is_empty() {
            hash.bytes(&postcard::to_vec(&self.chosen).unwrap_or_default());
        }
        let rules = self.rejecting_rules().map(|rules| Fnv::default().bytes(rules).number());
        hash.number() ^ rules.map_or(0, |rules| rules % (1 << RULE_BITS))
    }
}

/// Hash of a file's contents.
pub fn hash_file(path: &std::path::Path) -> std::io::Result<u64> {
    static HASHED: PerFile<u64> = PerFile::new();
    HASHED.try_get(path, || {
        // Read in pieces: every page that the tool holds makes its forks slower.
        let mut file = std::io::BufReader::with_capacity(64 << 10, std::fs::File::open(path)?);
        let mut hash = Fnv::default();
        while !file.fill_buf()?.is_empty() {
            hash.bytes(file.buffer());
            file.consume(file.buffer().len());
        }
        Ok(hash.number())
    })
}
