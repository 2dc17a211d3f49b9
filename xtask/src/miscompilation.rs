//! Keeps a miscompilation by rustc out of optimised builds.
//!
//! The MIR pass `SimplifyComparisonIntegral` of rustc 1.95 deletes a comparison whose result is both branched on and used
//! otherwise (rust-lang/rust#158206). The pattern comes from MIR inlining, which runs at optimisation levels 2 and 3. No version
//! is named here: `probe/stored_comparison.rs` shows whether a compiler needs the pass turned off, and that this helps.

use std::ffi::OsString;
use std::fs;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use crate::{Outcome, layout, process};

const CURE: &str = "-Zmir-enable-passes=-SimplifyComparisonIntegral";
/// The cure needs `RUSTC_BOOTSTRAP`, with which rustc would also change to nightly's longer symbol names.
const STABLE_NAMES: [&str; 2] = ["-Zunstable-options", "-Csymbol-mangling-version=legacy"];
/// Separates the flags in `CARGO_ENCODED_RUSTFLAGS`.
const SEPARATOR: &str = "\x1f";

/// The flags of a build, for rustc.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flags(Vec<String>);

impl Flags {
    /// The caller's flags, with the cure if the compiler needs it. An error means that no correct optimised build is known.
    pub fn for_optimised_code() -> Result<Flags, Box<dyn std::error::Error>> {
        let mut flags = Flags::of_environment();
        if !flags.compile_correctly("3")? {
            flags.0.extend([CURE].into_iter().chain(STABLE_NAMES).map(String::from));
            if !flags.compile_correctly("3")? {
                return Err(
                    format!("this rustc miscompiles optimised code even with {CURE}; use another version").into(),
                );
            }
        }
        Ok(flags)
    }

    fn of_environment() -> Flags {
        let flags = match std::env::var("CARGO_ENCODED_RUSTFLAGS") {
            Ok(encoded) => encoded.split(SEPARATOR).map(str::to_owned).collect(),
            Err(_) => Vec::from_iter(
                std::env::var("RUSTFLAGS")
                    .unwrap_or_default()
                    .split(' ')
                    .map(str::to_owned),
            ),
        };
        Flags(flags.into_iter().filter(|flag| !flag.is_empty()).collect())
    }

    /// Makes cargo compile every crate with these flags.
    pub fn apply_to(&self, cargo: &mut Command) {
        // Even an empty value would replace the flags in cargo's configuration.
        if !self.0.is_empty() {
            cargo.env("CARGO_ENCODED_RUSTFLAGS", self.0.join(SEPARATOR));
        }
        self.allow_cure(cargo);
    }

    fn allow_cure(&self, command: &mut Command) {
        if self.0.iter().any(|flag| flag == CURE) {
            command.env("RUSTC_BOOTSTRAP", "1");
        }
    }

    /// Whether the probe works when it is compiled with these flags at an optimisation level.
    fn compile_correctly(&self, level: &str) -> Result<bool, Box<dyn std::error::Error>> {
        static PROBES: AtomicU32 = AtomicU32::new(0);
        let number = PROBES.fetch_add(1, Relaxed);
        let directory = layout::target().join(format!("probe-{}-{number}", std::process::id()));
        fs::create_dir_all(&directory)?;
        let program = directory.join("probe");
        let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or(OsString::from("rustc")));
        rustc.args(["--edition=2024", &format!("-Copt-level={level}")]);
        rustc.args(&self.0).arg("-o").arg(&program);
        rustc.arg(layout::root().join("xtask/probe/stored_comparison.rs"));
        self.allow_cure(&mut rustc);
        let status = process::output(&mut rustc).map(|_| Command::new(&program).status());
        fs::remove_dir_all(&directory)?;
        Ok(status??.success())
    }
}

/// `cargo xtask check-rustc LEVEL`: fails if the caller's flags give wrong code at this optimisation level.
pub fn run(arguments: &[String]) -> Outcome {
    let [level] = arguments else {
        return Err("usage: cargo xtask check-rustc LEVEL".into());
    };
    match Flags::of_environment().compile_correctly(level)? {
        true => Ok(()),
        false => Err(format!(
            "this rustc miscompiles code at opt-level {level} (rust-lang/rust#158206). Leave the release profile at \
             opt-level 1, or build with `make`, which turns the faulty optimisation off"
        )
        .into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_levels_of_every_profile_give_correct_code() {
        let optimised = Flags::for_optimised_code().unwrap();
        for level in ["2", "3", "s"] {
            assert!(optimised.compile_correctly(level).unwrap(), "{level}");
        }
        for level in ["1", "s"] {
            assert!(Flags(Vec::new()).compile_correctly(level).unwrap(), "{level}");
        }
    }

    #[test]
    fn the_probe_notices_the_fault_of_the_compiler_that_is_known_to_have_it() {
        let version = process::output(Command::new("rustc").arg("--version")).unwrap();
        if !version.starts_with("rustc 1.95.0 ") {
            return eprintln!("skipped: the fault is known in rustc 1.95.0");
        }
        assert!(!Flags(Vec::new()).compile_correctly("3").unwrap());
    }

    /// Only `cargo xtask build` applies the cure, and it uses the profiles whose names begin with `dist`.
    #[test]
    fn no_other_profile_has_a_level_that_needs_the_cure() {
        let manifest = fs::read_to_string(layout::root().join("Cargo.toml")).unwrap();
        assert!(manifest.contains("[profile.release]\nopt-level = 1\n"));
        for table in manifest.split("\n[").filter(|table| !table.starts_with("profile.dist")) {
            for line in table.lines().filter(|line| line.contains("opt-level =")) {
                assert!(line.ends_with(['0', '1']) || line.ends_with("\"s\""), "{line}");
            }
        }
    }
}
