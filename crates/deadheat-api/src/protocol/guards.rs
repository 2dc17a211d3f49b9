//! Which guard each call of a scenario acts on, and which others its thread has meanwhile.

use super::description::Description;
use super::scenario::Call;

/// The guards that a thread holds at one call. Each guard is identified by the index of the call that made it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guards {
    /// The guard that the call acts on, as the index of the call that made it.
    pub own: Option<usize>,
    /// The other guards that the thread holds during the call, oldest first, each as the index of the call that made it.
    pub others: Vec<usize>,
}

/// The guards that are held at each of one thread's calls. `None` if a call lacks the guard that it acts on, or if a guard is never
/// released.
pub fn of(calls: &[Call], test: &Description) -> Option<Vec<Guards>> {
    let operation = |at: usize| &test.operations[calls[at].operation];
    let (mut held, mut all) = (Vec::<usize>::new(), Vec::new());
    for at in 0..calls.len() {
        let (receiver, mut others) = (operation(at).receiver, held.clone());
        let own = if test.is_guard(receiver) {
            Some(
                others.remove(
                    held.iter()
                        .rposition(|maker| operation(*maker).produces == Some(receiver))?,
                ),
            )
        } else {
            None
        };
        if operation(at).consumes {
            held.clone_from(&others);
        }
        held.extend(operation(at).produces.filter(|kind| test.is_guard(*kind)).map(|_| at));
        all.push(Guards { own, others });
    }
    held.is_empty().then_some(all)
}

/// Whether one thread's calls are valid given the guards that it holds at each. A guard may borrow the handle that made it, which must then
/// not be used or replaced.
pub(super) fn is_guard_usage_valid(calls: &[Call], test: &Description) -> bool {
    let operation = |at: usize| &test.operations[calls[at].operation];
    let allows = |maker: usize, call: usize| {
        let (lent, call) = (operation(maker).receiver, operation(call));
        test.revision >= 2 && (lent == 0 || call.receiver != lent && call.produces != Some(lent))
    };
    of(calls, test).is_some_and(|all| {
        let mut calls = all.iter().enumerate();
        calls.all(|(at, guards)| guards.others.iter().all(|maker| allows(*maker, at)))
    })
}
