//! What one program has recorded about its start ([`deadheat_wire::invocation`]).

use deadheat_confirm::harness::PREMATURE_EXIT_FILE;
use deadheat_confirm::{Chosen, Program, Records};
use deadheat_wire::invocation::{self as layout, Command, marker};
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Environment variables that name files through which a test harness talks to the real run only. Later runs do not get them.
pub(super) const HARNESS_FILES: [&str; 4] = [
    "XML_OUTPUT_FILE",
    "GTEST_OUTPUT",
    PREMATURE_EXIT_FILE,
    "TEST_SHARD_STATUS_FILE",
];

/// The name of an empty file that the tool adds to the directory of an invocation which it kills.
pub(super) const TIMED_OUT: &str = "timed-out";

#[derive(Debug, Default)]
pub(super) struct Invocation {
    pub id: u32,
    pub directory: PathBuf,
    pub command: Command,
    /// The keys of the addresses that the program listened at. `accepted` and `connected` have those where it accepted and made
    /// connections.
    pub bound: BTreeSet<u64>,
    pub accepted: BTreeSet<u64>,
    pub connected: BTreeSet<u64>,
    /// The program's exit status. None if a signal ended it, or it still runs.
    pub status: Option<i32>,
    pub has_unobserved_threads: bool,
    pub has_observed_threads: bool,
    pub has_races: bool,
    pub is_observed: bool,
    pub is_stdin_unread: bool,
    pub names_pipe: bool,
    pub is_lost: bool,
    /// deadheat has killed the program, because it did not end.
    pub has_timed_out: bool,
}

pub(super) fn path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

impl Invocation {
    /// Reads the record of one program invocation from its directory. None if the program was killed before it could describe itself.
    pub fn read(directory: PathBuf) -> io::Result<Option<Invocation>> {
        let hex = |digits: &str| u64::from_str_radix(digits, 16).ok();
        let described = fs::read(directory.join(layout::COMMAND)).ok();
        let mut own = Invocation {
            id: directory.file_name().and_then(|name| hex(name.to_str()?)).unwrap_or(0) as u32,
            ..Invocation::default()
        };
        match described.and_then(|bytes| Command::decode(&bytes)) {
            Some(command) => own.command = command,
            None if directory.join(marker::LOST).exists() => return Err(io::ErrorKind::StorageFull.into()),
            None => return Ok(None),
        }
        let mut was_refused = false;
        for entry in fs::read_dir(&directory)? {
            let name = entry?.file_name();
            let name = name.to_string_lossy();
            let number = |prefix: &str| hex(name.strip_prefix(prefix)?);
            own.bound.extend(number(marker::BOUND));
            own.accepted.extend(number(marker::ACCEPTED));
            own.connected.extend(number(marker::CONNECTED));
            let exit = number(marker::EXITED).filter(|exit| exit >> 8 == u64::from(own.command.process));
            own.status = own.status.or(exit.map(|exit| i32::from(exit as u8)));
            own.has_unobserved_threads |= name == marker::THREADS;
            own.is_stdin_unread |= name == marker::STDIN_UNREAD;
            own.names_pipe |= name == marker::PIPE;
            own.has_timed_out |= name == TIMED_OUT;
            own.is_lost |= name == marker::LOST;
            own.is_observed |= name == layout::RECORD;
            was_refused |= name.starts_with(marker::REFUSED);
        }
        own.directory = directory;
        own.is_observed &= !was_refused;
        if own.is_observed {
            let records = Records::read(&File::open(own.record())?, &[])?;
            (own.has_observed_threads, own.has_races) = (records.started_threads() > 0, !records.pairs.is_empty());
        }
        Ok(Some(own))
    }

    pub fn record(&self) -> PathBuf {
        self.directory.join(layout::RECORD)
    }

    pub fn is_threaded(&self) -> bool {
        self.has_observed_threads || self.has_unobserved_threads
    }

    /// The names and values of the invocation's environment variables, in order.
    pub fn variables(&self) -> impl Iterator<Item = (&OsStr, &OsStr)> {
        self.command.environment.iter().filter_map(|variable| {
            let (name, value) = variable.split_at(variable.iter().position(|byte| *byte == b'=')?);
            Some((OsStr::from_bytes(name), OsStr::from_bytes(&value[1..])))
        })
    }

    /// The invocation's command line, directory and environment, without its standard input and files.
    pub fn program(&self) -> Program {
        let mut words = self.command.arguments.iter().map(|word| OsString::from(path(word)));
        let is_kept =
            |name: &OsStr| !name.as_bytes().starts_with(b"DEADHEAT_") && HARNESS_FILES.iter().all(|own| name != *own);
        let variables = self.variables().filter(|(name, _)| is_kept(name));
        let file = &self.command.file;
        Program {
            file: path(file.strip_suffix(b" (deleted)").unwrap_or(file)).into(),
            name: words.next().unwrap_or_default(),
            args: words.collect(),
            directory: path(&self.command.directory).into(),
            environment: variables.filter_map(super::preload::removed).collect(),
            stdin: Vec::new(),
            chosen: Chosen::default(),
        }
    }
}
