//! The default list of a static scan, which has only the confident warnings, and the texts that say why a warning is confident or not.

use crate::document::Report;
use crate::finding::Finding;
use crate::notice::Notice;
use crate::words::count;
use std::collections::HashSet;

/// The evidence that a warning of a static scan is a real race.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Support {
    /// A hunt proved a race between the warning's two lines.
    Proven,
    /// An annotation declares that this lock guards the data, and one access holds no lock.
    Declared(String),
    /// Other accesses hold a lock: its name, the number of source lines that hold it, and the number of all lines that access the data.
    Outlier(String, usize, usize),
    /// Other writes hold a lock: its name, the number of writing source lines that hold it, and the number of all writing lines.
    WritesHold(String, usize, usize),
    /// The variable is volatile, or one thread polls it, while another thread writes it.
    Polled,
    /// Several threads run the same write at the same time.
    SeveralWriters,
    /// The two threads run at the same time and do not wait for each other.
    Unordered,
    /// A signal handler writes a variable that is neither atomic nor volatile.
    SignalHandler,
}

impl Support {
    /// The sentence for this evidence, which is printed first among a confident warning's reasons.
    pub fn text(&self) -> String {
        match self {
            Support::Proven => "a hunt proved a race between these lines".into(),
            Support::Declared(lock) => format!("it is declared as guarded by `{lock}`, and one side holds no lock"),
            Support::Outlier(lock, holding, total) => format!("{holding} of {total} accesses hold `{lock}`"),
            Support::WritesHold(lock, holding, total) => format!("{holding} of {total} writes hold `{lock}`"),
            Support::Polled => "one thread polls the variable while another writes it, and it is not atomic".into(),
            Support::SeveralWriters => "several threads run this write at the same time".into(),
            Support::Unordered => "the two threads run at the same time and do not wait for each other".into(),
            Support::SignalHandler => "a signal handler writes a variable that is neither atomic nor volatile".into(),
        }
    }
}

/// Why the best pair of accesses to a variable or field is not a confident warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objection {
    /// No locking rule is broken, and the threads may use different objects.
    NoEvidence,
    /// The call chain to an access is doubtful, or the race is marked as intended.
    Route,
    /// One of the two accesses is in a signal handler.
    SignalHandler,
    /// The two threads may never run at the same time.
    Threads,
    /// Both accesses may hold a lock that the analysis cannot match.
    Locks,
    /// One access is initialisation, or comes after a join.
    Phase,
    /// The object may have one owner at a time.
    Ownership,
    /// Synchronisation without a common lock, such as a queue or condition variable, may order the accesses.
    HandOff,
    /// A hunt tested the hand-off between the two lines, and the accesses stayed ordered.
    Tested,
}

impl Objection {
    /// The sentence for this objection, which is printed last among a warning's reasons.
    pub fn text(self) -> String {
        let why = match self {
            Objection::NoEvidence => "no locking rule is broken, and the threads may use different objects",
            Objection::Route => {
                "it needs an unresolved indirect call, a long call chain, a failure path, set-up or teardown code, or is marked as intended"
            }
            Objection::SignalHandler => "one side is a signal handler",
            Objection::Threads => "the two threads may never run at the same time",
            Objection::Locks => "both sides may hold a lock that the analysis cannot match",
            Objection::Phase => "one side is initialisation, or comes after a join",
            Objection::Ownership => "the object may belong to one thread at a time",
            Objection::HandOff => "a queue, condition variable or other hand-off may order the accesses",
            Objection::Tested => "a hunt tested the hand-off between these lines, and the accesses stayed ordered",
        };
        format!("not confident: {why}")
    }
}

/// The notice of `--with-hunts`: the number of stored findings, and how many proven races, tested hand-offs and indirect calls from them
/// match the program.
pub fn hunts_used(findings: usize, proven: usize, ordered: usize, calls: usize) -> Notice {
    Notice::Text(format!(
        "the store has {}; this program matches {}, {} and {}",
        count(findings as u64, "finding"),
        count(proven as u64, "proven race"),
        count(ordered as u64, "tested hand-off"),
        count(calls as u64, "indirect call"),
    ))
}

impl Report {
    /// The confident warnings, each with the other pairs on its variable or field, and a notice that counts the rest.
    pub fn default_list(&self) -> Report {
        let confident = self.findings.iter().filter(|finding| finding.confident);
        let causes: HashSet<&str> = confident.map(Finding::cause_or_id).collect();
        let (listed, rest): (Vec<&Finding>, Vec<&Finding>) = self
            .findings
            .iter()
            .partition(|finding| causes.contains(finding.cause_or_id()));
        let rest: HashSet<&str> = rest.into_iter().map(Finding::cause_or_id).collect();
        let mut notices = self.notices.clone();
        if !rest.is_empty() {
            let rest = count(rest.len() as u64, "more warning");
            notices.insert(0, Notice::Text(format!("{rest} with less evidence (--all lists them)")));
        }
        Report {
            version: self.version,
            program: self.program.clone(),
            findings: listed.into_iter().cloned().collect(),
            stats: self.stats.clone(),
            notices,
            tests: self.tests.clone(),
        }
    }
}
