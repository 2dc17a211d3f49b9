//! The failing and the passing order of a finding, for showing side by side.

use super::Badge;
use crate::finding::{Access, Event, Finding, Frame, Order, Swap};
use crate::{story, words};

/// The number of steps shown before and after each of the two steps whose order decides the outcome.
const CONTEXT_STEPS: usize = 2;

pub struct StepOrderColumn {
    pub title: &'static str,
    pub class: &'static str,
    /// The steps in this order. `None` stands for steps that are left out.
    pub steps: Vec<Option<OrderColumnStep>>,
    /// The value of the racing variable before both accesses. The next field, `after`, is its value after them.
    pub before: Option<String>,
    pub after: Option<String>,
    pub outcome: String,
}

pub struct OrderColumnStep {
    pub badge: Badge,
    pub does: String,
    pub at: Option<Frame>,
    pub decides: bool,
}

const FAILING_TITLE_AND_CLASS: (&str, &str) = ("Failing order", "failing");
const PASSING_TITLE_AND_CLASS: (&str, &str) = ("Passing order", "passing");

impl StepOrderColumn {
    /// One column for each order of the finding's conflicting steps that was run, the failing order first.
    pub fn columns_for_finding(finding: &Finding) -> Vec<StepOrderColumn> {
        let orders = finding.orders.iter().enumerate();
        let of_race: Vec<StepOrderColumn> = orders
            .filter_map(|(i, order)| StepOrderColumn::from_race_order(finding, i, order))
            .collect();
        let swapped = finding.story.as_ref().and_then(|s| Some((&s.events, s.swap.as_ref()?)));
        match swapped.filter(|_| of_race.len() < 2) {
            Some((events, swap)) => {
                StepOrderColumn::failing_and_passing_columns(finding, events, swap).unwrap_or(of_race)
            }
            None => of_race,
        }
    }

    fn new(
        (title, class): (&'static str, &'static str),
        steps: Vec<Option<OrderColumnStep>>,
        outcome: &str,
    ) -> StepOrderColumn {
        StepOrderColumn {
            title,
            class,
            steps,
            before: None,
            after: None,
            outcome: outcome.into(),
        }
    }

    /// Builds the column for one order of a race's accesses. The order with `index` 0 is that of the run which shows the finding.
    fn from_race_order(finding: &Finding, index: usize, order: &Order) -> Option<StepOrderColumn> {
        let first = finding.accesses.iter().find(|access| access.role == order.first)?;
        let second = finding.accesses.iter().find(|access| access.role != order.first)?;
        let step = |access: &Access, does: String| {
            Some(OrderColumnStep {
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
            _ if order.fails => FAILING_TITLE_AND_CLASS,
            (Some(_), _) if order.outcome == finding.orders[0].outcome => FAILING_TITLE_AND_CLASS,
            (Some(_), _) => PASSING_TITLE_AND_CLASS,
            (None, 0) => ("One order", ""),
            (None, _) => ("Another order", ""),
        };
        Some(StepOrderColumn {
            before: order.before.clone(),
            after: order.after.clone(),
            ..StepOrderColumn::new(title, steps, &order.outcome)
        })
    }

    fn failing_and_passing_columns(finding: &Finding, events: &[Event], swap: &Swap) -> Option<Vec<StepOrderColumn>> {
        let numbered = |number| events.iter().find(|event| event.number == number);
        let (first, second) = (numbered(swap.first)?, numbered(swap.second)?);
        let failure = finding
            .harm
            .as_ref()
            .map_or_else(|| words::title(finding).into(), words::failure);
        let is_first = |e: &&Event| e.number > swap.second_in_passing && (e.thread, &e.at) == (first.thread, &first.at);
        let passing = match swap.passing.iter().find(is_first) {
            Some(later) => steps_around_decisive(&swap.passing, &[swap.second_in_passing, later.number]),
            // The thread took another path, or had ended.
            None if !swap.passing.is_empty() => steps_around_decisive(&swap.passing, &[swap.second_in_passing]),
            None => vec![
                Some(OrderColumnStep::from_event(second, true)),
                Some(OrderColumnStep::from_event(first, true)),
            ],
        };
        Some(vec![
            StepOrderColumn::new(
                FAILING_TITLE_AND_CLASS,
                steps_around_decisive(events, &[swap.first, swap.second]),
                &failure,
            ),
            StepOrderColumn::new(PASSING_TITLE_AND_CLASS, passing, &swap.outcome),
        ])
    }
}

impl OrderColumnStep {
    fn from_event(event: &Event, decides: bool) -> OrderColumnStep {
        OrderColumnStep {
            badge: Badge(event.thread),
            does: story::does(event, event.number),
            at: event.at.clone().filter(|frame| frame.line > 0),
            decides,
        }
    }
}

/// The steps to show from a trace: the events near those whose numbers are in `decisive`, with `None` wherever others are left out.
fn steps_around_decisive(events: &[Event], decisive: &[u32]) -> Vec<Option<OrderColumnStep>> {
    let decides = |event: &Event| decisive.contains(&event.number);
    let (mut steps, mut last) = (Vec::new(), 0);
    for (index, event) in events.iter().enumerate() {
        let near = &events[index.saturating_sub(CONTEXT_STEPS)..events.len().min(index + CONTEXT_STEPS + 1)];
        if near.iter().any(decides) {
            if event.number > last + 1 {
                steps.push(None);
            }
            steps.push(Some(OrderColumnStep::from_event(event, decides(event))));
            last = event.number;
        }
    }
    if events.last().is_some_and(|event| event.number > last) {
        steps.push(None);
    }
    steps
}
