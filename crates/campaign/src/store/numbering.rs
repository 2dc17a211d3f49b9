//! Numbers the new findings of a session in the order of its report.
//!
//! An entry gets its label when it is stored, so that it survives a killed session. Which entries have one cause, and which cause comes
//! first, is only known at the end. No id is printed before then.

use super::{Store, StoreError};
use deadheat_report::Finding;
use deadheat_report::document::Report;
use rusqlite::params;
use std::collections::{BTreeSet, HashMap, HashSet};

impl Store {
    /// Reassigns the `new` finding ids in report order: first to the main entry of each group with one cause, then to the other entries.
    pub fn renumber_new_findings(&self, report: &mut Report, new: &BTreeSet<i64>) -> Result<(), StoreError> {
        let mut groups = report.groups();
        groups.sort_by_key(|group| !group.main().is_listed_by_default());
        let mains = groups.iter().map(|group| group.main());
        let entries = mains.chain(groups.iter().flat_map(|group| group.entries.iter().copied()));
        let number = |entry: &Finding| entry.id.trim_start_matches('F').parse::<i64>().ok();
        let mut seen = HashSet::new();
        let wanted = entries.filter_map(number).chain(new.iter().copied());
        let wanted = wanted.filter(|old| new.contains(old) && seen.insert(*old));
        let moves: HashMap<i64, i64> = wanted
            .zip(new.iter().copied())
            .filter(|(old, new)| old != new)
            .collect();
        if moves.is_empty() {
            return Ok(());
        }
        self.together(|| {
            // The numbers are unique at all times, so they are negative in between.
            for (old, new) in &moves {
                let sql = "UPDATE findings SET body = json_set(body, '$.id', ?2)
                           WHERE fingerprint = (SELECT fingerprint FROM labels WHERE number = ?1)";
                self.connection.execute(sql, params![old, format!("F{new}")])?;
                let sql = "UPDATE labels SET number = -?2 WHERE number = ?1";
                self.connection.execute(sql, [old, new])?;
            }
            self.connection
                .execute("UPDATE labels SET number = -number WHERE number < 0", [])?;
            Ok(())
        })?;
        for entry in &mut report.findings {
            if let Some(new) = number(entry).and_then(|old| moves.get(&old)) {
                entry.id = format!("F{new}");
            }
        }
        report.sort();
        Ok(())
    }
}
