//! Ends of child processes by signals that ordinary runs show, and that the program does not mind: tests that a process
//! dies, say. They are laid to nothing in other runs, which are judged by the rest.

use crate::outcome::freed_use::{Code, code};
use crate::run::End;
use crate::run::Run;
use crate::run::records::{Of, Records};
use deadheat_wire::plan::ProcessName;
use deadheat_wire::record::{EndKind, Ended};
use std::collections::{HashMap, HashSet};
use std::sync::Mutex;

/// Frames of a place.
const FRAMES: usize = 4;

/// A signal, and where it came, innermost first.
type Place = (i32, Vec<Code>);

/// The ends that ordinary runs of a program show.
#[derive(Debug, Default)]
pub struct OrdinaryEnds {
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    places: HashSet<Place>,
    /// Which processes came to which.
    processes: HashSet<(i32, ProcessName)>,
    /// How many of each came in one run.
    most: HashMap<i32, usize>,
}

fn signal(ended: &Ended) -> Option<i32> {
    match ended.how {
        EndKind::Signal(signal) => Some(signal),
        _ => None,
    }
}

fn place(ended: &Of<Ended>, records: &Records) -> Option<Place> {
    let (_, stack) = ended.at.as_ref()?;
    let frames = stack.iter().take(FRAMES);
    let code = |frame| code(frame, records, ended.process);
    Some((signal(ended)?, frames.map(|frame| code(*frame)).collect()))
}

impl Known {
    fn learn(&mut self, records: &Records) {
        let mut counts: HashMap<i32, usize> = HashMap::new();
        for ended in &records.children {
            let Some(signal) = signal(ended) else { continue };
            self.places.extend(place(ended, records));
            self.processes.insert((signal, records.name(ended.process)));
            *counts.entry(signal).or_default() += 1;
        }
        for (signal, count) in counts {
            let most = self.most.entry(signal).or_default();
            *most = count.max(*most);
        }
    }

    /// Whether this one came there or in this process in an ordinary run.
    fn has(&self, ended: &Of<Ended>, records: &Records) -> bool {
        let process = |signal| self.processes.contains(&(signal, records.name(ended.process)));
        signal(ended).is_some_and(process) || place(ended, records).is_some_and(|place| self.places.contains(&place))
    }
}

impl OrdinaryEnds {
    /// An ordinary run showed these.
    pub fn learn(&self, run: &mut Run) {
        if let (End::Exit(_), Ok(mut known)) = (run.end, self.known.lock()) {
            known.learn(&run.records);
        }
        self.set_apart(&mut run.records);
    }

    /// How many came in one run.
    pub fn most(&self) -> usize {
        self.known.lock().map_or(0, |known| known.most.values().sum())
    }

    /// Sets those that are known apart in a run's records. Processes may come about in another order, and their code be
    /// that which looks after accesses: as many as ordinary runs have are ordinary, first those that are known as such.
    pub fn set_apart(&self, records: &mut Records) {
        let Ok(known) = self.known.lock() else { return };
        if known.most.is_empty() {
            return;
        }
        let mut left = known.most.clone();
        let children = std::mem::take(&mut records.children);
        let (sure, others): (Vec<_>, Vec<_>) = children.into_iter().partition(|e| known.has(e, records));
        for ended in &sure {
            if let Some(left) = signal(ended).and_then(|signal| left.get_mut(&signal)) {
                *left = left.saturating_sub(1);
            }
        }
        records.ordinary_children.extend(sure);
        for ended in others {
            match signal(&ended).and_then(|signal| left.get_mut(&signal)) {
                Some(left) if *left > 0 => {
                    *left -= 1;
                    records.ordinary_children.push(ended);
                }
                _ => records.children.push(ended),
            }
        }
    }
}
