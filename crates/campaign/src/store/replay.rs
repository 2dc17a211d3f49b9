//! A stored execution again.

use crate::program::input::{Input, hash_file};
use crate::store::Execution;
use crate::store::token::Token;
use deadheat_confirm::candidate::meetings;
use deadheat_confirm::replay::{Repetition, by_policy, by_schedule};
use deadheat_confirm::{Program, Run, RunError, Stage};
use deadheat_wire::plan::{Mode, PlanError};
use deadheat_wire::released;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Why an execution cannot be run again.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The program is another one now.
    #[error(
        "`{0}` has changed since: the execution was recorded with another build of it. Hunt again, or check a fix with `deadheat verify ID`.\n  If you kept that build, name it: deadheat replay ID -- PROGRAM"
    )]
    Changed(String),
    /// The program is gone.
    #[error("`{0}` cannot be read: {1}\n  If the program was moved, name it: deadheat replay ID -- PROGRAM")]
    Gone(String, std::io::Error),
    /// The token belongs to another program.
    #[error("the token is of another program or build than `{0}`")]
    OtherProgram(String),
    /// The token was made with another input.
    #[error(
        "the token was made with other arguments, other contents of a file that they name, another standard input or another setup command"
    )]
    OtherInput,
    /// The plan is of another version.
    #[error("the plan was made by another version of deadheat: {0}")]
    Plan(PlanError),
    /// A run failed.
    #[error(transparent)]
    Run(#[from] RunError),
}

/// Checks that the stored program is still the one that was run.
pub fn unchanged(input: &Input) -> Result<(), ReplayError> {
    let program = input.program();
    let shown = program.file.display().to_string();
    match hash_file(&program.file) {
        Ok(hash) if hash == input.program => Ok(()),
        Ok(_) => Err(ReplayError::Changed(shown)),
        Err(error) => Err(ReplayError::Gone(shown, error)),
    }
}

/// Points a stored input at another copy of the same build. If the recorded working directory is gone, the copy runs in
/// the current one.
pub fn relocated(input: Input, copy: &Program) -> Input {
    let bytes = |path: &Path| path.as_os_str().as_bytes().to_vec();
    let directory = match input.program().directory {
        recorded if recorded.is_dir() => bytes(&recorded),
        _ => bytes(&copy.directory),
    };
    Input {
        file: bytes(&copy.file),
        directory,
        ..input
    }
}

/// The execution that a token names, for a program and input given by the user.
pub fn of_token(token: &Token, input: &Input) -> Result<Execution, ReplayError> {
    if token.program != input.program {
        return Err(ReplayError::OtherProgram(input.program().file.display().to_string()));
    }
    if !input.may_have_hash(token.input) {
        return Err(ReplayError::OtherInput);
    }
    let plan = released::decode_plan(&token.plan).map_err(ReplayError::Plan)?;
    Ok(Execution {
        program: token.program,
        input: token.input,
        plan,
        switches: Vec::new(),
        schedule_hash: token.schedule_hash,
        meeting: None,
    })
}

/// Both ways of running an execution again: by policy and seed, and by its recorded switches.
#[derive(Clone, Debug)]
pub struct Again {
    /// By policy and seed.
    pub by_policy: Repetition,
    /// By the recorded switches, if they are kept.
    pub by_schedule: Option<Repetition>,
}

/// Runs an execution again, both ways.
pub fn again(stage: &Stage, execution: &Execution) -> Result<Again, ReplayError> {
    let hash = execution.schedule_hash;
    let by_policy = by_policy(stage.executor(), &execution.plan, hash)?;
    let by_schedule = if execution.switches.is_empty() {
        None
    } else {
        Some(by_schedule(
            stage.executor(),
            &execution.plan,
            &execution.switches,
            hash,
        )?)
    };
    Ok(Again { by_policy, by_schedule })
}

/// Whether the two accesses that an execution was directed at met in a repetition, or were unordered in it.
pub fn pair_shown(execution: &Execution, run: &Run) -> bool {
    matches!(&execution.plan.mode, Mode::Confirm(pair) if meetings(pair, run).next().is_some() || deadheat_confirm::candidate::unordered(pair, run).is_some())
}
