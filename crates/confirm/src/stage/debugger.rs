//! Runs the program in gdb, on the terminal and the real file system.
//!
//! Each place at which the user can stop has a plan of its own, at which the runtime raises SIGTRAP. The scripts in
//! `debugger/` go to a place by starting the program again with that plan, and hide the runtime's frames.

use super::Executor;
use deadheat_wire::plan::{PLAN_VARIABLE, Plan, RECORD_VARIABLE, StopAt};
use deadheat_wire::released;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, ExitStatus};
use std::{fs, io};

/// The name of the Python package with the gdb scripts, which is written into the run's directory.
const GDB_PYTHON_PACKAGE: &str = "deadheat_gdb";
const GDB_PYTHON_MODULES: [(&str, &str); 7] = [
    ("__init__.py", include_str!("debugger/__init__.py")),
    ("console.py", include_str!("debugger/console.py")),
    ("frames.py", include_str!("debugger/frames.py")),
    ("guide.py", include_str!("debugger/guide.py")),
    ("session.py", include_str!("debugger/session.py")),
    ("stepping.py", include_str!("debugger/stepping.py")),
    ("threads.py", include_str!("debugger/threads.py")),
];
const GDB_STARTUP_SCRIPT: &str = "import os, sys
sys.path.insert(0, os.path.dirname(__file__))
import deadheat_gdb.session
deadheat_gdb.session.main()
";

impl Executor<'_> {
    /// Starts gdb on the program under `plan`, and waits for it to end. `stops` are the points of the run at which the user can stop, and
    /// `guide` is the JSON that describes them to the gdb scripts.
    pub fn run_in_gdb(&self, plan: &Plan, stops: &[Option<StopAt>], guide: &str) -> io::Result<ExitStatus> {
        if let Some((name, _)) = self.program.chosen.files.first() {
            let (name, kind) = crate::run::restored::parse(name);
            let name = name.display();
            if kind != crate::run::restored::Kind::Replacement {
                return Err(io::Error::other(format!(
                    "gdb runs the program on the real files, and `{name}` has changed since the test command ran the program; \
                     make a bundle (deadheat bundle) and replay that with --gdb"
                )));
            }
            return Err(io::Error::other(format!(
                "gdb runs the program on the real files, and the input changes `{name}`; write it out (deadheat explore \
                 --export DIR) and hunt with that file first"
            )));
        }
        let directory = self.scratch.run()?;
        // A debugger knows threads as the kernel does.
        let mut plan = Plan { ..self.given(plan) };
        plan.extension.second.is_debugged = plan.version >= released::FIRST_VERSION_WITH_V25_SETTINGS;
        self.files(&directory, Some(&plan), None)?;
        self.copy_files(&directory)?;
        let plan = released::decode_plan(&fs::read(directory.join("plan"))?);
        let plan = plan.map_err(|error| io::Error::other(error.to_string()))?;
        for (index, &stop_at) in stops.iter().enumerate() {
            let plan = Plan {
                stop_at,
                trace: plan.trace || matches!(stop_at, Some(StopAt::Step(..) | StopAt::Resumption(..))),
                ..plan.clone()
            };
            fs::write(directory.join(format!("plan-{index}")), plan.encode())?;
        }
        fs::write(directory.join("guide.json"), guide)?;

        let mut gdb = Command::new("gdb");
        gdb.arg("-q");
        for (name, file) in [(PLAN_VARIABLE, "plan"), (RECORD_VARIABLE, "record"), ("TMPDIR", "tmp")] {
            let path = directory.join(file);
            gdb.arg("-ex").arg(format!("set environment {name} {}", path.display()));
        }
        // With `--args` there would be no place for the redirection.
        let mut arguments = b"set args".to_vec();
        arguments.extend(
            self.program
                .args
                .iter()
                .flat_map(|argument| shell_quoted_argument(argument)),
        );
        arguments.extend(
            b" <"
                .iter()
                .copied()
                .chain(shell_quoted_argument(self.stdin.path().as_os_str())),
        );
        gdb.arg("-ex").arg(OsStr::from_bytes(&arguments));
        fs::create_dir(directory.join(GDB_PYTHON_PACKAGE))?;
        for (name, module) in GDB_PYTHON_MODULES {
            fs::write(directory.join(GDB_PYTHON_PACKAGE).join(name), module)?;
        }
        fs::write(directory.join("start.py"), GDB_STARTUP_SCRIPT)?;
        gdb.arg("-x").arg(directory.join("start.py"));
        gdb.arg("--args").arg(&self.program.file);
        gdb.env_clear().envs(self.program.environment.iter().cloned());
        let status = gdb.current_dir(&self.program.directory).status();
        status.map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => io::Error::other("gdb is not installed (apt-get install gdb)"),
            _ => error,
        })
    }
}

/// Quotes a word for the shell with which gdb starts the program, and puts a space before it.
fn shell_quoted_argument(word: &OsStr) -> Vec<u8> {
    [b" ", &*shlex::bytes::try_quote(word.as_bytes()).unwrap_or_default()].concat()
}
