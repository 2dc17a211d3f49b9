//! Cycles of waiting among the dependencies of a run: candidates for a deadlock.
//!
//! iGoodlock's chains (PLDI 2009, definition 2): each dependency waits for what the next one holds, the last
//! for what the first holds; the threads differ, and no lock that one holds keeps another from being there at
//! the same time (a gate lock). What differs: modes, joins and signals (see [`LockOrder`]); a depth-first search
//! with bounds, instead of growing all chains by one, so that memory stays small; dependencies are kept once for
//! all threads that showed them, and threads are chosen when a chain closes.
//!
//! A cycle in which every thread only owes the next one a signal is none: producers and consumers are always that.
//!
//! A lock word only takes part in an inversion of two locks. It has no signals of its own, and its library's inner locks would form
//! a great many longer chains. The search of edges finds the other deadlocks on such words, so no inversion counts as cut.
//!
//! A chain starts at its lowest dependency, so each cycle is found once. Before the search, dependencies that
//! lead nowhere (nobody holds what they want, nobody wants what they hold) are taken away until none is left
//! (MagicFuzzer, Cai and Chan, ICSE 2012). Bounds: [`STEPS`], [`LENGTH`], [`CYCLES`]; what is cut is counted.

use crate::lock_order::{Dependency, Hold, LockOrder, Moment, Resource};
use alloc::vec::Vec;
use deadheat_model::{LockMode, ThreadId};
use hashbrown::{HashMap, HashSet};
use rustc_hash::FxBuildHasher;

/// Most dependencies looked at in the search.
const STEPS: u64 = 200_000;
/// Longest cycle.
const LENGTH: usize = 8;
/// Most cycles reported.
const CYCLES: usize = 256;

/// One thread's part in a cycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// Who was seen there.
    pub thread: ThreadId,
    /// What it waits for, how and where.
    pub wants: Hold,
    /// All that it holds; what it owes is no lock.
    pub holds: Vec<Hold>,
    /// Which of these the thread before it in the cycle waits for; none if that is its own end.
    pub wanted: Option<usize>,
}

/// The cycles of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cycles {
    /// Each a ring: every part waits for what the next holds.
    pub cycles: Vec<Vec<Part>>,
    /// Chains and cycles that were not followed or kept.
    pub cut: u64,
}

impl Cycles {
    /// Adds the cycles of `order` that are at new places.
    pub fn add(&mut self, order: &LockOrder) {
        let found = cycles(order);
        let known: HashSet<_, FxBuildHasher> = self.cycles.iter().map(|cycle| places(cycle)).collect();
        self.cycles.extend(found.cycles.into_iter().filter(|cycle| !known.contains(&places(cycle))));
        self.cut += found.cut + self.cycles.len().saturating_sub(CYCLES) as u64;
        self.cycles.truncate(CYCLES);
    }

    /// Lets `order` forget the waits of threads that were joined long ago, after adding their cycles.
    pub fn take_past(&mut self, order: &mut LockOrder) {
        if let Some(past) = order.past() {
            self.add(order);
            order.forget(&past);
        }
    }
}

/// Where the threads of a cycle wait, and where they took what is waited for.
fn places(cycle: &[Part]) -> Vec<(u32, u32)> {
    let place = |p: &Part| (p.wants.place, p.wanted.map_or(u32::MAX, |at| p.holds[at].place));
    let mut places: Vec<(u32, u32)> = cycle.iter().map(place).collect();
    places.sort_unstable();
    places
}

/// Finds the cycles.
pub fn cycles(order: &LockOrder) -> Cycles {
    let all = order.dependencies();
    let live = reduce(all);
    let mut search = Search {
        all,
        holders: HashMap::default(),
        enders: HashMap::default(),
        chain: Vec::new(),
        steps: 0,
        seen: HashSet::default(),
        found: Cycles::default(),
    };
    for &at in &live {
        let dependency = &all[at as usize];
        for (n, hold) in dependency.holds.iter().enumerate() {
            search.holders.entry(hold.resource).or_default().push((at, Some(n)));
        }
        let mut threads: Vec<ThreadId> = dependency.threads().collect();
        threads.dedup();
        for thread in threads {
            let end = search.enders.entry(Resource::end_of(thread)).or_default();
            if end.last() != Some(&(at, None)) {
                end.push((at, None));
            }
        }
    }
    let (words, others): (Vec<u32>, Vec<u32>) = live.iter().partition(|at| all[**at as usize].wants.is_word());
    for first in others {
        search.chain.push((first, None));
        search.extend(first);
        search.chain.pop();
    }
    search.steps = 0;
    words.into_iter().for_each(|first| search.find_inversions(first));
    search.found
}

/// Dependencies that may be part of a cycle. Each one is looked at once for every resource that it has.
fn reduce(all: &[Dependency]) -> Vec<u32> {
    /// The dependencies that hold a resource and those that want it, and how many of each are left.
    #[derive(Default)]
    struct Users {
        holding: Vec<u32>,
        wanting: Vec<u32>,
        holders: usize,
        wanters: usize,
    }
    fn held(dependency: &Dependency) -> impl Iterator<Item = Resource> {
        let locks = dependency.holds.iter().map(|hold| hold.resource);
        locks.chain(dependency.threads().map(Resource::end_of))
    }
    let mut users = HashMap::<Resource, Users, FxBuildHasher>::default();
    for (at, dependency) in (0..).zip(all) {
        let wanted = users.entry(dependency.wants).or_default();
        wanted.wanting.push(at);
        wanted.wanters += 1;
        for resource in held(dependency) {
            let held = users.entry(resource).or_default();
            held.holding.push(at);
            held.holders += 1;
        }
    }
    let (mut is_live, mut doubtful) = (alloc::vec![true; all.len()], Vec::from_iter(0..all.len() as u32));
    while let Some(at) = doubtful.pop() {
        let dependency = &all[at as usize];
        let leads_on = || users[&dependency.wants].holders > 0 && held(dependency).any(|held| users[&held].wanters > 0);
        if !is_live[at as usize] || leads_on() {
            continue;
        }
        is_live[at as usize] = false;
        users.entry(dependency.wants).and_modify(|wanted| {
            wanted.wanters -= 1;
            if wanted.wanters == 0 {
                doubtful.append(&mut wanted.holding);
            }
        });
        for resource in held(dependency) {
            users.entry(resource).and_modify(|held| {
                held.holders -= 1;
                if held.holders == 0 {
                    doubtful.append(&mut held.wanting);
                }
            });
        }
    }
    (0..all.len() as u32).filter(|at| is_live[*at as usize]).collect()
}

/// A dependency in the chain, and which of its holds the one before wants.
type Link = (u32, Option<usize>);

struct Search<'a> {
    all: &'a [Dependency],
    holders: HashMap<Resource, Vec<Link>, FxBuildHasher>,
    enders: HashMap<Resource, Vec<Link>, FxBuildHasher>,
    chain: Vec<Link>,
    steps: u64,
    /// Places of the cycles found.
    seen: HashSet<Vec<(u32, u32)>, FxBuildHasher>,
    found: Cycles,
}

impl<'a> Search<'a> {
    fn extend(&mut self, first: u32) {
        let all = self.all;
        let Some(&(last, _)) = self.chain.last() else { return };
        let wants = all[last as usize].wants;
        let table = if wants.kind == deadheat_model::ObjectKind::Thread {
            &self.enders
        } else {
            &self.holders
        };
        let next: Vec<Link> = table.get(&wants).cloned().unwrap_or_default();
        for link in next {
            if self.steps == STEPS || self.found.cycles.len() == CYCLES {
                self.found.cut += 1;
                return;
            }
            self.steps += 1;
            if link.0 < first || all[link.0 as usize].wants.is_word() || !self.conflicts(last, link) {
                continue;
            }
            if link.0 == first {
                if self.chain.len() > 1 {
                    self.close(link.1);
                }
                continue;
            }
            if self
                .chain
                .iter()
                .any(|c| c.0 == link.0 || !self.compatible(c.0, link.0))
            {
                continue;
            }
            if self.chain.len() == LENGTH {
                self.found.cut += 1;
                continue;
            }
            self.chain.push(link);
            if self.choose(&mut Vec::new(), false) {
                self.extend(first);
            }
            self.chain.pop();
        }
    }

    /// Closes the chains of two dependencies, of which the first wants a lock word and holds the lock that the second wants.
    fn find_inversions(&mut self, first: u32) {
        let (all, room) = (self.all, (STEPS - self.steps) as usize);
        let holders = self.holders.get(&all[first as usize].wants).into_iter().flatten();
        for link in Vec::from_iter(holders.take(room).copied()) {
            self.steps += 1;
            let wants = all[link.0 as usize].wants;
            let wanted = all[first as usize].holds.iter().position(|hold| hold.resource == wants);
            let can_close = wanted.is_some() && self.conflicts(link.0, (first, wanted)) && self.compatible(first, link.0);
            if can_close && wants.is_lock() && self.found.cycles.len() < CYCLES {
                self.chain = alloc::vec![(first, None), link];
                self.close(wanted);
            }
        }
    }

    /// Whether what one wants is kept from it by how the other holds it.
    fn conflicts(&self, waiting: u32, (holding, at): Link) -> bool {
        let hold = at.and_then(|at| self.all[holding as usize].holds.get(at));
        let shared = |h: &Hold| h.mode == LockMode::Read && self.all[waiting as usize].mode == LockMode::Read;
        !hold.is_some_and(shared)
    }

    /// Whether two threads can hold what these hold at the same time, and wait for different things.
    fn compatible(&self, a: u32, b: u32) -> bool {
        let (a, b) = (&self.all[a as usize], &self.all[b as usize]);
        let apart = |x: &Hold, y: &Hold| {
            let shared = x.mode == LockMode::Read && y.mode == LockMode::Read;
            x.resource != y.resource || shared || !x.resource.is_lock()
        };
        a.holds.iter().all(|x| b.holds.iter().all(|y| apart(x, y)))
    }

    /// The chain leads back to its first dependency, by this hold of it.
    fn close(&mut self, wanted: Option<usize>) {
        self.chain[0].1 = wanted;
        // Threads that only owe each other signals are a queue at work, not a ring.
        let taken = |&(at, wanted): &Link| wanted.is_none_or(|n| self.all[at as usize].holds[n].taken);
        if !self.chain.iter().any(taken) {
            return;
        }
        let mut threads = Vec::new();
        if !self.choose(&mut threads, true) {
            return;
        }
        let part = |(&(at, wanted), moment): (&Link, &&Moment)| {
            let d = &self.all[at as usize];
            Part {
                thread: moment.thread,
                wants: Hold {
                    resource: d.wants,
                    mode: d.mode,
                    place: d.place,
                    taken: true,
                },
                holds: d.holds.clone(),
                wanted,
            }
        };
        let cycle: Vec<Part> = self.chain.iter().zip(&threads).map(part).collect();
        if self.seen.insert(places(&cycle)) {
            self.found.cycles.push(cycle);
        }
    }

    /// Threads for the chain, `closed` or still growing, pairwise different and unordered; a part that is waited for to end is of that thread.
    fn choose(&self, threads: &mut Vec<&'a Moment>, closed: bool) -> bool {
        let at = threads.len();
        let Some(&(dependency, wanted)) = self.chain.get(at) else {
            return true;
        };
        let ends = wanted.is_none() && (closed || at > 0);
        let before = self.chain[(at + self.chain.len() - 1) % self.chain.len()].0;
        let joined = self.all[before as usize].wants;
        let all: &'a [Dependency] = self.all;
        for moment in &all[dependency as usize].moments {
            if ends && !all[dependency as usize].may_end(moment, joined) {
                continue;
            }
            if threads.iter().all(|t| t.unordered(moment)) {
                threads.push(moment);
                if self.choose(threads, closed) {
                    return true;
                }
                threads.pop();
            }
        }
        false
    }
}
