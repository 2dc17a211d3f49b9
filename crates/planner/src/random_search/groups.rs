//! The candidates for atomicity violations: groups of objects that threads use from a common place.

use std::collections::{BTreeMap, BTreeSet};

/// Joins the places of objects that have one in common. Each group and the list of them are sorted.
pub(super) fn groups<'a>(objects: impl Iterator<Item = &'a [u64]>) -> Vec<Vec<u64>> {
    let mut group_of: BTreeMap<u64, usize> = BTreeMap::new();
    let mut groups: Vec<BTreeSet<u64>> = Vec::new();
    for places in objects {
        let mut known: Vec<usize> = places.iter().filter_map(|p| group_of.get(p).copied()).collect();
        known.sort_unstable();
        known.dedup();
        let into = known.first().copied().unwrap_or_else(|| {
            groups.push(BTreeSet::new());
            groups.len() - 1
        });
        let joined = known
            .iter()
            .skip(1)
            .flat_map(|other| std::mem::take(&mut groups[*other]));
        let all: Vec<u64> = joined.chain(places.iter().copied()).collect();
        for place in all {
            group_of.insert(place, into);
            groups[into].insert(place);
        }
    }
    groups.retain(|places| !places.is_empty());
    let mut groups: Vec<Vec<u64>> = groups.into_iter().map(|places| places.into_iter().collect()).collect();
    groups.sort();
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_with_a_common_place_form_a_group() {
        let of = |objects: &[&[u64]]| groups(objects.iter().copied());
        assert_eq!(of(&[]), [[0; 0]; 0]);
        assert_eq!(of(&[&[7, 8], &[1, 2], &[2]]), [[1, 2], [7, 8]]);
        assert_eq!(
            of(&[&[1, 2], &[5, 6], &[3, 4], &[2, 6]]),
            [vec![1, 2, 5, 6], vec![3, 4]]
        );
    }
}
