//! Builds a real program once for each toolchain, and links it on demand.
//!
//! A program's directory in the cache holds `source`, a build tree for each toolchain, and `TOOLCHAIN` with the saved link and the program.

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::Fallible;
use super::link::{Driver, Link, Toolchain, run_quietly};
use super::subjects::{Origin, Subject};
use crate::layout;
use crate::real::{sources, steps};

/// A shell script that is used as `CC` or `CXX`, and records the command that links the benchmarked program. Build systems remember its
/// path, which stays the same when the deadheat installation changes.
const COMPILER_WRAPPER: &str = r#"#!/bin/sh
previous=
for word; do
  if [ "$previous" = -o ] && [ "${word##*/}" = "$VERDICT_PROGRAM" ]; then
    printf '%s\0' "$PWD" @DRIVER@ "$@" > "$VERDICT_LINK"
  fi
  previous=$word
done
exec "$VERDICT_@DRIVER@" $VERDICT_OPTION "$@"
"#;

const CARGO_BUILD: &str = "cargo rustc --locked --lib --profile test --target x86_64-unknown-linux-gnu \
                           -- -Csave-temps --print link-args > \"$VERDICT_LINK\"";

/// The rustc flags for ThreadSanitizer: stable rustc instruments the code, and clang's runtime is linked. The standard library is not
/// rebuilt.
pub const RUST_TSAN_FLAGS: &str = "-Zsanitizer=thread -Zexternal-clangrt -Cunsafe-allow-abi-mismatch=sanitizer \
                               -Clinker=clang-22 -Clink-arg=-fsanitize=thread";

/// A benchmarked program's directory in the cache, locked against other runs of the benchmark.
pub struct Workspace<'a> {
    subject: &'a Subject,
    directory: PathBuf,
    _lock: File,
}

impl<'a> Workspace<'a> {
    pub fn open(subject: &'a Subject, cache: &Path) -> Fallible<Workspace<'a>> {
        let directory = cache.join(subject.program.name);
        fs::create_dir_all(&directory)?;
        let lock = File::create(directory.join("lock"))?;
        lock.lock()?;
        Ok(Workspace {
            subject,
            directory,
            _lock: lock,
        })
    }

    /// The program, freshly linked. It is built first if its objects are not in the cache.
    pub fn linked(&self, toolchain: Toolchain) -> Fallible<PathBuf> {
        let directory = self.directory.join(toolchain.name());
        let saved = directory.join("objects");
        if !Link::is_saved(&saved) {
            eprintln!("building {} for {}", self.subject.name, toolchain.name());
            let tree = self.tree(toolchain)?;
            self.build(&tree, toolchain)?.save(&tree, &saved)?;
        }
        let program = directory.join(self.file_name());
        Link::repeat(&saved, toolchain, &program)?;
        Ok(program)
    }

    fn file_name(&self) -> &'static str {
        let file = self.subject.program.file;
        file.rsplit_once('/').map_or(file, |(_, name)| name)
    }

    /// The toolchain's build tree, copied from the sources on first use.
    fn tree(&self, toolchain: Toolchain) -> Fallible<PathBuf> {
        let tree = self.directory.join(format!("tree-{}", toolchain.name()));
        if !tree.exists() {
            let partial = tree.with_extension("partial");
            super::empty_directory(&partial)?;
            run_quietly(Command::new("cp").arg("-aT").arg(self.source()?).arg(&partial))?;
            fs::rename(partial, &tree)?;
        }
        Ok(tree)
    }

    fn source(&self) -> Fallible<PathBuf> {
        let program = self.subject.program;
        if self.subject.origin == Origin::Crate {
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

    /// Runs the build and returns its link step.
    fn build(&self, tree: &Path, toolchain: Toolchain) -> Fallible<Link> {
        let record = tree.join("link.record");
        fs::write(&record, "")?;
        let mut environment = vec![("VERDICT_LINK", record.clone())];
        if self.subject.origin == Origin::Crate {
            environment.push(("CARGO_TARGET_DIR", tree.join("target")));
            match toolchain {
                Toolchain::Deadheat(dist) => environment.push(("RUSTC_WRAPPER", dist.join("bin/deadheat-rustc"))),
                Toolchain::ThreadSanitizer => {
                    environment.extend([("RUSTC_BOOTSTRAP", "1".into()), ("RUSTFLAGS", RUST_TSAN_FLAGS.into())]);
                }
            }
            steps::run(tree, &environment, &format!("touch src/lib.rs; {CARGO_BUILD}"), "build")?;
            return Link::from_rustc(&fs::read_to_string(record)?, tree);
        }
        environment.extend([
            ("CC", self.wrapper("cc", "CC")?),
            ("CXX", self.wrapper("c++", "CXX")?),
            ("CASES", layout::root().join("cases/real")),
            ("VERDICT_CC", toolchain.program(Driver::C)),
            ("VERDICT_CXX", toolchain.program(Driver::Cxx)),
            ("VERDICT_OPTION", toolchain.options().join(" ").into()),
            ("VERDICT_PROGRAM", self.file_name().into()),
        ]);
        steps::run(tree, &environment, self.subject.program.build, "build")?;
        let record = fs::read_to_string(record)?;
        let words: Vec<&str> = record.split_terminator('\0').collect();
        let [directory, driver, arguments @ ..] = words.as_slice() else {
            return Err(format!("the build did not link {}; remove {}", self.file_name(), tree.display()).into());
        };
        Ok(Link {
            directory: directory.into(),
            driver: if *driver == "CC" { Driver::C } else { Driver::Cxx },
            arguments: arguments.iter().map(|word| (*word).to_owned()).collect(),
        })
    }

    fn wrapper(&self, name: &str, driver: &str) -> Fallible<PathBuf> {
        let path = self.directory.join(name);
        if !path.exists() {
            fs::write(&path, COMPILER_WRAPPER.replace("@DRIVER@", driver))?;
            fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
        }
        Ok(path)
    }
}
