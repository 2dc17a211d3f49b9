//! Targets that meet in every round of a hot loop are switched off: a meeting costs a hundred times the access, and the
//! millionth shows what the first thousands did.
//!
//! A meeting beyond the plan's bound opens a window of [`WINDOW`] target accesses. A plain target that is come to within it
//! rests for good if it is one of the two that met, or touches their bytes. Other targets, and atomics, stay as they are.
//!
//! Invariant: what rests, and from when on, follows from the schedule alone, so every policy repeats it. Meetings have the
//! same numbers under all of them, and no target is passed by the journal while the window is open.

use crate::held::Held;
use crate::site::Site;
use crate::targets;
use alloc::vec::Vec;
use deadheat_model::{Access, SiteKind};
use deadheat_schedule::Met;
use deadheat_wire::plan::{HOT, Mode};

/// Accesses at other targets after which a window closes.
const WINDOW: u64 = 1 << 10;

struct Hot {
    /// The accesses that met last.
    met: Option<[Access; 2]>,
    /// [`targets::hits`] at which their window closes.
    until: u64,
    /// Addresses of the sites that rest, ascending. Those that are calls go on calling.
    resting: Vec<u64>,
}

static STATE: Held<Hot> = Held::new(Hot {
    met: None,
    until: 0,
    resting: Vec::new(),
});

/// Two threads met.
pub fn met(met: &Met) {
    let Some(Mode::Confirm(of)) = crate::start::mode() else {
        return;
    };
    if met.number >= of.rest_after.unwrap_or(HOT)
        && let (Some(a), Some(b)) = (targets::place(met.arriving), targets::place(met.postponed))
    {
        let hot = STATE.get();
        (hot.met, hot.until) = (Some([a.access, b.access]), targets::hits() + WINDOW);
    }
}

/// Whether every target access has to be looked at.
#[inline]
pub fn window_is_open() -> bool {
    targets::hits() < STATE.get().until
}

/// Whether a target at which so many bytes are accessed rests, from now on or since before.
#[inline]
pub fn rests(site: &Site, address: u64, len: u64) -> bool {
    let hot = STATE.get();
    let Some(met) = &hot.met else { return false };
    let Err(at) = hot.resting.binary_search(&site.nop) else {
        return true;
    };
    let touches =
        |a: &Access| address < a.bytes.start.saturating_add(a.bytes.len) && a.bytes.start < address.saturating_add(len);
    let is_plain = matches!(site.kind, SiteKind::Read | SiteKind::Write | SiteKind::ReadWrite);
    let rests = is_plain && window_is_open() && met.iter().any(|a| a.site == site.id || touches(a));
    if rests {
        hot.resting.insert(at, site.nop);
        site.switch_off();
    }
    rests
}

/// Whether any target was switched off.
pub fn any_rests() -> bool {
    !STATE.get().resting.is_empty()
}
