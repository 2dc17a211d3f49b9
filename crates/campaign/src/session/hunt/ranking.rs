//! Orders the claims (possible findings) for directed runs, and groups those that share runs. Stores only indices into the ledger.

use super::claim::{Claim, ClaimId, Race};
use super::ledger::Ledger;
use crate::predict::cause::{self, MOST_TOGETHER, Order};
use crate::predict::earlier::Earlier;
use crate::program::site_index::SiteIndex;
use crate::search::watched::watched;
use deadheat_confirm::Case;
use deadheat_model::SiteId;
use deadheat_planner::OpenGroup;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// This many static warnings are tried one by one. More are tried together, in about as many groups.
const WARNINGS_ALONE: usize = 20;

/// Claims (possible findings) of one kind that share their directed runs, as indices into the ledger.
#[derive(Clone, Debug)]
pub(super) enum Group {
    Cycle(usize),
    Races(Vec<usize>),
    Warnings(Vec<usize>),
}

impl Group {
    pub fn members(&self) -> Vec<ClaimId> {
        match self {
            Group::Cycle(index) => vec![ClaimId::Cycle(*index)],
            Group::Races(members) => members.iter().copied().map(ClaimId::Race).collect(),
            Group::Warnings(members) => members.iter().copied().map(ClaimId::Warning).collect(),
        }
    }
}

/// The ledger indices of the claims that get their own directed runs, and of the groups that share runs, each in order of priority.
#[derive(Debug, Default)]
struct Turns {
    alone: Vec<usize>,
    together: Vec<Vec<usize>>,
}

impl Turns {
    fn all(&self) -> impl Iterator<Item = usize> {
        self.alone.iter().chain(self.together.iter().flatten()).copied()
    }

    /// The groups of claims that are still unresolved. A claim whose race occurred in a shared run is tried alone from then on.
    fn open<'c>(&self, case: impl Fn(usize) -> &'c Case) -> Vec<Vec<usize>> {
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
pub(super) struct Ranking {
    /// The ledger indices of the ranked races: first those new with this input, then those also seen with earlier inputs.
    pub races: Vec<usize>,
    /// The access sites of the races that get directed runs.
    pub suspicious: Arc<[SiteId]>,
    /// The number of distinct causes among the ranked races.
    pub causes: usize,
    /// The ledger indices of the races whose first directed runs count as a proof attempt, rather than as search.
    pub urgent: HashSet<usize>,
    /// The ledger indices of the races that hunts with other inputs have already tried.
    pub shared: HashSet<usize>,
    /// Maps the ledger index of each race to a number that identifies the object that it accesses.
    objects: HashMap<usize, usize>,
    race_turns: Turns,
    warning_turns: Turns,
}

impl Ranking {
    /// Ranks the predicted races that `is_due` accepts. With `is_exact`, no race shares its directed runs with another.
    pub fn new(
        ledger: &Ledger<'_>,
        (earlier, sites): (&Earlier, &SiteIndex),
        is_exact: bool,
        is_due: impl Fn(&Race) -> bool,
    ) -> Ranking {
        let candidate = |index: usize| &ledger.races[index].about.candidate;
        let is_ranked = |claim: &Claim<Race>| claim.is_listed() && claim.about.is_predicted && is_due(&claim.about);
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
        Ranking {
            race_turns: Turns {
                alone: claims(alone),
                together: together.into_iter().map(claims).collect(),
            },
            warning_turns: warning_turns(ledger, is_exact),
            objects: races.iter().copied().zip(objects).collect(),
            causes: different,
            shared,
            races,
            ..Ranking::default()
        }
    }

    /// Excludes the races that a hand-off orders from directed runs. The search resolves those by testing the edges between threads.
    pub fn leave_out_hand_offs(&mut self, ledger: &Ledger<'_>) {
        let is_tried = |index: &usize| !ledger.races[*index].about.candidate.is_ordered;
        self.race_turns.alone.retain(is_tried);
        (self.race_turns.together.iter_mut()).for_each(|group| group.retain(is_tried));
    }

    /// Sets [`Ranking::suspicious`] to the access sites of the races that get directed runs.
    pub fn watch_tried(&mut self, ledger: &Ledger<'_>) {
        let tried = HashSet::<usize>::from_iter(self.race_turns.all());
        let races = self.races.iter().filter(|index| tried.contains(index));
        let targets = races.map(|index| &ledger.races[*index].about.candidate.targets);
        self.suspicious = watched(targets).first.into();
    }

    /// The ledger indices of the races that get directed runs, in the order in which they are tried.
    pub fn tried(&self) -> impl Iterator<Item = usize> {
        self.race_turns.all()
    }

    pub fn have_same_object(&self, a: usize, b: usize) -> bool {
        self.objects.get(&a) == self.objects.get(&b)
    }

    /// The proven races that would get further directed runs, except for the first `per_object` of them on each object.
    pub fn surplus(&self, ledger: &Ledger<'_>, per_object: usize) -> Vec<usize> {
        let mut counts = HashMap::<usize, usize>::new();
        let is_surplus = |index: &usize| {
            let case = &ledger.races[*index].about.case;
            let count = counts.entry(self.objects[index]).or_default();
            let is_open = case.shown.is_some() && case.settled.is_none();
            *count += usize::from(is_open);
            is_open && *count > per_object
        };
        self.race_turns.alone.iter().copied().filter(is_surplus).collect()
    }

    /// The races that are known to cause a failure, or are the first proven one on their object.
    pub fn leading(&self, ledger: &Ledger<'_>) -> HashSet<usize> {
        let case = |index: &usize| &ledger.races[*index].about.case;
        let mut objects = HashSet::new();
        let proven = self.race_turns.all().filter(|index| case(index).shown.is_some());
        let first = proven.filter(|index| objects.insert(self.objects[index]));
        let harmful = self.races.iter().copied().filter(|index| case(index).harm.is_some());
        first.chain(harmful).collect()
    }

    /// The groups that need directed runs, most promising first.
    pub fn open_groups(&self, ledger: &Ledger<'_>) -> Vec<Group> {
        let mut cycles = Vec::from_iter(0..ledger.cycles.len());
        cycles.retain(|index| ledger.cycles[*index].is_listed() && ledger.cycles[*index].about.case.settled.is_none());
        cycles.sort_by_key(|index| &ledger.cycles[*index].about.cycle.fingerprint);
        let races = self.race_turns.open(|index| &ledger.races[index].about.case);
        let warnings = self.warning_turns.open(|index| &ledger.warnings[index].about.case);
        let groups = cycles.into_iter().map(Group::Cycle);
        let groups = groups.chain(races.into_iter().map(Group::Races));
        groups.chain(warnings.into_iter().map(Group::Warnings)).collect()
    }

    /// Summarises the [open groups](Ranking::open_groups), which still need directed runs, for the planner.
    pub fn describe_open(&self, ledger: &Ledger<'_>) -> Vec<OpenGroup> {
        let of = |cases: Vec<&Case>| {
            let is_proven = cases.iter().all(|case| case.shown.is_some());
            OpenGroup {
                tries: cases.iter().map(|case| case.tries).min().unwrap_or(0),
                is_proven,
                is_leading: is_proven,
                is_urgent: true,
                ..OpenGroup::default()
            }
        };
        let (leading, race) = (self.leading(ledger), |index: &usize| &ledger.races[*index].about);
        let describe = |group: Group| match group {
            Group::Cycle(index) => OpenGroup {
                tries: ledger.cycles[index].about.case.tries,
                is_urgent: true,
                ..OpenGroup::default()
            },
            Group::Races(members) => OpenGroup {
                is_urgent: members.iter().any(|index| self.urgent.contains(index)),
                is_shared: self.shared.contains(&members[0]),
                is_unordered: members.iter().any(|index| race(index).candidate.precise),
                is_leading: leading.contains(&members[0]),
                ..of(members.iter().map(|index| &race(index).case).collect())
            },
            Group::Warnings(members) => of(members
                .iter()
                .map(|index| &ledger.warnings[*index].about.case)
                .collect()),
        };
        self.open_groups(ledger).into_iter().map(describe).collect()
    }
}

/// Groups the static warnings for directed runs. Confident ones come first and are tried alone; so are the others if they are few.
fn warning_turns(ledger: &Ledger<'_>, is_exact: bool) -> Turns {
    let count = ledger.warnings.len();
    let confident = ledger.warnings.iter().take_while(|claim| claim.about.finding.confident);
    let alone = match is_exact || count <= WARNINGS_ALONE {
        true => count,
        false => confident.count(),
    };
    let size = count.div_ceil(WARNINGS_ALONE).clamp(1, MOST_TOGETHER);
    Turns {
        alone: (0..alone).collect(),
        together: Vec::from_iter(alone..count)
            .chunks(size)
            .map(<[usize]>::to_vec)
            .collect(),
    }
}
