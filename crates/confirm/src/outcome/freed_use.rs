//! Uses of freed blocks, as harms, and which of them are ordinary.
//!
//! A run that confirms sees accesses of its target statements, second frees and faults. What an ordinary run shows too
//! is no schedule's doing: the runs under `fifo` tell of second frees and of faults; for an access, the same statements
//! are watched in one more run under `fifo`, once for each set of statements with which one was seen. Such a use is a
//! finding of its own, if its run repeats.

use crate::outcome::Outcome;
use crate::run::plans::schedule_free;
use crate::run::records::{Of, Records};
use deadheat_model::{Harm, HarmKind, SiteKind, WaitReason};
use deadheat_wire::plan::{Mode, Plan, Policy};
use deadheat_wire::record::{FreedUse, FreedUseKind};
use std::collections::HashSet;
use std::sync::Mutex;

/// A place in a loaded file: where that was put does not count.
pub(crate) type Code = (String, u64);

/// Where a freed block was used and where it was freed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FreedUsePlace {
    /// The use, or the second free.
    pub at: Code,
    /// The first free.
    pub freed: Option<Code>,
}

/// A code address of a process without what differs from run to run.
pub(crate) fn code(address: u64, records: &Records, process: usize) -> Code {
    let modules = records.loaded(process);
    let libraries = records.libraries(process).map(|(path, bias)| (path.as_str(), *bias));
    let below = modules.chain(libraries).filter(|(_, bias)| *bias <= address);
    let (path, bias) = below.max_by_key(|(_, bias)| *bias).unwrap_or(("", 0));
    (path.into(), address - bias)
}

impl FreedUsePlace {
    /// Of a use in a run with these records.
    pub fn of(freed_use: &Of<FreedUse>, records: &Records) -> FreedUsePlace {
        let first = |stack: &Vec<u64>| stack.first().map(|address| code(*address, records, freed_use.process));
        FreedUsePlace {
            at: first(&freed_use.stack).unwrap_or_default(),
            freed: freed_use.freed.as_ref().and_then(|(_, stack)| first(stack)),
        }
    }
}

/// What kind of harm such a use is.
pub fn harm_kind(kind: FreedUseKind) -> HarmKind {
    match kind {
        FreedUseKind::Use | FreedUseKind::Synchronisation | FreedUseKind::Fault | FreedUseKind::Resize => {
            HarmKind::UseAfterFree
        }
        FreedUseKind::Free => HarmKind::DoubleFree,
    }
}

/// A use as the outcome of its run, which then ended as `then` says.
pub(crate) fn outcome(freed_use: &Of<FreedUse>, records: &Records, then: Option<Harm>) -> Outcome {
    let then = then.map_or(String::new(), |harm| format!("; then {}", harm.detail));
    Outcome::FreedUse {
        kind: harm_kind(freed_use.kind),
        place: FreedUsePlace::of(freed_use, records),
        told: format!("{}{then}", told(freed_use)),
    }
}

/// What was done with the block.
pub fn told(freed_use: &FreedUse) -> String {
    let by = freed_use.thread.0;
    let block = match freed_use.len {
        0 => "a block".into(),
        len => format!("a block of {len} bytes"),
    };
    let freed = match &freed_use.freed {
        Some((thread, _)) if thread.0 == by => "that it had freed".into(),
        Some((thread, _)) => format!("that T{} had freed", thread.0),
        None => "that was free".into(),
    };
    let done = match (freed_use.kind, &freed_use.access) {
        (FreedUseKind::Use, Some(access)) => {
            let verb = match access.kind {
                SiteKind::Read | SiteKind::AtomicLoad => "reads",
                SiteKind::Write | SiteKind::AtomicStore => "writes",
                _ => "reads and writes",
            };
            let offset = access.bytes.start.saturating_sub(freed_use.start);
            format!("{verb} {} bytes at offset {offset} of", access.bytes.len)
        }
        (FreedUseKind::Use, None) => "uses".into(),
        (FreedUseKind::Synchronisation, _) => "uses a lock or the like in".into(),
        (FreedUseKind::Fault, _) => "follows a pointer that it read from, or that lies in,".into(),
        (FreedUseKind::Free, _) => "frees again".into(),
        (FreedUseKind::Resize, _) => "changes the size of".into(),
    };
    format!("T{by} {done} {block} {freed}")
}

/// What is the same of one use in all runs.
pub fn key(freed_use: &Of<FreedUse>, records: &Records) -> (HarmKind, FreedUsePlace) {
    (harm_kind(freed_use.kind), FreedUsePlace::of(freed_use, records))
}

/// The uses that ordinary runs of a program show.
#[derive(Debug, Default)]
pub struct OrdinaryUses {
    known: Mutex<HashSet<(HarmKind, FreedUsePlace)>>,
    /// Plans' sets of statements, by their bytes, that were looked at.
    asked: Mutex<HashSet<Vec<u8>>>,
}

impl OrdinaryUses {
    /// Learns the uses of a run under the default schedule, and sets them apart in its records.
    pub fn learn(&self, records: &mut Records) {
        if let Ok(mut known) = self.known.lock() {
            known.extend(records.freed_uses.iter().map(|freed_use| key(freed_use, records)));
        }
        self.set_apart(records);
    }

    /// Moves the known uses of a run to [`Records::baseline_uses`].
    pub fn set_apart(&self, records: &mut Records) {
        let Ok(known) = self.known.lock() else { return };
        let all = std::mem::take(&mut records.freed_uses).into_iter();
        let (usual, others): (Vec<_>, Vec<_>) = all.partition(|freed_use| known.contains(&key(freed_use, records)));
        records.baseline_uses.extend(usual);
        records.freed_uses = others;
    }

    /// The ordinary run that tells whether what this plan's run showed is ordinary; none if it was made.
    pub fn question(&self, plan: &Plan) -> Option<Plan> {
        let mut ordinary = schedule_free(plan, Policy::Fifo);
        let Mode::Confirm(targets) = &mut ordinary.mode else {
            return None;
        };
        // No access may be passed by: what this run overlooked would be laid to a schedule.
        targets.unordered = true;
        let fresh = self.asked.lock().is_ok_and(|mut asked| asked.insert(ordinary.encode()));
        fresh.then_some(ordinary)
    }
}

/// Whether a thread of a deadlock waits for an object in a block that the default schedule uses after it was freed. What is left in
/// the block then decides whether the thread ever comes back.
pub fn waits_in_freed_block(records: &Records) -> bool {
    let lies_in = |address: u64, block: &FreedUse| (block.start..block.start + block.len).contains(&address);
    let mut threads = records.deadlock.iter().flat_map(|deadlock| &deadlock.threads);
    threads.any(|thread| match thread.reason {
        WaitReason::Object(_, object) => records.baseline_uses.iter().any(|used| lies_in(object.address, used)),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::records::Process;
    use deadheat_model::{ObjectId, ObjectKind, ThreadId};
    use deadheat_wire::record::{Deadlock, Module, Waiting};

    fn freed_twice(at: u64, bias: u64) -> Records {
        let freed_use = FreedUse {
            kind: FreedUseKind::Free,
            thread: ThreadId(2),
            stack: vec![at + bias],
            access: None,
            start: 0x5000,
            len: 24,
            allocated: None,
            freed: Some((ThreadId(1), vec![0x10 + bias])),
            step: 7,
        };
        Records {
            modules: vec![Module {
                path: "a".into(),
                bias,
                sites: 0,
                calls: false,
            }],
            processes: vec![Process {
                modules: vec![(0, bias)],
                ..Process::default()
            }],
            freed_uses: vec![freed_use.into()],
            ..Records::default()
        }
    }

    #[test]
    fn what_ordinary_runs_show_is_left_out_wherever_it_was_loaded() {
        let ordinary = OrdinaryUses::default();
        ordinary.learn(&mut freed_twice(0x30, 0x1000));
        let mut same = freed_twice(0x30, 0x7000);
        ordinary.set_apart(&mut same);
        assert!(same.freed_uses.is_empty());
        let mut other = freed_twice(0x34, 0x7000);
        ordinary.set_apart(&mut other);
        assert_eq!(other.freed_uses.len(), 1);
        assert_eq!((same.baseline_uses.len(), other.baseline_uses.len()), (1, 0));
    }

    #[test]
    fn a_deadlock_on_a_lock_in_a_block_that_ordinary_runs_freed() {
        let ordinary = OrdinaryUses::default();
        let mut records = freed_twice(0x30, 0);
        records.freed_uses[0].record.kind = FreedUseKind::Synchronisation;
        ordinary.learn(&mut records);
        let waits_for = |address: u64| {
            let mutex = ObjectId { address, generation: 0 };
            let waiting = Waiting {
                thread: ThreadId(2),
                reason: WaitReason::Object(ObjectKind::Mutex, mutex),
                holder: None,
                stack: vec![0x30],
                held: vec![],
            };
            Records {
                deadlock: Some(Deadlock { threads: vec![waiting] }.into()),
                ..records.clone()
            }
        };
        assert!(waits_in_freed_block(&waits_for(0x5010)));
        assert!(!waits_in_freed_block(&waits_for(0x5018)));
        assert!(!waits_in_freed_block(&records));
    }

    #[test]
    fn it_is_told_who_freed_what() {
        let records = freed_twice(0x30, 0);
        let outcome = outcome(&records.freed_uses[0], &records, None);
        let harm = outcome.as_harm().map(|h| (h.kind, h.detail));
        let told = "T2 frees again a block of 24 bytes that T1 had freed";
        assert_eq!(harm, Some((HarmKind::DoubleFree, told.into())));
    }
}
