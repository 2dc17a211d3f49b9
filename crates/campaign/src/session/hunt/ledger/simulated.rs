//! Property tests of the ledger, which tracks a hunt's possible findings, with random sequences of simulated runs.

use super::*;
use deadheat_confirm::log::Log;
use deadheat_confirm::records::Of;
use deadheat_confirm::sign::signs;
use deadheat_confirm::{Baseline, End, Run};
use deadheat_model::{MisuseKind, ThreadId};
use deadheat_wire::record::Misuse;
use proptest::prelude::*;

/// Generates a run that passes, fails or is overdue, and may also record a thread leak or an unlock of an unlocked lock.
fn arbitrary_run() -> impl Strategy<Value = Run> {
    let kinds = prop::sample::select(vec![MisuseKind::ThreadLeak, MisuseKind::UnlockUnlocked]);
    let misuse = prop::option::weighted(0.3, (kinds, 0..3u64));
    (0..4, prop::bool::weighted(0.1), misuse).prop_map(|(status, is_overdue, misuse)| {
        let mut run = Run::default();
        (run.end, run.is_overdue) = (End::Exit(status), is_overdue);
        run.records.misuses.extend(misuse.map(|(kind, address)| {
            let (stack, objects, taken) = (vec![address], Vec::new(), Vec::new());
            let record = Misuse {
                number: 0,
                kind,
                step: 0,
                thread: ThreadId::MAIN,
                stack,
                objects,
                other: None,
                taken,
            };
            Of { process: 0, record }
        }));
        run
    })
}

proptest! {
    #[test]
    fn each_symptom_is_tracked_once_until_dismissed(
        batches in prop::collection::vec(prop::collection::vec((arbitrary_run(), any::<bool>()), 0..6), 1..5),
    ) {
        let (suppressions, plan, log) = (Suppressions::default(), Baseline::plan(), Log::default());
        let mut ledger = PossibleBugLedger::new(FailCriteria { suppressions: &suppressions, has_baseline: false, fails_on: Verdict::Real });
        for batch in &batches {
            for (run, is_of_search) in batch {
                log.add_run(&plan, run, || None);
                is_of_search.then(|| log.submit(&plan, run));
            }
            ledger.add_symptoms(log.take());
        }
        let shown = Vec::from_iter(batches.iter().flatten().flat_map(|(run, _)| signs(&plan, run)));
        let claims = BTreeSet::from_iter(shown.iter().map(|sign| ledger.symptom_index(sign)));
        prop_assert_eq!(claims, BTreeSet::from_iter((0..ledger.signs.len()).map(Some)));
        let has_failure = shown.iter().any(|sign| !sign.is_permitted_misuse() && !matches!(sign, Sign::Overdue));
        prop_assert_eq!(ledger.remaining_work().is_empty(), !has_failure);

        // Each claim is offered for a proof, and no excuse lets a search end early.
        while let Some(index) = ledger.next_to_prove(true) {
            ledger.signs[index].decided = Some(BugProofState::Excused(DismissalReason::Suppressed));
            let mut view = FindingsView::default();
            ledger.fill_planner_summary(&mut view);
            prop_assert!(!(view.fails_test || view.has_failure || view.has_harmful_race));
        }
        prop_assert!(ledger.signs.iter().all(|claim| matches!(claim.state(), BugProofState::Excused(_))));
        prop_assert!(ledger.remaining_work().is_empty());
    }
}
