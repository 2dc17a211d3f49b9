//! The functions that share state, and which of them have run beside each other.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The partners that are listed for one function.
const MAX_PARTNERS: usize = 10;

/// A function of the user's.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[cfg_attr(feature = "schema", schemars(rename = "SharingFunction"))]
pub struct Function {
    /// Its source file.
    pub file: String,
    /// Its first line that was seen to use memory or a lock.
    pub line: u32,
    /// Its name.
    pub function: String,
}

/// Functions, by their positions in [`Functions::all`].
pub type Group = BTreeSet<u32>;

/// What some runs have shown about functions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Functions {
    /// The functions that were seen.
    pub all: Vec<Function>,
    /// For each lock or variable, the functions that change it, and all that use it.
    pub states: BTreeSet<(Group, Group)>,
    /// The functions of two threads, while each thread existed beside the other.
    pub beside: BTreeSet<(Group, Group)>,
}

/// A function that shares state with functions beside which it has never run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UntestedFunction {
    /// The function.
    #[serde(flatten)]
    pub at: Function,
    /// Whether it has run beside any function with which it shares state.
    pub ran_concurrently: bool,
    /// The first ten of those functions. It lists itself if it changes the state and never ran in two threads.
    pub never_beside: Vec<Function>,
    /// The number of all of them.
    pub never_beside_count: usize,
}

/// For each function, a set of functions with a bit for each.
struct Relation(Vec<Vec<u64>>);

impl Relation {
    /// The symmetric relation that holds between the two groups of each pair.
    fn of(pairs: &BTreeSet<(Group, Group)>, functions: usize) -> Relation {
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
        Relation(rows)
    }

    fn holds(&self, a: usize, b: usize) -> bool {
        self.0[a][b / 64] & 1 << (b % 64) != 0
    }
}

impl Functions {
    /// Adds what further runs have shown. Functions with the same file and name are one.
    pub fn take_in(&mut self, more: Functions) {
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
        let group = |group: Group| group.iter().filter_map(|own| numbers.get(own).copied()).collect();
        let pair = |(a, b): (Group, Group)| (group(a), group(b));
        self.states.extend(more.states.into_iter().map(pair));
        self.beside.extend(more.beside.into_iter().map(pair));
    }

    /// The functions with untested partners. Those that never ran concurrently come first, then those with the most partners.
    pub fn untested(&self) -> Vec<UntestedFunction> {
        let count = self.all.len();
        let (shares, beside) = (Relation::of(&self.states, count), Relation::of(&self.beside, count));
        let partners = |function: usize| (0..count).filter(|other| shares.holds(function, *other)).collect();
        let partners: Vec<Vec<usize>> = (0..count).map(partners).collect();
        let has_run = |function: usize| partners[function].iter().any(|other| beside.holds(function, *other));
        let has_run: Vec<bool> = (0..count).map(has_run).collect();
        let mut untested = Vec::new();
        for (function, mut others) in partners.into_iter().enumerate() {
            others.retain(|other| !beside.holds(function, *other));
            // A partner that the tests already run in threads is known to be meant for that.
            others.sort_by_key(|other| (!has_run[*other], &self.all[*other]));
            untested.extend((!others.is_empty()).then(|| UntestedFunction {
                at: self.all[function].clone(),
                ran_concurrently: has_run[function],
                never_beside: Vec::from_iter(others.iter().take(MAX_PARTNERS).map(|other| self.all[*other].clone())),
                never_beside_count: others.len(),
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

    fn run(names: &[&str], state: (&[u32], &[u32]), beside: &[(u32, u32)]) -> Functions {
        let function = |name: &&str| Function {
            file: "queue.c".into(),
            line: 1,
            function: (*name).into(),
        };
        let group = |numbers: &[u32]| Group::from_iter(numbers.iter().copied());
        Functions {
            all: names.iter().map(function).collect(),
            states: [(group(state.0), group(state.1))].into(),
            beside: beside.iter().map(|(a, b)| (group(&[*a]), group(&[*b]))).collect(),
        }
    }

    #[test]
    fn a_pair_is_tested_if_any_run_has_it_in_two_threads() {
        let mut all = run(&["push", "size", "peek"], (&[0], &[0, 1, 2]), &[]);
        all.take_in(run(&["peek", "push"], (&[1], &[0, 1]), &[(0, 1), (1, 1)]));
        let names = |one: &UntestedFunction| {
            let partners = one.never_beside.iter().map(|other| &*other.function);
            format!("{}: {}", one.at.function, Vec::from_iter(partners).join(" "))
        };
        // Two readers share nothing that needs a test.
        assert_eq!(
            Vec::from_iter(all.untested().iter().map(names)),
            ["size: push", "push: size"]
        );
    }
}
