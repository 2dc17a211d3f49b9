//! Each run starts from the same files: how that is done on this machine.
//!
//! Best is an overlay over every directory that the program is likely to write in (working directory,
//! temporary directories, home, directories that its arguments name), in a mount namespace of the run's
//! own: writes go to memory and vanish with the run. Where namespaces are refused (containers), the
//! working directory is copied for each run, or its top if it is large. Where neither is possible runs share their files, and no
//! exit status is laid to a schedule.

use crate::run::launch::{self, Namespaces};
use crate::run::program::Program;
use crate::run::restored;
pub use crate::run::working_copy::Copied;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// How runs are kept apart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Private overlays of these directories, in namespaces.
    Overlay {
        /// Overlaid directories; none lies in another, save for mount points.
        directories: Vec<PathBuf>,
        /// The namespaces.
        namespaces: Namespaces,
    },
    /// Each run works in a copy of the working directory.
    Copy(Copied),
    /// Runs share the files; why.
    Shared(String),
}

impl Isolation {
    /// The best way that works here for this program. `overlays` is [`Isolation::overlays`], or remembers its results.
    pub(crate) fn choose(
        program: &Program,
        overlays: impl FnOnce(Vec<PathBuf>) -> Result<Isolation, String>,
    ) -> Isolation {
        if program.directory == Path::new("/") {
            return Isolation::Shared("the working directory is the root directory".into());
        }
        let copy = || {
            program
                .directory
                .read_dir()
                .ok()
                .map(|_| Isolation::Copy(Copied::choose(&program.directory, &program.args)))
        };
        match overlays(directories(program)) {
            Ok(overlay) if overlay.refuses_writes(&program.directory) => copy().unwrap_or(overlay),
            Ok(overlay) => overlay,
            Err(why) => copy().unwrap_or(Isolation::Shared(why)),
        }
    }

    /// A user namespace knows only the user and the primary group. An overlay there cannot copy what has another owner or
    /// group, so nothing below it can be written. This looks at the working directory, its ancestors and its entries.
    fn refuses_writes(&self, working_directory: &Path) -> bool {
        let Isolation::Overlay {
            directories,
            namespaces: Namespaces { user: true, .. },
        } = self
        else {
            return false;
        };
        let own = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
        let is_foreign = |path: &Path| path.metadata().is_ok_and(|file| (file.uid(), file.gid()) != own);
        let is_writable = |path: &Path| rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok();
        let mut copied = working_directory
            .ancestors()
            .take_while(|path| !directories.iter().any(|top| top == path));
        let mut entries = std::fs::read_dir(working_directory)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        is_writable(working_directory) && copied.any(is_foreign)
            || entries.any(|path| !path.is_symlink() && is_foreign(&path) && is_writable(&path))
    }

    /// Overlays of as many of the `wanted` directories as can have one, or why the working directory cannot. `probe` is a
    /// directory for mount points.
    pub(crate) fn overlays(wanted: &[PathBuf], working_directory: &Path, probe: &Path) -> Result<Isolation, String> {
        let mut last = String::new();
        for (user, network) in [(false, true), (false, false), (true, true), (true, false)] {
            let namespaces = Namespaces { user, network };
            let overlay = |directories| {
                Ok(Isolation::Overlay {
                    directories,
                    namespaces,
                })
            };
            match launch::probe(namespaces, wanted, probe) {
                Ok(()) => return overlay(wanted.to_vec()),
                Err(e) => last = format!("namespaces: {e}"),
            }
            // One odd directory must not cost the isolation of the others.
            let usable = |d: &&PathBuf| launch::probe(namespaces, std::slice::from_ref(d), probe).is_ok();
            let some: Vec<PathBuf> = wanted.iter().filter(usable).cloned().collect();
            let covers = some.iter().any(|d| working_directory.starts_with(d));
            if covers && launch::probe(namespaces, &some, probe).is_ok() {
                return overlay(some);
            }
        }
        Err(last)
    }

    /// Whether every run starts from the same files.
    pub fn same_files(&self) -> bool {
        !matches!(self, Isolation::Shared(_))
    }

    /// Whether runs that listen on a port can run at the same time.
    pub fn own_network(&self) -> bool {
        matches!(
            self,
            Isolation::Overlay {
                namespaces: Namespaces { network: true, .. },
                ..
            }
        )
    }

    /// The same on the network of the machine.
    pub(crate) fn leave_network(&mut self) {
        if let Isolation::Overlay { namespaces, .. } = self {
            namespaces.network = false;
        }
    }

    /// Whether a run can be given another file of this name, absolute or relative to the working directory.
    pub fn can_replace(&self, name: &Path, working_directory: &Path) -> bool {
        match self {
            Isolation::Overlay { directories, .. } => {
                let path = working_directory.join(name);
                directories.iter().any(|d| path.starts_with(d))
            }
            // What lies beside the copy is the user's own file.
            Isolation::Copy(_) => name.is_relative() && !name.components().any(|part| part == Component::ParentDir),
            Isolation::Shared(_) => false,
        }
    }

    /// What a user should know of it.
    pub fn limits(&self) -> Option<String> {
        match self {
            Isolation::Overlay { namespaces, .. } if namespaces.network => None,
            Isolation::Overlay { .. } => {
                Some("network namespaces are refused here: programs that listen are run one at a time".into())
            }
            Isolation::Copy(_) => Some(
                "namespaces are refused here (or the limit on open files, ulimit -n, is below 230, or files have another owner or group): each run works in a copy of the working directory; files elsewhere, or named by an absolute path, are shared"
                    .into(),
            ),
            Isolation::Shared(why) => {
                Some(format!("runs share their files ({why}): exit statuses are not attributed to schedules"))
            }
        }
    }
}

/// Directories to overlay, outermost only, followed by the mount points inside them.
fn directories(program: &Program) -> Vec<PathBuf> {
    let variable = |name: &str| {
        program
            .environment
            .iter()
            .find(|(k, _)| k == name)
            .map(|(_, v)| PathBuf::from(v))
    };
    let mut wanted = vec![
        restored::existing_directory(&program.directory).into(),
        "/tmp".into(),
        "/var/tmp".into(),
    ];
    wanted.extend(variable("HOME"));
    wanted.extend(variable("TMPDIR"));
    for argument in &program.args {
        let path = program.directory.join(argument);
        let named = if path.is_dir() {
            Some(path.as_path())
        } else {
            path.parent().filter(|_| path.is_file())
        };
        wanted.extend(named.map(Path::to_path_buf));
    }
    let changed = program.chosen.files.iter();
    let changed = changed.map(|(name, _)| program.directory.join(restored::parse(name).0));
    wanted.extend(changed.filter_map(|path| Some(restored::existing_directory(path.parent()?).into())));
    let mut wanted: Vec<PathBuf> = wanted
        .iter()
        .filter_map(|d| d.canonicalize().ok())
        .filter(|d| d.is_dir())
        .collect();
    let kernel = ["/dev", "/proc", "/sys", "/run"];
    wanted.retain(|d| d != Path::new("/") && !kernel.iter().any(|k| d.starts_with(k)));
    wanted.sort();
    wanted.dedup();
    let mut outer: Vec<PathBuf> = Vec::new();
    for directory in wanted {
        if !outer.iter().any(|o| directory.starts_with(o)) {
            outer.push(directory);
        }
    }
    let inner: Vec<PathBuf> = mount_points()
        .into_iter()
        .filter(|m| outer.iter().any(|o| m.starts_with(o) && m != o) && m.is_dir())
        .collect();
    outer.extend(inner);
    outer.truncate(launch::MOST_OVERLAYS);
    outer
}

fn mount_points() -> Vec<PathBuf> {
    let table = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let fields = table.lines().filter_map(|l| l.split(' ').nth(4));
    fields.map(|f| PathBuf::from(f.replace("\\040", " "))).collect()
}
