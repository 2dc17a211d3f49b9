//! Stores the notices and statistics of the latest command, which `deadheat report` repeats.

use super::{Store, StoreError, key};
use deadheat_report::stats::Stats;
use deadheat_report::{Notice, Report};
use rusqlite::{Connection, OptionalExtension, params};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The key under which notices and statistics are stored. A later command replaces those with the same key.
#[derive(Clone, Copy, Debug)]
pub enum Subject {
    /// A test suite as a whole.
    Suite,
    /// A whole command that tested the program with this hash, as opposed to one of its inputs.
    Program(u64),
    /// A single hunt, identified by the hashes of its program and its input.
    Hunt(u64, u64),
    /// The execution whose replay token has this hash.
    Execution(u64),
}

impl Subject {
    fn program_and_input_keys(self) -> (i64, i64) {
        match self {
            Subject::Suite => (0, 0),
            Subject::Program(program) => (key(program), 0),
            Subject::Hunt(program, input) => (key(program), key(input)),
            // A merge of shards leaves out the rows with the input 0.
            Subject::Execution(token) => (key(token), 1),
        }
    }
}

/// The notices and statistics that a hunt or a command reported besides its findings.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Notes {
    /// The notices of the report.
    pub notices: Vec<Notice>,
    /// The notices that a suite's report lists under the test's name, rather than with the general notices.
    pub of_test: Vec<Notice>,
    /// The statistics for the report's last line: the search coverage, and the work that remained.
    pub stats: Stats,
    /// The concurrency coverage of a hunt outside a suite, if it was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<deadheat_report::concurrency::ConcurrencyCoverage>,
}

impl Notes {
    /// Extracts the notices and statistics to store from the report of one hunt.
    pub fn from_hunt_report(report: &Report) -> Notes {
        let stats = &report.stats;
        Notes {
            notices: report.notices.clone(),
            of_test: Vec::new(),
            concurrency: stats.concurrency.clone(),
            stats: Stats {
                schedules: stats.schedules,
                candidates: stats.candidates,
                search: stats.search.clone(),
                scenarios: stats.scenarios,
                remaining: stats.remaining.clone(),
                disabled: stats.disabled.clone(),
                ..Stats::default()
            },
        }
    }

    /// Creates the notes of a whole command, which have notices but no statistics.
    pub fn from_command_notices(notices: Vec<Notice>) -> Notes {
        Notes {
            notices,
            ..Notes::default()
        }
    }

    pub(super) fn write_to_database(&self, connection: &Connection, subject: Subject) -> rusqlite::Result<()> {
        write_note_row(connection, subject, self)
    }
}

fn write_note_row(connection: &Connection, subject: Subject, note: &impl Serialize) -> rusqlite::Result<()> {
    let ((program, input), body) = (
        subject.program_and_input_keys(),
        serde_json::to_string(note).unwrap_or_default(),
    );
    let sql = "INSERT OR REPLACE INTO notes (program, input, body) VALUES (?1, ?2, ?3)";
    connection.execute(sql, params![program, input, body]).map(drop)
}

impl Store {
    /// Replaces the notices and statistics that are stored under the key `subject`.
    pub fn save_notes(&self, subject: Subject, notes: &Notes) -> Result<(), StoreError> {
        self.save_json_note(subject, notes)
    }

    pub(crate) fn save_json_note(&self, subject: Subject, note: &impl Serialize) -> Result<(), StoreError> {
        Ok(write_note_row(&self.connection, subject, note)?)
    }

    /// The notices and statistics that are stored under the key `subject`; empty if there are none that can be read.
    pub fn notes(&self, subject: Subject) -> Result<Notes, StoreError> {
        Ok(self.load_json_note(subject)?.unwrap_or_default())
    }

    pub(crate) fn load_json_note<T: DeserializeOwned>(&self, subject: Subject) -> Result<Option<T>, StoreError> {
        let sql = "SELECT CAST(body AS BLOB) FROM notes WHERE program = ?1 AND input = ?2";
        let mut statement = self.connection.prepare_cached(sql)?;
        let body: Option<Vec<u8>> = statement
            .query_row(subject.program_and_input_keys(), |row| row.get(0))
            .optional()?;
        Ok(body.and_then(|body| serde_json::from_slice(&body).ok()))
    }
}
