//! Copies the contents of another store into this one.

use super::{FILE, Store, StoreError};
use deadheat_report::Finding;
use rusqlite::params_from_iter;
use rusqlite::types::Value;
use std::path::Path;

/// For each table, the query that reads its rows and the statement that inserts one. On a conflict, the existing row stays unless the
/// imported one has more progress; only notes are always replaced.
const TABLE_COPY_STATEMENTS: [(&str, &str); 6] = [
    (
        "SELECT fingerprint, program, input, tries, met, hits, settled, allowed FROM candidates",
        "INSERT INTO candidates VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) ON CONFLICT DO UPDATE
         SET tries = ?4, met = ?5, hits = ?6, settled = ?7, allowed = ?8 WHERE (?6, ?4) > (hits, tries)",
    ),
    (
        "SELECT fingerprint, program, input, body FROM suspicions",
        "INSERT OR IGNORE INTO suspicions VALUES (?1, ?2, ?3, ?4)",
    ),
    (
        "SELECT program, input, runs, seconds, ended FROM hunts",
        "INSERT INTO hunts SELECT ?1, ?2, ?3, ?4, ?5 WHERE NOT EXISTS
         (SELECT 1 FROM hunts WHERE (program, input, runs, seconds, ended) = (?1, ?2, ?3, ?4, ?5))",
    ),
    (
        "SELECT program, input, body FROM explorations",
        "INSERT OR IGNORE INTO explorations VALUES (?1, ?2, ?3)",
    ),
    (
        "SELECT program, input, body FROM measurements",
        "INSERT OR IGNORE INTO measurements VALUES (?1, ?2, ?3)",
    ),
    // The notes of a whole command have the input 0. The merge has its own.
    (
        "SELECT program, input, body FROM notes WHERE input != 0",
        "INSERT OR REPLACE INTO notes VALUES (?1, ?2, ?3)",
    ),
];

impl Store {
    /// Whether a directory has a store's database.
    pub fn exists(directory: &Path) -> bool {
        directory.join(FILE).is_file()
    }

    /// Checks the whole database for damage.
    pub fn check(&self) -> Result<(), StoreError> {
        let verdict = self.connection.query_row("PRAGMA quick_check(1)", [], |row| row.get(0));
        match verdict.unwrap_or_else(|error: rusqlite::Error| error.to_string()) {
            verdict if verdict == "ok" => Ok(()),
            why => Err(StoreError::Unreadable(self.directory.clone().unwrap_or_default(), why)),
        }
    }

    /// Adds all that another store holds, within the caller's transaction. Its findings get ids of this store.
    pub fn import_store(&self, other: &Store) -> Result<(), StoreError> {
        self.connection
            .execute_batch("CREATE INDEX IF NOT EXISTS hunts_by_input ON hunts (program, input)")?;
        other.for_each_row("SELECT program, input, hash FROM libraries", |row| match row[..] {
            [Value::Integer(program), Value::Integer(input), Value::Integer(hash)] => {
                self.set_libraries_hash(program, input, hash)
            }
            _ => Ok(()),
        })?;
        self.import_inputs(other)?;
        for (select, insert) in TABLE_COPY_STATEMENTS {
            let mut insert = self.connection.prepare(insert)?;
            other.for_each_row(select, |row| Ok(insert.execute(params_from_iter(row)).map(drop)?))?;
        }
        self.import_findings(other)
    }

    /// Imports the findings of another store. Proven findings are imported first, so that they get the lowest ids.
    fn import_findings(&self, other: &Store) -> Result<(), StoreError> {
        let select = "SELECT fingerprint, program, input, verdict, body, plan, switches, schedule_hash, meeting
                      FROM findings LEFT JOIN labels USING (fingerprint)
                      ORDER BY verdict = 'suspected', number, program, input";
        let insert = "INSERT OR REPLACE INTO findings VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)";
        let mut insert = self.connection.prepare(insert)?;
        other.for_each_row(select, |mut row| {
            let (&Value::Integer(program), &Value::Integer(input), Value::Text(body)) = (&row[1], &row[2], &row[4])
            else {
                return Ok(());
            };
            let Ok(mut finding) = serde_json::from_slice::<Finding>(body.as_bytes()) else {
                return Ok(());
            };
            self.identify(&mut finding)?;
            let known = self.finding(&finding.fingerprint, program as u64, input as u64)?;
            if known.is_none_or(|known| known.verdict < finding.verdict) {
                row[4] = Value::Text(serde_json::to_string(&finding).unwrap_or_default());
                row[0] = Value::Text(finding.fingerprint);
                insert.execute(params_from_iter(row))?;
            }
            Ok(())
        })
    }

    fn for_each_row(
        &self,
        select: &str,
        mut visit: impl FnMut(Vec<Value>) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut statement = self.connection.prepare(select)?;
        let columns = statement.column_count();
        let mut rows = statement.query_map([], |row| (0..columns).map(|column| row.get(column)).collect())?;
        rows.try_for_each(|row| visit(row?))
    }
}
