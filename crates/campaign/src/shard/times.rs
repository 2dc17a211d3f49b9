//! How long each unit of work took in an earlier run, for balancing shards.

use super::job::unit_name_of_input;
use super::record;
use super::split::ShardWorkUnit;
use crate::store::{Store, StoreError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

/// The seconds that each unit of work (a test, an input or a file) took in an earlier run, by the unit's name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct WorkUnitDurations(pub BTreeMap<String, f64>);

impl WorkUnitDurations {
    /// The times of the tests, inputs and scanned files in a store.
    pub fn from_store(directory: &Path) -> Result<WorkUnitDurations, StoreError> {
        let store = Store::read(directory)?;
        let mut times = BTreeMap::new();
        // The latest build comes last.
        for input in store.inputs()?.iter().rev() {
            let (_, seconds) = store.spent(input.program, input.hash())?;
            times.insert(unit_name_of_input(&input.program()), seconds);
        }
        let tests = store.tests()?.into_iter();
        times.extend(tests.map(|test| (test.result.name, test.result.seconds)));
        times.extend(record::read_headers(directory).flat_map(|header| header.times.0));
        Ok(WorkUnitDurations(times))
    }

    /// Returns the units of work with their earlier durations as weights. The weight of a unit without a known duration is converted to a
    /// time at the average rate of the others.
    pub fn weight_by_duration(&self, units: &[ShardWorkUnit]) -> Vec<ShardWorkUnit> {
        let micros = |unit: &ShardWorkUnit| self.0.get(&unit.name).map(|seconds| (seconds * 1e6) as u64);
        let known = units.iter().filter_map(|unit| Some((micros(unit)?, unit.weight)));
        let add = |sum: (u128, u128), (time, weight)| (sum.0 + u128::from(time), sum.1 + u128::from(weight));
        let (time, weight) = known.fold((0, 0), add);
        let estimate = |unit: &ShardWorkUnit| match (u128::from(unit.weight) * time).checked_div(weight) {
            Some(micros) => u64::try_from(micros).unwrap_or(u64::MAX),
            None => unit.weight,
        };
        let weighed = |unit: &ShardWorkUnit| ShardWorkUnit {
            name: unit.name.clone(),
            weight: micros(unit).unwrap_or_else(|| estimate(unit)),
        };
        units.iter().map(weighed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_unit_costs_the_average() {
        let units = ["old", "older", "new"].map(|name| ShardWorkUnit {
            name: name.into(),
            weight: 1,
        });
        let weights = |times: &WorkUnitDurations| {
            times
                .weight_by_duration(&units)
                .iter()
                .map(|unit| unit.weight)
                .collect::<Vec<_>>()
        };
        let times = WorkUnitDurations([("old".into(), 1.0), ("older".into(), 3.0), ("gone".into(), 50.0)].into());
        assert_eq!(weights(&times), [1_000_000, 3_000_000, 2_000_000]);
        assert_eq!(weights(&WorkUnitDurations::default()), [1, 1, 1]);
    }
}
