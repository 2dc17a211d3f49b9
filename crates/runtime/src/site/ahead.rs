//! Patches that a server makes in the executable before it forks, so that its runs neither read the tables nor copy the
//! pages of the code.
//!
//! The executable is module 0 in every run of such a server, and each run's plan has the server's [`Patches`].

use super::rows::Rows;
use crate::base::held::Held;
use crate::base::settings;
use crate::site::patch;
use crate::site::selection::is_needed_for_synchronisation;
use crate::site::{Module, executable_tables, handler, layout_version};
use alloc::string::String;
use deadheat_wire::server::Patches;

/// What the fork server has patched in the executable in advance: the kind of patches, the instrumented sites that have stubs, and the
/// index of the table that lists the sites' NOPs.
static SERVER_APPLIED_PATCHES: Held<Option<(Patches, patch::Stubs, Rows)>> = Held::new(None);

/// Patches the executable in the fork server, before any run is forked. Returns false if some of it failed, which only a run can report.
pub fn patch(patches: Patches) -> bool {
    let tables = executable_tables();
    if layout_version::objection(tables).is_some() {
        return false;
    }
    let module = Module::new(0, String::new(), 0, tables.own, false).with(tables, handler::entry());
    let sites = |follows_unseen: bool, is_weak: bool| {
        let is_on = |kind| is_needed_for_synchronisation(kind, || follows_unseen, || is_weak);
        patch::sites(&module, |_, kind| is_on(kind).then_some(false))
    };
    let mut outcome = match patches {
        Patches::None => return true,
        Patches::DetectingBodies => patch::variants(&module, |_| true),
        Patches::Synchronisation => sites(false, false),
        Patches::WithUnseenCode => sites(true, false),
        Patches::WithStaleReads => sites(true, true),
    };
    *SERVER_APPLIED_PATCHES.borrow_mut() = Some((patches, outcome.take_stubs(), Rows::of(&module)));
    outcome.skipped == 0
}

/// Hands the stubs that the fork server made in advance to the first module of a run, which is the executable. Returns whether a server has
/// patched it.
pub(super) fn adopt_fork_server_code_patches(module: &mut Module) -> bool {
    let Some((patches, stubs, rows)) = SERVER_APPLIED_PATCHES.borrow_mut().take() else {
        return false;
    };
    if module.number != 0 || settings::plan().map(Patches::of) != Some(patches) {
        crate::os::ending::refuse("the run was forked from a server for other plans");
    }
    (module.stubs, module.rows) = (stubs, Some(rows));
    true
}
