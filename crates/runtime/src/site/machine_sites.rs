//! Enables the instrumentation of volatile accesses, once a run needs it.

use crate::detect::unseen::{is_followed, with_traps_lifted};
use crate::site::patch::{self, report_failures};
use crate::site::{Module, REGISTRY};
use deadheat_model::SiteKind;
use deadheat_wire::plan::Mode;

/// Enables the sites of kind `MachineAccess` (volatile accesses), once assembly or uninstrumented code may synchronise with them.
pub fn enable_volatile_access_sites() {
    let is_due = |module: &Module| !module.has_machine_accesses && !module.calls;
    let is_directed = matches!(crate::base::settings::mode(), Some(Mode::Confirm(_)));
    if !is_directed || !is_followed() || !REGISTRY.modules.borrow().iter().any(is_due) {
        return;
    }
    with_traps_lifted(|| {
        for module in REGISTRY.modules.borrow_mut().iter_mut().filter(|module| is_due(module)) {
            module.has_machine_accesses = true;
            report_failures(&patch::sites(module, |_, kind| {
                (kind == SiteKind::MachineAccess).then_some(false)
            }));
        }
    });
}
