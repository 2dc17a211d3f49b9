//! The programs that a run started, and which of them hid a part of the run.
//!
//! Most programs that run outside the scheduler's control are helpers, such as the `ls` of `system("ls")`. One hides a part of the run if
//! it:
//! - replaces the program's own process, or a process that has started threads;
//! - is instrumented, and lost the plan with its environment;
//! - can start threads, and the controlled part of the run started none. That part is then only a launcher.

use super::{Of, Records};
use crate::run::program::imports;
use deadheat_wire::record::Launch;
use std::path::{Path, PathBuf};

/// The prefixes of the symbols by which a C, C++ or OpenMP program starts threads.
const THREAD_CREATION_SYMBOLS: [&str; 5] = [
    "pthread_create",
    "thrd_create",
    "_ZNSt6thread15_M_start_thread",
    "GOMP_parallel",
    "__kmpc_fork_call",
];
/// What separates the words of a shell command, or an option from its value.
const SHELL_WORD_SEPARATORS: &[char] = &[' ', '\t', '\n', ';', '&', '|', '<', '>', '(', ')', '\'', '"', '`', '='];

/// The words of a command line that may name files.
pub(super) fn command_line_words(launch: &Launch) -> impl Iterator<Item = &str> {
    let parts = launch.arguments.iter().flat_map(|argument| {
        let quoted = ['\'', '"']
            .into_iter()
            .flat_map(|quote| argument.split(quote).skip(1).step_by(2));
        [argument.as_str()]
            .into_iter()
            .chain(quoted)
            .chain(argument.split(SHELL_WORD_SEPARATORS))
    });
    parts.filter(|word| !word.is_empty())
}

/// Tracks the programs that a run has launched, while the run's records are read.
#[derive(Default)]
pub(super) struct Launches {
    /// The launches that have not come under the scheduler's control so far, each with the id of the process that runs the new program.
    open: Vec<(u32, Of<Launch>)>,
    /// The ids of the processes in which a controlled program began.
    controlled: Vec<u32>,
}

impl Launches {
    pub(super) fn add(&mut self, id: u32, launch: Of<Launch>) {
        // A spawned child may write its first record before its parent writes this one.
        if launch.child.is_none_or(|child| !self.controlled.contains(&child)) {
            self.open.push((launch.child.unwrap_or(id), launch));
        }
    }

    pub(super) fn exec_failed(&mut self, id: u32) {
        self.open.retain(|(process, _)| *process != id);
    }

    /// Notes that a program under the scheduler's control begins in this process. A wrapper such as `env` may have run in the process
    /// before.
    pub(super) fn began(&mut self, id: u32) {
        self.controlled.push(id);
        self.exec_failed(id);
    }

    /// Adds to the records the launched programs that never came under the scheduler's control. `own` is the id of the run's first process.
    pub(super) fn conclude(self, own: Option<u32>, records: &mut Records) {
        let is_launcher = records.started_threads() == 0;
        for (id, launch) in self.open {
            let process = records.processes.get(launch.process);
            let had_threads = process.is_some_and(|process| process.threads.iter().any(|t| t.thread.0 != 0));
            let is_own = launch.child.is_none() && Some(id) == own;
            if is_own || launch.child.is_none() && had_threads {
                records.uncontrolled.push(launch.program.clone());
            } else if is_launcher {
                let is_controlled = |file: &Path| records.processes.iter().any(|p| Path::new(&p.program) == file);
                let threaded =
                    candidate_executables(&launch).find(|file| !is_controlled(file) && imports_thread_creation(file));
                let threaded = threaded.map(|file| file.to_string_lossy().into_owned());
                records.uncontrolled.extend(threaded);
            }
            if !is_own {
                records.helpers.push(launch.record);
            }
        }
        records.uncontrolled.sort();
        records.uncontrolled.dedup();
    }
}

/// The executables that a child process may have run: its program, and the files that its arguments name by a path, since the program may
/// be a shell or a wrapper.
fn candidate_executables(launch: &Launch) -> impl Iterator<Item = PathBuf> {
    let search_path = std::env::var_os("PATH").filter(|_| !launch.program.contains('/'));
    let mut directories = search_path.iter().flat_map(std::env::split_paths);
    let found = directories.find_map(|directory| directory.join(&launch.program).canonicalize().ok());
    let paths = [launch.program.as_str()].into_iter().chain(command_line_words(launch));
    let paths = paths.filter(|word| word.contains('/'));
    let files = paths.filter_map(|word| Path::new(&launch.directory).join(word).canonicalize().ok());
    found.into_iter().chain(files).filter(|file| file.is_file())
}

fn imports_thread_creation(file: &Path) -> bool {
    let is_start = |name: &String| THREAD_CREATION_SYMBOLS.iter().any(|start| name.starts_with(start));
    imports(file).is_some_and(|names| names.iter().any(is_start))
}
