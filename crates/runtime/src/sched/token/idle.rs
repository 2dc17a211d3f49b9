//! Detects runs in which nothing can happen any more, although some thread waits for a descriptor, a signal or a timeout.

use crate::os::inside::{self, Reach};
use crate::os::{clock, descriptors, ending, peer, signals, timers};
use crate::sched::state::Scheduler;
use crate::sched::{runaway, stall, stuck};
use crate::thread::wait::Wait;
use crate::thread::{NEVER, table};
use deadheat_model::cost::{RunCostCounters, StartUp};
use deadheat_wire::extension::Ending;

/// The real time, in nanoseconds, that a run waits for an outside event before it is treated as possibly stuck.
pub const LONG_WAIT: u64 = 1_000_000_000;

impl Scheduler {
    /// Whether everything that can wake a thread is inside this process, so that no other process or network peer can end a wait.
    pub(super) fn is_closed(&self) -> bool {
        !self.others.get() && !peer::present() && self.reach() < Reach::Outside
    }

    /// Called when all threads wait without a deadline, some for outside events. Ends the run if no such event will come.
    pub(super) fn end_if_idle(&self) {
        if !self.is_closed() {
            return;
        }
        let reach = self.reach();
        // A signal or a connection could end these waits in production, so they are no deadlock by themselves.
        let awaits_signal = |t: &crate::thread::Thread| match t.wait.get() {
            Wait::Descriptors => t.descriptors.borrow().is_empty(),
            wait => wait.external(),
        };
        let may_serve = reach > Reach::Run || signals::may_come() || table::threads().any(awaits_signal);
        let is_deadlock = !may_serve || self.ending.get().expected_nanos_and_hang_factor().is_some();
        let is_served = matches!(self.ending.get(), Ending::Bounded { .. }) && table::all().count() > 1;
        if !is_deadlock && !is_served {
            return;
        }
        // Every Python program has unseen code, and its waits are modelled.
        let unseen = if inside::has_unseen_code() && !crate::base::python::is_on() {
            LONG_WAIT
        } else {
            0
        };
        descriptors::poll(inside::on_its_way(reach).max(unseen));
        signals::collect();
        match (self.list(false), is_deadlock) {
            (true, _) => {}
            (false, true) => stuck::deadlock_or_wake_up(),
            (false, false) => ending::end_early(),
        }
    }

    /// Whether the earliest deadline can be ignored, because only timeouts are left that are far longer than the whole program should take.
    pub(super) fn only_watchdogs_wait(&self, deadline: u64) -> bool {
        (stall::DISTANT_DEADLINE_NS..NEVER).contains(&deadline.saturating_sub(clock::now()))
            && matches!(self.ending.get().expected_nanos_and_hang_factor(), Some((virtual_ns, _)) if virtual_ns < stall::DISTANT_DEADLINE_NS)
            && timers::signal_deadline().min(timers::descriptor_deadline()) == NEVER
            && table::threads().all(|t| t.wait.get() != Wait::Sleep)
            && table::threads().any(|t| t.deadline.get() == NEVER)
    }

    /// Ends the run if it is a partial deadlock, in which some threads are blocked while the others only repeat themselves, or a livelock.
    #[inline]
    pub(super) fn end_if_stalled(&self) {
        if let Some(blocked) = stall::blocked_threads_if_hung()
            && self.is_closed()
        {
            stuck::stalled(&blocked);
        }
    }

    /// Makes the periodic checks of a long run, at the scheduling point `next_look`: limits on steps and cost, recording the threads'
    /// stacks, endless loops, and deadlines.
    #[cold]
    pub(super) fn look_at_long_run(&self) {
        let (step, max_cost) = (self.step.get(), self.max_cost.get());
        if step >= self.last_step.get() || max_cost > 0 && self.estimated_cost_so_far() >= max_cost {
            ending::end_early();
        }
        if step >= self.next_thread_snapshot_step.get() {
            // A thread that only sleeps has no other heartbeat.
            crate::base::report::heartbeat(step);
            stuck::snapshot();
            self.next_thread_snapshot_step.set(step.saturating_mul(2));
            if let Some(operations) = runaway::check_for_runaway_loop().filter(|_| self.is_closed()) {
                stuck::hang(operations);
            }
        }
        if step >= self.next_forced_timeout_step.get() {
            self.next_forced_timeout_step.set(step + super::HEARTBEAT_STEPS);
            self.skip_to_nearest_deadline();
        }
        self.schedule_next_periodic_check();
    }

    /// Advances the clock to the nearest deadline. A loop that polls under a mutex does not count as idle, and would otherwise need a
    /// million rounds for each second that another thread sleeps.
    fn skip_to_nearest_deadline(&self) {
        let now = clock::now();
        let is_allowed = self.is_closed() && self.stalls.left().is_none() && !clock::is_real();
        if let Some(near) = self.near_deadline().filter(|near| is_allowed && *near > now) {
            self.hurry(near);
            self.stalls.add_work(near - now);
        }
    }

    fn schedule_next_periodic_check(&self) {
        let for_cost = match self.max_cost.get() {
            0 => self.next_forced_timeout_step.get(),
            _ => 0,
        };
        self.next_look.set(
            for_cost
                .min(self.next_thread_snapshot_step.get())
                .min(self.last_step.get()),
        );
    }

    /// The cost of this process so far: a deterministic estimate of its running time, computed from counted events.
    fn estimated_cost_so_far(&self) -> u64 {
        self.event_counts_for_cost()
            .run_cost(crate::base::settings::plan().is_some_and(|plan| plan.mode.detects()))
    }

    fn event_counts_for_cost(&self) -> RunCostCounters {
        let counts = RunCostCounters {
            rare: crate::base::work::rare_event_counters().unwrap_or_default(),
            threads: table::all().count().into(),
            steps: self.step.get(),
            switches: self.trail.switched.get(),
            back_edges: self.iterations.get(),
            processes: 0,
            needs_restart: false,
            is_interpreted: crate::base::python::is_on(),
            sites: 0,
            atomics: crate::base::work::peak_atomic_variable_count(),
            work: crate::base::work::work_counters(),
            start_up: self.start_up.get(),
        };
        counts.with_fast_path_discount(crate::base::work::batched_scheduling_points())
    }

    /// Makes the run end after about this many further scheduling points at the latest.
    pub fn end_within(&self, steps: u64) {
        self.last_step
            .update(|last| last.min(self.step.get().saturating_add(steps)));
        self.schedule_next_periodic_check();
    }

    /// Called when the program creates its first thread. Records the cost of the start-up, and applies the plan's step and cost limits.
    pub fn start_step_and_cost_limits(&self) {
        if let Some(mut start_up) =
            StartUp::if_worth_forking(&self.event_counts_for_cost()).filter(|_| !self.others.get())
        {
            // Runs cannot share a socket, so each of them makes such a start-up again.
            if crate::base::work::has_bound_socket() {
                start_up.costs = [0; 2];
            }
            self.start_up.set(start_up);
            crate::base::report::write(&deadheat_wire::record::Record::StartUp(start_up));
        }
        let of_ending = match self.ending.get() {
            Ending::Bounded { steps } => Some(steps),
            _ => None,
        };
        let extension = crate::base::settings::plan().map(|plan| &plan.extension);
        let of_plan = extension.map(|extension| extension.second.max_steps);
        if let Some(steps) = of_plan.filter(|steps| *steps > 0).into_iter().chain(of_ending).min() {
            self.last_step.set(self.step.get().saturating_add(steps));
        }
        if let Some(steps @ 1..) = extension.map(|extension| extension.third.hurries_after) {
            self.next_forced_timeout_step.set(self.step.get().saturating_add(steps));
        }
        self.max_cost
            .set(extension.map_or(0, |extension| extension.third.max_cost));
        self.schedule_next_periodic_check();
    }
}
