//! Collects the names of the environment variables that a program's runs have read.

use crate::run::records::Records;
use crate::run::variables::{VariableNames, collect_expanded_variables};
use crate::stage::Stage;
use deadheat_wire::usage::Use;
use std::path::Path;
use std::sync::PoisonError;

impl Stage {
    /// The names of the environment variables that the runs have read so far, and of those that the user's setup, check and client commands
    /// expand.
    pub fn asked_variables(&self) -> VariableNames {
        let mut names = self.variables.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let options = &self.options;
        let client = options.client.iter().map(|client| &client.command);
        for command in options.setup.iter().chain(&options.oracle.check).chain(client) {
            collect_expanded_variables(&mut names, command, &self.program.directory);
        }
        names
    }

    /// Adds the environment variables that a controlled run has read, or that the commands it launched expand.
    pub(super) fn note_variables(&self, records: &Records) {
        let mut names = self.variables.lock().unwrap_or_else(PoisonError::into_inner);
        for used in &records.used {
            if let Use::Variable(name) = &used.record
                && !names.contains(name)
            {
                names.insert(name.clone());
            }
        }
        for launch in &records.launches {
            // The run's own copy of the working directory may be gone.
            let directory = match Path::new(&launch.directory) {
                own if own.starts_with(self.scratch.root()) => &self.program.directory,
                real => real,
            };
            let command = format!("{} {}", launch.program, launch.arguments.join(" "));
            collect_expanded_variables(&mut names, &command, directory);
        }
    }
}
