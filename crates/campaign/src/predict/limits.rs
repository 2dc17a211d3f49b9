//! What limits the result of many runs, each limit said once.
//!
//! Every run counts for itself what it cut and what it could not model, and the counts differ from schedule to
//! schedule. A limit is told once, with the greatest count of one run, in the order in which it was first met.
//!
//! Cost: a comparison with each limit that is known, of which there are few kinds, for each notice of a run.

use crate::findings::describe;
use deadheat_confirm::Run;
use deadheat_report::notice::Limit;
use deadheat_wire::record::Notice;
use std::collections::BTreeSet;

/// The limits that runs have told of.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Limits {
    notices: Vec<Notice>,
    /// Most accesses without shadow in one run.
    outside: u64,
    /// Most records of one run that did not fit.
    lost: u64,
    /// Those that the tool met itself.
    others: Vec<Limit>,
    /// The programs that hid a part of some run.
    uncontrolled: BTreeSet<String>,
}

impl Limits {
    /// Adds those of a run.
    pub fn add(&mut self, run: &Run) {
        for notice in &run.records.notices {
            self.note(notice);
        }
        self.add_uncontrolled(run);
        let outside = run.records.granules.as_ref().map_or(0, |g| g.outside);
        // The access at which a program crashes has no memory on which it could race.
        let has_crashed = matches!(run.end, deadheat_confirm::End::Signal(_));
        self.outside = self.outside.max(outside.saturating_sub(has_crashed.into()));
        self.lost = self.lost.max(run.records.lost);
        if let Some(damage) = run.records.damage {
            self.say(Limit::RecordsDamaged(format!("{damage:?}")));
        }
    }

    /// Adds the programs that ran without control in a run.
    pub fn add_uncontrolled(&mut self, run: &Run) {
        self.uncontrolled.extend(run.records.uncontrolled.iter().cloned());
    }

    /// Whether some run left deadheat's control.
    pub fn lost_control(&self) -> bool {
        !self.uncontrolled.is_empty()
    }

    /// Adds one that the tool met itself.
    pub fn say(&mut self, told: Limit) {
        if !self.others.contains(&told) {
            self.others.push(told);
        }
    }

    fn note(&mut self, new: &Notice) {
        for known in &mut self.notices {
            match (known, new) {
                (Notice::Cut { what, count }, Notice::Cut { what: of, count: more }) if what == of => {
                    *count = (*count).max(*more);
                    return;
                }
                (Notice::NotModelled { call, count }, Notice::NotModelled { call: of, count: more }) if call == of => {
                    *count = (*count).max(*more);
                    return;
                }
                (Notice::Excused { count }, Notice::Excused { count: more }) => {
                    *count = (*count).max(*more);
                    return;
                }
                (known, new) if known == new => return,
                _ => {}
            }
        }
        self.notices.push(new.clone());
    }

    /// Whether detection dropped something that it should have kept, so that the hunt is incomplete.
    pub fn cut_detection(&self) -> bool {
        let cuts = |notice: &Notice| matches!(notice, Notice::Cut { .. } | Notice::NotPatched { .. });
        self.outside > 0 || self.lost > 0 || !self.others.is_empty() || self.notices.iter().any(cuts)
    }

    /// Whether threads may have synchronised, or raced, in a way that the runs did not follow.
    pub fn hides_order(&self) -> bool {
        let hides = |notice: &Notice| {
            matches!(
                notice,
                Notice::NotModelled { .. } | Notice::OrderUnknown { .. } | Notice::NotReplayable { .. }
            )
        };
        self.notices.iter().any(hides)
    }

    /// Whether a proof may find an order through the kernel that detection has not.
    pub fn may_lack_kernel_order(&self) -> bool {
        self.notices.contains(&Notice::MayLackKernelOrder)
    }

    /// The calls and files after which a run could not prove unordered races or read stale values.
    pub fn unknown_order(&self) -> Vec<String> {
        let place = |notice: &Notice| match notice {
            Notice::OrderUnknown { place } => Some(place.clone()),
            _ => None,
        };
        self.notices.iter().filter_map(place).collect()
    }

    /// The rewritten libraries that a thread has entered in some run.
    pub fn entered_libraries(&self) -> impl Iterator<Item = &String> {
        self.notices.iter().filter_map(Notice::entered_file)
    }

    /// All of them as notices of the report.
    pub fn told(&self) -> Vec<deadheat_report::Notice> {
        let outside = (self.outside > 0).then_some(Limit::NoShadow(self.outside));
        let lost = (self.lost > 0).then_some(Limit::RecordsLost(self.lost));
        let own = outside.into_iter().chain(lost).chain(self.others.iter().cloned());
        let own = own.chain(self.uncontrolled.iter().cloned().map(Limit::UncontrolledProgram));
        self.notices
            .iter()
            .filter_map(describe::notice)
            .chain(own.map(Into::into))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_told_once_with_its_greatest_count() {
        let cut = |what: &str, count| Notice::Cut {
            what: what.into(),
            count,
        };
        let mut limits = Limits::default();
        for notice in [
            cut("stacks", 19),
            cut("threads", 1),
            cut("stacks", 20),
            cut("stacks", 17),
        ] {
            limits.note(&notice);
        }
        limits.say(Limit::DeadlocksNotTried(1));
        limits.say(Limit::DeadlocksNotTried(1));
        let told: Vec<String> = limits.told().iter().map(ToString::to_string).collect();
        assert_eq!(told.len(), 3);
        assert!(told[0].contains("stacks: 20 ") && told[1].contains("threads: 1 "));
    }
}
