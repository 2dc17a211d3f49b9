//! What follows a hunt: bundles, verification of fixes and SARIF, and what they need of builds and input files.

mod bundles;
mod input_files;
mod prefix_map;
mod sarif;
mod verify;

use crate::programs::Place;

/// Runs the tool and checks its exit status. Returns all that it printed.
#[track_caller]
fn expect(place: &Place, status: i32, command: &str) -> String {
    let (actual, text) = place.run(&command.split_whitespace().collect::<Vec<_>>());
    assert_eq!(actual, status, "{command}\n{text}");
    text
}
