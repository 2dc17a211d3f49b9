//! Orders the claims (possible findings) for directed runs, and groups those that share runs. Stores only indices into the ledger.

use super::claim::{PossibleBugId, PossibleRace, TrackedBug};
use super::ledger::PossibleBugLedger;
use crate::predict::cause::{self, MOST_TOGETHER, Order};
use crate::predict::earlier::Earlier;
use crate::program::site_index::SiteIndex;
use crate::search::watched::candidate_scheduling_points;
use deadheat_confirm::Case;
use deadheat_model::SiteId;
use deadheat_planner::OpenRaceGroup;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Up to this many static warnings get their own directed runs. If there are more, they are split into about this many groups.
const MAX_UNGROUPED_WARNINGS: usize = 20;

/// Possible findings of one kind that are tested in the same directed runs, as indices into the ledger (the hunt's list of them).
#[derive(Clone, Debug)]
pub(super) enum BugGroup {
    Cycle(usize),
    Races(Vec<usize>),
    Warnings(Vec<usize>),
}

impl BugGroup {
    pub fn bug_ids(&self) -> Vec<PossibleBugId> {
        match self {
            BugGroup::Cycle(index) => vec![PossibleBugId::Cycle(*index)],
            BugGroup::Races(members) => members.iter().copied().map(PossibleBugId::Race).collect(),
            BugGroup::Warnings(members) => members.iter().copied().map(PossibleBugId::Warning).collect(),
        }
    }
}

/// The order in which possible findings get directed runs, as indices: first those tried alone, then the groups that share runs.
#[derive(Debug, Default)]
struct DirectedRunOrder {
    alone: Vec<usize>,
    together: Vec<Vec<usize>>,
}

impl DirectedRunOrder {
    fn ledger_indices(&self) -> impl Iterator<Item = usize> {
        self.alone.iter().chain(self.together.iter().flatten()).copied()
    }

    /// The indices of the unresolved candidates, in groups that share runs. One whose race occurred in a shared run is then tried alone.
    fn unresolved_groups<'c>(&self, case: impl Fn(usize) -> &'c Case) -> Vec<Vec<usize>> {
        let is_open = |index: &usize| case(*index).settled.is_none();
        let has_met = |index: &usize| case(*index).hits > 0;
        let promoted = self.together.iter().flatten().copied().filter(has_met);
        let alone = self.alone.iter().copied().chain(promoted).filter(is_open);
        let waits = |index: &usize| is_open(index) && !has_met(index);
        let together = (self.together.iter()).map(|group| Vec::from_iter(group.iter().copied().filter(waits)));
        let groups = alone.map(|index| vec![index]).chain(together);
        groups.filter(|group| !group.is_empty()).collect()
    }
}

/// The order in which races, lock cycles and static warnings get directed runs, and the groups that share those runs.
#[derive(Debug, Default)]
pub(super) struct CandidateRanking {
    /// The ledger indices of the ranked races: first those new with this input, then those also seen with earlier inputs.
    pub races: Vec<usize>,
    /// The access sites of the races that get directed runs.
    pub watched_sites: Arc<[SiteId]>,
    /// The number of distinct causes among the ranked races.
    pub cause_count: usize,
    /// The ledger indices of the races whose first directed runs count as a proof attempt, rather than as search.
    pub urgent: HashSet<usize>,
    /// The ledger indices of the races that hunts with other inputs have already tried.
    pub shared: HashSet<usize>,
    /// Maps the ledger index of each race to a number that identifies the object that it accesses.
    objects: HashMap<usize, usize>,
    race_order: DirectedRunOrder,
    warning_order: DirectedRunOrder,
}

impl CandidateRanking {
    /// Ranks the predicted races that `is_due` accepts. With `is_exact`, no race shares its directed runs with another.
    pub fn new(
        ledger: &PossibleBugLedger<'_>,
        (earlier, sites): (&Earlier, &SiteIndex),
        is_exact: bool,
        is_due: impl Fn(&PossibleRace) -> bool,
    ) -> CandidateRanking {
        let candidate = |index: usize| &ledger.races[index].about.candidate;
        let is_ranked = |claim: &TrackedBug<PossibleRace>| {
            claim.is_reportable() && claim.about.is_predicted && is_due(&claim.about)
        };
        let mut races = Vec::from_iter((0..ledger.races.len()).filter(|index| is_ranked(&ledger.races[*index])));
        let shared = HashSet::from_iter(races.iter().copied().filter(|index| earlier.has(candidate(*index))));
        races.sort_by_key(|index| {
            let own = candidate(*index);
            let strength = (!own.precise, own.is_ordered);
            (shared.contains(index), strength, &own.first, &own.second)
        });
        let candidates = Vec::from_iter(races.iter().copied().map(candidate));
        let (own, of_others) = candidates.split_at(races.len() - shared.len());
        let mut order = cause::order(own, sites);
        if is_exact {
            order.alone.extend(order.together.drain(..).flatten());
        }
        order.add_shared(of_others, sites);
        let Order {
            alone,
            together,
            objects,
            different,
            ..
        } = order;
        let claims = |positions: Vec<usize>| Vec::from_iter(positions.into_iter().map(|position| races[position]));
        CandidateRanking {
            race_order: DirectedRunOrder {
                alone: claims(alone),
                together: together.into_iter().map(claims).collect(),
            },
            warning_order: order_warnings(ledger, is_exact),
            objects: races.iter().copied().zip(objects).collect(),
            cause_count: different,
            shared,
            races,
            ..CandidateRanking::default()
        }
    }

    /// Gives no directed runs to races whose accesses were ordered by synchronisation. The search reverses that synchronisation instead.
    pub fn exclude_hand_off_races(&mut self, ledger: &PossibleBugLedger<'_>) {
        let is_tried = |index: &usize| !ledger.races[*index].about.candidate.is_ordered;
        self.race_order.alone.retain(is_tried);
        (self.race_order.together.iter_mut()).for_each(|group| group.retain(is_tried));
    }

    /// Sets [`CandidateRanking::watched_sites`] to the access sites of the races that get directed runs.
    pub fn update_watched_sites(&mut self, ledger: &PossibleBugLedger<'_>) {
        let tried = HashSet::<usize>::from_iter(self.race_order.ledger_indices());
        let races = self.races.iter().filter(|index| tried.contains(index));
        let targets = races.map(|index| &ledger.races[*index].about.candidate.targets);
        self.watched_sites = candidate_scheduling_points(targets).first.into();
    }

    /// The ledger indices of the races that get directed runs, in the order in which they are tried.
    pub fn races_to_try(&self) -> impl Iterator<Item = usize> {
        self.race_order.ledger_indices()
    }

    pub fn races_share_object(&self, a: usize, b: usize) -> bool {
        self.objects.get(&a) == self.objects.get(&b)
    }

    /// The proven races that would get further directed runs, except for the first `per_object` of them on each object.
    pub fn races_over_object_limit(&self, ledger: &PossibleBugLedger<'_>, per_object: usize) -> Vec<usize> {
        let mut counts = HashMap::<usize, usize>::new();
        let is_surplus = |index: &usize| {
            let case = &ledger.races[*index].about.case;
            let count = counts.entry(self.objects[index]).or_default();
            let is_open = case.shown.is_some() && case.settled.is_none();
            *count += usize::from(is_open);
            is_open && *count > per_object
        };
        self.race_order.alone.iter().copied().filter(is_surplus).collect()
    }

    /// The races that are known to cause a failure, or are the first proven one on their object.
    pub fn harmful_or_first_races(&self, ledger: &PossibleBugLedger<'_>) -> HashSet<usize> {
        let case = |index: &usize| &ledger.races[*index].about.case;
        let mut objects = HashSet::new();
        let proven = self
            .race_order
            .ledger_indices()
            .filter(|index| case(index).shown.is_some());
        let first = proven.filter(|index| objects.insert(self.objects[index]));
        let harmful = self.races.iter().copied().filter(|index| case(index).harm.is_some());
        first.chain(harmful).collect()
    }

    /// The groups of unresolved races, lock cycles and static warnings that still need directed runs, most promising first.
    pub fn groups_needing_runs(&self, ledger: &PossibleBugLedger<'_>) -> Vec<BugGroup> {
        let mut cycles = Vec::from_iter(0..ledger.cycles.len());
        cycles.retain(|index| {
            ledger.cycles[*index].is_reportable() && ledger.cycles[*index].about.case.settled.is_none()
        });
        cycles.sort_by_key(|index| &ledger.cycles[*index].about.cycle.fingerprint);
        let races = self
            .race_order
            .unresolved_groups(|index| &ledger.races[index].about.case);
        let warnings = self
            .warning_order
            .unresolved_groups(|index| &ledger.warnings[index].about.case);
        let groups = cycles.into_iter().map(BugGroup::Cycle);
        let groups = groups.chain(races.into_iter().map(BugGroup::Races));
        groups.chain(warnings.into_iter().map(BugGroup::Warnings)).collect()
    }

    /// Summarises the [open groups](CandidateRanking::groups_needing_runs), which still need directed runs, for the planner.
    pub fn summarise_open_groups(&self, ledger: &PossibleBugLedger<'_>) -> Vec<OpenRaceGroup> {
        let of = |cases: Vec<&Case>| {
            let is_proven = cases.iter().all(|case| case.shown.is_some());
            OpenRaceGroup {
                tries: cases.iter().map(|case| case.tries).min().unwrap_or(0),
                is_proven,
                is_leading: is_proven,
                is_urgent: true,
                ..OpenRaceGroup::default()
            }
        };
        let (leading, race) = (self.harmful_or_first_races(ledger), |index: &usize| {
            &ledger.races[*index].about
        });
        let describe = |group: BugGroup| match group {
            BugGroup::Cycle(index) => OpenRaceGroup {
                tries: ledger.cycles[index].about.case.tries,
                is_urgent: true,
                ..OpenRaceGroup::default()
            },
            BugGroup::Races(members) => OpenRaceGroup {
                is_urgent: members.iter().any(|index| self.urgent.contains(index)),
                is_shared: self.shared.contains(&members[0]),
                is_unordered: members.iter().any(|index| race(index).candidate.precise),
                is_leading: leading.contains(&members[0]),
                ..of(members.iter().map(|index| &race(index).case).collect())
            },
            BugGroup::Warnings(members) => of(members
                .iter()
                .map(|index| &ledger.warnings[*index].about.case)
                .collect()),
        };
        self.groups_needing_runs(ledger).into_iter().map(describe).collect()
    }
}

/// Groups the static warnings for directed runs. Confident ones come first and are tried alone; so are the others if they are few.
fn order_warnings(ledger: &PossibleBugLedger<'_>, is_exact: bool) -> DirectedRunOrder {
    let count = ledger.warnings.len();
    let confident = ledger.warnings.iter().take_while(|claim| claim.about.finding.confident);
    let alone = match is_exact || count <= MAX_UNGROUPED_WARNINGS {
        true => count,
        false => confident.count(),
    };
    let size = count.div_ceil(MAX_UNGROUPED_WARNINGS).clamp(1, MOST_TOGETHER);
    DirectedRunOrder {
        alone: (0..alone).collect(),
        together: Vec::from_iter(alone..count)
            .chunks(size)
            .map(<[usize]>::to_vec)
            .collect(),
    }
}
