//! Recognises a CMake, Meson or Make project by its source directory, and builds it in a directory of deadheat's own.

mod configured;
mod copy;

use super::refusal::Refusal;
use crate::driver::{self, PROJECT_BUILD, PROJECT_COPY};
use deadheat_campaign::report::reading::printable;
use serde::{Deserialize, Serialize};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The file in the build directory that says how it was configured.
const SETTINGS: &str = "settings.json";
const MAKEFILES: [&str; 3] = ["GNUmakefile", "makefile", "Makefile"];

/// A build system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kind {
    /// It has `CMakeLists.txt`.
    CMake,
    /// It has `meson.build`.
    Meson,
    /// It has a makefile, or a script that writes one.
    Make,
}

/// A project, and all that its build depends on apart from the sources. If any of it changes, the build starts again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Project {
    /// Its build system.
    pub kind: Kind,
    source: OsString,
    /// The user's arguments for `cmake`, `meson setup` or `make`.
    arguments: Vec<OsString>,
    /// The path of deadheat, its size and its time of modification.
    tool: String,
}

impl Project {
    /// The project whose top directory this is.
    pub fn recognise(source: &Path, arguments: &[OsString]) -> Option<Project> {
        let has = |name: &str| source.join(name).is_file();
        let kind = match () {
            () if has("CMakeLists.txt") => Kind::CMake,
            () if has("meson.build") => Kind::Meson,
            () if MAKEFILES.into_iter().chain(["configure", "configure.ac"]).any(has) => Kind::Make,
            () => return None,
        };
        let tool = std::env::current_exe().unwrap_or_default();
        let identity = tool.metadata().ok().map(|file| (file.len(), file.modified().ok()));
        Some(Project {
            kind,
            source: source.into(),
            arguments: arguments.into(),
            tool: format!("{} {identity:?}", tool.display()),
        })
    }

    /// The project that deadheat has built this program for, with the arguments of that build.
    pub fn of_program(program: &Path) -> Option<Project> {
        let own = program.ancestors().find(|above| above.ends_with(PROJECT_BUILD))?;
        Project::recognise(own.parent()?, &Project::configured_in(own)?.arguments)
    }

    fn configured_in(directory: &Path) -> Option<Project> {
        serde_json::from_slice(&fs::read(directory.join(SETTINGS)).ok()?).ok()
    }

    /// Its source directory.
    pub fn source(&self) -> &Path {
        self.source.as_ref()
    }

    /// The build directory. For Make it is a copy of the sources.
    pub fn directory(&self) -> PathBuf {
        let name = if self.kind == Kind::Make { PROJECT_COPY } else { "build" };
        self.source().join(PROJECT_BUILD).join(name)
    }

    /// Brings the build up to date. A Make project is only copied and configured; the result is the command that builds and
    /// runs its tests.
    pub fn build(&self) -> Result<Option<Vec<OsString>>, Refusal> {
        let directory = self.directory();
        let not_written =
            |error: io::Error| Refusal::Failed(format!("{} cannot be prepared: {error}", directory.display()));
        let _lock = self.claim().map_err(not_written)?;
        let kind = format!("{:?}", self.kind);
        let shown = directory.strip_prefix(self.source()).unwrap_or(&directory).display();
        anstream::eprintln!("deadheat: building this {kind} project in {shown}");
        match self.kind {
            Kind::CMake => configured::cmake(self).map(|()| None),
            Kind::Meson => configured::meson(self).map(|()| None),
            Kind::Make => {
                copy::update(self.source(), &directory).map_err(not_written)?;
                self.make_command().map(Some)
            }
        }
    }

    /// Builds the tests again after a change. Only the test target of a makefile is known to build them, and it runs them too.
    pub fn rebuild(&self, program: &Path) -> Result<(), Refusal> {
        let Some(words) = self.build()? else { return Ok(()) };
        let result = self.run(self.command(&words[0]).args(&words[1..]));
        // A test may fail for another bug. The old program was removed with the change.
        if program.exists() { Ok(()) } else { result }
    }

    /// Locks the directory, and empties it if it has other settings.
    fn claim(&self) -> io::Result<File> {
        let own = self.source().join(PROJECT_BUILD);
        fs::create_dir_all(&own)?;
        let lock = File::create(own.join("lock"))?;
        lock.lock()?;
        if Project::configured_in(&own).as_ref() != Some(self) {
            fs::write(own.join(".gitignore"), "*\n")?;
            if self.directory().exists() {
                fs::remove_dir_all(self.directory())?;
            }
            fs::write(own.join(SETTINGS), serde_json::to_vec(self)?)?;
        }
        fs::create_dir_all(self.directory())?;
        Ok(lock)
    }

    fn make_command(&self) -> Result<Vec<OsString>, Refusal> {
        let directory = self.directory();
        if !MAKEFILES.iter().any(|name| directory.join(name).is_file()) {
            if !directory.join("configure").exists() {
                self.configure(self.command("autoreconf").arg("--install"))?;
            }
            self.configure(&mut self.command(directory.join("configure")))?;
        }
        // The status says only that this target does not exist. No recipe runs.
        let mut database = self.command("make");
        database.args(["-pRrq", ":"]).args(&self.arguments).env("LC_ALL", "C");
        let database = self.output(&mut database)?;
        let target = test_target(&database).ok_or_else(|| {
            Refusal::Usage(
                "the makefile has no target `test`, `check` or `tests`. Name the command that builds and runs the tests: \
                 deadheat test --command 'make && ./run-tests'"
                    .into(),
            )
        })?;
        let words = ["make", "-k", target].map(OsString::from);
        Ok([&words[..], &self.arguments].concat())
    }

    /// A command in the build directory, with deadheat's compilers.
    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.envs(driver::build_variables()).stdin(Stdio::null());
        command.current_dir(self.directory());
        command
    }

    /// Runs a step of the build.
    fn run(&self, command: &mut Command) -> Result<(), Refusal> {
        run_step(command, "the build failed, so nothing was tested".into())
    }

    /// Runs a step that configures the build.
    fn configure(&self, command: &mut Command) -> Result<(), Refusal> {
        let options = match self.kind {
            Kind::CMake => "options for cmake go after `--`, as in `deadheat test -- -DNAME=ON`",
            Kind::Meson => "options for `meson setup` go after `--`, as in `deadheat test -- -Dname=true`",
            Kind::Make => "for another way to build it, use `deadheat test --command 'COMMAND'`",
        };
        let name = printable(&command.get_program().to_string_lossy());
        run_step(command, format!("`{name}` failed, so nothing was tested; {options}"))
    }

    /// What a command prints, whatever its status.
    fn output(&self, command: &mut Command) -> Result<String, Refusal> {
        let output = command.output().map_err(|error| not_started(command, &error))?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}

/// Standard output is left to the report.
fn run_step(command: &mut Command, failure: String) -> Result<(), Refusal> {
    let status = command.stdout(io::stderr()).status();
    match status.map_err(|error| not_started(command, &error))?.success() {
        true => Ok(()),
        false => Err(Refusal::Failed(failure)),
    }
}

fn not_started(command: &Command, error: &io::Error) -> Refusal {
    let name = command.get_program().display();
    Refusal::Failed(format!("this project needs `{name}`, which cannot be started: {error}"))
}

/// The target that runs the tests, from the output of `make -p`.
fn test_target(database: &str) -> Option<&'static str> {
    // The prerequisites of a target, and whether it is phony.
    let rule = |target: &str| {
        let mut entries = database
            .split("\n\n")
            .filter(|entry| !entry.contains("# Not a target:"));
        entries.find_map(|entry| {
            let needs = entry
                .lines()
                .find_map(|line| line.strip_prefix(target)?.strip_prefix(':'))?;
            Some((needs, entry.contains("Phony target")))
        })
    };
    match (rule("test"), rule("check")) {
        // `check` may be a linter, and `test` may be only the name of the program.
        (Some((_, true)), Some((needs, _))) if !needs.split(' ').any(|name| name == "test") => Some("test"),
        (_, Some(_)) => Some("check"),
        (Some(_), None) => Some("test"),
        (None, None) => rule("tests").map(|_| "tests"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_target_that_runs_the_tests_is_chosen() {
        let phony = "\n#  Phony target (prerequisite of .PHONY).";
        for (database, target) in [
            (format!("check: test{phony}\n\ntest: test.o"), Some("check")),
            (format!("check: all test{phony}\n\ntest: runner{phony}"), Some("check")),
            (format!("check:{phony}\n\ntest: runner{phony}"), Some("test")),
            ("# Not a target:\ntest:\n\ntest.o: test.c".into(), None),
        ] {
            assert_eq!(super::test_target(&database), target, "{database}");
        }
    }
}
