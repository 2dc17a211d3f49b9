//! Candidates: suspicious pairs of statements, all copies merged.

use crate::predict::detection::Listing;
use crate::predict::earlier::Earlier;
pub use crate::program::context::Context;
use crate::program::hash::Fnv;
use crate::program::site_index::{Lifetime, SiteIndex};
use crate::program::statement::Statement;
use deadheat_confirm::Case;
use deadheat_confirm::candidate::meetings;
use deadheat_confirm::records::Of;
use deadheat_model::{FindingKind, SiteId};
use deadheat_wire::object::{FLAG_ASSEMBLY, FLAG_VOLATILE};
use deadheat_wire::plan::{Scheduling, Side, Targets};
use deadheat_wire::record::{Channel, Pair, Stack, Witness};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// A candidate: an unordered pair of statements that may race.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// The statement that comes first in the source.
    pub first: Statement,
    /// The other one (the same if a statement races with itself).
    pub second: Statement,
    /// Whether some run left the two unordered even with lock edges: the judge's easiest work.
    pub precise: bool,
    /// Whether reads-from edges ordered the two in every run, so that they race only if such an edge can be reversed.
    pub is_ordered: bool,
    /// The stacks of the release and the acquire that order `pair`, if they are known.
    pub hand_off: Option<(Stack, Stack)>,
    /// How the second thread of a precise `pair` has learned of the first access.
    pub channel: Option<Channel>,
    /// One such pair of accesses, and its run.
    pub pair: Pair,
    /// That run's modules and threads.
    pub context: Arc<Context>,
    /// All copies of the statements.
    pub targets: Targets,
    /// Schedules of phase 1 in which it was seen.
    pub seen: u32,
}

/// The candidates so far, by their statements.
#[derive(Clone, Debug, Default)]
pub struct Candidates {
    by_statements: BTreeMap<(Statement, Statement), Candidate>,
    has_ordered: bool,
    revision: u32,
}

impl Candidates {
    /// Adds the pairs of a run with this schedule. Returns how many candidates are new, to the earlier inputs too, or
    /// have moved up in rank.
    pub fn add(&mut self, listing: &Listing, schedule: &Scheduling, sites: &SiteIndex, earlier: &Earlier) -> usize {
        let records = &listing.run.records;
        // Of each process once. Only precise pairs are tried under their schedule, which may be long to store.
        let mut contexts: HashMap<(usize, bool), Arc<Context>> = HashMap::new();
        let mut context = |process, precise: bool| {
            let of_process = || {
                Arc::new(Context {
                    schedule: precise.then(|| schedule.clone()),
                    ..Context::of(records, process)
                })
            };
            contexts.entry((process, precise)).or_insert_with(of_process).clone()
        };
        let mut hand_offs = HashMap::new();
        for of in &records.hand_offs {
            let stacks = |(a, b, n): &(SiteId, SiteId, u32)| ((of.process, *a, *b), of.stacks.get(*n as usize));
            hand_offs.extend(of.pairs.iter().map(stacks));
        }
        let channels = records.channels.iter().map(|of| ((of.process, of.pair), &of.record));
        let channels: HashMap<_, &Channel> = channels.collect();
        let channel = |pair: &Of<Pair>| {
            let sites = (pair.first.access.site, pair.second.access.site);
            channels.get(&(pair.process, sites)).copied().cloned()
        };
        let mut new = 0;
        // Inlining makes thousands of copies of a pair: each is named once, and once more if it is precise.
        let mut named = HashMap::new();
        for pair in worth_listing(&records.pairs, sites) {
            let number = |witness: &Witness| sites.first_copy(witness.access.site);
            let (Some(a), Some(b)) = (number(&pair.first), number(&pair.second)) else {
                continue;
            };
            let known = named.get(&(a.min(b), a.max(b))).copied();
            if known.is_some_and(|precise| precise || !pair.precise) || is_atomic_on_machine(pair, sites) {
                continue;
            }
            named.insert((a.min(b), a.max(b)), pair.precise);
            let Some((first, second)) = statements(pair, sites) else {
                continue;
            };
            let key = (first.clone(), second.clone());
            let is_ordered = !pair.precise && !listing.follows_reads;
            self.has_ordered |= !pair.precise;
            if let Some(candidate) = self.by_statements.get_mut(&key) {
                candidate.seen += u32::from(known.is_none());
                let moves_up = pair.precise && !candidate.precise || candidate.is_ordered && !is_ordered;
                candidate.is_ordered &= is_ordered;
                self.revision += u32::from(moves_up);
                if pair.precise && !candidate.precise {
                    (candidate.precise, candidate.pair, candidate.context) =
                        (true, pair.record.clone(), context(pair.process, true));
                    (candidate.hand_off, candidate.channel) = (None, channel(pair));
                }
                new += usize::from(moves_up && !earlier.has(candidate));
                continue;
            }
            let hand_off = hand_offs.get(&(pair.process, pair.first.access.site, pair.second.access.site));
            let context = context(pair.process, pair.precise);
            let candidate = Candidate {
                is_ordered,
                hand_off: hand_off.copied().flatten().cloned(),
                channel: channel(pair),
                ..Candidate::new(first, second, pair.record.clone(), context, sites)
            };
            new += usize::from(!earlier.has(&candidate));
            self.revision += u32::from(!is_ordered);
            self.by_statements.insert(key, candidate);
        }
        new
    }

    /// Whether some run had a pair that locks ordered.
    pub fn has_ordered(&self) -> bool {
        self.has_ordered
    }

    /// A number that grows whenever a candidate that no hand-off orders is added or moves up in rank.
    pub fn revision(&self) -> u32 {
        self.revision
    }

    /// All of them, by source.
    pub fn iter(&self) -> impl Iterator<Item = &Candidate> {
        self.by_statements.values()
    }

    /// Number of candidates.
    pub fn len(&self) -> usize {
        self.by_statements.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.by_statements.is_empty()
    }

    /// Candidate order: precise ones first, ordered ones last, and by source.
    pub fn in_order(self) -> Vec<Candidate> {
        let mut all: Vec<Candidate> = self.by_statements.into_values().collect();
        all.sort_by_key(|c| (!c.precise, c.is_ordered));
        all
    }
}

/// Every object that is handed between threads has a start and an end of its life. So those count only where nothing ordered
/// them, and an allocation only if the other access races with nothing else, such as the block's initialisation.
fn worth_listing<'p>(pairs: &'p [Of<Pair>], sites: &SiteIndex) -> Vec<&'p Of<Pair>> {
    let lifetime = |witness: &Witness| sites.lifetime(witness.access.site);
    let ordinary = |pair: &&Of<Pair>| lifetime(&pair.first).or(lifetime(&pair.second)).is_none();
    let racing = pairs.iter().filter(ordinary).filter(|pair| pair.precise);
    let racing: HashSet<SiteId> = racing
        .flat_map(|p| [p.first.access.site, p.second.access.site])
        .collect();
    let repeats =
        |one: &Witness, other: &Witness| lifetime(one) == Some(Lifetime::Starts) && racing.contains(&other.access.site);
    let is_news =
        |pair: &Of<Pair>| pair.precise && !repeats(&pair.first, &pair.second) && !repeats(&pair.second, &pair.first);
    without_needless_unlocks(
        pairs.iter().filter(|pair| ordinary(pair) || is_news(pair)).collect(),
        sites,
    )
}

/// An unlock counts only if nothing ordered it with the other access, and no other use of the lock races with that access.
fn without_needless_unlocks<'p>(mut pairs: Vec<&'p Of<Pair>>, sites: &SiteIndex) -> Vec<&'p Of<Pair>> {
    // Whether a pair's use of a lock is an unlock, and the lock's address with the other statement.
    let use_of_lock = |pair: &Pair| {
        let is_use =
            |(own, _): &(&Witness, &Witness)| !own.access.kind.writes() && sites.is_on_sync_object(own.access.site);
        let (own, other) = [(&pair.first, &pair.second), (&pair.second, &pair.first)]
            .into_iter()
            .find(is_use)?;
        let address = own.access.bytes.start;
        Some((
            own.held.iter().any(|lock| lock.object.address == address),
            (address, other.access.site),
        ))
    };
    let uses = pairs
        .iter()
        .filter(|pair| pair.precise)
        .filter_map(|pair| use_of_lock(pair));
    let racing: HashSet<_> = uses
        .filter_map(|(is_unlock, key)| (!is_unlock).then_some(key))
        .collect();
    pairs.retain(|pair| {
        use_of_lock(pair).is_none_or(|(is_unlock, key)| !is_unlock || pair.precise && !racing.contains(&key))
    });
    pairs
}

/// Whether it pairs assembly with a volatile access to one word. The language has no rules for that, and x86-64 makes both atomic.
fn is_atomic_on_machine(pair: &Pair, sites: &SiteIndex) -> bool {
    let has = |w: &Witness, flag: u8| {
        sites
            .site(w.access.site)
            .is_some_and(|site| site.desc.flags & flag != 0)
    };
    let is_assembly = |w: &Witness| w.access.kind.is_atomic() && has(w, FLAG_ASSEMBLY);
    let is_volatile = |w: &Witness| w.access.bytes.len <= 8 && has(w, FLAG_VOLATILE);
    let (a, b) = (&pair.first, &pair.second);
    is_assembly(a) && is_volatile(b) || is_assembly(b) && is_volatile(a)
}

/// The two statements of a pair, in order.
fn statements(pair: &Pair, sites: &SiteIndex) -> Option<(Statement, Statement)> {
    let (a, b) = (
        sites.statement(pair.first.access.site)?,
        sites.statement(pair.second.access.site)?,
    );
    let (a, b) = if a <= b { (a, b) } else { (b, a) };
    Some((a.clone(), b.clone()))
}

/// A candidate as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspicion {
    /// The pair of accesses.
    pub pair: Pair,
    /// Its run.
    pub context: Context,
}

impl Suspicion {
    /// The candidate, with names and copies from the program as it is.
    pub fn candidate(self, sites: &SiteIndex) -> Option<Candidate> {
        let (first, second) = statements(&self.pair, sites)?;
        Some(Candidate::new(first, second, self.pair, Arc::new(self.context), sites))
    }
}

impl Candidate {
    /// Whether a prebuilt library frees the memory, and no run has left that unordered. Every statement that uses a block has such a
    /// pair, and no thread is postponed at the `free`, so these pairs share their tries.
    pub fn is_ordered_library_free(&self) -> bool {
        let sites = [&self.pair.first, &self.pair.second].map(|witness| witness.access.site);
        !self.precise && sites.contains(&SiteId::LIBRARY_FREE)
    }

    fn new(first: Statement, second: Statement, pair: Pair, context: Arc<Context>, sites: &SiteIndex) -> Candidate {
        let (a, b) = (sites.copies(&first), sites.copies(&second));
        let targets = Targets {
            first: a,
            second: b,
            atomics: true,
            unordered: true,
            ..Targets::default()
        };
        Candidate {
            first,
            second,
            precise: pair.precise,
            is_ordered: false,
            hand_off: None,
            channel: None,
            pair,
            context,
            targets,
            seen: 1,
        }
    }

    /// The statement that came second where the pair was seen, if it is not both.
    pub fn later(&self) -> Option<Side> {
        let site = self.pair.second.access.site;
        let within = |sites: &[SiteId]| sites.binary_search(&site).is_ok();
        match (within(&self.targets.first), within(&self.targets.second)) {
            (true, false) => Some(Side::First),
            (false, true) => Some(Side::Second),
            _ => None,
        }
    }

    /// The candidate of two statements that a case's run showed.
    pub fn shown_by(case: &Case, sites: &SiteIndex) -> Option<Candidate> {
        let shown = case.shown.as_ref()?;
        let met = meetings(&case.targets, &shown.run).find(|m| Some(m.number) == shown.meeting);
        let unordered = case.unordered(&shown.run);
        let process = met.map(|m| m.process).or(unordered.map(|u| u.process))?;
        let pair = match (met, unordered) {
            (Some(m), _) => Pair {
                first: m.postponed.clone(),
                second: m.arriving.clone(),
                precise: false,
                memory: m.memory.clone(),
                count: 1,
            },
            (None, Some(u)) => Pair {
                first: u.first.clone(),
                second: u.second.clone(),
                precise: true,
                memory: u.memory.clone(),
                count: 1,
            },
            (None, None) => return None,
        };
        let (first, second) = statements(&pair, sites)?;
        let context = Arc::new(Context::of(&shown.run.records, process));
        Some(Candidate::new(first, second, pair, context, sites))
    }

    /// The candidate as it is stored.
    pub fn suspicion(&self) -> Suspicion {
        Suspicion {
            pair: self.pair.clone(),
            context: (*self.context).clone(),
        }
    }

    /// The candidate's name across builds and stores: a hash of its kind and statements.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.first, &self.second)
    }
}

/// The fingerprint of a race between two statements.
pub fn fingerprint(a: &Statement, b: &Statement) -> String {
    let mut hash = Fnv::default();
    hash.text(&deadheat_report::schema::name(&FindingKind::DataRace));
    a.min(b).mix(&mut hash);
    a.max(b).mix(&mut hash);
    hash.hex()
}
