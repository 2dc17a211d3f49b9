//! Bad ends of explored inputs: crashes, failed assertions, hangs, each repeated and made a finding of its own.

use super::Explorer;
use crate::findings::bad_end;
use crate::findings::describe::Names;
use crate::findings::identity;
use crate::program::explored_input::told;
use crate::store::token::Token;
use crate::store::{Execution, Store};
use deadheat_confirm::candidate::Rules;
use deadheat_confirm::log::Example;
use deadheat_confirm::proof::repeat;
use deadheat_confirm::{Outcome, Program, ProvenFailure, Stage};
use deadheat_model::Evidence;
use deadheat_report::notice::InputsNotice;
use deadheat_wire::plan::Plan;
use std::time::{Duration, Instant};

/// The usual bound of a hang is many seconds of looping; so many times less to call it one.
const HANG: u64 = 4;
/// After the budget or an interrupt, further failures are examined for this long.
const GRACE: Duration = Duration::from_millis(400);

impl Explorer<'_> {
    /// Makes findings of the new bad ends that repeat. The end of the budget, or an interrupt, leaves a short time for them.
    pub(super) fn judge_bad_ends(&mut self, store: &Store, given: &Program) {
        let mut stopped = None;
        while let Some((number, ending, sites)) = self.bad.get(self.queue.examined) {
            if self.plain.stopped() && stopped.get_or_insert_with(Instant::now).elapsed() > GRACE {
                break;
            }
            let (number, ending, sites) = (*number, ending.clone(), sites.clone());
            self.queue.examined += 1;
            let program = &self.inputs[number].program.clone();
            let (Ok(mut stage), Ok(input)) = (self.plain.with(program.clone()), self.options.input(program)) else {
                self.queue.unrepeated += 1;
                continue;
            };
            // A hang takes long to repeat, so the budget and an interrupt do stop it.
            if Outcome::of(&ending.run) != Outcome::Hang {
                stage.set_undisturbed();
            }
            let Some(ending) = self.patient(&stage, ending) else {
                if stage.stopped() {
                    self.queue.examined -= 1;
                    break;
                }
                self.queue.unrepeated += 1;
                continue;
            };
            stage.set_undisturbed();
            self.runs += 1;
            let repeated = repeat(stage.executor(), &ending.plan, &ending.run).ok().flatten();
            let proof = repeated.and_then(|repeated| repeated.proof(Evidence::Happened, |_| false));
            let Some(bad) = proof.and_then(ProvenFailure::of) else {
                self.queue.unrepeated += 1;
                continue;
            };
            let hash = bad.proof.hash();
            let mut finding = bad_end::crash(&mut Names::new(&sites), &bad);
            identity::locate(&mut finding, &identity::command(&input), &mut Default::default());
            finding.input = (number > 0).then(|| told(input.id(), given, program));
            let execution = Execution {
                program: input.program,
                input: input.hash(),
                plan: ending.plan.clone(),
                switches: ending.run.records.switches.to_vec(),
                schedule_hash: hash,
                meeting: None,
            };
            finding.replay = Some(Token::new(input.program, input.hash(), &ending.plan, hash).encode());
            let kept = store.together(|| {
                store.save_used_input(&input, stage.asked_variables())?;
                store.identify(&mut finding)?;
                store.save(&finding, input.program, input.hash(), Some(&execution))
            });
            if let Err(error) = kept {
                self.notices
                    .push(InputsNotice::FindingNotStored(error.to_string()).into());
            }
            self.queue.findings.push(finding);
        }
    }

    /// A hang once more, with a bound that a long computation does not reach; other ends as they are.
    fn patient(&mut self, stage: &Stage, ending: Example) -> Option<Example> {
        if Outcome::of(&ending.run) != Outcome::Hang {
            return Some(ending);
        }
        let plan = Plan {
            hang_yields: Rules::new(self.options.seed).plan.hang_yields / HANG,
            ..ending.plan
        };
        let run = stage.executor().run(&plan).ok()?;
        self.runs += 1;
        (Outcome::of(&run) == Outcome::Hang).then_some(Example { plan, run })
    }
}
