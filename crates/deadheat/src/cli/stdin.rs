//! The program's standard input, read once so that every run gets the same.

use deadheat_campaign::program::stdin as limited;
use rustix::fs::{FileType, fstat};
use std::fs::File;
use std::io::{self, IsTerminal, stdin};
use std::os::fd::AsFd;
use std::path::Path;

/// A pipe that stays silent this long is taken to be empty.
const SILENCE_MS: i64 = 1000;

/// Reads the file, or deadheat's own standard input: nothing from a terminal or a silent pipe.
pub fn capture(file: Option<&Path>) -> Result<Vec<u8>, String> {
    let read = |from: io::Result<File>, name: &str| {
        let bytes = from.and_then(|from| limited::read(from, limited::LIMIT));
        bytes.map_err(|e| format!("{name}: {e}"))
    };
    if let Some(path) = file {
        return read(File::open(path), &path.display().to_string());
    }
    let own = stdin();
    if own.is_terminal() {
        return Ok(Vec::new());
    }
    let Ok(stat) = fstat(own.as_fd()) else {
        return Ok(Vec::new());
    };
    let duplicate = || own.as_fd().try_clone_to_owned().map(File::from);
    match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => read(duplicate(), "standard input"),
        FileType::Fifo | FileType::Socket if !silent(own.as_fd()) => read(duplicate(), "standard input"),
        FileType::Fifo | FileType::Socket => {
            anstream::eprintln!(
                "deadheat: nothing arrives on standard input, so the program gets an empty one; --stdin FILE gives it a file"
            );
            Ok(Vec::new())
        }
        _ => Ok(Vec::new()),
    }
}

fn silent(fd: std::os::fd::BorrowedFd<'_>) -> bool {
    let mut polled = [rustix::event::PollFd::new(&fd, rustix::event::PollFlags::IN)];
    let timeout = rustix::event::Timespec {
        tv_sec: SILENCE_MS / 1000,
        tv_nsec: 0,
    };
    rustix::event::poll(&mut polled, Some(&timeout)) == Ok(0)
}
