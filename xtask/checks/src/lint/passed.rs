//! Remembers the inputs that have passed a check, so that it is not repeated for them.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::process::Command;

use crate::{layout, process};

/// The record of one check.
pub struct Passed {
    directory: PathBuf,
    /// Everything beside the input that the result depends on.
    settings: DefaultHasher,
}

impl Passed {
    /// The record of a check that `tool` makes as the file `settings` says.
    pub fn open(check: &str, tool: &mut Command, settings: &str) -> Result<Passed, String> {
        let text = fs::read(layout::root().join(settings)).map_err(|error| format!("{settings}: {error}"))?;
        let mut hasher = DefaultHasher::new();
        (process::output(tool.arg("--version"))?, text).hash(&mut hasher);
        Ok(Passed {
            directory: layout::target().join("passed").join(check),
            settings: hasher,
        })
    }

    /// Runs the check unless this input has passed it.
    pub fn check(&self, input: impl Hash, check: impl FnOnce() -> Result<(), String>) -> Result<(), String> {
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
        let open = |settings| Passed::open(&name, &mut Command::new("rustc"), settings).unwrap();
        let (passed, fail) = (open("Cargo.toml"), || Err("failed".to_owned()));
        assert!(passed.check("a", fail).is_err() && passed.check("a", fail).is_err());
        assert!(passed.check("a", || Ok(())).is_ok() && passed.check("a", fail).is_ok());
        assert!(passed.check("b", fail).is_err() && open("Makefile").check("a", fail).is_err());
        fs::remove_dir_all(passed.directory).unwrap();
    }
}
