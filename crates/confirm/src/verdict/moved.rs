//! A process's switches put where the same events are in another run.
//!
//! A switch is named by how many scheduling points its thread has had. In a run in which the thread goes another way (it
//! finds another value, and makes a call more) the same number means another event: the thread loses the turn elsewhere,
//! and the run may end otherwise for that alone. Here each switch keeps its distance from the event before it: the n-th
//! time that the thread comes to that object or makes that access.

use crate::run::records::Records;
use deadheat_model::{Access, ObjectKind, SiteId, ThreadId};
use deadheat_wire::plan::{Deviation, ProcessName};
use deadheat_wire::record::StepKind;
use std::collections::HashMap;

/// What an event is, but for which time it is that.
type Event = (StepKind, Option<(ObjectKind, u64)>, Option<SiteId>);

/// The events of a thread by their points, ascending: what, and how many such came before.
type Events = HashMap<ThreadId, Vec<(u64, Event, usize)>>;

/// The events of a process in a run that told them.
fn events(records: &Records, process: ProcessName, watched: &[SiteId]) -> Events {
    let steps = records.processes.iter().find(|p| p.name == process).map(|p| &p.steps);
    let mut switches = records.switches_of(process).peekable();
    // When the thread that has the turn got it: the process's step, and its own point.
    let (mut since, mut before) = (0, 0);
    let mut lost: HashMap<ThreadId, u64> = HashMap::new();
    let mut seen: HashMap<(ThreadId, Event), usize> = HashMap::new();
    let mut events = Events::new();
    let is_watched = |access: Access| !access.kind.is_atomic() && watched.binary_search(&access.site).is_ok();
    for step in steps
        .into_iter()
        .flatten()
        .filter(|step| !step.access.is_some_and(is_watched))
    {
        while let Some(switch) = switches.next_if(|s| s.step < step.step) {
            lost.insert(switch.of, switch.point);
            since = switch.step;
            before = lost.get(&switch.to).copied().unwrap_or(0);
        }
        let object = step.object.map(|(kind, object)| (kind, object.address));
        let event = (step.kind, object, step.access.map(|access| access.site));
        let count = seen.entry((step.thread, event)).or_default();
        let point = before + step.step.saturating_sub(since);
        events.entry(step.thread).or_default().push((point, event, *count));
        *count += 1;
    }
    events
}

/// These switches of `from`, as `to` has their events. Both runs told their events. Accesses at the `watched` sites are
/// logged too, but are no scheduling points.
pub(crate) fn moved(
    from: &Records,
    to: &Records,
    process: ProcessName,
    switches: &[Deviation],
    watched: &[SiteId],
) -> Vec<Deviation> {
    let old = events(from, process, watched);
    let new = events(to, process, watched);
    let there: HashMap<(ThreadId, Event, usize), u64> = new
        .iter()
        .flat_map(|(thread, all)| all.iter().map(|(point, event, n)| ((*thread, *event, *n), *point)))
        .collect();
    let mut shifts: HashMap<ThreadId, i64> = HashMap::new();
    let mut moved = Vec::with_capacity(switches.len());
    for switch in switches {
        let known = old.get(&switch.of).map_or(&[][..], Vec::as_slice);
        let before = known.partition_point(|(point, ..)| *point <= switch.point);
        let same = known[..before].last().and_then(|(point, event, n)| {
            let now = there.get(&(switch.of, *event, *n))?;
            Some(*now as i64 - *point as i64)
        });
        let shift = shifts.entry(switch.of).or_default();
        *shift = same.unwrap_or(*shift);
        moved.push(Deviation {
            point: switch.point.saturating_add_signed(*shift),
            ..*switch
        });
    }
    moved
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::records::Process;
    use deadheat_model::ObjectId;
    use deadheat_wire::plan::Switch;
    use deadheat_wire::record::{Memory, Step};

    /// A thread that comes to these objects, one a point, and is interrupted at these points by another.
    fn run(objects: &[u64], interrupted: &[u64]) -> Records {
        let mut records = Records::default();
        let mut own = Process::default();
        for (n, address) in (1..).zip(objects) {
            let object = ObjectId {
                address: *address,
                generation: 0,
            };
            own.steps.push(Step {
                step: n + interrupted.iter().filter(|point| **point < n).count() as u64,
                thread: ThreadId::MAIN,
                kind: StepKind::Takes,
                object: Some((ObjectKind::Mutex, object)),
                access: None,
                memory: Memory::Static,
                stack: Default::default(),
            });
        }
        for (before, point) in (0..).zip(interrupted) {
            let other = ThreadId(1);
            for (step, of, to, point) in [
                (point + before, ThreadId::MAIN, other, *point),
                (point + before + 1, other, ThreadId::MAIN, before + 1),
            ] {
                std::sync::Arc::make_mut(&mut records.switches).append(&[Switch {
                    process: ProcessName::FIRST,
                    step,
                    of,
                    to,
                    timeout: false,
                    preempts: true,
                    point,
                    waits: false,
                }]);
            }
        }
        records.processes.push(own);
        records
    }

    fn at(point: u64) -> Deviation {
        Deviation {
            process: ProcessName::FIRST,
            of: ThreadId::MAIN,
            point,
            waits: false,
            to: ThreadId(1),
            timeout: false,
        }
    }

    #[test]
    fn a_switch_stays_with_its_event() {
        // It looks at 7 and 8 first, which the other way leaves out; then it is interrupted as it comes to 2.
        let (long, short) = (run(&[1, 7, 8, 1, 2, 3], &[5]), run(&[1, 1, 2, 3], &[]));
        let moved = |from, to, switches: &[Deviation]| super::moved(from, to, ProcessName::FIRST, switches, &[]);
        assert_eq!(moved(&long, &short, &[at(5)]), [at(3)]);
        assert_eq!(moved(&short, &long, &[at(3), at(4)]), [at(5), at(6)]);
        assert_eq!(moved(&long, &long, &[at(5)]), [at(5)]);
        // Where the event is not to be found, it goes as far as the one before.
        assert_eq!(moved(&long, &short, &[at(4), at(3), at(9)]), [at(2), at(1), at(7)]);
    }
}
