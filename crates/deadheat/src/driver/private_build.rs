//! Keeps the writes of any build away from the user's files.
//!
//! The build works in a copy of the project, which lies in the user's cache at the project's own path below a new root (`listing`, `copy`).
//! The copy is outside the project, because a build or an editor that searches the tree would find every source twice. While the build
//! runs, the originals are read-only, so a write by an absolute path fails (`step`).
//!
//! A copy is used instead of an overlay file system, because a copy needs no namespace, and its programs can still be run later, in a
//! replay. Read-only mounts or Landlock only stop the writes that escape the copy.

mod copy;
mod listing;
pub mod step;

pub use copy::ProjectCopyChange;

use super::{cache, installation};
use deadheat_campaign::confirm::user_cache::{PRIVATE_BUILD_ROOT as ROOT, PRIVATE_BUILDS_DIRECTORY};
use deadheat_campaign::program::hash::Fnv;
use listing::ProjectCopyListing;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The name of the directory that deadheat creates in a project. It holds the settings of deadheat's build of the project, and a link to
/// that build.
pub const PROJECT_BUILD_DIR_NAME: &str = ".deadheat-build";
/// The name of the link from a private build's directory to deadheat's directory in the project. The build is removed once the link's
/// target is gone.
const OWNING_PROJECT_SYMLINK_NAME: &str = "owner";

/// The name of the file, in a build's cache directory, that stores the value of [`PrivateBuild::build_scripts_hash`].
const SCRIPTS_HASH_FILE_NAME: &str = "scripts-hash";

/// The requirements of a kind of build on its private copy of the project and on its compilers.
#[derive(Clone, Debug, Default)]
pub struct Needs {
    /// Whether the build tracks the dependencies of its outputs. If not, its copy gets no old binaries, and is made again after each
    /// change.
    pub is_incremental: bool,
    /// Whether compilers that the build names by their paths are replaced by deadheat's.
    pub replaces_compilers: bool,
    /// Whether a definition of `NDEBUG` on a compiler's command line is undone.
    pub keeps_assertions: bool,
    /// A directory of the user's own build, which is not copied.
    pub ordinary_build: Option<PathBuf>,
}

/// The build of one project in a private copy of its sources, which lies in the user's cache.
#[derive(Clone, Debug)]
pub struct PrivateBuild {
    /// The directory of this build in the user's cache.
    directory: PathBuf,
    project: PathBuf,
    /// deadheat's directory in the project, which stays writable.
    deadheat_directory: PathBuf,
}

/// The user's original file for a path in a private build's copy. `None` if the path is not part of a private build.
pub fn original_path_of_copy(copy: &Path) -> Option<PathBuf> {
    let is_root = |path: &&Path| {
        path.ends_with(ROOT)
            && path
                .ancestors()
                .nth(2)
                .is_some_and(|all| all.ends_with(PRIVATE_BUILDS_DIRECTORY))
    };
    Some(Path::new("/").join(copy.strip_prefix(copy.ancestors().find(is_root)?).ok()?))
}

fn path_under_root(root: &Path, original: &Path) -> PathBuf {
    root.join(original.strip_prefix("/").unwrap_or(original))
}

impl PrivateBuild {
    /// Opens and locks the private build of a project. `own` is deadheat's directory in that project; the build is removed once that is
    /// deleted. Other processes wait while the returned lock file is open.
    pub fn claim(project: &Path, own: &Path) -> io::Result<(PrivateBuild, File)> {
        let builds = cache::directory()?.join(PRIVATE_BUILDS_DIRECTORY);
        let unusable = |error| io::Error::other(format!("{}: {error}; set DEADHEAT_CACHE", builds.display()));
        fs::create_dir_all(&builds).map_err(unusable)?;
        fs::create_dir_all(own)?;
        let (builds, project, own) = (builds.canonicalize()?, project.canonicalize()?, own.canonicalize()?);
        if project.parent().is_none() {
            return Err(io::Error::other(
                "the root directory cannot be copied; move the project into a directory",
            ));
        }
        let directory = builds.join(Fnv::default().text(&format!("{project:?} {own:?}")).hex());
        // The copy has the project's secrets, if that has any.
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        let lock = File::create(directory.join("lock"))?;
        lock.lock()?;
        if !directory.join(OWNING_PROJECT_SYMLINK_NAME).is_symlink() {
            symlink(&own, directory.join(OWNING_PROJECT_SYMLINK_NAME))?;
        }
        remove_orphaned_builds(&builds);
        Ok((
            PrivateBuild {
                directory,
                project,
                deadheat_directory: own,
            },
            lock,
        ))
    }

    /// The directory in the cache that stands for `/`: each file is copied to its original absolute path below it.
    pub fn copy_root(&self) -> PathBuf {
        self.directory.join(ROOT)
    }

    /// The path in this build of the copy of `original`, which must be canonical.
    pub fn copy_of(&self, original: &Path) -> PathBuf {
        path_under_root(&self.copy_root(), original)
    }

    /// A path beside the copy for other files that the build makes. Such files are kept when the copy is made again.
    pub fn path_beside_copy(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Makes the next update copy the project from scratch.
    pub fn invalidate_copy(&self) -> io::Result<()> {
        copy::delete_copy_manifest(&self.directory)
    }

    /// Brings the private copy of the project up to date, and returns what kind of change that was.
    pub fn update(&self, needs: &Needs) -> io::Result<ProjectCopyChange> {
        let mut writable = step::tool_cache_directories(&self.project);
        writable.extend([self.directory.clone(), self.deadheat_directory.clone()]);
        let omitted = Vec::from_iter(
            needs
                .ordinary_build
                .iter()
                .chain([&self.directory, &self.deadheat_directory])
                .cloned(),
        );
        let listing = ProjectCopyListing::scan_project(&self.project, needs.is_incremental, &omitted, &writable)?;
        let settings = step::BuildStepSettings {
            read_only: listing.read_only_paths(&self.project),
            writable,
            replaces_compilers: needs.replaces_compilers,
            keeps_assertions: needs.keeps_assertions,
        };
        settings.save_to_directory(&self.directory)?;
        fs::write(
            self.directory.join(SCRIPTS_HASH_FILE_NAME),
            listing.build_scripts_hash(),
        )?;
        copy::sync_project_copy(&self.directory, &self.copy_root(), &listing, needs.is_incremental)
    }

    /// A hash of the project's files that are neither compiled nor binaries, such as makefiles and scripts, as of the last update.
    pub fn build_scripts_hash(&self) -> io::Result<String> {
        fs::read_to_string(self.directory.join(SCRIPTS_HASH_FILE_NAME))
    }

    /// Accepts the changes that the build has made to copied files, so that the next update keeps them.
    pub fn settle(&self) -> io::Result<()> {
        copy::record_build_outputs(&self.directory, &self.copy_root())
    }

    /// The leading arguments that make a command run as a step of this private build, with the user's original files read-only.
    pub fn build_step_command_prefix(&self) -> Vec<OsString> {
        let tool = installation::bin().join("deadheat");
        vec![tool.into(), step::COMMAND.into(), self.directory.clone().into()]
    }

    /// A command that runs `program` as a step of this private build, with the user's original files read-only.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let launcher = self.build_step_command_prefix();
        let mut command = Command::new(&launcher[0]);
        command.args(&launcher[1..]).arg(program);
        command
    }
}

/// Removes the cached private builds whose deadheat directory in the project has been deleted. Errors are ignored, since a leftover build
/// only takes up space.
fn remove_orphaned_builds(builds: &Path) {
    for build in fs::read_dir(builds)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
    {
        let is_orphan = build.join(OWNING_PROJECT_SYMLINK_NAME).is_symlink()
            && matches!(build.join(OWNING_PROJECT_SYMLINK_NAME).try_exists(), Ok(false));
        let lock = is_orphan.then(|| File::open(build.join("lock")).ok()).flatten();
        if let Some(_lock) = lock.filter(|lock| lock.try_lock().is_ok()) {
            let _ = fs::remove_dir_all(build);
        }
    }
}
