//! One finding: what happened, where, why, what to try and how to replay it.

use super::excerpt::Excerpt;
use super::orders::Side;
use super::party::{self, Party};
use super::timeline::Timeline;
use super::{file_and_line, prose};
use crate::cause::Group;
use crate::finding::{Finding, Frame};
use crate::format::Options;
use crate::interval::Interval;
use crate::source::Sources;
use crate::{hint, reading, words};
use askama::Template;
use askama::filters::HtmlSafe;
use deadheat_model::Verdict;
use std::collections::BTreeSet;

#[derive(Template)]
#[template(path = "card.html")]
pub struct Card<'a> {
    pub main: &'a Finding,
    pub anchor: String,
    pub location: Option<Frame>,
    pub tests: BTreeSet<&'a str>,
    /// The further entries with the same cause.
    others: Vec<&'a Finding>,
    parties: Vec<Party<'a>>,
    excerpts: Vec<Excerpt>,
    sides: Vec<Side>,
    timeline: Option<Timeline>,
    /// What follows `deadheat replay`.
    replay: Option<String>,
    is_stored: bool,
}

impl HtmlSafe for Card<'_> {}

impl<'a> Card<'a> {
    pub fn new(group: Group<'a>, prefix: &str, options: &Options, sources: &mut Sources) -> Card<'a> {
        let main = group.main();
        let anchor = format!("{prefix}{}", main.id);
        let parties = party::all(main);
        let marks = parties.iter().filter_map(Party::mark).collect();
        let replay = main.replay.as_ref().map(|token| match options.unstored {
            true => format!("{token} -- PROGRAM ARGS"),
            false => format!("{}{}", options.store, main.id),
        });
        Card {
            main,
            location: group.location(),
            tests: group
                .entries
                .iter()
                .flat_map(|e| &e.tests)
                .map(String::as_str)
                .collect(),
            others: group.entries[1..].to_vec(),
            excerpts: Excerpt::all(marks, sources),
            sides: Side::all(main),
            timeline: Timeline::new(main, &anchor, &parties, sources),
            parties,
            anchor,
            replay,
            is_stored: !options.unstored,
        }
    }

    pub fn timeline_rows(&self) -> usize {
        self.timeline.as_ref().map_or(0, Timeline::rows)
    }

    fn fails_in_every_order(&self) -> bool {
        let orders = &self.main.orders;
        self.main.verdict == Verdict::Real && orders.len() > 1 && orders.iter().all(|order| order.fails)
    }

    /// The runs that showed it, those that tried, and the 95 % interval of that share.
    fn frequency(&self) -> Option<(u32, u32, String)> {
        let (hits, tries) = self.main.share();
        Some((hits, tries, Interval::wilson(hits, tries)?.percent()))
    }
}
