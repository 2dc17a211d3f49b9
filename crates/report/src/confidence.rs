//! The default list of a static scan, which has only the confident warnings (those that are probably real races), and the texts that say
//! why a warning is confident or not.

use crate::document::Report;
use crate::finding::Finding;
use crate::notice::Notice;
use crate::words::count;
use std::collections::HashSet;

/// The evidence that a warning of a static scan is a real race.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WarningEvidence {
    /// Real runs of the program (a hunt) proved a race between the warning's two lines.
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

impl WarningEvidence {
    /// The sentence that states this evidence. It is printed first among the reasons of a warning that is probably a real race.
    pub fn text(&self) -> String {
        match self {
            WarningEvidence::Proven => "a hunt proved a race between these lines".into(),
            WarningEvidence::Declared(lock) => {
                format!("it is declared as guarded by `{lock}`, and one side holds no lock")
            }
            WarningEvidence::Outlier(lock, holding, total) => format!("{holding} of {total} accesses hold `{lock}`"),
            WarningEvidence::WritesHold(lock, holding, total) => format!("{holding} of {total} writes hold `{lock}`"),
            WarningEvidence::Polled => {
                "one thread polls the variable while another writes it, and it is not atomic".into()
            }
            WarningEvidence::SeveralWriters => "several threads run this write at the same time".into(),
            WarningEvidence::Unordered => "the two threads run at the same time and do not wait for each other".into(),
            WarningEvidence::SignalHandler => {
                "a signal handler writes a variable that is neither atomic nor volatile".into()
            }
        }
    }
}

/// Why the highest-ranked pair of accesses to a variable or field does not count as a probably real race.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningLowConfidenceReason {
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
    /// Real runs (a hunt) tried to reverse the synchronisation that passes the data between the two lines, and the accesses stayed ordered.
    Tested,
}

impl WarningLowConfidenceReason {
    /// The sentence that says why the warning may be false. It is printed last among the warning's reasons.
    pub fn text(self) -> String {
        let why = match self {
            WarningLowConfidenceReason::NoEvidence => {
                "no locking rule is broken, and the threads may use different objects"
            }
            WarningLowConfidenceReason::Route => {
                "it needs an unresolved indirect call, a long call chain, a failure path, set-up or teardown code, or is marked as intended"
            }
            WarningLowConfidenceReason::SignalHandler => "one side is a signal handler",
            WarningLowConfidenceReason::Threads => "the two threads may never run at the same time",
            WarningLowConfidenceReason::Locks => "both sides may hold a lock that the analysis cannot match",
            WarningLowConfidenceReason::Phase => "one side is initialisation, or comes after a join",
            WarningLowConfidenceReason::Ownership => "the object may belong to one thread at a time",
            WarningLowConfidenceReason::HandOff => {
                "a queue, condition variable or other hand-off may order the accesses"
            }
            WarningLowConfidenceReason::Tested => {
                "a hunt tested the hand-off between these lines, and the accesses stayed ordered"
            }
        };
        format!("not confident: {why}")
    }
}

/// The notice for `scan --with-hunts`, which uses stored results of real runs. It gives the number of stored findings, and how many of
/// their proven races, pairs shown to be ordered, and indirect calls match the scanned program.
pub fn stored_evidence_match_notice(findings: usize, proven: usize, ordered: usize, calls: usize) -> Notice {
    Notice::Text(format!(
        "the store has {}; this program matches {}, {} and {}",
        count(findings as u64, "finding"),
        count(proven as u64, "proven race"),
        count(ordered as u64, "tested hand-off"),
        count(calls as u64, "indirect call"),
    ))
}

impl Report {
    /// A copy of a static scan's report with only the warnings that are probably real, each with the other pairs on its variable or field.
    /// A notice counts the warnings left out.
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
