//! Converts a race candidate and the runs that tested it to a finding.

use crate::findings::bad_end;
use crate::findings::describe::{Described, Names, ending, verdict};
use crate::findings::stuck::Stuck;
use crate::predict::candidate::{Candidate, fingerprint};
use crate::program::context::Context;
use deadheat_confirm::candidate::Settled;
use deadheat_confirm::{Case, Outcome, Proof, Run};
use deadheat_model::FindingKind;
use deadheat_report::finding::{Access, Channel, ChannelAtomics, Finding, HandOff, LockRemedy, Order, value};
use deadheat_wire::record::{Meeting, Witness};

impl Names<'_> {
    /// Builds the finding for a race candidate from the results of its confirmation runs in `case`.
    pub fn build_race_finding(&mut self, candidate: &Candidate, case: &Case) -> Finding {
        let verdict = verdict(case);
        let mut finding = Finding {
            verdict,
            evidence: case.shown.as_ref().map(|s| s.evidence),
            accesses: Vec::new(),
            orders: Vec::new(),
            threads: Vec::new(),
            harm: case.harm.clone(),
            tries: case.tries,
            hits: case.hits,
            directed_tries: case.directed,
            directed_hits: case.directed_hits,
            varies: case.shown.as_ref().is_some_and(|s| s.varies),
            reasons: Vec::new(),
            ..Finding::suspected(FindingKind::DataRace, candidate.fingerprint())
        };
        match &case.shown {
            Some(shown) => {
                self.fill_in_reproduced_race(candidate, case, shown, &mut finding);
                finding.weak_memory = self.weak_memory(shown);
                finding.story = crate::findings::story::of(self, shown);
                if case.is_sequential && case.met == 0 {
                    finding.channel = self.describe_unsynchronised_channel(candidate);
                }
            }
            None => {
                let pair = &candidate.pair;
                finding.process = candidate.context.process.clone();
                let mut described = self.of(&candidate.context);
                finding.accesses = described.describe_racing_accesses(candidate, &pair.first, &pair.second);
                finding.object = Some(described.object(&pair.memory, &pair.first, &pair.second));
                finding.hand_off = candidate.hand_off.as_ref().map(|(release, acquire)| HandOff {
                    release: described.stack(release, false),
                    acquire: described.stack(acquire, false),
                    tested: case.settled == Some(Settled::HandOff),
                });
            }
        }
        finding
    }

    /// Describes the unsynchronised write and read through which the second thread learned of the candidate's first access.
    fn describe_unsynchronised_channel(&mut self, candidate: &Candidate) -> Option<Channel> {
        let channel = candidate.channel.as_ref()?;
        let mut described = self.of(&candidate.context);
        let statement = |site| described.sites.statement(site);
        let (write, read) = (statement(channel.ends.0)?, statement(channel.ends.1)?);
        let [store, load] = [&channel.stacks.0, &channel.stacks.1].map(|stack| described.stack(stack, true));
        Some(Channel {
            race: (!channel.is_atomic).then(|| fingerprint(write, read)),
            stack: if channel.is_write_relaxed { &store } else { &load }.clone(),
            atomics: channel.is_atomic.then_some(ChannelAtomics {
                store,
                load,
                releases: !channel.is_write_relaxed,
                acquires: channel.acquires,
                is_only: channel.is_only,
            }),
        })
    }

    fn fill_in_reproduced_race(&mut self, candidate: &Candidate, case: &Case, shown: &Proof, finding: &mut Finding) {
        let records = &shown.run.records;
        let of_pair = |n| deadheat_confirm::candidate::meetings(&case.targets, &shown.run).find(|m| m.number == n);
        let meeting = shown.meeting.and_then(of_pair);
        let unordered = case.unordered(&shown.run);
        let process = meeting.map(|m| m.process).or(unordered.map(|u| u.process));
        let context = Context::of(records, process.unwrap_or(0));
        finding.process = context.process.clone();
        let mut described = self.of(&context);
        if let Some(m) = meeting {
            finding.accesses = described.describe_racing_accesses(candidate, &m.arriving, &m.postponed);
            finding.object = Some(described.object(&m.memory, &m.arriving, &m.postponed));
            let arriving = &finding.accesses;
            let role = |w: &Witness| {
                let same = arriving.iter().find(|a| a.thread.number == w.access.thread.0);
                same.map_or_else(String::new, |a| a.role.clone())
            };
            finding.orders.push(describe_access_order(m, &shown.run, &role));
            if let Some(other) = &shown.other
                && let Some(turned) = other
                    .records
                    .meetings
                    .iter()
                    .find(|o| (other.records.name(o.process), o.number) == (records.name(m.process), m.number))
            {
                finding.orders.push(describe_access_order(turned, other, &role));
            }
            if described.descriptor(m.arriving.access.bytes.start).is_some() {
                (finding.orders.iter_mut()).for_each(|order| (order.before, order.after) = (None, None));
            }
        } else if let Some(u) = unordered {
            finding.accesses = described.describe_racing_accesses(candidate, &u.first, &u.second);
            finding.object = Some(described.object(&u.memory, &u.first, &u.second));
        }
        finding.lock_remedy = shown.lock_remedy.as_ref().map(|remedy| {
            let [unlock, taken] = [&remedy.unlock, &remedy.acquired_at].map(|stack| {
                stack
                    .as_ref()
                    .map_or_else(Vec::new, |stack| described.stack(stack, false))
            });
            LockRemedy {
                thread: remedy.thread.0,
                lock: described.lock(&remedy.lock),
                unlock,
                taken,
            }
        });
        debug_assert!(!finding.accesses.is_empty(), "what is shown has two accesses");
        if finding.harm.is_some() {
            finding.ended_at = self.end(&shown.run);
            finding.freed = self.freed(records);
            finding.output = crate::findings::output::of_failure(&shown.run);
            if let Some(stuck) = Stuck::of(self, shown).filter(|_| records.deadlock.is_some() || records.has_stalled())
            {
                let context = Context::of(records, stuck.process);
                let mut described = self.of(&context);
                (finding.threads, finding.threads_left_out) = bad_end::waiting(&mut described, &stuck.threads);
            }
        }
    }
}

/// Describes the values and the outcome of a run that paused both threads at the racing accesses and released them in one order.
fn describe_access_order(m: &Meeting, run: &Run, role: &dyn Fn(&Witness) -> String) -> Order {
    let (first, second) = if m.arriving_first {
        (&m.arriving, &m.postponed)
    } else {
        (&m.postponed, &m.arriving)
    };
    let size = first.access.bytes.len.min(second.access.bytes.len);
    let same_start = first.access.bytes.start == second.access.bytes.start;
    let outcome = Outcome::of(run);
    let end = match outcome {
        Outcome::Exit(0) if run.is_excused() => "the test does not fail".into(),
        _ => ending(&outcome),
    };
    Order {
        fails: !matches!(outcome, Outcome::Exit(_)) && !outcome.inconclusive() && !outcome.was_asked_for(),
        torn: m.torn,
        first: role(first),
        before: value(&first.before, size).filter(|_| same_start),
        after: value(&m.after, size).filter(|_| same_start),
        outcome: end,
    }
}

impl Described<'_> {
    /// Describes the two racing accesses `a` and `b` for a report, in the order of the candidate's statements.
    fn describe_racing_accesses(&mut self, candidate: &Candidate, a: &Witness, b: &Witness) -> Vec<Access> {
        let of_a = self.sites.statement(a.access.site);
        let swap = of_a != Some(&candidate.first);
        let (first, second) = if swap { (b, a) } else { (a, b) };
        vec![
            self.access(first, "first", &candidate.first),
            self.access(second, "second", &candidate.second),
        ]
    }
}
