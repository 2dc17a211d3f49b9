//! Merges the findings of several inputs into one list.

use crate::findings::bad_end;
use deadheat_model::Verdict;
use deadheat_report::Finding;
use std::collections::{BTreeMap, BTreeSet, HashSet};

/// Merges the findings of several inputs, so that each appears once.
pub fn united(findings: impl IntoIterator<Item = Finding>) -> Vec<Finding> {
    let mut all = BTreeMap::new();
    findings
        .into_iter()
        .for_each(|finding| insert_or_merge(&mut all, finding));
    deduplicated_findings(all)
}

/// Turns the merged findings into a list. Drops a failure that is attributed to a race with the verdict `harmful`, if every input that
/// shows the failure also shows the race, even if the race got that verdict with another input.
pub fn deduplicated_findings(all: BTreeMap<String, Finding>) -> Vec<Finding> {
    let mut all: Vec<Finding> = all.into_values().map(without_duplicate_inputs).collect();
    let harms = |f: &&Finding| f.verdict == Verdict::Harmful && !f.accesses.is_empty();
    let races: Vec<Finding> = all.iter().filter(harms).cloned().collect();
    let inputs = |finding: &Finding| HashSet::<String>::from_iter(demonstrating_input_ids(finding).cloned());
    let is_of = |end: &Finding, race: &Finding| {
        bad_end::is_laid(end, std::slice::from_ref(race)) && inputs(end).is_subset(&inputs(race))
    };
    all.retain(|end| !(bad_end::is_mere_end(end) && races.iter().any(|race| is_of(end, race))));
    all
}

/// The ids of the inputs with which the finding was demonstrated or, for an unproven finding, of all inputs with which it was predicted.
pub(crate) fn demonstrating_input_ids(finding: &Finding) -> impl Iterator<Item = &String> {
    let all = finding.input.iter().map(|own| &own.id).chain(&finding.inputs);
    all.filter(|id| !finding.predicting_inputs.contains(*id))
}

/// Adds a finding to a map keyed by fingerprint, merging it with an existing entry for the same bug.
pub fn insert_or_merge(all: &mut BTreeMap<String, Finding>, mut finding: Finding) {
    if let Some(known) = all
        .get(&finding.fingerprint)
        .filter(|known| known.verdict > Verdict::Suspected)
    {
        finding.separate_from(known);
    }
    if let Some(known) = all.remove(&finding.fingerprint) {
        finding = merge_two_findings(known, finding);
    }
    all.insert(finding.fingerprint.clone(), finding);
}

/// Merges two findings of one bug. Keeps the stronger verdict or, on a tie, the first with a trace, and adds the other's inputs.
fn merge_two_findings(first: Finding, second: Finding) -> Finding {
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
    let others = Vec::from_iter(other.input.iter().map(|input| &input.id).chain(&other.inputs).cloned());
    if is_shown(&better) && !is_shown(&other) {
        let is_predicting = |id: &&String| demonstrating_input_ids(&better).all(|showing| showing != *id);
        let predicting = Vec::from_iter(others.iter().filter(is_predicting).cloned());
        better.predicting_inputs.extend(predicting);
    } else {
        for id in demonstrating_input_ids(&other) {
            better.predicting_inputs.remove(id);
        }
        better.predicting_inputs.extend(other.predicting_inputs);
    }
    better.inputs.extend(others);
    better.channel = better.channel.or(other.channel);
    if let (Some(origin), Some(other)) = (&mut better.origin, other.origin) {
        origin.commands.extend(other.commands);
    }
    better
}

/// Removes duplicates from the finding's list of inputs.
fn without_duplicate_inputs(mut finding: Finding) -> Finding {
    let mut named: HashSet<String> = finding.input.iter().map(|own| own.id.clone()).collect();
    finding.inputs.retain(|id| named.insert(id.clone()));
    finding
}

/// Removes the findings that are only suspected with one input if another input has proven a race between the same lines.
pub fn remove_superseded_suspects(findings: &mut Vec<Finding>) {
    let lines =
        |f: &Finding| -> BTreeSet<(String, u32)> { f.accesses.iter().map(|a| (a.file.clone(), a.line)).collect() };
    let shown = findings
        .iter()
        .filter(|f| f.verdict > Verdict::Suspected && !f.accesses.is_empty());
    let shown: BTreeSet<_> = shown.map(lines).collect();
    findings.retain(|f| f.verdict > Verdict::Suspected || !shown.contains(&lines(f)));
}
