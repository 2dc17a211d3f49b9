//! The failing and the passing order of a finding, for showing side by side.

use super::Badge;
use crate::finding::{Access, Event, Finding, Frame, Order, Swap};
use crate::{story, words};

/// The number of steps shown before and after each of the two steps whose order decides the outcome.
const CONTEXT: usize = 2;

pub struct Side {
    pub title: &'static str,
    pub class: &'static str,
    /// The steps in this order. `None` stands for steps that are left out.
    pub steps: Vec<Option<Step>>,
    /// The value of the racing variable before both accesses. The next field, `after`, is its value after them.
    pub before: Option<String>,
    pub after: Option<String>,
    pub outcome: String,
}

pub struct Step {
    pub badge: Badge,
    pub does: String,
    pub at: Option<Frame>,
    pub decides: bool,
}

const FAILING: (&str, &str) = ("Failing order", "failing");
const PASSING: (&str, &str) = ("Passing order", "passing");

impl Side {
    /// The orders that were run, the failing one first.
    pub fn all(finding: &Finding) -> Vec<Side> {
        let orders = finding.orders.iter().enumerate();
        let of_race: Vec<Side> = orders
            .filter_map(|(i, order)| Side::of_race(finding, i, order))
            .collect();
        let swapped = finding.story.as_ref().and_then(|s| Some((&s.events, s.swap.as_ref()?)));
        match swapped.filter(|_| of_race.len() < 2) {
            Some((events, swap)) => Side::of_swap(finding, events, swap).unwrap_or(of_race),
            None => of_race,
        }
    }

    fn new((title, class): (&'static str, &'static str), steps: Vec<Option<Step>>, outcome: &str) -> Side {
        Side {
            title,
            class,
            steps,
            before: None,
            after: None,
            outcome: outcome.into(),
        }
    }

    /// Builds the column for one order of a race's accesses. The order with `index` 0 is that of the run which shows the finding.
    fn of_race(finding: &Finding, index: usize, order: &Order) -> Option<Side> {
        let first = finding.accesses.iter().find(|access| access.role == order.first)?;
        let second = finding.accesses.iter().find(|access| access.role != order.first)?;
        let step = |access: &Access, does: String| {
            Some(Step {
                badge: Badge(access.thread.number),
                does,
                at: access.user_frames().into_iter().next(),
                decides: true,
            })
        };
        let whole = |access| step(access, words::act_in(finding, access));
        let steps = match order.torn {
            true => vec![
                step(second, "reads".into()),
                whole(first),
                step(second, "writes".into()),
            ],
            false => vec![whole(first), whole(second)],
        };
        let title = match (&finding.harm, index) {
            _ if order.fails => FAILING,
            (Some(_), _) if order.outcome == finding.orders[0].outcome => FAILING,
            (Some(_), _) => PASSING,
            (None, 0) => ("One order", ""),
            (None, _) => ("Another order", ""),
        };
        Some(Side {
            before: order.before.clone(),
            after: order.after.clone(),
            ..Side::new(title, steps, &order.outcome)
        })
    }

    fn of_swap(finding: &Finding, events: &[Event], swap: &Swap) -> Option<Vec<Side>> {
        let numbered = |number| events.iter().find(|event| event.number == number);
        let (first, second) = (numbered(swap.first)?, numbered(swap.second)?);
        let failure = finding
            .harm
            .as_ref()
            .map_or_else(|| words::title(finding).into(), words::failure);
        let is_first = |e: &&Event| e.number > swap.second_in_passing && (e.thread, &e.at) == (first.thread, &first.at);
        let passing = match swap.passing.iter().find(is_first) {
            Some(later) => around(&swap.passing, &[swap.second_in_passing, later.number]),
            // The thread took another path, or had ended.
            None if !swap.passing.is_empty() => around(&swap.passing, &[swap.second_in_passing]),
            None => vec![Some(Step::of(second, true)), Some(Step::of(first, true))],
        };
        Some(vec![
            Side::new(FAILING, around(events, &[swap.first, swap.second]), &failure),
            Side::new(PASSING, passing, &swap.outcome),
        ])
    }
}

impl Step {
    fn of(event: &Event, decides: bool) -> Step {
        Step {
            badge: Badge(event.thread),
            does: story::does(event, event.number),
            at: event.at.clone().filter(|frame| frame.line > 0),
            decides,
        }
    }
}

/// The events near those with the given numbers, with a gap wherever others are left out.
fn around(events: &[Event], decisive: &[u32]) -> Vec<Option<Step>> {
    let decides = |event: &Event| decisive.contains(&event.number);
    let (mut steps, mut last) = (Vec::new(), 0);
    for (index, event) in events.iter().enumerate() {
        let near = &events[index.saturating_sub(CONTEXT)..events.len().min(index + CONTEXT + 1)];
        if near.iter().any(decides) {
            if event.number > last + 1 {
                steps.push(None);
            }
            steps.push(Some(Step::of(event, decides(event))));
            last = event.number;
        }
    }
    if events.last().is_some_and(|event| event.number > last) {
        steps.push(None);
    }
    steps
}
