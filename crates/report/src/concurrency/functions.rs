//! The functions that share state, and which of them have run beside each other.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// For one function, the maximum number of listed functions that share state with it but never ran concurrently with it.
const MAX_UNTESTED_PAIRS_PER_FUNCTION: usize = 10;

/// A function in the user's code that was seen to use shared memory or a lock.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "SharingFunction"))]
pub struct Function {
    /// The source file that contains the function.
    pub file: String,
    /// The first line of the function that was seen to use memory or a lock.
    pub line: u32,
    /// The name of the function.
    pub function: String,
}

/// A set of functions, given as their indices in [`FunctionCoverage::all`].
pub type FunctionIndexSet = BTreeSet<u32>;

/// The concurrency coverage of functions: which of them share state, and which have run concurrently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionCoverage {
    /// Every function that the measured runs executed and that used memory or a lock. The other fields refer to functions by their index
    /// here.
    pub all: Vec<Function>,
    /// For each lock or variable, the functions that change it, and all that use it.
    pub states: BTreeSet<(FunctionIndexSet, FunctionIndexSet)>,
    /// For each two threads that existed at the same time, the set of functions that each of them ran meanwhile.
    pub beside: BTreeSet<(FunctionIndexSet, FunctionIndexSet)>,
}

/// A function that shares state with other functions, but has never run concurrently with them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UntestedFunction {
    /// The name and source location of the untested function.
    #[serde(flatten)]
    pub at: Function,
    /// Whether the function has run concurrently with any function with which it shares state.
    pub ran_concurrently: bool,
    /// The first ten functions that share state with this function but never ran concurrently with it. The function lists itself if it
    /// changes the state and never ran in two threads.
    pub never_beside: Vec<Function>,
    /// The total number of functions that share state with this function but never ran concurrently with it.
    pub never_beside_count: usize,
}

/// A binary relation between functions, stored as a bit matrix with one row for each function.
struct FunctionBitMatrix(Vec<Vec<u64>>);

impl FunctionBitMatrix {
    /// Builds the symmetric relation in which, for each pair of function sets, every function of one set is related to every function of
    /// the other.
    fn from_set_pairs(pairs: &BTreeSet<(FunctionIndexSet, FunctionIndexSet)>, functions: usize) -> FunctionBitMatrix {
        let empty = vec![0u64; functions.div_ceil(64)];
        let mut rows = vec![empty.clone(); functions];
        for (from, to) in pairs.iter().flat_map(|(a, b)| [(a, b), (b, a)]) {
            let mut bits = empty.clone();
            for function in to.range(..functions as u32) {
                bits[*function as usize / 64] |= 1 << (function % 64);
            }
            for function in from.range(..functions as u32) {
                let row = rows[*function as usize].iter_mut();
                row.zip(&bits).for_each(|(word, more)| *word |= more);
            }
        }
        FunctionBitMatrix(rows)
    }

    fn contains_function_pair(&self, a: usize, b: usize) -> bool {
        self.0[a][b / 64] & 1 << (b % 64) != 0
    }
}

impl FunctionCoverage {
    /// Adds the function coverage of further runs. Functions with the same file and name count as one.
    pub fn merge(&mut self, more: FunctionCoverage) {
        let key = |one: &Function| (one.file.clone(), one.function.clone());
        let mut known: HashMap<_, u32> = self.all.iter().map(key).zip(0..).collect();
        let mut numbers = BTreeMap::new();
        for (function, own) in more.all.into_iter().zip(0..) {
            let number = *known.entry(key(&function)).or_insert(self.all.len() as u32);
            match self.all.get_mut(number as usize) {
                Some(same) => same.line = same.line.min(function.line),
                None => self.all.push(function),
            }
            numbers.insert(own, number);
        }
        let group = |group: FunctionIndexSet| group.iter().filter_map(|own| numbers.get(own).copied()).collect();
        let pair = |(a, b): (FunctionIndexSet, FunctionIndexSet)| (group(a), group(b));
        self.states.extend(more.states.into_iter().map(pair));
        self.beside.extend(more.beside.into_iter().map(pair));
    }

    /// The functions that share state with some function but never ran concurrently with it. Those that never ran concurrently with any
    /// such function come first, then those with the most untested combinations.
    pub fn untested_functions(&self) -> Vec<UntestedFunction> {
        let count = self.all.len();
        let (shares, beside) = (
            FunctionBitMatrix::from_set_pairs(&self.states, count),
            FunctionBitMatrix::from_set_pairs(&self.beside, count),
        );
        let partners = |function: usize| {
            (0..count)
                .filter(|other| shares.contains_function_pair(function, *other))
                .collect()
        };
        let partners: Vec<Vec<usize>> = (0..count).map(partners).collect();
        let has_run = |function: usize| {
            partners[function]
                .iter()
                .any(|other| beside.contains_function_pair(function, *other))
        };
        let has_run: Vec<bool> = (0..count).map(has_run).collect();
        let mut untested = Vec::new();
        for (function, mut others) in partners.into_iter().enumerate() {
            others.retain(|other| !beside.contains_function_pair(function, *other));
            // A partner that the tests already run in threads is known to be meant for that.
            others.sort_by_key(|other| (!has_run[*other], &self.all[*other]));
            untested.extend((!others.is_empty()).then(|| {
                UntestedFunction {
                    at: self.all[function].clone(),
                    ran_concurrently: has_run[function],
                    never_beside: Vec::from_iter(
                        others
                            .iter()
                            .take(MAX_UNTESTED_PAIRS_PER_FUNCTION)
                            .map(|other| self.all[*other].clone()),
                    ),
                    never_beside_count: others.len(),
                }
            }));
        }
        untested.sort_by_cached_key(|one| {
            (
                one.ran_concurrently,
                usize::MAX - one.never_beside_count,
                one.at.clone(),
            )
        });
        untested
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(names: &[&str], state: (&[u32], &[u32]), beside: &[(u32, u32)]) -> FunctionCoverage {
        let function = |name: &&str| Function {
            file: "queue.c".into(),
            line: 1,
            function: (*name).into(),
        };
        let group = |numbers: &[u32]| FunctionIndexSet::from_iter(numbers.iter().copied());
        FunctionCoverage {
            all: names.iter().map(function).collect(),
            states: [(group(state.0), group(state.1))].into(),
            beside: beside.iter().map(|(a, b)| (group(&[*a]), group(&[*b]))).collect(),
        }
    }

    #[test]
    fn a_pair_is_tested_if_any_run_has_it_in_two_threads() {
        let mut all = run(&["push", "size", "peek"], (&[0], &[0, 1, 2]), &[]);
        all.merge(run(&["peek", "push"], (&[1], &[0, 1]), &[(0, 1), (1, 1)]));
        let names = |one: &UntestedFunction| {
            let partners = one.never_beside.iter().map(|other| &*other.function);
            format!("{}: {}", one.at.function, Vec::from_iter(partners).join(" "))
        };
        // Two readers share nothing that needs a test.
        assert_eq!(
            Vec::from_iter(all.untested_functions().iter().map(names)),
            ["size: push", "push: size"]
        );
    }
}
