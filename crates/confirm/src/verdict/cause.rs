//! Whether the order of two accesses is what a run's end comes from: the run once more, all the same but for that order.
//!
//! A run that goes on by its policy after a meeting was turned is another run: other threads come next, and it may end
//! well for reasons that have nothing to do with the pair. So the run's recorded switches are named by the threads' own
//! points (policy `deviations`), the access that came second is made next to the one that came first, and before it, and
//! all else stays as it was; where a thread goes another way for that, it loses the turn at the same events (`moved.rs`).

use crate::run::plans::{deviations, with};
use crate::run::records::Of;
use crate::run::{Run, RunError};
use crate::stage::Stage;
use crate::verdict::candidate::meetings;
use crate::verdict::moved::moved;
use deadheat_model::{SiteId, ThreadId};
use deadheat_wire::plan::{Deviation, Mode, Plan, ProcessName, Stop, Switch, Targets};
use deadheat_wire::record::Meeting;

/// What is asked of the run with the accesses the other way round.
pub(crate) struct Asked<'a> {
    /// Whether a run ends badly.
    pub ends_badly: &'a dyn Fn(&Run) -> bool,
    /// Statements at which the thread that makes its access first stops behind it, ascending.
    pub suspicious: &'a [SiteId],
}

/// Statements at which a thread stops, at most.
const STOPS: usize = 4096;
/// Times that the later switches are put where their events are.
const MOVES: u32 = 2;

/// The run with the accesses of a meeting the other way round; none if it cannot be made, or does not come to that. If
/// it is asked whether one of the ways to go on from there `ends_badly`, and one does, that one.
pub(crate) fn swapped(
    stage: &Stage,
    plan: &Plan,
    pair: &Targets,
    run: &Run,
    meeting: &Of<Meeting>,
    asked: Option<&Asked<'_>>,
) -> Result<Option<Run>, RunError> {
    let process = run.records.name(meeting.process);
    let (own, others): (Vec<Switch>, Vec<Switch>) = run.records.switches.iter().partition(|s| s.process == process);
    let Some((turned, made, later)) = turns(process, &own, meeting) else {
        return Ok(None);
    };
    let rest = without_turn(&later, made.of, made.point);
    let turned = [turned, vec![made]].concat();
    let others = deviations(&others);
    let told_with = |own: &[Deviation], stop: Option<Stop>| {
        let mut plan = Plan {
            trace: asked.is_some(),
            ..with(plan, &[&others, own].concat())
        };
        if let Mode::Confirm(targets) = &mut plan.mode {
            targets.stop = stop;
        }
        match stage.run(&plan) {
            Err(RunError::NoRuntime(_)) => Ok(None),
            other => other.map(Some),
        }
    };
    let told = |own: &[Deviation]| told_with(own, None);
    let threads = |m: &Meeting| {
        let (a, b) = (m.arriving.access.thread, m.postponed.access.thread);
        if m.arriving_first { (a, b) } else { (b, a) }
    };
    let (first, second) = threads(meeting);
    let is_turned = |other: &Run| {
        let there = |m: &Of<Meeting>| m.step >= meeting.step && other.records.name(m.process) == process;
        meetings(pair, other).any(|m| there(m) && threads(m) == (second, first))
    };
    let Some(mut other) = told(&[&turned[..], &rest].concat())?.filter(is_turned) else {
        return Ok(None);
    };
    let Some(asked) = asked.filter(|asked| !(asked.ends_badly)(&other)) else {
        return Ok(Some(other));
    };
    // It may end well only because a thread that goes another way loses the turn elsewhere.
    let mut before = rest.clone();
    let same = if rest.is_empty() {
        None
    } else {
        told(&deviations(&own))?
    };
    for _ in 0..MOVES {
        let Some(same) = &same else { break };
        let after = moved(&same.records, &other.records, process, &rest);
        if after == before {
            break;
        }
        let Some(again) = told(&[&turned[..], &after].concat())?.filter(is_turned) else {
            break;
        };
        other = again;
        before = after;
        if (asked.ends_badly)(&other) {
            return Ok(Some(other));
        }
    }
    // Or because another access that nothing orders, behind this one, came before the other thread's as well: it stays
    // where it was, and its thread keeps the turn in which it made it.
    let after = |d: &Deviation| Deviation {
        point: d.point + u64::from(d.of == made.of && d.point >= made.point),
        ..*d
    };
    let beside = |site: &&SiteId| !pair.first.contains(site) && !pair.second.contains(site);
    let stop = Stop {
        process,
        thread: made.of,
        point: made.point,
        at: asked.suspicious.iter().filter(beside).take(STOPS).copied().collect(),
    };
    let moved = (before != rest).then_some(before);
    for switches in [later].into_iter().chain(moved).filter(|_| !stop.at.is_empty()) {
        let behind: Vec<Deviation> = switches.iter().map(after).collect();
        let stopped = told_with(&[&turned[..], &behind].concat(), Some(stop.clone()))?;
        let counts = |run: &Run| run.records.ended.as_ref().is_some_and(|ended| ended.stopped) && is_turned(run);
        if let Some(stopped) = stopped.filter(|run| counts(run) && (asked.ends_badly)(run)) {
            return Ok(Some(stopped));
        }
    }
    Ok(Some(other))
}

/// The run with its switches named as in [`swapped`], and none changed. It may be another run: where a thread gives way and
/// its policy let it go on, no switch is recorded, and here it loses the turn.
pub(crate) fn unswapped(stage: &Stage, plan: &Plan, run: &Run) -> Result<Option<Run>, RunError> {
    match stage.run(&with(plan, &deviations(&run.records.switches))) {
        Err(RunError::NoRuntime(_)) => Ok(None),
        other => other.map(Some),
    }
}

/// A process's switches with the meeting's accesses the other way round: up to these, the one between them, and after them.
fn turns(
    process: ProcessName,
    switches: &[Switch],
    meeting: &Meeting,
) -> Option<(Vec<Deviation>, Deviation, Vec<Deviation>)> {
    let named = deviations(switches);
    let (arriving, postponed) = (meeting.arriving.access.thread, meeting.postponed.access.thread);
    let before = switches.iter().take_while(|s| s.step < meeting.step).count();
    let turn = |of: ThreadId, point: u64, to: ThreadId| Deviation {
        process,
        of,
        point,
        waits: false,
        to,
        timeout: false,
    };
    let (head, tail) = named.split_at(before);
    if meeting.arriving_first {
        // The other thread makes its access, which it stands before, and no more.
        let lost = |of: ThreadId| head.iter().rfind(|d| d.of == of).map(|d| d.point);
        let since = switches[..before].last().map_or(0, |s| s.step);
        let arrived = lost(arriving).unwrap_or(0) + (meeting.step - since);
        let made = turn(postponed, lost(postponed)? + 1, arriving);
        let head = [head, &[turn(arriving, arrived, postponed)]].concat();
        return Some((head, made, tail.to_vec()));
    }
    // The thread that lost the turn at its access loses it behind that.
    let (lost, rest) = tail.split_first()?;
    let made = turn(arriving, lost.point + 1, postponed);
    (lost.of == arriving && lost.to == postponed).then(|| (head.to_vec(), made, rest.to_vec()))
}

/// A thread made its access before: if it did no more than that in its next turn, it has none.
fn without_turn(switches: &[Deviation], of: ThreadId, made: u64) -> Vec<Deviation> {
    let mut left = switches.to_vec();
    let next = left.iter().position(|d| d.of == of).filter(|n| *n > 0);
    if let Some(next) = next.filter(|n| (left[*n].point, left[*n].waits) == (made, false)) {
        let lost = left.remove(next);
        let given = &mut left[next - 1];
        (given.to, given.timeout) = (lost.to, lost.timeout);
        if given.to == given.of {
            left.remove(next - 1);
        }
    }
    left
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deviation(of: u32, point: u64, to: u32) -> Deviation {
        Deviation {
            process: ProcessName::FIRST,
            of: ThreadId(of),
            point,
            waits: false,
            to: ThreadId(to),
            timeout: false,
        }
    }

    #[test]
    fn a_turn_in_which_nothing_is_left_to_do_goes_to_the_next() {
        let (to_it, on, later) = (deviation(1, 2, 2), deviation(2, 4, 3), deviation(3, 1, 2));
        let left = without_turn(&[to_it, on, later], ThreadId(2), 4);
        assert_eq!(left, [deviation(1, 2, 3), later]);
        let back = deviation(2, 4, 1);
        assert_eq!(without_turn(&[to_it, back, later], ThreadId(2), 4), [later]);
        let more = deviation(2, 5, 3);
        assert_eq!(without_turn(&[to_it, more], ThreadId(2), 4), [to_it, more]);
    }
}
