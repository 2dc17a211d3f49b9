//! Adds up the reports of shards.

use super::attempts::ShardAttempt;
use super::{MergedShards, mark_incomplete_if_missing};
use crate::findings::merge;
use crate::options::Hunt;
use crate::session::test_suite::{
    convert_inputs_to_test_names, convert_test_names_to_inputs, no_test_executed_error, tests_not_passed_error,
};
use crate::shard::job::{ShardedJob, Work};
use crate::shard::record::{self, ShardRecordBody};
use crate::store::{Store, StoreError, StoredTest};
use deadheat_report::document;
use deadheat_report::notice::ShardNotice;
use deadheat_report::stats::Stats;
use deadheat_report::test_result::TestResult;
use deadheat_report::{Finding, Notice, Remaining, Report, Trouble};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The combined results of the shards that have been merged so far.
pub(super) struct ShardTotals {
    job: ShardedJob,
    program: document::Program,
    /// The shards whose tests and figures are counted.
    counted_shards: BTreeSet<u32>,
    /// The counted shards whose store is undamaged.
    intact_shards: BTreeSet<u32>,
    failed: usize,
    interrupted: bool,
    /// The merged findings, by fingerprint.
    findings: BTreeMap<String, Finding>,
    /// For each warning of a static scan, its sort key: whether no shard is confident of it, and its best position in a shard's report.
    ranks: HashMap<String, (bool, usize)>,
    /// The ids of proven findings whose runs were lost with a damaged store.
    without_run: Vec<String>,
    /// The test results, keyed by the shard number of their externally launched test (or 0) and their position in the suite.
    tests: BTreeMap<(u32, usize), TestResult>,
    stored_tests: Vec<StoredTest>,
    /// For each test name, the shard numbers of the externally launched tests that use it.
    launches: HashMap<String, Vec<u32>>,
    stats: Stats,
    own_notices: Vec<Notice>,
    /// The shards' notices by their text, each with the position of its first occurrence and the shards that have it.
    notices: HashMap<String, (usize, Notice, Vec<u32>)>,
    conditional: BTreeSet<String>,
}

impl ShardTotals {
    pub fn new(job: ShardedJob, notices: Vec<ShardNotice>, warnings: &[String]) -> ShardTotals {
        let warnings = warnings.iter().cloned().map(Notice::Text);
        ShardTotals {
            job,
            program: document::Program::default(),
            counted_shards: BTreeSet::new(),
            intact_shards: BTreeSet::new(),
            failed: 0,
            interrupted: false,
            findings: BTreeMap::new(),
            ranks: HashMap::new(),
            without_run: Vec::new(),
            tests: BTreeMap::new(),
            stored_tests: Vec::new(),
            launches: HashMap::new(),
            stats: Stats::default(),
            own_notices: notices.into_iter().map(Notice::from).chain(warnings).collect(),
            notices: HashMap::new(),
            conditional: BTreeSet::new(),
        }
    }

    /// Adds the results of one run of a shard. `store` assigns ids to the findings of hunts. Returns whether the record could be read.
    pub fn add_attempt(&mut self, attempt: &ShardAttempt, store: Option<&Store>) -> Result<bool, StoreError> {
        let mut body = match record::read_body(&attempt.file) {
            Ok(body) => body,
            Err(error) => {
                let (path, why) = (attempt.file.display().to_string(), error.to_string());
                self.own_notices.push(ShardNotice::Damaged { path, why }.into());
                return Ok(false);
            }
        };
        if self.job.is_externally_launched() {
            self.disambiguate_test_names(attempt.header.shard.index, &mut body);
        }
        let findings = std::mem::take(&mut body.report.to_mut().findings);
        for (rank, mut finding) in findings.into_iter().enumerate() {
            if self.job.work == Work::Files {
                let rank = (!finding.confident, rank);
                let best = self
                    .ranks
                    .entry(finding.fingerprint.clone())
                    .or_insert((true, usize::MAX));
                if rank < *best {
                    *best = rank;
                    self.findings.insert(finding.fingerprint.clone(), finding);
                }
                continue;
            }
            convert_test_names_to_inputs(&mut finding);
            let mut displaced = None;
            if let Some(store) = store {
                store.identify(&mut finding)?;
                match store.shown(&finding.id, None)? {
                    // Of equal findings the first stays, and it should be the one that `replay` repeats.
                    Some(shown) if shown.replay == finding.replay => {
                        displaced = self.findings.remove(&finding.fingerprint);
                    }
                    None if finding.replay.is_some() => self.without_run.push(finding.id.clone()),
                    _ => {}
                }
            }
            for finding in [finding].into_iter().chain(displaced) {
                merge::insert_or_merge(&mut self.findings, finding);
            }
        }
        if self.counted_shards.insert(attempt.header.shard.index) {
            self.add_tests_and_stats(attempt, body);
        }
        Ok(true)
    }

    /// Makes test names unique: separately launched tests may have the same name, and the second then becomes `NAME #2`.
    fn disambiguate_test_names(&mut self, launch: u32, body: &mut ShardRecordBody<'_>) {
        let report = body.report.to_mut();
        let stored = body.tests.iter_mut().map(|test| &mut test.result);
        let of_tests = report.tests.iter_mut().chain(stored).map(|test| &mut test.name);
        for name in of_tests.chain(report.findings.iter_mut().flat_map(|finding| &mut finding.tests)) {
            let launches = self.launches.entry(name.clone()).or_default();
            // The attempts of one launch follow each other.
            if launches.last() != Some(&launch) {
                launches.push(launch);
            }
            if launches.len() > 1 {
                *name = format!("{name} #{}", launches.len());
            }
        }
    }

    /// Adds the tests, statistics and notices of a shard's best attempt to the totals.
    fn add_tests_and_stats(&mut self, attempt: &ShardAttempt, body: ShardRecordBody<'_>) {
        let (header, report) = (&attempt.header, body.report.into_owned());
        let index = header.shard.index;
        self.intact_shards.extend(attempt.is_store_intact.then_some(index));
        self.interrupted |= header.interrupted;
        if let Some(error) = header.error.clone() {
            self.failed += 1;
            self.own_notices.push(ShardNotice::Failed { index, error }.into());
        }
        if self.counted_shards.len() == 1 {
            self.program = report.program;
        }
        // The shard may have been unable to store some of its results.
        let stored: BTreeSet<&String> = body.tests.iter().map(|test| &test.result.name).collect();
        let unstored = report.tests.iter().filter(|test| !stored.contains(&test.name));
        self.stored_tests
            .extend(unstored.map(|test| StoredTest::without_result(test, 0)));
        let launched = if self.job.is_externally_launched() { index } else { 0 };
        self.tests.extend(
            body.positions
                .into_iter()
                .map(|position| (launched, position))
                .zip(report.tests),
        );
        self.stored_tests.extend(body.tests);
        let mut stats = report.stats;
        for (accepted, unchecked) in stats.baseline.iter_mut().flatten().zip(body.unchecked) {
            accepted.unchecked = unchecked;
        }
        if let (Some(sum), Some(inputs)) = (&mut self.stats.inputs, stats.inputs) {
            (sum.known, sum.hunted) = (sum.known + inputs.known, sum.hunted + inputs.hunted);
        }
        if self.job.work == Work::Seeds {
            keep_larger_candidate_count(&mut self.stats, &mut stats);
        }
        self.stats.take_in(stats);
        self.conditional.extend(body.conditional.iter().map(Notice::to_string));
        for notice in report.notices {
            let position = self.notices.len();
            let entry = self.notices.entry(notice.to_string());
            entry.or_insert((position, notice, Vec::new())).2.push(index);
        }
    }

    /// Returns the result of the merge, and the test results to write to the merged store.
    pub fn into_merge_result(mut self) -> (MergedShards, Vec<StoredTest>) {
        let work = self.job.work;
        let notices = self.all_notices();
        self.stats.concurrency = crate::store::concurrency_of(&self.stored_tests);
        let mut report = Report {
            version: document::VERSION,
            program: self.program,
            findings: Vec::new(),
            stats: self.stats,
            notices,
            tests: self.tests.into_values().collect(),
        };
        if work == Work::Files {
            report.findings = self.findings.into_values().collect();
            report.findings.sort_by_cached_key(|f| self.ranks[&f.fingerprint]);
            // Slices may choose different pairs for one warning of the core.
            let mut causes = BTreeSet::new();
            for finding in report.findings.iter_mut().filter(|finding| finding.confident) {
                finding.confident = causes.insert(finding.cause.clone());
            }
            report.findings.sort_by_cached_key(|finding| !finding.confident);
            for (number, finding) in (1..).zip(&mut report.findings) {
                finding.id = format!("F{number}");
            }
            report.stats.candidates = u32::try_from(report.findings.len()).unwrap_or(u32::MAX);
        } else {
            report.findings = merge::deduplicated_findings(self.findings);
            if work == Work::Tests {
                report.findings.iter_mut().for_each(convert_inputs_to_test_names);
            }
            report.sort();
            report.assign_findings_to_tests();
        }
        let lacking = mark_incomplete_if_missing(self.job.count, &self.intact_shards, &mut report) + self.failed;
        let trouble = match lacking {
            0 if work == Work::Tests && !self.interrupted => {
                let untested = no_test_executed_error(&report.tests).filter(|_| report.findings.is_empty());
                untested.or(tests_not_passed_error(&report.tests))
            }
            0 => None,
            _ => Some(Trouble::ShardsWithoutResult(lacking)),
        };
        if trouble.is_some() && report.stats.remaining.is_empty() {
            report.stats.mark_incomplete(Remaining::Error);
        }
        let positions: HashMap<&str, usize> = report.tests.iter().map(|test| &*test.name).zip(0..).collect();
        self.stored_tests.sort_by_key(|test| positions.get(&*test.result.name));
        let hunt = Hunt {
            interrupted: self.interrupted,
            trouble,
            ..Hunt::of(report)
        };
        (MergedShards { work, hunt }, self.stored_tests)
    }

    /// The merge's own notices, followed by each distinct notice of the shards. One that concerns only some shards' files or inputs names
    /// those shards.
    fn all_notices(&mut self) -> Vec<Notice> {
        let mut notices = std::mem::take(&mut self.own_notices);
        let (work, count) = (self.job.work, self.job.count);
        let without_run: BTreeSet<String> = self.without_run.drain(..).collect();
        notices.extend(without_run.into_iter().map(|id| ShardNotice::NoRun(id).into()));
        notices.extend((work == Work::Files && count > 1).then_some(ShardNotice::Sliced(count).into()));
        let mut of_shards: Vec<_> = self.notices.drain().collect();
        of_shards.sort_by_key(|(_, (position, ..))| *position);
        for (text, (_, notice, shards)) in of_shards {
            let is_of_all = shards.len() >= count as usize;
            match work {
                _ if !is_of_all && self.conditional.contains(&text) => {}
                Work::Files | Work::Inputs if !is_of_all => notices.push(notice.with_shard_prefix(shards)),
                _ => notices.push(notice),
            }
        }
        notices
    }
}

/// Shards of one hunt predict mostly the same candidates, so only those of the shard with the most are counted.
fn keep_larger_candidate_count(sum: &mut Stats, shard: &mut Stats) {
    let smaller = if sum.candidates < shard.candidates { sum } else { shard };
    (smaller.candidates, smaller.causes, smaller.settled) = (0, 0, 0);
}
