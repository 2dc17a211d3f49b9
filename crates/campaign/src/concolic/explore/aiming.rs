//! Warnings of the static stage ask for inputs: the search is aimed at their lines until the run of some input, with threads,
//! has come to both of a warning. That input is hunted with, for that warning.
//!
//! A run has come to a line if it took a side from which no decision lies before it. That only chooses the input: the judge sees
//! what was executed.

use super::Explorer;
use crate::concolic::coverage::Coverage;
use deadheat_explore::{Flow, Side};
use deadheat_model::FindingKind;
use deadheat_report::Finding;
use deadheat_report::notice::{AimedWarnings, InputsNotice, Notice};
use deadheat_wire::flow::{Edge, Node, SECTION};
use object::{Object, ObjectSection};
use std::collections::{BTreeMap, HashMap};
use std::path::Path;

/// The best warnings, which are aimed at. The others are tried with the given input.
const MOST: usize = 256;
/// Which warnings wait for an input, and which have one.
#[derive(Default)]
pub(super) struct Aims {
    flow: Flow,
    waiting: Vec<(Finding, [Line; 2])>,
    /// By the number of the input.
    reached: BTreeMap<usize, Vec<Finding>>,
    /// Warnings beyond [`MOST`].
    left_out: usize,
}

struct Line {
    node: Node,
    /// The sides that lead to it, by their places among a run's hits; none if every run comes there.
    behind: Option<Vec<usize>>,
    /// Whether some run came there.
    was_reached: bool,
}

/// The sides of a program, in the order of a run's hits.
pub(super) fn sides(coverage: &Coverage) -> impl Iterator<Item = (Side, Node)> {
    let both = |site| [false, true].map(|taken| (Side { site, taken }, Node::side(site, taken)));
    coverage.branches.iter().flat_map(move |branch| both(branch.site))
}

/// The control-flow graph that a symbolic build holds.
pub(super) fn flow_of(flavour: &Path) -> Flow {
    let bytes = std::fs::read(flavour).unwrap_or_default();
    let elf = object::File::parse(&*bytes).ok();
    let section = elf.as_ref().and_then(|elf| elf.section_by_name(SECTION)?.data().ok());
    Flow::new(Edge::all(section.unwrap_or_default()))
}

impl Aims {
    /// These warnings, the best first, in the program that has this flavour.
    pub(super) fn new(warnings: &[Finding], flavour: &Path, coverage: &Coverage) -> Aims {
        let races = warnings.iter().filter(|w| w.kind == FindingKind::DataRace);
        let mut races = races.filter(|w| w.accesses.len() == 2).cloned().peekable();
        if races.peek().is_none() {
            return Aims::default();
        }
        let flow = flow_of(flavour);
        let places: HashMap<Node, usize> = sides(coverage).map(|(_, node)| node).zip(0..).collect();
        let with_lines = |warning: Finding| {
            let lines = [0, 1].map(|n| {
                let node = Node::line(&warning.accesses[n].file, warning.accesses[n].line);
                let before = flow.distances([node], 0);
                let behind = before.keys().filter_map(|node| places.get(node).copied());
                Line {
                    node,
                    behind: (!before.contains_key(&Node::function("main"))).then(|| behind.collect()),
                    was_reached: false,
                }
            });
            (warning, lines)
        };
        let waiting = races.by_ref().take(MOST).map(with_lines).collect();
        let others: Vec<Finding> = races.collect();
        Aims {
            flow,
            waiting,
            left_out: others.len(),
            reached: BTreeMap::from_iter((!others.is_empty()).then_some((0, others))),
        }
    }

    /// Takes in the run of an input; whether what is to be reached has changed.
    fn see(&mut self, number: usize, hits: &[u8], has_threads: bool) -> bool {
        let is_hit = |place: &usize| hits.get(*place).is_some_and(|hits| *hits != 0);
        let mut changed = number == 0;
        let reached = self.waiting.extract_if(.., |(_, lines)| {
            let mut both = has_threads;
            for line in lines {
                let came = line.behind.as_ref().is_none_or(|sides| sides.iter().any(is_hit));
                changed |= came && !line.was_reached;
                line.was_reached |= came;
                both &= came;
            }
            both
        });
        let reached: Vec<Finding> = reached.map(|(warning, _)| warning).collect();
        if reached.is_empty() {
            return changed;
        }
        self.reached.entry(number).or_default().extend(reached);
        true
    }

    /// The lines that no run came to, and those that none came to together.
    fn goals(&self) -> impl Iterator<Item = Node> {
        self.waiting.iter().flat_map(|(_, lines)| {
            let apart = lines.iter().all(|line| line.was_reached);
            let open = lines.iter().filter(move |line| apart || !line.was_reached);
            open.map(|line| line.node)
        })
    }

    /// The warnings that are to be tried with an input.
    pub(super) fn of(&self, number: usize) -> &[Finding] {
        self.reached.get(&number).map_or(&[], Vec::as_slice)
    }

    /// What became of them, if there were any.
    pub(super) fn told(&self) -> Option<Notice> {
        let reached = self.reached.values().map(Vec::len).sum::<usize>() - self.left_out;
        let by_given = self.of(0).len() - self.left_out;
        let all = reached + self.waiting.len();
        let place = |(warning, _): &(Finding, _)| (warning.accesses[0].file.clone(), warning.accesses[0].line);
        let warnings = AimedWarnings {
            by_given,
            by_others: reached - by_given,
            unreached: self.waiting.iter().map(place).collect(),
            beyond_limit: self.left_out,
        };
        (all > 0).then(|| InputsNotice::Aimed(warnings).into())
    }
}

impl Explorer<'_> {
    /// Warnings that no input was seen to reach are tried with the given one, as without an exploration: a call through a pointer
    /// may lead there unseen.
    pub(super) fn leave_warnings_to_the_given(&mut self) {
        if self.aims.waiting.is_empty() {
            return;
        }
        let waiting = self.aims.waiting.drain(..).map(|(warning, _)| warning);
        self.aims.reached.entry(0).or_default().extend(waiting);
        if !self.hunted[self.queue.yielded..].contains(&0) {
            self.hunted.push(0);
        }
    }

    /// Takes in the run of an input: it is hunted with if it reaches warnings, and the search turns to those that are left.
    pub(super) fn aim(&mut self, number: usize, hits: &[u8], has_threads: bool) {
        if self.aims.waiting.is_empty() || !self.aims.see(number, hits, has_threads) {
            return;
        }
        if !self.aims.of(number).is_empty() {
            self.hunted.push(number);
        }
        let distances = self.aims.flow.distances(self.aims.goals(), u32::MAX);
        let near = sides(&self.coverage).filter_map(|(side, node)| Some((side, *distances.get(&node)?)));
        self.search.aim(near, u32::MAX);
    }
}
