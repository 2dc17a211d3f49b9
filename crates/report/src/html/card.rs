//! One finding: what happened, where, why, what to try and how to replay it.

use super::excerpt::{Excerpt, Mark};
use super::orders::Side;
use super::party::Parties;
use super::timeline::Timeline;
use super::{Badge, file_and_line, prose};
use crate::aliases::Aliases;
use crate::cause::Group;
use crate::finding::{Finding, Frame};
use crate::options::Options;
use crate::source::Sources;
use crate::{hint, reading, words};
use crate::{marks, proof};
use askama::Template;
use deadheat_model::Verdict;
use std::collections::BTreeSet;

/// A rendered finding, and what the list around it needs to know.
pub struct Card<'a> {
    pub main: &'a Finding,
    pub location: Option<Frame>,
    pub tests: BTreeSet<&'a str>,
    pub timeline_rows: usize,
    pub markup: String,
}

#[derive(Template)]
#[template(path = "card.html")]
struct View<'a> {
    main: &'a Finding,
    /// The further entries with the same cause.
    others: Vec<&'a Finding>,
    anchor: String,
    location: Option<&'a Frame>,
    tests: &'a BTreeSet<&'a str>,
    parties: Parties<'a>,
    excerpts: Vec<Excerpt>,
    sides: Vec<Side>,
    timeline: Option<Timeline>,
    aliases: Aliases,
    options: &'a Options,
}

impl<'a> Card<'a> {
    pub fn new(group: Group<'a>, prefix: &str, options: &Options, sources: &mut Sources) -> Card<'a> {
        let (mut main, mut aliases) = (group.main().clone(), Aliases::default());
        aliases.apply(&mut main);
        let location = group.location();
        let tests = group.entries.iter().flat_map(|entry| &entry.tests);
        let tests = tests.map(String::as_str).collect();
        let anchor = format!("{prefix}{}", main.id);
        let parties = Parties::of(&main);
        let mark = |mark: marks::Mark| Mark {
            colour: mark.thread.map(Badge),
            frame: mark.frame,
            label: mark.label,
        };
        let view = View {
            main: &main,
            others: group.entries[1..].to_vec(),
            location: location.as_ref(),
            tests: &tests,
            excerpts: Excerpt::all(
                marks::of(&main).into_iter().map(mark).collect(),
                &main.source_hashes,
                sources,
            ),
            sides: Side::all(&main),
            timeline: Timeline::new(&main, &anchor, &parties.threads(&main), sources),
            parties,
            anchor,
            aliases,
            options,
        };
        Card {
            main: group.main(),
            timeline_rows: view.timeline.as_ref().map_or(0, Timeline::rows),
            markup: view.to_string(),
            location,
            tests,
        }
    }
}

impl View<'_> {
    fn fails_in_every_order(&self) -> bool {
        let orders = &self.main.orders;
        self.main.verdict == Verdict::Real && orders.len() > 1 && orders.iter().all(|order| order.fails)
    }

    /// The lines that explain each short object name, such as `#1`, on the finding's card.
    fn legend(&self) -> Vec<String> {
        let steps = self.main.events().iter().map(|event| &*event.does);
        let texts: Vec<&str> = self.parties.all().map(|party| &*party.does).chain(steps).collect();
        let legend = self.aliases.legend(&texts.join("\n"));
        legend.lines().map(|line| line.trim().to_owned()).collect()
    }
}
