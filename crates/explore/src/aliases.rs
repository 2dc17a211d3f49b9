//! Addresses that two threads compute from input, and that other input may make equal: `a[i]` in one, `a[j]` in another.
//!
//! No branch tells those inputs apart, so the path gets one: before a thread's address is fixed, it asks whether that is the
//! address which another thread has fixed. The search turns it like any other. Each statement counts once for each thread.
//!
//! `a[i]` against `a[7]` is asked at the end of the path instead, since the concrete access may come later than the symbolic one.

use crate::expression::{Expr, Op, Store, Test, mixed};
use crate::path::{Constraint, Kind};
use deadheat_wire::trace::Access;

/// Addresses further apart are taken to be of different objects, and smaller numbers to be lengths.
const NEAR: u64 = 1 << 16;
/// Statements of a path that take part, and earlier ones that each is compared with.
const MOST: usize = 256;
const COMPARED: usize = 8;
/// Bits in which addresses may differ: first it is asked for one word, since sizes may differ, then for one address.
const IGNORED: [u64; 2] = [7, 0];

/// Conflicting accesses that one at a symbolic address is compared with, the nearest first.
const MAX_CONFLICTS: usize = 32;

/// Constraints that ask whether a symbolic access overlaps a conflicting one of another thread. `accesses` has the expression
/// of each address. Two addresses that were both fixed are left to [`Aliases`].
pub fn overlaps(store: &mut Store, accesses: &[(Access, Expr)], segment: u32) -> Vec<Constraint> {
    let mut made = Vec::new();
    for (own, address) in accesses.iter().filter(|(access, _)| access.node != 0) {
        let distance = |other: &Access| other.address.abs_diff(own.address);
        let conflicts = |(other, _): &&(Access, Expr)| {
            let is_free = other.node == 0 || own.is_look_up;
            is_free && other.thread != own.thread && (own.writes || other.writes) && distance(other) < NEAR
        };
        let mut others: Vec<_> = accesses.iter().filter(conflicts).collect();
        others.sort_by_key(|(other, _)| distance(other));
        for (other, at) in others.into_iter().take(MAX_CONFLICTS) {
            // They overlap if own + size - 1 - other < size + other's size - 1, as unsigned numbers.
            let last = u64::from(own.size).saturating_sub(1);
            let span = last + u64::from(other.size);
            let [last_byte, bound] = [last, span].map(|n| store.constant_of(n, 64));
            let apart = store.binary(Op::Sub, *address, *at);
            let apart = store.binary(Op::Add, apart, last_byte);
            let condition = store.compare(Test::Ult, apart, bound);
            made.extend(store.constant(condition).is_none().then_some(Constraint {
                site: mixed(own.site ^ mixed(!other.site)),
                condition,
                about: condition,
                taken: own.address.wrapping_sub(other.address).wrapping_add(last) < span,
                kind: Kind::Alias,
                thread: own.thread,
                segment,
                place: 0,
            }));
        }
    }
    made.truncate(MOST);
    made
}

/// The addresses that were fixed so far.
#[derive(Debug, Default)]
pub struct Aliases(Vec<Fixed>);

#[derive(Debug)]
struct Fixed {
    thread: u16,
    site: u64,
    address: Expr,
    value: u64,
}

impl Aliases {
    /// The constraints that stand before `pin`, which fixes `address` to `value`.
    pub fn before(&mut self, store: &mut Store, pin: &Constraint, address: Expr, value: u64) -> Vec<Constraint> {
        let (thread, site) = (pin.thread, pin.site);
        let is_known = |f: &Fixed| (f.thread, f.site) == (thread, site);
        if store.width(address) != 64 || value < NEAR || self.0.len() >= MOST || self.0.iter().any(is_known) {
            return Vec::new();
        }
        let is_near = |f: &&Fixed| f.thread != thread && f.value.abs_diff(value) < NEAR;
        let mut made = Vec::new();
        for other in self.0.iter().rev().filter(is_near).take(COMPARED) {
            for ignored in IGNORED {
                let bits = store.constant_of(ignored, 64);
                let [a, b] = [other.address, address].map(|address| store.binary(Op::Or, address, bits));
                let condition = store.compare(Test::Eq, a, b);
                made.extend(store.constant(condition).is_none().then_some(Constraint {
                    site: mixed(site ^ mixed(other.site ^ ignored)),
                    condition,
                    about: condition,
                    taken: other.value | ignored == value | ignored,
                    kind: Kind::Alias,
                    place: 0,
                    ..*pin
                }));
            }
        }
        self.0.push(Fixed {
            thread,
            site,
            address,
            value,
        });
        made
    }
}
