//! Checks whether a run in which one race was reversed kept the rest of the original schedule.
//!
//! Two runs of a program compute the same if every pair of conflicting events has the same order in both (Mazurkiewicz
//! equivalence). A reversed run *drifts* if it changes the order of any such pair that does not include the moved
//! access. Its outcome then says nothing about the race.
//!
//! The reversal may send a thread down another path, so events are matched by identity and not by position: the n-th
//! time that a thread does this to that address at this site. An event that only the reversed run has is free, unless it
//! continues a thread beyond the point that the thread had reached when the original run ended: then it must come after
//! everything that the original run executed. Only logged events are compared: synchronisation, atomics, and the accesses
//! at watched sites.

use crate::run::records::Records;
use deadheat_model::{ByteRange, ObjectKind, SiteId, ThreadId};
use deadheat_wire::plan::{ProcessName, Switch};
use deadheat_wire::record::{Meeting, Step, StepKind};
use std::collections::{BTreeMap, HashMap, HashSet};

/// When an event took effect: the scheduling point at which its thread continued, and then the event's position in the log.
type EventTime = (u64, usize);

/// The time of an event that did not take effect before the run ended.
const NEVER_TOOK_EFFECT: EventTime = (u64::MAX, usize::MAX);

/// The synchronisation object or memory location that an event of a trace operates on.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum EventOperand {
    None,
    Object(ObjectKind, u64),
    Memory(SiteId, u64),
}

/// Identifies an event across runs: its thread, kind and operand, and the number of equal events before it.
type EventIdentity = (ThreadId, StepKind, EventOperand, usize);

struct TraceEvent<'a> {
    step: &'a Step,
    identity: EventIdentity,
    time: EventTime,
}

/// The events of one process in a run, in the order in which the threads reached them.
pub(crate) struct EventLog<'a> {
    events: Vec<TraceEvent<'a>>,
}

impl<'a> EventLog<'a> {
    /// The event log of one process, from the records of a run whose plan asked for a trace.
    pub(crate) fn of(records: &'a Records, process: ProcessName) -> EventLog<'a> {
        let own = records.processes.iter().find(|p| p.name == process);
        EventLog::new(own.map_or(&[], |p| &p.steps), records.switches_of(process))
    }

    fn new<'s>(steps: &'a [Step], switches: impl Iterator<Item = &'s Switch>) -> EventLog<'a> {
        // For each point at which a thread was descheduled, the point at which it ran again.
        let mut resumed: HashMap<(ThreadId, u64), u64> = HashMap::new();
        let mut descheduled: HashMap<ThreadId, u64> = HashMap::new();
        for switch in switches.filter(|s| s.of != s.to) {
            resumed.insert((switch.of, switch.step), NEVER_TOOK_EFFECT.0);
            descheduled.insert(switch.of, switch.step);
            if let Some(since) = descheduled.remove(&switch.to) {
                resumed.insert((switch.to, since), switch.step);
            }
        }
        let mut counts: HashMap<(ThreadId, StepKind, EventOperand), usize> = HashMap::new();
        // The acquisition that each thread may still be waiting for.
        let mut acquiring: HashMap<ThreadId, usize> = HashMap::new();
        let mut events: Vec<TraceEvent<'a>> = Vec::with_capacity(steps.len());
        for (index, step) in steps.iter().enumerate() {
            let time = match resumed.get(&(step.thread, step.step)) {
                Some(&point) if point == NEVER_TOOK_EFFECT.0 => NEVER_TOOK_EFFECT,
                Some(&point) => (point, index),
                None => (step.step, index),
            };
            match (step.kind, acquiring.get(&step.thread)) {
                (StepKind::Waits, Some(&at)) if events[at].step.object == step.object => events[at].time = time,
                (StepKind::Takes, _) => drop(acquiring.insert(step.thread, index)),
                _ => drop(acquiring.remove(&step.thread)),
            }
            let operand = match (step.access, step.object) {
                (Some(access), _) => EventOperand::Memory(access.site, access.bytes.start),
                (None, Some((kind, object))) => EventOperand::Object(kind, object.address),
                (None, None) => EventOperand::None,
            };
            let count = counts.entry((step.thread, step.kind, operand)).or_default();
            let identity = (step.thread, step.kind, operand, *count);
            *count += 1;
            events.push(TraceEvent { step, identity, time });
        }
        // A deadlock ends the run at the last thread's wait, where no switch is recorded.
        let last = steps.last().filter(|step| step.kind == StepKind::Waits);
        if let Some(&at) = last.and_then(|step| acquiring.get(&step.thread)) {
            events[at].time = NEVER_TOOK_EFFECT;
        }
        EventLog { events }
    }

    /// The number of events.
    pub(crate) fn len(&self) -> usize {
        self.events.len()
    }

    /// Whether `reversed` orders some conflicting events differently from this run, apart from the access that came second in this run's
    /// occurrence of the race, `meeting`.
    pub(crate) fn drifts_in(&self, reversed: &EventLog<'_>, meeting: &Meeting) -> bool {
        let second = match meeting.arriving_first {
            true => &meeting.postponed.access,
            false => &meeting.arriving.access,
        };
        let is_second = |event: &&TraceEvent<'_>| event.step.step <= meeting.step && event.step.access == Some(*second);
        let moved = self.events.iter().rfind(is_second);
        moved.is_none_or(|moved| self.has_conflicts_reordered_in(reversed, moved.identity))
    }

    fn has_conflicts_reordered_in(&self, reversed: &EventLog<'_>, moved: EventIdentity) -> bool {
        let mut compared = self.events_with_original_times(reversed);
        compared.retain(|(event, _)| event.time != NEVER_TOOK_EFFECT && event.identity != moved);
        compared.sort_by_key(|(event, _)| event.time);
        // Two ranges overlap if one holds the other's first byte, so first bytes are the only locations needed.
        let accesses = compared.iter().filter_map(|(event, _)| event.step.access);
        let mut memory: BTreeMap<u64, LatestAccessTimes> = accesses
            .map(|a| (a.bytes.start, LatestAccessTimes::default()))
            .collect();
        let mut objects: HashMap<EventOperand, LatestAccessTimes> = HashMap::new();
        compared.iter().any(|&(event, original)| {
            let (thread, kind, operand, _) = event.identity;
            if let Some(access) = event.step.access {
                let ByteRange { start, len } = access.bytes;
                let mut covered = memory.range_mut(start..start.saturating_add(len));
                return covered.any(|(_, history)| {
                    history.add_access_and_detect_reordering(thread, access.kind.writes(), original)
                });
            }
            matches!(kind, StepKind::Takes | StepKind::Gives)
                && objects
                    .entry(operand)
                    .or_default()
                    .add_access_and_detect_reordering(thread, true, original)
        })
    }

    /// The events of `reversed` (the run in which the race was reversed) whose order this original run constrains, each with its time in
    /// the original run.
    fn events_with_original_times<'r, 's>(&self, reversed: &'r EventLog<'s>) -> Vec<(&'r TraceEvent<'s>, EventTime)> {
        let times: HashMap<EventIdentity, EventTime> = self.events.iter().map(|e| (e.identity, e.time)).collect();
        // A thread that blocked stands at its wait. If the reversal spares it the wait, it has taken another path.
        let is_reached =
            |event: &&TraceEvent<'_>| event.time != NEVER_TOOK_EFFECT || event.step.kind == StepKind::Waits;
        // A thread that was preempted after an access which the reversed run skips goes beyond from the last one they share.
        let in_reversed: HashSet<EventIdentity> = reversed.events.iter().map(|e| e.identity).collect();
        let failed = self.events.iter().filter(is_reached).max_by_key(|e| e.time);
        let is_skipped = |event: &TraceEvent<'_>| {
            let may_go_on = failed.is_some_and(|failed| failed.step.thread != event.step.thread);
            may_go_on && event.step.access.is_some() && !in_reversed.contains(&event.identity)
        };
        let reached = self.events.iter().filter(is_reached).filter(|e| !is_skipped(e));
        let last: HashMap<ThreadId, EventIdentity> = reached.map(|e| (e.step.thread, e.identity)).collect();
        let mut beyond: HashMap<ThreadId, bool> = HashMap::new();
        let mut found = Vec::new();
        for event in &reversed.events {
            let last = last.get(&event.step.thread);
            let is_beyond = beyond.entry(event.step.thread).or_insert(last.is_none());
            let time = times
                .get(&event.identity)
                .copied()
                .or(is_beyond.then_some(NEVER_TOOK_EFFECT));
            found.extend(time.map(|time| (event, time)));
            *is_beyond |= last == Some(&event.identity);
        }
        found
    }
}

/// For one memory location or object: the latest time in the original run among each thread's reads so far, and among its writes.
#[derive(Default)]
struct LatestAccessTimes(Vec<(ThreadId, bool, EventTime)>);

impl LatestAccessTimes {
    /// Adds the next event of the run in which the race was reversed. Returns whether an earlier event that conflicts with it came later in
    /// the original run.
    fn add_access_and_detect_reordering(&mut self, thread: ThreadId, writes: bool, original: EventTime) -> bool {
        match self.0.iter_mut().find(|(t, w, _)| (*t, *w) == (thread, writes)) {
            Some((.., latest)) => *latest = original.max(*latest),
            None => self.0.push((thread, writes, original)),
        }
        let mut others = self.0.iter().filter(|(t, w, _)| *t != thread && (*w || writes));
        others.any(|(.., latest)| *latest > original)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use deadheat_model::{Access, ObjectId, SiteKind};
    use deadheat_wire::record::Memory;

    /// A run from words such as `1wx`: a thread, an operation (read, write, take, give, block), and a variable or mutex.
    /// A `!` at the end deschedules the thread before the operation takes effect.
    fn run(text: &str) -> (Vec<Step>, Vec<Switch>) {
        let words: Vec<&[u8]> = text.split(' ').map(str::as_bytes).collect();
        let thread = |word: &[u8]| ThreadId(u32::from(word[0] - b'0'));
        let (mut steps, mut switches) = (Vec::new(), Vec::new());
        for (n, word) in words.iter().enumerate() {
            let (address, point) = (u64::from(word[2]) * 8, 2 * n as u64);
            let (kind, access) = match word[1] {
                b'r' => (StepKind::Accesses, Some(SiteKind::Read)),
                b'w' => (StepKind::Accesses, Some(SiteKind::Write)),
                b't' => (StepKind::Takes, None),
                b'g' => (StepKind::Gives, None),
                _ => (StepKind::Waits, None),
            };
            let generation = 0;
            steps.push(Step {
                step: point,
                thread: thread(word),
                kind,
                object: access
                    .is_none()
                    .then_some((ObjectKind::Mutex, ObjectId { address, generation })),
                access: access.map(|kind| Access {
                    thread: thread(word),
                    site: SiteId {
                        module: 0,
                        index: word[1].into(),
                    },
                    kind,
                    bytes: ByteRange { start: address, len: 4 },
                }),
                memory: Memory::Static,
                stack: Default::default(),
            });
            let pending = word.len() > 3 || kind == StepKind::Waits;
            switches.extend(words.get(n + 1).map(|next| Switch {
                process: ProcessName::FIRST,
                step: point + u64::from(!pending),
                of: thread(word),
                to: thread(next),
                timeout: false,
                preempts: false,
                point: 0,
                waits: false,
            }));
        }
        (steps, switches)
    }

    /// Whether `reversed` reorders conflicting events of `original`, apart from the moved access, which is the second event of `original`.
    fn drifts(original: &str, reversed: &str) -> bool {
        let (original, reversed) = (run(original), run(reversed));
        let [original, reversed] = [&original, &reversed].map(|run| EventLog::new(&run.0, run.1.iter()));
        original.has_conflicts_reordered_in(&reversed, original.events[1].identity)
    }

    #[test]
    fn the_moved_access_and_independent_events_may_change_places() {
        assert!(!drifts("1wx 2rx 1wy 2wz 1rv 2rv", "2rx 1wx 2wz 2rv 1wy 1rv"));
    }

    #[test]
    fn a_second_reversed_pair_is_drift() {
        assert!(drifts("1wx 2wx 1wy 2ry", "2wx 2ry 1wx 1wy"));
        assert!(drifts("1wx 2wx 1tm 1gm 2tm 2gm", "2wx 1wx 2tm 2gm 1tm 1gm"));
    }

    #[test]
    fn an_event_takes_effect_when_its_thread_goes_on() {
        assert!(!drifts("1wx 2wx 1wy! 2ry 1rz", "2wx 1wx 2ry 1wy 1rz"));
        assert!(drifts("1wx 2wx 1wy! 2ry 1rz", "2wx 1wx 1wy 2ry 1rz"));
        assert!(!drifts("1wx 2wx 1tm 2tm 2bm 1gm 2gm", "2wx 1wx 1tm 1gm 2tm 2gm"));
    }

    #[test]
    fn a_thread_may_take_another_path() {
        assert!(!drifts("1wx 2rx 2wy 1ry", "2rx 1wx 2wz 1ry"));
        assert!(!drifts("1wx 2rx 2wv 1ry", "2rx 1wx 2wy 2wv 1ry"));
    }

    #[test]
    fn a_thread_may_not_run_ahead_of_where_the_failure_found_it() {
        // Thread 1 fails on reading y in the middle of thread 2's update.
        assert!(drifts("1wx 2wx 2wy 1ry", "2wx 1wx 2wy 2wy 1ry"));
        assert!(!drifts("1wx 2wx 2wy 1ry", "2wx 1wx 2wy 1ry 2wy"));
        // The reversal spares thread 2 its last access.
        assert!(drifts("1wx 2wx 2wy 2wz 1ry", "2wx 1wx 2wy 2wy 1ry"));
    }

    #[test]
    fn a_deadlock_that_is_missed_by_another_lock_order_is_drift() {
        let deadlock = "1wx 2wx 1ta 2tb 2ta 2ba 1tb 1bb";
        assert!(drifts(deadlock, "2wx 1wx 1ta 1tb 1gb 1ga 2tb 2ta"));
    }
}
