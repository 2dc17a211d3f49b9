//! Which threads are over after a join: those whose handle it is given, by its value or by the place where it was read.
//!
//! A loop that joins is taken to join all threads of a creation, unless its counter shows that it makes fewer rounds than
//! the loop that created, or a handle was overwritten by another creation's. Threads that it creates after the join run on.

use crate::domain::access_path::{Path, Root, Site, Symbol, may_overlap};
use crate::domain::state::{Disjunct, Status};
use crate::domain::symbolic_value::SymbolicValue::{self, Top};
use crate::exec::execution::Execution;
use crate::exec::summary::JoinedHandle;
use crate::program::induction::Induction;
use deadheat_ir::{Operation, Value};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// Bytes of a handle.
const HANDLE: u64 = 8;

impl Execution<'_> {
    /// Whether a value is read from an element that a variable chooses.
    pub(crate) fn is_element(&self, value: Value) -> bool {
        match value
            .local()
            .and_then(|l| self.body.definition(l))
            .map(|d| &d.operation)
        {
            Some(Operation::Load { address, .. }) => self.value(*address).name().is_some_and(Path::is_indexed),
            _ => self.value(value).name().is_some_and(Path::is_indexed),
        }
    }

    /// The end of a thread is waited for, at an instruction; `element`: it is one of several in an array.
    pub(crate) fn join_handle(
        &mut self,
        way: &mut Disjunct,
        handle: &SymbolicValue,
        in_loop: bool,
        at: usize,
        element: bool,
    ) {
        self.threads_matter = true;
        let shape = &self.subject.shapes[self.function.index()];
        let around = shape.innermost[self.block_of(at)];
        let sites: BTreeSet<Site> = handle
            .paths()
            .iter()
            .filter_map(|p| match p.root {
                Root::Thread(site) => Some(site),
                _ => None,
            })
            .collect();
        let sites = match sites.is_empty() {
            true => self.created_in_place(at, way),
            false => sites,
        };
        if sites.is_empty() {
            if let Some(path) = handle
                .name()
                .filter(|p| matches!(p.root, Root::Formal(_) | Root::Global(_)))
            {
                let in_loop = in_loop || around.is_some();
                let handle = path.clone();
                if self.joined.insert(JoinedHandle { handle, in_loop }) {
                    self.news();
                }
            }
            match around {
                Some(each) => {
                    if self.joins_unknown.insert(each) {
                        self.news();
                    }
                }
                None => self.join_unknown(way, in_loop),
            }
            return;
        }
        self.named.extend(&sites);
        // Of several that one variable may hold, the one that runs on this way.
        let runs = |site: &&Site| matches!(way.threads.get(*site), Some(Status::Live | Status::Many));
        let one_of_several = element || sites.iter().filter(runs).count() > 1;
        for site in sites {
            match (way.threads.get(&site), around) {
                (Some(status), Some(each)) if one_of_several || *status == Status::Many => {
                    if !self.is_later_in_loop(site, at, each) && self.joins_in_loop.entry(each).or_default().insert(site) {
                        self.news();
                    }
                }
                (Some(Status::Many), None) if !in_loop => {}
                (Some(_), _) => self.joined(way, site),
                (None, _) => {}
            }
        }
    }

    /// Whether a creation is in a loop of this function, and comes after the instruction `at` in each round.
    fn is_later_in_loop(&self, creation: Site, at: usize, each: usize) -> bool {
        if creation.function != self.function.number() {
            return false;
        }
        let shape = &self.subject.shapes[self.function.index()];
        let place = |at: usize| (shape.position[self.block_of(at)], at);
        let creates = creation.instruction as usize;
        shape.loops[each].blocks.binary_search(&self.block_of(creates)).is_ok() && place(at) < place(creates)
    }

    /// Creations that leave their handles where this join reads one, by points-to: the array of handles is behind a
    /// pointer that others may write, so that what stands there is not known.
    fn created_in_place(&mut self, at: usize, way: &Disjunct) -> BTreeSet<Site> {
        let Some(place) = self.subject.handle_read(self.function, at) else {
            return BTreeSet::new();
        };
        self.places.insert(place);
        let live = way.threads.iter().filter(|(_, status)| **status != Status::Joined);
        let mut there = live
            .map(|(site, _)| *site)
            .filter(|site| self.subject.handle_place(*site) == Some(place));
        // Of several it is not known whose handle it is.
        match (there.next(), there.next()) {
            (Some(site), None) => BTreeSet::from([site]),
            _ => BTreeSet::new(),
        }
    }

    /// A creation's threads are over, and what they waited for themselves.
    fn joined(&self, way: &mut Disjunct, site: Site) {
        Arc::make_mut(&mut way.threads).insert(site, Status::Joined);
        let started = self.creations.get(&site).into_iter().flatten();
        let bodies = started.filter_map(|s| self.subject.module[*s].body());
        for summary in bodies.filter_map(|body| self.summaries.summary(body)) {
            let over = summary.over.iter().map(|site| (*site, Status::Joined));
            Arc::make_mut(&mut way.threads).extend(over);
        }
    }

    /// A thread whose handle is not known: the only one, or, one after the other, all whose handles are not known.
    fn join_unknown(&self, way: &mut Disjunct, in_loop: bool) {
        let handles: BTreeSet<Root> = way
            .memory
            .values()
            .flat_map(|v| v.paths().iter().map(|p| p.root))
            .collect();
        let lost: Vec<Site> = way
            .threads
            .iter()
            .filter(|(site, status)| **status != Status::Joined && !handles.contains(&Root::Thread(**site)))
            .map(|(site, _)| *site)
            .collect();
        let alone = lost.len() == 1 && way.threads.get(&lost[0]) == Some(&Status::Live);
        if in_loop || alone {
            lost.into_iter().for_each(|site| self.joined(way, site));
        }
    }

    /// A loop is left in which threads were joined.
    pub(crate) fn join_loop(&self, each: usize, ways: &mut [Disjunct]) {
        let sites: Vec<Site> = self.joins_in_loop.get(&each).into_iter().flatten().copied().collect();
        let unknown = self.joins_unknown.contains(&each);
        if sites.is_empty() && !unknown {
            return;
        }
        let joins = self.counter(each);
        for way in ways {
            for site in &sites {
                if way.threads.contains_key(site) && self.covers(joins, *site) {
                    self.joined(way, *site);
                }
            }
            if unknown {
                self.join_unknown(way, true);
            }
        }
    }

    /// The instruction as a counter of its loop.
    fn induction(&self, at: usize) -> Option<Induction> {
        let shape = &self.subject.shapes[self.function.index()];
        Induction::of(self.subject.module, self.body, shape, self.body.local_of(at))
    }

    /// The counter by which a loop is left.
    fn counter(&self, each: usize) -> Option<Induction> {
        let shape = &self.subject.shapes[self.function.index()];
        let header = &self.body.blocks[shape.loops[each].header];
        header
            .range()
            .find_map(|n| self.induction(n).filter(|i| i.bound.is_some()))
    }

    /// Whether a loop that joins makes as many rounds as the one that created; where that is not known, it does.
    fn covers(&self, joins: Option<Induction>, creation: Site) -> bool {
        if creation.function != self.function.number() {
            return true;
        }
        let shape = &self.subject.shapes[self.function.index()];
        let created = shape.innermost[self.block_of(creation.instruction as usize)].and_then(|l| self.counter(l));
        joins
            .zip(created)
            .is_none_or(|(joins, created)| !joins.falls_short_of(&created))
    }

    /// Forgets handles of running threads that a creation overwrites: whoever joins what stands there leaves one running.
    pub(crate) fn overwrite_handles(&self, creation: Site, way: &mut Disjunct) {
        let Some((place, bytes)) = self.handles_of(creation) else {
            return;
        };
        let array = |p: &Path| (p.root, p.steps[..p.steps.len() - 1].to_vec());
        let is_overwritten = |other: &Site| {
            self.handles_of(*other).is_some_and(|(p, b)| {
                let meet = b.start < bytes.end && bytes.start < b.end;
                meet && array(&p) == array(&place) && may_overlap(p.last(), HANDLE, place.last(), HANDLE)
            })
        };
        let running = way
            .threads
            .iter()
            .filter(|(site, status)| **site != creation && **status != Status::Joined);
        let lost = running.map(|(site, _)| *site).filter(is_overwritten);
        let lost: Vec<SymbolicValue> = lost.map(|site| SymbolicValue::of(Root::Thread(site))).collect();
        if !lost.is_empty() {
            way.memory.replace(|_, value| lost.contains(value).then_some(Top));
        }
    }

    /// Where a creation of this function leaves its handles, and the bytes of that array among which it surely does.
    fn handles_of(&self, creation: Site) -> Option<(Path, Range<i64>)> {
        let own = self.function.number();
        let (model, arguments) = self
            .subject
            .modelled_call(creation)
            .filter(|_| creation.function == own)?;
        let operand = arguments.get(usize::from(model.creates.as_ref()?.handle_at?))?;
        let place = self.value(*operand).name()?.clone();
        let offset = place.last().offset;
        let Some(index) = &place.last().index else {
            return Some((place, offset..offset.checked_add(1)?));
        };
        let Symbol::Value(chooser) = &index.symbol else {
            return None;
        };
        let Root::Opaque(phi) = chooser.root else { return None };
        let at = phi.instruction as usize;
        let is_here = phi.function == own && at < self.body.instructions.len() && !chooser.loads();
        let counter = is_here.then(|| self.induction(at))??;
        let first = counter.start?.integer()?;
        let bound = counter
            .bound
            .and_then(|b| b.integer())
            .filter(|_| counter.step == Some(1));
        let last = bound.map_or(Some(first), |b| b.checked_sub(1))?;
        let byte = |element: i64| element.checked_mul(index.stride as i64)?.checked_add(offset);
        let bytes = byte(first)?..byte(last)?.checked_add(1)?;
        Some((place, bytes))
    }
}
