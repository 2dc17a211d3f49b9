//! Detection and hunting over many inputs: under the chosen inputs only, and in their chosen functions only.
//!
//! The cheapest input comes first, and a candidate belongs to the first input that predicts it: so what several reach has
//! its own tries under the cheapest, and shared ones under the others. What is found names its input, and the others that reach it.

use crate::findings::bad_end;
use crate::program::explored_input::told;
use crate::session::hunt::{Earlier, HandedOn, Hunt, HuntError, Options, hunt};
use crate::store::{self, Store};
use crate::suite::inputs;
use crate::suite::left_out::{self, Reading};
use crate::suite::measuring::{Inputs, measure};
use crate::suite::selecting::{self, Granularity};
use deadheat_confirm::Program;
use deadheat_model::Verdict;
use deadheat_pairs::Chosen;
use deadheat_report::finding::{self, ChosenInput, Finding, Report, Stats};
use deadheat_report::selection::SelectionReport;
use deadheat_report::{Notice, Stop, Trouble};
use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

/// Measuring may take so many of ten parts of a budget.
const MEASURING: u32 = 3;

/// The store that these options name.
fn directory(program: &Program, options: &Options) -> PathBuf {
    let beside = || {
        program
            .file
            .parent()
            .unwrap_or(&program.directory)
            .join(store::DIRECTORY)
    };
    options.store.clone().unwrap_or_else(beside)
}

/// How inputs are measured.
#[derive(Clone, Debug)]
pub struct Measuring {
    /// How the program's bitcode is read to leave functions out; none: every function is measured.
    pub leaving_out: Option<Reading>,
    /// What the chosen inputs must cover.
    pub granularity: Granularity,
}

/// Measures the inputs and chooses among them.
pub fn select(
    program: &Program,
    from: &Path,
    options: &Options,
    measuring: &Measuring,
) -> Result<(Inputs, Vec<Chosen>, SelectionReport), HuntError> {
    let list = inputs::read(from, program).map_err(|e| HuntError::Label(e.to_string()))?;
    let directory = directory(program, options);
    let store = Store::open(&directory)?;
    let left_out = measuring.leaving_out.as_ref().map(|reading| {
        let cache = reading.cache.clone().or(Some(directory.join("modules")));
        left_out::decide(
            &program.file,
            &Reading {
                cache,
                ..reading.clone()
            },
        )
    });
    let inputs = measure(list.programs, program, options, &store, left_out.unwrap_or_default())?;
    let selection = selecting::select(&inputs, measuring.granularity);
    let mut report = selecting::report(program, &inputs, &selection);
    report.notices.extend(list.notices);
    report.notices.extend(store.warnings.iter().cloned());
    Ok((inputs, selection.chosen, report))
}

/// The inputs to hunt with, the cheapest first, each with the functions to look into; all of them where an input is in doubt.
fn in_order(inputs: &Inputs, chosen: Vec<Chosen>) -> Vec<(usize, Option<Vec<u32>>)> {
    let mut all: BTreeMap<_, _> = chosen.into_iter().map(|c| (c.input, Some(c.functions))).collect();
    let in_doubt = (0..inputs.inputs.len()).filter(|input| inputs.inputs[*input].is_in_doubt());
    all.extend(in_doubt.map(|input| (input, None)));
    let mut all: Vec<_> = all.into_iter().collect();
    all.sort_by_key(|(input, _)| inputs.inputs[*input].measured.as_ref().map_or(u64::MAX, |m| m.steps));
    all
}

/// Hunts (or detects, as the options say) with the inputs that `from` names. Without `measuring`: under all of them, in
/// all functions.
pub fn over_inputs(
    program: &Program,
    from: &Path,
    options: &Options,
    measuring: Option<&Measuring>,
) -> Result<Hunt, HuntError> {
    let begun = Instant::now();
    let clocked = options.budget.filter(|_| options.runs.is_none());
    let full = measuring.is_none();
    let mut notices = Vec::new();
    let (inputs, chosen, selected) = if let Some(measuring) = measuring {
        let share = Options {
            budget: clocked.map(|b| b * MEASURING / 10),
            ..options.clone()
        };
        select(program, from, &share, measuring)?
    } else {
        let list = inputs::read(from, program).map_err(|e| HuntError::Label(e.to_string()))?;
        notices.extend(list.notices);
        let unmeasured = Inputs::unmeasured(list.programs, options)?;
        (unmeasured, Vec::new(), SelectionReport::default())
    };
    let chosen = in_order(&inputs, chosen);
    if !full {
        let (ran, watched) = selected.functions_in_all();
        notices.push(format!(
            "{} concurrent function pairs: detection under {} of {} inputs, in {watched} of {ran} functions of all inputs together",
            selected.pairs.len(),
            chosen.len(),
            inputs.inputs.len(),
        ));
        if chosen.len() < inputs.inputs.len() {
            notices.push(
                "the other inputs run no code that these do not, but on other data: --no-select looks at those too"
                    .into(),
            );
        }
        notices.extend(selected.notices);
    }
    let mut found = Found {
        notices: notices.into_iter().map(Notice::Text).collect(),
        ..Found::default()
    };
    let mut failed = 0;
    let mut earlier = Arc::<Earlier>::default();
    for (n, (input, functions)) in chosen.iter().enumerate() {
        let input = &inputs.inputs[*input];
        let rest = (chosen.len() - n) as u32;
        let left = clocked.map(|b| b.saturating_sub(begun.elapsed()) / rest);
        if left.is_some_and(|left| left.is_zero()) {
            found.stats.stopped = Some(Stop::InputsLeftOut {
                left: rest,
                all: chosen.len() as u32,
            });
            break;
        }
        let own = Options {
            budget: left.or(options.budget),
            functions: functions.as_ref().map(|chosen| inputs.watched(input, chosen).into()),
            earlier: earlier.clone(),
            ..options.clone()
        };
        let hunted = hunt(input.program.clone(), &own);
        drop(own);
        match hunted {
            Ok(hunt) => {
                hand_on(Arc::make_mut(&mut earlier), &hunt, full);
                found.take_in(hunt, &told(input.input.id(), program, &input.program));
            }
            Err(HuntError::Interrupted) => found.interrupted = true,
            Err(error) => {
                found
                    .notices
                    .push(Notice::Text(format!("input {}: {error}", input.input.id())));
                failed += 1;
            }
        }
        if found.findings.values().any(|f| options.is_enough(f.verdict)) {
            found.stats.stopped = Some(Stop::FailFast);
            break;
        }
        if found.interrupted {
            break;
        }
    }
    if failed > 0 && failed == chosen.len() {
        found.trouble = Some(Trouble::NoInputHunted);
    }
    let mut stats = found.stats;
    stats.runs += inputs.runs;
    stats.seconds = begun.elapsed().as_secs_f64();
    let own = options.input(program)?;
    let mut report = Report {
        version: finding::VERSION,
        program: finding::Program {
            file: program.file.to_string_lossy().into_owned(),
            args: program.args.iter().map(|a| a.to_string_lossy().into_owned()).collect(),
            hash: format!("{:016x}", own.program),
        },
        findings: each_once(found.findings),
        stats,
        notices: found.notices,
    };
    report.sort();
    Ok(Hunt {
        report,
        interrupted: found.interrupted,
        trouble: found.trouble,
        store: Some(directory(program, options)),
        handed_on: HandedOn::default(),
    })
}

/// Notes for the next input what a hunt came to. Without a selection that is only what needs no proof any more.
fn hand_on(earlier: &mut Earlier, hunt: &Hunt, full: bool) {
    earlier.sites = hunt.handed_on.sites.clone();
    let shown = hunt.report.findings.iter().filter(|f| f.verdict > Verdict::Suspected);
    for finding in shown {
        let known = earlier
            .shown
            .entry(finding.fingerprint.clone())
            .or_insert(finding.verdict);
        *known = finding.verdict.max(*known);
    }
    if !full {
        earlier.assigned.extend(hunt.handed_on.assigned.iter().cloned());
        earlier.barren = hunt.handed_on.barren;
        earlier.places.extend(&hunt.handed_on.places);
    }
}

/// What the hunts so far came to.
#[derive(Default)]
struct Found {
    /// By their fingerprints.
    findings: BTreeMap<String, Finding>,
    stats: Stats,
    notices: Vec<Notice>,
    /// Those of the hunts.
    told: HashSet<String>,
    trouble: Option<Trouble>,
    interrupted: bool,
}

impl Found {
    fn take_in(&mut self, hunt: Hunt, input: &ChosenInput) {
        self.trouble = self.trouble.take().or(hunt.trouble);
        self.interrupted |= hunt.interrupted;
        self.stats.take_in(&hunt.report.stats);
        let notices = hunt.report.notices.into_iter();
        self.notices
            .extend(notices.filter(|notice| self.told.insert(notice.to_string())));
        for mut finding in hunt.report.findings {
            finding.input.get_or_insert_with(|| input.clone());
            add(&mut self.findings, finding);
        }
        for fingerprint in &hunt.handed_on.left_out {
            if let Some(known) = self.findings.get_mut(fingerprint) {
                known.inputs.push(input.id.clone());
            }
        }
    }
}

/// The findings under several inputs, each once.
pub fn united(findings: impl IntoIterator<Item = Finding>) -> Vec<Finding> {
    let mut all = BTreeMap::new();
    findings.into_iter().for_each(|finding| add(&mut all, finding));
    each_once(all)
}

/// Without the bad ends that are the harm of a race which their input has too, though another input showed it.
fn each_once(all: BTreeMap<String, Finding>) -> Vec<Finding> {
    let mut all: Vec<Finding> = all.into_values().map(tidied).collect();
    let harms = |f: &&Finding| f.verdict == Verdict::Harmful && !f.accesses.is_empty();
    let races: Vec<Finding> = all.iter().filter(harms).cloned().collect();
    let inputs = |f: &Finding| -> HashSet<String> {
        let own = f.input.iter().map(|own| &own.id);
        own.chain(&f.inputs).cloned().collect()
    };
    let is_of = |end: &Finding, race: &Finding| {
        bad_end::is_laid(end, std::slice::from_ref(race)) && inputs(end).is_subset(&inputs(race))
    };
    all.retain(|end| !(bad_end::is_mere_end(end) && races.iter().any(|race| is_of(end, race))));
    all
}

fn add(all: &mut BTreeMap<String, Finding>, mut finding: Finding) {
    if let Some(known) = all.remove(&finding.fingerprint) {
        finding = merged(known, finding);
    }
    all.insert(finding.fingerprint.clone(), finding);
}

/// The stronger verdict stands, of equal ones the first; the other input is noted.
fn merged(first: Finding, second: Finding) -> Finding {
    let (mut better, other) = if first.verdict >= second.verdict {
        (first, second)
    } else {
        (second, first)
    };
    better.inputs.extend(other.input.map(|input| input.id));
    better.inputs.extend(other.inputs);
    better
}

/// A finding that names each input once.
fn tidied(mut finding: Finding) -> Finding {
    let mut named: HashSet<String> = finding.input.iter().map(|own| own.id.clone()).collect();
    finding.inputs.retain(|id| named.insert(id.clone()));
    finding
}
