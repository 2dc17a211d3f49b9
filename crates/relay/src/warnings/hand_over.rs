//! Data that a variable under a lock hands over: a flag that is raised when they are ready, or their own first value.
//!
//! Values of shared variables order nothing in the analysis, so these are patterns for the rank and silence nothing. They are
//! read off the instructions of the two functions that make the accesses, and of accessors that those call:
//!
//! - *a flag*: one side comes before a store that raises a variable which its thread alone writes, and never after one; the
//!   other is only come to where that variable was read under a lock and found raised;
//! - *made at first use*: each store to a variable is only come to where it was found zero under a lock that is still held;
//!   the other side reads it after that test.
//!
//! Only variables count whose address is used for nothing but loads and stores. Cost: linear, for each flag that a function
//! raises.

use crate::domain::access_path::Site;
use crate::program::induction::Term;
use crate::program::subject::Subject;
use deadheat_ir::{Callee, Constant, Function, FunctionId, Operation, Predicate, SymbolId, Terminator, Value};
use rayon::prelude::*;
use rustc_hash::{FxHashMap, FxHashSet};

/// A branch on whether a variable, read under a lock, is zero.
#[derive(Debug)]
struct Test {
    variable: SymbolId,
    /// The load, here or in an accessor.
    load: Site,
    /// The block that ends with it.
    block: usize,
    /// Blocks that are only come to from there: where it is zero, and where it is not.
    found: [Option<usize>; 2],
}

/// The patterns of a program.
#[derive(Debug, Default)]
pub(crate) struct HandOvers {
    /// Flags that an instruction comes before.
    before: FxHashMap<Site, Vec<SymbolId>>,
    /// Flags that it comes after.
    after: FxHashMap<Site, Vec<SymbolId>>,
    /// Stores of variables that are made at first use, and loads behind their tests.
    first_use: FxHashSet<Site>,
}

impl HandOvers {
    /// `is_accessed`: an instruction is a guarded access; `is_guarded`: and one lock is held there, always.
    pub(crate) fn of(
        subject: &Subject<'_>,
        is_accessed: &(dyn Fn(Site) -> bool + Sync),
        is_guarded: &(dyn Fn(Site) -> bool + Sync),
    ) -> HandOvers {
        let all = || {
            (0..subject.module.functions.len() as u32)
                .into_par_iter()
                .map(FunctionId::new)
        };
        let codes: Vec<Code<'_>> = all().map(|id| Code::of(subject, id)).collect();
        let tests: Vec<Vec<Test>> = codes.par_iter().map(|code| code.tests(&codes, is_guarded)).collect();
        let flags: FxHashSet<SymbolId> = tests.iter().flatten().map(|test| test.variable).collect();
        let mut found = HandOvers::default();
        let mut first_use: FxHashMap<SymbolId, Vec<Site>> = FxHashMap::default();
        let mut written_otherwise = FxHashSet::default();
        for (code, tests) in codes.iter().zip(&tests) {
            let note = |to: &mut FxHashMap<Site, Vec<SymbolId>>, flag, at: usize| {
                if is_accessed(code.site(at)) {
                    to.entry(code.site(at)).or_default().push(flag);
                }
            };
            for (flag, raises) in code.raises(&codes, &flags) {
                code.before(&raises).for_each(|at| note(&mut found.before, flag, at));
            }
            for test in tests {
                let after = test.found[1].into_iter().flat_map(|block| code.below(block));
                after.for_each(|at| note(&mut found.after, test.variable, at));
            }
            for (at, variable, _) in code.stores.iter().filter(|store| flags.contains(&store.1)) {
                match tests.iter().find(|test| code.is_first_use(test, *variable, *at)) {
                    Some(test) => {
                        let sites = code.loads_behind(test).chain([*at]).map(|at| code.site(at));
                        first_use.entry(*variable).or_default().extend(sites);
                    }
                    None => drop(written_otherwise.insert(*variable)),
                }
            }
        }
        first_use.retain(|variable, _| !written_otherwise.contains(variable));
        found.first_use = first_use.into_values().flatten().collect();
        found
    }

    /// Whether the one comes before a flag is raised that the other comes after. `is_own`: nobody else than the first one's
    /// thread writes a flag.
    pub(crate) fn by_flag(&self, first: Site, second: Site, is_own: impl Fn(SymbolId) -> bool) -> bool {
        let common = || Some((self.before.get(&first)?, self.after.get(&second)?));
        common().is_some_and(|(raised, seen)| raised.iter().any(|flag| seen.contains(flag) && is_own(*flag)))
    }

    /// Whether both are about a variable that is made at first use.
    pub(crate) fn at_first_use(&self, a: Site, b: Site) -> bool {
        a != b && self.first_use.contains(&a) && self.first_use.contains(&b)
    }
}

/// A function, and what it does to variables.
struct Code<'a> {
    subject: &'a Subject<'a>,
    id: FunctionId,
    body: &'a Function,
    /// Where it stores to which, and what.
    stores: Vec<(usize, SymbolId, Value)>,
    /// The load that is all it gives back.
    gives: Option<(usize, SymbolId)>,
}

impl<'a> Code<'a> {
    fn of(subject: &'a Subject<'a>, id: FunctionId) -> Code<'a> {
        let body = &subject.module[id];
        let mut code = Code {
            subject,
            id,
            body,
            stores: Vec::new(),
            gives: None,
        };
        for (at, instruction) in body.instructions.iter().enumerate() {
            if let Operation::Store { address, value, .. } = instruction.operation {
                code.stores.extend(code.variable(address).map(|to| (at, to, value)));
            }
        }
        let mut given = body.blocks.iter().filter_map(|block| match block.terminator {
            Terminator::Return(value) => value,
            _ => None,
        });
        let only = given.next().filter(|first| given.all(|other| other == *first));
        code.gives = only
            .and_then(|value| code.source(value))
            .and_then(|at| Some((at, code.loaded(at)?)));
        code
    }

    fn site(&self, at: usize) -> Site {
        Site {
            function: self.id.number(),
            instruction: at as u32,
        }
    }

    fn block_of(&self, at: usize) -> usize {
        self.body.blocks.partition_point(|b| b.end as usize <= at)
    }

    /// The variable that an address is.
    fn variable(&self, address: Value) -> Option<SymbolId> {
        let module = self.subject.module;
        match module.constant(address)? {
            Constant::Address { symbol, offset: 0, .. } if !module[*symbol].address_taken => Some(*symbol),
            _ => None,
        }
    }

    /// The variable that an instruction reads.
    fn loaded(&self, at: usize) -> Option<SymbolId> {
        match self.body.instructions[at].operation {
            Operation::Load { address, .. } => self.variable(address),
            _ => None,
        }
    }

    /// The function that an instruction calls, and with what.
    fn called(&self, at: usize) -> Option<(FunctionId, &'a [Value])> {
        match &self.body.instructions[at].operation {
            Operation::Call {
                callee: Callee::Direct(symbol),
                arguments,
                ..
            } => Some((self.subject.module[*symbol].body()?, arguments)),
            _ => None,
        }
    }

    /// The instruction that gave a value, through casts.
    fn source(&self, value: Value) -> Option<usize> {
        let term = Term::of(self.subject.module, self.body, value);
        let local = term.variable.filter(|_| term.constant == 0)?.local()?;
        self.body.instruction_of(local)
    }

    /// What a condition tests, and whether that is raised where the condition holds and where it does not, if that is known.
    fn condition(&self, condition: Value) -> Option<(usize, [Option<bool>; 2])> {
        let at = self.source(condition)?;
        let Operation::Compare { predicate, left, right } = self.body.instructions[at].operation else {
            return Some((at, [Some(true), Some(false)]));
        };
        let [equal, other] = match self.subject.module.integer(right)? {
            0 => [Some(false), Some(true)],
            _ => [Some(true), None],
        };
        match predicate {
            Predicate::Eq => Some((self.source(left)?, [equal, other])),
            Predicate::Ne => Some((self.source(left)?, [other, equal])),
            _ => None,
        }
    }

    fn tests(&self, codes: &[Code<'_>], is_guarded: &dyn Fn(Site) -> bool) -> Vec<Test> {
        let predecessors = std::cell::LazyCell::new(|| self.body.predecessors());
        let test = |block: usize| {
            let Terminator::Branch { condition, yes, no } = self.body.blocks[block].terminator else {
                return None;
            };
            let (at, raised) = self.condition(condition)?;
            let (load, variable) = match self.called(at) {
                Some((accessor, _)) => {
                    let accessor = &codes[accessor.index()];
                    accessor.gives.map(|(at, variable)| (accessor.site(at), variable))?
                }
                None => (self.site(at), self.loaded(at)?),
            };
            let side = |is_raised| {
                let to = [yes, no][raised.iter().position(|r| *r == Some(is_raised))?].index();
                (predecessors[to].len() == 1).then_some(to)
            };
            is_guarded(load).then(|| Test {
                variable,
                load,
                block,
                found: [side(false), side(true)],
            })
        };
        (0..self.body.blocks.len()).filter_map(test).collect()
    }

    /// Where it stores a constant other than zero to each of these, or has an accessor do so.
    fn raises(&self, codes: &[Code<'_>], flags: &FxHashSet<SymbolId>) -> FxHashMap<SymbolId, Vec<usize>> {
        let mut raises: FxHashMap<SymbolId, Vec<usize>> = FxHashMap::default();
        let mut note = |at: usize, flag: SymbolId, value: Value| {
            if flags.contains(&flag) && self.subject.module.integer(value).is_some_and(|n| n != 0) {
                raises.entry(flag).or_default().push(at);
            }
        };
        self.stores
            .iter()
            .for_each(|(at, flag, value)| note(*at, *flag, *value));
        for at in 0..self.body.instructions.len() {
            if let Some((accessor, arguments)) = self.called(at)
                && let [(_, flag, value)] = codes[accessor.index()].stores[..]
            {
                let given = value
                    .local()
                    .map_or(Some(value), |formal| arguments.get(formal.index()).copied());
                given.into_iter().for_each(|value| note(at, flag, value));
            }
        }
        raises
    }

    /// Instructions from which one of these can be come to, and that cannot be come to from any.
    fn before(&self, raises: &[usize]) -> impl Iterator<Item = usize> + '_ {
        let blocks = &self.body.blocks;
        let predecessors = self.body.predecessors();
        let reached = |next: &dyn Fn(usize) -> Vec<usize>| {
            let mut reached = vec![false; blocks.len()];
            let mut due: Vec<usize> = raises.iter().flat_map(|at| next(self.block_of(*at))).collect();
            while let Some(block) = due.pop() {
                if !std::mem::replace(&mut reached[block], true) {
                    due.extend(next(block));
                }
            }
            reached
        };
        let later = reached(&|block| blocks[block].terminator.successors().map(|b| b.index()).collect());
        let earlier = reached(&|block| predecessors[block].iter().map(|b| b.index()).collect());
        let before = |block: usize| {
            let range = blocks[block].range();
            let raise = raises.iter().copied().filter(|at| range.contains(at)).min();
            range.start..raise.unwrap_or(if earlier[block] { range.end } else { range.start })
        };
        let ranges: Vec<_> = (0..blocks.len()).filter(|block| !later[*block]).map(before).collect();
        ranges.into_iter().flatten()
    }

    /// Instructions that are only come to through a block.
    fn below(&self, above: usize) -> impl Iterator<Item = usize> + '_ {
        let shape = &self.subject.shapes[self.id.index()];
        let blocks = shape.order.iter().filter(move |block| shape.dominates(above, **block));
        blocks.flat_map(|block| self.body.blocks[*block].range())
    }

    /// Whether a store is made only where the test has found its variable zero, and no lock is given back between.
    fn is_first_use(&self, test: &Test, variable: SymbolId, store: usize) -> bool {
        let own = test.variable == variable && test.load.function == self.id.number();
        let Some(zero) = test.found[0].filter(|_| own) else {
            return false;
        };
        let shape = &self.subject.shapes[self.id.index()];
        let place = |at: usize| (shape.position[self.block_of(at)], at);
        let gives_back = |at: usize| {
            let call = self.subject.modelled_call(self.site(at));
            call.is_some_and(|(model, _)| model.releases.is_some() || model.waits.is_some())
        };
        let tested = test.load.instruction as usize..self.body.blocks[test.block].end as usize;
        let mut between = tested.chain(self.below(zero).filter(|at| place(*at) < place(store)));
        shape.dominates(zero, self.block_of(store)) && !between.any(gives_back)
    }

    /// Loads of a test's variable that are only come to through the test.
    fn loads_behind<'t>(&'t self, test: &'t Test) -> impl Iterator<Item = usize> + 't {
        let behind = self.below(test.block).filter(|at| self.block_of(*at) != test.block);
        behind.filter(|at| self.loaded(*at) == Some(test.variable))
    }
}
