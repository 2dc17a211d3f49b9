//! What the uninstrumented child processes of a run may have done to files that runs share.
//!
//! Those processes do not contain the runtime. So the files that their command lines name are examined after the run, from outside its
//! isolation. A change to any other file is only noticed if later runs differ from the first.

use super::{Records, launches};
use deadheat_wire::record::Launch;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

/// A run's uninstrumented child processes and its number of threads, used to detect state that leaks between runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Helpers {
    /// The program that each uninstrumented child process ran.
    pub programs: Vec<String>,
    /// The first file that is shared between runs, is named in a child's command line, and has changed since that child started.
    pub changed: Option<String>,
    /// Whether a shared file that a child's command line names was created, so that later runs start with different files than this one
    /// did.
    pub created: bool,
    /// The number of threads that the run started.
    pub threads: usize,
}

impl Helpers {
    /// Examines the uninstrumented child processes of a run. `directory` is the real working directory, and `scratch` holds the files that
    /// are private to single runs.
    pub(crate) fn examine_uninstrumented_children(records: &Records, directory: &Path, scratch: &Path) -> Helpers {
        let mut helpers = Helpers {
            programs: records.helpers.iter().map(|launch| launch.program.clone()).collect(),
            threads: records.started_threads(),
            ..Helpers::default()
        };
        for launch in &records.helpers {
            let own = Path::new(&launch.directory);
            let base = if own.starts_with(scratch) { directory } else { own };
            let paths = launches::command_line_words(launch).filter_map(|word| base.join(word).canonicalize().ok());
            for path in paths.filter(|path| is_shared_between_runs(path, scratch)) {
                let (is_changed, is_new) = changed_and_created_since(launch, &path);
                helpers.created |= is_new;
                if is_changed || is_new {
                    helpers
                        .changed
                        .get_or_insert_with(|| path.to_string_lossy().into_owned());
                }
            }
        }
        helpers
    }
}

fn is_shared_between_runs(path: &Path, scratch: &Path) -> bool {
    !path.starts_with(scratch) && !path.starts_with("/proc") && !path.starts_with("/sys")
}

/// Whether a file was changed since the child process of `launch` started, and whether it was created since then. Directories never count
/// as changed, because one such as `/tmp` changes all the time.
fn changed_and_created_since(launch: &Launch, path: &Path) -> (bool, bool) {
    let Ok(metadata) = path.metadata() else {
        return (false, false);
    };
    let start = Duration::from_nanos(launch.time_ns);
    let changed = Duration::new(metadata.ctime().max(0) as u64, metadata.ctime_nsec() as u32);
    let is_new = metadata.created().is_ok_and(|created| created >= UNIX_EPOCH + start);
    (metadata.is_file() && changed >= start, is_new)
}
