//! Notes what one execution shows, as far as it matters to whoever looks on in a context.

use super::{Event, RelativeView, operands};
use crate::domain::access_path::{Path, Root, Site};
use crate::domain::path_map::PathMap;
use crate::domain::relative_lockset::Mode;
use crate::domain::state::Disjunct;
use crate::domain::symbolic_value::SymbolicValue;
use crate::exec::execution::{AccessEvent, CallEvent, CreationEvent, Observer, Summaries};
use deadheat_ir::{Function, LocationId};
use rustc_hash::FxHashMap;
use std::collections::BTreeSet;

/// Notes what happens.
pub(super) struct Recorder<'a> {
    pub(super) summaries: &'a dyn Summaries,
    pub(super) body: &'a Function,
    pub(super) view: RelativeView,
    pub(super) numbers: FxHashMap<Disjunct, u32>,
    /// The instruction that was executed last, and where its events begin.
    pub(super) at: (Option<Site>, usize),
}

impl Recorder<'_> {
    fn way(&mut self, way: Disjunct) -> u32 {
        let ways = &mut self.view.ways;
        *self.numbers.entry(way).or_insert_with_key(|way| {
            ways.push(way.clone());
            ways.len() as u32 - 1
        })
    }

    /// Notes an event of an instruction, unless the same was noted on another way that differs in nothing that matters.
    fn note(&mut self, site: Option<Site>, event: Event, way: u32) {
        if site.is_none() || self.at.0 != site {
            self.at = (site, self.view.events.len());
        }
        let event = (event, way);
        if !self.view.events[self.at.1..].contains(&event) {
            self.view.events.push(event);
        }
    }
}

/// A way without its memory, with what it requires of the entry.
fn outline(way: &Disjunct) -> Disjunct {
    let mut outline = Disjunct {
        memory: PathMap::default(),
        decided: 0,
        ..way.clone()
    };
    outline.facts.retain(|key, _| is_on_entry(key.root));
    // What was taken and given back leaves the context's locks as they are.
    outline.locks.drop_given_back(|_| true);
    outline
}

pub(super) fn is_on_entry(root: Root) -> bool {
    matches!(root, Root::Formal(_) | Root::Global(_))
}

/// A way with the memory that can be reached from values, and what is known of these.
fn reached(way: &Disjunct, values: &[&SymbolicValue], handles: bool) -> Disjunct {
    let mut reached = outline(way);
    let led_to = values.iter().flat_map(|v| v.paths().iter().chain(v.key()));
    let mut seen: BTreeSet<Root> = led_to.map(|p| p.root).collect();
    let mut due: Vec<Root> = seen.iter().copied().collect();
    while let Some(root) = due.pop() {
        for (path, value) in way.with_root(root) {
            reached.memory.insert(path.clone(), value.clone());
            due.extend(value.paths().iter().map(|p| p.root).filter(|r| seen.insert(*r)));
        }
    }
    if handles {
        let handle = |v: &SymbolicValue| v.paths().iter().any(|p| matches!(p.root, Root::Thread(_)));
        let all = way.memory.iter().filter(|(_, v)| handle(v));
        reached.memory.extend(all.map(|(p, v)| (p.clone(), v.clone())));
    }
    let bases: Vec<Path> = values.iter().filter_map(|v| Some(v.key()?.clone().split().0)).collect();
    let facts = way.facts.iter().filter(|(key, _)| bases.contains(key));
    reached.facts.extend(facts.map(|(key, fact)| (key.clone(), *fact)));
    reached
}

impl Observer for Recorder<'_> {
    fn access(&mut self, event: AccessEvent<'_>) {
        let private = |p: &Path| event.way.is_private(p.root) && !p.loads();
        let paths = event.address.paths();
        if !paths.is_empty() && paths.iter().all(private) {
            return;
        }
        let way = self.way(outline(event.way));
        let operation = &self.body.instructions[event.site.instruction as usize].operation;
        let operand = operands(operation).iter().position(|o| *o == event.operand);
        let noted = Event::Access {
            at: event.site.instruction,
            operand: operand.map_or(u8::MAX, |n| n as u8),
            address: event.address.clone(),
            size: event.size,
            kind: event.kind,
            atomic: event.atomic,
            volatile: event.volatile,
        };
        self.note(Some(event.site), noted, way);
    }

    fn call(&mut self, event: CallEvent<'_>) {
        let handles = self.summaries.outline(event.callee).is_none_or(|s| s.threads_matter);
        let actuals: Vec<&SymbolicValue> = event.actuals.iter().collect();
        let way = self.way(reached(event.way, &actuals, handles));
        // Those that one call may call, on one way, are one event.
        if let Some((
            Event::Call {
                at, through, callees, ..
            },
            last,
        )) = self.view.events.last_mut()
            && event.through.is_some()
            && (*at, through.as_ref(), *last) == (event.site.instruction, event.through, way)
        {
            if !callees.contains(&event.callee.into()) {
                callees.push(event.callee.into());
            }
            return;
        }
        let noted = Event::Call {
            at: event.site.instruction,
            callees: vec![event.callee.into()],
            through: event.through.cloned(),
            actuals: event.actuals.to_vec(),
            once: event.once.cloned(),
            certain: event.certain,
        };
        self.note(Some(event.site), noted, way);
    }

    fn creation(&mut self, event: CreationEvent<'_>) {
        let way = self.way(reached(event.way, &[event.argument], false));
        let noted = Event::Creation {
            at: event.site.instruction,
            functions: event.functions.iter().map(|f| (*f).into()).collect(),
            through: event.through.clone(),
            argument: event.argument.clone(),
            name: event.name,
            model: event.model.clone(),
        };
        self.note(Some(event.site), noted, way);
    }

    fn acquisition(&mut self, site: Site, _: Option<LocationId>, lock: &Path, mode: Mode, way: &Disjunct) {
        let way = self.way(outline(way));
        self.note(
            Some(site),
            Event::Acquisition(site.instruction, lock.clone(), mode),
            way,
        );
    }

    fn release(&mut self, lock: Option<&Path>, way: &Disjunct) {
        let way = self.way(outline(way));
        self.note(None, Event::Release(lock.cloned()), way);
    }

    fn hand_made_lock(&mut self, word: &Path) {
        let way = self.way(Disjunct::entry());
        self.note(None, Event::HandMade(word.clone()), way);
    }

    fn nameless_lock(&mut self, site: Site) {
        let way = self.way(Disjunct::entry());
        self.note(Some(site), Event::Nameless(site.instruction), way);
    }

    fn exit(&mut self, way: &Disjunct) {
        let way = self.way(outline(way));
        self.note(None, Event::Exit, way);
    }
}
