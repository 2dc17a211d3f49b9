//! The session, which drives every command that searches a program for concurrency bugs.
//!
//! A session owns one budget and one collector of findings. It draws inputs from a [`InputSource`], gives each to the
//! pipeline in [`hunt_with_input`] with a share of the remaining time, and merges the results into one report.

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
use crate::program::footprint::FootprintCalculator;
use crate::program::input::Input;
use crate::progress::Progress;
use crate::source::{HuntRequest, HuntRequestOrFindings, InputSource};
use crate::store::{Notes, Store, Subject};
use collector::FindingCollector;
use continuation::SearchResumer;
use deadheat_confirm::Program;
use deadheat_confirm::stage::in_place;
use deadheat_report::completeness::InputCoverage;
use deadheat_report::document;
use deadheat_report::document::Report;
use deadheat_report::finding::Finding;
use deadheat_report::notice::InputsNotice;
use deadheat_report::{Notice, Remaining, Stop, Trouble, Verdict};
use shares::InputTimeShares;
use std::collections::BTreeMap;
use std::sync::Arc;
use totals::SessionTotals;
use unstored::UnstoredFindings;

/// One invocation of a bug-hunting command on one program, with any number of inputs. It owns the time budget and collects the findings.
#[derive(Debug)]
pub struct Session<'a> {
    options: &'a Options,
    budget: Budget,
    shares: InputTimeShares,
    collector: FindingCollector,
    /// The results of this session's earlier hunts, which save the next hunt from repeating work.
    earlier: Arc<Earlier>,
    totals: SessionTotals,
    unstored: UnstoredFindings,
    footprints: FootprintCalculator,
    /// The notices that were already stored with individual hunts, and so are not stored again for the session.
    stored_notices: Vec<Notice>,
}

impl<'a> Session<'a> {
    /// Creates a session and starts its time budget.
    pub fn start(options: &'a Options) -> Session<'a> {
        Session {
            options,
            budget: Budget::start(options),
            shares: InputTimeShares::default(),
            collector: FindingCollector::new(options),
            earlier: Arc::default(),
            totals: SessionTotals::new(options.extent == Extent::Hunt),
            unstored: UnstoredFindings::default(),
            footprints: FootprintCalculator::default(),
            stored_notices: Vec::new(),
        }
    }

    /// The session's time budget, for a source that itself needs time to produce inputs.
    pub fn budget(&self) -> &Budget {
        &self.budget
    }

    /// Searches the program for concurrency bugs with its single input, and returns the report. Returns an error if that search cannot
    /// start.
    pub fn run_one(mut self, program: Program) -> Result<Hunt, HuntError> {
        let hunt = self.hunt_with_input(HuntRequest::new(program))?;
        let name = hunt.report.program.clone();
        self.totals.add_hunt(hunt, None);
        Ok(self.build_final_report(name))
    }

    /// Hunts with each input of a source, until the source, the budget, an interrupt or `--fail-fast` ends the session.
    pub fn run(mut self, given: &Program, source: &mut dyn InputSource) -> Result<Hunt, HuntError> {
        let input = self.options.input(given)?;
        self.totals.store = Some(self.options.store_directory(given));
        let (mut hunted, mut failed, mut skipped) = (0, 0, 0);
        let mut inputs_by_error: BTreeMap<String, Vec<String>> = BTreeMap::new();
        while !self.collector.has_reached_fail_fast() && skipped == 0 {
            match source.next_item()? {
                None => break,
                Some(HuntRequestOrFindings::Proven(findings)) => self.add_proven_findings(findings),
                Some(HuntRequestOrFindings::Hunt(_)) if self.budget.is_over() => skipped += 1,
                Some(HuntRequestOrFindings::Hunt(task)) => {
                    let chosen = task.input.clone();
                    match self.hunt_with_input(*task).and_then(fail_if_detection_never_ran) {
                        Ok(hunt) => {
                            source.on_hunt_finished(&hunt.report.findings);
                            self.totals.add_hunt(hunt, chosen.as_ref());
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
        self.add_proven_findings(summary.findings);
        let totals = &mut self.totals;
        totals.prepend_notices(summary.notices);
        for (error, inputs) in inputs_by_error {
            totals.notices.push(InputsNotice::Failed { inputs, error }.into());
        }
        totals.stats.runs += summary.runs;
        totals.stats.exploration = summary.exploration;
        totals.stats.inputs = Some(InputCoverage {
            known: summary.known_inputs,
            hunted,
        });
        summary
            .remaining
            .into_iter()
            .for_each(|reason| totals.mark_incomplete(reason));
        let left = summary.inputs_left + skipped;
        if left + failed > 0 {
            totals.mark_incomplete(Remaining::InputsNotHunted { count: left + failed });
        }
        totals.set_verdict_if_nothing_hunted();
        if self.collector.has_reached_fail_fast() {
            totals.stats.stopped = Some(Stop::FailFast);
        } else if skipped > 0 {
            totals.stats.stopped = Some(source.stop_reason(left, self.budget.is_interrupted()));
        }
        if failed > 0 && hunted == 0 && totals.findings.is_empty() {
            totals.trouble = Some(Trouble::NoInputHunted);
        }
        Ok(self.build_final_report(document::Program {
            file: given.file.to_string_lossy().into_owned(),
            args: given
                .args
                .iter()
                .map(|arg| arg.to_string_lossy().into_owned())
                .collect(),
            hash: format!("{:016x}", input.program),
        }))
    }

    /// Searches the program for bugs with the one input of `task`, within that task's share of the remaining time budget.
    fn hunt_with_input(&mut self, task: HuntRequest) -> Result<Hunt, HuntError> {
        if task.searches_in_full {
            self.earlier = Arc::new(Earlier {
                sites: self.earlier.sites.clone(),
                shown: self.earlier.shown.clone(),
                ..Earlier::default()
            });
        }
        let options = Options {
            budget: self.shares.next_input_budget(&self.budget, task.budget_divisor),
            functions: task.functions,
            may_fail: task.may_fail,
            walks: self.options.walks.or(task.max_random_schedules),
            warnings: task.warnings.unwrap_or_else(|| self.options.warnings.clone()),
            earlier: self.earlier.clone(),
            ..self.options.clone()
        };
        let input = options.input_with_outputs(&task.program);
        let hunt = retry_if_process_reuse_differs(&options, |options| {
            self.hunt_resuming_from_cache(task.program.clone(), options, input.as_ref().ok())
        });
        if let Some(share) = options.budget {
            match &hunt {
                Ok(hunt) => self.shares.record_share_outcome(
                    share,
                    !matches!(
                        hunt.trouble,
                        Some(Trouble::BudgetBeforeDetection | Trouble::NoDetectionRunEnded { .. })
                    ),
                ),
                Err(HuntError::Spent) => self.shares.record_share_outcome(share, false),
                Err(HuntError::Endless(_)) if options.limit.is_none() => self.shares.record_share_outcome(share, false),
                Err(_) => {}
            }
        }
        let hunt = hunt?;
        if let Ok(input) = &input {
            self.store_hunt_notes(&hunt, input);
        }
        // With the only other reference gone, `make_mut` does not copy.
        drop(options);
        totals::pass_on_to_later_hunts(Arc::make_mut(&mut self.earlier), &hunt, task.shares_work);
        // The report may also have findings from the store, which end a session under `--fail-fast` too.
        self.collector.check_fail_fast(&hunt.report.findings);
        Ok(hunt)
    }

    /// Searches one program and input for bugs, continuing from where the cache says an earlier search was cut short. A search that ends by
    /// itself leaves nothing in the cache, so the next one starts from scratch.
    fn hunt_resuming_from_cache(
        &self,
        program: Program,
        options: &Options,
        input: Option<&Input>,
    ) -> Result<Hunt, HuntError> {
        let searches = options.extent == Extent::Hunt && options.effort != deadheat_planner::Effort::Quick;
        let mut continuation = match input.filter(|_| searches) {
            Some(input) => {
                let (cache, settings) = (
                    options.cache_of(&options.store_directory(&program)),
                    options.with_suppressions_of(&program)?.0.search_settings(),
                );
                let name = format!("{:?}", (&program.file, &program.args, &program.stdin, &program.chosen));
                Some(SearchResumer::new(cache, name, settings, input.program))
            }
            None => None,
        };
        continuation
            .iter_mut()
            .filter(|_| options.reuse)
            .for_each(|known| known.load_entry_if_valid(&program, &self.footprints));
        let journal = continuation
            .as_mut()
            .map(SearchResumer::take_journal)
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
                explained_findings: Default::default(),
            }),
        };
        let (mut hunt, mut searched) =
            generated::hunt_program_and_scenarios(program.clone(), options, &self.collector, given)?;
        searched
            .journal
            .take_if(|_| !searched.was_cut || self.collector.has_reached_fail_fast());
        let saved = continuation.map_or(Ok(()), |known| {
            known.save_search_state(&mut searched, None, &program, &self.footprints)
        });
        hunt.report.notices.extend(cache_write_error_notice(options, saved));
        Ok(hunt)
    }

    /// Stores the notices and options of one input's finished search, and records which of its findings are missing from the store.
    fn store_hunt_notes(&mut self, hunt: &Hunt, input: &Input) {
        let store = hunt
            .store
            .as_deref()
            .and_then(|directory| Store::open_extra_connection(directory).ok());
        self.unstored.record_missing_findings(hunt, store.as_ref(), input);
        if let Some(store) = &store {
            // A full disk has been reported by the hunt already.
            let _ = store.save_finding_options(&hunt.report, &hunt.handed_on, self.options.remembered());
        }
        let subject = Subject::Hunt(input.program, hunt.handed_on.input);
        if store.is_some_and(|store| {
            store
                .save_notes(subject, &Notes::from_hunt_report(&hunt.report))
                .is_ok()
        }) {
            self.stored_notices.extend_from_slice(&hunt.report.notices);
        }
    }

    fn add_proven_findings(&mut self, mut findings: Vec<Finding>) {
        let proven = findings.len();
        findings.retain(|finding| self.options.suppressions.suppresses(finding).is_none());
        self.totals.stats.suppressed += (proven - findings.len()) as u32;
        if !findings.is_empty() {
            self.collector.on_findings_proven(&findings, &Progress::new(true));
        }
        for finding in findings {
            merge::insert_or_merge(&mut self.totals.findings, finding);
        }
    }

    fn build_final_report(self, program: document::Program) -> Hunt {
        let mut totals = self.totals;
        let interrupted = self.budget.is_interrupted();
        if interrupted {
            totals.stats.stopped.get_or_insert(Stop::Interrupted);
            totals.mark_incomplete(Remaining::Interrupted);
        }
        if totals.stats.stopped == Some(Stop::FailFast) {
            totals.mark_incomplete(Remaining::FailFast);
        }
        if totals
            .trouble
            .as_ref()
            .is_some_and(|trouble| *trouble != Trouble::NoInputHunted)
        {
            totals.mark_incomplete(Remaining::Error);
        }
        totals.stats.seconds = self.budget.elapsed().as_secs_f64();
        let mut findings = merge::deduplicated_findings(totals.findings);
        if totals.stats.inputs.is_some() && !self.options.warnings.is_empty() {
            merge::remove_superseded_suspects(&mut findings);
        }
        let store = totals
            .store
            .as_deref()
            .and_then(|directory| Store::open_extra_connection(directory).ok());
        let unstored = self.unstored.assign_unique_ids(&mut findings, store.as_ref());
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
        if let Some(store) = store.as_ref().filter(|_| !self.unstored.has_any) {
            // If the store cannot be written, the findings keep their ids.
            let _ = store.renumber_new_findings(&mut report, &totals.new_labels);
            let _ = store.mark_runs_as_reported(&report.findings);
        }
        // A suite has no hash, and stores its own notes.
        if let (Some(store), Ok(program)) = (store, u64::from_str_radix(&report.program.hash, 16)) {
            let own = report.notices.iter().filter(|n| !self.stored_notices.contains(n));
            // A full disk has been reported by the hunts already.
            let _ = store.save_notes(
                Subject::Program(program),
                &Notes::from_command_notices(own.cloned().collect()),
            );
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

/// Runs `work`. If meanwhile a run in a reused process turned out to differ from the same run in a fresh process, runs `work` again without
/// stored results.
fn retry_if_process_reuse_differs(
    options: &Options,
    work: impl Fn(&Options) -> Result<Hunt, HuntError>,
) -> Result<Hunt, HuntError> {
    let was_trusted = in_place::reused_process_mismatch().is_none();
    let hunt = work(options);
    let Some(difference) = in_place::reused_process_mismatch().filter(|_| was_trusted) else {
        let (mut hunt, runs) = (hunt?, in_place::take_one_off_mismatch_count());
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
    in_place::take_one_off_mismatch_count();
    let mut hunt = work(&Options {
        reuse: false,
        ..options.clone()
    })?;
    hunt.report.notices.push(notice);
    Ok(hunt)
}

/// The notice that the user's cache directory cannot be written. A store reports its own write errors, including those of its cache.
fn cache_write_error_notice(options: &Options, saved: std::io::Result<()>) -> Option<Notice> {
    let (directory, error) = options.cache.as_ref().zip(saved.err())?;
    Some(Notice::Text(format!(
        "the cache in {} cannot be written ({}), so the next run will repeat this search",
        directory.display(),
        error.kind()
    )))
}

/// Turns a hunt whose time ran out before detection began into an error, so that its input counts as untested. Among many inputs, this does
/// not fail the session.
fn fail_if_detection_never_ran(hunt: Hunt) -> Result<Hunt, HuntError> {
    match hunt.trouble {
        Some(Trouble::BudgetBeforeDetection) if hunt.report.count(Verdict::Real) == 0 => Err(HuntError::Spent),
        _ => Ok(hunt),
    }
}
