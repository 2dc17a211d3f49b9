//! Tracks changes to the user's files, and undoes them on drop unless they were committed.

use crate::NewTestError;
use std::path::{Path, PathBuf};
use std::{fs, io};

#[derive(Default)]
pub struct UndoableFileChanges {
    /// The original content of each file, or `None` if it did not exist.
    files: Vec<(PathBuf, Option<Vec<u8>>)>,
    /// The directories that were created, parents first.
    directories: Vec<PathBuf>,
}

impl UndoableFileChanges {
    /// Saves the original content of a file that is about to change, so that the change can be undone.
    pub fn back_up_original(&mut self, path: &Path) -> Result<(), NewTestError> {
        if self.files.iter().all(|(saved, _)| saved != path) {
            let original = match fs::read(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                content => Some(content.map_err(NewTestError::file_error_mapper(path))?),
            };
            self.files.push((path.into(), original));
        }
        Ok(())
    }

    pub fn write_with_backup(&mut self, path: &Path, content: impl AsRef<[u8]>) -> Result<(), NewTestError> {
        self.back_up_original(path)?;
        let missing: Vec<_> = path.ancestors().skip(1).take_while(|parent| !parent.exists()).collect();
        for directory in missing.into_iter().rev() {
            fs::create_dir(directory).map_err(NewTestError::file_error_mapper(directory))?;
            self.directories.push(directory.into());
        }
        fs::write(path, content).map_err(NewTestError::file_error_mapper(path))
    }

    pub fn commit_changes(&mut self) {
        self.files.clear();
        self.directories.clear();
    }
}

impl Drop for UndoableFileChanges {
    fn drop(&mut self) {
        for (path, original) in &self.files {
            match original {
                Some(content) if fs::read(path).is_ok_and(|now| now == *content) => {}
                Some(content) => _ = fs::write(path, content),
                None => _ = fs::remove_file(path),
            }
        }
        for directory in self.directories.iter().rev() {
            _ = fs::remove_dir(directory);
        }
    }
}
