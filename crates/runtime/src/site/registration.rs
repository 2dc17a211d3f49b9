//! Registers loaded modules, and enables the sites (patchable instrumentation points) that the run's plan needs.

use crate::site::machine_sites::enable_volatile_access_sites;
use crate::site::patch::{self, report_failures};
use crate::site::selection::synchronises;
use crate::site::{
    Module, ModuleTables, REGISTRY, ahead, executable_tables, functions, handler, layout_version, range, reached, traps,
};
use alloc::vec::Vec;
use core::ops::Range;
use deadheat_model::{SiteId, SiteKind};
use deadheat_wire::object::{UNIT_ASSEMBLY_ACCESSES, UNIT_SIZE};
use deadheat_wire::plan::{Mode, Stop, Targets};
use deadheat_wire::record::Record;

/// Registers a loaded module's tables of sites (patchable instrumentation points) with the runtime, and enables the sites that the plan
/// needs.
///
/// # Safety
/// `tables` describes sections of a loaded module that stays loaded.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dh_register_module(tables: *const ModuleTables) {
    // A plain run is decided upon before any constructor runs, so it needs no modules.
    if crate::base::settings::mode().is_some() {
        // SAFETY: as the caller promises.
        register_module_tables(unsafe { &*tables });
        attach_all();
    }
}

/// Registers the executable, ahead of the libraries, whose constructors run before its own.
pub fn register_executable() {
    register_module_tables(executable_tables());
}

fn register_module_tables(tables: &ModuleTables) {
    if let Some(objection) = layout_version::objection(tables) {
        layout_version::object_to(tables as *const ModuleTables as u64, &objection);
    }
    let registry = &*REGISTRY;
    if registry
        .modules
        .borrow()
        .iter()
        .any(|m| m.own == tables.own && !m.calls)
    {
        return;
    }
    let flags = combined_compilation_unit_flags(range(tables.units));
    registry
        .has_assembly_accesses
        .update(|old| old | (flags & UNIT_ASSEMBLY_ACCESSES != 0));
    if let Some(module) = Module::named(tables.own, false) {
        if tables.has_unseen != 0 && !tables.unseen.is_null() && crate::detect::unseen::may_set_code_traps() {
            // SAFETY: the module's block.
            for region in deadheat_wire::unseen::decode(unsafe { &*tables.unseen }).unwrap_or_default() {
                let loaded = region.ranges.iter().map(|r| r.start + module.bias..r.end + module.bias);
                crate::detect::unseen::add_uninstrumented_region(traps::UninstrumentedRegion::new(region.name, loaded));
            }
        }
        registry
            .modules
            .borrow_mut()
            .push(module.with(tables, handler::entry()));
    }
}

/// The union of the flags of the compilation units whose table rows lie in this address range.
fn combined_compilation_unit_flags(units: Range<u64>) -> u32 {
    if units.is_empty() {
        return 0;
    }
    // SAFETY: rows of the module's table.
    let rows = unsafe { core::slice::from_raw_parts(units.start as *const u8, (units.end - units.start) as usize) };
    let flags = |row: &[u8]| row.last_chunk().map_or(0, |flags| u32::from_le_bytes(*flags));
    rows.as_chunks::<UNIT_SIZE>()
        .0
        .iter()
        .fold(0, |all, row| all | flags(row))
}

/// Registers the file that holds the address `own` as a module that is instrumented with ThreadSanitizer calls, and returns its number.
/// `budget` is the counter that all such calls decrement until the thread is preempted.
pub fn register_calls(own: u64, budget: *mut i64) -> Option<u16> {
    let module = Module::named(own, true)?;
    let number = module.number;
    REGISTRY.modules.borrow_mut().push(Module { budget, ..module });
    attach_all();
    Some(number)
}

/// For an instrumented call: `None` if the plan does not enable its check, and otherwise whether it is a target, a statement that the run
/// is directed at.
pub fn switched_on(id: SiteId, kind: SiteKind) -> Option<bool> {
    match crate::base::settings::mode()? {
        Mode::Confirm(targets) => is_target_if_enabled(targets, id, kind),
        Mode::Schedule => is_enabled_in_schedule_mode(kind).then_some(false),
        Mode::Functions => synchronises(kind).then_some(false),
        Mode::Granules { .. }
        | Mode::Statements { .. }
        | Mode::ReadsFromGranules { .. }
        | Mode::SampledStatements { .. }
        | Mode::ReadsFromStatements { .. } => {
            let chosen = crate::base::settings::plan()?.functions.as_ref();
            chosen
                .is_none_or(|sites| sites.binary_search(&id).is_ok())
                .then_some(false)
        }
    }
}

/// Whether a run of `Mode::Schedule` enables the instrumentation of this kind of statement. A run that measures concurrency coverage
/// enables plain accesses too.
fn is_enabled_in_schedule_mode(kind: SiteKind) -> bool {
    let is_plain = matches!(kind, SiteKind::Read | SiteKind::Write | SiteKind::ReadWrite);
    synchronises(kind) || is_plain && crate::detect::contention::is_on()
}

/// Enables the instrumentation that the plan needs in every module where that has not been done yet. Called at start-up once the plan is
/// read, and for modules that are loaded later.
pub fn attach_all() {
    let Some(mode) = crate::base::settings::mode() else {
        return;
    };
    let registry = &*REGISTRY;
    for module in &mut *registry.modules.borrow_mut() {
        if !module.attached {
            module.attached = true;
            patch_module_for_mode(module, mode);
        }
    }
    if registry.has_assembly_accesses.get()
        || registry
            .modules
            .borrow()
            .iter()
            .any(|module| module.has_machine_accesses)
    {
        enable_volatile_access_sites();
    }
}

/// Forgets the modules that lie in one of these ranges, which were unloaded. A module that is loaded again gets its old number.
pub fn detach(gone: &[Range<u64>]) {
    REGISTRY.modules.borrow_mut().retain(|module| {
        let stays = !gone.iter().any(|range| range.contains(&module.own));
        if !stays {
            crate::detect::check::module_gone(module.context);
        }
        stays
    });
    traps::forget_unloaded_regions(gone);
    crate::site::call_table::forget_unloaded_call_sites(gone);
    crate::detect::functions::forget(gone);
}

fn patch_module_for_mode(module: &mut Module, mode: &Mode) {
    crate::base::report::write(&Record::Module(module.number, module.record()));
    let outcome = match mode {
        _ if ahead::adopt_fork_server_code_patches(module) => match mode {
            Mode::Confirm(targets) => enable_sites_for_targets(module, targets),
            _ => patch::Outcome::default(),
        },
        Mode::Granules { .. }
        | Mode::Statements { .. }
        | Mode::ReadsFromGranules { .. }
        | Mode::SampledStatements { .. }
        | Mode::ReadsFromStatements { .. } => match crate::base::settings::plan().and_then(|p| p.functions.as_ref()) {
            None => patch::variants(module, |_| true),
            Some(chosen) => functions::only(module, chosen),
        },
        Mode::Functions => {
            let outcome = functions::all(module);
            reached::attached(module);
            outcome
        }
        Mode::Confirm(targets) => enable_sites_for_targets(module, targets),
        Mode::Schedule => patch::sites(module, |_, kind| is_enabled_in_schedule_mode(kind).then_some(false)),
    };
    report_failures(&outcome);
    module.refill(REGISTRY.budget.get());
    crate::detect::check::module_added(module.context);
}

/// Enables the instrumentation of the statements that the run is directed at, after a plan with such targets has replaced one without.
pub fn enable_targets_of_new_plan() {
    if let Some(Mode::Confirm(targets)) = crate::base::settings::mode() {
        for module in &mut *REGISTRY.modules.borrow_mut() {
            report_failures(&enable_sites_for_targets(module, targets));
        }
    }
}

/// Enables those instrumentation sites of a module that a run directed at these target statements needs, and that are not enabled yet.
fn enable_sites_for_targets(module: &mut Module, targets: &Targets) -> patch::Outcome {
    let number = module.number;
    let named = targets.first.iter().chain(&targets.second);
    let mut named: Vec<u32> = named.filter(|id| id.module == number).map(|id| id.index).collect();
    named.sort_unstable();
    // A server or a checkpoint has switched on the synchronising sites already.
    let only_listed = !module.stubs.is_empty();
    let stops = targets
        .stop
        .iter()
        .flat_map(|stop| &stop.at)
        .filter(|id| id.module == number);
    let mut listed: Vec<u32> = stops.map(|id| id.index).chain(named.iter().copied()).collect();
    listed.sort_unstable();
    listed.dedup();
    if only_listed && listed.is_empty() {
        return patch::Outcome::default();
    }
    let is_considered = |index: u32| !only_listed || listed.binary_search(&index).is_ok();
    let mut on = Vec::new();
    for &index in &listed {
        for site in module
            .stubs
            .range((index, core::ptr::null_mut())..)
            .take_while(|(own, _)| *own == index)
        {
            // SAFETY: a leaked row; no stub is running.
            unsafe { (*site.1).target = named.binary_search(&index).is_ok() };
            on.push(index);
        }
    }
    let mut rows: Vec<u64> = match module.rows.as_ref().filter(|_| only_listed) {
        Some(rows) => listed.iter().flat_map(|index| rows.of_site(*index)).collect(),
        None => patch::rows_among(module, is_considered).collect(),
    };
    rows.sort_unstable();
    let mut outcome = patch::sites_in(module, rows.into_iter(), |index, kind| {
        let target = named.binary_search(&index).is_ok();
        let wanted = target || is_non_target_site_needed(targets, SiteId { module: number, index }, kind);
        (wanted && on.binary_search(&index).is_err()).then_some(target)
    });
    module.stubs.extend(outcome.take_stubs());
    outcome
}

/// `None` if a run directed at these target statements does not enable this instrumentation site, and otherwise whether the site is itself
/// a target.
fn is_target_if_enabled(targets: &Targets, id: SiteId, kind: SiteKind) -> Option<bool> {
    if targets.first.contains(&id) || targets.second.contains(&id) {
        return Some(true);
    }
    is_non_target_site_needed(targets, id, kind).then_some(false)
}

/// Whether a run directed at these target statements enables this instrumentation site although it is not a target: it synchronises, or the
/// plan stops threads there.
fn is_non_target_site_needed(targets: &Targets, id: SiteId, kind: SiteKind) -> bool {
    let stops = |stop: &Stop| kind.is_access() && !kind.is_atomic() && stop.at.binary_search(&id).is_ok();
    targets.atomics && synchronises(kind) || targets.stop.as_ref().is_some_and(stops)
}
