//! Makes directories read-only for this process and all that it starts.
//!
//! Read-only mounts in a namespace do exactly that. Where namespaces are refused, Landlock does it without any privilege. Its
//! rules can only allow, so it also forbids new entries directly in the ancestors of those directories.
#![allow(unsafe_code)]

use landlock::{ABI, AccessFs, CompatLevel, Compatible, Ruleset, RulesetAttr, RulesetCreatedAttr, path_beneath_rules};
use std::collections::BTreeSet;
use std::ffi::{CStr, CString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// How the directories were made read-only.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadOnlyMechanism {
    /// They are read-only mounts.
    Mounts,
    /// Landlock forbids writes to them, and new entries in their ancestors.
    Landlock,
    /// The kernel offers neither read-only mounts nor Landlock, so the directories can still be written.
    Unavailable,
}

/// Forbids writes to the files and directories `read_only`, except below those in `writable`. All paths are canonical. The
/// process must have only one thread.
pub fn make_paths_read_only(read_only: &[PathBuf], writable: &[PathBuf]) -> ReadOnlyMechanism {
    let has_namespace =
        enter_mount_namespace(false).is_ok() || has_user_namespaces() && enter_mount_namespace(true).is_ok();
    if has_namespace && mount_read_only(read_only, writable).is_ok() {
        ReadOnlyMechanism::Mounts
    } else if forbid_writes_with_landlock(read_only, writable).is_ok() {
        ReadOnlyMechanism::Landlock
    } else {
        ReadOnlyMechanism::Unavailable
    }
}

fn check_syscall_result(result: i64) -> io::Result<()> {
    if result < 0 {
        Err(io::Error::last_os_error())
    } else {
        Ok(())
    }
}

fn mount(source: &CStr, target: &CStr, flags: libc::c_ulong) -> io::Result<()> {
    let nothing = std::ptr::null();
    // SAFETY: both strings end in a NUL, and these flags need no type and no data.
    check_syscall_result(
        unsafe { libc::mount(source.as_ptr(), target.as_ptr(), nothing, flags, nothing.cast()) }.into(),
    )
}

fn enter_mount_namespace(as_user: bool) -> io::Result<()> {
    let (user, group) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    let flags = libc::CLONE_NEWNS | if as_user { libc::CLONE_NEWUSER } else { 0 };
    // SAFETY: the call has no pointers, and no other thread shares what it separates.
    check_syscall_result(unsafe { libc::unshare(flags) }.into())?;
    if as_user {
        std::fs::write("/proc/self/setgroups", "deny")?;
        std::fs::write("/proc/self/uid_map", format!("{user} {user} 1"))?;
        std::fs::write("/proc/self/gid_map", format!("{group} {group} 1"))?;
    }
    mount(c"none", c"/", libc::MS_REC | libc::MS_SLAVE)
}

/// Whether a usable user namespace can be created. Ubuntu grants one in which nothing is allowed, and no process can leave it again, so a
/// child process tries first.
fn has_user_namespaces() -> bool {
    let mut status = 1;
    // SAFETY: the process has one thread, so its child may run any code.
    unsafe {
        match libc::fork() {
            0 => libc::_exit(enter_mount_namespace(true).is_err().into()),
            child => child > 0 && libc::waitpid(child, &mut status, 0) == child && status == 0,
        }
    }
}

fn mount_read_only(read_only: &[PathBuf], writable: &[PathBuf]) -> io::Result<()> {
    let is_inside = |path: &&PathBuf| read_only.iter().any(|outer| path.starts_with(outer));
    let changes = read_only.iter().map(|path| (path, libc::MOUNT_ATTR_RDONLY, 0));
    let exceptions = writable
        .iter()
        .filter(is_inside)
        .map(|path| (path, 0, libc::MOUNT_ATTR_RDONLY));
    for (path, set, clear) in changes.chain(exceptions).filter(|(path, ..)| path.exists()) {
        let path = CString::new(path.as_os_str().as_bytes())?;
        mount(&path, &path, libc::MS_BIND | libc::MS_REC)?;
        // This is the kernel's `struct mount_attr`, without a propagation type and a user namespace.
        let attributes: [u64; 4] = [set, clear, 0, 0];
        // SAFETY: the path ends in a NUL, and the structure has the size that is passed.
        check_syscall_result(unsafe {
            let (path, size) = (path.as_ptr(), size_of_val(&attributes));
            libc::syscall(
                libc::SYS_mount_setattr,
                libc::AT_FDCWD,
                path,
                libc::AT_RECURSIVE,
                &raw const attributes,
                size,
            )
        })?;
    }
    // The working directory is still the one below the new mounts.
    std::env::set_current_dir(std::env::current_dir()?)
}

fn forbid_writes_with_landlock(read_only: &[PathBuf], writable: &[PathBuf]) -> Result<(), landlock::RulesetError> {
    let ancestors = BTreeSet::from_iter(read_only.iter().flat_map(|path| path.ancestors().skip(1)));
    let entries = ancestors
        .iter()
        .flat_map(|above| std::fs::read_dir(above).into_iter().flatten().flatten());
    let is_free = |path: &PathBuf| {
        !path.is_symlink() && !ancestors.contains(&**path) && !read_only.iter().any(|outer| path.starts_with(outer))
    };
    // A build may open its own output again as /dev/stderr, which the user may have sent to a file of the project.
    let outputs = ["/proc/self/fd/1", "/proc/self/fd/2"]
        .iter()
        .filter_map(|link| Path::new(link).canonicalize().ok());
    let allowed = entries.map(|entry| entry.path()).filter(is_free);
    let allowed = allowed.chain(writable.iter().cloned()).chain(outputs);
    let writes = AccessFs::from_write(ABI::V3);
    // Before version 2, Landlock forbids every move of a file to another directory.
    let rules = Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
    let rules = rules.handle_access(AccessFs::from_write(ABI::V2))?;
    let rules = rules.set_compatibility(CompatLevel::BestEffort).handle_access(writes)?;
    rules
        .create()?
        .add_rules(path_beneath_rules(allowed, writes))?
        .restrict_self()
        .map(drop)
}
