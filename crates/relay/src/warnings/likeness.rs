//! Classes of accesses that are alike to whoever compares them.
//!
//! A class names all threads that run beside it, and all locks: a server has thousands of classes that differ in
//! nothing that matters to a pair. Guards and moments (root, threads, barriers) are numbered, whether two of them keep
//! accesses apart is decided once, and moments of one root from which the same moments are apart are one *kind*. Classes
//! that differ in the kind's moments alone are one [`Group`].
//!
//! Invariant: members of a group conflict with the same classes and rank alike, so that the group's first statement on
//! each line stands for all. Cost: moments squared, up to [`MOMENTS`] of them; beyond, each is a kind of its own.

use crate::contexts::guarded_access::{ClassKey, Occurrence, Occurrences, address};
use crate::domain::access_path::Site;
use crate::domain::guard::{self, Guard};
use crate::domain::waited::Waited;
use crate::program::idle_owner::Idle;
use crate::threads::parallelism::{Moment, Parallelism};
use deadheat_ir::{Module, StringId};
use rustc_hash::FxHashMap;
use std::ops::Range;

/// Moments that are compared with each other to find their kinds.
const MOMENTS: usize = 1500;

/// Where a statement stands, for telling warnings apart.
pub type Line = (Option<StringId>, u32, Option<StringId>);

/// A statement of a group.
#[derive(Clone, Copy, Debug)]
pub struct Statement {
    /// Number of its line, in the order of [`Line`]s.
    pub line: u32,
    /// Its class's number.
    pub class: usize,
    /// Its place among the class's occurrences.
    pub number: usize,
    /// Where it is.
    pub occurrence: Occurrence,
    /// Number of its line in the order of files and lines.
    rank: u32,
}

impl Statement {
    /// Its place in the source, as a person orders places.
    pub fn place(&self) -> (u32, Site) {
        (self.rank, self.occurrence.site)
    }
}

/// Classes that are alike.
#[derive(Clone, Debug)]
pub struct Group {
    /// The first one's number.
    pub class: usize,
    guards: u32,
    kind: u32,
    /// The first statement on each line, by number.
    statements: Range<u32>,
}

/// All groups, and what pairs of them need.
pub struct Groups<'a> {
    /// The classes.
    pub classes: Vec<(&'a ClassKey, &'a Occurrences)>,
    /// The groups, in order of their first classes.
    pub groups: Vec<Group>,
    /// The statements of all groups.
    pub statements: Vec<Statement>,
    /// On how many lines they stand.
    pub lines: usize,
    /// Who may run beside whom.
    pub parallelism: &'a Parallelism<'a>,
    /// The first moment of each kind.
    kinds: Vec<Moment<'a>>,
    guards: Vec<&'a [Guard]>,
}

/// What has been decided of pairs of kinds, and of guards.
#[derive(Debug, Default)]
pub struct Decided {
    together: FxHashMap<(u32, u32), bool>,
    excluded: FxHashMap<(u32, u32), bool>,
}

/// Whether two classes are the same in all that comes before their moments in the order of classes.
fn begin_alike(a: &ClassKey, b: &ClassKey) -> bool {
    let how = |c: &ClassKey| (c.root, c.cell, c.how());
    how(a) == how(b) && a.path == b.path && a.guards == b.guards
}

impl<'a> Groups<'a> {
    /// Puts classes together, which are in order.
    pub fn of(
        module: &Module,
        classes: Vec<(&'a ClassKey, &'a Occurrences)>,
        parallelism: &'a Parallelism<'a>,
    ) -> Groups<'a> {
        let mut moments = Vec::new();
        let mut numbers = FxHashMap::default();
        let moment_of: Vec<usize> = classes
            .iter()
            .map(|(class, _)| {
                let moment = class.moment();
                *numbers
                    .entry((moment.root, moment.threads, moment.barriers))
                    .or_insert_with(|| {
                        moments.push(moment);
                        moments.len() - 1
                    })
            })
            .collect();
        let (kind_of, kinds) = kinds(&moments, parallelism);
        let mut guards: Vec<&[Guard]> = Vec::new();
        let mut guard_numbers: FxHashMap<usize, u32> = FxHashMap::default();
        let mut lines: FxHashMap<Line, u32> = FxHashMap::default();
        let mut groups: Vec<Group> = Vec::with_capacity(classes.len());
        let mut statements: Vec<Statement> = Vec::with_capacity(classes.iter().map(|(_, all)| all.len()).sum());
        let mut group_of: FxHashMap<([Waited; 2], Option<Idle>, u32), usize> = FxHashMap::default();
        // Statements of groups that are not whole yet, beside their groups' numbers.
        let mut open: Vec<(usize, Statement)> = Vec::new();
        let mut numbers = 0..;
        for alike in classes.chunk_by(|a, b| begin_alike(a.0, b.0)) {
            let set = *guard_numbers.entry(address(&alike[0].0.guards)).or_insert_with(|| {
                guards.push(&alike[0].0.guards[..]);
                guards.len() as u32 - 1
            });
            for ((class, occurrences), number) in alike.iter().zip(&mut numbers) {
                let kind = kind_of[moment_of[number]];
                let at = *group_of.entry((class.waited, class.idle, kind)).or_insert_with(|| {
                    groups.push(Group {
                        class: number,
                        guards: set,
                        kind,
                        statements: 0..0,
                    });
                    groups.len() - 1
                });
                for (place, occurrence) in occurrences.iter().enumerate() {
                    let next = lines.len() as u32;
                    let statement = Statement {
                        line: *lines.entry(line(module, *occurrence)).or_insert(next),
                        class: number,
                        number: place,
                        occurrence: *occurrence,
                        rank: 0,
                    };
                    open.push((at, statement));
                }
            }
            open.sort_by_key(|(at, statement)| (*at, statement.line));
            open.dedup_by_key(|(at, statement)| (*at, statement.line));
            for of_group in open.chunk_by(|a, b| a.0 == b.0) {
                let first = statements.len() as u32;
                statements.extend(of_group.iter().map(|(_, statement)| *statement));
                groups[of_group[0].0].statements = first..statements.len() as u32;
            }
            open.clear();
            group_of.clear();
        }
        let ranks = ranks(module, &lines);
        let mut lines: Vec<(Line, u32)> = lines.into_iter().collect();
        lines.sort_unstable();
        let mut in_order = vec![0; lines.len()];
        (0..)
            .zip(&lines)
            .for_each(|(n, (_, line))| in_order[*line as usize] = n);
        for statement in &mut statements {
            statement.rank = ranks[statement.line as usize];
            statement.line = in_order[statement.line as usize];
        }
        Groups {
            classes,
            groups,
            statements,
            lines: lines.len(),
            parallelism,
            kinds,
            guards,
        }
    }

    /// The numbers of a group's statements.
    pub fn statements(&self, group: usize) -> Range<u32> {
        self.groups[group].statements.clone()
    }

    /// A group's statements.
    pub fn of_group(&self, group: usize) -> &[Statement] {
        let Range { start, end } = self.statements(group);
        &self.statements[start as usize..end as usize]
    }

    /// The class that stands for a group.
    pub fn class(&self, group: usize) -> &'a ClassKey {
        self.classes[self.groups[group].class].0
    }

    /// Whether accesses of two groups may happen at the same time, as far as threads and locks go.
    pub fn may_meet(&self, decided: &mut Decided, a: usize, b: usize) -> bool {
        let (a, b) = (&self.groups[a], &self.groups[b]);
        let both = |x: u32, y: u32| (x.min(y), x.max(y));
        let (kinds, guards, parallelism) = (&self.kinds, &self.guards, self.parallelism);
        let excluded = decided
            .excluded
            .entry(both(a.guards, b.guards))
            .or_insert_with_key(|(x, y)| guard::exclude(guards[*x as usize], guards[*y as usize]));
        let together = decided.together.entry(both(a.kind, b.kind));
        !*excluded && *together.or_insert_with_key(|(x, y)| parallelism.may_be(kinds[*x as usize], kinds[*y as usize]))
    }
}

/// The kind of each moment, and the first moment of each kind.
fn kinds<'a>(moments: &[Moment<'a>], parallelism: &Parallelism<'_>) -> (Vec<u32>, Vec<Moment<'a>>) {
    if moments.len() > MOMENTS {
        return ((0..moments.len() as u32).collect(), moments.to_vec());
    }
    let mut kinds = Vec::new();
    let mut known: FxHashMap<(usize, Vec<bool>), u32> = FxHashMap::default();
    let kind = |moment: &Moment<'a>| {
        let others = moments
            .iter()
            .map(|other| parallelism.may_be(*moment, *other))
            .collect();
        *known.entry((moment.root, others)).or_insert_with(|| {
            kinds.push(*moment);
            kinds.len() as u32 - 1
        })
    };
    (moments.iter().map(kind).collect(), kinds)
}

/// The line of a statement.
pub(crate) fn line(module: &Module, occurrence: Occurrence) -> Line {
    match occurrence.location {
        Some(location) => (Some(module[location].file), module[location].line, None),
        None => (
            None,
            occurrence.site.instruction,
            Some(StringId::new(occurrence.site.function)),
        ),
    }
}

/// The number of each line in the order of files and lines, as a person orders them.
fn ranks(module: &Module, lines: &FxHashMap<Line, u32>) -> Vec<u32> {
    let place = |line: &Line| line.0.map_or(("", 0), |file| (&module[file], line.1));
    let mut places: Vec<((&str, u32), u32)> = lines.iter().map(|(line, number)| (place(line), *number)).collect();
    places.sort_unstable();
    let mut ranks = vec![0; places.len()];
    let mut rank = 0;
    for (n, (place, line)) in places.iter().enumerate() {
        rank += u32::from(n > 0 && places[n - 1].0 != *place);
        ranks[*line as usize] = rank;
    }
    ranks
}
