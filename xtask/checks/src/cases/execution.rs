//! One case at one level: built with the tool's driver, hunted in a scratch directory with each seed.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::annotation::Expect;
use super::comparison::{Difference, compare, compare_beside_opaque_code};
use super::container::Container;
use super::reported;
use super::selection::Job;
use super::stage::Stage;
use crate::layout;

/// A hunt ends by itself; this only keeps a faulty one from never ending. Cases name their effort, so it selects nothing.
const BUDGET: &str = "10m";

/// The variable that names a library to preload into hunts.
pub const PRELOAD: &str = "CASES_PRELOAD";

/// The variable that tells the tool which clang to use.
pub const CLANG: &str = "DEADHEAT_CLANG";

/// More seeds than one hunt takes, so that hunts do not share them.
const SEEDS_OF_A_HUNT: u64 = 1000;

/// What came of a hunt with one seed, or of the build before it.
#[derive(Debug)]
pub struct Verdict {
    seed: Option<u64>,
    result: Result<Vec<Difference>, String>,
}

impl Verdict {
    /// Whether all was as wanted.
    pub fn holds(&self) -> bool {
        matches!(&self.result, Ok(differences) if differences.is_empty())
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seed = self.seed.map_or(String::new(), |seed| format!("seed {seed}, "));
        match &self.result {
            Ok(differences) => differences.iter().try_for_each(|d| writeln!(f, "     {seed}{d}")),
            Err(error) => writeln!(f, "     {seed}{}", error.trim_end().replace('\n', "\n       ")),
        }
    }
}

/// Builds and hunts; the verdicts are one for each seed, or one alone if the build failed.
pub fn run(job: &Job<'_>, tool: &Path, container: Option<&Container>) -> Vec<Verdict> {
    let all = container.map_or_else(|| layout::target().join("cases"), Container::scratch);
    let scratch = all.join(&job.case.name).join(job.variant());
    let program = match build(job, tool, &scratch) {
        Ok(program) => program,
        Err(error) => {
            return vec![Verdict {
                seed: None,
                result: Err(error),
            }];
        }
    };
    let mut verdicts = Vec::new();
    for seed in 0..job.seeds {
        for &stage in job.case.stages.iter().filter(|stage| stage.exists()) {
            // The static stage has no seed.
            if stage == Stage::Scan && seed > 0 {
                continue;
            }
            let result = hunt(job, (tool, container), &program, &scratch, stage, seed);
            verdicts.push(Verdict {
                seed: Some(seed),
                result,
            });
        }
    }
    verdicts
}

fn build(job: &Job<'_>, tool: &Path, scratch: &Path) -> Result<PathBuf, String> {
    job.clang.iter().try_for_each(|clang| require_pass(tool, clang))?;
    let told = |error: std::io::Error| format!("{}: {error}", scratch.display());
    // What an earlier run left would make this one go on from there.
    match fs::remove_dir_all(scratch) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(told(error)),
        _ => fs::create_dir_all(scratch).map_err(told)?,
    }
    let program = scratch.join("program");
    let driver = || {
        let mut command = Command::new(tool);
        command.envs(job.clang.iter().map(|clang| (CLANG, clang)));
        command
    };
    let mut compiler = driver();
    if job.case.path.extension().is_some_and(|e| e == "rs") {
        compiler.args(["rustc", "--edition=2024", "-Cdebuginfo=2"]);
        compiler.arg(format!("-Copt-level={}", job.level.flag().trim_start_matches("-O")));
        for part in &job.case.with {
            let object = scratch.join(part.with_extension("o").file_name().unwrap_or_default());
            let mut c = driver();
            c.args(["cc", "-g", job.level.flag(), "-pthread", "-c"])
                .arg(part)
                .arg("-o")
                .arg(&object);
            built(&mut c)?;
            compiler.arg(format!("-Clink-arg={}", object.display()));
        }
    } else {
        let cxx = job.case.path.extension().is_some_and(|e| e == "cpp");
        let language = if cxx { "c++" } else { "cc" };
        let frontend = job.frontend.map(|name| format!("--frontend={name}"));
        compiler.args([language, "-g", job.level.flag(), "-pthread"]);
        compiler.args(&frontend);
        for name in &job.case.libraries {
            let mut library = driver();
            library.args([language, "-g", job.level.flag(), "-pthread", "-shared", "-fPIC"]);
            library.args(&frontend);
            library.arg(format!("-DLIBRARY_{name}")).arg(&job.case.path);
            library.arg("-o").arg(scratch.join(format!("lib{name}.so")));
            built(&mut library)?;
        }
        if !job.case.libraries.is_empty() {
            compiler.arg("-L").arg(scratch);
            compiler.arg(format!("-Wl,-rpath,{}", scratch.display()));
        }
    }
    compiler
        .args(&job.case.flags)
        .arg(&job.case.path)
        .arg("-o")
        .arg(&program);
    built(&mut compiler).map(|()| program)
}

/// Checks that there is a pass for a clang. Without it the tool would use the ThreadSanitizer interface, and most
/// cases would still pass.
fn require_pass(tool: &Path, clang: &str) -> Result<(), String> {
    let mut compiler = Command::new(tool);
    let output = compiler
        .args(["cc", "-###", "-xc", "/dev/null"])
        .env(CLANG, clang)
        .output();
    let output = output.map_err(|error| format!("{}: {error}", tool.display()))?;
    match String::from_utf8_lossy(&output.stderr) {
        printed if printed.contains("-fpass-plugin=") => Ok(()),
        printed => Err(format!("the pass is not used with {clang}:\n{printed}")),
    }
}

/// Runs a compiler.
fn built(compiler: &mut Command) -> Result<(), String> {
    let output = compiler
        .output()
        .map_err(|error| format!("{}: {error}", compiler.get_program().display()))?;
    match output.status.success() {
        true => Ok(()),
        false => Err(format!("does not build: {}", String::from_utf8_lossy(&output.stderr))),
    }
}

fn hunt(
    job: &Job<'_>,
    (tool, container): (&Path, Option<&Container>),
    program: &Path,
    scratch: &Path,
    stage: Stage,
    seed: u64,
) -> Result<Vec<Difference>, String> {
    let told = |error: std::io::Error| format!("{}: {error}", scratch.display());
    let directory = match stage {
        Stage::Hunt => scratch.join(format!("seed{seed}")),
        _ => scratch.join(format!("seed{seed}-{stage}")),
    };
    fs::create_dir_all(&directory).map_err(told)?;
    let (report, input, log) = (
        directory.join("report.json"),
        directory.join("input"),
        directory.join("log"),
    );
    fs::write(&input, &job.case.stdin).map_err(told)?;
    for (name, contents) in &job.case.files {
        fs::write(directory.join(name), contents).map_err(told)?;
    }
    // A hunt takes seeds from its first on.
    let first = seed * SEEDS_OF_A_HUNT;
    let start = || {
        let mut command = container.map_or_else(|| Ok(Command::new(tool)), |c| c.tool(&directory))?;
        // A backtrace costs a Rust program that panics more than all the rest.
        command.env("RUST_BACKTRACE", "0").current_dir(&directory);
        command.envs(std::env::var_os(PRELOAD).map(|library| ("LD_PRELOAD", library)));
        command.envs(job.checks_in_place.then_some(("DEADHEAT_IN_PLACE", "check")));
        command.envs(job.clang.iter().map(|clang| (CLANG, clang)));
        Ok(command)
    };
    let mut command = start().map_err(told)?;
    command
        .args(stage.command())
        .args(["--format", "json", "-j", "1", "--output"])
        .arg(&report);
    if stage == Stage::Scan {
        command.arg("--no-cache").arg(program);
    } else {
        command
            .args([
                "--suspected",
                "--effort",
                &job.case.effort,
                "--budget",
                BUDGET,
                "--seed",
                &first.to_string(),
                "--store",
            ])
            .arg(directory.join("store"));
        if let Some(client) = &job.case.client {
            command.args(["--with", client]);
        }
        if stage == Stage::Hunt {
            command.args(&job.case.oracle);
        }
        // Pruning must change no finding.
        if stage == Stage::Explore && seed % 2 == 1 {
            command.args(["--prune", "race-safe"]);
        }
        command.arg("--").arg(program).args(&job.case.args);
    }
    let status = command
        .stdin(fs::File::open(&input).map_err(told)?)
        .stdout(Stdio::null())
        .stderr(fs::File::create(&log).map_err(told)?)
        .status()
        .map_err(|error| format!("{}: {error}", tool.display()))?;
    let printed = fs::read_to_string(&log).unwrap_or_default();
    if !job.checks_in_place {
        super::in_place::add(&job.case.name, &printed);
    }
    let failed = |why: String| format!("{why}\n{}", tail(&printed));
    let may_lack_proof = job.case.incomplete.iter().any(|reason| reason == "unproven-failures");
    if !matches!(status.code(), Some(0 | 1)) && !(may_lack_proof && status.code() == Some(3)) {
        return Err(failed(format!("{stage} ended with {status}")));
    }
    let json = fs::read_to_string(&report).map_err(|error| failed(format!("no report: {error}")))?;
    let source = job.case.path.file_name().unwrap_or_default().to_string_lossy();
    let found = reported::read(&json, &source).map_err(|error| failed(format!("unreadable report: {error}")))?;
    let mut differences = match job.opaque {
        true => compare_beside_opaque_code(job.case, stage, &found),
        false => compare(job.case, stage, &found),
    };
    if job.case.is_by_chance && seed > 0 {
        differences.retain(|difference| matches!(difference, Difference::Surplus(_)));
    }
    if stage == Stage::Scan && found.iter().any(|r| r.real) {
        differences.push(Difference::Surplus("a static warning that is called real".into()));
    }
    if stage == Stage::Hunt && job.case.expect == [Expect::None] && !job.opaque {
        let left = reported::remaining(&json).map_err(|error| failed(format!("unreadable report: {error}")))?;
        let unexpected = left.into_iter().filter(|reason| !job.case.incomplete.contains(reason));
        differences.extend(unexpected.map(|reason| Difference::Missing(format!("a complete hunt; left: {reason}"))));
    }
    if stage == Stage::Hunt && job.case.is_exhaustive && !job.opaque && !reported::is_exhaustive(&json) {
        differences.push(Difference::Missing("an exhaustive hunt".into()));
    }
    let shown = found.iter().any(|r| r.real);
    if shown != (status.code() == Some(1)) {
        differences.push(Difference::Surplus(format!(
            "{status} with {}",
            if shown { "a finding" } else { "no finding" }
        )));
    }
    // The kernel orders a client, and processes that share locks, so their replays need not repeat.
    let repeats = job.case.client.is_none() && !job.case.name.contains("/process_shared/");
    if shown && stage == Stage::Hunt && repeats {
        let mut replay = start().map_err(told)?;
        replay.args(["replay", "F1", "--store"]).arg(directory.join("store"));
        let output = replay.stdin(Stdio::null()).output().map_err(told)?;
        if !output.status.success() {
            let log = String::from_utf8_lossy(&output.stderr);
            return Err(format!("the replay ended with {}\n{}", output.status, tail(&log)));
        }
    }
    Ok(differences)
}

fn tail(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(12)..].join("\n")
}
