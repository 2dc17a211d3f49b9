//! The runs that look for failures and races that need stale reads or spurious wake-ups.
//!
//! Each run has race detection, under a random schedule or one that reversed a conflict. Some or all loads that may be stale are made so.
//! The first runs use `tso`, so that a bug which x86-64 can show is reported as such.

use crate::effort::{BATCH_SIZE, PlannerSettings, RunBudget, SAMPLE_RUNS};
use crate::item::{ItemResult, WorkItem};
use crate::schedules::{MAX_RUN_SWITCHES, PauseSchedule};
use crate::search::{FindingsView, HuntProgress, RunLimits, SearchContext, SearchStrategy};
use deadheat_model::weak::MemoryModel;
use deadheat_schedule::Rng;
use deadheat_wire::plan::Base;
use deadheat_wire::weak::{Choices, WeakMemorySettings};

/// The number of runs after which the search moves on: from `tso` to `c11`, or to its end if no load could have been stale.
const TRIAL_RUNS_PER_MODEL: u32 = SAMPLE_RUNS / 2;
/// The probabilities of a stale read, in 1/1024, which alternate. 0 stands for about [`FEW_STALE_READS`] stale reads in a run.
const STALE_CHANCES: [u32; 5] = [512, 1024, 0, 512, 256];
const FEW_STALE_READS: u64 = 8;
/// Under `c11`, every second run follows a [`Choices::Pattern`]. These are the shapes of common bugs, lowest bit first: a flag is seen
/// and its data missed; one of a sequence lock's data is seen; everything is missed; the data is missed after two hops.
const STALE_READ_PATTERNS: [u8; 4] = [0b1010_1010, 0b1101_1101, 0b1111_1111, 0b0010_0100];
/// The probabilities of a thread switch, in 1/1024, which the runs use in turn.
const SWITCH_CHANCES: [u32; 3] = [100, 300, 500];

/// The search for failures and races that need stale reads or spurious wake-ups.
#[derive(Debug, Default)]
pub(crate) struct StaleReadSearch {
    /// The number of runs whose results have been applied.
    runs: u32,
    /// The number of stale reads and spurious failures in all runs so far.
    stale_reads: u64,
    /// How many of the first runs use `tso`, once that is decided.
    tso_runs: Option<u32>,
    /// The number of runs that had been made when a failure was found that x86-64 cannot show.
    failed_at: Option<u32>,
    /// The largest number of loads in one run that could have been stale.
    opportunities: u64,
}

/// The number of runs that this search may have made by now. They have race detection, so each costs more than most other runs.
fn allowed_runs(context: &SearchContext<'_>) -> u32 {
    let runs = context.allowance.max_runs().min(context.others.runs / 2);
    let settings = context.settings;
    settings.cap_optional_runs(runs * settings.effort.limits().factor)
}

impl SearchStrategy for StaleReadSearch {
    fn budget_weight(&self, _: &FindingsView) -> u64 {
        2
    }

    fn run_limit(&self, of: &RunLimits) -> RunBudget {
        // These runs detect, and the beginning of a long run has had many of them.
        if of.follows_beginning {
            of.detecting
        } else {
            of.watching
        }
    }

    fn add_coverage(&self, context: &SearchContext<'_>, progress: &mut HuntProgress) {
        progress.has_stale_reads_left =
            !context.others.is_finished && !context.others.has_made_all && self.has_runs_left(context);
        progress.stale_runs += self.runs;
        progress.stale_reads += self.stale_reads;
    }

    fn next_items(&mut self, context: &SearchContext<'_>) -> Vec<WorkItem> {
        if context.others.has_made_all {
            return Vec::new();
        }
        let batch = |end: u32| self.runs..end.min(self.runs + BATCH_SIZE);
        // A failure that was found under `c11` is sought under `tso`.
        if context.view.stale_failure_on_x86 == Some(false) && self.runs > 0 {
            let most = allowed_runs(context).max(
                context
                    .settings
                    .cap_optional_runs(context.allowance.cap_runs(SAMPLE_RUNS)),
            );
            let numbers = batch(self.failed_at.unwrap_or(self.runs) + most);
            self.failed_at.get_or_insert(self.runs);
            return numbers
                .map(|number| self.make_work_item(context, number, true))
                .collect();
        }
        let numbers = batch(if self.has_runs_left(context) {
            allowed_runs(context)
        } else {
            0
        });
        let usual = context
            .settings
            .cap_optional_runs(context.allowance.cap_runs(3 * TRIAL_RUNS_PER_MODEL))
            / 3;
        let tso_runs = *self.tso_runs.get_or_insert(usual);
        let item = |number: u32| match number.checked_sub(tso_runs) {
            None => self.make_work_item(context, number, true),
            Some(later) => self.make_work_item(context, later, false),
        };
        numbers.map(item).collect()
    }

    fn apply_result(&mut self, _: &PlannerSettings, _: &WorkItem, result: &ItemResult) {
        self.runs += 1;
        self.stale_reads += result.run.stale_reads;
        self.opportunities = self.opportunities.max(result.run.stale_opportunities);
    }
}

impl StaleReadSearch {
    /// Whether this search has runs left. It has none if the program fails without stale reads, since most of them would fail too.
    fn has_runs_left(&self, context: &SearchContext<'_>) -> bool {
        let SearchContext { traits, view, .. } = context;
        let is_barren =
            self.opportunities == 0 && self.runs >= TRIAL_RUNS_PER_MODEL.max(self.tso_runs.unwrap_or(0) + BATCH_SIZE);
        let may_wait = traits
            .can_vary_wake_ups
            .is_some_and(|has_atomics| has_atomics || context.first.wakes);
        let is_wanted = (traits.can_read_stale || may_wait) && !view.has_failure && !view.has_harmful_race;
        is_wanted && !is_barren && view.stale_failure_on_x86.is_none() && self.runs < allowed_runs(context)
    }

    fn make_work_item(&self, context: &SearchContext<'_>, number: u32, is_tso: bool) -> WorkItem {
        let (settings, steps) = (context.settings, context.first.total_steps());
        let seed = Rng::new(settings.seed ^ u64::from(number) << 32 ^ u64::from(is_tso) << 31).bits();
        let max_switch = (1024 * MAX_RUN_SWITCHES / steps).clamp(1, 1024) as u32;
        let switch = SWITCH_CHANCES[number as usize % SWITCH_CHANCES.len()].min(max_switch);
        // Without stale reads the models do not differ, and the runs follow the edge search's pauses as they do under `tso`.
        let is_c11 = !is_tso && context.traits.can_read_stale && settings.memory_model == MemoryModel::C11;
        // Each pattern first gets the two orders in which threads run without preemption.
        let is_first_round = number / BATCH_SIZE < STALE_READ_PATTERNS.len() as u32;
        let base = match number % BATCH_SIZE {
            0 if is_c11 && is_first_round => Base::Fifo,
            4 if is_c11 && is_first_round => Base::Newest,
            0 if number.is_multiple_of(2 * BATCH_SIZE) => Base::Fifo,
            0 => Base::Newest,
            2 | 4 | 6 if steps <= MAX_RUN_SWITCHES => Base::Pos { seed },
            _ => Base::Random { seed, switch },
        };
        let chance = match STALE_CHANCES[number as usize % STALE_CHANCES.len()] {
            0 => (1024 * FEW_STALE_READS / self.opportunities.max(1)).clamp(1, 512) as u32,
            chance => chance,
        };
        // Three of four runs under `tso` repeat an edge test, and half of the others.
        let test = match (is_c11, number % 4) {
            (_, 0) | (true, 3) => None,
            (true, _) => Some(number / 4),
            (false, _) => Some(number - number / 4 - 1),
        };
        let tests = context.edge_tests;
        let test = test.and_then(|n| tests.get((n as usize).checked_rem(tests.len())?));
        let choices = match is_c11 && number.is_multiple_of(2) {
            true => Choices::Pattern(
                STALE_READ_PATTERNS[(number / BATCH_SIZE + number % 4) as usize % STALE_READ_PATTERNS.len()],
            ),
            false if test.is_some() && !is_c11 => Choices::Random { seed, chance: 1024 },
            false => Choices::Random { seed, chance },
        };
        let is_due = !context.traits.can_read_stale || number % 4 == 3;
        WorkItem::StaleReads {
            varies_wake_ups: is_due && context.traits.can_vary_wake_ups.is_some(),
            scope: context.scope,
            schedule: test.map_or_else(|| PauseSchedule::from_base(base), |test| test.with_seed(seed)),
            weak: WeakMemorySettings {
                model: match settings.memory_model {
                    _ if !context.traits.can_read_stale => MemoryModel::Sc,
                    MemoryModel::C11 if is_tso => MemoryModel::Tso,
                    model => model,
                },
                choices,
                strengthened: Vec::new(),
            },
        }
    }
}
