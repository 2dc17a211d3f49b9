//! Where a session gets the programs and inputs to hunt in.

use crate::options::HuntError;
use deadheat_confirm::Program;
use deadheat_model::SiteId;
use deadheat_report::finding::ChosenInput;
use deadheat_report::stats::Exploration;
use deadheat_report::{Finding, Notice, Remaining, Stop};
use std::sync::Arc;

/// A source of inputs for one program.
pub trait Source {
    /// The next thing for the session to do; none at the end. Returns soon after the budget is over.
    fn next(&mut self) -> Result<Option<Item>, HuntError>;

    /// Receives the findings of the hunt with the last input.
    fn hunted(&mut self, _findings: &[Finding]) {}

    /// Called once, also if the session ends before the source does.
    fn finish(&mut self) -> Result<Summary, HuntError>;

    /// Why the session ended, if the budget or an interrupt ended it with this many inputs left.
    fn stopped(&self, left: u32, interrupted: bool) -> Stop;
}

/// What a source yields.
#[derive(Debug)]
pub enum Item {
    /// An input to hunt with.
    Hunt(Box<Task>),
    /// Findings that the source proved itself.
    Proven(Vec<Finding>),
}

/// One program with one input.
#[derive(Debug)]
pub struct Task {
    /// What is run.
    pub program: Program,
    /// How findings name the input; none for the user's own command line.
    pub input: Option<ChosenInput>,
    /// The hunt gets one of this many equal shares of the remaining budget.
    pub shares: u32,
    /// Detect in these functions only.
    pub functions: Option<Arc<[SiteId]>>,
    /// Maximum random schedules, unless the user gave a number.
    pub walks: Option<u32>,
    /// Static warnings to try, in place of all of the session's.
    pub warnings: Option<Arc<[Finding]>>,
    /// Whether later inputs may skip the work that this hunt did, and not only what it proved.
    pub shares_work: bool,
    /// Whether this hunt searches in full, skipping only what earlier inputs proved.
    pub searches_in_full: bool,
    /// See [`crate::options::Options::may_fail`].
    pub may_fail: bool,
}

impl Task {
    /// A hunt with all of the remaining budget and the session's options.
    pub fn new(program: Program) -> Task {
        Task {
            program,
            input: None,
            shares: 1,
            functions: None,
            walks: None,
            warnings: None,
            shares_work: false,
            searches_in_full: false,
            may_fail: false,
        }
    }
}

/// What a source did beside yielding inputs.
#[derive(Debug, Default)]
pub struct Summary {
    /// Inputs that it listed or explored.
    pub known: u32,
    /// Inputs that it would still have yielded.
    pub left: u32,
    /// Runs that it made.
    pub runs: u64,
    /// Findings that it proved and has not yielded.
    pub findings: Vec<Finding>,
    /// They come before those of the hunts.
    pub notices: Vec<Notice>,
    /// Other reasons why the session is incomplete.
    pub remaining: Vec<Remaining>,
    /// The figures of an exploration.
    pub exploration: Option<Exploration>,
}
