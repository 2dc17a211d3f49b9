//! Quiet points: scheduling points in a search's run that the running thread passes without asking the policy.
//!
//! The policy says how many points the running thread may pass. Those are counted and hashed at once, and the policy learns of them
//! before it is next used. So the schedule and its hash are the same with and without this path. The edge search does not see them,
//! so where it observes, they are only those at [hot locations](crate::sched::search::can_search_skip_operation).

use crate::base::held::RefMut;
use crate::os::{clock, signals};
use crate::sched::search;
use crate::sched::state::{Scheduler, progress};
use crate::sched::trail::{Event, Trail};
use crate::thread::{Thread, table};
use deadheat_model::{Operation, SiteKind};
use deadheat_schedule::{AnyPolicy, Passed, Search, Touch};

/// The number of scheduling points at the start of a run that the search for conflicting operations sees without exception.
const FULLY_OBSERVED_INITIAL_STEPS: u64 = 1 << 16;

impl Scheduler {
    /// The policy, after reporting to it all points that were passed without a decision. The thread's next point asks the policy again.
    #[inline(always)]
    pub fn policy(&self) -> RefMut<'_, Option<AnyPolicy>> {
        if self.decision_free_points.granted.get() > 0 {
            self.report_skipped_decisions_to_policy();
            self.decision_free_points.granted.set(0);
            self.decision_free_points.left.set(0);
        }
        self.policy.borrow_mut()
    }

    /// The layer of the policy that observes and reverses conflicting operations of threads, if the policy has one.
    #[inline]
    pub fn search(&self) -> Option<RefMut<'_, Search>> {
        self.policy().filter_map(|policy| policy.as_mut()?.search())
    }

    /// The policy's layer that observes conflicting operations, without first reporting to it the scheduling points that were passed
    /// without a decision. For notifications that do not depend on those.
    #[inline]
    pub fn search_policy_without_catching_up(&self) -> Option<RefMut<'_, Search>> {
        self.policy.borrow_mut().filter_map(|policy| policy.as_mut()?.search())
    }

    /// Reports to the policy the points that were passed without a decision. The thread may still pass the remaining ones that were
    /// granted.
    #[inline(never)]
    pub(super) fn report_skipped_decisions_to_policy(&self) {
        let quiet = &self.decision_free_points;
        let passed = Passed {
            points: quiet.granted.replace(quiet.left.get()) - quiet.left.get(),
            continues: quiet.continues.take(),
            object_accesses: quiet.touches.take(),
            last_object: quiet.last.get(),
            is_asked: !quiet.is_alone.get(),
        };
        if passed.is_asked && self.restless.get() {
            self.picks.update(|picks| picks.wrapping_add(passed.points));
        }
        if let Some(policy) = &mut *self.policy.borrow_mut() {
            policy.passed_quietly(passed);
        }
    }

    /// Ends the passing of points without a decision, so that the running thread's next scheduling point asks the policy.
    pub fn end_quiet_points(&self) {
        drop(self.policy());
    }

    /// Disables quiet points (those passed without a decision) from now on, because an observer needs to see every scheduling point.
    pub fn watch_every_point(&self) {
        self.end_quiet_points();
        self.decision_free_points.is_off.set(true);
    }

    /// Called after an ordinary scheduling point. Lets the thread pass further points without a decision, if that is allowed.
    #[inline(always)]
    pub(super) fn grant_quiet(&self, t: &Thread) {
        if self.searches.get()
            && !self.decision_free_points.is_off.get()
            && (self.step.get() >= FULLY_OBSERVED_INITIAL_STEPS || !search::observes())
        {
            self.refill_decision_skip_budget(t);
        }
    }

    #[inline(never)]
    fn refill_decision_skip_budget(&self, t: &Thread) {
        let may_pass = self.policy().as_ref().is_some_and(AnyPolicy::may_pass_quietly);
        let may_pass = may_pass && !self.alone.get() && !crate::base::python::is_on();
        let points = may_pass
            .then(|| self.loads_before_next_decision(t))
            .flatten()
            .unwrap_or(0);
        self.decision_free_points.granted.set(points);
        self.decision_free_points.left.set(points);
        self.decision_free_points.is_alone.set(table::live() == 1);
    }

    /// Whether the thread may pass its next scheduling point without a decision, provided that the search for conflicting operations does
    /// not need to see it.
    #[inline(always)]
    pub fn can_skip_next_decision(&self, t: &Thread) -> bool {
        self.decision_free_points.left.get() > 0 && t.keep.get() == 0 && !signals::arrived()
    }

    /// Whether the running thread was the only live one when it was allowed to pass scheduling points without a decision.
    #[inline(always)]
    pub fn was_alone_when_skipping_began(&self) -> bool {
        self.decision_free_points.is_alone.get()
    }

    /// Passes one scheduling point without a decision. `detail` is what it adds to the schedule's hash, or `None` for an
    /// [`Operation::Continue`]. `object` is the object of an operation that the search for conflicting operations would have observed.
    #[inline(always)]
    pub fn pass_point_without_decision(&self, t: &Thread, detail: Option<u64>, object: Option<u64>) {
        let quiet = &self.decision_free_points;
        if let Some(object) = object {
            quiet.touches.update(|count| count + 1);
            quiet.last.set(object);
        }
        quiet.left.update(|left| left - 1);
        self.step.update(|step| step + 1);
        match detail {
            Some(detail) => self.trail.mix(t.id, Event::Comes, detail),
            None => quiet.continues.update(|count| count + 1),
        }
        clock::tick();
    }

    /// Passes the scheduling point before this operation without a decision, if that is allowed. Returns whether it was.
    #[inline(always)]
    pub(super) fn passes_quietly(&self, t: &Thread, next: &Operation) -> bool {
        let may_be_quiet = matches!(
            next,
            Operation::Atomic(_) | Operation::Acquire(..) | Operation::Release(..) | Operation::Continue
        );
        if !may_be_quiet || !self.can_skip_next_decision(t) {
            return false;
        }
        let is_observed =
            |touch: &Touch| !self.was_alone_when_skipping_began() || search::may_conflict_with_ended_thread(t, *touch);
        let touch = Touch::of_operation(next).filter(|touch| search::observes() && is_observed(touch));
        if touch.is_some_and(|touch| !search::can_search_skip_operation(t, next, touch)) {
            return false;
        }
        let detail = (!matches!(next, Operation::Continue)).then(|| Trail::detail(next));
        self.pass_point_without_decision(t, detail, touch.map(|touch| touch.object));
        if matches!(next, Operation::Atomic(access) if access.kind == SiteKind::AtomicStore) {
            progress();
        }
        true
    }
}
