//! The interface through which a session gets the programs and inputs to test.

use crate::options::HuntError;
use deadheat_confirm::Program;
use deadheat_model::SiteId;
use deadheat_report::finding::ChosenInput;
use deadheat_report::stats::Exploration;
use deadheat_report::{Finding, Notice, Remaining, Stop};
use std::sync::Arc;

/// A source of inputs for one program.
pub trait InputSource {
    /// The next thing for the session to do; none at the end. Returns soon after the budget is over.
    fn next_item(&mut self) -> Result<Option<HuntRequestOrFindings>, HuntError>;

    /// Receives the findings of the hunt that used the input yielded last.
    fn on_hunt_finished(&mut self, _findings: &[Finding]) {}

    /// Returns a summary of what the source did. Called once, even if the session ends before the source is exhausted.
    fn finish(&mut self) -> Result<InputSourceSummary, HuntError>;

    /// The stop reason to report if the budget or an interrupt ended the session with `left` inputs untested.
    fn stop_reason(&self, left: u32, interrupted: bool) -> Stop;
}

/// An item that a source of inputs gives to the session.
#[derive(Debug)]
pub enum HuntRequestOrFindings {
    /// An input to test in a hunt.
    Hunt(Box<HuntRequest>),
    /// Findings that the source proved itself.
    Proven(Vec<Finding>),
}

/// The request for one hunt: a program, its input, and the limits of that hunt.
#[derive(Debug)]
pub struct HuntRequest {
    /// The program to run, with its input.
    pub program: Program,
    /// How findings name the input; none for the user's own command line.
    pub input: Option<ChosenInput>,
    /// The hunt gets 1/N of the remaining budget, where N is this number.
    pub budget_divisor: u32,
    /// If set, races are detected only in these functions.
    pub functions: Option<Arc<[SiteId]>>,
    /// The maximum number of random schedules, unless the user gave a number.
    pub max_random_schedules: Option<u32>,
    /// If set, the static warnings that the hunt tries to prove, instead of all warnings of the session.
    pub warnings: Option<Arc<[Finding]>>,
    /// Whether later inputs may skip the work that this hunt did, and not only what it proved.
    pub shares_work: bool,
    /// Whether this hunt searches in full, skipping only what earlier inputs proved.
    pub searches_in_full: bool,
    /// The input was generated, so the program may reject it in every run. Sets [`crate::options::Options::may_fail`].
    pub may_fail: bool,
}

impl HuntRequest {
    /// Creates a task that uses all of the remaining budget and the session's options.
    pub fn new(program: Program) -> HuntRequest {
        HuntRequest {
            program,
            input: None,
            budget_divisor: 1,
            functions: None,
            max_random_schedules: None,
            warnings: None,
            shares_work: false,
            searches_in_full: false,
            may_fail: false,
        }
    }
}

/// What a source of inputs did besides yielding them.
#[derive(Debug, Default)]
pub struct InputSourceSummary {
    /// The number of inputs that the source listed or explored.
    pub known_inputs: u32,
    /// The number of inputs that the source would still have yielded.
    pub inputs_left: u32,
    /// The number of runs that the source made itself.
    pub runs: u64,
    /// Findings that the source proved itself and has not yielded.
    pub findings: Vec<Finding>,
    /// The source's notices, which the report lists before those of the hunts.
    pub notices: Vec<Notice>,
    /// Other reasons why the session is incomplete.
    pub remaining: Vec<Remaining>,
    /// The statistics of the exploration of inputs, if the source made one.
    pub exploration: Option<Exploration>,
}
