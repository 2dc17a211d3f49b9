//! Which guard each call of a scenario acts on, and which others its thread has meanwhile.

use super::description::Description;
use super::scenario::Call;

/// The guards at one call. Each is given by the index of the call that made it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Guards {
    /// The one that the call acts on.
    pub own: Option<usize>,
    /// The others, oldest first.
    pub others: Vec<usize>,
}

/// The guards at each call of one part. None if a call lacks its guard, or if one is not released.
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

/// Whether a part may make its calls beside its guards. A guard may borrow the handle that made it, which is then not used or replaced.
pub(super) fn are_valid(calls: &[Call], test: &Description) -> bool {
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
