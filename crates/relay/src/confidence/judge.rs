//! The rules that decide whether a pair of accesses is a confident warning (probably a real race). `crates/relay/DESIGN.md` lists them.

mod threads;

use super::calls::Calls;
use super::channels::Channels;
use super::locking_rule::{self, Inferred, holds, is_in_object};
use super::routes::{Chain, Policy, Routes};
use super::usage::{Origin, Usage};
use super::{Access, MAX_WRITES, pairs, sample};
use crate::contexts::top_down::TopDown;
use crate::domain::access_path::{Root, Site};
use crate::domain::guard::GuardName;
use crate::domain::waited::Waited;
use crate::options::Options;
use crate::program::models::RootKind;
use crate::threads::thread_root::Start;
use crate::warnings::evidence::{Doubt, Evidence, LockingRule, Route};
use crate::warnings::place::Place;
use crate::warnings::rank;
use crate::warnings::warning::Compared;

/// The length of a call chain from which an access counts as deep inside code that threads share.
const SHARED_DEPTH: usize = 3;
/// The maximum length of the call chain to an access of a confident warning. Longer chains usually pass a condition that keeps the thread
/// out.
const MAX_CALLS: u32 = 12;

/// A pair of accesses that is probably a real race, with its call chains and its evidence.
pub(super) struct Verdict<'a> {
    pub pair: [Access<'a>; 2],
    pub routes: [Option<Route>; 2],
    pub evidence: Evidence,
}

/// An access with the call chain that leads to it.
struct Reached<'a> {
    access: Access<'a>,
    chain: Chain,
}

/// The locking discipline of a variable or field: the lock inferred from its accesses, and the lock that the source declares.
struct Discipline<'a> {
    inferred: Option<Inferred>,
    declared: Option<&'a String>,
}

pub(super) struct Judge<'a> {
    compared: &'a Compared<'a>,
    found: &'a TopDown,
    options: &'a Options,
    routes: Routes<'a>,
    channels: Channels,
    /// For each thread root, whether several of its threads surely run at once.
    is_parallel: Vec<bool>,
}

impl<'a> Judge<'a> {
    pub fn new(compared: &'a Compared<'a>, options: &'a Options) -> Judge<'a> {
        let routes = Routes::new(Calls::of(compared.subject), compared.found, &options.observed);
        let mut judge = Judge {
            compared,
            found: compared.found,
            options,
            channels: Channels::of(&routes.usage.calls, &routes.edges),
            routes,
            is_parallel: Vec::new(),
        };
        judge.is_parallel = (0..judge.found.roots.len()).map(|root| judge.is_pool(root)).collect();
        judge
    }

    pub fn usage(&self) -> &Usage<'a> {
        &self.routes.usage
    }

    /// Returns the pair of accesses to a variable or field that has the strongest evidence of a race. If no pair is confident, returns the
    /// doubt about the pair that came closest.
    pub fn place<'b>(
        &self,
        place: Place,
        accesses: &[Access<'b>],
        may_race: &mut dyn FnMut(&Access<'b>, &Access<'b>) -> bool,
    ) -> Result<Verdict<'b>, Doubt> {
        if let Some(proven) = self.proven(accesses) {
            return Ok(proven);
        }
        let is_variable = matches!(place, Place::Variable(..));
        if matches!(place, Place::Field(route) if route.loads > 0) {
            return Err(Doubt::NoEvidence);
        }
        let is_usable = |access: &&Access<'_>| {
            let policy = policy(
                access.class.root,
                None,
                true,
                is_variable || self.is_one_object(access.class),
            );
            self.routes.to(access.site(), policy).is_some() && !self.usage().is_marked(access.site())
        };
        let mut usable: Vec<Access<'b>> = accesses.iter().filter(is_usable).copied().collect();
        let is_in_section = |access: &Access<'_>| {
            let chain = self
                .routes
                .to(access.site(), policy(access.class.root, None, true, true));
            chain.is_some_and(|chain| chain.locks > 0)
        };
        let discipline = Discipline {
            inferred: locking_rule::infer(self.found, &usable, &is_in_section),
            declared: self.declared_lock(place, accesses),
        };
        if !usable.iter().any(Access::writes) {
            return Err(Doubt::Route);
        }
        if discipline.inferred.is_none() && discipline.declared.is_none() {
            usable.retain(|access| self.is_one_object(access.class));
        }
        if let Some(Inferred { rule, lines, .. }) = &discipline.inferred {
            // Where a line holds the lock in some contexts only, the analysis has usually lost it in the others.
            let is_sure = is_variable
                && matches!(&rule.lock, GuardName::Absolute(lock) if self.compared.subject.has_start || !lock.loads());
            usable.retain(|access| is_sure || holds(access, &rule.lock) || !lines.contains(&access.line));
        }
        let mut best: Option<Verdict<'b>> = None;
        let mut doubt = None;
        for pair in pairs(&sample(usable), MAX_WRITES).filter(|[a, b]| may_race(a, b)) {
            match self.pair(pair, &discipline) {
                Ok((evidence, _))
                    if best
                        .as_ref()
                        .is_some_and(|b| b.evidence.strength() >= evidence.strength()) => {}
                Ok((evidence, chains)) => {
                    let routes = chains.map(|chain| Some(chain.route()));
                    best = Some(Verdict { pair, routes, evidence });
                }
                Err(other) => doubt = doubt.max(Some(other)),
            }
        }
        best.ok_or(doubt.unwrap_or(if is_variable { Doubt::Route } else { Doubt::NoEvidence }))
    }

    /// The lock that the source declares for the variable, or for the field.
    fn declared_lock(&self, place: Place, accesses: &[Access<'_>]) -> Option<&'a String> {
        let declared = &self.options.declared_locks;
        let of_field = || {
            declared
                .fields
                .get(&accesses.iter().find_map(|access| access.class.tag)?)
        };
        match place {
            Place::Variable(symbol, _) => declared.variables.get(&symbol).or_else(of_field),
            Place::Field(route) => declared.fields.get(&route.field),
        }
    }

    /// Finds a pair among `accesses` that a hunt has proven to race.
    fn proven<'b>(&self, accesses: &[Access<'b>]) -> Option<Verdict<'b>> {
        let pair = self.options.observed.proven.iter().find_map(|sides| {
            let [a, b] = sides
                .each_ref()
                .map(|sites| accesses.iter().filter(move |a| sites.contains(&a.site())));
            let mut pairs = a.flat_map(|a| b.clone().map(|b| [*a, *b]));
            let is_parallel = |[a, b]: &[Access<'_>; 2]| {
                self.compared
                    .groups
                    .parallelism
                    .may_be(a.class.moment(), b.class.moment())
            };
            pairs.find(|pair| pair.iter().any(Access::writes) && is_parallel(pair))
        })?;
        let route = |access: Access<'_>| {
            self.routes
                .to(access.site(), policy(access.class.root, None, true, true))
        };
        Some(Verdict {
            pair,
            routes: pair.map(|access| route(access).map(|chain| chain.route())),
            evidence: Evidence::Proven,
        })
    }

    /// Judges a write and another access that may race.
    fn pair(&self, pair: [Access<'_>; 2], discipline: &Discipline<'_>) -> Result<(Evidence, [Chain; 2]), Doubt> {
        let [write, other] = pair;
        let is_one_object = write.class.path == other.class.path && self.is_one_object(write.class);
        let evidence = self.broken_rule(pair, discipline, is_one_object);
        if evidence.is_none() && !is_one_object {
            return Err(Doubt::NoEvidence);
        }
        let is_handler = |access: &Access<'_>| self.kind(access.class.root) == RootKind::Handler;
        if pair
            .iter()
            .any(|access| self.kind(access.class.root) == RootKind::Handed)
        {
            return Err(Doubt::Route);
        }
        let has_handler = pair.iter().any(is_handler) && self.compared.subject.has_start;
        if has_handler
            && (is_handler(&other) || write.occurrence.volatile || !self.usage().stores_constant(write.site()))
        {
            return Err(Doubt::SignalHandler);
        }
        if !self.run_together(write.class, other.class) {
            return Err(Doubt::Threads);
        }
        let lifecycle = is_one_object
            || matches!(write.class.path.as_deref(), Some(p) if !p.loads() && matches!(p.root, Root::Global(_)));
        let is_lost_update = evidence.is_some() && pair.iter().all(|access| self.usage().is_update(access.site()));
        let sides = [(write, other), (other, write)].map(|(access, other)| {
            let dispatch = evidence.is_some() || !has_handler && self.is_one_threads_code(&access);
            let to = |beside| {
                self.routes
                    .to(access.site(), policy(access.class.root, beside, dispatch, lifecycle))
            };
            let beside = self.creation_towards(access.class.root, other.class.root);
            // An update is no initialisation, so it meets the threads of earlier iterations.
            let beside = beside.filter(|creation| {
                let phases = self.routes.phases(access.class.root, *creation);
                !(is_lost_update && phases.is_in_creating_loop(&self.usage().calls, access.site()))
            });
            let chain = to(beside).ok_or_else(|| if to(None).is_some() { Doubt::Phase } else { Doubt::Route })?;
            (chain.length <= MAX_CALLS)
                .then_some(Reached { access, chain })
                .ok_or(Doubt::Route)
        });
        let [write, other] = sides;
        let sides = [write?, other?];
        self.check_locks(&sides, is_one_object)?;
        self.check_known_orders(pair)?;
        let evidence = match evidence {
            _ if has_handler => Evidence::SignalHandler,
            // A declared lock must be held, whatever else orders the accesses.
            Some(declared @ Evidence::Declared(_)) => declared,
            Some(evidence) => self.check_outlier(&sides, is_one_object).map(|()| evidence)?,
            None => self.usage_evidence(&sides)?,
        };
        Ok((evidence, sides.map(|side| side.chain)))
    }

    /// The declared or inferred locking rule that the pair breaks, as evidence of a race. For an inferred rule, one access must hold the
    /// lock and the other not; the less is known of the object, the larger the majority that holds it must be.
    fn broken_rule(&self, pair: [Access<'_>; 2], discipline: &Discipline<'_>, is_one_object: bool) -> Option<Evidence> {
        let is_unlocked = |access: &Access<'_>| self.locks(access).next().is_none() && !access.class.atomic;
        if let Some(lock) = discipline.declared.filter(|_| pair.iter().any(is_unlocked)) {
            return Some(Evidence::Declared(lock.clone()));
        }
        let Inferred { rule, lines, writes } = discipline.inferred.as_ref()?;
        let outlier = pair
            .iter()
            .find(|access| !holds(access, &rule.lock) && !access.class.atomic)?;
        let follower = pair.iter().find(|access| holds(access, &rule.lock))?;
        let accesses = [rule.holding - usize::from(lines.contains(&outlier.line)), rule.total];
        let has_share = |[holding, total]: [usize; 2], least: usize, percent: usize| {
            holding >= least && holding * 100 >= total * percent
        };
        let is_update = |access: &Access<'_>| self.usage().is_update(access.site());
        let is_other_thread = outlier.class.root != follower.class.root;
        let is_clear = if is_one_object {
            // Entry functions run in any order, so one line that happens to be under a caller's lock says too little.
            let is_meant = self.compared.subject.has_start || self.usage().locks(follower.site()) > 0;
            has_share(accesses, if is_meant { 1 } else { 2 }, 50)
        } else if is_other_thread && is_in_object(&rule.lock) {
            has_share(accesses, 2, 50) || is_update(outlier) && is_update(follower)
        } else {
            has_share(accesses, 4, 75)
        };
        // A word of flags is read in many places, and still has a lock for its updates.
        let is_per_object = !matches!(rule.lock, GuardName::Absolute(_));
        let counts_writes =
            !is_clear && is_other_thread && is_per_object && is_update(follower) && has_share(*writes, 4, 50);
        let [holding, total] = if counts_writes { *writes } else { accesses };
        let rule = || LockingRule {
            holding,
            total,
            counts_writes,
            ..rule.clone()
        };
        (is_clear || counts_writes).then(|| Evidence::Outlier(Box::new(rule())))
    }

    /// The locks of an access, without the once-controls that its thread has passed.
    fn locks<'b>(&'b self, access: &Access<'b>) -> impl Iterator<Item = &'b GuardName> {
        let is_control =
            |name: &&GuardName| matches!(name, GuardName::Absolute(lock) if self.found.controls.contains(lock));
        access
            .class
            .guards
            .iter()
            .map(|guard| &guard.name)
            .filter(move |name| !is_control(name))
    }

    /// Checks that no unidentified lock could protect the pair: one access must hold no lock at all. For an object that exists only once,
    /// it is enough if all locks of both accesses are known.
    fn check_locks(&self, sides: &[Reached<'_>; 2], is_one_object: bool) -> Result<(), Doubt> {
        let is_unlocked = |side: &Reached<'_>| side.chain.locks == 0 && self.locks(&side.access).next().is_none();
        let is_known = |side: &Reached<'_>| {
            let named = self
                .locks(&side.access)
                .filter(|name| matches!(name, GuardName::Absolute(_)))
                .count();
            is_one_object && self.compared.subject.has_start && named > 0 && named >= usize::from(side.chain.locks)
        };
        let is_clear = sides.iter().any(is_unlocked) || sides.iter().all(is_known);
        is_clear.then_some(()).ok_or(Doubt::Locks)
    }

    /// Rejects a pair that a hunt has found to be ordered, or that matches one of the ranking's patterns that suggest an order.
    fn check_known_orders(&self, pair: [Access<'_>; 2]) -> Result<(), Doubt> {
        let [a, b] = pair.map(|access| access.site());
        let is_pair = |[x, y]: &[Vec<Site>; 2]| x.contains(&a) && y.contains(&b) || x.contains(&b) && y.contains(&a);
        if self.options.observed.ordered.iter().any(is_pair) {
            return Err(Doubt::Tested);
        }
        let sides = pair.map(|access| (access.class, access.occurrence));
        match rank::suggests_order(self.found, &self.compared.sizes, sides) {
            true => Err(Doubt::HandOff),
            false => Ok(()),
        }
    }

    /// Rejects a pair whose unlocked access may not need the lock, because its thread owns the object or a hand-off orders the accesses.
    fn check_outlier(&self, sides: &[Reached<'_>; 2], is_one_object: bool) -> Result<(), Doubt> {
        let [a, b] = sides;
        let is_first = (a.chain.locks, self.locks(&a.access).count()) < (b.chain.locks, self.locks(&b.access).count());
        let (outlier, follower) = if is_first { (a, b) } else { (b, a) };
        let (usage, site) = (self.usage(), outlier.access.site());
        let is_update = usage.is_update(site);
        if !is_one_object {
            // An object with a lock of its own stays shared after a thread has looked it up.
            let has_own_lock = self
                .locks(&follower.access)
                .any(|name| !matches!(name, GuardName::Absolute(_)));
            let is_owned = match usage.origin(site, &outlier.chain.route().calls) {
                Origin::Own => true,
                Origin::Taken => !has_own_lock,
                Origin::Parameter(_) | Origin::Other => false,
            };
            // A plain store without the lock usually prepares an object that is then handed over.
            // An assertion says that no other thread can change the field at that point.
            if is_owned
                || usage.is_asserted(site)
                || self.serves_one_object(outlier, follower)
                || outlier.access.writes() && !is_update
                || usage.origin(follower.access.site(), &[]) == Origin::Own
            {
                return Err(Doubt::Ownership);
            }
        }
        let (own, others) = (outlier.access.class.root, follower.access.class.root);
        let is_between_rounds = outlier.access.writes() && !is_update && own != others && self.take_turns(own, others);
        let is_handed_over = is_between_rounds
            || usage.is_after_wait(site) && !usage.is_polling(site)
            || self.happens_once_in_order(outlier, follower);
        let is_lost_update = is_update && usage.is_update(follower.access.site()) && outlier.chain.repeats;
        (is_lost_update || !is_handed_over).then_some(()).ok_or(Doubt::HandOff)
    }

    /// Whether both accesses go to the argument of the same thread start function. A library or kernel starts such a thread for each
    /// object.
    fn serves_one_object(&self, a: &Reached<'_>, b: &Reached<'_>) -> bool {
        let start = |side: &Reached<'_>| {
            let route = side.chain.route();
            let is_created = !self.found.roots[side.access.class.root].creators.is_empty();
            let is_argument = matches!(
                self.usage().origin(side.access.site(), &route.calls),
                Origin::Parameter(_)
            );
            (is_created && is_argument).then_some(route.start)
        };
        !self.compared.subject.has_start && start(a).is_some_and(|own| Some(own) == start(b))
    }

    /// The evidence of a race on a variable that has no locking rule, taken from the way in which the threads use it.
    fn usage_evidence(&self, [write, other]: &[Reached<'_>; 2]) -> Result<Evidence, Doubt> {
        let usage = self.usage();
        let (writer, reader) = (write.access.class.root, other.access.class.root);
        let (store, access) = (write.access.site(), other.access.site());
        // Each callback belongs to one event loop, although the analysis lets every loop run it.
        if write.chain.callback.is_some() && (writer == reader || write.chain.callback == other.chain.callback) {
            return Err(Doubt::Threads);
        }
        if !(self.compared.subject.has_start || usage.names_variable(store) && usage.names_variable(access)) {
            return Err(Doubt::NoEvidence);
        }
        let is_flag = usage.is_polling(access) && usage.stores_constant(store);
        if writer != reader && (is_flag || write.access.occurrence.volatile && other.chain.repeats) {
            return Ok(Evidence::Polled);
        }
        if usage.is_lazy_initialisation(store) {
            return Err(Doubt::Phase);
        }
        if writer == reader {
            let root = &self.found.roots[writer];
            let has_waited =
                self.channels.wakes(writer, writer) && usage.is_after_wait(store) && !usage.is_update(store);
            let takes_turns = has_waited || self.may_be_another_threads_code(write);
            let is_api = root.key.start == Start::AnyTime || !self.compared.subject.has_start;
            let is_clear =
                !takes_turns && root.barriers == 0 && (!is_api || usage.is_update(store) && write.chain.locks == 0);
            return is_clear.then_some(Evidence::SeveralWriters).ok_or(Doubt::HandOff);
        }
        let take_turns = self.take_turns(writer, reader);
        let is_ordered =
            take_turns || self.happens_once_in_order(write, other) || self.happens_once_in_order(other, write);
        let is_clear = !is_ordered && self.compared.subject.has_start;
        is_clear.then_some(Evidence::Unordered).ok_or(Doubt::HandOff)
    }

    /// Whether each of two threads waits for the other, so that their accesses may alternate.
    fn take_turns(&self, a: usize, b: usize) -> bool {
        self.channels.wakes(a, b) && self.channels.wakes(b, a)
    }

    /// Whether a helper thread reaches an access only deep inside code that it shares with the thread it works for. A check of the thread's
    /// role, which the analysis cannot decide, usually keeps the helper out of that code.
    fn may_be_another_threads_code(&self, side: &Reached<'_>) -> bool {
        let own = side.access.class.root;
        let runs_it = |other: usize| {
            self.routes
                .to(side.access.site(), policy(other, None, true, true))
                .is_some()
        };
        let mut partners = (0..self.found.roots.len()).filter(|other| *other != own && self.take_turns(own, *other));
        side.chain.route().calls.len() >= SHARED_DEPTH && partners.any(runs_it)
    }

    /// Whether an access is made only once, so that a single wake-up may order it: before the other thread gets its first work, or after
    /// that thread has finished its last.
    fn happens_once_in_order(&self, side: &Reached<'_>, other: &Reached<'_>) -> bool {
        let (own, others) = (side.access.class.root, other.access.class.root);
        let is_set_up = self.creation_towards(own, others).is_some() && other.access.class.waited[0] != Waited::No;
        let is_woken = self.channels.wakes(own, others) || self.channels.wakes(others, own);
        !side.chain.repeats
            && own != others
            && (is_set_up || is_woken || self.usage().is_after_wait(side.access.site()))
    }
}

fn policy(root: usize, beside: Option<Site>, dispatch: bool, lifecycle: bool) -> Policy {
    Policy {
        root,
        beside,
        dispatch,
        lifecycle,
    }
}
