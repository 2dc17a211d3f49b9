//! Looks up the stored runs that reproduce findings.
//!
//! Several tests, inputs and builds can show one finding, each with a run of its own. The row that was written or reported last stands
//! for the finding, so that `report`, `replay` and `bundle` use the run whose trace the user has seen.

use super::{Execution, Store, StoreError, key, released};
use deadheat_report::Finding;
use rusqlite::{OptionalExtension, Row, params};
use std::collections::HashSet;

/// Selects one of the stored runs that reproduce a finding.
#[derive(Clone, Copy, Debug, Default)]
pub struct Wanted {
    /// The hash of the program whose runs are preferred.
    pub program: Option<u64>,
    /// If set, only runs with the input that has this hash are considered.
    pub input: Option<u64>,
}

impl From<Option<u64>> for Wanted {
    fn from(program: Option<u64>) -> Wanted {
        Wanted { program, input: None }
    }
}

impl Store {
    fn query_reproducing_run<T>(
        &self,
        label: &str,
        wanted: Wanted,
        read: impl FnOnce(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Option<T>, StoreError> {
        let number: Option<i64> = label.trim_start_matches(['F', 'f']).parse().ok();
        let sql = "SELECT f.program, f.input, f.plan, f.switches, f.schedule_hash, f.meeting, f.body
                   FROM findings f JOIN labels l USING (fingerprint) JOIN inputs i USING (program, input)
                   WHERE l.number = ?1 AND f.plan IS NOT NULL AND f.input = coalesce(?3, f.input)
                   ORDER BY f.program IS ?2 DESC, f.rowid DESC LIMIT 1";
        let values = params![number, wanted.program.map(key), wanted.input.map(key)];
        Ok(self.connection.query_row(sql, values, read).optional()?)
    }

    /// The stored run that reproduces the finding whose id (such as `F1`) is `label`.
    pub fn execution(&self, label: &str, wanted: impl Into<Wanted>) -> Result<Option<Execution>, StoreError> {
        let found = self.query_reproducing_run(label, wanted.into(), |row| {
            let (plan, switches): (Vec<u8>, Vec<u8>) = (row.get(2)?, row.get(3)?);
            let number = |at: usize| row.get::<_, i64>(at).map(|number| number as u64);
            let (program, input, schedule_hash, meeting) = (number(0)?, number(1)?, number(4)?, row.get(5)?);
            let read = || -> Result<Execution, String> {
                Ok(Execution {
                    program,
                    input,
                    plan: released::decode_plan(&plan).map_err(|error| error.to_string())?,
                    switches: postcard::from_bytes(&switches).map_err(|error| error.to_string())?,
                    schedule_hash,
                    meeting,
                })
            };
            Ok(read())
        })?;
        found
            .transpose()
            .map_err(|why| StoreError::Execution(label.into(), why))
    }

    /// The finding whose id (such as `F1`) is `label`, as stored with the run that [`Store::execution`] returns.
    pub fn shown(&self, label: &str, wanted: impl Into<Wanted>) -> Result<Option<Finding>, StoreError> {
        let body = self.query_reproducing_run(label, wanted.into(), |row| row.get::<_, String>(6))?;
        Ok(body.and_then(|body| serde_json::from_slice(body.as_bytes()).ok()))
    }

    /// Makes the run of each of these findings its representative run, which `report`, `replay` and `bundle` then use.
    pub fn mark_runs_as_reported(&self, findings: &[Finding]) -> Result<(), StoreError> {
        let sql = "UPDATE findings SET rowid = (SELECT max(rowid) + 1 FROM findings)
                   WHERE rowid = (SELECT max(rowid) FROM findings WHERE fingerprint = ?1 AND body ->> 'replay' = ?2)
                   AND rowid < (SELECT max(rowid) FROM findings WHERE fingerprint = ?1)";
        let mut proven = findings.iter().filter(|finding| finding.replay.is_some()).peekable();
        if proven.peek().is_none() {
            return Ok(());
        }
        self.together(|| {
            for finding in proven {
                self.connection
                    .execute(sql, params![finding.fingerprint, finding.replay])?;
            }
            Ok(())
        })
    }

    /// Moves the entries with their finding's representative run (the one stored or reported last) to the front, so that a merge keeps
    /// those.
    pub fn put_reported_first(&self, findings: &mut [Finding]) -> Result<(), StoreError> {
        let sql = "SELECT fingerprint, body ->> 'replay', max(rowid) FROM findings
                   WHERE plan IS NOT NULL AND json_valid(body) GROUP BY fingerprint";
        let mut statement = self.connection.prepare(sql)?;
        let rows = statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
        let reported: HashSet<(String, Option<String>)> = rows.flatten().collect();
        findings
            .sort_by_cached_key(|finding| !reported.contains(&(finding.fingerprint.clone(), finding.replay.clone())));
        Ok(())
    }
}
