//! How certain a finding is, in words.

use crate::finding::Finding;
use crate::interval::Interval;
use crate::words;
use deadheat_model::Evidence;

/// How often the finding was reproduced, and what proves it.
pub fn describe_evidence(finding: &Finding, verbose: bool) -> String {
    let (hits, tries) = (finding.hits, words::count(finding.tries.into(), "run"));
    let (directed_hits, directed) = finding.share();
    let interval = Interval::wilson(directed_hits, directed).filter(|_| verbose);
    let statistics = interval.map_or(String::new(), |interval| {
        let share = match directed == finding.tries {
            true => String::new(),
            false => format!(", and in {directed_hits} of the {directed} directed at it"),
        };
        format!("{share} ({} of such runs, 95 % confidence)", interval.percent())
    });
    if finding.evidence == Some(Evidence::Observed) {
        let doubt = finding
            .unproven
            .as_ref()
            .map(|why| crate::reading::printable(&why.to_string()));
        let what: String = doubt.unwrap_or_else(|| words::evidence(Evidence::Observed).into());
        return format!("observed once, with no replay: {what}");
    }
    let Some(evidence) = finding.evidence else {
        if let Some(why) = &finding.unproven {
            return format!("not proven: {}", crate::reading::printable(&why.to_string()));
        }
        return match (hits, finding.tries) {
            (0, 0) => "not tried".into(),
            (0, _) => format!("not reproduced in {tries}{statistics}"),
            _ => format!("not proven: seen in {hits} of {tries}{statistics}, but never again with the same schedule"),
        };
    };
    let mut line = match (hits > 1, finding.varies) {
        (true, _) => format!("reproduced in {hits} of {tries}{statistics}"),
        (false, false) => "reproduced twice with the same schedule".into(),
        (false, true) => "reproduced twice".into(),
    };
    if finding.varies {
        line += ", with schedules that differ because the speed of another process does";
    }
    if evidence != Evidence::Happened {
        line += &format!(": {}", words::evidence(evidence));
    }
    line
}
