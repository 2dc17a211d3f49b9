//! A run's copy of the working directory, for machines without mount namespaces.
//!
//! The copy lies below copies of its ancestors, whose other entries are links to the originals. So a relative path
//! such as `../data` leads where it does outside a run.

use super::isolation;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// Further ancestors get no links once there are this many: each is made and removed in every run.
const MAX_LINKS: usize = 256;

/// Where the copy of `directory` lies below `root`.
pub(crate) fn path(directory: &Path, root: &Path) -> PathBuf {
    below(root, &directory.canonicalize().unwrap_or_default())
}

fn below(root: &Path, canonical: &Path) -> PathBuf {
    root.join(canonical.strip_prefix("/").unwrap_or(canonical))
}

/// Makes the copy.
pub(crate) fn make(directory: &Path, root: &Path) -> io::Result<()> {
    let directory = &directory.canonicalize()?;
    isolation::copy(directory, &below(root, directory))?;
    let mut links = 0;
    for (inner, ancestor) in directory.ancestors().zip(directory.ancestors().skip(1)) {
        if links >= MAX_LINKS {
            break;
        }
        // An ancestor that cannot be listed has no names that a copy could offer.
        let entries = std::fs::read_dir(ancestor).into_iter().flatten().flatten();
        for entry in entries.map(|entry| entry.path()).filter(|entry| entry != inner) {
            symlink(&entry, below(root, &entry))?;
            links += 1;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn files_beside_the_directory_are_reached_and_those_in_it_are_private() {
        let base = std::env::temp_dir().join(format!("deadheat-working-copy-{}", std::process::id()));
        let (directory, root) = (base.join("project/build"), base.join("run"));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("own"), "before").unwrap();
        fs::write(base.join("project/data"), "parent").unwrap();
        fs::write(base.join("more"), "grandparent").unwrap();
        make(&directory, &root).unwrap();
        let copy = path(&directory, &root);
        fs::write(copy.join("own"), "after").unwrap();
        let read = ["../data", "../../more", "../build/own"].map(|name| fs::read_to_string(copy.join(name)).unwrap());
        assert_eq!(read, ["parent", "grandparent", "after"]);
        assert_eq!(fs::read_to_string(directory.join("own")).unwrap(), "before");
        fs::remove_dir_all(base).unwrap();
    }
}
