//! Which shard gets which unit of work. The result depends on names and weights alone, not on the order of the units.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A unit of work that is assigned to one shard: a test, an input or a file.
#[derive(Clone, Debug)]
pub struct ShardWorkUnit {
    /// The unit's name, which is the same on every machine.
    pub name: String,
    /// The unit's cost, in any measure that all units share.
    pub weight: u64,
}

/// A boundary between two shards' files may move by 1/N of a shard's weight, so that it falls between directories that are far apart.
const BOUNDARY_SLACK_DIVISOR: u128 = 5;

/// Assigns each unit to a shard, and returns the shard numbers. Heaviest first, each unit goes to the shard with the least weight so far.
pub fn assign_by_weight(units: &[ShardWorkUnit], count: u32) -> Vec<u32> {
    let mut order: Vec<usize> = (0..units.len()).collect();
    order.sort_by_key(|n| (Reverse(units[*n].weight), &units[*n].name));
    let mut loads: BinaryHeap<Reverse<(u64, u32)>> = (1..=count).map(|index| Reverse((0, index))).collect();
    let mut shards = vec![1; units.len()];
    for unit in order {
        if let Some(mut least) = loads.peek_mut() {
            let Reverse((load, index)) = &mut *least;
            *load = load.saturating_add(units[unit].weight.max(1));
            shards[unit] = *index;
        }
    }
    shards
}

/// The shard of each file. Shards get ranges of the sorted paths, so files of one directory mostly stay together.
pub fn assign_by_directory(files: &[ShardWorkUnit], count: u32) -> Vec<u32> {
    let mut order: Vec<usize> = (0..files.len()).collect();
    order.sort_by(|a, b| files[*a].name.split('/').cmp(files[*b].name.split('/')));
    // The weight of the files before each possible cut.
    let mut before = vec![0u128];
    for file in &order {
        before.push(before[before.len() - 1] + u128::from(files[*file].weight.max(1)));
    }
    let shared_directories = |cut: usize| match (cut.checked_sub(1), order.get(cut)) {
        (Some(previous), Some(next)) => {
            let [previous, next] = [order[previous], *next].map(|file| files[file].name.split('/'));
            previous.zip(next).take_while(|(a, b)| a == b).count()
        }
        _ => 0,
    };
    let (total, count) = (before[files.len()], u128::from(count));
    let slack = total / count / BOUNDARY_SLACK_DIVISOR;
    let (mut shards, mut start) = (vec![1; files.len()], 0);
    for index in 1..=count {
        let ideal = total * index / count;
        let first = before.partition_point(|weight| *weight < ideal - slack);
        let near = first..before.partition_point(|weight| *weight <= ideal + slack);
        let best = near.min_by_key(|cut| (shared_directories(*cut), before[*cut].abs_diff(ideal)));
        let end = best.unwrap_or(first).max(start);
        order[start..end].iter().for_each(|file| shards[*file] = index as u32);
        start = end;
    }
    shards
}

#[cfg(test)]
mod tests {
    use super::*;

    fn units(all: &[(&str, u64)]) -> Vec<ShardWorkUnit> {
        let unit = |&(name, weight): &(&str, u64)| ShardWorkUnit {
            name: name.into(),
            weight,
        };
        all.iter().map(unit).collect()
    }

    #[test]
    fn a_long_test_gets_a_shard_to_itself() {
        let tests = units(&[("a", 10), ("b", 10), ("long", 40), ("c", 10), ("d", 10)]);
        assert_eq!(assign_by_weight(&tests, 2), [2, 2, 1, 2, 2]);
    }

    #[test]
    fn a_cut_moves_to_the_end_of_a_directory() {
        let names = ["d/a/1", "d/a/2", "d/a/3", "d/a/4", "d/a/5", "d/a/6", "d/a/7"];
        let names = names.into_iter().chain(["d/b/1", "d/b/2", "d/b/3", "d/b/4", "d/b/5"]);
        let files = units(&names.map(|name| (name, 10)).collect::<Vec<_>>());
        assert_eq!(assign_by_directory(&files, 2), [1, 1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2]);
    }

    #[test]
    fn every_unit_has_one_shard_whatever_the_order() {
        let mut rng = deadheat_schedule::Rng::new(38);
        for _ in 0..200 {
            let (length, count) = (rng.bits() % 40, 1 + (rng.bits() % 12) as u32);
            let unit = |n| ShardWorkUnit {
                name: format!("d{}/f{n}", rng.bits() % 5),
                weight: rng.bits() % 100,
            };
            let forwards: Vec<ShardWorkUnit> = (0..length).map(unit).collect();
            let backwards: Vec<ShardWorkUnit> = forwards.iter().rev().cloned().collect();
            for split in [assign_by_weight, assign_by_directory] {
                let shards = split(&forwards, count);
                assert!(shards.iter().eq(split(&backwards, count).iter().rev()));
                assert!(shards.iter().all(|index| (1..=count).contains(index)));
                let total: u64 = forwards.iter().map(|unit| unit.weight.max(1)).sum();
                for index in 1..=count {
                    let own = forwards.iter().zip(&shards).filter(|(_, shard)| **shard == index);
                    let load: u64 = own.map(|(unit, _)| unit.weight).sum();
                    assert!(
                        load <= total * 7 / 5 / u64::from(count) + 101,
                        "{forwards:?} {shards:?}"
                    );
                }
            }
        }
    }
}
