//! Buckets of groups that may be to one place, and which of their pairs are compared.
//!
//! Two reads are no race, so a bucket is its writes with each other and with its reads. All buckets together have
//! [`ALL_COMPARISONS`] comparisons, none more than [`COMPARISONS`]: small ones get what they need, large ones what is left, in
//! equal shares. In a bucket that needs more than its share the groups are compared that are the likeliest to be in a race,
//! and those first that bring a statement which no better one stands for.
//!
//! A class of points-to can hold most of a program's heap, and its likeliest groups are a few in a hundred. So the groups
//! of a class's bucket that is *crowded* are sorted out by their [`FieldRoute`]s into further buckets, and the crowded one
//! is left with the pairs whose routes differ or are not known. These two kinds share what all other buckets leave, so that
//! those lose nothing by it.

use crate::contexts::field_route::FieldRoute;
use crate::exec::execution::AccessKind;
use crate::warnings::likeness::Groups;
use rustc_hash::FxHashMap;
use std::cmp::Reverse;

/// Comparisons of groups in a bucket.
const COMPARISONS: usize = 2_000_000;
/// Comparisons of groups in all buckets.
const ALL_COMPARISONS: usize = 16_000_000;

/// Groups that may be to one place.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bucket {
    writes: Vec<usize>,
    reads: Vec<usize>,
    /// Groups with the same route are compared in another bucket.
    is_sorted_out: bool,
}

impl Bucket {
    /// Adds a group.
    pub(crate) fn add(&mut self, group: usize, kind: AccessKind) {
        match kind {
            AccessKind::Read => self.reads.push(group),
            AccessKind::Write | AccessKind::Free => self.writes.push(group),
        }
    }

    /// Pairs that are gone through.
    pub(crate) fn size(&self) -> usize {
        pairs(self.writes.len(), self.reads.len())
    }

    /// Rows of its pairs: each has those of one write.
    pub(crate) fn rows(&self) -> usize {
        self.writes.len()
    }

    /// The pairs of a row. `routes`: of each group.
    pub(crate) fn pairs(&self, row: usize, routes: &[Option<FieldRoute>]) -> impl Iterator<Item = (usize, usize)> {
        let write = self.writes[row];
        let elsewhere = routes[write].filter(|_| self.is_sorted_out);
        let others = self.writes[row..].iter().chain(&self.reads);
        let others = others.filter(move |other| elsewhere.is_none() || routes[**other] != elsewhere);
        others.map(move |other| (write, *other))
    }

    /// Gives up the pairs of groups with the same route; tells its groups.
    pub(crate) fn sort_out(&mut self) -> impl Iterator<Item = usize> {
        self.is_sorted_out = true;
        self.writes.iter().chain(&self.reads).copied()
    }

    /// Pairs that are to be compared here.
    fn own_pairs(&self, routes: &[Option<FieldRoute>]) -> usize {
        if !self.is_sorted_out {
            return self.size();
        }
        let mut alike: FxHashMap<FieldRoute, [usize; 2]> = FxHashMap::default();
        for (side, groups) in [&self.writes, &self.reads].into_iter().enumerate() {
            for route in groups.iter().filter_map(|group| routes[*group]) {
                alike.entry(route).or_default()[side] += 1;
            }
        }
        self.size() - alike.values().map(|[w, r]| pairs(*w, *r)).sum::<usize>()
    }

    /// Leaves the likeliest, so many that there are at most so many pairs; says how many pairs are left out. `promises`: of
    /// each group ([`crate::warnings::rank::promise`]).
    pub(crate) fn cut(
        &mut self,
        share: usize,
        promises: &[i32],
        routes: &[Option<FieldRoute>],
        groups: &Groups<'_>,
    ) -> usize {
        if self.size() <= share {
            return 0;
        }
        let before = self.own_pairs(routes);
        let part = (share as f64 / self.size() as f64).sqrt();
        let of = |all: &[usize]| (all.len() as f64 * part) as usize;
        let (mut writes, mut reads) = (of(&self.writes).max(1), of(&self.reads));
        while pairs(writes, reads) > share && (writes, reads) != (1, 0) {
            (writes, reads) = ((writes - 1).max(1), reads.saturating_sub(1));
        }
        likeliest(&mut self.writes, writes, promises, groups);
        likeliest(&mut self.reads, reads, promises, groups);
        before - self.own_pairs(routes)
    }
}

fn pairs(writes: usize, reads: usize) -> usize {
    writes * (writes + 1) / 2 + writes * reads
}

/// Comparisons that a bucket may have, of those that are left when others have spent so many.
pub(crate) fn share(sizes: Vec<usize>, spent: usize) -> usize {
    equal_share(sizes, ALL_COMPARISONS.saturating_sub(spent), COMPARISONS)
}

/// What each may have of so much, at most `most`, where those that need less leave the rest to the others.
pub(crate) fn equal_share(mut sizes: Vec<usize>, mut rest: usize, most: usize) -> usize {
    sizes.sort_unstable();
    for (n, size) in sizes.iter().enumerate() {
        let equal = rest / (sizes.len() - n);
        if *size > equal {
            return equal.min(most);
        }
        rest -= size;
    }
    most
}

/// Leaves so many: of each statement the likeliest group before any second one.
fn likeliest(all: &mut Vec<usize>, count: usize, promises: &[i32], groups: &Groups<'_>) {
    all.sort_unstable();
    all.sort_by_key(|n| Reverse(promises[*n]));
    let mut seen: FxHashMap<u32, usize> = FxHashMap::default();
    let mut turn = |group: &usize| {
        let times = groups.of_group(*group).iter().map(|s| {
            let times = seen.entry(s.line).or_default();
            *times += 1;
            *times
        });
        times.min().unwrap_or(0)
    };
    let turns: Vec<usize> = all.iter().map(&mut turn).collect();
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.sort_by_key(|n| turns[*n]);
    order.truncate(count);
    *all = order.into_iter().map(|n| all[n]).collect();
    all.sort_unstable();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_buckets_share_what_small_ones_leave() {
        assert_eq!(share(vec![5, 100], ALL_COMPARISONS - 25), 20);
        let share = |sizes| share(sizes, 0);
        assert_eq!(share(vec![5, COMPARISONS + 1, 7]), COMPARISONS);
        let large = vec![COMPARISONS; 2 * ALL_COMPARISONS / COMPARISONS];
        let each = share(large.clone());
        assert_eq!(each, COMPARISONS / 2);
        let small = [vec![each / 2; 2], large].concat();
        assert!(share(small.clone()) < each);
        let all: usize = small.iter().map(|size| share(small.clone()).min(*size)).sum();
        assert!(all <= ALL_COMPARISONS && all > ALL_COMPARISONS - small.len());
        assert_eq!(share(vec![]), COMPARISONS);
    }

    #[test]
    fn reads_are_compared_with_writes_alone() {
        let mut bucket = Bucket::default();
        for (group, kind) in [AccessKind::Read, AccessKind::Write, AccessKind::Read, AccessKind::Free]
            .into_iter()
            .enumerate()
        {
            bucket.add(group, kind);
        }
        let all = all_pairs(&bucket, &[None; 4]);
        assert_eq!(all, [(1, 1), (1, 3), (1, 0), (1, 2), (3, 3), (3, 0), (3, 2)]);
        assert_eq!(bucket.size(), all.len());
    }

    #[test]
    fn a_crowded_bucket_keeps_the_pairs_that_no_route_has() {
        let route = |field| Some(FieldRoute::to(deadheat_ir::TagId::new(field)));
        let routes = [route(0), None, route(0), route(1)];
        let mut bucket = Bucket::default();
        (0..2).for_each(|group| bucket.add(group, AccessKind::Write));
        (2..4).for_each(|group| bucket.add(group, AccessKind::Read));
        assert_eq!(all_pairs(&bucket, &routes).len(), 7);
        assert_eq!(bucket.sort_out().count(), 4);
        assert_eq!(all_pairs(&bucket, &routes), [(0, 1), (0, 3), (1, 1), (1, 2), (1, 3)]);
        assert_eq!(bucket.own_pairs(&routes), 5);
    }

    fn all_pairs(bucket: &Bucket, routes: &[Option<FieldRoute>]) -> Vec<(usize, usize)> {
        (0..bucket.rows()).flat_map(|row| bucket.pairs(row, routes)).collect()
    }
}
