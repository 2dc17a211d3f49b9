//! Tells the run's detector that a thread's clock or lockset has changed.

use crate::detect::clocks::{OBSERVER, Purpose, clocks};
use crate::detect::{functions, granules, statements, view};
use deadheat_detect::HappensBefore;
use deadheat_model::ThreadId;

/// Updates the detector's state after the running thread's clock or lockset has changed.
#[inline]
pub fn refresh(t: ThreadId) {
    change_clocks(t, |_| {});
}

/// Changes the clocks, if the run has any, and then does what [`refresh`] does.
#[inline(always)]
pub fn change_clocks(t: ThreadId, change: impl FnOnce(&mut HappensBefore)) {
    let Some(mut clocks) = clocks() else { return };
    view::report_writes(&mut clocks);
    change(&mut clocks);
    if OBSERVER.purpose.get() == Purpose::Granules {
        return sync_granule_detector_with_clocks(&mut clocks, t);
    }
    drop(clocks);
    sync_other_detectors_with_clocks(t);
}

#[inline(never)]
fn sync_granule_detector_with_clocks(clocks: &mut HappensBefore, t: ThreadId) {
    granules::refresh(clocks, t);
}

#[inline(never)]
fn sync_other_detectors_with_clocks(t: ThreadId) {
    match OBSERVER.purpose.get() {
        Purpose::Statements => {
            crate::detect::hand_offs::update_release_acquire_log(t);
            statements::refresh();
        }
        Purpose::Functions => functions::changed(),
        Purpose::Granules | Purpose::Schedule | Purpose::Confirm => {}
    }
}
