//! Writes inputs, without the values of the environment variables that are [withheld].
//!
//! Every input gets into a store through this file.

use super::{Store, StoreError, key};
use crate::program::input::Input;
use crate::program::withheld::{self, is_withheld};
use deadheat_confirm::run::variables::VariableNames;
use rusqlite::{OptionalExtension, params};
use std::collections::BTreeSet;

/// The body of a row of the table `inputs`.
struct InputRow {
    input: Input,
    /// The environment variables that runs with this input have read. They are encoded after the input; rows before store version 10 have
    /// none.
    read_variables: VariableNames,
}

impl InputRow {
    fn encode(&self) -> Vec<u8> {
        postcard::to_vec(&(&self.input, &self.read_variables)).unwrap_or_default()
    }

    fn decode(bytes: &[u8]) -> Option<InputRow> {
        let (input, rest) = postcard::take_from_bytes(bytes).ok()?;
        let asked = postcard::from_bytes(rest).unwrap_or_default();
        Some(InputRow {
            input,
            read_variables: asked,
        })
    }

    /// Fills in this row's withheld environment values from `other`, for the variables that the runs of `other` have read.
    fn fill_withheld_env_values(&mut self, other: InputRow) {
        let asked = other.input.environment.into_iter();
        for (name, value) in asked.filter(|(name, _)| other.read_variables.contains(name)) {
            match self.input.environment.iter_mut().find(|(own, _)| *own == name) {
                Some((_, own)) if is_withheld(own) => *own = value,
                _ => continue,
            }
            self.read_variables.insert(name);
        }
    }
}

impl Store {
    /// Stores an input without recording that any further environment variables were read.
    pub fn save_input(&self, input: &Input) -> Result<(), StoreError> {
        self.save_used_input(input, VariableNames::new())
    }

    /// Stores an input whose runs have read the environment variables in `asked`. Variables that earlier runs with this input have read are
    /// kept too, since the findings of those runs are.
    pub fn save_used_input(&self, input: &Input, mut asked: VariableNames) -> Result<(), StoreError> {
        let (program, hash) = (key(input.program), key(input.hash()));
        asked.extend(
            self.read_input_row(program, hash)?
                .into_iter()
                .flat_map(|row| row.read_variables),
        );
        asked.retain(|name| input.environment.iter().any(|(set, _)| set == name));
        let mut stored = input.clone();
        let (inherited, public) = (std::env::vars_os().collect(), [&input.file[..], &input.directory]);
        withheld::redact_unread_values(&mut stored.environment, &asked, &inherited, &public);
        let body = InputRow {
            input: stored,
            read_variables: asked,
        }
        .encode();
        let sql = "INSERT OR REPLACE INTO inputs (program, input, body, used) VALUES (?1, ?2, ?3, unixepoch('subsec'))";
        self.connection.execute(sql, params![program, hash, body])?;
        Ok(())
    }

    /// Adds the inputs of another store. Of two with one key, the one that is there stays, and gains the values that it lacks.
    pub(super) fn import_inputs(&self, other: &Store) -> Result<(), StoreError> {
        let select = "SELECT program, input, body, used FROM inputs ORDER BY program, input";
        let insert = "INSERT INTO inputs VALUES (?1, ?2, ?3, ?4)
                      ON CONFLICT DO UPDATE SET body = ?3, used = max(used, ?4)";
        let mut select = other.connection.prepare(select)?;
        for row in select.query_map([], |row| <(i64, i64, Vec<u8>, f64)>::try_from(row))? {
            let (program, hash, mut body, used) = row?;
            if let Some(mut own) = self.read_input_row(program, hash)? {
                if let Some(imported) = InputRow::decode(&body) {
                    own.fill_withheld_env_values(imported);
                }
                body = own.encode();
            }
            self.connection.execute(insert, params![program, hash, body, used])?;
        }
        Ok(())
    }

    /// The names of the environment variables of which the store holds a value.
    pub fn stored_env_variable_names(&self) -> Result<BTreeSet<String>, StoreError> {
        let mut names = BTreeSet::new();
        let mut select = self.connection.prepare("SELECT body FROM inputs")?;
        for body in select.query_map([], |row| row.get::<_, Vec<u8>>(0))? {
            let variables = InputRow::decode(&body?)
                .into_iter()
                .flat_map(|row| row.input.environment);
            let kept = variables
                .filter(|(name, value)| !value.is_empty() && !is_withheld(value) && !name.starts_with(b"DEADHEAT_"));
            names.extend(kept.map(|(name, _)| String::from_utf8_lossy(&name).into_owned()));
        }
        Ok(names)
    }

    fn read_input_row(&self, program: i64, input: i64) -> Result<Option<InputRow>, StoreError> {
        let sql = "SELECT body FROM inputs WHERE program = ?1 AND input = ?2";
        let mut select = self.connection.prepare_cached(sql)?;
        let body: Option<Vec<u8>> = select.query_row([program, input], |row| row.get(0)).optional()?;
        Ok(body.and_then(|body| InputRow::decode(&body)))
    }
}
