//! Finds the further bugs behind a race in shared code.
//!
//! A candidate is a pair of statements. If those are in a container or a helper, one candidate stands for the races of all
//! its callers, and its proof shows only one. A few more directed runs list the meetings of the others.

use super::results::Found;
use super::subject::Subject;
use crate::findings::describe::Names;
use crate::options::Extent;
use crate::predict::candidate::Candidate;
use deadheat_confirm::Case;
use deadheat_confirm::limits::MAX_EXAMINED;
use deadheat_model::Verdict;
use deadheat_report::Finding;
use deadheat_report::cause::{self, Origin, Sources};
use std::cmp::Reverse;
use std::collections::HashMap;

/// Directed runs for each blamed statement, shared by its pairs. One may crash before it comes to the other callers.
const RUNS_PER_ORIGIN: usize = 4;
/// Directed runs that are made however long a run takes.
const MIN_RUNS: u32 = 2;

impl Subject<'_> {
    /// Adds the races that other callers have at the statements of the proven and the suppressed races.
    pub(super) fn add_other_callers(
        &self,
        candidates: &[Candidate],
        found: &mut Vec<Found>,
        names: &mut Names<'_>,
        allowance: deadheat_planner::Allowance,
    ) {
        if self.options.extent != Extent::Hunt || !self.explains(allowance) {
            return;
        }
        let mut sources = Sources::default();
        let mut located = |mut race: Finding| {
            race.origin = Some(Origin::of(&race, None, &mut sources));
            race
        };
        let suppressed: Vec<Candidate> = self
            .suppressed
            .borrow_mut()
            .candidates()
            .filter(|c| c.precise)
            .cloned()
            .collect();
        let proven = found
            .iter()
            .map(|(f, _)| f)
            .filter(|f| f.verdict > Verdict::Suspected && !f.accesses.is_empty());
        let predicted = suppressed.iter().map(|c| names.race(c, &Case::new(c.targets.clone())));
        let mut known: Vec<Finding> = proven.cloned().chain(predicted).map(&mut located).collect();
        // The pairs that meet most reliably, and do not end the run, come first.
        known.sort_by_key(|race| {
            (
                race.harm.is_some(),
                Reverse(100 * race.directed_hits / race.directed_tries.max(1)),
            )
        });
        let by_fingerprint: HashMap<String, &Candidate> = candidates
            .iter()
            .chain(&suppressed)
            .map(|c| (c.fingerprint(), c))
            .collect();
        let shared = known.iter().filter(|race| race.is_in_shared_code());
        let runs = plan_runs(
            shared.filter_map(|race| Some((&race.origin.as_ref()?.key, *by_fingerprint.get(&race.fingerprint)?))),
        );
        for (number, candidate) in (0..).zip(runs) {
            if self.stop() || number >= MIN_RUNS && !allowance.affords(2 * (number as usize + 1)) {
                break;
            }
            let (shown, meetings) = match self.judge().every_meeting(&candidate.targets, number) {
                Ok(Some(proven)) => proven,
                Ok(None) => continue,
                Err(error) => {
                    self.note_error(error);
                    break;
                }
            };
            let mut case = Case::new(candidate.targets.clone());
            (case.shown, case.tries, case.hits) = (Some(shown), 1, 1);
            for meeting in meetings {
                case.shown.iter_mut().for_each(|shown| shown.meeting = Some(meeting));
                let mut race = located(names.race(candidate, &case));
                if !known.iter().any(|other| cause::has_same_origin(other, &race)) {
                    let key = race.origin.as_ref().map_or("", |origin| &origin.key);
                    race.fingerprint = cause::corrected(&race.fingerprint, key);
                    found.push((race.clone(), case.shown.as_ref().map(|shown| self.execution(shown))));
                    known.push(race);
                }
            }
        }
        self.progress.finish();
    }
}

/// The candidate of each run: the origins take turns, and so do the pairs of one origin.
fn plan_runs<'k, 'c>(races: impl Iterator<Item = (&'k String, &'c Candidate)>) -> Vec<&'c Candidate> {
    let mut origins: Vec<(&String, Vec<&Candidate>)> = Vec::new();
    for (key, candidate) in races {
        match origins.iter_mut().find(|(known, _)| *known == key) {
            Some((_, pairs)) => pairs.push(candidate),
            None => origins.push((key, vec![candidate])),
        }
    }
    let round = |number: usize| origins.iter().map(move |(_, pairs)| pairs[number % pairs.len()]);
    (0..RUNS_PER_ORIGIN).flat_map(round).take(MAX_EXAMINED).collect()
}
