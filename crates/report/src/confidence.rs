//! The default list of a scan: the confident warnings, and the words for what makes them so.

use crate::document::Report;
use crate::finding::Finding;
use crate::notice::Notice;
use crate::words::count;
use std::collections::HashSet;

/// What speaks for a warning of a scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Support {
    /// A hunt proved a race between its lines.
    Proven,
    /// An annotation names this lock.
    Declared(String),
    /// So many of so many source lines hold this lock.
    Outlier(String, usize, usize),
    /// The same, of the lines that write.
    WritesHold(String, usize, usize),
    /// A volatile or polled variable.
    Polled,
    /// Threads that run the same code.
    SeveralWriters,
    /// Threads that do not wait for each other.
    Unordered,
    /// A signal handler's write.
    SignalHandler,
}

impl Support {
    /// The first of a confident warning's reasons.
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

/// Why the best pair on a variable or field is not confident.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objection {
    /// Nothing speaks for it.
    NoEvidence,
    /// Its call chains are doubtful.
    Route,
    /// One side is a signal handler.
    SignalHandler,
    /// The threads may be alternatives.
    Threads,
    /// Some locks are unknown.
    Locks,
    /// One side is set-up or clean-up.
    Phase,
    /// The object may have one owner at a time.
    Ownership,
    /// Synchronisation without a common lock may order it.
    HandOff,
    /// A hunt found it ordered.
    Tested,
}

impl Objection {
    /// The last of a warning's reasons.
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

/// The notice of `--with-hunts`: the findings in the store, and what of them matches the program.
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
