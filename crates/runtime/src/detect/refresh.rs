//! Tells the run's detector that a thread's clock or lockset has changed.

use crate::detect::clocks::{OBSERVER, Purpose, clocks};
use crate::detect::{functions, granules, statements};
use deadheat_detect::HappensBefore;
use deadheat_model::ThreadId;

/// The running thread's moment changed.
#[inline]
pub fn refresh(t: ThreadId) {
    match OBSERVER.purpose.get() {
        Purpose::Granules => granules::refresh(t),
        Purpose::Statements => {
            crate::detect::hand_offs::update(t);
            statements::refresh();
        }
        Purpose::Functions => functions::changed(),
        Purpose::Schedule | Purpose::Confirm => {}
    }
}

/// Changes the clocks, if the run has any, and then calls [`refresh`].
#[inline(always)]
pub fn change_clocks(t: ThreadId, change: impl FnOnce(&mut HappensBefore)) {
    if clocks().map(|mut clocks| change(&mut clocks)).is_some() {
        refresh(t);
    }
}
