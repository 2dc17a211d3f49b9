//! `replay`: a stored execution again, and whether it is the same.

use super::arguments::Replay as Arguments;
use super::hunting::interrupts;
use super::{failed, misused, stdin};
use deadheat_campaign::Store;
use deadheat_campaign::confirm::replay::Repetition;
use deadheat_campaign::confirm::{Oracle, Outcome, Program, Stage, StageOptions};
use deadheat_campaign::describe::ending;
use deadheat_campaign::input::{Input, hash_file};
use deadheat_campaign::replay::{self, ReplayError};
use deadheat_campaign::report::{Finding, HarmKind, exit, words};
use deadheat_campaign::store::{Execution, StoreError};
use deadheat_campaign::token::{Token, TokenError};
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

/// Why there is nothing to replay.
#[derive(Debug, thiserror::Error)]
enum Error {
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
    #[error("the input of {0} is not in the store")]
    NoInput(String),
    #[error("{0}")]
    Other(String),
}

/// `deadheat replay`.
pub fn replay(arguments: Arguments) -> ExitCode {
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
        from_store(&arguments)
    };
    match found.and_then(|(input, execution, finding)| run(&arguments, &input, &execution, finding.as_ref())) {
        Ok(status) => status,
        Err(error) => failed(&error),
    }
}

fn from_store(arguments: &Arguments) -> Result<(Input, Execution, Option<Finding>), Error> {
    let named = arguments.program.first().and_then(|p| Program::find(p, vec![]).ok());
    let build = named.as_ref().and_then(|program| hash_file(&program.file).ok());
    let beside = || named.as_ref()?.file.parent().map(|d| d.join(".deadheat"));
    let directory = arguments
        .store
        .clone()
        .or_else(beside)
        .unwrap_or_else(|| PathBuf::from(".deadheat"));
    let store = Store::read(&directory)?;
    let Some(execution) = store.execution(&arguments.id, build)? else {
        let label = arguments.id.clone();
        return Err(match store.owners(&label)?.is_empty() {
            true => Error::Unknown(label, directory.display().to_string()),
            false => Error::Suspected(label),
        });
    };
    let input = store
        .input(execution.program, execution.input)?
        .ok_or_else(|| Error::NoInput(arguments.id.clone()))?;
    let input = match (replay::unchanged(&input), &named) {
        (Ok(()), _) => input,
        (Err(_), Some(copy)) if build == Some(input.program) => replay::relocated(input, copy),
        (Err(error), _) => return Err(error.into()),
    };
    if input.has_other_files() {
        anstream::eprintln!("deadheat: a file that the arguments name has changed since: the run may go otherwise");
    }
    if let Some(name) = arguments.program.first() {
        same_program(&arguments.id, name, &input)?;
    }
    let finding = store.shown(&arguments.id, build)?;
    Ok((input, execution, finding))
}

/// Whether the program that the user names is the one that the store tells of.
fn same_program(label: &str, name: &std::ffi::OsStr, input: &Input) -> Result<(), Error> {
    let other = |e: &dyn std::fmt::Display| Error::Other(e.to_string());
    let program = Program::find(name, vec![]).map_err(|e| other(&e))?;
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
    let mut program = Program::find(name, rest.to_vec()).map_err(|e| other(&e))?;
    program.stdin = stdin::capture(arguments.stdin.as_deref()).map_err(|e| other(&e))?;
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
    let options = StageOptions {
        isolate: !arguments.no_isolation && !arguments.gdb,
        setup: input.setup.clone(),
        client: input.client.clone(),
        oracle: Oracle::default(),
        follow: input.follow,
        limit: arguments.timeout.unwrap_or(Duration::from_secs(600)),
        deadline: None,
        interrupted: interrupts(),
    };
    let stage = Stage::new(input.program(), options).map_err(|e| Error::Other(e.to_string()))?;
    if arguments.gdb {
        let plan = replay::debugged(execution, finding);
        if let Some(told) = finding.and_then(replay::made_before) {
            anstream::eprintln!("deadheat: {told}");
        }
        if let Some(client) = &input.client {
            anstream::eprintln!(
                "deadheat: under gdb, start the client yourself once the program is ready: {}",
                client.command
            );
        }
        let status = stage.debug(&plan).map_err(|e| Error::Other(e.to_string()))?;
        return Ok(if status.success() {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(exit::FAILED)
        });
    }
    let again = replay::again(&stage, execution)?;
    let shown = again.by_policy.run();
    let _ = std::io::stdout().write_all(&shown.stdout.kept);
    let _ = std::io::stderr().write_all(&shown.stderr.kept);
    for line in shown.client.iter().flat_map(|client| client.output.lines()) {
        anstream::eprintln!("client: {line}");
    }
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
    anstream::eprintln!("deadheat: {name}: {}", ending(&Outcome::of(shown)));
    for seen in stage.freed_uses.told() {
        let told = deadheat_campaign::confirm::freed_use::told(&seen.freed_use);
        anstream::eprintln!("deadheat: {name}: as in ordinary runs, {told}");
    }
    let harm = finding.and_then(|f| f.harm.as_ref());
    if harm.is_some_and(|harm| harm.kind == HarmKind::Check) {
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
    if finding.is_some_and(|f| f.varies) {
        return Ok(of_varying(name, &again, execution));
    }
    let mut same = tell("decided anew from the seed", &again.by_policy, execution.schedule_hash);
    if let Some(by_schedule) = &again.by_schedule {
        let how = format!("following its {} recorded switches", execution.switches.len());
        same &= tell(&how, by_schedule, execution.schedule_hash);
    }
    Ok(if same {
        ExitCode::SUCCESS
    } else {
        ExitCode::from(exit::FAILED)
    })
}

/// Of a finding whose runs vary with their client: what counts is that the two accesses met again.
fn of_varying(name: &str, again: &replay::Again, execution: &Execution) -> ExitCode {
    let runs = [Some(&again.by_policy), again.by_schedule.as_ref()];
    for (how, repetition) in ["decided anew from the seed", "following its recorded switches"]
        .iter()
        .zip(runs)
    {
        let Some(repetition) = repetition else { continue };
        tell(how, repetition, execution.schedule_hash);
        if replay::pair_met(execution, repetition.run()) {
            anstream::eprintln!("deadheat: {name}: both threads stood before these accesses at the same moment again");
            return ExitCode::SUCCESS;
        }
    }
    anstream::eprintln!(
        "deadheat: {name}: not shown in this run: its client was faster or slower than then; try again"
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
