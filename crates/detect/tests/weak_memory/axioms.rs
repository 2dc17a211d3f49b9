//! Whether an execution is consistent, by the axioms of RC11 and of x86-TSO.

use super::execution::Event;
use deadheat_model::MemoryOrder::SequentiallyConsistent;
use deadheat_model::weak::AtomicAction::{Fence, Load, Store, Update};

/// For each event, the set of its successors as bits.
#[derive(Clone)]
struct Relation(Vec<u32>);

impl Relation {
    fn of(events: &[Event], holds: impl Fn(usize, usize) -> bool) -> Relation {
        let successors = |a| (0..events.len()).filter(|b| holds(a, *b)).map(|b| 1 << b).sum();
        Relation((0..events.len()).map(successors).collect())
    }

    fn has(&self, a: usize, b: usize) -> bool {
        self.0[a] >> b & 1 == 1
    }

    fn or(&self, other: &Relation) -> Relation {
        Relation(self.0.iter().zip(&other.0).map(|(a, b)| a | b).collect())
    }

    fn then(&self, other: &Relation) -> Relation {
        let through = |a| (0..self.0.len()).filter(move |b| self.has(a, *b));
        let successors = |a| through(a).fold(0, |all, b| all | other.0[b]);
        Relation((0..self.0.len()).map(successors).collect())
    }

    fn transitive(&self) -> Relation {
        self.0
            .iter()
            .fold(self.clone(), |so_far, _| so_far.or(&so_far.then(self)))
    }

    fn is_irreflexive(&self) -> bool {
        (0..self.0.len()).all(|a| !self.has(a, a))
    }
}

/// Program order, reads-from, modification order and from-read.
fn basic(e: &[Event]) -> [Relation; 4] {
    let is_write_beside = |a: usize, b: usize| e[b].writes() && e[a].location == e[b].location;
    [
        Relation::of(e, |a, b| a < b && e[a].thread == e[b].thread),
        Relation::of(e, |a, b| e[b].reads() && e[b].source == Some(a)),
        Relation::of(e, |a, b| {
            e[a].rank < e[b].rank && e[a].writes() && is_write_beside(a, b)
        }),
        Relation::of(e, |a, b| {
            a != b && e[a].reads() && is_write_beside(a, b) && e[a].source.map_or(0, |w| e[w].rank) < e[b].rank
        }),
    ]
}

/// RC11 without its axiom against load buffering, which no run can break. A read-modify-write is one event.
pub fn is_c11(e: &[Event]) -> bool {
    let [po, rf, mo, fr] = basic(e);
    let only = |test: &dyn Fn(&Event) -> bool| Relation::of(e, |a, b| a == b && test(&e[a]));
    let (any, writes, fence) = (only(&|_| true), only(&Event::writes), only(&|e| e.action == Fence));
    let is_beside = |a: usize, b: usize| e[a].action != Fence && e[b].action != Fence && e[a].location == e[b].location;
    let sequence = writes
        .then(&any.or(&Relation::of(e, |a, b| po.has(a, b) && is_beside(a, b))))
        .then(&writes)
        .then(&any.or(&rf.then(&only(&|e| e.action == Update)).transitive()));
    let releases = only(&|e| e.order.releases()).then(&any.or(&fence.then(&po)));
    let acquires = any.or(&po.then(&fence)).then(&only(&|e| e.order.acquires()));
    let hb = po.or(&releases.then(&sequence).then(&rf).then(&acquires)).transitive();
    let coherence = rf.or(&mo).or(&fr).transitive();
    let sc = only(&|e| e.order == SequentiallyConsistent);
    let sc_fence = sc.then(&fence);
    let elsewhere = Relation::of(e, |a, b| po.has(a, b) && !is_beside(a, b));
    let scb = po
        .or(&elsewhere.then(&hb).then(&elsewhere))
        .or(&Relation::of(e, |a, b| hb.has(a, b) && is_beside(a, b)))
        .or(&mo)
        .or(&fr);
    let base = sc.or(&sc_fence.then(&hb)).then(&scb).then(&sc.or(&hb.then(&sc_fence)));
    let of_fences = sc_fence.then(&hb.or(&hb.then(&coherence).then(&hb))).then(&sc_fence);
    let is_atomic = |event: &Event| event.action != Update || event.source.map_or(0, |w| e[w].rank) + 1 == event.rank;
    e.iter().all(is_atomic)
        && hb.is_irreflexive()
        && coherence.is_irreflexive()
        && hb.then(&coherence).is_irreflexive()
        && base.or(&of_fences).transitive().is_irreflexive()
}

/// With the usual mapping: an SC store is an exchange, and only an SC fence is an instruction.
pub fn is_tso(e: &[Event]) -> bool {
    let [po, rf, mo, fr] = basic(e);
    let is_instruction = |a: usize| e[a].action != Fence || e[a].order == SequentiallyConsistent;
    let may_pass =
        |a: usize, b: usize| e[a].action == Store && e[a].order != SequentiallyConsistent && e[b].action == Load;
    let kept = Relation::of(e, |a, b| {
        po.has(a, b) && is_instruction(a) && is_instruction(b) && !may_pass(a, b)
    });
    let external = Relation::of(e, |a, b| rf.has(a, b) && e[a].thread != e[b].thread);
    is_c11(e) && kept.or(&external).or(&mo).or(&fr).transitive().is_irreflexive()
}
