//! The notes of the latest run, which `deadheat report` repeats.

use super::{Store, StoreError, key};
use deadheat_report::stats::Stats;
use deadheat_report::{Notice, Report};
use rusqlite::{Connection, OptionalExtension, params};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// What notes are about. A later run replaces those of the same subject.
#[derive(Clone, Copy, Debug)]
pub enum Subject {
    /// A test suite as a whole.
    Suite,
    /// A command that hunted in the program with this hash, apart from its single inputs.
    Program(u64),
    /// The hunt with these hashes of a program and an input.
    Hunt(u64, u64),
    /// The execution whose replay token has this hash.
    Execution(u64),
}

impl Subject {
    fn keys(self) -> (i64, i64) {
        match self {
            Subject::Suite => (0, 0),
            Subject::Program(program) => (key(program), 0),
            Subject::Hunt(program, input) => (key(program), key(input)),
            // A merge of shards leaves out the rows with the input 0.
            Subject::Execution(token) => (key(token), 1),
        }
    }
}

/// What a run reported besides its findings.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Notes {
    /// The notices of its report.
    pub notices: Vec<Notice>,
    /// The notices that a suite's report has under the test's name instead.
    pub of_test: Vec<Notice>,
    /// The figures of its last line: its coverage, and what was left.
    pub stats: Stats,
    /// The concurrency coverage of a hunt outside a suite, if it was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<deadheat_report::concurrency::Concurrency>,
}

impl Notes {
    /// The notes of one hunt.
    pub fn of_hunt(report: &Report) -> Notes {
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

    /// Notes that have no figures.
    pub fn of_command(notices: Vec<Notice>) -> Notes {
        Notes {
            notices,
            ..Notes::default()
        }
    }

    pub(super) fn write(&self, connection: &Connection, subject: Subject) -> rusqlite::Result<()> {
        write(connection, subject, self)
    }
}

fn write(connection: &Connection, subject: Subject, note: &impl Serialize) -> rusqlite::Result<()> {
    let ((program, input), body) = (subject.keys(), serde_json::to_string(note).unwrap_or_default());
    let sql = "INSERT OR REPLACE INTO notes (program, input, body) VALUES (?1, ?2, ?3)";
    connection.execute(sql, params![program, input, body]).map(drop)
}

impl Store {
    /// Replaces the notes of a subject.
    pub fn save_notes(&self, subject: Subject, notes: &Notes) -> Result<(), StoreError> {
        self.save_note(subject, notes)
    }

    pub(crate) fn save_note(&self, subject: Subject, note: &impl Serialize) -> Result<(), StoreError> {
        Ok(write(&self.connection, subject, note)?)
    }

    /// The notes of a subject; empty if it has none that can be read.
    pub fn notes(&self, subject: Subject) -> Result<Notes, StoreError> {
        Ok(self.note(subject)?.unwrap_or_default())
    }

    pub(crate) fn note<T: DeserializeOwned>(&self, subject: Subject) -> Result<Option<T>, StoreError> {
        let sql = "SELECT CAST(body AS BLOB) FROM notes WHERE program = ?1 AND input = ?2";
        let mut statement = self.connection.prepare_cached(sql)?;
        let body: Option<Vec<u8>> = statement.query_row(subject.keys(), |row| row.get(0)).optional()?;
        Ok(body.and_then(|body| serde_json::from_slice(&body).ok()))
    }
}
