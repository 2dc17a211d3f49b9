//! Replays a stored execution in gdb, with a plan that stops it at each place that a [`DebuggerScriptInput`] lists.

use crate::store::Execution;
use crate::store::token::Token;
use deadheat_confirm::{Run, RunError, Stage};
use deadheat_model::{FindingKind, ThreadId};
use deadheat_report::Finding;
use deadheat_report::debugger::{DebuggerScriptInput, DebuggerStop, Position, StopTrigger, ends_with_stuck_threads};
use deadheat_wire::plan::{Mode, Plan, ProcessName, StopAt, Targets};
use deadheat_wire::released;
use std::io;
use std::process::ExitStatus;

/// A stored execution, prepared for replay in gdb with the places at which to stop.
pub struct Debugging {
    plan: Plan,
    guide: DebuggerScriptInput,
    /// The number of the race or API misuse, among those that the run records, at which to stop.
    number: Option<u32>,
}

impl Debugging {
    /// Decides where gdb stops in `execution`. Runs the program with the launcher `stage` if that is needed to find the place, or to find a
    /// plan that repeats the run without race detection.
    pub fn prepare(stage: &Stage, execution: &Execution, finding: Option<&Finding>) -> Result<Debugging, RunError> {
        let mut debugging = Debugging {
            plan: execution.plan.clone(),
            guide: debugger_stop_guide(execution, finding),
            number: execution.meeting,
        };
        let ends = |finding: &Finding| ends_with_stuck_threads(finding) || finding.kind == FindingKind::Crash;
        let is_unplaced = finding.is_none_or(|f| debugging.guide.stops[0].trigger == StopTrigger::End && !ends(f))
            && execution.plan.version > released::OLDEST_RELEASED_VERSION;
        if !is_unplaced && debugging.can_step() {
            return Ok(debugging);
        }
        let run = stage.executor().repeat(&Plan {
            record_schedule: true,
            ..execution.plan.clone()
        })?;
        if is_unplaced {
            let trigger = choose_stop_trigger(&run, finding.is_none());
            debugging.guide.stops[0] = DebuggerStop::from_trigger(trigger);
            let misuse = run.records.misuses.first().filter(|_| trigger == StopTrigger::Misuse);
            debugging.number = misuse.map(|misuse| misuse.number).or(execution.meeting);
        }
        if !debugging.can_step() {
            debugging.plan = plan_without_detection(stage, &execution.plan, &run)?.unwrap_or(debugging.plan);
        }
        Ok(debugging)
    }

    /// Whether breakpoints work in this replay. They do not with race detection, which sets the GS base register to a value with which
    /// Linux lets no debugger write a register.
    pub fn can_step(&self) -> bool {
        !self.plan.mode.detects()
    }

    /// Starts gdb and waits for it to end.
    pub fn start(&self, stage: &Stage) -> io::Result<ExitStatus> {
        let stop_at = |stop: &DebuggerStop| match stop.trigger {
            StopTrigger::Race => Some(self.number.map_or(StopAt::FirstRace, StopAt::Meeting)),
            StopTrigger::Misuse => self.number.map(StopAt::Misuse),
            StopTrigger::StaleRead => Some(StopAt::StaleRead),
            StopTrigger::FreedUse => Some(StopAt::FreedUse),
            StopTrigger::End => None,
            StopTrigger::Event(thread, at) if at.resumed => {
                Some(StopAt::Resumption(ProcessName(at.process), ThreadId(thread), at.step))
            }
            StopTrigger::Event(thread, at) => Some(StopAt::Step(ProcessName(at.process), ThreadId(thread), at.step)),
        };
        let stops: Vec<_> = self.guide.stops.iter().map(stop_at).collect();
        stage
            .executor()
            .run_in_gdb(&self.plan, &stops, &serde_json::to_string(&self.guide)?)
    }
}

/// A plan without detection under which the program repeats `run`, if there is one.
fn plan_without_detection(stage: &Stage, plan: &Plan, run: &Run) -> Result<Option<Plan>, RunError> {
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

fn debugger_stop_guide(execution: &Execution, finding: Option<&Finding>) -> DebuggerScriptInput {
    let token = finding.and_then(|finding| Token::decode(finding.replay.as_ref()?).ok());
    let is_traced = token.is_some_and(|token| token.schedule_hash == execution.schedule_hash);
    let mut guide = DebuggerScriptInput::new(finding, is_traced);
    // The first release's runtime stops only at races and misuses.
    if execution.plan.version == released::OLDEST_RELEASED_VERSION && guide.stops[0].trigger == StopTrigger::FreedUse {
        guide.stops[0] = guide.stops[1].clone();
    }
    guide
}

/// Chooses where gdb stops: the likely cause of what `run` shows. Races and misuses count only if `may_be_any`, that is, no finding is
/// known.
fn choose_stop_trigger(run: &Run, may_be_any: bool) -> StopTrigger {
    let records = &run.records;
    let preemption = records.switches.iter().rfind(|switch| switch.preempts);
    if may_be_any && !(records.meetings.is_empty() && records.unordered.is_empty()) {
        StopTrigger::Race
    } else if records.weak.as_ref().is_some_and(|weak| !weak.choices.is_empty()) {
        StopTrigger::StaleRead
    } else if records.deadlock.is_some() || records.hang.is_some() {
        StopTrigger::End
    } else if !records.freed_uses.is_empty() {
        StopTrigger::FreedUse
    } else if may_be_any && !records.misuses.is_empty() {
        StopTrigger::Misuse
    } else {
        preemption.map_or(StopTrigger::End, |switch| {
            let position = Position {
                process: switch.process.0,
                step: switch.step,
                resumed: records
                    .switches
                    .iter()
                    .any(|later| (later.process, later.to) == (switch.process, switch.of) && later.step > switch.step),
            };
            StopTrigger::Event(switch.of.0, position)
        })
    }
}
