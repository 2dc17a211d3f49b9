//! The tables of the corpus benchmark: the bugs that each tool finds within a given CPU time for each test.
//!
//! A cell has the median over the seeds, and their range if they differ. For a peer (a tool that deadheat is compared with), the stored
//! trials take the place of seeds.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::labelling::MAX_PEER_TOOL_CPU_SECONDS;
use super::labels::CorpusBug;
use super::mutant::operator_from_mutant_name;
use super::peer::{PeerTool, TRIALS_OF_STRONGEST_PEER};
use super::project::ProjectLanguage;
use super::score::{BugOutcomesByEffort, BugSearchOutcome};
use super::suite::Effort;

const CPU_SECONDS_THRESHOLDS: [f64; 6] = [0.05, 0.1, 0.2, 0.5, 1.0, MAX_PEER_TOOL_CPU_SECONDS];
/// A bug counts as hard if deadheat, at its default effort level, needs more schedules than this to find it.
const MAX_SCHEDULES_FOR_EASY_BUG: u32 = 10;

/// A bug of the corpus, with its project and the index of its results.
pub struct ScoredBug<'a> {
    pub project: &'a str,
    pub language: ProjectLanguage,
    pub bug: &'a CorpusBug,
    /// The index of this bug in each list of deadheat's results, of which there is one for each seed and effort level.
    pub index: usize,
}

/// One count for each seed. It is displayed as the median, with the range if the counts differ.
#[derive(Debug, PartialEq, Eq)]
struct BugCountsPerSeed(Vec<usize>);

impl fmt::Display for BugCountsPerSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut counts = self.0.clone();
        counts.sort_unstable();
        match counts[..] {
            [] => Ok(()),
            [low, .., high] if low != high => write!(f, "{} ({low}–{high})", counts[(counts.len() - 1) / 2]),
            [count, ..] => write!(f, "{count}"),
        }
    }
}

/// A set of bugs, and deadheat's outcomes on them for each seed, from which the tables are computed.
pub struct BugSetResults<'a> {
    pub rows: Vec<&'a ScoredBug<'a>>,
    pub seeds: &'a [BugOutcomesByEffort],
}

/// Formats a Markdown table with this header and these rows.
pub fn format_markdown_table(head: &[String], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let line = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let rule = format!("|---{}|\n", "|---:".repeat(head.len() - 1));
    line(head) + &rule + &rows.into_iter().map(|row| line(&row)).collect::<String>()
}

/// The CPU seconds and the number of runs that a comparison tool needed to find the bug in trial `number`. `None` if it missed the bug.
fn peer_trial_result(row: &ScoredBug<'_>, peer: PeerTool, number: usize) -> Option<(f64, u32)> {
    row.bug.trials.get(&peer)?.get(number).copied()?
}

/// The CPU seconds that deadheat and a comparison tool each get for a bug, so that they are compared fairly: what deadheat spends on the
/// bug's test, up to the time limit of the other tools.
fn equal_cpu_budget_seconds(outcome: &BugSearchOutcome) -> f64 {
    outcome.charged_cpu_seconds.min(MAX_PEER_TOOL_CPU_SECONDS)
}

fn is_found_within(outcome: &BugSearchOutcome, seconds: f64) -> bool {
    outcome.is_found && outcome.hunt.cpu_to_finding <= seconds
}

impl<'a> BugSetResults<'a> {
    /// The results for only those bugs that satisfy `is_in`.
    pub fn filter_bugs(&self, is_in: impl Fn(&ScoredBug<'_>) -> bool) -> BugSetResults<'a> {
        BugSetResults {
            rows: self.rows.iter().copied().filter(|row| is_in(row)).collect(),
            seeds: self.seeds,
        }
    }

    fn scored_effort_levels(&self) -> impl Iterator<Item = Effort> + '_ {
        self.seeds[0].keys().copied()
    }

    fn count_bugs_per_peer_trial(
        &self,
        peer: PeerTool,
        counts: impl Fn(Option<(f64, u32)>) -> bool,
    ) -> BugCountsPerSeed {
        let count = |number| {
            self.rows
                .iter()
                .filter(|row| counts(peer_trial_result(row, peer, number)))
                .count()
        };
        let trials = self.rows.first().map_or(0, |row| peer.trials_per_bug(row.language));
        BugCountsPerSeed((0..trials).map(count).collect())
    }

    /// For each seed, the number of bugs whose outcome satisfies `counts`. That predicate also gets the number of the comparison tool's
    /// trial that is paired with the seed.
    fn count_bugs_per_seed(
        &self,
        effort: Effort,
        counts: impl Fn(&ScoredBug<'_>, &BugSearchOutcome, usize) -> bool,
    ) -> BugCountsPerSeed {
        let count = |(number, seed): (usize, &BugOutcomesByEffort)| {
            let counted =
                |row: &&&ScoredBug<'_>| counts(row, &seed[&effort][row.index], number % TRIALS_OF_STRONGEST_PEER);
            self.rows.iter().filter(counted).count()
        };
        BugCountsPerSeed(self.seeds.iter().enumerate().map(count).collect())
    }

    /// The number of bugs that deadheat misses, and the number that the strongest comparison tool misses with the same CPU time.
    fn missed_bugs_at_equal_cpu_time(&self, effort: Effort) -> [BugCountsPerSeed; 2] {
        [
            self.count_bugs_per_seed(effort, |_, outcome, _| {
                !is_found_within(outcome, equal_cpu_budget_seconds(outcome))
            }),
            self.count_bugs_per_seed(effort, |row, outcome, number| {
                let found = peer_trial_result(row, PeerTool::strongest_for_language(row.language), number);
                found.is_none_or(|(seconds, _)| seconds > equal_cpu_budget_seconds(outcome))
            }),
        ]
    }

    fn mean_cpu_seconds_per_test(&self, effort: Effort) -> f64 {
        let of_seed = |seed: &BugOutcomesByEffort| {
            self.rows
                .iter()
                .map(|row| seed[&effort][row.index].charged_cpu_seconds)
                .sum::<f64>()
        };
        self.seeds.iter().map(of_seed).sum::<f64>() / (self.seeds.len() * self.rows.len()) as f64
    }

    /// A table of the bugs that each tool finds within each CPU time. All bugs must have trials of these `peers`, the comparison tools.
    pub fn found_within_time_table(&self, peers: &[PeerTool]) -> String {
        let line = |title: &str, of_peer: &dyn Fn(PeerTool) -> String, of_effort: &dyn Fn(Effort) -> String| {
            let cells = peers
                .iter()
                .copied()
                .map(of_peer)
                .chain(self.scored_effort_levels().map(of_effort));
            Vec::from_iter([title.to_owned()].into_iter().chain(cells))
        };
        let found = |effort, is_in: &dyn Fn(&BugSearchOutcome) -> bool| {
            let counts = self.count_bugs_per_seed(effort, |_, outcome, _| outcome.is_found && is_in(outcome));
            counts.to_string()
        };
        let within = |limit: f64| {
            line(
                &format!("{limit} s"),
                &|peer| {
                    self.count_bugs_per_peer_trial(peer, |trial| trial.is_some_and(|(seconds, _)| seconds <= limit))
                        .to_string()
                },
                &|effort| found(effort, &|outcome| is_found_within(outcome, limit)),
            )
        };
        let first = line(
            "the first run",
            &|peer| {
                self.count_bugs_per_peer_trial(peer, |trial| trial.is_some_and(|(_, runs)| runs == 1))
                    .to_string()
            },
            &|effort| found(effort, &|outcome| outcome.hunt.schedules_to_finding <= 1),
        );
        let whole = line("the whole effort", &|_| String::new(), &|effort| {
            found(effort, &|_| true)
        });
        let head = line("found within", &|peer| peer.column_heading().into(), &|effort| {
            effort.display_name().into()
        });
        format_markdown_table(
            &head,
            [first]
                .into_iter()
                .chain(CPU_SECONDS_THRESHOLDS.map(within))
                .chain([whole]),
        )
    }

    /// A table of the bugs that deadheat misses at each effort level, beside those that the comparison tool `peer` misses with the same CPU
    /// time.
    pub fn missed_bugs_comparison_table(&self, peer: PeerTool) -> String {
        let head = [
            "effort",
            "CPU seconds a test",
            "deadheat misses",
            &format!("{} with that time", peer.column_heading()),
        ];
        let line = |effort: Effort| {
            let [own, peers] = self
                .missed_bugs_at_equal_cpu_time(effort)
                .map(|misses| misses.to_string());
            vec![
                effort.display_name().into(),
                format!("{:.2}", self.mean_cpu_seconds_per_test(effort)),
                own,
                peers,
            ]
        };
        format_markdown_table(&head.map(String::from), self.scored_effort_levels().map(line))
    }

    /// A table of the bugs that deadheat, at this effort level, and the strongest comparison tool miss with equal CPU time, for each group
    /// of bugs.
    fn missed_bugs_by_group_table(
        &self,
        title: &str,
        effort: Effort,
        group_of: for<'r> fn(&'r ScoredBug<'_>) -> &'r str,
    ) -> String {
        let mut sizes = BTreeMap::<&str, usize>::new();
        self.rows
            .iter()
            .for_each(|row| *sizes.entry(group_of(row)).or_default() += 1);
        let line = |(name, size): (&str, usize)| {
            let group = self.filter_bugs(|row| group_of(row) == name);
            let [own, peers] = group
                .missed_bugs_at_equal_cpu_time(effort)
                .map(|misses| misses.to_string());
            vec![
                name.into(),
                size.to_string(),
                format!("{:.2}", group.mean_cpu_seconds_per_test(effort)),
                own,
                peers,
            ]
        };
        let head = [
            title,
            "bugs",
            "CPU seconds a test",
            "deadheat misses",
            "the strongest peer with that time",
        ];
        format_markdown_table(&head.map(String::from), sizes.into_iter().map(line))
    }

    /// Two tables of the bugs that deadheat misses at this effort level: by mutation operator and by project.
    pub fn operator_and_project_tables(&self, effort: Effort) -> String {
        let operators =
            self.missed_bugs_by_group_table("operator", effort, |row| operator_from_mutant_name(&row.bug.mutant));
        operators + "\n" + &self.missed_bugs_by_group_table("project", effort, |row| row.project)
    }

    /// A sentence with the number of bugs that deadheat, at this effort level, misses or finds only after many schedules.
    pub fn describe_hard_bug_count(&self, effort: Effort) -> String {
        let is_hard = |outcome: &BugSearchOutcome| {
            !outcome.is_found || outcome.hunt.schedules_to_finding > MAX_SCHEDULES_FOR_EASY_BUG
        };
        let count = self.count_bugs_per_seed(effort, |_, outcome, _| is_hard(outcome));
        format!("{count} bugs need more than {MAX_SCHEDULES_FOR_EASY_BUG} schedules, or are missed.")
    }

    /// A line with a hash of the set of found bugs, for each effort level and seed. With it, two benchmark results can be compared without
    /// listing the missed bugs.
    pub fn format_found_bug_hashes(&self) -> String {
        let digest = |outcomes: &[BugSearchOutcome]| {
            let mut hasher = DefaultHasher::new();
            outcomes.iter().for_each(|outcome| outcome.is_found.hash(&mut hasher));
            format!(" {:08x}", hasher.finish() as u32)
        };
        let of_effort = |effort: Effort| {
            let digests: String = self.seeds.iter().map(|seed| digest(&seed[&effort])).collect();
            effort.display_name().to_owned() + &digests
        };
        format!(
            "The sets of found bugs: {}.",
            Vec::from_iter(self.scored_effort_levels().map(of_effort)).join("; ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::super::labels::{BugFindingTool, PeerTrialResult};
    use super::super::suite::DeadheatTestResult;
    use super::*;

    fn bug(trials: [PeerTrialResult; TRIALS_OF_STRONGEST_PEER]) -> CorpusBug {
        CorpusBug {
            mutant: "gap:a.c:1:1".into(),
            test: "test".into(),
            shown_by: BugFindingTool::Deadheat,
            trials: [(PeerTool::Tsan23, trials.into())].into(),
        }
    }

    fn outcome(cpu: f64, found_after: Option<(f64, u32)>) -> BugSearchOutcome {
        let (cpu_to_finding, schedules_to_finding) = found_after.unwrap_or_default();
        BugSearchOutcome {
            is_found: found_after.is_some(),
            charged_cpu_seconds: cpu,
            hunt: DeadheatTestResult {
                cpu,
                cpu_to_finding,
                schedules_to_finding,
                ..DeadheatTestResult::default()
            },
        }
    }

    #[test]
    fn the_tables_count_bugs_by_their_time_and_give_both_tools_the_same() {
        let bugs = [
            bug([Some((0.02, 1)); 3]),
            bug([Some((0.4, 20)), Some((0.15, 7)), None]),
            bug([None; 3]),
            bug([Some((1.5, 90)); 3]),
        ];
        let rows = Vec::from_iter(bugs.iter().enumerate().map(|(index, bug)| ScoredBug {
            project: "pool",
            language: ProjectLanguage::C,
            bug,
            index,
        }));
        // The last bug is proven only after the peers' limit, so it is a miss in the comparison.
        let outcomes = vec![
            outcome(0.3, Some((0.08, 1))),
            outcome(0.3, None),
            outcome(0.4, Some((0.3, 25))),
            outcome(3.0, Some((2.5, 4))),
        ];
        let seeds = [BugOutcomesByEffort::from([(Effort::Default, outcomes)])];
        let score = BugSetResults {
            rows: rows.iter().collect(),
            seeds: &seeds,
        };
        let curve = "\
            | found within | TSan 23 | default |\n|---|---:|---:|\n| the first run | 1 | 1 |\n| 0.05 s | 1 | 0 |\n| 0.1 s | 1 | 1 |\n\
            | 0.2 s | 1 (1–2) | 1 |\n| 0.5 s | 2 (1–2) | 2 |\n| 1 s | 2 (1–2) | 2 |\n| 2 s | 3 (2–3) | 2 |\n| the whole effort |  | 3 |\n";
        assert_eq!(score.found_within_time_table(&[PeerTool::Tsan23]), curve);
        assert!(
            score
                .missed_bugs_comparison_table(PeerTool::Tsan23)
                .ends_with("| default | 1.00 | 2 | 2 |\n")
        );
        assert!(score.describe_hard_bug_count(Effort::Default).starts_with("2 bugs"));
    }
}
