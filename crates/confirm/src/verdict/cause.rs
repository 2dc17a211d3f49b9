//! Whether the order of two accesses is what a run's end comes from: the run once more, all the same but for that order.
//!
//! A run that goes on by its policy after a meeting was turned is another run: other threads come next, and it may end
//! well for reasons that have nothing to do with the pair. So the run's recorded switches are named by the threads' own
//! points (policy `deviations`), the access that came second is made next to the one that came first, and before it, and
//! all else stays as it was; where a thread goes another way for that, it loses the turn at the same events (`moved.rs`).
//!
//! A clean end counts only if the event logs show that nothing else was reordered (`drift.rs`).

use crate::outcome::Outcome;
use crate::outcome::bad_end::BadEnd;
use crate::run::plans::{deviations, with};
use crate::run::records::Of;
use crate::run::{Run, RunError};
use crate::stage::Executor;
use crate::verdict::candidate::meetings;
use crate::verdict::drift::EventLog;
use crate::verdict::moved::moved;
use deadheat_model::{SiteId, ThreadId};
use deadheat_wire::plan::{Deviation, Mode, Plan, ProcessName, Stop, Switch, Targets};
use deadheat_wire::record::Meeting;

/// What is asked of the run with the accesses the other way round.
pub(crate) struct Asked<'a> {
    /// Whether a run ends badly.
    pub ends_badly: &'a dyn Fn(&Run) -> bool,
    /// Statements whose order may matter too, ascending. Those near the pair are added.
    pub suspicious: &'a [SiteId],
}

/// Statements at which a thread stops, at most.
const STOPS: usize = 4096;
/// Times that the later switches are put where their events are.
const MOVES: u32 = 2;
/// Sites on each side of a racing access that are watched even if no candidate names them.
const NEARBY_SITES: u32 = 512;
/// The longest log of a failing run that is compared. The runtime keeps twice as many events, which leaves room for a
/// reversed run that goes on after the point of the failure.
const LOG_LIMIT: usize = 100_000;

/// The run with the accesses of a meeting the other way round; none if it cannot be made, or does not come to that.
///
/// If `asked`, the result is a run that ends badly if there is one, else a clean run that did not drift. There is none if
/// the failure does not recur with the order unchanged, or if every reversed run drifts.
pub(crate) fn swapped(
    executor: Executor<'_>,
    plan: &Plan,
    pair: &Targets,
    run: &Run,
    meeting: &Of<Meeting>,
    asked: Option<&Asked<'_>>,
) -> Result<Option<Run>, RunError> {
    let Some(reversal) = Reversal::new(executor, plan, pair, run, meeting) else {
        return Ok(None);
    };
    let Some(asked) = asked else {
        return reversal.reversed(&reversal.rest(), None);
    };
    // Hot loops near the pair may overflow the log; then only the statements of candidates are watched.
    for nearby in [NEARBY_SITES, 0] {
        let watched = reversal.watched(asked.suspicious, nearby);
        if nearby == 0 && watched.is_empty() {
            break;
        }
        let Some(original) = reversal.original(&watched)? else {
            break;
        };
        // A hang fills any log with the loop that never ends; what led to it is in the part that was kept.
        let hangs = Outcome::of(&original) == Outcome::Hang;
        if hangs || EventLog::of(&original.records, reversal.process).len() <= LOG_LIMIT {
            return reversal.compared_with(&original, &watched, asked.ends_badly);
        }
    }
    Ok(None)
}

/// A recorded run and one of its meetings, from which runs with that meeting reversed are made.
struct Reversal<'a> {
    executor: Executor<'a>,
    plan: Plan,
    pair: &'a Targets,
    run: &'a Run,
    meeting: &'a Meeting,
    process: ProcessName,
    /// The switches of all other processes, and of this one up to and including `made`.
    prefix: Vec<Deviation>,
    /// The switch that follows the moved access.
    made: Deviation,
    /// The recorded switches after the meeting.
    later: Vec<Deviation>,
}

impl<'a> Reversal<'a> {
    fn new(
        executor: Executor<'a>,
        plan: &Plan,
        pair: &'a Targets,
        run: &'a Run,
        meeting: &'a Of<Meeting>,
    ) -> Option<Self> {
        let process = run.records.name(meeting.process);
        let (own, others): (Vec<Switch>, Vec<Switch>) = run.records.switches.iter().partition(|s| s.process == process);
        let (turned, made, later) = turns(process, &own, meeting)?;
        // Where no switch is named, `fifo` would preempt a thread that the recorded run let go on for longer than a quantum.
        let quantum = match plan.quantum {
            0 => 0,
            usual => usual.max(longest_slice(run).saturating_mul(2)),
        };
        Some(Reversal {
            executor,
            plan: Plan {
                quantum,
                ..plan.clone()
            },
            pair,
            run,
            meeting,
            process,
            prefix: [deviations(&others), turned, vec![made]].concat(),
            made,
            later,
        })
    }

    /// The switches after the meeting if the moved thread runs on to its next scheduling point.
    fn rest(&self) -> Vec<Deviation> {
        without_turn(&self.later, self.made.of, self.made.point)
    }

    /// The sites whose accesses are logged, ascending. The pair's own are scheduling points, and logged as such.
    fn watched(&self, suspicious: &[SiteId], nearby: u32) -> Vec<SiteId> {
        let racing = [&self.meeting.arriving, &self.meeting.postponed].map(|witness| witness.access.site);
        let around = |site: SiteId| {
            let indices = site.index.saturating_sub(nearby)..=site.index.saturating_add(nearby);
            indices.map(move |index| SiteId { index, ..site })
        };
        let mut sites: Vec<SiteId> = suspicious.iter().copied().take(STOPS).collect();
        sites.extend(racing.into_iter().flat_map(around));
        sites.retain(|site| !self.pair.first.contains(site) && !self.pair.second.contains(site));
        sites.sort_unstable();
        sites.dedup();
        sites
    }

    /// Logs the watched sites, and with `stops` ends the moved thread's time slice at the first of them after its access.
    fn watching(&self, watched: &[SiteId], stops: bool) -> Option<Stop> {
        Some(Stop {
            process: self.process,
            thread: self.made.of,
            point: if stops { self.made.point } else { u64::MAX },
            at: watched.to_vec(),
        })
    }

    fn execute(&self, switches: &[Deviation], stop: Option<Stop>) -> Result<Option<Run>, RunError> {
        let mut plan = with(&self.plan, switches);
        plan.trace = stop.is_some();
        if let Mode::Confirm(targets) = &mut plan.mode {
            targets.stop = stop;
        }
        self.executor.try_run(&plan)
    }

    /// The recorded run again, with a log; none unless it comes to the same meeting and the same end.
    fn original(&self, watched: &[SiteId]) -> Result<Option<Run>, RunError> {
        let again = self.execute(&deviations(&self.run.records.switches), self.watching(watched, false))?;
        Ok(again.filter(|again| {
            let same = |m: &Of<Meeting>| m.step == self.meeting.step && again.records.name(m.process) == self.process;
            meetings(self.pair, again).any(same) && BadEnd::of(again).same(&BadEnd::of(self.run))
        }))
    }

    /// The run with the meeting reversed and these switches after it; none if the two accesses did not change places.
    fn reversed(&self, after: &[Deviation], stop: Option<Stop>) -> Result<Option<Run>, RunError> {
        let threads = |m: &Meeting| {
            let (a, b) = (m.arriving.access.thread, m.postponed.access.thread);
            if m.arriving_first { (a, b) } else { (b, a) }
        };
        let (first, second) = threads(self.meeting);
        Ok(self.execute(&[&self.prefix, after].concat(), stop)?.filter(|run| {
            let there = |m: &Of<Meeting>| m.step >= self.meeting.step && run.records.name(m.process) == self.process;
            meetings(self.pair, run).any(|m| there(m) && threads(m) == (second, first))
        }))
    }

    /// Tries the ways to hold the rest of the schedule. Returns the first run that ends badly, else one that did not drift.
    fn compared_with(
        &self,
        original: &Run,
        watched: &[SiteId],
        ends_badly: &dyn Fn(&Run) -> bool,
    ) -> Result<Option<Run>, RunError> {
        let log = EventLog::of(&original.records, self.process);
        let is_held = |run: &Run| !log.drifts_in(&EventLog::of(&run.records, self.process), self.meeting);
        let mut held = None;
        // First the moved thread runs on to its next scheduling point. That may reorder further accesses, seen or not, so
        // then it stops right after the moved one, and makes the others in the time slice in which it made them before.
        for (stops, recorded) in [(false, self.rest()), (true, self.later.clone())] {
            // The stop is one more scheduling point of the moved thread.
            let is_shifted = |d: &Deviation| stops && d.of == self.made.of && d.point >= self.made.point;
            let shifted = recorded.iter().map(|d| Deviation {
                point: d.point + u64::from(is_shifted(d)),
                ..*d
            });
            let mut switches: Vec<Deviation> = shifted.collect();
            for _ in 0..=MOVES {
                let Some(run) = self.reversed(&switches, self.watching(watched, stops))? else {
                    break;
                };
                if stops && !run.records.ended.as_ref().is_some_and(|ended| ended.stopped) {
                    break;
                }
                if ends_badly(&run) {
                    return Ok(Some(run));
                }
                if is_held(&run) {
                    held = Some(run);
                    break;
                }
                // A thread that took another path has its recorded switches at other events.
                let next = moved(&original.records, &run.records, self.process, &recorded, watched);
                if next == switches {
                    break;
                }
                switches = next;
            }
        }
        Ok(held)
    }
}

/// The most scheduling points that a run had between two switches.
fn longest_slice(run: &Run) -> u32 {
    let steps = run.records.switches.iter().map(|switch| switch.step);
    let ends = steps.clone().chain([run.records.steps]);
    let lengths = ends
        .zip([0].into_iter().chain(steps))
        .map(|(end, start)| end.saturating_sub(start));
    u32::try_from(lengths.max().unwrap_or(0)).unwrap_or(u32::MAX)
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
