//! The bad end that every ordinary run comes to: a schedule's doing, or a crash that the program comes to by itself.

use crate::options::Extent;
use super::subject::Subject;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::predict::phase_one::PhaseOne;
use crate::prove::minimisation;
use crate::search::edge_codes::is_harness;
use deadheat_confirm::candidate::{BadRun, Shown};
use deadheat_confirm::minimise::Minimiser;
use deadheat_confirm::{BadEnd, Case, Outcome};
use deadheat_model::Harm;
use deadheat_report::notice::BaselineNotice;
use deadheat_report::{Notice, Trouble};

/// A bad end that every ordinary run comes to.
pub(super) enum AlwaysBad {
    /// Another schedule avoids it.
    Schedule(BadRun),
    /// None does.
    Crash(BadRun),
}

impl Subject<'_> {
    /// The bad end of all ordinary runs: if a run under another schedule ended well it is a schedule's doing, else it is a
    /// crash that the program comes to by itself, as the run without deadheat must have shown too. A status is told by
    /// the notices on ordinary runs.
    pub(super) fn fails_always(
        &self,
        other_runs: u32,
        cases: &[Case],
        (repeated, passing): (Option<BadRun>, Option<Shown>),
        phase: &PhaseOne,
    ) -> Option<AlwaysBad> {
        let outcome = self.baseline.always_fails()?.clone();
        // A program that serves is asked to end when its client has.
        if self.stage.has_client() && outcome.was_asked_for()
            || self.stage.freed_uses.blocks(&self.baseline.run.records)
        {
            return None;
        }
        let harm = outcome.as_harm()?;
        let end = BadEnd::of(&self.baseline.run);
        let laid = |c: &Case| {
            let shown = c.shown.as_ref().filter(|_| c.harm.is_some());
            shown.is_some_and(|s| BadEnd::of(&s.run).same_cause(&end))
        };
        // Another harm of some pair does not tell of this one.
        if cases.iter().any(laid) {
            return None;
        }
        let mut bad = repeated.or_else(|| self.always_bad(outcome, harm))?;
        let known = self.store.findings(self.input.program, self.input.hash());
        let crash = bad_end::crash(&mut Names::new(&phase.sites), &bad);
        if bad_end::is_laid(&crash, &known.unwrap_or_default()) {
            return None;
        }
        let (outcome, harm) = (&bad.outcome, bad.harm.clone());
        if passing.is_none() {
            if matches!(outcome, Outcome::Exit(_)) {
                return None;
            }
            let by_itself = self.baseline.native.alike(outcome);
            let notice = BaselineNotice::AllFail {
                harm: harm.clone(),
                other_runs,
                natively: by_itself,
            };
            self.note(notice.into());
            if !by_itself || self.options.extent == Extent::Detect {
                return None;
            }
        }
        let stage = self.executor();
        let Some(good) = passing else {
            return Some(AlwaysBad::Crash(bad));
        };
        let averted = match bad.shown.story {
            Some(_) => Ok(None),
            None => self.with_minimiser(phase, |minimiser| minimisation::averted(minimiser, &mut bad, &good)),
        };
        let averted = averted.unwrap_or_else(|error| {
            self.note_error(error);
            None
        });
        if stage.stopped() {
            self.note_once(Notice::MinimisationCut);
        }
        let token = self.token(&self.execution(averted.as_ref().unwrap_or(&good)));
        let command = self.input.command();
        self.note(BaselineNotice::OtherSchedulePasses { harm, token, command }.into());
        Some(AlwaysBad::Schedule(bad))
    }

    /// Repeats a crash of all ordinary runs, and looks for it in the first rounds of a long test. The search that follows may use up the budget.
    pub(super) fn repeat_ordinary_crash(&self, phase: &PhaseOne) -> Option<BadRun> {
        let is_crash = |outcome: &&Outcome| !matches!(outcome, Outcome::Exit(_)) && !outcome.was_asked_for();
        let outcome = self.baseline.always_fails().filter(is_crash).filter(|_| !self.stop())?;
        let mut bad = self.always_bad(outcome.clone(), outcome.as_harm()?)?;
        self.shorten(&mut bad, phase);
        Some(bad)
    }

    /// See [`minimisation::shortened`].
    pub(super) fn shorten(&self, bad: &mut BadRun, phase: &PhaseOne) {
        self.or_note(self.with_minimiser(phase, |minimiser| minimisation::shortened(minimiser, bad)));
    }

    fn with_minimiser<R>(&self, phase: &PhaseOne, work: impl FnOnce(Minimiser<'_>) -> R) -> R {
        let executor = self.executor();
        work(Minimiser {
            executor,
            runs: 0,
            stop: &|| executor.stopped(),
            averts: false,
            is_harness: &|run, process, step| is_harness(&phase.sites, run, process, step),
            harm: &|_| None,
        })
    }

    /// The end of the ordinary runs as an execution that shows itself.
    fn always_bad(&self, outcome: Outcome, harm: Harm) -> Option<BadRun> {
        let judge = self.judge();
        match judge.happened(&self.baseline.fifo_plan, &self.baseline.run) {
            Ok(None) if self.stop() && !matches!(outcome, Outcome::Exit(_)) => {
                self.note_trouble(Trouble::BaselineFailureNotExamined { detail: harm.detail });
                None
            }
            Ok(shown) => shown.map(|shown| BadRun {
                outcome,
                harm,
                shown,
                met: false,
            }),
            Err(error) => {
                self.note_error(error);
                None
            }
        }
    }
}
