//! The test cases of an executable that uses GLib's test framework.

use super::framework::{Case, Cases, Executed};
use crate::suite::native;
use deadheat_confirm::Program;

/// The arguments with which a GLib test executable only lists its tests and runs none.
pub(super) const QUERIES: &[&str] = &["-l"];
/// The GLib test options that take no value and do not select tests.
const FLAGS: [&str; 5] = ["--tap", "-k", "--keep-going", "--verbose", "--g-fatal-warnings"];

pub(super) fn cases(program: &Program, arguments: &[&str]) -> Cases {
    if let ["-p", _] = arguments {
        return Cases::One;
    }
    let is_whole = arguments.iter().all(|word| FLAGS.contains(word));
    let Some((0, listing)) = is_whole.then(|| native::list(program, &["-l"])).flatten() else {
        return Cases::Unknown;
    };
    let paths = Vec::from_iter(listing.lines().filter(|line| line.starts_with('/')));
    Cases::listed(
        paths
            .iter()
            .map(|path| Case::with_arguments(path, arguments, &["-p", path])),
    )
}

/// Determines whether a GLib test run executed any test case, from its result lines in the Test Anything Protocol.
pub(super) fn executed(output: &str) -> Option<Executed> {
    let results = Vec::from_iter(
        output
            .lines()
            .filter(|line| line.starts_with("ok ") || line.starts_with("not ok ")),
    );
    match results[..] {
        [] => output.lines().any(|line| line == "1..0").then_some(Executed::Nothing),
        _ if results.iter().all(|line| line.contains(" # SKIP")) => Some(Executed::Skipped),
        _ => Some(Executed::Cases),
    }
}
