//! Finds the files in a program's arguments that it only writes. Their contents are not part of its input.
//!
//! One native run, without deadheat's scheduler, decides. Its setup command reports its process id and waits, so that the files can be
//! watched with inotify inside the run's private file system before the program starts. The run is stopped once every file has been read,
//! which for an ordinary input takes a few milliseconds. In any doubt a file counts as input.

use deadheat_confirm::{Outcome, Program, Stage, StageOptions};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use rustix::fs::{CWD, Mode, OFlags, fstat, mkfifoat};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};

const INOTIFY_READ_EVENTS: WatchFlags = WatchFlags::ACCESS.union(WatchFlags::CLOSE_NOWRITE);
/// The inotify events that count as writes. Deleting or replacing a file changes its link count, which is an attribute.
const INOTIFY_WRITE_EVENTS: WatchFlags = WatchFlags::MODIFY.union(WatchFlags::ATTRIB);

/// The output files that were already determined in this process, cached to avoid further runs.
struct OutputFileCache {
    /// The output files by program, working directory and input.
    outputs: BTreeMap<(PathBuf, PathBuf, u64), Vec<PathBuf>>,
    /// Command lines without output files, with the file names blanked: one run stands for a whole corpus.
    without_outputs: BTreeSet<(PathBuf, Vec<OsString>)>,
}

static OUTPUT_FILE_CACHE: Mutex<OutputFileCache> = Mutex::new(OutputFileCache {
    outputs: BTreeMap::new(),
    without_outputs: BTreeSet::new(),
});

/// Returns the `files` that the program writes and never reads. `input` identifies the input apart from the files' contents.
pub fn among(files: &[PathBuf], program: &Program, input: u64, options: StageOptions) -> Vec<PathBuf> {
    let known = || OUTPUT_FILE_CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let exact = (program.file.clone(), program.directory.clone(), input);
    let blanked = |argument: &OsString| match files.contains(&program.directory.join(argument)) {
        true => OsString::new(),
        false => argument.clone(),
    };
    let pattern = (program.file.clone(), program.args.iter().map(blanked).collect());
    if let Some(outputs) = known().outputs.get(&exact) {
        return outputs.clone();
    }
    // Each pytest test names the script, and would pay for a start of the interpreter.
    if files.is_empty() || program.is_python() || known().without_outputs.contains(&pattern) {
        return Vec::new();
    }
    let outputs = find_outputs_by_native_run(files, program, options).unwrap_or_default();
    if outputs.is_empty() {
        known().without_outputs.insert(pattern);
    } else {
        known().outputs.insert(exact, outputs.clone());
    }
    outputs
}

/// A file in the run's file system that is watched with inotify, and the events seen on it so far.
struct InotifyWatchedFile {
    watch: i32,
    handle: OwnedFd,
    /// The file's access time before the run. Reading through a memory mapping raises no inotify event, but changes that time.
    accessed: (i64, u64),
    events: ReadFlags,
}

impl InotifyWatchedFile {
    fn new(inotify: &OwnedFd, path: &Path) -> io::Result<InotifyWatchedFile> {
        let handle = rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
        Ok(InotifyWatchedFile {
            watch: inotify::add_watch(inotify, path, INOTIFY_READ_EVENTS | INOTIFY_WRITE_EVENTS)?,
            accessed: access_time(&handle)?,
            handle,
            events: ReadFlags::empty(),
        })
    }

    fn has_any_event(&self, events: WatchFlags) -> bool {
        self.events.bits() & events.bits() != 0
    }

    fn was_written_but_not_read(&self) -> bool {
        self.has_any_event(INOTIFY_WRITE_EVENTS)
            && !self.has_any_event(INOTIFY_READ_EVENTS)
            && access_time(&self.handle).is_ok_and(|time| time == self.accessed)
    }
}

fn access_time(handle: &OwnedFd) -> io::Result<(i64, u64)> {
    let stat = fstat(handle)?;
    Ok((stat.st_atime, stat.st_atime_nsec))
}

fn find_outputs_by_native_run(files: &[PathBuf], program: &Program, options: StageOptions) -> io::Result<Vec<PathBuf>> {
    // Runs see the real /dev/shm, whereas a pipe below an overlay would be another pipe for them.
    let pipes = tempfile::tempdir_in("/dev/shm")?;
    let pipe = |name: &str| {
        let path = pipes.path().join(name);
        mkfifoat(CWD, &path, Mode::RUSR | Mode::WUSR)?;
        File::options().read(true).write(true).open(path)
    };
    let (mut ready, mut resume) = (pipe("ready")?, pipe("resume")?);
    let inotify = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC)?;
    let setup = format!(
        "echo $$ > {0}/ready && read deadheat < {0}/resume || exit 1\n{1}",
        pipes.path().display(),
        options.setup.as_deref().unwrap_or_default()
    );
    let (interrupted, stop) = (options.interrupted.clone(), Arc::new(AtomicBool::new(false)));
    let options = StageOptions {
        setup: Some(setup),
        interrupted: stop.clone(),
        ..options
    };
    let stage = Stage::new(program.clone(), options).map_err(io::Error::other)?;
    std::thread::scope(|scope| {
        let run = std::thread::Builder::new().spawn_scoped(scope, || stage.executor().run_natively())?;
        while !poll_readable(&ready) {
            if run.is_finished() {
                return Ok(Vec::new());
            }
        }
        let watched = add_inotify_watches(&mut ready, &inotify, files, &program.directory);
        resume.write_all(b"\n")?;
        let mut watched = watched.inspect_err(|_| stop.store(stage.isolation.same_files(), Relaxed))?;
        loop {
            let has_ended = run.is_finished();
            drain_inotify_events(&inotify, &mut watched);
            if has_ended {
                break;
            }
            // A run on the real files is not cut short, since it might leave them half written.
            let is_decided =
                stage.isolation.same_files() && watched.iter().all(|file| file.has_any_event(INOTIFY_READ_EVENTS));
            stop.store(is_decided || interrupted.load(Relaxed), Relaxed);
            poll_readable(&inotify);
        }
        let is_whole = matches!(run.join(), Ok(Ok(run)) if !Outcome::of(&run).inconclusive());
        let outputs = files
            .iter()
            .zip(&watched)
            .filter(|(_, file)| is_whole && file.was_written_but_not_read());
        Ok(outputs.map(|(path, _)| path.clone()).collect())
    })
}

/// Whether `source` is readable, after waiting for that for up to 2 ms.
fn poll_readable(source: &impl AsFd) -> bool {
    let timeout = Timespec {
        tv_sec: 0,
        tv_nsec: 2_000_000,
    };
    poll(&mut [PollFd::new(source, PollFlags::IN)], Some(&timeout)) == Ok(1)
}

/// Reads from `ready` the process id of the run's setup command, which is waiting, and adds inotify watches for the files as that process
/// sees them.
fn add_inotify_watches(
    ready: &mut File,
    inotify: &OwnedFd,
    files: &[PathBuf],
    directory: &Path,
) -> io::Result<Vec<InotifyWatchedFile>> {
    let mut id = [0; 32];
    let length = ready.read(&mut id)?;
    let process = Path::new("/proc").join(String::from_utf8_lossy(&id[..length]).trim());
    let in_run = |file: &PathBuf| match file.strip_prefix(directory) {
        Ok(relative) => process.join("cwd").join(relative),
        Err(_) => process.join("root").join(file.strip_prefix("/").unwrap_or(file)),
    };
    files
        .iter()
        .map(|file| InotifyWatchedFile::new(inotify, &in_run(file)))
        .collect()
}

fn drain_inotify_events(inotify: &OwnedFd, watched: &mut [InotifyWatchedFile]) {
    let mut buffer = [MaybeUninit::uninit(); 4096];
    let mut reader = inotify::Reader::new(inotify, &mut buffer);
    while let Ok(event) = reader.next() {
        for file in watched.iter_mut() {
            if event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                file.events |= ReadFlags::ACCESS;
            } else if event.wd() == file.watch {
                file.events |= event.events();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outputs(script: &str, isolate: bool) -> Vec<String> {
        let directory = tempfile::tempdir().unwrap();
        let files = ["a", "b", "c"].map(|name| directory.path().join(name));
        files.iter().for_each(|file| std::fs::write(file, "old").unwrap());
        let program = Program {
            directory: directory.path().into(),
            name: "sh".into(),
            ..Program::find("/bin/sh".as_ref(), vec!["-c".into(), script.into()]).unwrap()
        };
        let options = StageOptions {
            isolate,
            ..StageOptions::default()
        };
        let found = find_outputs_by_native_run(&files, &program, options).unwrap();
        let name = |path: &PathBuf| path.file_name().unwrap().display().to_string();
        found.iter().map(name).collect()
    }

    #[test]
    fn only_files_that_are_written_and_never_read_are_outputs() {
        for isolate in [true, false] {
            assert_eq!(outputs("cat a > b", isolate), ["b"]);
            assert_eq!(
                outputs("echo x >> a; echo x > t; mv t b; rm c", isolate),
                ["a", "b", "c"]
            );
            assert_eq!(outputs("echo x >> a; cat a; cat <> b; echo x > b", isolate), [""; 0]);
        }
    }
}
