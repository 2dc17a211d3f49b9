//! The few runs that come between phase 1's schedules: most failures that some schedule shows are shown by one of the first,
//! and phase 1 takes longest.
//!
//! Some are directed at the pairs and cycles of waiting that were predicted by then. The others look for an order of whole
//! critical sections. Where threads come to an object a few times each, there are few such orders, and delaying one place
//! after another goes through them; where they come in loops, a walk of the order at the busiest object does better.

use super::{Explorer, Walk};
use deadheat_confirm::RunError;
use deadheat_confirm::judge::Judge;
use deadheat_model::ThreadId;
use deadheat_wire::plan::{CyclePlace, Plan, Policy, Side, Targets};
use std::ops::Range;

/// A thread that comes to an object more often does so in a loop.
const FEW_VISITS: u64 = 4;
/// So many runs of the kind that suits the program come before those of the other kind.
const IN_A_ROW: u32 = 5;
/// At which objects the walks are, by how often threads come to them.
const OBJECTS: [u32; 5] = [0, 0, 0, 1, 2];

/// What a run is directed at.
#[derive(Clone, Copy)]
pub enum Aim<'a> {
    /// These statements, one of which goes first where the two meet, see [`Policy::RaceDirected`].
    Pair(&'a Targets, Option<Side>),
    /// A cycle of waiting.
    Cycle(&'a [CyclePlace]),
}

impl Aim<'_> {
    fn plan(&self, judge: Judge<'_>, number: u32) -> Plan {
        match *self {
            Aim::Pair(targets, sooner) => judge.rules.turned(targets, number, sooner),
            // A number of none that is a walk.
            Aim::Cycle(places) => judge.rules.cycle_plan(places, number.wrapping_mul(2)),
        }
    }
}

impl Explorer<'_> {
    /// Makes the runs with these numbers: one directed at each aim, the rest at none. `delayed`: the places that had their run.
    pub(crate) fn early(
        &mut self,
        aims: &[Aim<'_>],
        mut numbers: Range<u32>,
        delayed: &mut Vec<u64>,
    ) -> Result<(), RunError> {
        let directed = aims.iter().zip(&mut numbers);
        self.batch(
            directed
                .map(|(aim, number)| Walk::new(aim.plan(self.judge, !number)))
                .collect(),
        )?;
        let mut objects = OBJECTS.into_iter();
        // One after the other, since each tells of places and objects.
        for (turn, number) in (0..).zip(numbers) {
            let busiest = self.policies.busy.first();
            let place = self.contended().find(|(place, _)| !delayed.contains(place));
            let policy = match place.filter(|_| self.loops() == (turn > IN_A_ROW)) {
                Some((place, first)) => {
                    delayed.push(place);
                    Policy::Delayed { place, first }
                }
                None => match busiest.and_then(|_| objects.next()) {
                    Some(object) => self.policies.surw_at_object(!number, object),
                    None => self.policies.apart(number),
                },
            };
            self.batch(vec![Walk::new(Plan {
                places: true,
                ..self.plan(policy)
            })])?;
        }
        Ok(())
    }

    /// Whether threads were seen to come to the busiest object in loops.
    fn loops(&self) -> bool {
        let busiest = self.policies.busy.first();
        busiest.is_some_and(|busy| busy.counts.iter().any(|visits| *visits > FEW_VISITS))
    }

    /// Places from which objects were come to that others came to from elsewhere, each with a thread that comes there; first
    /// those to which threads came in the midst of what they do.
    fn contended(&self) -> impl Iterator<Item = (u64, ThreadId)> {
        let those = |later: bool| {
            let several = self.places.iter().filter(|visited| visited.places.len() > 1);
            several.flat_map(move |visited| {
                let all = visited.places.iter().copied().zip(visited.by.iter().copied());
                all.filter(move |(place, _)| visited.later.contains(place) == later)
            })
        };
        those(true).chain(those(false))
    }
}
