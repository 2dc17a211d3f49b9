//! Replays a stored execution in gdb, with a plan that stops it at each place that a [`Guide`] lists.

use crate::store::Execution;
use crate::store::token::Token;
use deadheat_confirm::{Run, RunError, Stage};
use deadheat_model::{FindingKind, ThreadId};
use deadheat_report::Finding;
use deadheat_report::debugger::{Guide, Position, Stop, Trigger, is_stuck};
use deadheat_wire::plan::{Mode, Plan, ProcessName, StopAt, Targets};
use deadheat_wire::released;
use std::io;
use std::process::ExitStatus;

/// A stored execution, prepared for replay in gdb with the places at which to stop.
pub struct Debugging {
    plan: Plan,
    guide: Guide,
    /// The number of the race or API misuse, among those that the run records, at which to stop.
    number: Option<u32>,
}

impl Debugging {
    /// Decides where gdb stops in `execution`. Runs the program on `stage` if that is needed to find the place, or a plan without
    /// detection.
    pub fn prepare(stage: &Stage, execution: &Execution, finding: Option<&Finding>) -> Result<Debugging, RunError> {
        let mut debugging = Debugging {
            plan: execution.plan.clone(),
            guide: guide(execution, finding),
            number: execution.meeting,
        };
        let ends = |finding: &Finding| is_stuck(finding) || finding.kind == FindingKind::Crash;
        let is_unplaced = finding.is_none_or(|f| debugging.guide.stops[0].trigger == Trigger::End && !ends(f))
            && execution.plan.version > released::OLDEST;
        if !is_unplaced && debugging.can_step() {
            return Ok(debugging);
        }
        let run = stage.executor().repeat(&Plan {
            record_schedule: true,
            ..execution.plan.clone()
        })?;
        if is_unplaced {
            let trigger = trigger(&run, finding.is_none());
            debugging.guide.stops[0] = Stop::at(trigger);
            let misuse = run.records.misuses.first().filter(|_| trigger == Trigger::Misuse);
            debugging.number = misuse.map(|misuse| misuse.number).or(execution.meeting);
        }
        if !debugging.can_step() {
            debugging.plan = without_detection(stage, &execution.plan, &run)?.unwrap_or(debugging.plan);
        }
        Ok(debugging)
    }

    /// Whether breakpoints work. Detection needs a GS base with which Linux lets no debugger write a register.
    pub fn can_step(&self) -> bool {
        !self.plan.mode.detects()
    }

    /// Starts gdb and waits for it to end.
    pub fn start(&self, stage: &Stage) -> io::Result<ExitStatus> {
        let stop_at = |stop: &Stop| match stop.trigger {
            Trigger::Race => Some(self.number.map_or(StopAt::FirstRace, StopAt::Meeting)),
            Trigger::Misuse => self.number.map(StopAt::Misuse),
            Trigger::StaleRead => Some(StopAt::StaleRead),
            Trigger::FreedUse => Some(StopAt::FreedUse),
            Trigger::End => None,
            Trigger::Event(thread, at) if at.resumed => {
                Some(StopAt::Resumption(ProcessName(at.process), ThreadId(thread), at.step))
            }
            Trigger::Event(thread, at) => Some(StopAt::Step(ProcessName(at.process), ThreadId(thread), at.step)),
        };
        let stops: Vec<_> = self.guide.stops.iter().map(stop_at).collect();
        stage
            .executor()
            .debug(&self.plan, &stops, &serde_json::to_string(&self.guide)?)
    }
}

/// A plan without detection under which the program repeats `run`, if there is one.
fn without_detection(stage: &Stage, plan: &Plan, run: &Run) -> Result<Option<Plan>, RunError> {
    let result = |run: &Run| {
        (
            run.records.schedule_hash(),
            run.end,
            run.records.misuses.len(),
            run.records.freed_uses.len(),
        )
    };
    for mode in [Mode::Schedule, Mode::Confirm(Targets::default())] {
        let plan = Plan {
            mode,
            functions: None,
            ..plan.clone()
        };
        if result(&stage.executor().repeat(&plan)?) == result(run) {
            return Ok(Some(plan));
        }
    }
    Ok(None)
}

fn guide(execution: &Execution, finding: Option<&Finding>) -> Guide {
    let token = finding.and_then(|finding| Token::decode(finding.replay.as_ref()?).ok());
    let is_traced = token.is_some_and(|token| token.schedule_hash == execution.schedule_hash);
    let mut guide = Guide::new(finding, is_traced);
    // The first release's runtime stops only at races and misuses.
    if execution.plan.version == released::OLDEST && guide.stops[0].trigger == Trigger::FreedUse {
        guide.stops[0] = guide.stops[1].clone();
    }
    guide
}

/// Chooses where gdb stops: the likely cause of what `run` shows. Races and misuses count only if `may_be_any`, that is, no finding is
/// known.
fn trigger(run: &Run, may_be_any: bool) -> Trigger {
    let records = &run.records;
    let preemption = records.switches.iter().rfind(|switch| switch.preempts);
    if may_be_any && !(records.meetings.is_empty() && records.unordered.is_empty()) {
        Trigger::Race
    } else if records.weak.as_ref().is_some_and(|weak| !weak.choices.is_empty()) {
        Trigger::StaleRead
    } else if records.deadlock.is_some() || records.hang.is_some() {
        Trigger::End
    } else if !records.freed_uses.is_empty() {
        Trigger::FreedUse
    } else if may_be_any && !records.misuses.is_empty() {
        Trigger::Misuse
    } else {
        preemption.map_or(Trigger::End, |switch| {
            let position = Position {
                process: switch.process.0,
                step: switch.step,
                resumed: records
                    .switches
                    .iter()
                    .any(|later| (later.process, later.to) == (switch.process, switch.of) && later.step > switch.step),
            };
            Trigger::Event(switch.of.0, position)
        })
    }
}
