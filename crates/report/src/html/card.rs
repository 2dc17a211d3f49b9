//! One finding: what happened, where, why, what to try and how to replay it.

use super::excerpt::{ExcerptMark, SourceExcerpt};
use super::orders::StepOrderColumn;
use super::party::ThreadActions;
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

/// One finding rendered as HTML, with the facts by which the list of findings is filtered and laid out.
pub struct FindingCard<'a> {
    pub main: &'a Finding,
    pub location: Option<Frame>,
    pub tests: BTreeSet<&'a str>,
    pub timeline_rows: usize,
    pub markup: String,
}

#[derive(Template)]
#[template(path = "card.html")]
struct FindingCardTemplate<'a> {
    main: &'a Finding,
    /// The further findings that have the same root cause as the main one.
    others: Vec<&'a Finding>,
    anchor: String,
    location: Option<&'a Frame>,
    tests: &'a BTreeSet<&'a str>,
    parties: ThreadActions<'a>,
    excerpts: Vec<SourceExcerpt>,
    sides: Vec<StepOrderColumn>,
    timeline: Option<Timeline>,
    aliases: Aliases,
    options: &'a Options,
}

impl<'a> FindingCard<'a> {
    pub fn new(group: Group<'a>, prefix: &str, options: &Options, sources: &mut Sources) -> FindingCard<'a> {
        let (mut main, mut aliases) = (group.main().clone(), Aliases::default());
        aliases.apply(&mut main);
        let location = group.location();
        let tests = group.entries.iter().flat_map(|entry| &entry.tests);
        let tests = tests.map(String::as_str).collect();
        let anchor = format!("{prefix}{}", main.id);
        let parties = ThreadActions::from_finding(&main);
        let mark = |mark: marks::SourceMark| ExcerptMark {
            colour: mark.thread.map(Badge),
            frame: mark.frame,
            label: mark.label,
        };
        let view = FindingCardTemplate {
            main: &main,
            others: group.entries[1..].to_vec(),
            location: location.as_ref(),
            tests: &tests,
            excerpts: SourceExcerpt::group_marks(
                marks::of(&main).into_iter().map(mark).collect(),
                &main.source_hashes,
                sources,
            ),
            sides: StepOrderColumn::columns_for_finding(&main),
            timeline: Timeline::new(&main, &anchor, &parties.known_threads(&main), sources),
            parties,
            anchor,
            aliases,
            options,
        };
        FindingCard {
            main: group.main(),
            timeline_rows: view.timeline.as_ref().map_or(0, Timeline::row_count),
            markup: view.to_string(),
            location,
            tests,
        }
    }
}

impl FindingCardTemplate<'_> {
    fn fails_in_every_order(&self) -> bool {
        let orders = &self.main.orders;
        self.main.verdict == Verdict::Real && orders.len() > 1 && orders.iter().all(|order| order.fails)
    }

    /// The lines that explain each short object name, such as `#1`, on the finding's card.
    fn alias_legend_lines(&self) -> Vec<String> {
        let steps = self.main.trace_events().iter().map(|event| &*event.does);
        let texts: Vec<&str> = self
            .parties
            .iter_actions()
            .map(|party| &*party.does)
            .chain(steps)
            .collect();
        let legend = self.aliases.legend(&texts.join("\n"));
        legend.lines().map(|line| line.trim().to_owned()).collect()
    }
}
