//! Addresses that two threads compute from input, and that other input may make equal: `a[i]` in one, `a[j]` in another.
//!
//! No branch tells those inputs apart, so the path gets one: before a thread's address is fixed, it asks whether that is the
//! address which another thread has fixed. The search turns it like any other. Each statement counts once for each thread.

use crate::expression::{Expr, Op, Store, Test, mixed};
use crate::path::{Constraint, Kind};

/// Addresses further apart are taken to be of different objects, and smaller numbers to be lengths.
const NEAR: u64 = 1 << 16;
/// Statements of a path that take part, and earlier ones that each is compared with.
const MOST: usize = 256;
const COMPARED: usize = 8;
/// Bits in which addresses may differ: first it is asked for one word, since sizes may differ, then for one address.
const IGNORED: [u64; 2] = [7, 0];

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
