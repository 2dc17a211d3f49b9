//! What deadheat remembers: `.deadheat/` beside the program, a SQLite file.
//!
//! One process writes at a time (a lock file). A damaged file is set aside with a message. A store of an earlier release
//! is migrated; one of a later version is left alone, with an error. Where nothing can be written the store lives in
//! memory, with a warning. Labels (`F3`) are given once per fingerprint and never again.

pub mod debugging;
pub mod replay;
pub mod token;

pub mod executions;
mod explorations;
mod import;
mod inputs;
mod libraries;
mod lock;
mod measurements;
mod migrations;
mod notes;
mod numbering;
mod suites;
mod tables;
mod test_results;
mod verified;

pub use measurements::MeasuredInput;
pub use notes::{Notes, Subject};
pub use test_results::{StoredTest, concurrency_of, named_tests, supersede_tests};
pub use verified::{Unfixed, Verified};

use crate::predict::candidate::{Candidate, Suspicion};
use crate::predict::waiting_cycle::{StoredCycle, WaitingCycle};
use crate::program::input::Input;
use deadheat_report::Finding;
use deadheat_wire::plan::{Plan, Switch};
use deadheat_wire::released;
use migrations::{MIGRATIONS, Migration};
use rusqlite::{Connection, OptionalExtension, params};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Name of the directory beside the program.
pub const DIRECTORY: &str = ".deadheat";
const FILE: &str = "store.sqlite";
/// How long a connection waits for another one's transaction.
const BUSY_TIMEOUT: Duration = Duration::from_secs(120);

/// A candidate as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stored {
    /// A pair of accesses.
    Pair(Box<Suspicion>),
    /// A cycle of waiting.
    Cycle(Box<StoredCycle>),
}

impl Stored {
    /// The settings that schedules gained after store 9 follow the candidate, where earlier versions ignore them.
    pub fn encode(&self) -> Vec<u8> {
        let third = match self {
            Stored::Pair(pair) => pair.context.schedule.as_ref().map(|schedule| schedule.third),
            Stored::Cycle(_) => None,
        };
        postcard::to_vec(&(self, third)).unwrap_or_default()
    }

    fn decode(bytes: &[u8]) -> Option<Stored> {
        let (mut stored, rest) = postcard::take_from_bytes(bytes).ok()?;
        if let Stored::Pair(pair) = &mut stored
            && let Some(schedule) = &mut pair.context.schedule
            && let Ok(Some(third)) = postcard::from_bytes(rest)
        {
            schedule.third = third;
        }
        Some(stored)
    }
}

/// An open store.
#[derive(Debug)]
pub struct Store {
    connection: Connection,
    directory: Option<PathBuf>,
    /// Held while the store is open for writing.
    _lock: Option<lock::Lock>,
    /// What the user should know of its state.
    pub warnings: Vec<String>,
    /// The numbers of the labels that were given through this connection.
    pub new_labels: std::cell::RefCell<Vec<i64>>,
}

/// Why a store cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another hunt writes to it.
    #[error(
        "another deadheat (process {1}) is using {0}; wait for it, or give this one its own store: --store DIR"
    )]
    Busy(PathBuf, String),
    /// There is none.
    #[error("there is no store at {0}; run `deadheat hunt -- PROGRAM` first, or name it: --store DIR")]
    Missing(PathBuf),
    /// No hunt in it came to an end, or to a finding.
    #[error("the store at {0} holds nothing yet: the hunt was ended before it found anything; run it again")]
    Empty(PathBuf),
    /// It has nothing of that program.
    #[error("the store at {0} has no results for {1}; `deadheat report` without --program lists its programs")]
    NoProgram(PathBuf, PathBuf),
    /// It cannot be read.
    #[error("the store at {0} cannot be read: {1}")]
    Unreadable(PathBuf, String),
    /// A later deadheat wrote it.
    #[error(
        "the store at {0} was written by a newer deadheat (version {1}, this one's is {own}); use that one, or give this one its own store: --store DIR",
        own = migrations::VERSION
    )]
    Newer(PathBuf, i64),
    /// A development version wrote it, before the first release.
    #[error(
        "the store at {0} dates from before the first release of deadheat (version {1}) and cannot be migrated; delete it, or use another store: --store DIR"
    )]
    Unreleased(PathBuf, i64),
    /// Migrating it to the current version failed.
    #[error(
        "the store at {0} could not be migrated to this version of deadheat ({1}) and was left unchanged; try again, or use another store: --store DIR"
    )]
    Migration(PathBuf, rusqlite::Error),
    /// A kept exploration is damaged, or an earlier deadheat kept it.
    #[error("the exploration that the store holds cannot be read ({0}); --restart begins a new one in its place")]
    Exploration(String),
    /// Another version of deadheat recorded it, or it is damaged.
    #[error(
        "the execution that shows {0} was recorded by another version of deadheat, or is damaged ({1}); hunt again"
    )]
    Execution(String, String),
    /// The results of a suite's tests cannot be written.
    #[error("test results could not be stored: {0}")]
    Tests(std::io::Error),
    /// The record of a shard cannot be written.
    #[error("the results of a shard could not be stored: {0}")]
    Shard(std::io::Error),
    /// It cannot be written.
    #[error("results could not be stored: {0}{hint}", hint = if full(.0) { " (the disk is full)" } else { "" })]
    Write(#[from] rusqlite::Error),
}

fn full(error: &rusqlite::Error) -> bool {
    error.sqlite_error_code() == Some(rusqlite::ErrorCode::DiskFull)
}

/// Whether the disk refuses a write. SQLite reports a quota or a limit on file sizes as an I/O error.
fn cannot_write(error: &rusqlite::Error) -> bool {
    use rusqlite::ErrorCode::{CannotOpen, DiskFull, SystemIoFailure};
    matches!(error.sqlite_error_code(), Some(CannotOpen | DiskFull | SystemIoFailure))
}

/// An execution that can be run again.
#[derive(Clone, Debug, PartialEq)]
pub struct Execution {
    /// Hash of the program.
    pub program: u64,
    /// Hash of the input.
    pub input: u64,
    /// Policy and seed, and what is watched.
    pub plan: Plan,
    /// The recorded switches.
    pub switches: Vec<Switch>,
    /// Hash of the schedule.
    pub schedule_hash: u64,
    /// The meeting that shows the pair.
    pub meeting: Option<u32>,
}

/// How far a candidate came, for one program and input.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tried {
    /// Tries.
    pub tries: u32,
    /// Tries in which the pair met.
    pub met: u32,
    /// Tries that showed it.
    pub hits: u32,
    /// Whether it is settled.
    pub settled: bool,
    /// Tries per candidate that the hunt allowed.
    pub allowed: u32,
}

impl Tried {
    /// Whether a hunt that allows so many tries has nothing left to do.
    pub fn is_done(&self, tries: u32) -> bool {
        self.tries >= tries || self.settled && self.allowed >= tries
    }
}

impl Store {
    /// Opens the store in a directory for writing, or one in memory if nothing can be written there.
    pub fn open(directory: &Path) -> Result<Store, StoreError> {
        Store::open_with(directory, MIGRATIONS)
    }

    fn open_with(directory: &Path, steps: &[Migration]) -> Result<Store, StoreError> {
        let unwritable = |why: std::io::Error| {
            let told = format!(
                "{} cannot be written ({why}): results are kept in memory only",
                directory.display()
            );
            Store::memory(vec![told])
        };
        if let Err(error) = std::fs::create_dir_all(directory) {
            return unwritable(error);
        }
        private(directory);
        let lock = match File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(directory.join("lock"))
        {
            Ok(lock) => lock,
            Err(error) => return unwritable(error),
        };
        lock_for(&lock, directory)?;
        let lock = lock::Lock(lock);
        let mut warnings = Vec::new();
        let connection = match open_file(&directory.join(FILE), steps) {
            Ok(Opened::Sound(connection)) => connection,
            Ok(Opened::Version(found)) => return Err(unsupported(directory, found)),
            // A sound store must not be set aside because the disk is full or refuses.
            Err(error) if !damaged(&error) => return unwritable(std::io::Error::other(error)),
            Err(error) => {
                let aside = set_aside(directory);
                warnings.push(match &aside {
                    Ok(path) => format!("the store was damaged ({error}); it is set aside as {}", path.display()),
                    Err(e) => format!("the store is damaged ({error}) and cannot be set aside ({e})"),
                });
                match aside.ok().and_then(|_| open_file(&directory.join(FILE), steps).ok()) {
                    Some(Opened::Sound(connection)) => connection,
                    _ => return Store::memory(warnings),
                }
            }
        };
        let has_old_inputs = tables::version(&connection).is_ok_and(|found| found < migrations::FIRST_WITHHOLDING)
            && connection.query_row("SELECT 1 FROM inputs LIMIT 1", [], |_| Ok(())).is_ok();
        match migrations::migrate(&connection, steps, Some(directory)) {
            Err(error) if cannot_write(&error) => return unwritable(std::io::Error::other(error)),
            migrated => migrated.map_err(|error| StoreError::Migration(directory.into(), error))?,
        }
        if has_old_inputs {
            // The unused parts of the file may hold the environments of inputs that were replaced.
            let _ = connection.execute_batch("VACUUM");
        }
        Ok(Store {
            connection,
            directory: Some(directory.into()),
            _lock: Some(lock),
            warnings,
            new_labels: Default::default(),
        })
    }

    /// Opens an existing store for reading.
    pub fn read(directory: &Path) -> Result<Store, StoreError> {
        Store::read_with(directory, MIGRATIONS)
    }

    fn read_with(directory: &Path, steps: &[Migration]) -> Result<Store, StoreError> {
        let path = directory.join(FILE);
        if !path.exists() {
            return Err(StoreError::Missing(directory.into()));
        }
        let unreadable = |e: rusqlite::Error| StoreError::Unreadable(directory.into(), e.to_string());
        let file = Connection::open_with_flags(&path, migrations::READ_ONLY).map_err(unreadable)?;
        file.busy_timeout(BUSY_TIMEOUT).map_err(unreadable)?;
        let version = match tables::version(&file) {
            // A killed process has left its transaction behind, and only a connection that may write can roll it back.
            Err(error) if error.sqlite_error_code() == Some(rusqlite::ErrorCode::ReadOnly) => {
                Connection::open(&path).and_then(|writable| tables::version(&writable))
            }
            version => version,
        };
        let connection = match version.map_err(unreadable)? {
            0 => return Err(StoreError::Missing(directory.into())),
            found if found == migrations::latest(steps) => file,
            found if is_supported(found, steps) => {
                migrations::migrated_copy(&file, steps, directory).map_err(|error| match error.sqlite_error_code() {
                    Some(rusqlite::ErrorCode::DatabaseCorrupt) => unreadable(error),
                    _ => StoreError::Migration(directory.into(), error),
                })?
            }
            found => return Err(unsupported(directory, found)),
        };
        Ok(Store {
            connection,
            directory: Some(directory.into()),
            _lock: None,
            warnings: Vec::new(),
            new_labels: Default::default(),
        })
    }

    /// A store that ends with the process.
    pub fn memory(warnings: Vec<String>) -> Result<Store, StoreError> {
        let connection = Connection::open_in_memory()?;
        tables::create(&connection)?;
        migrations::migrate(&connection, MIGRATIONS, None)?;
        Ok(Store {
            connection,
            directory: None,
            _lock: None,
            warnings,
            new_labels: Default::default(),
        })
    }

    /// Where it is; none in memory.
    pub fn directory(&self) -> Option<&Path> {
        self.directory.as_deref()
    }

    /// The label of a fingerprint, given now if it has none.
    pub fn label(&self, fingerprint: &str) -> Result<String, StoreError> {
        // An ignored insert would use up a number.
        if let Some(label) = self.known_label(fingerprint)? {
            return Ok(label);
        }
        self.connection
            .execute("INSERT OR IGNORE INTO labels (fingerprint) VALUES (?1)", [fingerprint])?;
        let sql = "SELECT number FROM labels WHERE fingerprint = ?1";
        let number: i64 = self.connection.query_row(sql, [fingerprint], |row| row.get(0))?;
        self.new_labels.borrow_mut().push(number);
        Ok(format!("F{number}"))
    }

    /// Gives a finding its id. If another bug is stored under its fingerprint, the fingerprint is corrected first, so that
    /// an id never names two bugs.
    pub fn identify(&self, finding: &mut Finding) -> Result<(), StoreError> {
        let sql = "SELECT body FROM findings WHERE fingerprint = ?1 AND verdict != 'suspected' LIMIT 1";
        let mut statement = self.connection.prepare_cached(sql)?;
        let body: Option<String> = statement
            .query_row([&finding.fingerprint], |row| row.get(0))
            .optional()?;
        if let Some(known) = body.and_then(|body| serde_json::from_slice(body.as_bytes()).ok()) {
            finding.separate_from(&known);
        }
        finding.id = self.label(&finding.fingerprint)?;
        Ok(())
    }

    /// The fingerprint that has this label.
    pub fn fingerprint(&self, label: &str) -> Result<Option<String>, StoreError> {
        let number: Option<i64> = label.trim_start_matches(['F', 'f']).parse().ok();
        let sql = "SELECT fingerprint FROM labels WHERE number = ?1";
        Ok(self.connection.query_row(sql, [number], |row| row.get(0)).optional()?)
    }

    /// The label of a fingerprint, if it has one.
    pub fn known_label(&self, fingerprint: &str) -> Result<Option<String>, StoreError> {
        let sql = "SELECT number FROM labels WHERE fingerprint = ?1";
        let mut statement = self.connection.prepare_cached(sql)?;
        let number: Option<i64> = statement.query_row([fingerprint], |row| row.get(0)).optional()?;
        Ok(number.map(|number| format!("F{number}")))
    }

    /// The number of the latest label; 0 if there is none.
    pub fn last_label(&self) -> Result<i64, StoreError> {
        let sql = "SELECT COALESCE(MAX(number), 0) FROM labels";
        Ok(self.connection.query_row(sql, [], |row| row.get(0))?)
    }

    /// The input with these hashes.
    pub fn input(&self, program: u64, input: u64) -> Result<Option<Input>, StoreError> {
        let sql = "SELECT body FROM inputs WHERE program = ?1 AND input = ?2";
        let body: Option<Vec<u8>> = self
            .connection
            .query_row(sql, params![key(program), key(input)], |r| r.get(0))
            .optional()?;
        Ok(body.and_then(|b| postcard::from_bytes(&b).ok()))
    }

    /// All inputs, the latest first.
    pub fn inputs(&self) -> Result<Vec<Input>, StoreError> {
        let mut inputs = self.bodies("SELECT body FROM inputs ORDER BY used DESC", params![])?;
        // An input is also kept with the results for earlier versions of its libraries.
        let mut seen = std::collections::HashSet::new();
        inputs.retain(|input| seen.insert((input.program, input.hash())));
        Ok(inputs)
    }

    /// Whether the finding with this label was seen in the real run of a test command.
    pub fn is_observed(&self, label: &str) -> Result<bool, StoreError> {
        let sql = "SELECT EXISTS (SELECT 1 FROM findings WHERE fingerprint = ?1 AND body ->> 'evidence' = 'observed')";
        Ok(self.connection.query_row(sql, [self.fingerprint(label)?], |row| row.get(0))?)
    }

    /// The inputs with a suspicion of this label, the latest first.
    pub fn owners(&self, label: &str) -> Result<Vec<Input>, StoreError> {
        let number: Option<i64> = label.trim_start_matches(['F', 'f']).parse().ok();
        // A finding with a corrected fingerprint has its suspicion under the original one.
        let sql = "SELECT i.body FROM labels l JOIN suspicions s ON substr(s.fingerprint, 1, ?2) = substr(l.fingerprint, 1, ?2)
                   JOIN inputs i USING (program, input)
                   WHERE l.number = ?1 AND (s.fingerprint = l.fingerprint OR EXISTS (SELECT 1 FROM findings f
                       WHERE (f.fingerprint, f.program, f.input) = (l.fingerprint, s.program, s.input)))
                   ORDER BY i.used DESC";
        self.bodies(sql, params![number, deadheat_report::cause::FAMILY_DIGITS as i64])
    }

    fn bodies(&self, sql: &str, values: &[&dyn rusqlite::ToSql]) -> Result<Vec<Input>, StoreError> {
        let mut statement = self.connection.prepare(sql)?;
        let rows = statement.query_map(values, |r| r.get::<_, Vec<u8>>(0))?;
        Ok(rows.flatten().filter_map(|b| postcard::from_bytes(&b).ok()).collect())
    }

    /// Runs and seconds of all hunts in a program with an input.
    pub fn spent(&self, program: u64, input: u64) -> Result<(u64, f64), StoreError> {
        let sql =
            "SELECT COALESCE(SUM(runs), 0), COALESCE(SUM(seconds), 0.0) FROM hunts WHERE program = ?1 AND input = ?2";
        let row = |r: &rusqlite::Row<'_>| Ok((r.get::<_, i64>(0)? as u64, r.get(1)?));
        Ok(self.connection.query_row(sql, params![key(program), key(input)], row)?)
    }

    /// How far a candidate came with this program and input.
    pub fn tried(&self, fingerprint: &str, program: u64, input: u64) -> Result<Option<Tried>, StoreError> {
        let sql = "SELECT tries, met, hits, settled, allowed FROM candidates
                   WHERE fingerprint = ?1 AND program = ?2 AND input = ?3";
        let row = |r: &rusqlite::Row<'_>| {
            Ok(Tried {
                tries: r.get(0)?,
                met: r.get(1)?,
                hits: r.get(2)?,
                settled: r.get(3)?,
                allowed: r.get(4)?,
            })
        };
        Ok(self
            .connection
            .query_row(sql, params![fingerprint, key(program), key(input)], row)
            .optional()?)
    }

    /// Keeps how far a candidate came.
    pub fn save_tried(&self, fingerprint: &str, program: u64, input: u64, t: &Tried) -> Result<(), StoreError> {
        let sql = "INSERT OR REPLACE INTO candidates (fingerprint, program, input, tries, met, hits, settled, allowed)
                   VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)";
        let values = params![
            fingerprint,
            key(program),
            key(input),
            t.tries,
            t.met,
            t.hits,
            t.settled,
            t.allowed
        ];
        self.connection.execute(sql, values)?;
        Ok(())
    }

    /// Keeps a finding and the execution that shows it. A weaker verdict on the same program and input
    /// does not replace a stronger one.
    pub fn save(&self, f: &Finding, program: u64, input: u64, execution: Option<&Execution>) -> Result<(), StoreError> {
        if self
            .finding(&f.fingerprint, program, input)?
            .is_some_and(|known| known.verdict > f.verdict)
        {
            return Ok(());
        }
        let body = serde_json::to_string(f).unwrap_or_default();
        let plan = execution.map(|e| e.plan.encode());
        let switches = execution.map(|e| postcard::to_vec(&e.switches).unwrap_or_default());
        let hash = execution.map(|e| key(e.schedule_hash));
        let meeting = execution.and_then(|e| e.meeting);
        let sql = "INSERT OR REPLACE INTO findings
                   (fingerprint, program, input, verdict, body, plan, switches, schedule_hash, meeting)
                   VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)";
        let verdict = deadheat_report::schema::name(&f.verdict);
        let values = params![
            f.fingerprint,
            key(program),
            key(input),
            verdict,
            body,
            plan,
            switches,
            hash,
            meeting
        ];
        self.connection.execute(sql, values)?;
        Ok(())
    }

    /// A stored finding.
    pub fn finding(&self, fingerprint: &str, program: u64, input: u64) -> Result<Option<Finding>, StoreError> {
        let sql = "SELECT body FROM findings WHERE fingerprint = ?1 AND program = ?2 AND input = ?3";
        let body: Option<String> = self
            .connection
            .query_row(sql, params![fingerprint, key(program), key(input)], |r| r.get(0))
            .optional()?;
        Ok(body.and_then(|b| serde_json::from_slice(b.as_bytes()).ok()))
    }

    /// The findings of all programs and inputs.
    pub fn all_findings(&self) -> Result<Vec<Finding>, StoreError> {
        let mut statement = self.connection.prepare("SELECT body FROM findings ORDER BY body")?;
        let rows = statement.query_map([], |r| r.get::<_, String>(0))?;
        Ok(rows.flatten().filter_map(|b| serde_json::from_slice(b.as_bytes()).ok()).collect())
    }

    /// All findings of a program with an input.
    pub fn findings(&self, program: u64, input: u64) -> Result<Vec<Finding>, StoreError> {
        let mut statement = self
            .connection
            .prepare("SELECT body FROM findings WHERE program = ?1 AND input = ?2")?;
        let rows = statement.query_map(params![key(program), key(input)], |r| r.get::<_, String>(0))?;
        Ok(rows.flatten().filter_map(|b| serde_json::from_slice(b.as_bytes()).ok()).collect())
    }

    /// The same, or an error if one of them is damaged. A report must not pass over such a finding.
    pub fn checked_findings(&self, program: u64, input: u64) -> Result<Vec<Finding>, StoreError> {
        let findings = self.findings(program, input)?;
        let sql = "SELECT COUNT(*) FROM findings WHERE program = ?1 AND input = ?2";
        let rows: i64 = self.connection.query_row(sql, [key(program), key(input)], |r| r.get(0))?;
        if rows != findings.len() as i64 {
            let why = "a finding is damaged; hunt again".into();
            return Err(StoreError::Unreadable(self.directory.clone().unwrap_or_default(), why));
        }
        Ok(findings)
    }

    /// Keeps a candidate, for `confirm`.
    pub fn save_suspicion(&self, candidate: &Candidate, program: u64, input: u64) -> Result<(), StoreError> {
        let body = Stored::Pair(Box::new(candidate.suspicion()));
        self.save_body(&candidate.fingerprint(), program, input, &body)
    }

    /// Keeps a cycle of waiting, for `confirm`.
    pub fn save_cycle(&self, cycle: &WaitingCycle, program: u64, input: u64) -> Result<(), StoreError> {
        self.save_body(
            &cycle.fingerprint,
            program,
            input,
            &Stored::Cycle(Box::new(cycle.stored())),
        )
    }

    fn save_body(&self, fingerprint: &str, program: u64, input: u64, body: &Stored) -> Result<(), StoreError> {
        let body = body.encode();
        let sql = "INSERT OR REPLACE INTO suspicions (fingerprint, program, input, body) VALUES (?1, ?2, ?3, ?4)";
        self.connection
            .execute(sql, params![fingerprint, key(program), key(input), body])?;
        Ok(())
    }

    /// The stored candidates of a program with an input.
    pub fn suspicions(&self, program: u64, input: u64) -> Result<Vec<Stored>, StoreError> {
        let sql = "SELECT body FROM suspicions WHERE program = ?1 AND input = ?2 ORDER BY fingerprint";
        let mut statement = self.connection.prepare(sql)?;
        let rows = statement.query_map(params![key(program), key(input)], |r| r.get::<_, Vec<u8>>(0))?;
        Ok(rows.flatten().filter_map(|body| Stored::decode(&body)).collect())
    }

    /// Notes that a hunt took place.
    pub fn save_hunt(&self, program: u64, input: u64, runs: u64, seconds: f64) -> Result<(), StoreError> {
        let sql = "INSERT INTO hunts (program, input, runs, seconds, ended) VALUES (?1, ?2, ?3, ?4, unixepoch())";
        self.connection
            .execute(sql, params![key(program), key(input), runs as i64, seconds])?;
        Ok(())
    }

    /// Runs several writes as one: all of them are kept, or none.
    pub fn together(&self, writes: impl FnOnce() -> Result<(), StoreError>) -> Result<(), StoreError> {
        self.connection.execute_batch("BEGIN IMMEDIATE")?;
        let result = writes().and_then(|()| Ok(self.connection.execute_batch("COMMIT")?));
        if result.is_err() {
            // After some errors SQLite has rolled back already.
            let _ = self.connection.execute_batch("ROLLBACK");
        }
        result
    }
}

/// SQLite's integers are signed; the bits are the same.
fn key(hash: u64) -> i64 {
    hash as i64
}

/// Inputs hold arguments, standard input and some environment variables: for the user's eyes only.
fn private(directory: &Path) {
    use std::os::unix::fs::PermissionsExt;
    let _ = std::fs::set_permissions(directory, std::fs::Permissions::from_mode(0o700));
    let ignore = directory.join(".gitignore");
    if !ignore.exists() {
        let _ = std::fs::write(ignore, "*\n");
    }
}

fn lock_for(mut lock: &File, directory: &Path) -> Result<(), StoreError> {
    if lock.try_lock().is_err() {
        let mut pid = String::new();
        let _ = lock.read_to_string(&mut pid);
        let pid = if pid.trim().is_empty() {
            "unknown".into()
        } else {
            pid.trim().to_string()
        };
        return Err(StoreError::Busy(directory.into(), pid));
    }
    let _ = lock.set_len(0);
    let _ = lock.write_all(std::process::id().to_string().as_bytes());
    Ok(())
}

/// A file that could be read.
enum Opened {
    /// It is sound, and of this version or one that can be migrated.
    Sound(Connection),
    /// It is of another version.
    Version(i64),
}

fn is_supported(version: i64, steps: &[Migration]) -> bool {
    (migrations::OLDEST..=migrations::latest(steps)).contains(&version)
}

fn unsupported(directory: &Path, version: i64) -> StoreError {
    match version < migrations::OLDEST {
        true => StoreError::Unreleased(directory.into(), version),
        false => StoreError::Newer(directory.into(), version),
    }
}

fn open_file(path: &Path, steps: &[Migration]) -> rusqlite::Result<Opened> {
    let connection = Connection::open(path)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    // The version comes first: what looks like damage may be valid in a newer store.
    let found = tables::version(&connection)?;
    if found != 0 && !is_supported(found, steps) {
        return Ok(Opened::Version(found));
    }
    let sound: String = connection.query_row("PRAGMA quick_check(1)", [], |row| row.get(0))?;
    if sound != "ok" {
        let corrupt = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_CORRUPT);
        return Err(rusqlite::Error::SqliteFailure(corrupt, Some(sound)));
    }
    overwrite_deleted(&connection)?;
    tables::create(&connection)?;
    Ok(Opened::Sound(connection))
}

/// Makes sure that the values in an input that is replaced do not stay in the file.
fn overwrite_deleted(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update(None, "secure_delete", true)
}

/// Whether the error lies in what the file holds.
fn damaged(error: &rusqlite::Error) -> bool {
    use rusqlite::ErrorCode::{DatabaseCorrupt, NotADatabase, Unknown};
    let code = error.sqlite_error_code();
    code.is_none_or(|code| matches!(code, DatabaseCorrupt | NotADatabase | Unknown))
}

/// Renames a damaged file.
fn set_aside(directory: &Path) -> std::io::Result<PathBuf> {
    let free = (1..1000)
        .map(|n| directory.join(format!("store.damaged-{n}")))
        .find(|p| !p.exists());
    let to = free.unwrap_or_else(|| directory.join("store.damaged"));
    for suffix in ["-journal", "-wal", "-shm"] {
        let _ = std::fs::remove_file(directory.join(format!("{FILE}{suffix}")));
    }
    std::fs::rename(directory.join(FILE), &to)?;
    Ok(to)
}

#[cfg(test)]
mod tests;
