//! Builds a real program once for each toolchain, and links it on demand.
//!
//! A program's directory in the cache holds `source`, a build tree for each toolchain, and `TOOLCHAIN` with the saved link and the program.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::BenchResult;
use super::link::{InstrumentingToolchain, LinkDriverLanguage, ProgramLinkCommand, run_quietly};
use super::subjects::{BenchmarkedProgram, ProgramSourceOrigin};
use crate::layout;
use crate::real::{sources, steps};

/// A shell script that is used as `CC` or `CXX`, and records the command that links the benchmarked program. Build systems remember its
/// path, which stays the same when the deadheat installation changes.
const LINK_RECORDING_WRAPPER_SCRIPT: &str = r#"#!/bin/sh
previous=
for word; do
  if [ "$previous" = -o ] && [ "${word##*/}" = "$VERDICT_PROGRAM" ]; then
    printf '%s\0' "$PWD" @DRIVER@ "$@" > "$VERDICT_LINK"
  fi
  previous=$word
done
exec "$VERDICT_@DRIVER@" $VERDICT_OPTION "$@"
"#;

const CARGO_BUILD_SHELL_COMMAND: &str = "cargo rustc --locked --lib --profile test --target x86_64-unknown-linux-gnu \
                           -- -Csave-temps --print link-args > \"$VERDICT_LINK\"";

/// The rustc flags for ThreadSanitizer: stable rustc instruments the code, and clang's runtime is linked. The standard library is not
/// rebuilt.
pub const RUST_TSAN_FLAGS: &str = "-Zsanitizer=thread -Zexternal-clangrt -Cunsafe-allow-abi-mismatch=sanitizer \
                               -Clinker=clang-22 -Clink-arg=-fsanitize=thread";

/// A benchmarked program's directory in the cache, locked against other runs of the benchmark.
pub struct LockedProgramCacheDir<'a> {
    subject: &'a BenchmarkedProgram,
    directory: PathBuf,
    _lock: File,
}

impl<'a> LockedProgramCacheDir<'a> {
    pub fn create_and_lock(subject: &'a BenchmarkedProgram, cache: &Path) -> BenchResult<LockedProgramCacheDir<'a>> {
        let directory = cache.join(subject.program.name);
        fs::create_dir_all(&directory)?;
        let lock = File::create(directory.join("lock"))?;
        lock.lock()?;
        Ok(LockedProgramCacheDir {
            subject,
            directory,
            _lock: lock,
        })
    }

    /// Links the benchmarked program afresh with this toolchain, and returns its path. The program is built first if its object files are
    /// not in the cache.
    pub fn relink_program(&self, toolchain: InstrumentingToolchain) -> BenchResult<PathBuf> {
        let directory = self.directory.join(toolchain.name());
        let saved = directory.join("objects");
        if !ProgramLinkCommand::is_saved_in(&saved) {
            eprintln!("building {} for {}", self.subject.name, toolchain.name());
            let tree = self.ensure_build_tree(toolchain)?;
            self.build_and_capture_link(&tree, toolchain)?
                .save_with_input_files(&tree, &saved)?;
        }
        let program = directory.join(self.executable_file_name());
        ProgramLinkCommand::rerun_saved_link(&saved, toolchain, &program)?;
        Ok(program)
    }

    fn executable_file_name(&self) -> &'static str {
        let file = self.subject.program.file;
        file.rsplit_once('/').map_or(file, |(_, name)| name)
    }

    /// The toolchain's build tree, copied from the sources on first use.
    fn ensure_build_tree(&self, toolchain: InstrumentingToolchain) -> BenchResult<PathBuf> {
        let tree = self.directory.join(format!("tree-{}", toolchain.name()));
        if !tree.exists() {
            let partial = tree.with_extension("partial");
            super::recreate_empty_directory(&partial)?;
            run_quietly(
                Command::new("cp")
                    .arg("-aT")
                    .arg(self.prepare_source_directory()?)
                    .arg(&partial),
            )?;
            fs::rename(partial, &tree)?;
        }
        Ok(tree)
    }

    fn prepare_source_directory(&self) -> BenchResult<PathBuf> {
        let program = self.subject.program;
        if self.subject.origin == ProgramSourceOrigin::Crate {
            return Ok(layout::root().join(program.package));
        }
        let lacking = sources::lacking(program.needs);
        if !lacking.is_empty() {
            return Err(format!("install these packages first: {}", lacking.join(" ")).into());
        }
        let source = sources::unpacked(program.package, &self.directory)?;
        let prepared = self.directory.join("prepared");
        if !prepared.exists() {
            steps::run(&source, &Vec::new(), program.prepare, "prepare")?;
            fs::write(prepared, "")?;
        }
        Ok(source)
    }

    /// Builds the benchmarked program in the directory `tree`, and returns the command that linked it.
    fn build_and_capture_link(
        &self,
        tree: &Path,
        toolchain: InstrumentingToolchain,
    ) -> BenchResult<ProgramLinkCommand> {
        let record = tree.join("link.record");
        fs::write(&record, "")?;
        let mut environment = vec![("VERDICT_LINK", record.clone())];
        if self.subject.origin == ProgramSourceOrigin::Crate {
            environment.push(("CARGO_TARGET_DIR", tree.join("target")));
            match toolchain {
                InstrumentingToolchain::Deadheat(dist) => {
                    environment.push(("RUSTC_WRAPPER", dist.join("bin/deadheat-rustc")))
                }
                InstrumentingToolchain::ThreadSanitizer => {
                    environment.extend([("RUSTC_BOOTSTRAP", "1".into()), ("RUSTFLAGS", RUST_TSAN_FLAGS.into())]);
                }
            }
            steps::run(
                tree,
                &environment,
                &format!("touch src/lib.rs; {CARGO_BUILD_SHELL_COMMAND}"),
                "build",
            )?;
            return ProgramLinkCommand::from_rustc_link_args(&fs::read_to_string(record)?, tree);
        }
        environment.extend([
            ("CC", self.ensure_compiler_wrapper("cc", "CC")?),
            ("CXX", self.ensure_compiler_wrapper("c++", "CXX")?),
            ("CASES", layout::root().join("cases/real")),
            ("VERDICT_CC", toolchain.compiler_executable(LinkDriverLanguage::C)),
            ("VERDICT_CXX", toolchain.compiler_executable(LinkDriverLanguage::Cxx)),
            ("VERDICT_OPTION", toolchain.compiler_options().join(" ").into()),
            ("VERDICT_PROGRAM", self.executable_file_name().into()),
        ]);
        steps::run(tree, &environment, self.subject.program.build, "build")?;
        let record = fs::read_to_string(record)?;
        let words: Vec<&str> = record.split_terminator('\0').collect();
        let [directory, driver, arguments @ ..] = words.as_slice() else {
            return Err(format!(
                "the build did not link {}; remove {}",
                self.executable_file_name(),
                tree.display()
            )
            .into());
        };
        Ok(ProgramLinkCommand {
            directory: directory.into(),
            driver: if *driver == "CC" {
                LinkDriverLanguage::C
            } else {
                LinkDriverLanguage::Cxx
            },
            arguments: arguments.iter().map(|word| (*word).to_owned()).collect(),
        })
    }

    fn ensure_compiler_wrapper(&self, name: &str, driver: &str) -> BenchResult<PathBuf> {
        let path = self.directory.join(name);
        if !path.exists() {
            fs::write(&path, LINK_RECORDING_WRAPPER_SCRIPT.replace("@DRIVER@", driver))?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
        }
        Ok(path)
    }
}
