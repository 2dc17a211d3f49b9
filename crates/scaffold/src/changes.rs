//! Changes to the user's files, which are undone unless they are kept.

use crate::Error;
use std::path::{Path, PathBuf};
use std::{fs, io};

#[derive(Default)]
pub struct Changes {
    /// The original content of each file, or `None` if it did not exist.
    files: Vec<(PathBuf, Option<Vec<u8>>)>,
    /// The directories that were created, parents first.
    directories: Vec<PathBuf>,
}

impl Changes {
    /// Saves the original content of a file that is about to change, so that the change can be undone.
    pub fn save(&mut self, path: &Path) -> Result<(), Error> {
        if self.files.iter().all(|(saved, _)| saved != path) {
            let original = match fs::read(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                content => Some(content.map_err(Error::file(path))?),
            };
            self.files.push((path.into(), original));
        }
        Ok(())
    }

    pub fn write(&mut self, path: &Path, content: impl AsRef<[u8]>) -> Result<(), Error> {
        self.save(path)?;
        let missing: Vec<_> = path.ancestors().skip(1).take_while(|parent| !parent.exists()).collect();
        for directory in missing.into_iter().rev() {
            fs::create_dir(directory).map_err(Error::file(directory))?;
            self.directories.push(directory.into());
        }
        fs::write(path, content).map_err(Error::file(path))
    }

    pub fn keep(&mut self) {
        self.files.clear();
        self.directories.clear();
    }
}

impl Drop for Changes {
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
