//! Proves the failures of explored inputs. Each becomes a finding, or is reported as unproven.

use super::Explorer;
use crate::findings::describe::Names;
use crate::findings::{bad_end, identity};
use crate::program::explored_input::told;
use crate::store::token::Token;
use crate::store::{Execution, Store};
use deadheat_confirm::failure::happened;
use deadheat_confirm::log::{Example, Log};
use deadheat_confirm::{Outcome, Program, ProvenFailure, hang};
use deadheat_report::notice::{InputsNotice, Notice, OddRun, Oddity};
use std::time::{Duration, Instant};

/// After the budget or an interrupt, further failures are examined for this long.
const GRACE: Duration = Duration::from_millis(400);

impl Explorer<'_> {
    /// Makes findings of the new bad ends that repeat. The end of the budget, or an interrupt, leaves a short time for them.
    pub(super) fn judge_bad_ends(&mut self, store: &Store, given: &Program) {
        let mut stopped = None;
        while let Some((number, Example { plan, run }, sites)) = self.bad.get(self.queue.examined).cloned() {
            if self.plain.stopped() && stopped.get_or_insert_with(Instant::now).elapsed() > GRACE {
                break;
            }
            self.queue.examined += 1;
            let (program, outcome) = (&self.inputs[number].program, Outcome::of(&run));
            let (Ok(mut stage), Ok(input)) = (self.plain.with(program.clone()), self.options.input(program)) else {
                self.queue.unrepeated += 1;
                continue;
            };
            // A hang takes long to repeat, so the budget and an interrupt do stop it.
            if outcome != Outcome::Hang {
                stage.set_undisturbed();
            }
            let log = Log::default();
            let executor = stage.executor().logging(&log);
            let proven = happened(executor, &plan, &run).ok().flatten().and_then(ProvenFailure::of);
            self.runs += stage.runs();
            let (mut names, hash) = (Names::new(&sites), run.records.schedule_hash().unwrap_or(0));
            let token = Token::new(input.program, input.hash(), &plan, hash).encode();
            let Some(bad) = proven else {
                if stage.stopped() {
                    self.queue.examined -= 1;
                    break;
                } else if outcome == Outcome::Hang && matches!(hang::lasts(executor, &plan, &run), Ok(Some(false))) {
                    // The run was a long computation. If that ends with a failure, the log has it.
                    let signs = log.take().sightings.into_iter().filter(|seen| seen.is_sought);
                    let later = signs.flat_map(|seen| seen.examples).next();
                    let later = later.filter(|later| !matches!(Outcome::of(&later.run), Outcome::Exit(_)));
                    (self.bad).extend(later.map(|later| (number, Example::clone(&later), sites.clone())));
                } else if let Some(harm) = outcome.as_harm() {
                    let (oddity, command) = (Oddity::UnprovenFailure(harm, names.failure_stack(&run)), input.command());
                    self.notices.push(Notice::Run(OddRun { oddity, token, command }.into()));
                    self.queue.unrepeated += 1;
                }
                continue;
            };
            let mut finding = bad_end::crash(&mut names, &bad);
            identity::locate(&mut finding, &identity::command(&input), &mut Default::default());
            finding.input = (number > 0).then(|| told(input.id(), given, program));
            finding.replay = Some(token);
            let execution = Execution {
                program: input.program,
                input: input.hash(),
                plan,
                switches: run.records.switches.to_vec(),
                schedule_hash: hash,
                meeting: None,
            };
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
}
