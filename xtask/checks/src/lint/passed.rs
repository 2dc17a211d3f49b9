//! Remembers the inputs that have passed a check, so that it is not repeated for them.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::process::Command;

use crate::{layout, process};

/// A cache of the inputs that have passed one check.
pub struct PassedCheckCache {
    directory: PathBuf,
    /// A hash of what the check's result depends on besides its input: the tool's version and its settings file.
    settings: DefaultHasher,
}

impl PassedCheckCache {
    /// Opens the cache of the check named `check`. Its entries are valid only for this version of `tool` and these contents of the file
    /// `settings`.
    pub fn open_for_check(check: &str, tool: &mut Command, settings: &str) -> Result<PassedCheckCache, String> {
        let text = fs::read(layout::root().join(settings)).map_err(|error| format!("{settings}: {error}"))?;
        let mut hasher = DefaultHasher::new();
        (process::output(tool.arg("--version"))?, text).hash(&mut hasher);
        Ok(PassedCheckCache {
            directory: layout::target().join("passed").join(check),
            settings: hasher,
        })
    }

    /// Runs `check`, unless the cache says that this input has passed it before. A pass is recorded in the cache.
    pub fn check_unless_cached(
        &self,
        input: impl Hash,
        check: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), String> {
        let mut hasher = self.settings.clone();
        input.hash(&mut hasher);
        let record = self.directory.join(hasher.finish().to_string());
        if !record.exists() {
            check()?;
            // Without the record, the check only runs again.
            let _ = fs::create_dir_all(&self.directory).and_then(|()| fs::write(record, ""));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pass_with_the_same_input_and_settings_is_remembered() {
        let name = format!("test-{}", std::process::id());
        let open = |settings| PassedCheckCache::open_for_check(&name, &mut Command::new("rustc"), settings).unwrap();
        let (passed, fail) = (open("Cargo.toml"), || Err("failed".to_owned()));
        assert!(passed.check_unless_cached("a", fail).is_err() && passed.check_unless_cached("a", fail).is_err());
        assert!(passed.check_unless_cached("a", || Ok(())).is_ok() && passed.check_unless_cached("a", fail).is_ok());
        assert!(
            passed.check_unless_cached("b", fail).is_err() && open("Makefile").check_unless_cached("a", fail).is_err()
        );
        fs::remove_dir_all(passed.directory).unwrap();
    }
}
