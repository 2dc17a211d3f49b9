//! `replay`: a stored execution again, and whether it is the same.

use super::arguments::Replay as Arguments;
use super::interrupt::interrupts;
use super::{bundle, stdin};
use super::refusal::{failed, misused};
use deadheat_campaign::Store;
use deadheat_campaign::confirm::replay::Repetition;
use deadheat_campaign::confirm::{Client, Oracle, Outcome, Program, Run, Stage, StageOptions};
use deadheat_campaign::describe::end_of_run;
use deadheat_campaign::input::{Input, hash_file};
use deadheat_campaign::replay::{self, ReplayError};
use deadheat_campaign::report::reading::printable;
use deadheat_campaign::report::{Finding, HarmKind, exit, words};
use deadheat_campaign::shard::merge::has_scan;
use deadheat_campaign::store::{Execution, StoreError, debugging::Debugging, executions::Wanted};
use deadheat_campaign::suite::discovery::TEST_NAME;
use deadheat_campaign::token::{Token, TokenError};
use std::ffi::OsStr;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

/// The wall-clock limit of a run without `--timeout`.
pub const USUAL_LIMIT: Duration = Duration::from_secs(600);

/// Why there is nothing to replay.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Replay(#[from] ReplayError),
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error("there is no {0} in {1}; `deadheat report --suspected` lists what there is")]
    Unknown(String, String),
    #[error("{0} was not shown yet, so there is no execution to repeat; `deadheat confirm {0} -- PROGRAM` tries it")]
    Suspected(String),
    #[error(
        "{0} was observed in a run that cannot be repeated. To check a fix, run the command that found it again. If the program \
         is a server, a client lets deadheat prove the race: deadheat hunt --with CLIENT -- PROGRAM"
    )]
    Observed(String),
    #[error("the warnings of a scan have no run to repeat; `deadheat hunt --scan -- PROGRAM` tries to prove them")]
    OfScan,
    #[error("the input of {0} is not in the store")]
    NoInput(String),
    #[error("{0}")]
    Other(String),
}

/// `deadheat replay`.
pub fn replay(arguments: Arguments) -> ExitCode {
    if arguments.test.is_some() && (bundle::is_file_name(&arguments.id) || arguments.id.starts_with("dh1.")) {
        return misused(&"a token or a bundle is one run; --test is for a finding's id");
    }
    if bundle::is_file_name(&arguments.id) {
        return bundle::replay(&arguments);
    }
    if arguments.dry_run {
        return misused(&"--dry-run is for bundles: deadheat replay --dry-run FILE");
    }
    let token = arguments.id.starts_with("dh1.");
    if token && arguments.program.is_empty() {
        return misused(&"with a token, name the program: deadheat replay TOKEN -- PROGRAM ARGS");
    }
    if !token && arguments.serving.client().is_some() {
        return misused(&"a stored finding is replayed with the client of its hunt; --with is for tokens");
    }
    let found = if token {
        from_token(&arguments)
    } else {
        let program = arguments.program.first().map(|name| name.as_os_str());
        from_store(&arguments.id, arguments.test.as_deref(), arguments.store.as_deref(), program)
    };
    match found.and_then(|(input, execution, finding)| run(&arguments, &input, &execution, finding.as_ref())) {
        Ok(status) => status,
        Err(error) => failed(&error),
    }
}

/// The directory of the store: the given one, or the one beside the given program, or the default.
pub fn store_directory(given: Option<&Path>, program: Option<&Program>) -> PathBuf {
    let beside = || program?.file.parent().map(|d| d.join(".deadheat"));
    let directory = given.map(PathBuf::from).or_else(beside);
    directory.unwrap_or_else(super::last_store::default)
}

/// Why the store has no execution of a finding.
pub fn not_recorded(store: &Store, id: &str) -> Error {
    let directory = store.directory().unwrap_or(Path::new("")).display();
    match store.owners(id) {
        Ok(_) if store.is_observed(id).unwrap_or(false) => Error::Observed(id.into()),
        Ok(owners) if owners.is_empty() && store.directory().is_some_and(has_scan) => Error::OfScan,
        Ok(owners) if owners.is_empty() => Error::Unknown(id.into(), directory.to_string()),
        Ok(_) => Error::Suspected(id.into()),
        Err(error) => error.into(),
    }
}

/// Selects the run in which the test with this name shows a finding.
fn run_of_test(store: &Store, id: &str, name: &str) -> Result<Wanted, Error> {
    let mut others = Vec::new();
    for test in store.tests()?.into_iter().filter(|test| test.input.is_some()) {
        let (program, input) = (Some(test.program), test.input);
        let execution = store.execution(id, Wanted { program, input })?;
        match execution.filter(|execution| execution.program == test.program) {
            Some(_) if test.result.name == name => return Ok(Wanted { program, input }),
            Some(_) => others.push(printable(&test.result.name).to_string()),
            None => {}
        }
    }
    Err(match store.execution(id, None)? {
        None => not_recorded(store, id),
        Some(_) if others.is_empty() => Error::Other(format!("no test has shown {id}; leave out --test")),
        Some(_) => Error::Other(format!("the store has no run of that test for {id}; it has one of {}", others.join(", "))),
    })
}

/// A stored finding whose program is unchanged, at its recorded path or at `program`.
pub fn from_store(
    id: &str,
    test: Option<&str>,
    store: Option<&Path>,
    program: Option<&OsStr>,
) -> Result<(Input, Execution, Option<Finding>), Error> {
    let named = program.and_then(|p| super::python::find(p, vec![]).ok());
    let build = named.as_ref().and_then(|program| hash_file(&program.file).ok());
    let store = Store::read(&store_directory(store, named.as_ref()))?;
    let wanted = test.map_or(Ok(build.into()), |test| run_of_test(&store, id, test))?;
    let execution = store.execution(id, wanted)?.ok_or_else(|| not_recorded(&store, id))?;
    let input = store.input(execution.program, execution.input)?;
    let input = input.ok_or_else(|| Error::NoInput(id.into()))?;
    let input = match (replay::unchanged(&input), &named) {
        (Ok(()), _) => input,
        (Err(_), Some(copy)) if build == Some(input.program) => replay::relocated(input, copy),
        (Err(error), _) => return Err(error.into()),
    };
    if input.has_other_files() {
        anstream::eprintln!("deadheat: a file that the arguments name has changed since: the run may go otherwise");
    }
    if let Some(name) = program {
        same_program(id, name, &input)?;
    }
    let finding = store.shown(id, wanted)?;
    Ok((input, execution, finding))
}

/// Whether the program that the user names is the one that the store tells of.
fn same_program(label: &str, name: &std::ffi::OsStr, input: &Input) -> Result<(), Error> {
    let other = |e: &dyn std::fmt::Display| Error::Other(e.to_string());
    let program = super::python::find(name, vec![]).map_err(|e| other(&e))?;
    match hash_file(&program.file).map_err(|e| other(&e))? == input.program {
        true => Ok(()),
        false => Err(Error::Other(format!(
            "{label} is of {}, not of {}: `deadheat replay {label}` repeats it",
            input.told(),
            name.to_string_lossy()
        ))),
    }
}

fn from_token(arguments: &Arguments) -> Result<(Input, Execution, Option<Finding>), Error> {
    let token = Token::decode(&arguments.id)?;
    let other = |e: &dyn std::fmt::Display| Error::Other(e.to_string());
    let (name, rest) = arguments
        .program
        .split_first()
        .ok_or_else(|| other(&"name the program"))?;
    let mut program = super::python::find(name, rest.to_vec()).map_err(|e| other(&e))?;
    program.stdin = stdin::capture(arguments.stdin.as_deref()).map_err(|e| other(&e))?;
    // A suite gives this variable to tests that have the same command, and it is then a part of their input.
    if let Some(test) = std::env::var_os(TEST_NAME) {
        let value = test.as_encoded_bytes().to_vec();
        program.chosen.variables.push((TEST_NAME.into(), Some(value)));
        program.environment.push((TEST_NAME.into(), test));
    }
    let input = Input::of(&program, arguments.setup.clone()).map_err(|e| other(&e))?;
    let input = input.served(arguments.serving.client(), !arguments.serving.no_follow);
    let execution = replay::of_token(&token, &input)?;
    Ok((input, execution, None))
}

fn run(
    arguments: &Arguments,
    input: &Input,
    execution: &Execution,
    finding: Option<&Finding>,
) -> Result<ExitCode, Error> {
    let interrupted = interrupts();
    let options = |isolate| StageOptions {
        isolate,
        setup: input.setup.clone(),
        client: input.client.clone(),
        oracle: Oracle::default(),
        follow: input.follow,
        limit: arguments.timeout.unwrap_or(USUAL_LIMIT),
        interrupted: interrupted.clone(),
        host: None,
    };
    let stage_of = |program, isolate| Stage::new(program, options(isolate)).map_err(|e| Error::Other(e.to_string()));
    let stage = |isolate| stage_of(input.program_as_recorded(), isolate);
    if arguments.gdb {
        let debugging = Debugging::prepare(&stage(!arguments.no_isolation)?, execution, finding);
        return debug(
            &debugging.map_err(ReplayError::Run)?,
            &stage(false)?,
            &input.setup,
            &input.client,
        );
    }
    let mut stage = stage(!arguments.no_isolation)?;
    let mut again = replay::again(&stage, execution)?;
    let varies = finding.is_some_and(|finding| finding.varies);
    // The run may depend on a withheld variable for which it got a filler.
    if !again.by_policy.same() && !varies && input.program().environment != stage.program.environment {
        stage = stage_of(input.program(), !arguments.no_isolation)?;
        again = replay::again(&stage, execution)?;
    }
    let shown = again.by_policy.run();
    print_output(shown);
    if let Some(finding) = finding {
        anstream::eprintln!(
            "deadheat: {} is of {}: {}",
            arguments.id,
            input.told(),
            words::summary(finding)
        );
    }
    let name = if arguments.id.starts_with("dh1.") {
        "the execution"
    } else {
        arguments.id.as_str()
    };
    match Outcome::of(shown) {
        Outcome::Exit(0) if shown.is_excused() => anstream::eprintln!("deadheat: {name}: the test does not fail"),
        _ => anstream::eprintln!("deadheat: {name}: {}", end_of_run(shown)),
    }
    for freed_use in &shown.records.baseline_uses {
        let told = deadheat_campaign::confirm::freed_use::told(freed_use);
        anstream::eprintln!("deadheat: {name}: as in ordinary runs, {told}");
    }
    let harm = finding.and_then(|f| f.harm.as_ref());
    if harm.is_some_and(|harm| harm.kind == HarmKind::Check) && shown.judgement.is_none() {
        anstream::eprintln!(
            "deadheat: {name}: this run's output is what the hunt rejected; a replay does not check it again"
        );
    }
    if let Some(misuse) = finding.and_then(|f| f.misuse.as_ref()) {
        let label = misuse.thread.label();
        if shown.records.misuses.iter().any(|m| m.kind == misuse.kind) {
            anstream::eprintln!("deadheat: {name}: {label} {}", misuse.what);
        } else {
            anstream::eprintln!("deadheat: {name}: this run does not show that {label} {}", misuse.what);
        }
    }
    if let Some(finding) = finding.filter(|f| f.varies) {
        return Ok(of_varying(name, finding, &again, execution));
    }
    let mut same = tell("from its seed", &again.by_policy, execution.schedule_hash);
    if let Some(by_schedule) = &again.by_schedule {
        let how = format!("following its {} recorded switches", execution.switches.len());
        same &= tell(&how, by_schedule, execution.schedule_hash);
    }
    if !same {
        super::variables::warn_of_missing(input);
    }
    Ok(if same {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(exit::FAILED)
    })
}

/// Runs an execution in gdb, on a stage without isolation.
pub fn debug(
    debugging: &Debugging,
    stage: &Stage,
    setup: &Option<String>,
    client: &Option<Client>,
) -> Result<ExitCode, Error> {
    if !debugging.can_step() {
        anstream::eprintln!(
            "deadheat: this run repeats only with race detection on, where breakpoints and `next` fail; use `deadheat step N`"
        );
    }
    if let Some(command) = setup {
        let command = printable(command);
        anstream::eprintln!("deadheat: gdb uses the real files, so run the setup command yourself first: {command}");
    }
    if let Some(client) = client {
        let command = printable(&client.command);
        anstream::eprintln!("deadheat: under gdb, start the client yourself once the program is ready: {command}");
    }
    let status = debugging.start(stage).map_err(|e| Error::Other(e.to_string()))?;
    Ok(if status.success() {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(exit::FAILED)
    })
}

/// Prints what the program and its client wrote.
pub fn print_output(run: &Run) {
    let _ = std::io::stdout().write_all(&run.stdout.kept);
    let _ = std::io::stderr().write_all(&run.stderr.kept);
    for line in run.client.iter().flat_map(|client| client.output.lines()) {
        anstream::eprintln!("client: {line}");
    }
}

/// If a finding's runs vary with another process, what counts is that the two accesses meet again, or that the run fails again.
fn of_varying(name: &str, finding: &Finding, again: &replay::Again, execution: &Execution) -> ExitCode {
    let runs = [Some(&again.by_policy), again.by_schedule.as_ref()];
    for (how, repetition) in ["from its seed", "following its recorded switches"].iter().zip(runs) {
        let Some(repetition) = repetition else { continue };
        tell(how, repetition, execution.schedule_hash);
        if replay::pair_shown(execution, repetition.run()) {
            let how = match repetition.run().records.meetings.is_empty() {
                true => "nothing ordered these accesses",
                false => "both threads were paused at these accesses",
            };
            anstream::eprintln!("deadheat: {name}: {how} again");
            return ExitCode::SUCCESS;
        }
        if finding.accesses.is_empty() && finding.harm.is_some() && Outcome::of(repetition.run()).as_harm() == finding.harm {
            anstream::eprintln!("deadheat: {name}: the run failed in the same way again");
            return ExitCode::SUCCESS;
        }
    }
    anstream::eprintln!(
        "deadheat: {name}: not shown in this run: another process was faster or slower than then; try again"
    );
    ExitCode::from(exit::FAILED)
}

/// Says whether a repetition was the same execution.
fn tell(how: &str, repetition: &Repetition, hash: u64) -> bool {
    match repetition {
        Repetition::Same(_) => {
            anstream::eprintln!("deadheat: {how}: repeated exactly, the same schedule (hash {hash:016x})")
        }
        Repetition::Different(run) => match run.records.schedule_hash() {
            Some(other) => {
                anstream::eprintln!("deadheat: {how}: ANOTHER schedule (hash {other:016x}, not {hash:016x})")
            }
            None => anstream::eprintln!("deadheat: {how}: the end of the run was not seen"),
        },
        Repetition::Diverged(_, step, thread) => {
            anstream::eprintln!(
                "deadheat: {how}: DIVERGED at step {step}, where thread T{} could not run",
                thread.0
            );
        }
    }
    repetition.same()
}
