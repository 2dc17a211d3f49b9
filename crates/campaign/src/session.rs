//! The session: every command that hunts goes through it.
//!
//! A session owns one budget and one collector of findings. It draws inputs from a [`Source`], gives each to the
//! pipeline in [`hunt`] with a share of the remaining time, and merges the results into one report.

pub mod collector;
mod continuation;
pub mod flaky;
mod generated;
pub mod hunt;
mod shares;
pub mod test_suite;
mod totals;
mod unstored;

use crate::budget::Budget;
use crate::findings::merge;
use crate::options::{Extent, Hunt, HuntError, Options};
use crate::predict::earlier::{Earlier, HandedOn};
use crate::program::footprint::Footprints;
use crate::program::input::Input;
use crate::progress::Progress;
use crate::source::{Item, Source, Task};
use crate::store::{Notes, Store, Subject};
use collector::Collector;
use continuation::Continuation;
use deadheat_confirm::Program;
use deadheat_confirm::stage::in_place;
use deadheat_report::completeness::InputCoverage;
use deadheat_report::document;
use deadheat_report::document::Report;
use deadheat_report::finding::Finding;
use deadheat_report::notice::InputsNotice;
use deadheat_report::{Notice, Remaining, Stop, Trouble, Verdict};
use shares::Shares;
use std::collections::BTreeMap;
use std::sync::Arc;
use totals::Totals;
use unstored::Unstored;

/// One invocation of a hunt on one program, with any number of inputs.
#[derive(Debug)]
pub struct Session<'a> {
    options: &'a Options,
    budget: Budget,
    shares: Shares,
    collector: Collector,
    /// The results of this session's earlier hunts, which save the next hunt from repeating work.
    earlier: Arc<Earlier>,
    totals: Totals,
    unstored: Unstored,
    footprints: Footprints,
    /// The notices that were already stored with individual hunts, and so are not stored again for the session.
    stored_notices: Vec<Notice>,
}

impl<'a> Session<'a> {
    /// Creates a session and starts its time budget.
    pub fn start(options: &'a Options) -> Session<'a> {
        Session {
            options,
            budget: Budget::start(options),
            shares: Shares::default(),
            collector: Collector::new(options),
            earlier: Arc::default(),
            totals: Totals::new(options.extent == Extent::Hunt),
            unstored: Unstored::default(),
            footprints: Footprints::default(),
            stored_notices: Vec::new(),
        }
    }

    /// The session's time budget, for a source that itself needs time to produce inputs.
    pub fn budget(&self) -> &Budget {
        &self.budget
    }

    /// Tests the program with its single input. If that hunt cannot start, the session returns its error.
    pub fn run_one(mut self, program: Program) -> Result<Hunt, HuntError> {
        let hunt = self.hunt(Task::new(program))?;
        let name = hunt.report.program.clone();
        self.totals.take_in(hunt, None);
        Ok(self.conclude(name))
    }

    /// Hunts with each input of a source, until the source, the budget, an interrupt or `--fail-fast` ends the session.
    pub fn run(mut self, given: &Program, source: &mut dyn Source) -> Result<Hunt, HuntError> {
        let input = self.options.input(given)?;
        self.totals.store = Some(self.options.store_directory(given));
        let (mut hunted, mut failed, mut skipped) = (0, 0, 0);
        let mut inputs_by_error: BTreeMap<String, Vec<String>> = BTreeMap::new();
        while !self.collector.has_enough() && skipped == 0 {
            match source.next()? {
                None => break,
                Some(Item::Proven(findings)) => self.take_proven(findings),
                Some(Item::Hunt(_)) if self.budget.is_over() => skipped += 1,
                Some(Item::Hunt(task)) => {
                    let chosen = task.input.clone();
                    match self.hunt(*task).and_then(unless_too_late) {
                        Ok(hunt) => {
                            source.hunted(&hunt.report.findings);
                            self.totals.take_in(hunt, chosen.as_ref());
                            hunted += 1;
                        }
                        Err(HuntError::Interrupted) => skipped += 1,
                        Err(error) => {
                            let id = chosen.map_or_else(|| input.id(), |chosen| chosen.id);
                            inputs_by_error.entry(error.to_string()).or_default().push(id);
                            failed += 1;
                        }
                    }
                }
            }
        }
        let summary = source.finish()?;
        self.take_proven(summary.findings);
        let totals = &mut self.totals;
        totals.put_first(summary.notices);
        for (error, inputs) in inputs_by_error {
            totals.notices.push(InputsNotice::Failed { inputs, error }.into());
        }
        totals.stats.runs += summary.runs;
        totals.stats.exploration = summary.exploration;
        totals.stats.inputs = Some(InputCoverage {
            known: summary.known,
            hunted,
        });
        summary.remaining.into_iter().for_each(|reason| totals.leave(reason));
        let left = summary.left + skipped;
        if left + failed > 0 {
            totals.leave(Remaining::InputsNotHunted { count: left + failed });
        }
        totals.conclude_if_empty();
        if self.collector.has_enough() {
            totals.stats.stopped = Some(Stop::FailFast);
        } else if skipped > 0 {
            totals.stats.stopped = Some(source.stopped(left, self.budget.is_interrupted()));
        }
        if failed > 0 && hunted == 0 && totals.findings.is_empty() {
            totals.trouble = Some(Trouble::NoInputHunted);
        }
        Ok(self.conclude(document::Program {
            file: given.file.to_string_lossy().into_owned(),
            args: given
                .args
                .iter()
                .map(|arg| arg.to_string_lossy().into_owned())
                .collect(),
            hash: format!("{:016x}", input.program),
        }))
    }

    /// Runs the pipeline for one input.
    fn hunt(&mut self, task: Task) -> Result<Hunt, HuntError> {
        if task.searches_in_full {
            self.earlier = Arc::new(Earlier {
                sites: self.earlier.sites.clone(),
                shown: self.earlier.shown.clone(),
                ..Earlier::default()
            });
        }
        let options = Options {
            budget: self.shares.next(&self.budget, task.shares),
            functions: task.functions,
            may_fail: task.may_fail,
            walks: self.options.walks.or(task.walks),
            warnings: task.warnings.unwrap_or_else(|| self.options.warnings.clone()),
            earlier: self.earlier.clone(),
            ..self.options.clone()
        };
        let input = options.input_with_outputs(&task.program);
        let hunt = trusted(&options, |options| {
            self.continue_hunt(task.program.clone(), options, input.as_ref().ok())
        });
        if let Some(share) = options.budget {
            match &hunt {
                Ok(hunt) => self.shares.record(
                    share,
                    !matches!(
                        hunt.trouble,
                        Some(Trouble::BudgetBeforeDetection | Trouble::NoDetectionRunEnded { .. })
                    ),
                ),
                Err(HuntError::Spent) => self.shares.record(share, false),
                Err(HuntError::Endless(_)) if options.limit.is_none() => self.shares.record(share, false),
                Err(_) => {}
            }
        }
        let hunt = hunt?;
        if let Ok(input) = &input {
            self.keep_notes(&hunt, input);
        }
        // With the only other reference gone, `make_mut` does not copy.
        drop(options);
        totals::hand_on(Arc::make_mut(&mut self.earlier), &hunt, task.shares_work);
        // The report may also have findings from the store, which end a session under `--fail-fast` too.
        self.collector.known(&hunt.report.findings);
        Ok(hunt)
    }

    /// Runs a hunt, continuing from where the cache says an earlier one was cut short. A hunt that ends by itself leaves nothing in the
    /// cache, so the next one searches again.
    fn continue_hunt(&self, program: Program, options: &Options, input: Option<&Input>) -> Result<Hunt, HuntError> {
        let searches = options.extent == Extent::Hunt && options.effort != deadheat_planner::Effort::Quick;
        let mut continuation = match input.filter(|_| searches) {
            Some(input) => {
                let (cache, settings) = (
                    options.cache_of(&options.store_directory(&program)),
                    options.with_suppressions_of(&program)?.0.search_settings(),
                );
                let name = format!("{:?}", (&program.file, &program.args, &program.stdin, &program.chosen));
                Some(Continuation::new(cache, name, settings, input.program))
            }
            None => None,
        };
        continuation
            .iter_mut()
            .filter(|_| options.reuse)
            .for_each(|known| known.load(&program, &self.footprints));
        let journal = continuation
            .as_mut()
            .map(Continuation::take_journal)
            .unwrap_or_default();
        let codes = Default::default();
        let given = hunt::Given {
            journal,
            footprints: &self.footprints,
            suite: options.share.map(|share| hunt::InSuite {
                host: Arc::default(),
                first: None,
                is_reused: false,
                deadline: None,
                share: Some(share),
                codes: &codes,
                earlier_functions: Default::default(),
                known: Default::default(),
            }),
        };
        let (mut hunt, mut searched) = generated::hunt(program.clone(), options, &self.collector, given)?;
        searched
            .journal
            .take_if(|_| !searched.was_cut || self.collector.has_enough());
        let saved = continuation.map_or(Ok(()), |known| {
            known.save(&mut searched, None, &program, &self.footprints)
        });
        hunt.report.notices.extend(cache_notice(options, saved));
        Ok(hunt)
    }

    /// Stores the notes of a hunt, and finds out which of its findings are not stored.
    fn keep_notes(&mut self, hunt: &Hunt, input: &Input) {
        let store = hunt.store.as_deref().and_then(|directory| Store::join(directory).ok());
        self.unstored.take_in(hunt, store.as_ref(), input);
        if let Some(store) = &store {
            // A full disk has been reported by the hunt already.
            let _ = store.remember(&hunt.report, &hunt.handed_on, self.options.remembered());
        }
        let subject = Subject::Hunt(input.program, hunt.handed_on.input);
        if store.is_some_and(|store| store.save_notes(subject, &Notes::of_hunt(&hunt.report)).is_ok()) {
            self.stored_notices.extend_from_slice(&hunt.report.notices);
        }
    }

    fn take_proven(&mut self, mut findings: Vec<Finding>) {
        let proven = findings.len();
        findings.retain(|finding| self.options.suppressions.suppresses(finding).is_none());
        self.totals.stats.suppressed += (proven - findings.len()) as u32;
        if !findings.is_empty() {
            self.collector.proven(&findings, &Progress::new(true));
        }
        for finding in findings {
            merge::add(&mut self.totals.findings, finding);
        }
    }

    fn conclude(self, program: document::Program) -> Hunt {
        let mut totals = self.totals;
        let interrupted = self.budget.is_interrupted();
        if interrupted {
            totals.stats.stopped.get_or_insert(Stop::Interrupted);
            totals.leave(Remaining::Interrupted);
        }
        if totals.stats.stopped == Some(Stop::FailFast) {
            totals.leave(Remaining::FailFast);
        }
        if totals
            .trouble
            .as_ref()
            .is_some_and(|trouble| *trouble != Trouble::NoInputHunted)
        {
            totals.leave(Remaining::Error);
        }
        totals.stats.seconds = self.budget.elapsed().as_secs_f64();
        let mut findings = merge::each_once(totals.findings);
        if totals.stats.inputs.is_some() && !self.options.warnings.is_empty() {
            merge::leave_out_proven(&mut findings);
        }
        let store = totals
            .store
            .as_deref()
            .and_then(|directory| Store::join(directory).ok());
        let unstored = self.unstored.resolve(&mut findings, store.as_ref());
        let mut report = Report {
            version: document::VERSION,
            tests: Vec::new(),
            program,
            findings,
            stats: totals.stats,
            notices: totals.notices,
        };
        report.sort();
        self.options.leave_out_accepted(&mut report);
        if let Some(store) = store.as_ref().filter(|_| !self.unstored.exist) {
            // If the store cannot be written, the findings keep their ids.
            let _ = store.renumber(&mut report, &totals.new_labels);
            let _ = store.note_reported(&report.findings);
        }
        // A suite has no hash, and stores its own notes.
        if let (Some(store), Ok(program)) = (store, u64::from_str_radix(&report.program.hash, 16)) {
            let own = report.notices.iter().filter(|n| !self.stored_notices.contains(n));
            // A full disk has been reported by the hunts already.
            let _ = store.save_notes(Subject::Program(program), &Notes::of_command(own.cloned().collect()));
        }
        report.notices.extend(unstored);
        Hunt {
            report,
            interrupted,
            trouble: totals.trouble,
            store: totals.store,
            handed_on: HandedOn::default(),
        }
    }
}

/// Runs `work`. If a run in a reused process (in place) meanwhile proved to differ from a fresh process, runs `work` again without stored
/// results.
fn trusted(options: &Options, work: impl Fn(&Options) -> Result<Hunt, HuntError>) -> Result<Hunt, HuntError> {
    let was_trusted = in_place::difference().is_none();
    let hunt = work(options);
    let Some(difference) = in_place::difference().filter(|_| was_trusted) else {
        let (mut hunt, runs) = (hunt?, in_place::take_isolated_differences());
        hunt.report
            .notices
            .extend((runs > 0).then_some(Notice::InPlaceDisturbed { runs }));
        return Ok(hunt);
    };
    let notice = Notice::InPlaceDiffered {
        command: difference.command.clone(),
        part: difference.part,
    };
    Progress::new(options.quiet).print(&format!("deadheat: {notice}"));
    // These belong to the work that is discarded.
    in_place::take_isolated_differences();
    let mut hunt = work(&Options {
        reuse: false,
        ..options.clone()
    })?;
    hunt.report.notices.push(notice);
    Ok(hunt)
}

/// The notice that the user's cache directory cannot be written. A store reports its own write errors, including those of its cache.
fn cache_notice(options: &Options, saved: std::io::Result<()>) -> Option<Notice> {
    let (directory, error) = options.cache.as_ref().zip(saved.err())?;
    Some(Notice::Text(format!(
        "the cache in {} cannot be written ({}), so the next run will repeat this search",
        directory.display(),
        error.kind()
    )))
}

/// Turns a hunt whose time ran out before detection began into an error, so that its input counts as untested. Among many inputs, this does
/// not fail the session.
fn unless_too_late(hunt: Hunt) -> Result<Hunt, HuntError> {
    match hunt.trouble {
        Some(Trouble::BudgetBeforeDetection) if hunt.report.count(Verdict::Real) == 0 => Err(HuntError::Spent),
        _ => Ok(hunt),
    }
}
