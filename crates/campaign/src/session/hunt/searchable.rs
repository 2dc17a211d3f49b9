//! Decides which searches and proofs a program allows. Those that uninstrumented code prevents are reported, never silently skipped.

use super::hunter::HuntState;
use crate::predict::candidate::Candidate;
use deadheat_model::weak::MemoryModel;
use deadheat_planner::ProgramTraits;
use deadheat_report::executions::Shortfall;
use deadheat_report::unproven::{DisabledSearch, SearchKind};
use deadheat_wire::python::INTERPRETER_DISPLAY_NAME;

/// The maximum number of statements that a program may have for all of them to be used as scheduling points.
pub(super) const MAX_PREEMPTION_SITES: usize = 2048;

/// The properties of the program that the planner needs in order to choose its searches.
pub(super) fn program_traits(hunter: &HuntState<'_>) -> ProgramTraits {
    let sites = &hunter.phase.sites;
    let frees = sites.frees() || sites.has_calls();
    if !hunter.depth.varies_schedules {
        return ProgramTraits {
            frees,
            ..ProgramTraits::default()
        };
    }
    let sees_barriers = code_with_hidden_barriers(hunter).is_empty();
    let may_wake = hunter.options.max_spurious > 0 && can_results_vary(hunter) && external_actors(hunter).is_empty();
    ProgramTraits {
        frees: frees || calls_prebuilt_libraries(hunter),
        has_few_statements: sites.plain_accesses(MAX_PREEMPTION_SITES).is_some(),
        can_read_stale: wants_stale_reads(hunter) && sees_barriers,
        can_vary_wake_ups: may_wake.then(|| sites.has_weak_atomics() && sees_barriers),
        can_enumerate: why_no_exhaustive_search(hunter).is_none(),
    }
}

/// Whether threads of the program enter prebuilt libraries.
pub(super) fn calls_prebuilt_libraries(hunter: &HuntState<'_>) -> bool {
    hunter.runner.baseline.entered_libraries().next().is_some()
}

/// Whether a prebuilt library may order a predicted race: the program calls one, and only locks and such calls lay between the accesses.
pub(super) fn may_library_order_race(hunter: &HuntState<'_>, candidate: &Candidate) -> bool {
    !candidate.precise && !candidate.is_ordered && calls_prebuilt_libraries(hunter)
}

/// Whether the hunt looks for runs whose outcome differs from that of the default-schedule runs, which must not all fail.
fn can_results_vary(hunter: &HuntState<'_>) -> bool {
    let baseline = &hunter.runner.baseline;
    hunter.depth.varies_schedules && baseline.always_fails().is_none() && !baseline.has_one_schedule()
}

fn wants_stale_reads(hunter: &HuntState<'_>) -> bool {
    hunter.options.memory_model != MemoryModel::Sc && can_results_vary(hunter) && hunter.phase.sites.has_weak_atomics()
}

/// Names the code that may order two accesses undetected. With such code, only pausing both threads at the accesses proves a race.
pub(super) fn code_with_untracked_sync(hunter: &HuntState<'_>) -> Vec<String> {
    [hunter.phase.sites.untracked_code(), hunter.phase.limits.unknown_order()].concat()
}

/// Names the code that may act as an undetected memory barrier at any time, which rules out runs with stale reads.
fn code_with_hidden_barriers(hunter: &HuntState<'_>) -> Vec<String> {
    [hunter.phase.sites.hidden_barriers(), external_actors(hunter)].concat()
}

/// Names the child process, client or interpreter that runs beside the program. If there is any, wake-ups are not varied.
fn external_actors(hunter: &HuntState<'_>) -> Vec<String> {
    let (stage, ended) = (&hunter.runner.stage, hunter.runner.baseline.run.records.ended.as_ref());
    let mut places = Vec::from_iter(ended.filter(|ended| ended.others).map(|_| "a child process".into()));
    places.extend(stage.program.is_python().then(|| INTERPRETER_DISPLAY_NAME.into()));
    places.extend(stage.has_client().then(|| "the client".into()));
    places
}

/// The reason why the exhaustive search cannot enumerate this program's executions, if one is known before that search starts.
pub(super) fn why_no_exhaustive_search(hunter: &HuntState<'_>) -> Option<Shortfall> {
    let baseline = &hunter.runner.baseline;
    match () {
        () if !hunter.depth.varies_schedules || hunter.options.functions.is_some() => Some(Shortfall::NotTried),
        () if baseline.always_fails().is_some() => Some(Shortfall::Failure),
        () if baseline.is_bounded() => Some(Shortfall::TooLong),
        () if hunter.runner.stage.has_client() || baseline.run.records.processes.len() > 1 => Some(Shortfall::External),
        () if !code_with_hidden_barriers(hunter).is_empty() => Some(Shortfall::UnseenCode),
        () => None,
    }
}

/// The kinds of search that had to be disabled, each with the code that prevents it.
pub(super) fn disabled_searches(hunter: &HuntState<'_>) -> Vec<DisabledSearch> {
    let mut disabled = Vec::new();
    let mut add = |search, places: Vec<String>| {
        disabled.extend(places.into_iter().map(|place| DisabledSearch { search, place }));
    };
    if hunter.runner.stage.program.is_python() {
        add(SearchKind::OutsideExtensions, vec![INTERPRETER_DISPLAY_NAME.into()]);
    }
    if !hunter.runner.baseline.has_one_schedule() {
        add(SearchKind::UnorderedProofs, code_with_untracked_sync(hunter));
    }
    if wants_stale_reads(hunter) {
        add(SearchKind::StaleReads, code_with_hidden_barriers(hunter));
        add(SearchKind::StaleReads, hunter.phase.limits.unknown_order());
    }
    disabled.sort();
    disabled.dedup();
    disabled
}
