//! Reports the races that a program showed while the user's own test command ran it. That run cannot be repeated, so none of them is
//! proven.

use super::examination::{SINGLE_THREADED_RUN_RECORD, TestState};
use crate::findings::describe::Names;
use crate::findings::identity;
use crate::options::{Hunt, HuntError, Options};
use crate::predict::candidate::Candidates;
use crate::predict::detection::{self, Listing};
use crate::predict::earlier::Earlier;
use crate::predict::limits::Limits;
use crate::program::input::Input;
use crate::program::site_index::SiteIndex;
use crate::store::{Store, StoreError};
use crate::suite::recording::RaceCheckedProcess;
use crate::suite::test_case::SuiteTest;
use deadheat_confirm::{Case, ProgramError, Records, Run, RunError};
use deadheat_model::{Evidence, Verdict};
use deadheat_planner::Effort;
use deadheat_report::cause::{self, Sources};
use deadheat_report::document;
use deadheat_report::document::Report;
use deadheat_report::finding::Finding;
use deadheat_report::notice::Limit;
use deadheat_report::stats::Stats;
use deadheat_report::test_result::TestStatusReason;
use deadheat_report::unproven::Unproven;
use deadheat_report::{Notice, Remaining};
use deadheat_wire::plan::Policy;
use deadheat_wire::record::{self, UnseenPlace};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::time::Instant;

/// Reads the record file that a program wrote while the user's test command ran it. `program` is the executable as it was then: a copy, if
/// the command has deleted or rebuilt it.
fn read_observed_run(observed: &RaceCheckedProcess, program: &Path) -> Result<Listing, RunError> {
    let records = File::open(&observed.record).and_then(|file| Records::read(&file, &[]));
    let mut records = records.map_err(RunError::Files)?;
    for module in &mut records.modules {
        if Path::new(module.path.trim_end_matches(" (deleted)")) == observed.program {
            module.path = program.to_string_lossy().into_owned();
        }
    }
    let run = Run {
        records,
        ..Run::default()
    };
    Ok(Listing {
        run,
        follows_reads: false,
    })
}

/// Names the uninstrumented code (files and inline assembly) that a run has entered.
fn uninstrumented_code_entered(records: &Records, sites: &SiteIndex) -> Vec<String> {
    let place = |notice: &record::Notice| match notice {
        record::Notice::EnteredUnseen(UnseenPlace::File(place)) | record::Notice::OrderUnknown { place } => {
            Some(place.clone())
        }
        record::Notice::EnteredUnseen(UnseenPlace::Assembly(site)) => {
            Some(format!("assembly in {}", sites.function(*site).name))
        }
        _ => None,
    };
    records.notices.iter().filter_map(place).collect()
}

/// Adds the races of an observed run to `all`. Of two with the same fingerprint, the one that nothing could have ordered is kept.
fn add_races(listing: &Listing, sites: &SiteIndex, all: &mut BTreeMap<String, Finding>) {
    let mut candidates = Candidates::default();
    candidates.add(
        listing,
        &detection::plan(Policy::Fifo).scheduling(),
        sites,
        &Earlier::default(),
    );
    let (untracked, mut names) = (sites.untracked_code(), Names::new(sites));
    let mut places = [
        untracked.clone(),
        uninstrumented_code_entered(&listing.run.records, sites),
    ]
    .concat();
    places.sort();
    places.dedup();
    for candidate in candidates.in_order() {
        let unproven = match (candidate.precise, places.clone()) {
            (true, _) if untracked.is_empty() => None,
            (_, places) if places.is_empty() => Some(Unproven::NotShown),
            (_, places) => Some(Unproven::UnseenCode { places }),
        };
        if all
            .get(&candidate.fingerprint())
            .is_none_or(|known| known.unproven.is_some() && unproven.is_none())
        {
            let finding = Finding {
                evidence: Some(Evidence::Observed),
                unproven,
                ..names.build_race_finding(&candidate, &Case::new(candidate.targets.clone()))
            };
            all.insert(candidate.fingerprint(), finding);
        }
    }
}

/// Builds the report of all runs that the user's test command made of a program. Its findings are not yet stored, nor attributed to their
/// origin in the source.
fn report_of_observed_runs(
    runs: &[RaceCheckedProcess],
    program: &Path,
    options: &Options,
) -> Result<Report, HuntError> {
    let (mut findings, mut limits, mut sites) = (BTreeMap::new(), Limits::default(), SiteIndex::default());
    let (mut has_sites, mut has_unnamed_races) = (false, false);
    for run in runs {
        let listing = read_observed_run(run, program)?;
        limits.add(&listing.run);
        has_sites |= listing.run.records.has_sites();
        if !listing.run.records.pairs.is_empty() {
            if !sites.is_of(&listing.run.records.modules) {
                sites = SiteIndex::read(&listing.run.records.modules);
            }
            add_races(&listing, &sites, &mut findings);
            let mut witnesses = listing
                .run
                .records
                .pairs
                .iter()
                .flat_map(|pair| [&pair.first, &pair.second]);
            has_unnamed_races |= witnesses.any(|witness| sites.site(witness.access.site).is_none());
        }
    }
    if !has_sites {
        return Err(ProgramError::NoSites(program.into()).into());
    }
    if has_unnamed_races {
        limits.say(Limit::ObservedLibraryGone);
    }
    let mut suppressed: BTreeMap<String, usize> = BTreeMap::new();
    findings.retain(|_, finding| {
        options
            .suppressions
            .suppresses(finding)
            .map(|rule| *suppressed.entry(rule).or_default() += 1)
            .is_none()
    });
    let mut stats = Stats {
        suppressed: suppressed.values().sum::<usize>() as u32,
        ..Stats::default()
    };
    stats.suppressions.extend(&options.suppressions);
    let doubtful = findings.values().filter(|finding| finding.unproven.is_some()).count() as u32;
    let unproven = (doubtful > 0).then_some(Remaining::UnprovenRaces { count: doubtful });
    // One run with detection is all that the quick effort asks for.
    let unsearched = (options.effort != Effort::Quick).then_some(Remaining::UnrepeatableTests { count: 1 });
    let remaining = unproven.into_iter().chain(unsearched);
    let remaining = remaining.chain(limits.cut_detection().then_some(Remaining::DetectionLimit));
    stats.remaining = remaining
        .chain(limits.lost_control().then_some(Remaining::UncontrolledExec))
        .collect();
    let suppressed = suppressed
        .into_iter()
        .map(|(rule, findings)| Notice::Suppressed { rule, findings });
    Ok(Report {
        version: document::VERSION,
        program: document::Program::default(),
        findings: findings.into_values().collect(),
        stats,
        notices: limits.told().into_iter().chain(suppressed).collect(),
        tests: Vec::new(),
    })
}

fn store_findings(findings: &mut [Finding], input: &Input, store: &Store) -> Result<(), StoreError> {
    let (command, mut sources) = (identity::command(input), Sources::default());
    findings
        .iter_mut()
        .for_each(|finding| identity::locate(finding, &command, &mut sources));
    cause::assign(findings.iter_mut());
    store.together(|| {
        store.save_input(input)?;
        for finding in findings.iter_mut() {
            store.identify(finding)?;
            store.save(finding, input.program, input.hash(), None)?;
        }
        Ok(())
    })
}

impl TestState {
    /// Sets a test's result from the record files that it wrote while the user's test command ran it, without running it again.
    pub fn conclude_from_observed_runs(
        &mut self,
        test: &SuiteTest,
        runs: &[RaceCheckedProcess],
        options: &Options,
        store: &Store,
    ) -> Result<(), HuntError> {
        let begun = Instant::now();
        // The command may have deleted the program's directory.
        let options = options
            .with_suppressions_of(&test.program)
            .map_or_else(|_| options.clone(), |(own, _)| own);
        let input = options.input_with_outputs(&test.program).map_err(RunError::Files)?;
        let mut hunt = Hunt::of(report_of_observed_runs(runs, &test.program.file, &options)?);
        store_findings(&mut hunt.report.findings, &input, store)?;
        (hunt.handed_on.input, hunt.store) = (input.hash(), store.directory().map(Into::into));
        // The command itself has judged these runs.
        self.result.threaded = true;
        self.set_final_status(SINGLE_THREADED_RUN_RECORD, hunt.report.stats.remaining.clone());
        let new = match &options.baseline {
            Some(baseline) => baseline.new_findings(&hunt.report.findings),
            None => hunt.report.findings.iter().collect(),
        };
        let groups = cause::grouped(new.into_iter().filter(|finding| finding.counts_as() >= Verdict::Real));
        self.result
            .set_findings(groups.iter().map(|group| group.main().id.clone()).collect());
        self.result.reason = Some(TestStatusReason::Observed);
        (self.result.runs, self.result.seconds) = (runs.len() as u64, begun.elapsed().as_secs_f64());
        self.hunt = Some(hunt);
        Ok(())
    }
}
