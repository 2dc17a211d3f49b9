//! Measuring inputs: which functions can run at the same time under each; few runs, each nearly as fast as the
//! program. What was measured is kept by program and input, so that only what is new is run.

use crate::budget::Budget;
use crate::options::{HuntError, Options};
use crate::program::input::Input;
pub use crate::program::site_index::Function;
use crate::program::site_index::SiteIndex;
use crate::progress::Progress;
use crate::store::{MeasuredInput, Store};
use crate::suite::inputs;
use crate::suite::left_out::LeftOut;
use crate::suite::parts::Parts;
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::records::Process;
use deadheat_confirm::{Isolation, Oracle, Outcome, Program, Records, Run, Stage, StageOptions};
use deadheat_model::SiteId;
use deadheat_pairs::PairSet;
use deadheat_wire::plan::{Mode, Plan, Policy};
use std::collections::{HashMap, HashSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// A run of measuring may take this long.
const LIMIT: Duration = Duration::from_secs(60);

/// So many runs that do not end use a budget up.
const ENDLESS: usize = 4;

/// A file, and whether its sites are calls.
type Module = (String, bool);

/// One input, measured.
#[derive(Clone, Debug)]
pub struct One {
    /// The program with it.
    pub program: Program,
    /// As it is stored.
    pub input: Input,
    /// What was measured; none if it could not be.
    pub measured: Option<MeasuredInput>,
    /// Whether that came from the store.
    pub known: bool,
    /// Why nothing was measured, or what limits it.
    pub notices: Vec<String>,
    /// Pairs of functions in the numbers of [`Inputs::functions`].
    pub pairs: PairSet,
    /// The functions that ran, in those numbers, ascending.
    pub functions: Vec<u32>,
    /// What of the program ran beside other threads, see `parts.rs`, in numbers of all inputs, each with its function.
    pub parts: Vec<(u32, u32)>,
}

impl One {
    /// Whether it is not known what can run under it.
    pub fn is_in_doubt(&self) -> bool {
        self.measured.as_ref().is_none_or(|measured| measured.partial)
    }
}

/// All inputs, measured.
#[derive(Debug, Default)]
pub struct Inputs {
    /// In the order of the list.
    pub inputs: Vec<One>,
    /// All functions that ran.
    pub functions: Vec<Function>,
    /// Their places in files: module and entry.
    places: Vec<(Module, u32)>,
    /// The sites of each list of modules that runs had.
    indexes: HashMap<Vec<Module>, SiteIndex>,
    /// Runs made.
    pub runs: u64,
    /// Seconds of the whole.
    pub seconds: f64,
    /// Functions of the program's file that are not measured, and why.
    pub left_out: LeftOut,
}

impl Inputs {
    /// Inputs that nothing is measured of.
    pub fn unmeasured(programs: Vec<Program>, options: &Options) -> Result<Inputs, HuntError> {
        let mut inputs = Inputs::default();
        for program in programs {
            if options.interrupted.load(Ordering::Relaxed) {
                return Err(HuntError::Interrupted);
            }
            inputs.inputs.push(One {
                input: options.input(&program)?,
                program,
                measured: None,
                known: false,
                notices: Vec::new(),
                pairs: PairSet::default(),
                functions: Vec::new(),
                parts: Vec::new(),
            });
        }
        Ok(inputs)
    }

    /// These functions as the plans of an input name them: a library that is loaded again has another number each time.
    pub fn watched(&self, one: &One, functions: &[u32]) -> Vec<SiteId> {
        let modules = one.measured.as_ref().map_or(&[][..], |m| &m.modules);
        let mut numbers: HashMap<&Module, Vec<u16>> = HashMap::new();
        for (module, number) in modules.iter().zip(0..) {
            numbers.entry(module).or_default().push(number);
        }
        let places = functions.iter().filter_map(|f| self.places.get(*f as usize));
        let entries: Vec<_> = places
            .flat_map(|(module, index)| {
                let numbers = numbers.get(module).into_iter().flatten();
                numbers.map(|module| SiteId {
                    module: *module,
                    index: *index,
                })
            })
            .collect();
        let index = self.indexes.get(modules);
        index.map_or_else(Vec::new, |index| index.of_functions(entries))
    }
}

/// Measures the inputs that the store does not know; the functions in `left_out` are not looked at.
pub fn measure(
    programs: Vec<Program>,
    base: &Program,
    options: &Options,
    budget: &Budget,
    store: &Store,
    left_out: LeftOut,
) -> Result<Inputs, HuntError> {
    let begun = Instant::now();
    base.check()?;
    let share = budget
        .share(programs.len().min(ENDLESS) as u32)
        .map_or(LIMIT, |share| share.min(LIMIT));
    let stage_options = StageOptions {
        oracle: Oracle::default(),
        ..options.stage(share)
    };
    let stage = Stage::new(base.clone(), stage_options)?;
    stage.set_deadline(budget.deadline());
    let mut inputs: Vec<(One, u64)> = Vec::new();
    for program in programs {
        if budget.is_interrupted() {
            return Err(HuntError::Interrupted);
        }
        let input = options.input(&program)?;
        let name = left_out.salt(inputs::name(&input, base));
        let measured = store.measured(input.program, name)?;
        let one = One {
            known: measured.is_some(),
            program,
            input,
            measured,
            notices: Vec::new(),
            pairs: PairSet::default(),
            functions: Vec::new(),
            parts: Vec::new(),
        };
        inputs.push((one, name));
    }
    let alone =
        matches!(stage.isolation, Isolation::Shared(_)) || !stage.isolation.own_network() && stage.program.listens();
    let jobs = if alone { 1 } else { options.jobs.max(1) };
    let progress = Progress::new(options.quiet);
    let total = inputs.len();
    let next = AtomicUsize::new(0);
    let runs = AtomicUsize::new(0);
    let module = AtomicU32::new(0);
    let measuring = Measuring::new(&stage, options, &left_out, &module);
    let slots: Vec<Mutex<&mut One>> = inputs.iter_mut().map(|(one, _)| Mutex::new(one)).collect();
    let work = || {
        while let Some(slot) = slots.get(next.fetch_add(1, Ordering::Relaxed)) {
            let Ok(mut one) = slot.lock() else { continue };
            if one.measured.is_none() && one.notices.is_empty() && !stage.stopped() {
                let made = measuring.one(&mut one);
                let done = runs.fetch_add(made, Ordering::Relaxed) + made;
                progress.phase(&format!("measuring {total} inputs"), done as u64);
            }
        }
    };
    deadheat_confirm::workers::each(jobs.min(total), &work);
    drop(slots);
    progress.finish();
    store.together(|| {
        for (one, name) in inputs.iter().filter(|(one, _)| !one.known) {
            store.save_input(&one.input)?;
            if let Some(measured) = &one.measured {
                store.save_measured(one.input.program, *name, measured)?;
            }
        }
        Ok(())
    })?;
    if stage.interrupted() {
        return Err(HuntError::Interrupted);
    }
    let mut all = Inputs {
        inputs: inputs.into_iter().map(|(one, _)| one).collect(),
        runs: runs.into_inner() as u64,
        left_out,
        ..Inputs::default()
    };
    number(&mut all);
    all.seconds = begun.elapsed().as_secs_f64();
    Ok(all)
}

/// The program's file is a module whose number is not known.
const NO_MODULE: u32 = u32::MAX;

/// What runs of measuring share.
struct Measuring<'a> {
    stage: &'a Stage,
    options: &'a Options,
    left_out: &'a LeftOut,
    /// The number of the program's file among the modules of a run, or [`NO_MODULE`]: known for sure only afterwards.
    module: &'a AtomicU32,
}

impl<'a> Measuring<'a> {
    fn new(stage: &'a Stage, options: &'a Options, left_out: &'a LeftOut, module: &'a AtomicU32) -> Self {
        Measuring {
            stage,
            options,
            left_out,
            module,
        }
    }

    /// Measures an input; the runs made, and the records of the last.
    fn one(&self, one: &mut One) -> usize {
        let own = match self.stage.with(one.program.clone()) {
            Ok(own) => own,
            Err(error) => {
                one.notices.push(error.to_string());
                return 0;
            }
        };
        own.serve_at_once();
        let mut runs = 0;
        let mut module = self.module.load(Ordering::Relaxed);
        loop {
            let run = match own.executor().run(&self.plan(module)) {
                Ok(run) => run,
                Err(error) => {
                    one.notices.push(error.to_string());
                    return runs;
                }
            };
            runs += 1;
            let really = self.module_of(&run);
            if module == NO_MODULE || module == really || self.left_out.functions.is_empty() {
                take_in(one, &run, self.left_out, module);
                return runs;
            }
            // Functions were left out that should not have been.
            module = really;
            self.module.store(really, Ordering::Relaxed);
        }
    }

    fn plan(&self, module: u32) -> Plan {
        let left_out = u16::try_from(module).map(|module| self.left_out.sites(module));
        Plan {
            hang_yields: Rules::new(self.options.seed).plan.hang_yields,
            functions: left_out.ok().filter(|sites| !sites.is_empty()),
            ..Plan::new(Mode::Functions, Policy::Fifo)
        }
    }

    /// The number of the program's file in a run.
    fn module_of(&self, run: &Run) -> u32 {
        let file = self.stage.program.file.to_string_lossy();
        let mut modules = run.records.modules.iter();
        match modules.position(|m| m.path == file && !m.calls) {
            Some(number) => number as u32,
            _ => NO_MODULE,
        }
    }
}

/// The pairs of all processes of a run.
fn take_in(one: &mut One, run: &Run, left_out: &LeftOut, module: u32) {
    let records = &run.records;
    if Outcome::of(run).inconclusive() || records.functions.is_empty() {
        let why = format!("it was stopped after {:.1?}", run.elapsed);
        return one.notices.push(why);
    }
    let mut numbers: HashMap<_, u32> = HashMap::new();
    let end = Outcome::of(run);
    let waits = threads_without_turn(records);
    let mut measured = MeasuredInput {
        modules: records.modules.iter().map(|m| (m.path.clone(), m.calls)).collect(),
        seconds: run.elapsed.as_secs_f64(),
        steps: records.steps,
        bad_end: end.as_harm().map(|harm| harm.detail),
        partial: waits || !matches!(end, Outcome::Exit(_)),
        ..MeasuredInput::default()
    };
    for process in &records.functions {
        let mut local = vec![None; process.entries.len()];
        for (function, _) in &process.spans.members {
            let Some(entry) = process.entries.get(*function as usize) else {
                continue;
            };
            let number = *numbers.entry(*entry).or_insert_with(|| {
                measured.functions.push(*entry);
                measured.functions.len() as u32 - 1
            });
            local[*function as usize] = Some(number);
        }
        for (a, b) in deadheat_pairs::pairs(&process.spans).iter() {
            if let (Some(Some(a)), Some(Some(b))) = (local.get(a as usize), local.get(b as usize)) {
                measured.pairs.insert(*a, *b);
            }
        }
        measured.widened += process.spans.widened;
        measured.dropped += process.spans.dropped;
    }
    if let Ok(module) = u16::try_from(module) {
        measured.left_out = left_out.inherit(module, records, &mut measured);
    }
    let places: HashMap<SiteId, u32> = measured.functions.iter().copied().zip(0..).collect();
    for reached in &records.reached {
        let site = |index| SiteId {
            module: reached.module,
            index,
        };
        let known = reached.sites.iter();
        let known =
            known.filter_map(|(entry, index, threads)| Some((*places.get(&site(*entry))?, site(*index), *threads)));
        measured.statements.extend(known);
    }
    measured.statements.sort_unstable();
    // One for all processes.
    measured.statements.dedup_by(|next, kept| {
        let same = (next.0, next.1) == (kept.0, kept.1);
        kept.2 |= if same { next.2 } else { 0 };
        same
    });
    for notice in &records.notices {
        one.notices.extend(crate::findings::describe::notice(notice).map(|notice| notice.to_string()));
    }
    one.measured = Some(measured);
}

/// Whether a process ended before one of its threads began.
fn threads_without_turn(records: &Records) -> bool {
    let ran: HashSet<_> = records
        .switches
        .iter()
        .map(|switch| (switch.process, switch.to))
        .collect();
    let waited = |process: &Process| process.threads.iter().any(|t| !ran.contains(&(process.name, t.thread)));
    records.processes.iter().any(waited)
}

/// Gives the functions of all inputs common numbers and names.
fn number(all: &mut Inputs) {
    let mut numbers: HashMap<(Module, u32), u32> = HashMap::new();
    let mut parts = Parts::default();
    for one in &mut all.inputs {
        let Some(measured) = &one.measured else { continue };
        let index = all
            .indexes
            .entry(measured.modules.clone())
            .or_insert_with(|| SiteIndex::of_modules(measured.modules.clone()));
        let mut local = Vec::new();
        for entry in &measured.functions {
            let Some(module) = measured.modules.get(usize::from(entry.module)) else {
                local.push(u32::MAX);
                continue;
            };
            let place = (module.clone(), entry.index);
            let functions = &mut all.functions;
            let places = &mut all.places;
            local.push(*numbers.entry(place).or_insert_with_key(|place| {
                places.push(place.clone());
                functions.push(index.function(*entry));
                functions.len() as u32 - 1
            }));
        }
        let number = |n: u32| local.get(n as usize).copied().filter(|n| *n != u32::MAX);
        let pairs = measured
            .pairs
            .iter()
            .filter_map(|(a, b)| Some((number(a)?, number(b)?)));
        one.pairs = pairs.collect();
        one.functions = local.iter().copied().filter(|n| *n != u32::MAX).collect();
        one.functions.sort_unstable();
        one.functions.dedup();
        let modules: Vec<u32> = measured.modules.iter().map(|module| parts.module(module)).collect();
        let ran = measured.statements.iter().filter_map(|(function, site, threads)| {
            let function = number(*function)?;
            let module = modules.get(usize::from(site.module))?;
            Some(parts.ran(*module, *site, function, *threads, index))
        });
        let ran: Vec<_> = ran.collect();
        let (found, cut) = parts.of_input(&ran, &one.pairs);
        one.parts = found;
        if cut > 0 {
            one.notices.push(format!(
                "{cut} pairs of inlined functions are ignored, because there are too many"
            ));
        }
        one.notices
            .extend(measured.bad_end.iter().map(|end| format!("its run ends with {end}")));
        if measured.partial && measured.bad_end.is_none() {
            one.notices.push("its run ends before every thread has run".into());
        }
        if measured.widened > 0 {
            one.notices.push(format!("{} function instances were merged at an internal limit, so some listed pairs may not be concurrent", measured.widened));
        }
        if measured.dropped > 0 {
            one.notices.push(format!(
                "{} function instances were dropped at an internal limit, so pairs may be missing",
                measured.dropped
            ));
        }
    }
}
