//! Compares two runs of one plan that were started in different ways.

use super::Run;
use super::records::{Of, Process, Records};
use deadheat_model::MisuseKind;
use deadheat_wire::record::{Ended, Witness};

/// The first field of their results or records in which two runs differ.
#[derive(Debug)]
pub struct RunDifference {
    /// The name of the field that differs.
    pub field_name: &'static str,
    /// The name of the field, and an excerpt of both values from where they begin to differ.
    pub details: String,
}

fn field_difference<T: PartialEq + std::fmt::Debug>(part: &'static str, a: &T, b: &T) -> Option<RunDifference> {
    (a != b).then(|| {
        let [a, b] = [a, b].map(|value| format!("{value:?}"));
        let same = a.chars().zip(b.chars()).take_while(|(a, b)| a == b).count();
        let [a, b] = [a, b].map(|text| String::from_iter(text.chars().skip(same.saturating_sub(120)).take(200)));
        RunDifference {
            field_name: part,
            details: format!("{part}:\n  {a}\n  {b}"),
        }
    })
}

/// The first of these fields in which two values differ.
macro_rules! fields {
    ($a:expr, $b:expr; $($field:ident),*) => {
        None$(.or_else(|| field_difference(stringify!($field), &$a.$field, &$b.$field)))*
    };
}

/// Copies records without the memory values that their accesses saw. Padding and uninitialised variables hold whatever the runtime has left
/// on a stack, so those values may differ between runs.
fn without_memory_values<T: Clone>(records: &[Of<T>], witnesses: fn(&mut T) -> [&mut Witness; 2]) -> Vec<Of<T>> {
    let mut records = records.to_vec();
    let all = records.iter_mut().flat_map(|own| witnesses(&mut own.record));
    all.for_each(|witness| witness.before.clear());
    records
}

impl Run {
    /// The first difference between the outcomes and records of two runs, apart from times and ids. Unless `counts_iterations` is set, loop
    /// counts may differ: they do so between any two runs of a program that formats an id or reads its own memory usage.
    pub fn first_difference(&self, other: &Run, counts_iterations: bool) -> Option<RunDifference> {
        // An object in a dead frame holds what the runtime has left there, so the runs need only agree on where it is first used.
        let [dead, other_dead] = [self, other].map(|run| {
            let mut misuses = run.records.misuses.iter();
            let first = misuses.find(|misuse| misuse.kind == MisuseKind::UseAfterReturn);
            first.map(|misuse| (misuse.thread, &misuse.stack))
        });
        if dead.or(other_dead).is_some() {
            return field_difference("misuses", &dead, &other_dead);
        }
        // An id with more digits, such as a thread's in a Rust panic, takes more iterations to print.
        let prints_more =
            self.stdout.kept.len() != other.stdout.kept.len() || self.stderr.kept.len() != other.stderr.kept.len();
        let of_records = || (self.records).first_difference(&other.records, counts_iterations && !prints_more);
        fields!(self, other; end, judgement).or_else(of_records)
    }
}

impl Records {
    fn first_difference(&self, other: &Records, counts_iterations: bool) -> Option<RunDifference> {
        let end = |records: &Records| {
            records.ended.as_ref().map(|ended| Ended {
                pid: 0,
                back_edges: if counts_iterations { ended.back_edges } else { 0 },
                ..ended.record.clone()
            })
        };
        // A run that begins after the start-up lacks some of the main thread's.
        let freed_uses =
            |records: &Records| Vec::from_iter(records.freed_uses.iter().filter(|used| used.thread.0 != 0).cloned());
        let pairs =
            |records: &Records| without_memory_values(&records.pairs, |pair| [&mut pair.first, &mut pair.second]);
        let unordered =
            |records: &Records| without_memory_values(&records.unordered, |pair| [&mut pair.first, &mut pair.second]);
        let meetings = |records: &Records| {
            without_memory_values(&records.meetings, |met| {
                met.after.clear();
                [&mut met.arriving, &mut met.postponed]
            })
        };
        let of_process =
            |(a, b): (&Process, &Process)| fields!(a, b; modules, libraries, threads, thread_names, objects, steps);
        field_difference("ended", &end(self), &end(other))
            .or_else(|| fields!(self, other; granules, functions, reached, cycles, misuses))
            .or_else(|| field_difference("meetings", &meetings(self), &meetings(other)))
            .or_else(|| field_difference("unordered", &unordered(self), &unordered(other)))
            .or_else(|| field_difference("pairs", &pairs(self), &pairs(other)))
            .or_else(|| fields!(self, other; deadlock, hang, suspended, contention, contended, weak, log))
            .or_else(|| fields!(self, other; ended_early, busy, searches, edge_stacks, hand_offs, channels))
            .or_else(|| fields!(self, other; suspicions, sampled, freed_twice, diverged, lock_words, tries_locks))
            .or_else(|| fields!(self, other; atomic_variables, repeated_steps, notices, lost, steps, damage))
            .or_else(|| fields!(self, other; handles_signals, long_timeouts))
            .or_else(|| field_difference("freed_uses", &freed_uses(self), &freed_uses(other)))
            .or_else(|| fields!(self.generated, other.generated; messages))
            .or_else(|| {
                field_difference(
                    "switches",
                    &Vec::from_iter(self.switches.decode_switches()),
                    &Vec::from_iter(other.switches.decode_switches()),
                )
            })
            .or_else(|| self.processes.iter().zip(&other.processes).find_map(of_process))
    }
}
