//! The rules that decide whether a pair of accesses is a confident warning (probably a real race). `crates/relay/DESIGN.md` lists them.

mod threads;

use super::calls::CallSyncEffects;
use super::channels::WakeUpMatrix;
use super::locking_rule::{self, InferredLockingRule, is_lock_held, is_lock_of_accessed_object};
use super::routes::{CallChain, CallChainFinder, CallChainPolicy};
use super::usage::{InstructionFacts, PointerOrigin};
use super::{GroupedAccess, MAX_COMPARED_WRITES, order_for_sampling, write_access_pairs};
use crate::contexts::top_down::TopDown;
use crate::domain::access_path::{Root, Site};
use crate::domain::guard::GuardName;
use crate::domain::waited::Waited;
use crate::options::Options;
use crate::program::models::RootKind;
use crate::threads::thread_root::Start;
use crate::warnings::evidence::{LockingRule, LowConfidenceReason, RaceEvidence, Route};
use crate::warnings::place::Place;
use crate::warnings::rank;
use crate::warnings::warning::Compared;

/// The length of a call chain from which an access counts as deep inside code that threads share.
const MIN_SHARED_CODE_CALL_DEPTH: usize = 3;
/// The maximum length of the call chain to an access for a warning to count as probably real. Longer chains usually pass a condition that
/// keeps the thread out.
const MAX_CALL_CHAIN_LENGTH: u32 = 12;

/// A pair of accesses that is probably a real race, with its call chains and its evidence.
pub(super) struct LikelyRacingPair<'a> {
    pub pair: [GroupedAccess<'a>; 2],
    pub routes: [Option<Route>; 2],
    pub evidence: RaceEvidence,
}

/// An access with the call chain that leads to it.
struct AccessWithChain<'a> {
    access: GroupedAccess<'a>,
    chain: CallChain,
}

/// The locking discipline of a variable or field: the lock inferred from its accesses, and the lock that the source declares.
struct LockingDiscipline<'a> {
    inferred: Option<InferredLockingRule>,
    declared: Option<&'a String>,
}

pub(super) struct ConfidenceJudge<'a> {
    compared: &'a Compared<'a>,
    found: &'a TopDown,
    options: &'a Options,
    routes: CallChainFinder<'a>,
    channels: WakeUpMatrix,
    /// For each thread root (a kind of thread, by start function), whether several of its threads surely run at once.
    is_parallel: Vec<bool>,
}

impl<'a> ConfidenceJudge<'a> {
    pub fn new(compared: &'a Compared<'a>, options: &'a Options) -> ConfidenceJudge<'a> {
        let routes = CallChainFinder::new(
            CallSyncEffects::compute(compared.subject),
            compared.found,
            &options.observed,
        );
        let mut judge = ConfidenceJudge {
            compared,
            found: compared.found,
            options,
            channels: WakeUpMatrix::compute(&routes.usage.calls, &routes.edges),
            routes,
            is_parallel: Vec::new(),
        };
        judge.is_parallel = (0..judge.found.roots.len())
            .map(|root| judge.is_thread_pool(root))
            .collect();
        judge
    }

    pub fn instruction_facts(&self) -> &InstructionFacts<'a> {
        &self.routes.usage
    }

    /// Returns the pair of accesses to a variable or field that has the strongest evidence of a race. If no pair is probably a real race,
    /// returns the reason why the pair that came closest was rejected.
    pub fn find_likely_racing_pair<'b>(
        &self,
        place: Place,
        accesses: &[GroupedAccess<'b>],
        may_race: &mut dyn FnMut(&GroupedAccess<'b>, &GroupedAccess<'b>) -> bool,
    ) -> Result<LikelyRacingPair<'b>, LowConfidenceReason> {
        if let Some(proven) = self.find_proven_racing_pair(accesses) {
            return Ok(proven);
        }
        let is_variable = matches!(place, Place::Variable(..));
        if matches!(place, Place::Field(route) if route.loads > 0) {
            return Err(LowConfidenceReason::NoEvidence);
        }
        let is_usable = |access: &&GroupedAccess<'_>| {
            let policy = call_chain_policy(
                access.class.root,
                None,
                true,
                is_variable || self.is_same_memory_in_all_threads(access.class),
            );
            self.routes.best_chain_to(access.instruction_site(), policy).is_some()
                && !self.instruction_facts().is_intended_race(access.instruction_site())
        };
        let mut usable: Vec<GroupedAccess<'b>> = accesses.iter().filter(is_usable).copied().collect();
        let is_in_section = |access: &GroupedAccess<'_>| {
            let chain = self.routes.best_chain_to(
                access.instruction_site(),
                call_chain_policy(access.class.root, None, true, true),
            );
            chain.is_some_and(|chain| chain.locks > 0)
        };
        let discipline = LockingDiscipline {
            inferred: locking_rule::infer_protecting_lock(self.found, &usable, &is_in_section),
            declared: self.declared_lock(place, accesses),
        };
        if !usable.iter().any(GroupedAccess::is_write) {
            return Err(LowConfidenceReason::Route);
        }
        if discipline.inferred.is_none() && discipline.declared.is_none() {
            usable.retain(|access| self.is_same_memory_in_all_threads(access.class));
        }
        if let Some(InferredLockingRule { rule, lines, .. }) = &discipline.inferred {
            // Where a line holds the lock in some contexts only, the analysis has usually lost it in the others.
            let is_sure = is_variable
                && matches!(&rule.lock, GuardName::Absolute(lock) if self.compared.subject.has_start || !lock.loads());
            usable.retain(|access| is_sure || is_lock_held(access, &rule.lock) || !lines.contains(&access.line));
        }
        let mut best: Option<LikelyRacingPair<'b>> = None;
        let mut doubt = None;
        for pair in write_access_pairs(&order_for_sampling(usable), MAX_COMPARED_WRITES).filter(|[a, b]| may_race(a, b))
        {
            match self.judge_pair(pair, &discipline) {
                Ok((evidence, _))
                    if best
                        .as_ref()
                        .is_some_and(|b| b.evidence.strength_rank() >= evidence.strength_rank()) => {}
                Ok((evidence, chains)) => {
                    let routes = chains.map(|chain| Some(chain.start_function_and_call_sites()));
                    best = Some(LikelyRacingPair { pair, routes, evidence });
                }
                Err(other) => doubt = doubt.max(Some(other)),
            }
        }
        best.ok_or(doubt.unwrap_or(if is_variable {
            LowConfidenceReason::Route
        } else {
            LowConfidenceReason::NoEvidence
        }))
    }

    /// The name of the lock that a `guarded_by` annotation in the source declares for the variable or field.
    fn declared_lock(&self, place: Place, accesses: &[GroupedAccess<'_>]) -> Option<&'a String> {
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

    /// Finds a pair among `accesses` that earlier runs of the program (a hunt) have proven to race.
    fn find_proven_racing_pair<'b>(&self, accesses: &[GroupedAccess<'b>]) -> Option<LikelyRacingPair<'b>> {
        let pair = self.options.observed.proven.iter().find_map(|sides| {
            let [a, b] = sides
                .each_ref()
                .map(|sites| accesses.iter().filter(move |a| sites.contains(&a.instruction_site())));
            let mut pairs = a.flat_map(|a| b.clone().map(|b| [*a, *b]));
            let is_parallel = |[a, b]: &[GroupedAccess<'_>; 2]| {
                self.compared
                    .groups
                    .parallelism
                    .may_be(a.class.moment(), b.class.moment())
            };
            pairs.find(|pair| pair.iter().any(GroupedAccess::is_write) && is_parallel(pair))
        })?;
        let route = |access: GroupedAccess<'_>| {
            self.routes.best_chain_to(
                access.instruction_site(),
                call_chain_policy(access.class.root, None, true, true),
            )
        };
        Some(LikelyRacingPair {
            pair,
            routes: pair.map(|access| route(access).map(|chain| chain.start_function_and_call_sites())),
            evidence: RaceEvidence::Proven,
        })
    }

    /// Decides whether a write and another access that may race are probably a real race. Returns the evidence and the call chain to each
    /// access, or the reason for doubt.
    fn judge_pair(
        &self,
        pair: [GroupedAccess<'_>; 2],
        discipline: &LockingDiscipline<'_>,
    ) -> Result<(RaceEvidence, [CallChain; 2]), LowConfidenceReason> {
        let [write, other] = pair;
        let is_one_object = write.class.path == other.class.path && self.is_same_memory_in_all_threads(write.class);
        let evidence = self.broken_locking_rule(pair, discipline, is_one_object);
        if evidence.is_none() && !is_one_object {
            return Err(LowConfidenceReason::NoEvidence);
        }
        let is_handler = |access: &GroupedAccess<'_>| self.effective_root_kind(access.class.root) == RootKind::Handler;
        if pair
            .iter()
            .any(|access| self.effective_root_kind(access.class.root) == RootKind::Handed)
        {
            return Err(LowConfidenceReason::Route);
        }
        let has_handler = pair.iter().any(is_handler) && self.compared.subject.has_start;
        if has_handler
            && (is_handler(&other)
                || write.occurrence.volatile
                || !self.instruction_facts().is_constant_store(write.instruction_site()))
        {
            return Err(LowConfidenceReason::SignalHandler);
        }
        if !self.can_threads_coexist(write.class, other.class) {
            return Err(LowConfidenceReason::Threads);
        }
        let lifecycle = is_one_object
            || matches!(write.class.path.as_deref(), Some(p) if !p.loads() && matches!(p.root, Root::Global(_)));
        let is_lost_update = evidence.is_some()
            && pair.iter().all(|access| {
                self.instruction_facts()
                    .is_compound_assignment(access.instruction_site())
            });
        let sides = [(write, other), (other, write)].map(|(access, other)| {
            let dispatch = evidence.is_some() || !has_handler && self.is_reached_by_one_thread(&access);
            let to = |beside| {
                self.routes.best_chain_to(
                    access.instruction_site(),
                    call_chain_policy(access.class.root, beside, dispatch, lifecycle),
                )
            };
            let beside = self.creation_site_in_ancestor(access.class.root, other.class.root);
            // An update is no initialisation, so it meets the threads of earlier iterations.
            let beside = beside.filter(|creation| {
                let phases = self.routes.child_thread_phases(access.class.root, *creation);
                !(is_lost_update
                    && phases.is_in_creating_loop(&self.instruction_facts().calls, access.instruction_site()))
            });
            let chain = to(beside).ok_or_else(|| {
                if to(None).is_some() {
                    LowConfidenceReason::Phase
                } else {
                    LowConfidenceReason::Route
                }
            })?;
            (chain.length <= MAX_CALL_CHAIN_LENGTH)
                .then_some(AccessWithChain { access, chain })
                .ok_or(LowConfidenceReason::Route)
        });
        let [write, other] = sides;
        let sides = [write?, other?];
        self.check_no_unknown_lock(&sides, is_one_object)?;
        self.check_not_ordered(pair)?;
        let evidence = match evidence {
            _ if has_handler => RaceEvidence::SignalHandler,
            // A declared lock must be held, whatever else orders the accesses.
            Some(declared @ RaceEvidence::Declared(_)) => declared,
            Some(evidence) => self
                .check_unlocked_access_needs_lock(&sides, is_one_object)
                .map(|()| evidence)?,
            None => self.race_evidence_from_access_pattern(&sides)?,
        };
        Ok((evidence, sides.map(|side| side.chain)))
    }

    /// The declared or inferred locking rule that the pair breaks, as evidence of a race. For an inferred rule, one access must hold the
    /// lock and the other not; the less is known of the object, the larger the majority that holds it must be.
    fn broken_locking_rule(
        &self,
        pair: [GroupedAccess<'_>; 2],
        discipline: &LockingDiscipline<'_>,
        is_one_object: bool,
    ) -> Option<RaceEvidence> {
        let is_unlocked = |access: &GroupedAccess<'_>| self.held_locks(access).next().is_none() && !access.class.atomic;
        if let Some(lock) = discipline.declared.filter(|_| pair.iter().any(is_unlocked)) {
            return Some(RaceEvidence::Declared(lock.clone()));
        }
        let InferredLockingRule { rule, lines, writes } = discipline.inferred.as_ref()?;
        let outlier = pair
            .iter()
            .find(|access| !is_lock_held(access, &rule.lock) && !access.class.atomic)?;
        let follower = pair.iter().find(|access| is_lock_held(access, &rule.lock))?;
        let accesses = [rule.holding - usize::from(lines.contains(&outlier.line)), rule.total];
        let has_share = |[holding, total]: [usize; 2], least: usize, percent: usize| {
            holding >= least && holding * 100 >= total * percent
        };
        let is_update = |access: &GroupedAccess<'_>| {
            self.instruction_facts()
                .is_compound_assignment(access.instruction_site())
        };
        let is_other_thread = outlier.class.root != follower.class.root;
        let is_clear = if is_one_object {
            // Entry functions run in any order, so one line that happens to be under a caller's lock says too little.
            let is_meant = self.compared.subject.has_start
                || self.instruction_facts().max_locks_held_at(follower.instruction_site()) > 0;
            has_share(accesses, if is_meant { 1 } else { 2 }, 50)
        } else if is_other_thread && is_lock_of_accessed_object(&rule.lock) {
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
        (is_clear || counts_writes).then(|| RaceEvidence::Outlier(Box::new(rule())))
    }

    /// The locks held at an access, without the `pthread_once`-style controls that its thread has passed, which locksets also contain.
    fn held_locks<'b>(&'b self, access: &GroupedAccess<'b>) -> impl Iterator<Item = &'b GuardName> {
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
    fn check_no_unknown_lock(
        &self,
        sides: &[AccessWithChain<'_>; 2],
        is_one_object: bool,
    ) -> Result<(), LowConfidenceReason> {
        let is_unlocked =
            |side: &AccessWithChain<'_>| side.chain.locks == 0 && self.held_locks(&side.access).next().is_none();
        let is_known = |side: &AccessWithChain<'_>| {
            let named = self
                .held_locks(&side.access)
                .filter(|name| matches!(name, GuardName::Absolute(_)))
                .count();
            is_one_object && self.compared.subject.has_start && named > 0 && named >= usize::from(side.chain.locks)
        };
        let is_clear = sides.iter().any(is_unlocked) || sides.iter().all(is_known);
        is_clear.then_some(()).ok_or(LowConfidenceReason::Locks)
    }

    /// Rejects a pair of accesses that runs of the program have shown to be ordered, or that matches a synchronisation pattern which the
    /// ranking of warnings treats as a likely order.
    fn check_not_ordered(&self, pair: [GroupedAccess<'_>; 2]) -> Result<(), LowConfidenceReason> {
        let [a, b] = pair.map(|access| access.instruction_site());
        let is_pair = |[x, y]: &[Vec<Site>; 2]| x.contains(&a) && y.contains(&b) || x.contains(&b) && y.contains(&a);
        if self.options.observed.ordered.iter().any(is_pair) {
            return Err(LowConfidenceReason::Tested);
        }
        let sides = pair.map(|access| (access.class, access.occurrence));
        match rank::suggests_order(self.found, &self.compared.sizes, sides) {
            true => Err(LowConfidenceReason::HandOff),
            false => Ok(()),
        }
    }

    /// Rejects a pair whose unlocked access may not need the lock: its thread owns the object, or a flag, queue or wake-up passes the data
    /// between the threads and so orders the accesses.
    fn check_unlocked_access_needs_lock(
        &self,
        sides: &[AccessWithChain<'_>; 2],
        is_one_object: bool,
    ) -> Result<(), LowConfidenceReason> {
        let [a, b] = sides;
        let is_first =
            (a.chain.locks, self.held_locks(&a.access).count()) < (b.chain.locks, self.held_locks(&b.access).count());
        let (outlier, follower) = if is_first { (a, b) } else { (b, a) };
        let (usage, site) = (self.instruction_facts(), outlier.access.instruction_site());
        let is_update = usage.is_compound_assignment(site);
        if !is_one_object {
            // An object with a lock of its own stays shared after a thread has looked it up.
            let has_own_lock = self
                .held_locks(&follower.access)
                .any(|name| !matches!(name, GuardName::Absolute(_)));
            let is_owned =
                match usage.accessed_pointer_origin(site, &outlier.chain.start_function_and_call_sites().calls) {
                    PointerOrigin::Own => true,
                    PointerOrigin::Taken => !has_own_lock,
                    PointerOrigin::Parameter(_) | PointerOrigin::Other => false,
                };
            // A plain store without the lock usually prepares an object that is then handed over.
            // An assertion says that no other thread can change the field at that point.
            if is_owned
                || usage.is_load_for_assertion(site)
                || self.is_per_thread_argument(outlier, follower)
                || outlier.access.is_write() && !is_update
                || usage.accessed_pointer_origin(follower.access.instruction_site(), &[]) == PointerOrigin::Own
            {
                return Err(LowConfidenceReason::Ownership);
            }
        }
        let (own, others) = (outlier.access.class.root, follower.access.class.root);
        let is_between_rounds =
            outlier.access.is_write() && !is_update && own != others && self.may_wake_each_other(own, others);
        let is_handed_over = is_between_rounds
            || usage.is_after_wait(site) && !usage.is_polling_load(site)
            || self.is_ordered_by_one_wake_up(outlier, follower);
        let is_lost_update =
            is_update && usage.is_compound_assignment(follower.access.instruction_site()) && outlier.chain.repeats;
        (is_lost_update || !is_handed_over)
            .then_some(())
            .ok_or(LowConfidenceReason::HandOff)
    }

    /// Whether both accesses go to the argument of the same thread start function. A library or kernel starts such a thread for each
    /// object.
    fn is_per_thread_argument(&self, a: &AccessWithChain<'_>, b: &AccessWithChain<'_>) -> bool {
        let start = |side: &AccessWithChain<'_>| {
            let route = side.chain.start_function_and_call_sites();
            let is_created = !self.found.roots[side.access.class.root].creators.is_empty();
            let is_argument = matches!(
                self.instruction_facts()
                    .accessed_pointer_origin(side.access.instruction_site(), &route.calls),
                PointerOrigin::Parameter(_)
            );
            (is_created && is_argument).then_some(route.start)
        };
        !self.compared.subject.has_start && start(a).is_some_and(|own| Some(own) == start(b))
    }

    /// The evidence of a race on a variable that has no locking rule, taken from the way in which the threads use it.
    fn race_evidence_from_access_pattern(
        &self,
        [write, other]: &[AccessWithChain<'_>; 2],
    ) -> Result<RaceEvidence, LowConfidenceReason> {
        let usage = self.instruction_facts();
        let (writer, reader) = (write.access.class.root, other.access.class.root);
        let (store, access) = (write.access.instruction_site(), other.access.instruction_site());
        // Each callback belongs to one event loop, although the analysis lets every loop run it.
        if write.chain.callback.is_some() && (writer == reader || write.chain.callback == other.chain.callback) {
            return Err(LowConfidenceReason::Threads);
        }
        if !(self.compared.subject.has_start
            || usage.is_direct_variable_access(store) && usage.is_direct_variable_access(access))
        {
            return Err(LowConfidenceReason::NoEvidence);
        }
        let is_flag = usage.is_polling_load(access) && usage.is_constant_store(store);
        if writer != reader && (is_flag || write.access.occurrence.volatile && other.chain.repeats) {
            return Ok(RaceEvidence::Polled);
        }
        if usage.is_lazy_initialisation(store) {
            return Err(LowConfidenceReason::Phase);
        }
        if writer == reader {
            let root = &self.found.roots[writer];
            let has_waited = self.channels.may_wake(writer, writer)
                && usage.is_after_wait(store)
                && !usage.is_compound_assignment(store);
            let takes_turns = has_waited || self.is_deep_in_partner_thread_code(write);
            let is_api = root.key.start == Start::AnyTime || !self.compared.subject.has_start;
            let is_clear = !takes_turns
                && root.barriers == 0
                && (!is_api || usage.is_compound_assignment(store) && write.chain.locks == 0);
            return is_clear
                .then_some(RaceEvidence::SeveralWriters)
                .ok_or(LowConfidenceReason::HandOff);
        }
        let take_turns = self.may_wake_each_other(writer, reader);
        let is_ordered =
            take_turns || self.is_ordered_by_one_wake_up(write, other) || self.is_ordered_by_one_wake_up(other, write);
        let is_clear = !is_ordered && self.compared.subject.has_start;
        is_clear
            .then_some(RaceEvidence::Unordered)
            .ok_or(LowConfidenceReason::HandOff)
    }

    /// Whether each of two threads waits for the other, so that their accesses may alternate.
    fn may_wake_each_other(&self, a: usize, b: usize) -> bool {
        self.channels.may_wake(a, b) && self.channels.may_wake(b, a)
    }

    /// Whether a helper thread reaches an access only deep inside code that it shares with the thread it works for. A check of the thread's
    /// role, which the analysis cannot decide, usually keeps the helper out of that code.
    fn is_deep_in_partner_thread_code(&self, side: &AccessWithChain<'_>) -> bool {
        let own = side.access.class.root;
        let runs_it = |other: usize| {
            self.routes
                .best_chain_to(
                    side.access.instruction_site(),
                    call_chain_policy(other, None, true, true),
                )
                .is_some()
        };
        let mut partners =
            (0..self.found.roots.len()).filter(|other| *other != own && self.may_wake_each_other(own, *other));
        side.chain.start_function_and_call_sites().calls.len() >= MIN_SHARED_CODE_CALL_DEPTH && partners.any(runs_it)
    }

    /// Whether an access is made only once, so that a single wake-up may order it: before the other thread gets its first work, or after
    /// that thread has finished its last.
    fn is_ordered_by_one_wake_up(&self, side: &AccessWithChain<'_>, other: &AccessWithChain<'_>) -> bool {
        let (own, others) = (side.access.class.root, other.access.class.root);
        let is_set_up =
            self.creation_site_in_ancestor(own, others).is_some() && other.access.class.waited[0] != Waited::No;
        let is_woken = self.channels.may_wake(own, others) || self.channels.may_wake(others, own);
        !side.chain.repeats
            && own != others
            && (is_set_up || is_woken || self.instruction_facts().is_after_wait(side.access.instruction_site()))
    }
}

fn call_chain_policy(root: usize, beside: Option<Site>, dispatch: bool, lifecycle: bool) -> CallChainPolicy {
    CallChainPolicy {
        root,
        beside,
        dispatch,
        lifecycle,
    }
}
