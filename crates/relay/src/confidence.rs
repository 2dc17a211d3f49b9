//! Chooses the warnings that are probably real: at most one pair for each variable or field.
//!
//! A warning says only that the analysis found no lock and no order. A *confident* warning has positive evidence too, and
//! none of the known causes of false warnings applies to it. The evidence is a locking rule that most accesses follow
//! (as in LR-Miner, USENIX Security 2024), or the way in which the threads use the variable.
//!
//! The pairs are searched again for each variable or field, so the result does not depend on which comparisons the limits of the main
//! analysis left out. Nothing here removes a warning.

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
use crate::warnings::evidence::{Confidence, Doubt};
use crate::warnings::likeness::{self, Decided, Line};
use crate::warnings::lock_order::LockCycle;
use crate::warnings::place::Place;
use crate::warnings::rank;
use crate::warnings::warning::{Compared, ObjectKey, Side, Warning, object_of};
use judge::{Judge, Verdict};
use rustc_hash::{FxHashMap, FxHashSet};
use std::cmp::Reverse;

/// The maximum number of writes to one variable or field that are compared with other accesses. `MAX_ACCESSES` limits those.
const MAX_WRITES: usize = 48;
const MAX_ACCESSES: usize = 160;

/// One statement of one group of accesses.
#[derive(Clone, Copy)]
struct Access<'a> {
    group: usize,
    class: &'a ClassKey,
    occurrence: Occurrence,
    /// The number that identifies the statement's source line.
    line: u32,
}

impl Access<'_> {
    fn site(&self) -> Site {
        self.occurrence.site
    }

    fn writes(&self) -> bool {
        self.class.kind == AccessKind::Write
    }
}

/// Marks the confident warnings and sorts them first. Adds a warning for each variable or field whose races are not listed otherwise.
pub(crate) fn assess(
    compared: &Compared<'_>,
    options: &Options,
    warnings: &mut Vec<Warning>,
    cycles: &mut [LockCycle],
) {
    let judge = Judge::new(compared, options);
    let mut listed: FxHashMap<Place, Vec<usize>> = FxHashMap::default();
    let mut listed_lines = FxHashSet::default();
    for (number, warning) in warnings.iter().enumerate() {
        listed_lines.insert(lines(compared, warning.sides.each_ref().map(|side| side.occurrence)));
        if let Some(place) = warning.place {
            listed.entry(place).or_default().push(number);
        }
    }
    let mut decided = Decided::default();
    let mut displaced: FxHashSet<usize> = FxHashSet::default();
    let module = compared.subject.module;
    let members = module.structs.iter().flat_map(|layout| &layout.fields);
    let embedded: FxHashSet<_> = members.filter_map(|member| member.nested).collect();
    for (place, groups) in places(compared) {
        // Unification may shift an object against itself. But a struct that is part of no other has each field once.
        let has_one_offset = matches!(place, Place::Field(route) if route.loads == 0 && !embedded.contains(&module[route.field].structure));
        let mut accesses = accesses(compared, &groups);
        let locked: Vec<_> = accesses.iter().map(|access| with_own_lock(&judge, access)).collect();
        for (access, class) in accesses.iter_mut().zip(&locked) {
            access.class = class.as_ref().unwrap_or(access.class);
        }
        let mut may_race = |a: &Access<'_>, b: &Access<'_>| {
            let filtered = || {
                rank::rank(compared.found, &compared.sizes, a.class, b.class)
                    .filters
                    .any()
            };
            let same_offset = has_one_offset && a.class.tag.is_some() && a.class.tag == b.class.tag;
            compared.may_race(&mut decided, a.group, b.group, same_offset) && !(options.relay_filters && filtered())
        };
        let listed = listed.get(&place).map_or(&[][..], Vec::as_slice);
        match judge.place(place, &accesses, &mut may_race) {
            Ok(verdict) => {
                let mut confident = warning(compared, place, verdict.pair, Some(verdict));
                let same_lines = |number: &&usize| {
                    let of = |warning: &Warning| warning.sides.each_ref().map(|side| side.occurrence);
                    lines(compared, of(&warnings[**number])) == lines(compared, of(&confident))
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
                    let mut is_hidden = |[a, b]: &[Access<'_>; 2]| {
                        listed_lines.contains(&lines(compared, [a.occurrence, b.occurrence])) && may_race(a, b)
                    };
                    if let Some(pair) = pairs(&sample(accesses), 8).find(&mut is_hidden) {
                        let mut hidden = warning(compared, place, pair, None);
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
        Confidence::Confident(evidence) => Reverse(Some((evidence.strength(), warning.rank.score))),
        Confidence::Doubted(_) | Confidence::Unassessed => Reverse(None),
    });
    for cycle in cycles {
        cycle.is_confident = judge.cycle(cycle);
    }
}

/// For an access with an empty lockset, returns its class with the accessed object's own lock added, if the source takes that lock around
/// the access.
fn with_own_lock(judge: &Judge<'_>, access: &Access<'_>) -> Option<ClassKey> {
    let site = access.class.guards.is_empty().then(|| access.site())?;
    Some(ClassKey {
        guards: vec![lexical_locks::own_lock(judge.usage(), site)?].into(),
        ..access.class.clone()
    })
}

/// The indices of the access groups of each variable or field that is written, sorted by variable or field.
fn places(compared: &Compared<'_>) -> Vec<(Place, Vec<usize>)> {
    let mut places: FxHashMap<Place, Vec<usize>> = FxHashMap::default();
    for group in 0..compared.groups.groups.len() {
        let class = compared.groups.class(group);
        let is_data = !class.of_lock && class.kind != AccessKind::Free;
        if let Some(place) = Place::of(compared.subject.module, class).filter(|_| is_data) {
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

fn accesses<'a>(compared: &Compared<'a>, groups: &[usize]) -> Vec<Access<'a>> {
    let of_group = |group: &usize| {
        let (group, class) = (*group, compared.groups.class(*group));
        compared.groups.of_group(group).iter().map(move |statement| Access {
            group,
            class,
            occurrence: statement.occurrence,
            line: statement.line,
        })
    };
    groups.iter().flat_map(of_group).collect()
}

/// Orders accesses so that each combination of line and thread comes once before any repeats. Accesses with the fewest locks come first.
fn sample(mut accesses: Vec<Access<'_>>) -> Vec<Access<'_>> {
    accesses.sort_by_key(|access| (access.class.guards.len(), object_of(access.class).is_none()));
    let mut times: FxHashMap<(u32, usize, bool, bool), u32> = FxHashMap::default();
    let mut numbered = Vec::with_capacity(accesses.len());
    for access in accesses {
        let key = (
            access.line,
            access.class.root,
            access.writes(),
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
fn pairs<'a, 'b>(accesses: &'b [Access<'a>], writes: usize) -> impl Iterator<Item = [Access<'a>; 2]> + 'b {
    let others = &accesses[..accesses.len().min(MAX_ACCESSES * writes / MAX_WRITES)];
    let writes = accesses.iter().filter(|access| access.writes()).take(writes);
    writes.flat_map(move |write| others.iter().map(move |other| [*write, *other]))
}

/// The files and lines of two statements, in order.
fn lines(compared: &Compared<'_>, sides: [Occurrence; 2]) -> [Line; 2] {
    let mut lines = sides.map(|side| likeness::line(compared.subject.module, side));
    lines.sort_unstable();
    lines
}

fn warning(compared: &Compared<'_>, place: Place, pair: [Access<'_>; 2], verdict: Option<Verdict<'_>>) -> Warning {
    let module = compared.subject.module;
    let mut sides = pair.map(|access| Side {
        class: access.class.clone(),
        occurrence: access.occurrence,
        route: None,
    });
    let mut confidence = Confidence::Doubted(Doubt::NoEvidence);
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
