//! Builds the test suite and the program to scan with which the Slurm cluster is checked.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::layout::{self, part};
use crate::process;

/// The directories of `cases/c` whose programs are the suite's tests.
const SUITE_CASE_DIRECTORIES: [&str; 5] = ["barrier", "cond", "deadlock", "mutex", "rwlock"];
/// The number of driver modules in the generated program that is scanned.
const GENERATED_DRIVER_COUNT: usize = 9;

const LOCKING_CORE_C_SOURCE: &str = "
#include <pthread.h>
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
void enter(void) { pthread_mutex_lock(&lock); }
void leave(void) { pthread_mutex_unlock(&lock); }
";

/// The C source of one driver module of the scanned program. One of its functions forgets to take the lock.
const DRIVER_MODULE_C_SOURCE: &str = "
void enter(void), leave(void);
static int users_NUMBER;
void entry_open_NUMBER(void) { enter(); users_NUMBER++; leave(); }
void entry_close_NUMBER(void) { enter(); users_NUMBER--; leave(); }
void entry_clear_NUMBER(void) { enter(); users_NUMBER = 0; leave(); }
void entry_reset_NUMBER(void) { users_NUMBER = 1; }
";

fn deadheat_cc_command(directory: &Path) -> Command {
    let mut compiler = Command::new(layout::dist().join(part::TOOL));
    compiler
        .args(["cc", "-g", "-O1", "-pthread", "-w"])
        .current_dir(directory);
    compiler
}

/// Builds a suite of C test programs, and returns the deadheat arguments that test it. They include `--runs`, so that the work does not
/// depend on the machine's load.
pub fn build_suite_and_test_args(directory: &Path) -> Result<Vec<String>, Box<dyn Error>> {
    fs::create_dir_all(directory.join("tests"))?;
    let mut tests = Vec::new();
    for group in SUITE_CASE_DIRECTORIES {
        for entry in fs::read_dir(layout::root().join("cases/c").join(group))? {
            let source = entry?.path();
            let text = fs::read_to_string(&source)?;
            let needs_nothing = text
                .lines()
                .all(|line| !line.starts_with("//@") || line.starts_with("//@ expect"));
            if let Some(name) = source.file_stem().filter(|_| needs_nothing) {
                let test = format!("tests/{group}-{}", name.display());
                process::output(deadheat_cc_command(directory).arg(&source).args(["-o", &test]))?;
                tests.push(test);
            }
        }
    }
    tests.sort();
    Ok([vec!["test".into(), "--runs=20".into()], tests].concat())
}

/// Builds the object files of a generated program with a core module and driver modules, and returns the `deadheat scan` arguments that
/// analyse them.
pub fn build_objects_and_scan_args(directory: &Path) -> Result<Vec<String>, Box<dyn Error>> {
    let drivers = (0..GENERATED_DRIVER_COUNT).map(|number| {
        (
            format!("drivers/{number}"),
            DRIVER_MODULE_C_SOURCE.replace("NUMBER", &number.to_string()),
        )
    });
    for (name, text) in drivers.chain([("core/lock".into(), LOCKING_CORE_C_SOURCE.into())]) {
        let source = directory.join(&name).with_extension("c");
        fs::create_dir_all(source.parent().unwrap_or(directory))?;
        fs::write(&source, text)?;
        process::output(
            deadheat_cc_command(directory)
                .arg("-c")
                .arg(&source)
                .args(["-o", &format!("{name}.o")]),
        )?;
    }
    let words = ["scan", "--no-cache", "--entry=entry_*", "--core=core", "drivers"];
    Ok(words.map(String::from).into())
}
