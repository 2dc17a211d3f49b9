//! Chooses the warnings that are probably real: at most one pair for each variable or field.
//!
//! A warning says only that the analysis found no lock and no order. A *confident* warning has positive evidence too, and
//! none of the known causes of false warnings applies to it. The evidence is a locking rule that most accesses follow
//! (as in LR-Miner, USENIX Security 2024), or the way in which the threads use the variable.
//!
//! The pairs are searched again for each variable or field, among 48 writes and 160 accesses, because the limits of the main analysis skip
//! most comparisons in a large program. So the result does not depend on which comparisons were left out. Nothing here removes a warning.

mod calls;
mod channels;
mod critical_sections;
mod failure_paths;
mod function_tables;
mod judge;
mod lexical_locks;
mod locking_rule;
mod phases;
mod routes;
mod usage;

use crate::contexts::guarded_access::{ClassKey, Occurrence};
use crate::domain::access_path::{Root, Site};
use crate::exec::execution::AccessKind;
use crate::options::Options;
use crate::warnings::evidence::{Confidence, LowConfidenceReason};
use crate::warnings::likeness::{self, Decided, Line};
use crate::warnings::lock_order::LockCycle;
use crate::warnings::place::Place;
use crate::warnings::rank;
use crate::warnings::warning::{Compared, ObjectKey, Side, Warning, object_of};
use judge::{ConfidenceJudge, LikelyRacingPair};
use rustc_hash::{FxHashMap, FxHashSet};
use std::cmp::Reverse;

/// The maximum number of writes to one variable or field that are compared with other accesses. `MAX_COMPARED_ACCESSES` limits those other accesses.
const MAX_COMPARED_WRITES: usize = 48;
const MAX_COMPARED_ACCESSES: usize = 160;

/// A memory access by one statement, with the group that it belongs to: the accesses that have the same address, thread and locks.
#[derive(Clone, Copy)]
struct GroupedAccess<'a> {
    group: usize,
    class: &'a ClassKey,
    occurrence: Occurrence,
    /// The number that identifies the statement's source line.
    line: u32,
}

impl GroupedAccess<'_> {
    fn instruction_site(&self) -> Site {
        self.occurrence.site
    }

    fn is_write(&self) -> bool {
        self.class.kind == AccessKind::Write
    }
}

/// Marks the warnings that have positive evidence of a real race as confident, and sorts them first. Adds a warning for each variable or
/// field whose races are not listed otherwise.
pub(crate) fn assess(
    compared: &Compared<'_>,
    options: &Options,
    warnings: &mut Vec<Warning>,
    cycles: &mut [LockCycle],
) {
    let judge = ConfidenceJudge::new(compared, options);
    let mut listed: FxHashMap<Place, Vec<usize>> = FxHashMap::default();
    let mut listed_lines = FxHashSet::default();
    for (number, warning) in warnings.iter().enumerate() {
        listed_lines.insert(sorted_source_lines(
            compared,
            warning.sides.each_ref().map(|side| side.occurrence),
        ));
        if let Some(place) = warning.place {
            listed.entry(place).or_default().push(number);
        }
    }
    let mut decided = Decided::default();
    let mut displaced: FxHashSet<usize> = FxHashSet::default();
    let module = compared.subject.module;
    let members = module.structs.iter().flat_map(|layout| &layout.fields);
    let embedded: FxHashSet<_> = members.filter_map(|member| member.nested).collect();
    for (place, groups) in groups_by_written_place(compared) {
        // Unification may shift an object against itself. But a struct that is part of no other has each field once.
        let has_one_offset = matches!(place, Place::Field(route) if route.loads == 0 && !embedded.contains(&module[route.field].structure));
        let mut accesses = accesses_of_groups(compared, &groups);
        let locked: Vec<_> = accesses
            .iter()
            .map(|access| access_class_with_object_lock(&judge, access))
            .collect();
        for (access, class) in accesses.iter_mut().zip(&locked) {
            access.class = class.as_ref().unwrap_or(access.class);
        }
        let mut may_race = |a: &GroupedAccess<'_>, b: &GroupedAccess<'_>| {
            let filtered = || {
                rank::rank(compared.found, &compared.sizes, a.class, b.class)
                    .filters
                    .any()
            };
            let same_offset = has_one_offset && a.class.tag.is_some() && a.class.tag == b.class.tag;
            compared.may_race(&mut decided, a.group, b.group, same_offset) && !(options.relay_filters && filtered())
        };
        let listed = listed.get(&place).map_or(&[][..], Vec::as_slice);
        match judge.find_likely_racing_pair(place, &accesses, &mut may_race) {
            Ok(verdict) => {
                let mut confident = warning_for_pair(compared, place, verdict.pair, Some(verdict));
                let same_lines = |number: &&usize| {
                    let of = |warning: &Warning| warning.sides.each_ref().map(|side| side.occurrence);
                    sorted_source_lines(compared, of(&warnings[**number]))
                        == sorted_source_lines(compared, of(&confident))
                };
                if let Some(number) = listed.iter().find(same_lines) {
                    confident.listed_as = warnings[*number].listed_as.take();
                    confident.object = warnings[*number].object;
                    warnings[*number] = confident;
                    continue;
                }
                displaced.extend(listed.last().filter(|_| options.per_object.is_some()));
                warnings.push(confident);
            }
            Err(doubt) => match listed.first() {
                Some(best) => warnings[*best].confidence = Confidence::Doubted(doubt),
                None => {
                    // The main search keeps one pair for two lines, so `a++; b++;` hides `b` behind `a`.
                    let mut is_hidden = |[a, b]: &[GroupedAccess<'_>; 2]| {
                        listed_lines.contains(&sorted_source_lines(compared, [a.occurrence, b.occurrence]))
                            && may_race(a, b)
                    };
                    if let Some(pair) = write_access_pairs(&order_for_sampling(accesses), 8).find(&mut is_hidden) {
                        let mut hidden = warning_for_pair(compared, place, pair, None);
                        hidden.confidence = Confidence::Doubted(doubt);
                        warnings.push(hidden);
                    }
                }
            },
        }
    }
    let mut numbers = 0_usize..;
    warnings.retain(|_| numbers.next().is_some_and(|number| !displaced.contains(&number)));
    warnings.sort_by_cached_key(|warning| match &warning.confidence {
        Confidence::Confident(evidence) => Reverse(Some((evidence.strength_rank(), warning.rank.score))),
        Confidence::Doubted(_) | Confidence::Unassessed => Reverse(None),
    });
    for cycle in cycles {
        cycle.is_confident = judge.is_likely_real_deadlock(cycle);
    }
}

/// For an access with an empty lockset, returns its class (address, thread and locks) with the accessed object's own lock added, if the
/// source takes that lock around the access.
fn access_class_with_object_lock(judge: &ConfidenceJudge<'_>, access: &GroupedAccess<'_>) -> Option<ClassKey> {
    let site = access.class.guards.is_empty().then(|| access.instruction_site())?;
    Some(ClassKey {
        guards: vec![lexical_locks::held_lock_of_accessed_object(
            judge.instruction_facts(),
            site,
        )?]
        .into(),
        ..access.class.clone()
    })
}

/// Lists each variable or field that is written, in sorted order, with the indices of the groups of similar accesses to it.
fn groups_by_written_place(compared: &Compared<'_>) -> Vec<(Place, Vec<usize>)> {
    let mut places: FxHashMap<Place, Vec<usize>> = FxHashMap::default();
    for group in 0..compared.groups.groups.len() {
        let class = compared.groups.class(group);
        let is_data = !class.of_lock && class.kind != AccessKind::Free;
        if let Some(place) = Place::of_access_class(compared.subject.module, class).filter(|_| is_data) {
            places.entry(place).or_default().push(group);
        }
    }
    let writes = |group: &usize| compared.groups.class(*group).kind == AccessKind::Write;
    let mut places: Vec<_> = places
        .into_iter()
        .filter(|(_, groups)| groups.iter().any(writes))
        .collect();
    places.sort_unstable_by_key(|(place, _)| *place);
    places
}

fn accesses_of_groups<'a>(compared: &Compared<'a>, groups: &[usize]) -> Vec<GroupedAccess<'a>> {
    let of_group = |group: &usize| {
        let (group, class) = (*group, compared.groups.class(*group));
        compared
            .groups
            .of_group(group)
            .iter()
            .map(move |statement| GroupedAccess {
                group,
                class,
                occurrence: statement.occurrence,
                line: statement.line,
            })
    };
    groups.iter().flat_map(of_group).collect()
}

/// Orders accesses so that each combination of line and thread comes once before any repeats. Accesses with the fewest locks come first.
fn order_for_sampling(mut accesses: Vec<GroupedAccess<'_>>) -> Vec<GroupedAccess<'_>> {
    accesses.sort_by_key(|access| (access.class.guards.len(), object_of(access.class).is_none()));
    let mut times: FxHashMap<(u32, usize, bool, bool), u32> = FxHashMap::default();
    let mut numbered = Vec::with_capacity(accesses.len());
    for access in accesses {
        let key = (
            access.line,
            access.class.root,
            access.is_write(),
            access.class.guards.is_empty(),
        );
        let count = times.entry(key).or_default();
        *count += 1;
        numbered.push((*count, access));
    }
    numbered.sort_by_key(|(count, _)| *count);
    numbered.into_iter().map(|(_, access)| access).collect()
}

/// Pairs each of the first `writes` writes with each of the first accesses, whose number is limited in proportion to `writes`.
fn write_access_pairs<'a, 'b>(
    accesses: &'b [GroupedAccess<'a>],
    writes: usize,
) -> impl Iterator<Item = [GroupedAccess<'a>; 2]> + 'b {
    let others = &accesses[..accesses.len().min(MAX_COMPARED_ACCESSES * writes / MAX_COMPARED_WRITES)];
    let writes = accesses.iter().filter(|access| access.is_write()).take(writes);
    writes.flat_map(move |write| others.iter().map(move |other| [*write, *other]))
}

/// The source file and line of each of two statements, sorted, so that the result identifies the pair in either order.
fn sorted_source_lines(compared: &Compared<'_>, sides: [Occurrence; 2]) -> [Line; 2] {
    let mut lines = sides.map(|side| likeness::line(compared.subject.module, side));
    lines.sort_unstable();
    lines
}

fn warning_for_pair(
    compared: &Compared<'_>,
    place: Place,
    pair: [GroupedAccess<'_>; 2],
    verdict: Option<LikelyRacingPair<'_>>,
) -> Warning {
    let module = compared.subject.module;
    let mut sides = pair.map(|access| Side {
        class: access.class.clone(),
        occurrence: access.occurrence,
        route: None,
    });
    let mut confidence = Confidence::Doubted(LowConfidenceReason::NoEvidence);
    if let Some(verdict) = verdict {
        for (side, route) in sides.iter_mut().zip(verdict.routes) {
            side.route = route;
        }
        confidence = Confidence::Confident(verdict.evidence);
    }
    sides.sort_by_key(|side| {
        let location = side.occurrence.location.map(|location| &module[location]);
        (location.map(|at| (&module[at.file], at.line)), side.occurrence.site)
    });
    Warning {
        object: match place {
            Place::Variable(symbol, _) => ObjectKey::Object(Root::Global(symbol.number())),
            Place::Field(route) => ObjectKey::Route(route),
        },
        place: Some(place),
        rank: rank::rank(compared.found, &compared.sizes, &sides[0].class, &sides[1].class),
        sides,
        confidence,
        listed_as: None,
    }
}
