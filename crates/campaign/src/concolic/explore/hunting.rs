//! The hunts with the inputs that brought something: after the exploration, or, if the first finding is enough, as they come.

use super::Explorer;
use crate::options::{Extent, HuntError, Options};
use crate::program::explored_input::told;
use deadheat_confirm::Program;
use deadheat_report::finding::{Finding, Stats};
use deadheat_report::{Stop, Trouble};

/// Inputs that are hunted with; what is beyond is counted.
const MOST: usize = 64;
/// Undirected runs with an input, unless a number is asked for or its run woke a waiting thread: what loses a signal may
/// be rare.
const WALKS: u32 = 40;
/// A hunt while the exploration goes on has the so-manieth part of what is left of the budget.
const MEANWHILE: u32 = 8;

/// What the judge has made of inputs so far.
#[derive(Default)]
pub(super) struct Judged {
    pub findings: Vec<Finding>,
    pub stats: Stats,
    pub trouble: Option<Trouble>,
    /// How many of the inputs with suspicions had their turn.
    pub hunted: usize,
    /// The same of those that end badly.
    pub bad: usize,
}

impl Explorer<'_> {
    fn is_enough(&self) -> bool {
        self.judged.findings.iter().any(|f| self.options.is_enough(f.verdict))
    }

    /// Whether something is proven that ends the exploration. What is new is judged for that.
    pub(super) fn has_enough(&mut self, given: &Program) -> bool {
        if self.options.enough.is_none() {
            return false;
        }
        // What fails here is tried again at the end, and told.
        if self.judged.bad < self.bad.len() {
            let _ = self.at_store(given, |explorer, store| {
                explorer.judge_bad_ends(store, given);
                Ok(())
            });
        }
        while self.how.confirm && self.judged.hunted < self.hunted.len().min(MOST) && !self.is_enough() && !self.stop()
        {
            if !matches!(self.hunt_with_next(given, MEANWHILE), Ok(true)) {
                break;
            }
        }
        self.is_enough()
    }

    /// Hunts with the inputs that have not had their turn; they share what is left of the budget.
    pub(super) fn hunt_with_the_rest(&mut self, given: &Program) -> Result<(), HuntError> {
        if self.hunted.len() > MOST {
            self.notices.push(format!(
                "{} inputs brought suspicions; {MOST} of them were hunted with",
                self.hunted.len()
            ));
        }
        while let left @ 1.. = self.hunted.len().min(MOST) - self.judged.hunted
            && !self.is_enough()
        {
            if !self.hunt_with_next(given, left as u32)? {
                let (left, interrupted) = (left as u32, self.plain.interrupted());
                self.judged.stats.stopped = Some(Stop::ExploredInputsLeftOut { left, interrupted });
                self.notices
                    .push("the next exploration goes on with those suspicions".into());
                break;
            }
        }
        if !self.how.confirm && !self.hunted.is_empty() {
            let told =
                "suspicions are proven by `deadheat hunt --explore`, those of one input by `deadheat hunt --input ID`";
            self.notices.push(told.into());
        }
        if self.how.confirm && self.hunted.is_empty() {
            let told = "no input made anything suspicious under one schedule; `deadheat hunt` tries many, with the given input";
            self.notices.push(told.into());
        }
        if self.is_enough() {
            self.judged.stats.stopped = Some(Stop::FailFast);
        }
        Ok(())
    }

    /// Hunts with the next input, for one of so many parts of what is left of the budget; whether there was time.
    fn hunt_with_next(&mut self, given: &Program, parts: u32) -> Result<bool, HuntError> {
        let budget = self.options.budget;
        let budget = budget.map(|b| b.saturating_sub(self.begun.elapsed()) / parts);
        if budget.is_some_and(|b| b.is_zero()) && self.options.runs.is_none() || self.plain.interrupted() {
            return Ok(false);
        }
        let number = self.hunted[self.judged.hunted];
        let program = self.inputs[number].program.clone();
        let options = Options {
            extent: if self.how.confirm { Extent::Hunt } else { Extent::Detect },
            budget,
            walks: self.options.walks.or(self.wakeless.contains(&number).then_some(WALKS)),
            warnings: self.aims.of(number).into(),
            ..self.options.clone()
        };
        let input = options.input(&program)?;
        let input_told = (number > 0).then(|| told(input.id(), given, &program));
        match (self.hunt)(program, &options) {
            Ok(hunt) => {
                self.judged.trouble = self.judged.trouble.take().or(hunt.trouble);
                add(&mut self.judged.stats, &hunt.report.stats);
                for notice in hunt.report.notices.iter().map(ToString::to_string) {
                    if !self.notices.contains(&notice) {
                        self.notices.push(notice);
                    }
                }
                for mut finding in hunt.report.findings {
                    finding.input = finding.input.or(input_told.clone());
                    merge(&mut self.judged.findings, finding);
                }
            }
            Err(HuntError::Interrupted) => return Ok(false),
            Err(error) => self.notices.push(format!("input {}: {error}", input.id())),
        }
        self.judged.hunted += 1;
        Ok(true)
    }
}

fn add(total: &mut Stats, one: &Stats) {
    total.runs += one.runs;
    total.schedules += one.schedules;
    total.candidates += one.candidates;
    total.settled += one.settled;
    total.inconclusive += one.inconclusive;
    total.stopped = total.stopped.take().or_else(|| one.stopped.clone());
}

/// The stronger verdict stands.
fn merge(all: &mut Vec<Finding>, finding: Finding) {
    match all.iter_mut().find(|f| f.fingerprint == finding.fingerprint) {
        Some(known) if known.verdict >= finding.verdict => {}
        Some(known) => *known = finding,
        None => all.push(finding),
    }
}
