//! The outcomes that RC11 allows, by section 3 of Lahav, Vafeiadis, Kang, Hur and Dreyer, "Repairing Sequential Consistency in
//! C/C++11" (PLDI 2017). All candidate executions are tried. The names of the relations are the paper's.

use super::program::{Kind, LOCATIONS, Mode, Operation, Outcome};
use std::collections::BTreeSet;
use std::ops::{BitAnd, BitOr, Mul};

/// Eight read-modify-writes and the initial writes.
const EVENTS: usize = 16 + LOCATIONS;

/// The successors of each event, as bits. `*` is composition.
#[derive(Clone, Copy, Default, PartialEq)]
struct Relation([u32; EVENTS]);

fn members(mut set: u32) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let lowest = (set != 0).then(|| set.trailing_zeros())?;
        set &= set - 1;
        Some(lowest as usize)
    })
}

impl BitOr for Relation {
    type Output = Relation;

    fn bitor(self, other: Relation) -> Relation {
        Relation(std::array::from_fn(|a| self.0[a] | other.0[a]))
    }
}

impl BitAnd for Relation {
    type Output = Relation;

    fn bitand(self, other: Relation) -> Relation {
        Relation(std::array::from_fn(|a| self.0[a] & other.0[a]))
    }
}

impl Mul for Relation {
    type Output = Relation;

    fn mul(self, other: Relation) -> Relation {
        Relation(self.0.map(|middle| members(middle).fold(0, |all, b| all | other.0[b])))
    }
}

impl Relation {
    fn of(count: usize, holds: impl Fn(usize, usize) -> bool) -> Relation {
        let successors = |a| (0..count).filter(|b| a < count && holds(a, *b)).map(|b| 1 << b).sum();
        Relation(std::array::from_fn(successors))
    }

    fn optional(self) -> Relation {
        Relation(std::array::from_fn(|a| self.0[a] | 1 << a))
    }

    fn plus(self) -> Relation {
        let longer = self | (self * self);
        if longer == self { self } else { longer.plus() }
    }

    fn is_irreflexive(self) -> bool {
        (0..EVENTS).all(|a| self.0[a] >> a & 1 == 0)
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Type {
    Read,
    Write,
    Fence,
}

#[derive(Clone, Copy)]
struct Event {
    /// None for an initial write.
    operation: Option<(usize, Operation)>,
    kind: Type,
    location: Option<usize>,
    mode: Mode,
}

/// The events of a program in which exactly the compare-exchanges with a bit in `successes` write.
fn events(program: &[Operation], successes: u32) -> Vec<Event> {
    let mut all = Vec::from_iter((0..LOCATIONS).map(|location| Event {
        operation: None,
        kind: Type::Write,
        location: Some(location),
        mode: Mode::Relaxed,
    }));
    for (at, &operation) in program.iter().enumerate() {
        let (types, mode): (&[Type], _) = match operation.kind {
            Kind::Load => (&[Type::Read], operation.mode),
            Kind::Store => (&[Type::Write], operation.mode),
            Kind::Fence => (&[Type::Fence], operation.mode),
            Kind::Exchange(_, failure) if successes >> at & 1 == 0 => (&[Type::Read], failure),
            _ => (&[Type::Read, Type::Write], operation.mode),
        };
        all.extend(types.iter().map(|&kind| Event {
            operation: Some((at, operation)),
            kind,
            location: (kind != Type::Fence).then_some(operation.location),
            mode,
        }));
    }
    all
}

/// The sets and relations that follow from the events alone.
struct Skeleton {
    events: Vec<Event>,
    sb: Relation,
    rmw: Relation,
    same_location: Relation,
    sb_elsewhere: Relation,
    writes: Relation,
    /// The two ends of `sw`, around `rs; rf`.
    releases: Relation,
    acquires: Relation,
    sc: Relation,
    sc_fences: Relation,
}

impl Skeleton {
    fn of(events: Vec<Event>) -> Skeleton {
        let (e, count) = (&events, events.len());
        let set = |holds: &dyn Fn(&Event) -> bool| Relation::of(count, |a, b| a == b && holds(&e[a]));
        let of_type = |kind: Type| set(&|event| event.kind == kind);
        let at_least = |mode: Mode| set(&|event| [mode, Mode::AcqRel, Mode::SeqCst].contains(&event.mode));
        let (thread, number) = (
            |a: usize| e[a].operation.map(|of| of.1.thread),
            |a: usize| e[a].operation.map(|of| of.0),
        );
        let sb = Relation::of(count, |a, b| {
            a < b && thread(b).is_some() && thread(a).is_none_or(|own| Some(own) == thread(b))
        });
        let is_beside = |a: usize, b: usize| e[a].location.is_some() && e[a].location == e[b].location;
        let (fences, sc) = (of_type(Type::Fence), set(&|event| event.mode == Mode::SeqCst));
        Skeleton {
            sb,
            rmw: Relation::of(count, |a, b| {
                a + 1 == b && number(a).is_some() && number(a) == number(b)
            }),
            same_location: Relation::of(count, is_beside),
            sb_elsewhere: sb & Relation::of(count, |a, b| !is_beside(a, b)),
            writes: of_type(Type::Write),
            releases: at_least(Mode::Release) * (fences * sb).optional(),
            acquires: of_type(Type::Read) * (sb * fences).optional() * at_least(Mode::Acquire),
            sc,
            sc_fences: sc & fences,
            events,
        }
    }

    /// Definition 1 of the paper.
    fn is_consistent(&self, rf: Relation, mo: Relation) -> bool {
        let Skeleton { sb, rmw, writes, .. } = *self;
        let count = self.events.len();
        let rb = Relation::of(count, |read, write| rf.0[write] >> read & 1 == 1) * mo;
        let eco = (rf | mo | rb).plus();
        let rs = writes * (sb & self.same_location).optional() * writes * (rf * rmw).plus().optional();
        let sw = self.releases * rs * rf * self.acquires;
        let hb = (sb | sw).plus();
        let is_coherent = (hb * eco.optional()).is_irreflexive();
        let is_atomic = rmw & (rb * mo) == Relation::default();
        let psc = || {
            let scb = sb | (self.sb_elsewhere * hb * self.sb_elsewhere) | (hb & self.same_location) | mo | rb;
            let (sc, fences) = (self.sc, self.sc_fences);
            let base = (sc | (fences * hb.optional())) * scb * (sc | (hb.optional() * fences));
            base | (fences * (hb | (hb * eco * hb)) * fences)
        };
        is_coherent && is_atomic && psc().plus().is_irreflexive() && (sb | rf).plus().is_irreflexive()
    }

    fn accesses(&self, kind: Type, location: Option<usize>) -> Vec<usize> {
        let is_wanted = |event: &Event| event.kind == kind && location.is_none_or(|_| event.location == location);
        Vec::from_iter((0..self.events.len()).filter(|at| is_wanted(&self.events[*at])))
    }

    /// All orders of these writes that extend `sb`. Coherence forbids the others.
    fn orders(&self, writes: &[usize]) -> Vec<Vec<usize>> {
        let mut all = if writes.is_empty() { vec![vec![]] } else { vec![] };
        for &first in writes {
            if writes.iter().all(|other| self.sb.0[*other] >> first & 1 == 0) {
                let rest = Vec::from_iter(writes.iter().copied().filter(|other| *other != first));
                all.extend(self.orders(&rest).iter().map(|order| [&[first], &order[..]].concat()));
            }
        }
        all
    }

    /// Adds the outcomes of the executions with these modification orders.
    fn add_outcomes(&self, orders: &[Vec<usize>], outcomes: &mut BTreeSet<Outcome>) {
        let (mut values, mut mo) = (vec![0; self.events.len()], Relation::default());
        for order in orders {
            for (place, &write) in order.iter().enumerate().skip(1) {
                order[..place].iter().for_each(|earlier| mo.0[*earlier] |= 1 << write);
                let (_, operation) = self.events[write].operation.unwrap();
                let addend = if operation.kind == Kind::Add {
                    values[order[place - 1]]
                } else {
                    0
                };
                values[write] = operation.operand + addend;
            }
        }
        let reads = self.accesses(Type::Read, None);
        let sources = |&read: &usize| {
            let (_, operation) = self.events[read].operation.unwrap();
            let (order, updates) = (&orders[operation.location], self.rmw.0[read] != 0);
            let fits = |&place: &usize| {
                // Atomicity and coherence leave a read-modify-write one source.
                (!updates || order.get(place + 1) == Some(&(read + 1)))
                    && !matches!(operation.kind, Kind::Exchange(old, _) if (values[order[place]] == old) != updates)
            };
            Vec::from_iter((0..order.len()).filter(fits).map(|place| order[place]))
        };
        for chosen in product(reads.iter().map(sources)) {
            let operations = self.events.last().and_then(|event| event.operation).unwrap().0 + 1;
            let (mut rf, mut outcome) = (Relation::default(), vec![0; operations]);
            for (&read, source) in reads.iter().zip(chosen) {
                rf.0[source] |= 1 << read;
                outcome[self.events[read].operation.unwrap().0] = values[source];
            }
            outcome.extend(orders.iter().map(|order| values[order[order.len() - 1]]));
            if !outcomes.contains(&outcome) && self.is_consistent(rf, mo) {
                outcomes.insert(outcome);
            }
        }
    }
}

/// Every way to take one element of each list.
fn product<T: Clone>(lists: impl Iterator<Item = Vec<T>>) -> Vec<Vec<T>> {
    lists.fold(vec![vec![]], |starts, list| {
        let extended = |start: &Vec<T>| Vec::from_iter(list.chunks(1).map(|last| [start, last].concat()));
        starts.iter().flat_map(extended).collect()
    })
}

pub fn outcomes(program: &[Operation]) -> BTreeSet<Outcome> {
    let is_exchange = |at: &usize| matches!(program[*at].kind, Kind::Exchange(..));
    let exchanges: u32 = (0..program.len()).filter(is_exchange).map(|at| 1 << at).sum();
    let mut outcomes = BTreeSet::new();
    for successes in (0..=exchanges).filter(|subset| subset & !exchanges == 0) {
        let skeleton = Skeleton::of(events(program, successes));
        let orders = (0..LOCATIONS).map(|location| skeleton.orders(&skeleton.accesses(Type::Write, Some(location))));
        for orders in product(orders) {
            skeleton.add_outcomes(&orders, &mut outcomes);
        }
    }
    outcomes
}
