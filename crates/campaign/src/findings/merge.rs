//! Findings under several inputs as one list.

use crate::findings::bad_end;
use deadheat_model::Verdict;
use deadheat_report::Finding;
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// The findings under several inputs, each once.
pub fn united(findings: impl IntoIterator<Item = Finding>) -> Vec<Finding> {
    let mut all = BTreeMap::new();
    findings.into_iter().for_each(|finding| add(&mut all, finding));
    each_once(all)
}

/// Without the bad ends that are the harm of a race which their input has too, though another input showed it.
pub fn each_once(all: BTreeMap<String, Finding>) -> Vec<Finding> {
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

/// Adds a finding to those known by their fingerprints.
pub fn add(all: &mut BTreeMap<String, Finding>, mut finding: Finding) {
    if let Some(known) = all
        .get(&finding.fingerprint)
        .filter(|known| known.verdict > Verdict::Suspected)
    {
        finding.separate_from(known);
    }
    if let Some(known) = all.remove(&finding.fingerprint) {
        finding = merged(known, finding);
    }
    all.insert(finding.fingerprint.clone(), finding);
}

/// The stronger verdict stands. Of equal ones, the first that has a story does. The other input is noted, unless it has only predicted
/// what this one has shown: its own threads may well order the accesses.
fn merged(first: Finding, second: Finding) -> Finding {
    let is_shown = |finding: &Finding| finding.counts_as() > Verdict::Suspected || finding.unproven.is_some();
    let rank = |finding: &Finding| {
        (
            finding.verdict,
            finding.counts_as(),
            is_shown(finding),
            finding.story.is_some(),
        )
    };
    let (mut better, other) = if rank(&first) >= rank(&second) {
        (first, second)
    } else {
        (second, first)
    };
    if is_shown(&better) && !is_shown(&other) {
        return better;
    }
    better.inputs.extend(other.input.map(|input| input.id));
    better.inputs.extend(other.inputs);
    better.channel = better.channel.or(other.channel);
    if let (Some(origin), Some(other)) = (&mut better.origin, other.origin) {
        origin.commands.extend(other.commands);
    }
    better
}

/// A finding that names each input once.
fn tidied(mut finding: Finding) -> Finding {
    let mut named: HashSet<String> = finding.input.iter().map(|own| own.id.clone()).collect();
    finding.inputs.retain(|id| named.insert(id.clone()));
    finding
}

/// Takes out the warnings that one input left suspected, and whose lines another has shown to race.
pub fn leave_out_proven(findings: &mut Vec<Finding>) {
    let lines =
        |f: &Finding| -> BTreeSet<(String, u32)> { f.accesses.iter().map(|a| (a.file.clone(), a.line)).collect() };
    let shown = findings
        .iter()
        .filter(|f| f.verdict > Verdict::Suspected && !f.accesses.is_empty());
    let shown: BTreeSet<_> = shown.map(lines).collect();
    findings.retain(|f| f.verdict > Verdict::Suspected || !shown.contains(&lines(f)));
}
