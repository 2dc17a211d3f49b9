//! What identifies a test after its suite has ended, and how it is found again in the list of its build system.

use super::{BuildSystem, DiscoveryError};
use crate::options::{Listing, RememberedTest};
use crate::suite::test_case::Test;
use deadheat_report::test_result::{Reason, TestResult};
use std::path::Path;

impl Test {
    /// Records that the build system in `directory` lists this test under its current name, so that it can be looked up later.
    pub(super) fn note_listing(&mut self, directory: &Path, configuration: Option<&str>) {
        self.listing = Some(Listing {
            directory: directory.into(),
            configuration: configuration.map(String::from),
            name: self.name.clone(),
        });
    }

    /// The description of this test that is stored with its findings. `had_price` says that it had a share of the suite's default budget.
    pub fn remembered(&self, result: &TestResult, had_price: bool) -> RememberedTest {
        RememberedTest {
            name: self.name.clone(),
            group: self.group.clone(),
            labels: self.labels.clone(),
            script: self.script.clone(),
            listing: self.listing.clone(),
            had_price,
            skipped_in_part: result.reason == Some(Reason::SkipsInPart),
            seconds: result.seconds,
        }
    }
}

impl Listing {
    /// The test as its build system describes it now, before it is split into cases; none if it is no longer listed.
    pub fn look_up(&self, system: BuildSystem) -> Result<Option<Test>, DiscoveryError> {
        let commands = system.tests(&self.directory, self.configuration.as_deref(), &mut Vec::new())?;
        let named = commands.into_iter().filter(|command| command.name == self.name);
        // CTest allows one name in several directories.
        Ok(named.min_by_key(|command| command.obstacle.is_some()))
    }
}
