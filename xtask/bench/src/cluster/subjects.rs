//! Builds the test suite and the program to scan with which the Slurm cluster is checked.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::layout::{self, part};
use crate::process;

/// The directories of `cases/c` whose programs are the suite's tests.
const CASES: [&str; 5] = ["barrier", "cond", "deadlock", "mutex", "rwlock"];
/// The number of driver modules in the generated program that is scanned.
const DRIVERS: usize = 9;

const CORE: &str = "
#include <pthread.h>
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
void enter(void) { pthread_mutex_lock(&lock); }
void leave(void) { pthread_mutex_unlock(&lock); }
";

/// The C source of one driver module of the scanned program. One of its functions forgets to take the lock.
const DRIVER: &str = "
void enter(void), leave(void);
static int users_NUMBER;
void entry_open_NUMBER(void) { enter(); users_NUMBER++; leave(); }
void entry_close_NUMBER(void) { enter(); users_NUMBER--; leave(); }
void entry_clear_NUMBER(void) { enter(); users_NUMBER = 0; leave(); }
void entry_reset_NUMBER(void) { users_NUMBER = 1; }
";

fn compiler(directory: &Path) -> Command {
    let mut compiler = Command::new(layout::dist().join(part::TOOL));
    compiler
        .args(["cc", "-g", "-O1", "-pthread", "-w"])
        .current_dir(directory);
    compiler
}

/// Builds a suite, and returns the arguments that test it. With `--runs`, its work does not depend on the machine's load.
pub fn suite(directory: &Path) -> Result<Vec<String>, Box<dyn Error>> {
    fs::create_dir_all(directory.join("tests"))?;
    let mut tests = Vec::new();
    for group in CASES {
        for entry in fs::read_dir(layout::root().join("cases/c").join(group))? {
            let source = entry?.path();
            let text = fs::read_to_string(&source)?;
            let needs_nothing = text
                .lines()
                .all(|line| !line.starts_with("//@") || line.starts_with("//@ expect"));
            if let Some(name) = source.file_stem().filter(|_| needs_nothing) {
                let test = format!("tests/{group}-{}", name.display());
                process::output(compiler(directory).arg(&source).args(["-o", &test]))?;
                tests.push(test);
            }
        }
    }
    tests.sort();
    Ok([vec!["test".into(), "--runs=20".into()], tests].concat())
}

/// Builds the objects of a program with a core and drivers, and returns the arguments that scan them.
pub fn scan(directory: &Path) -> Result<Vec<String>, Box<dyn Error>> {
    let drivers = (0..DRIVERS).map(|number| {
        (
            format!("drivers/{number}"),
            DRIVER.replace("NUMBER", &number.to_string()),
        )
    });
    for (name, text) in drivers.chain([("core/lock".into(), CORE.into())]) {
        let source = directory.join(&name).with_extension("c");
        fs::create_dir_all(source.parent().unwrap_or(directory))?;
        fs::write(&source, text)?;
        process::output(
            compiler(directory)
                .arg("-c")
                .arg(&source)
                .args(["-o", &format!("{name}.o")]),
        )?;
    }
    let words = ["scan", "--no-cache", "--entry=entry_*", "--core=core", "drivers"];
    Ok(words.map(String::from).into())
}
