//! The tables of the corpus benchmark: the bugs that each tool finds within a given CPU time for each test.
//!
//! A cell has the median over the seeds, and their range if they differ. For a peer (a tool that deadheat is compared with), the stored
//! trials take the place of seeds.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::labelling::PEER_SECONDS;
use super::labels::Bug;
use super::mutant::operator_of;
use super::peer::{Peer, TRIALS};
use super::project::Language;
use super::score::{Outcome, Outcomes};
use super::suite::Effort;

const SECONDS: [f64; 6] = [0.05, 0.1, 0.2, 0.5, 1.0, PEER_SECONDS];
/// A bug is hard if the default effort needs more schedules than this.
const FEW_SCHEDULES: u32 = 10;

/// A bug of the corpus, with its project and the index of its results.
pub struct Row<'a> {
    pub project: &'a str,
    pub language: Language,
    pub bug: &'a Bug,
    /// The index of the bug in each list of outcomes.
    pub index: usize,
}

/// One count for each seed. It is displayed as the median, with the range if the counts differ.
#[derive(Debug, PartialEq, Eq)]
struct Spread(Vec<usize>);

impl fmt::Display for Spread {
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
pub struct Score<'a> {
    pub rows: Vec<&'a Row<'a>>,
    pub seeds: &'a [Outcomes],
}

/// A Markdown table.
pub fn table(head: &[String], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let line = |cells: &[String]| format!("| {} |\n", cells.join(" | "));
    let rule = format!("|---{}|\n", "|---:".repeat(head.len() - 1));
    line(head) + &rule + &rows.into_iter().map(|row| line(&row)).collect::<String>()
}

/// The CPU seconds and the number of runs that a comparison tool needed to find the bug in trial `number`. `None` if it missed the bug.
fn trial(row: &Row<'_>, peer: Peer, number: usize) -> Option<(f64, u32)> {
    row.bug.trials.get(&peer)?.get(number).copied()?
}

/// The CPU seconds that both tools get for a bug: deadheat's cost for its test, up to the time limit of the other tools' trials.
fn equal_time(outcome: &Outcome) -> f64 {
    outcome.price.min(PEER_SECONDS)
}

fn is_found_within(outcome: &Outcome, seconds: f64) -> bool {
    outcome.is_found && outcome.hunt.cpu_to_finding <= seconds
}

impl<'a> Score<'a> {
    /// The score of the bugs that satisfy a condition.
    pub fn part(&self, is_in: impl Fn(&Row<'_>) -> bool) -> Score<'a> {
        Score {
            rows: self.rows.iter().copied().filter(|row| is_in(row)).collect(),
            seeds: self.seeds,
        }
    }

    fn efforts(&self) -> impl Iterator<Item = Effort> + '_ {
        self.seeds[0].keys().copied()
    }

    fn count_trials(&self, peer: Peer, counts: impl Fn(Option<(f64, u32)>) -> bool) -> Spread {
        let count = |number| self.rows.iter().filter(|row| counts(trial(row, peer, number))).count();
        let trials = self.rows.first().map_or(0, |row| peer.trials(row.language));
        Spread((0..trials).map(count).collect())
    }

    /// For each seed, the number of bugs whose outcome satisfies `counts`. That predicate also gets the number of the comparison tool's
    /// trial that is paired with the seed.
    fn count_outcomes(&self, effort: Effort, counts: impl Fn(&Row<'_>, &Outcome, usize) -> bool) -> Spread {
        let count = |(number, seed): (usize, &Outcomes)| {
            let counted = |row: &&&Row<'_>| counts(row, &seed[&effort][row.index], number % TRIALS);
            self.rows.iter().filter(counted).count()
        };
        Spread(self.seeds.iter().enumerate().map(count).collect())
    }

    /// The number of bugs that deadheat misses, and the number that the strongest comparison tool misses with the same CPU time.
    fn misses_at_equal_time(&self, effort: Effort) -> [Spread; 2] {
        [
            self.count_outcomes(effort, |_, outcome, _| !is_found_within(outcome, equal_time(outcome))),
            self.count_outcomes(effort, |row, outcome, number| {
                let found = trial(row, Peer::strongest(row.language), number);
                found.is_none_or(|(seconds, _)| seconds > equal_time(outcome))
            }),
        ]
    }

    fn mean_cpu(&self, effort: Effort) -> f64 {
        let of_seed = |seed: &Outcomes| self.rows.iter().map(|row| seed[&effort][row.index].price).sum::<f64>();
        self.seeds.iter().map(of_seed).sum::<f64>() / (self.seeds.len() * self.rows.len()) as f64
    }

    /// A table of the bugs that each tool finds within each CPU time. All bugs must have trials of these `peers`, the comparison tools.
    pub fn curve(&self, peers: &[Peer]) -> String {
        let line = |title: &str, of_peer: &dyn Fn(Peer) -> String, of_effort: &dyn Fn(Effort) -> String| {
            let cells = peers.iter().copied().map(of_peer).chain(self.efforts().map(of_effort));
            Vec::from_iter([title.to_owned()].into_iter().chain(cells))
        };
        let found = |effort, is_in: &dyn Fn(&Outcome) -> bool| {
            let counts = self.count_outcomes(effort, |_, outcome, _| outcome.is_found && is_in(outcome));
            counts.to_string()
        };
        let within = |limit: f64| {
            line(
                &format!("{limit} s"),
                &|peer| {
                    self.count_trials(peer, |trial| trial.is_some_and(|(seconds, _)| seconds <= limit))
                        .to_string()
                },
                &|effort| found(effort, &|outcome| is_found_within(outcome, limit)),
            )
        };
        let first = line(
            "the first run",
            &|peer| {
                self.count_trials(peer, |trial| trial.is_some_and(|(_, runs)| runs == 1))
                    .to_string()
            },
            &|effort| found(effort, &|outcome| outcome.hunt.schedules_to_finding <= 1),
        );
        let whole = line("the whole effort", &|_| String::new(), &|effort| {
            found(effort, &|_| true)
        });
        let head = line("found within", &|peer| peer.title().into(), &|effort| {
            effort.title().into()
        });
        table(&head, [first].into_iter().chain(SECONDS.map(within)).chain([whole]))
    }

    /// A table of the bugs that each effort misses, beside those that the comparison tool `peer` misses with the same CPU time.
    pub fn comparison(&self, peer: Peer) -> String {
        let head = [
            "effort",
            "CPU seconds a test",
            "deadheat misses",
            &format!("{} with that time", peer.title()),
        ];
        let line = |effort: Effort| {
            let [own, peers] = self.misses_at_equal_time(effort).map(|misses| misses.to_string());
            vec![
                effort.title().into(),
                format!("{:.2}", self.mean_cpu(effort)),
                own,
                peers,
            ]
        };
        table(&head.map(String::from), self.efforts().map(line))
    }

    /// A table of the bugs that one effort and the strongest comparison tool miss at equal CPU time, for each group of bugs.
    fn by_group(&self, title: &str, effort: Effort, group_of: for<'r> fn(&'r Row<'_>) -> &'r str) -> String {
        let mut sizes = BTreeMap::<&str, usize>::new();
        self.rows
            .iter()
            .for_each(|row| *sizes.entry(group_of(row)).or_default() += 1);
        let line = |(name, size): (&str, usize)| {
            let group = self.part(|row| group_of(row) == name);
            let [own, peers] = group.misses_at_equal_time(effort).map(|misses| misses.to_string());
            vec![
                name.into(),
                size.to_string(),
                format!("{:.2}", group.mean_cpu(effort)),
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
        table(&head.map(String::from), sizes.into_iter().map(line))
    }

    /// Two tables of the bugs that an effort misses: by mutation operator and by project.
    pub fn details(&self, effort: Effort) -> String {
        let operators = self.by_group("operator", effort, |row| operator_of(&row.bug.mutant));
        operators + "\n" + &self.by_group("project", effort, |row| row.project)
    }

    /// The number of bugs that an effort misses, or finds only after many schedules.
    pub fn hard_bugs(&self, effort: Effort) -> String {
        let is_hard = |outcome: &Outcome| !outcome.is_found || outcome.hunt.schedules_to_finding > FEW_SCHEDULES;
        let count = self.count_outcomes(effort, |_, outcome, _| is_hard(outcome));
        format!("{count} bugs need more than {FEW_SCHEDULES} schedules, or are missed.")
    }

    /// For each effort and seed, a hash of the set of bugs that it found. Two scores can be compared without listing their misses.
    pub fn digests(&self) -> String {
        let digest = |outcomes: &[Outcome]| {
            let mut hasher = DefaultHasher::new();
            outcomes.iter().for_each(|outcome| outcome.is_found.hash(&mut hasher));
            format!(" {:08x}", hasher.finish() as u32)
        };
        let of_effort = |effort: Effort| {
            let digests: String = self.seeds.iter().map(|seed| digest(&seed[&effort])).collect();
            effort.title().to_owned() + &digests
        };
        format!(
            "The sets of found bugs: {}.",
            Vec::from_iter(self.efforts().map(of_effort)).join("; ")
        )
    }
}

#[cfg(test)]
mod tests {
    use super::super::labels::{Tool, Trial};
    use super::super::suite::Hunt;
    use super::*;

    fn bug(trials: [Trial; TRIALS]) -> Bug {
        Bug {
            mutant: "gap:a.c:1:1".into(),
            test: "test".into(),
            shown_by: Tool::Deadheat,
            trials: [(Peer::Tsan23, trials.into())].into(),
        }
    }

    fn outcome(cpu: f64, found_after: Option<(f64, u32)>) -> Outcome {
        let (cpu_to_finding, schedules_to_finding) = found_after.unwrap_or_default();
        Outcome {
            is_found: found_after.is_some(),
            price: cpu,
            hunt: Hunt {
                cpu,
                cpu_to_finding,
                schedules_to_finding,
                ..Hunt::default()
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
        let rows = Vec::from_iter(bugs.iter().enumerate().map(|(index, bug)| Row {
            project: "pool",
            language: Language::C,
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
        let seeds = [Outcomes::from([(Effort::Default, outcomes)])];
        let score = Score {
            rows: rows.iter().collect(),
            seeds: &seeds,
        };
        let curve = "\
            | found within | TSan 23 | default |\n|---|---:|---:|\n| the first run | 1 | 1 |\n| 0.05 s | 1 | 0 |\n| 0.1 s | 1 | 1 |\n\
            | 0.2 s | 1 (1–2) | 1 |\n| 0.5 s | 2 (1–2) | 2 |\n| 1 s | 2 (1–2) | 2 |\n| 2 s | 3 (2–3) | 2 |\n| the whole effort |  | 3 |\n";
        assert_eq!(score.curve(&[Peer::Tsan23]), curve);
        assert!(score.comparison(Peer::Tsan23).ends_with("| default | 1.00 | 2 | 2 |\n"));
        assert!(score.hard_bugs(Effort::Default).starts_with("2 bugs"));
    }
}
