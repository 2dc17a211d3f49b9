//! A server of runs: the program, started once in the namespaces of a run, forks a process for each run.
//!
//! It is used where that changes nothing but the time: the program has no client and is not prepared by a command, and
//! the files and the network that it sees are those of every run. The last is looked at
//! after each run: overlays that a run has changed are replaced ([`Overlays`]), and a server is ended if more than a [`Residue`] is left.
//! Without overlays, the server has one working copy for its runs, which is made again after a change ([`Watch`]).
//!
//! A run of a server can become a server itself, at a checkpoint. Until it is left, that one makes the runs.
//!
//! The other side is `runtime::serve`. A server ends when its socket is closed, and with it all that it has started.

use crate::run::StopReason;
use crate::run::fresh_overlays::Overlays;
use crate::run::isolation::Isolation;
use crate::run::network::{self, Remains};
use crate::run::processes;
use crate::run::prepared::Prepared;
use crate::run::scratch::RunDirectory;
use crate::run::watch::Watch;
use crate::run::worker::Worker;
use deadheat_wire::server::{HELLO, LONGEST};
use deadheat_wire::residue::Residue;
use std::collections::BTreeSet;
use std::fs::{DirEntry, File};
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant, SystemTime};

/// Most time until a server is ready.
pub(crate) const READY: Duration = Duration::from_secs(10);
/// Time between looks at a run that goes on.
pub(crate) const LONGEST_WAIT: Duration = Duration::from_millis(25);
/// Time for what a program's first process has left behind, and for a server to tell of the end of a run.
pub(crate) const LEFT_BEHIND: Duration = Duration::from_secs(2);
/// And then to do as it is asked. Together less than the least limit of a run.
pub(crate) const ASKED: Duration = Duration::from_secs(1);

/// The connection to a process that forks runs.
#[derive(Debug)]
struct Link {
    pid: u32,
    socket: UnixStream,
    /// Where it says which process the present run's first is.
    note: File,
}

/// A process that forks runs.
#[derive(Debug)]
pub(crate) struct Server {
    child: Child,
    own: Link,
    checkpoint: Option<Link>,
    /// Its idle worker, and the files of that worker's runs.
    pub worker: Option<(Worker, Prepared)>,
    /// Its runs may see files as they were at any time since then.
    pub since: SystemTime,
    /// What its earlier runs have left.
    pub residue: BTreeSet<Residue>,
    overlays: Overlays,
    /// Its working copy, where there are no overlays.
    copy: Option<Watch>,
    /// Whether it has a network namespace, which its runs use one after the other.
    own_network: bool,
    /// Holds the mount point of its file system, and the names in its environment, unless somebody else does.
    directory: Option<RunDirectory>,
}

/// What became of a run.
pub(crate) enum Served {
    /// It took place: its first process ended so; why it was stopped, if it was.
    Ended(ExitStatus, Option<StopReason>),
    /// The server died, so that nothing is known.
    Lost,
}

/// The server's end of its connection.
pub(crate) fn connection() -> io::Result<(UnixStream, OwnedFd)> {
    let (ours, theirs) = UnixStream::pair()?;
    Ok((ours, theirs.into()))
}

impl Server {
    /// Waits until a program that was started as a server is ready. `note` is its standard output.
    pub(crate) fn new(
        child: Child,
        socket: UnixStream,
        note: File,
        directory: &RunDirectory,
        isolation: &Isolation,
        since: SystemTime,
    ) -> io::Result<Server> {
        let own_network = isolation.own_network();
        // Whatever fails from here on ends the process.
        let mut server = Server {
            own: Link {
                pid: child.id(),
                socket,
                note,
            },
            child,
            checkpoint: None,
            worker: None,
            since,
            residue: BTreeSet::new(),
            overlays: Overlays::default(),
            copy: None,
            own_network,
            directory: None,
        };
        server.own.wait_until_ready()?;
        server.overlays = Overlays::of(server.child.id(), directory.join("fs"), isolation)?;
        Ok(server)
    }

    /// The server, which removes this directory when it ends.
    pub(crate) fn owning(mut self, directory: RunDirectory) -> Server {
        self.directory = Some(directory);
        self
    }

    /// The server, with a watch on its working copy.
    pub(crate) fn watching(mut self, copy: Option<Watch>) -> Server {
        self.copy = copy;
        self
    }

    /// Whether this is still its working directory.
    pub(crate) fn works_in(&self, directory: &Path) -> bool {
        let inode = |path: &Path| path.metadata().map(|metadata| (metadata.dev(), metadata.ino())).ok();
        let own = inode(Path::new(&format!("/proc/{}/cwd", self.child.id())));
        own.is_some() && own == inode(directory)
    }

    /// The directory that it owns.
    pub(crate) fn directory(&self) -> Option<&RunDirectory> {
        self.directory.as_ref()
    }

    /// The process that makes the next run.
    fn link(&self) -> &Link {
        self.checkpoint.as_ref().unwrap_or(&self.own)
    }

    /// The processor time that the process which makes the runs has used, if the kernel tells.
    pub(crate) fn processor_time(&self) -> Option<Duration> {
        let counts = std::fs::read_to_string(format!("/proc/{}/schedstat", self.link().pid)).ok()?;
        let nanoseconds = counts.split(' ').next()?.parse().ok().filter(|time| *time > 0)?;
        Some(Duration::from_nanos(nanoseconds))
    }

    /// Whether no file below the overlaid directories was created, changed or removed so far.
    pub(crate) fn has_written_nothing(&self) -> bool {
        self.overlays.are_empty()
    }

    /// Gives further runs fresh overlays where a run has changed them. Returns whether that is all that they need.
    pub(crate) fn renew_overlays(&mut self) -> bool {
        self.worker.iter_mut().for_each(|(worker, _)| worker.note_new_files());
        let Some(process) = self.checkpoint.as_ref().map(|link| PathBuf::from(format!("/proc/{}", link.pid))) else {
            return self.overlays.renew().is_ok() && self.unchanged();
        };
        // A file that the start-up has left open would stay in the old overlay, and one that it has mapped may lose its path.
        let is_covered = |fd: io::Result<DirEntry>| {
            let path = fd.and_then(|fd| fd.path().read_link());
            path.ok().is_none_or(|path| self.overlays.cover(&path))
        };
        let has_no_file = process.join("fd").read_dir().is_ok_and(|mut fds| !fds.any(is_covered));
        let mappings = || std::fs::read(process.join("maps")).ok();
        let before = mappings();
        has_no_file && self.overlays.renew().is_ok() && before == mappings() && self.unchanged()
    }

    /// Whether this path lies in one of its overlays.
    pub(crate) fn covers(&self, path: &Path) -> bool {
        self.overlays.cover(path)
    }

    /// Has a run made in this directory, with the strings of this command. `stop` says why it should be stopped, if it
    /// should; `tick` is called while the run goes on.
    pub(crate) fn run(
        &mut self,
        directory: &RunDirectory,
        input: &Path,
        command: &[u8],
        stop: impl Fn() -> Option<StopReason>,
        mut tick: impl FnMut(),
    ) -> Served {
        if self.link().ask(directory, input, command).is_err() {
            return Served::Lost;
        }
        let supervisor = self.link().pid;
        let mut left_behind: Option<Instant> = None;
        let (mut stopped, mut asked) = (None, false);
        let status = loop {
            if are_readable([self.link().socket.as_fd()], LONGEST_WAIT) == [true] {
                break match self.link().status() {
                    Ok(status) => status,
                    Err(_) if stopped.is_some() => libc::SIGKILL,
                    Err(_) => return Served::Lost,
                };
            }
            if stopped.is_none()
                && let Some(reason) = stop()
            {
                stopped = Some((reason, Instant::now()));
            }
            let first = self.link().first();
            if first.is_some_and(|first| !processes::children(supervisor).contains(&first)) {
                left_behind.get_or_insert_with(Instant::now);
            }
            match (stopped, left_behind) {
                (Some((_, since)), _) => {
                    processes::end(supervisor, libc::SIGKILL);
                    if since.elapsed() > LEFT_BEHIND {
                        // It was stopped by a signal, say.
                        let _ = self.child.kill();
                    }
                }
                (None, Some(since)) if since.elapsed() > LEFT_BEHIND + ASKED => {
                    processes::end(supervisor, libc::SIGKILL)
                }
                (None, Some(since)) if since.elapsed() > LEFT_BEHIND && !asked => {
                    processes::end(supervisor, libc::SIGTERM);
                    asked = true;
                }
                _ => {}
            }
            tick();
        };
        Served::Ended(ExitStatus::from_raw(status), stopped.map(|(reason, _)| reason))
    }

    /// Starts the process of a worker, with the strings of this command.
    pub(crate) fn start_worker(&self, worker: &mut Worker, directory: &RunDirectory, command: &[u8]) -> io::Result<()> {
        self.link().ask(directory, Path::new(""), command)?;
        worker.adopt(self.link().status()?)
    }

    /// Starts a run whose plan makes it a checkpoint, and waits until it connects to `listener`. Returns false if the run
    /// has ended instead. After an error the server is of no further use.
    pub(crate) fn enter_checkpoint(
        &mut self,
        (directory, input, command): (&RunDirectory, &Path, &[u8]),
        (listener, note): (UnixListener, File),
        must_stop: impl Fn() -> bool,
    ) -> io::Result<bool> {
        self.own.ask(directory, input, command)?;
        loop {
            match are_readable([listener.as_fd(), self.own.socket.as_fd()], LONGEST_WAIT) {
                [_, true] => return self.own.status().map(|_| false),
                [true, false] => break,
                _ if must_stop() => return Err(io::ErrorKind::TimedOut.into()),
                _ => {}
            }
        }
        let (socket, _) = listener.accept()?;
        let pid = *processes::children(self.own.pid).first().ok_or(io::ErrorKind::NotFound)?;
        self.checkpoint.insert(Link { pid, socket, note }).wait_until_ready()?;
        Ok(true)
    }

    /// Ends the checkpoint, so that the server makes the runs again.
    pub(crate) fn leave_checkpoint(&mut self) -> io::Result<()> {
        let Some(checkpoint) = self.checkpoint.take() else { return Ok(()) };
        checkpoint.socket.shutdown(Shutdown::Both)?;
        self.own.socket.set_read_timeout(Some(LEFT_BEHIND))?;
        self.own.status()?;
        self.own.socket.set_read_timeout(None)
    }

    /// Whether a further run would find the files and the network that the first one found, apart from its known residue.
    pub(crate) fn unchanged(&self) -> bool {
        self.overlays.are_unchanged()
            && self.copy.as_ref().is_none_or(Watch::is_unchanged)
            && match self.network() {
                Remains::Nothing => true,
                Remains::Ports => self.residue.contains(&Residue::Ports),
                Remains::More => false,
            }
    }

    /// What its runs have left in its network.
    pub(crate) fn network(&self) -> Remains {
        match self.own_network {
            true => network::remains(self.child.id()),
            false => Remains::Nothing,
        }
    }
}

impl Link {
    fn wait_until_ready(&self) -> io::Result<()> {
        let mut said = [0; HELLO.len()];
        self.socket.set_read_timeout(Some(READY))?;
        (&self.socket).read_exact(&mut said)?;
        if said != HELLO {
            return Err(io::Error::from(io::ErrorKind::InvalidData));
        }
        self.socket.set_read_timeout(None)
    }

    fn ask(&self, directory: &RunDirectory, input: &Path, command: &[u8]) -> io::Result<()> {
        let mut text = Vec::new();
        for path in [directory.path(), input] {
            text.extend_from_slice(path.as_os_str().as_bytes());
            text.push(0);
        }
        if text.len() > LONGEST {
            return Err(io::Error::from(io::ErrorKind::InvalidFilename));
        }
        let length = |part: &[u8]| (part.len() as u32).to_ne_bytes();
        let request = [&length(&text), &text[..], &length(command), command].concat();
        (&self.socket).write_all(&request)
    }

    /// Waits for the end of the present run.
    fn status(&self) -> io::Result<i32> {
        let mut status = [0; 4];
        (&self.socket).read_exact(&mut status)?;
        Ok(i32::from_ne_bytes(status))
    }

    /// The first process of the present run, if it has begun.
    fn first(&self) -> Option<u32> {
        let mut pid = [0; 4];
        self.note.read_exact_at(&mut pid, 0).ok()?;
        Some(u32::from_ne_bytes(pid)).filter(|pid| *pid != 0)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        end(&mut self.child);
    }
}

/// Ends a server and all that it has started.
fn end(server: &mut Child) {
    processes::end(server.id(), libc::SIGKILL);
    // What is left if it was killed itself.
    let group = rustix::process::Pid::from_child(server);
    let _ = rustix::process::kill_process_group(group, rustix::process::Signal::KILL);
    let _ = server.kill();
    let _ = server.wait();
}

/// Waits this long at most until something comes on one of the sockets, or its other side is gone.
pub(crate) fn are_readable<const N: usize>(sockets: [BorrowedFd<'_>; N], most: Duration) -> [bool; N] {
    let mut polled = sockets.map(|socket| rustix::event::PollFd::from_borrowed_fd(socket, rustix::event::PollFlags::IN));
    let timeout = rustix::event::Timespec {
        tv_sec: 0,
        tv_nsec: i64::from(most.subsec_nanos()),
    };
    let _ = rustix::event::poll(&mut polled, Some(&timeout));
    polled.map(|socket| !socket.revents().is_empty())
}
