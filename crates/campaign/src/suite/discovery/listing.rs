//! What identifies a test after its suite has ended, and how it is found again in the list of its build system.

use super::{BuildSystem, TestDiscoveryError};
use crate::options::{Listing, RememberedTest};
use crate::suite::test_case::SuiteTest;
use deadheat_report::test_result::{TestResult, TestStatusReason};
use std::path::Path;

impl SuiteTest {
    /// Records that the build system in `directory` lists this test under its current name, so that it can be looked up later.
    pub(super) fn record_build_system_entry(&mut self, directory: &Path, configuration: Option<&str>) {
        self.listing = Some(Listing {
            directory: directory.into(),
            configuration: configuration.map(String::from),
            name: self.name.clone(),
        });
    }

    /// The description of this test that is stored with its findings. `had_price` says that the suite's default budget limited the test's
    /// search.
    pub fn description_for_store(&self, result: &TestResult, had_price: bool) -> RememberedTest {
        RememberedTest {
            name: self.name.clone(),
            group: self.group.clone(),
            labels: self.labels.clone(),
            script: self.script.clone(),
            listing: self.listing.clone(),
            had_price,
            skipped_in_part: result.reason == Some(TestStatusReason::SkipsInPart),
            seconds: result.seconds,
        }
    }
}

impl Listing {
    /// The test as its build system describes it now, before it is split into cases; none if it is no longer listed.
    pub fn find_in_build_system(&self, system: BuildSystem) -> Result<Option<SuiteTest>, TestDiscoveryError> {
        let commands = system.list_test_commands(&self.directory, self.configuration.as_deref(), &mut Vec::new())?;
        let named = commands.into_iter().filter(|command| command.name == self.name);
        // CTest allows one name in several directories.
        Ok(named.min_by_key(|command| command.obstacle.is_some()))
    }
}
