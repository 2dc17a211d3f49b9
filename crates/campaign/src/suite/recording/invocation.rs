//! What one program has recorded about its start ([`deadheat_wire::invocation`]).

use deadheat_confirm::harness::PREMATURE_EXIT_FILE;
use deadheat_confirm::{Chosen, Program, Records};
use deadheat_wire::invocation::{self as layout, RecordedProgramStart, marker};
use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Environment variables that name files through which a test harness talks to the program that it started. deadheat's later runs of that
/// program do not get them.
pub(super) const HARNESS_FILE_VARIABLES: [&str; 4] = [
    "XML_OUTPUT_FILE",
    "GTEST_OUTPUT",
    PREMATURE_EXIT_FILE,
    "TEST_SHARD_STATUS_FILE",
];

/// The name of an empty file that the tool adds to the directory of an invocation which it kills.
pub(super) const TIMED_OUT_MARKER_FILE: &str = "timed-out";

#[derive(Debug, Default)]
pub(super) struct RecordedInvocation {
    pub id: u32,
    pub directory: PathBuf,
    pub command: RecordedProgramStart,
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

pub(super) fn path_from_bytes(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

impl RecordedInvocation {
    /// Reads the record of one program invocation from its directory. None if the program was killed before it could describe itself.
    pub fn read_from_directory(directory: PathBuf) -> io::Result<Option<RecordedInvocation>> {
        let hex = |digits: &str| u64::from_str_radix(digits, 16).ok();
        let described = fs::read(directory.join(layout::COMMAND_FILE_NAME)).ok();
        let mut own = RecordedInvocation {
            id: directory.file_name().and_then(|name| hex(name.to_str()?)).unwrap_or(0) as u32,
            ..RecordedInvocation::default()
        };
        match described.and_then(|bytes| RecordedProgramStart::decode(&bytes)) {
            Some(command) => own.command = command,
            None if directory.join(marker::RECORDING_INCOMPLETE).exists() => {
                return Err(io::ErrorKind::StorageFull.into());
            }
            None => return Ok(None),
        }
        let mut was_refused = false;
        for entry in fs::read_dir(&directory)? {
            let name = entry?.file_name();
            let name = name.to_string_lossy();
            let number = |prefix: &str| hex(name.strip_prefix(prefix)?);
            own.bound.extend(number(marker::SOCKET_BOUND_PREFIX));
            own.accepted.extend(number(marker::CONNECTION_ACCEPTED_PREFIX));
            own.connected.extend(number(marker::SOCKET_CONNECTED_PREFIX));
            let exit = number(marker::PROCESS_EXITED_PREFIX).filter(|exit| exit >> 8 == u64::from(own.command.process));
            own.status = own.status.or(exit.map(|exit| i32::from(exit as u8)));
            own.has_unobserved_threads |= name == marker::CREATED_UNOBSERVED_THREAD;
            own.is_stdin_unread |= name == marker::STDIN_WAS_NOT_READ;
            own.names_pipe |= name == marker::ARGUMENT_IS_PATH_OF_PIPE;
            own.has_timed_out |= name == TIMED_OUT_MARKER_FILE;
            own.is_lost |= name == marker::RECORDING_INCOMPLETE;
            own.is_observed |= name == layout::RECORD_FILE_NAME;
            was_refused |= name.starts_with(marker::OBSERVATION_REFUSED_PREFIX);
        }
        own.directory = directory;
        own.is_observed &= !was_refused;
        if own.is_observed {
            let records = Records::read(&File::open(own.record_file_path())?, &[])?;
            (own.has_observed_threads, own.has_races) = (records.started_threads() > 0, !records.pairs.is_empty());
        }
        Ok(Some(own))
    }

    pub fn record_file_path(&self) -> PathBuf {
        self.directory.join(layout::RECORD_FILE_NAME)
    }

    pub fn has_started_threads(&self) -> bool {
        self.has_observed_threads || self.has_unobserved_threads
    }

    /// The names and values of the invocation's environment variables, in order.
    pub fn env_variables(&self) -> impl Iterator<Item = (&OsStr, &OsStr)> {
        self.command.environment.iter().filter_map(|variable| {
            let (name, value) = variable.split_at(variable.iter().position(|byte| *byte == b'=')?);
            Some((OsStr::from_bytes(name), OsStr::from_bytes(&value[1..])))
        })
    }

    /// The invocation's command line, directory and environment, without its standard input and files.
    pub fn to_program(&self) -> Program {
        let mut words = self
            .command
            .arguments
            .iter()
            .map(|word| OsString::from(path_from_bytes(word)));
        let is_kept = |name: &OsStr| {
            !name.as_bytes().starts_with(b"DEADHEAT_") && HARNESS_FILE_VARIABLES.iter().all(|own| name != *own)
        };
        let variables = self.env_variables().filter(|(name, _)| is_kept(name));
        let file = &self.command.file;
        Program {
            file: path_from_bytes(file.strip_suffix(b" (deleted)").unwrap_or(file)).into(),
            name: words.next().unwrap_or_default(),
            args: words.collect(),
            directory: path_from_bytes(&self.command.directory).into(),
            environment: variables.filter_map(super::preload::variable_without_library).collect(),
            stdin: Vec::new(),
            chosen: Chosen::default(),
        }
    }
}
