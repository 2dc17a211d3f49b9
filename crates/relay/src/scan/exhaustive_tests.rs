//! Summaries and locksets against brute force: random programs whose calls are all inlined and whose paths are all walked.
//!
//! Functions take, give back and pass on two locks, by name or by their formal, and branch on what nobody knows. A lock may
//! guard a write only if it is held there on every path; and then it must, if no path takes a lock twice or gives one back
//! that it does not hold. Both whether functions are executed in each context or once.

use crate::domain::access_path::{Path, Root};
use crate::domain::guard::GuardName;
use crate::options::Options;
use crate::program::models::Models;
use crate::program::points_to::Pointers;
use crate::scan::scan;
use deadheat_ir::{Program, parse};
use deadheat_points_to::{Limits, PointsTo};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const LOCKS: usize = 2;
const FUNCTIONS: usize = 4;
/// In place of a lock's number: the one that the function was given.
const GIVEN: usize = LOCKS;

#[derive(Clone, Copy, Debug)]
enum Step {
    Lock(usize),
    Unlock(usize),
    Write,
    /// The function so far further on, with this lock.
    Call(usize, usize),
}

/// A function is branches in a row, each with two sides.
type Body = Vec<[Vec<Step>; 2]>;

/// For each write, by its line, the locks that are held on every path to it.
type Guarded = BTreeMap<u32, BTreeSet<usize>>;

fn bodies() -> impl Strategy<Value = Vec<Body>> {
    let inner = prop_oneof![
        Just(Step::Write),
        (1..FUNCTIONS, 0..=GIVEN).prop_map(|(further, lock)| Step::Call(further, lock)),
    ];
    // Mostly in pairs, or hardly a program would be orderly.
    let piece = prop_oneof![
        12 => inner.clone().prop_map(|step| vec![step]),
        6 => (0..=GIVEN, inner).prop_map(|(lock, step)| vec![Step::Lock(lock), step, Step::Unlock(lock)]),
        1 => (0..=GIVEN).prop_map(|lock| vec![Step::Lock(lock)]),
        1 => (0..=GIVEN).prop_map(|lock| vec![Step::Unlock(lock)]),
    ];
    let side = prop::collection::vec(piece, 0..3).prop_map(|pieces| pieces.concat());
    let branch = prop_oneof![side.clone().prop_map(|side| [side.clone(), side]), [side.clone(), side]];
    prop::collection::vec(prop::collection::vec(branch, 1..3), FUNCTIONS)
}

fn line(function: usize, branch: usize, side: usize, step: usize) -> u32 {
    (1000 * (function + 1) + 100 * branch + 10 * side + step) as u32
}

fn program(bodies: &[Body]) -> Program {
    let mut text = "module \"t.c\"\nglobal @data internal 8\nglobal @l0 internal 40\nglobal @l1 internal 40\n\
        declare @pthread_mutex_lock (ptr) i32\ndeclare @pthread_mutex_unlock (ptr) i32\ndeclare @choice () i32\n\
        define @entry () void at \"t.c\":1 {\nb0:\n  call @f0(@l0) at 2:1\n  return\n}\n"
        .to_owned();
    let name = |lock: usize| ["@l0", "@l1", "%0"][lock];
    for (f, body) in bodies.iter().enumerate() {
        text += &format!("define @f{f} (ptr) void at \"t.c\":1 {{\n");
        for (b, sides) in body.iter().enumerate() {
            text += &format!("b{b}:\n  %c{b} i32 = call @choice() at 2:1\n  branch %c{b}, b{b}s0, b{b}s1\n");
            for (s, steps) in sides.iter().enumerate() {
                text += &format!("b{b}s{s}:\n");
                for (n, step) in steps.iter().enumerate() {
                    let instruction = match *step {
                        Step::Lock(lock) => format!("call @pthread_mutex_lock({})", name(lock)),
                        Step::Unlock(lock) => format!("call @pthread_mutex_unlock({})", name(lock)),
                        Step::Write => "store i64 8 7i64 to @data".to_owned(),
                        Step::Call(further, _) if f + further >= FUNCTIONS => continue,
                        Step::Call(further, lock) => format!("call @f{}({})", f + further, name(lock)),
                    };
                    text += &format!("  {instruction} at {}:1\n", line(f, b, s, n));
                }
                text += &format!("  jump b{}\n", b + 1);
            }
        }
        text += &format!("b{}:\n  return\n}}\n", body.len());
    }
    Program::link(vec![parse(&text).unwrap()])
}

fn note(guarded: &mut Guarded, line: u32, held: BTreeSet<usize>) {
    let known = guarded.entry(line).or_insert_with(|| held.clone());
    known.retain(|lock| held.contains(lock));
}

/// All paths through the functions.
struct Walk<'a> {
    bodies: &'a [Body],
    guarded: Guarded,
    /// On no path a lock is taken by who holds it, or given back by who does not.
    is_orderly: bool,
}

/// How often each lock is held, on each path.
type Paths = BTreeSet<[u32; LOCKS]>;

impl Walk<'_> {
    fn function(&mut self, f: usize, given: usize, mut paths: Paths) -> Paths {
        for (b, sides) in self.bodies.get(f).into_iter().flatten().enumerate() {
            let mut after = Paths::new();
            for (s, steps) in sides.iter().enumerate() {
                let step = |paths, (n, step): (usize, &Step)| self.step(f, given, line(f, b, s, n), *step, paths);
                after.extend(steps.iter().enumerate().fold(paths.clone(), step));
            }
            paths = after;
        }
        paths
    }

    fn step(&mut self, f: usize, given: usize, line: u32, step: Step, paths: Paths) -> Paths {
        let meant = |lock: usize| if lock == GIVEN { given } else { lock };
        if let Step::Call(further, lock) = step {
            return self.function(f + further, meant(lock), paths);
        }
        let go_on = |mut held: [u32; LOCKS]| {
            match step {
                Step::Lock(lock) => {
                    self.is_orderly &= held[meant(lock)] == 0;
                    held[meant(lock)] += 1;
                }
                Step::Unlock(lock) => {
                    self.is_orderly &= held[meant(lock)] == 1;
                    held[meant(lock)] = held[meant(lock)].saturating_sub(1);
                }
                _ => note(&mut self.guarded, line, (0..LOCKS).filter(|l| held[*l] > 0).collect()),
            }
            held
        };
        paths.into_iter().map(go_on).collect()
    }
}

fn analysed(program: &Program, views: bool) -> Guarded {
    let models = Models::built_in().unwrap();
    let points_to = PointsTo::analyse(program, &models, &Limits::default());
    let options = Options {
        entries: vec!["entry".to_owned()],
        views,
        ..Options::default()
    };
    let module = &program.module;
    let found = scan(module, &models, &Pointers(&points_to), &options).unwrap().found;
    let name = |lock: usize| Path::of(Root::Global(module.find(&format!("l{lock}")).unwrap().number()));
    let mut guarded = Guarded::new();
    for (class, occurrences) in found.classes.iter().filter(|(class, _)| !class.of_lock) {
        let holds = |lock: &usize| class.guards.iter().any(|g| g.name == GuardName::Absolute(name(*lock)));
        for occurrence in occurrences {
            let line = module[occurrence.location.unwrap()].line;
            note(&mut guarded, line, (0..LOCKS).filter(holds).collect());
        }
    }
    if found.cut.occurrences > 0 {
        guarded.clear();
    }
    guarded
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn guards_are_the_locks_held_on_every_path(bodies in bodies(), views: bool) {
        let mut walk = Walk { bodies: &bodies, guarded: Guarded::new(), is_orderly: true };
        walk.function(0, 0, Paths::from([[0; LOCKS]]));
        let guarded = analysed(&program(&bodies), views);
        prop_assume!(!guarded.is_empty());
        prop_assert!(guarded.keys().eq(walk.guarded.keys()));
        for (line, held) in &walk.guarded {
            prop_assert!(guarded[line].is_subset(held), "line {line}: {:?} of {held:?}", guarded[line]);
            prop_assert!(!walk.is_orderly || guarded[line] == *held, "line {line}: {:?} of {held:?}", guarded[line]);
        }
    }
}
