//! Decides whether a failure is attributed to a race.

use crate::outcome::Outcome;
use crate::outcome::bad_end::BadEnd;
use crate::run::{Run, RunError};
use crate::verdict::candidate::{BadRun, Case, Shown, meetings};
use crate::verdict::cause::{self, Asked};
use crate::verdict::judge::Judge;
use crate::verdict::orders;
use deadheat_model::{Evidence, Harm};
use deadheat_wire::plan::Plan;

impl Judge<'_> {
    /// Whether a bad run ends well if nothing but the order of this meeting's accesses is changed. What cannot be tried
    /// speaks for it, if the run itself can be made again in that way.
    pub(super) fn decides(&self, case: &Case, plan: &Plan, run: &Run, number: u32) -> Result<bool, RunError> {
        let Some(meeting) = meetings(&case.targets, run).find(|m| m.number == number) else {
            return Ok(true);
        };
        let ends_badly = |run: &Run| self.baseline.harm(&Outcome::of(run)).is_some();
        let asked = Asked {
            ends_badly: &ends_badly,
            suspicious: &case.suspicious,
        };
        let other = cause::swapped(self.stage, plan, &case.targets, run, meeting, Some(&asked))?;
        if other.as_ref().is_some_and(ends_badly) {
            return Ok(false);
        }
        // A good end says nothing if it comes with the order as it was, too; nor does a swap that fails since the run drifts.
        let same = cause::unswapped(self.stage, plan, run)?;
        Ok(same.is_none_or(|same| match other {
            Some(_) => ends_badly(&same) || Outcome::of(&same).alike(&Outcome::of(run)),
            None => same.records.switches == run.records.switches,
        }))
    }

    /// Decides whether a bad run is laid to the pair: the last meeting, or else the first, decided it.
    pub(super) fn weigh(
        &self,
        case: &mut Case,
        plan: &Plan,
        run: &Run,
        outcome: Outcome,
        harm: Harm,
    ) -> Result<(), RunError> {
        let ends: Vec<u32> = orders::ends(&case.targets, run).iter().map(|m| m.number).collect();
        let met = !ends.is_empty();
        let came_to = BadEnd::of(run);
        let known = |b: &BadRun| b.end().same(&came_to) && b.met == met;
        for number in ends.into_iter().rev() {
            let Some(other) = self.other_order(&case.targets, plan, run, number)? else {
                continue;
            };
            let end = Outcome::of(&other);
            if end.inconclusive() || self.baseline.harm(&end).is_some() || !self.decides(case, plan, run, number)? {
                continue;
            }
            let Some(hash) = self.stands(plan, run)? else {
                case.unrepeated += 1;
                return Ok(());
            };
            let (plan, run) = (plan.clone(), run.clone());
            case.shown = Some(Shown {
                evidence: Evidence::Created,
                plan,
                run,
                hash,
                varies: false,
                meeting: Some(number),
                other: Some(other),
                story: None,
            });
            case.harm = Some(harm);
            return Ok(());
        }
        if !case.bad.iter().any(known) {
            self.note_bad(case, plan, run, outcome, harm, met)?;
        }
        Ok(())
    }
}
