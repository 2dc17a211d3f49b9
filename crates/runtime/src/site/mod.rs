//! Sites: the modules that have them, and switching them on.
//!
//! Each linked module (the executable, each shared library built with deadheat) announces its tables
//! from its earliest constructor. A site's name in a run is (number of the module, row of its
//! descriptor). The executable registers first. A module loaded later is switched on when it registers,
//! before any of its code but that constructor ran.

pub mod ahead;
pub mod call_sites;
mod decode;
mod functions;
mod group;
mod handler;
pub mod hot;
mod layout_version;
mod near;
mod patch;
pub mod reached;
mod rows;
pub mod stub;
pub mod traps;

pub use functions::FunctionSite;
pub use group::parts as group;
pub use patch::Switch;

use crate::base::held::Held;
use alloc::string::String;
use alloc::vec::Vec;
use core::arch::{asm, global_asm};
use core::ops::Range;
use deadheat_model::{Access, ByteRange, MemoryOrder, SiteId, SiteKind, ThreadId};
use deadheat_wire::channel::module_key;
use deadheat_wire::object::{SITE_SIZE, SiteDesc, UNIT_SIZE};
use deadheat_wire::object::{UNIT_ASSEMBLY_ACCESSES, UNIT_OPAQUE_ASSEMBLY, UNIT_UNSEEN_ASSEMBLY};
use deadheat_wire::plan::{Mode, Stop, Targets};
use deadheat_wire::record::{self, Notice, Record};

/// What a module hands over (`dh_register_module`), laid out as in its module object.
#[repr(C)]
pub struct ModuleTables {
    version: u32,
    /// Whether `unseen` is there. Modules of earlier releases end before it.
    has_unseen: u32,
    descs: [u64; 2],
    sites: [u64; 2],
    variants: [u64; 2],
    units: [u64; 2],
    context: *mut u32,
    budget: *mut i64,
    own: u64,
    unseen: *const [u8; deadheat_wire::unseen::SIZE],
}

/// A site that is switched on, or about to be.
#[derive(Clone, Copy, Debug)]
pub struct Site {
    /// Its name.
    pub id: SiteId,
    /// Address of its NOP.
    pub nop: u64,
    /// What the statement does.
    pub kind: SiteKind,
    /// `FLAG_*` of the object format.
    pub flags: u8,
    /// Memory order, for atomics.
    pub order: MemoryOrder,
    /// Order of a compare-exchange that fails.
    pub failure_order: MemoryOrder,
    /// Bytes touched, 0 when dynamic.
    pub size: u32,
    /// Whether the plan names it.
    pub target: bool,
    /// The gate in its stub; null unless it is a target whose executions are sampled ([`hot`]).
    pub gate: *mut hot::Gate,
    /// The bytes of its NOP that the jump to its stub covers; none where it is a call.
    pub covered: Option<[u8; 5]>,
}

impl Site {
    /// Puts its NOP back. A thread that is in its stub goes on from there.
    pub fn switch_off(&self) {
        if let Some(code) = self.covered.map(Vec::from) {
            patch::write(&[patch::Jump { at: self.nop, code }], &mut patch::Outcome::default());
        }
    }

    /// A thread's access of `len` bytes here.
    #[inline(always)]
    pub fn access(&self, thread: ThreadId, address: u64, len: u64) -> Access {
        Access {
            thread,
            site: self.id,
            kind: self.kind,
            bytes: ByteRange { start: address, len },
        }
    }
}

/// A registered module.
pub struct Module {
    /// As all processes of the run have it.
    number: u16,
    /// Path of its file, and where that was put.
    path: String,
    bias: u64,
    descs: Range<u64>,
    sites: Range<u64>,
    variants: Range<u64>,
    context: *mut u32,
    budget: *mut i64,
    /// Back edges that it was given last.
    given: i64,
    own: u64,
    attached: bool,
    /// Made when it is first needed, unless a server has made it.
    rows: Option<rows::Rows>,
    /// The sites that have stubs, in a run that confirms.
    stubs: Vec<*mut Site>,
    /// Whether its sites are calls ([`crate::site::call_sites`]).
    calls: bool,
    /// Whether its sites of the kind `MachineAccess` are on.
    has_machine_accesses: bool,
}

struct Registry {
    modules: Vec<Module>,
    /// Program's back edges so far, as far as the budgets were read.
    back_edges: u64,
    budget: i64,
    /// Some module has accesses in inline assembly.
    has_assembly_accesses: bool,
}

static REGISTRY: Held<Registry> = Held::new(Registry {
    modules: Vec::new(),
    back_edges: 0,
    budget: i64::MAX,
    has_assembly_accesses: false,
});

/// Announces a module's tables.
///
/// # Safety
/// `tables` describes sections of a loaded module that stays loaded.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn dh_register_module(tables: *const ModuleTables) {
    // A plain run is decided upon before any constructor runs, so it needs no modules.
    if crate::base::settings::mode().is_some() {
        // SAFETY: as the caller promises.
        register(unsafe { &*tables });
        attach_all();
    }
}

global_asm!(
    ".pushsection .data.rel.ro.dh_executable,\"aw\",@progbits",
    ".balign 8",
    ".weak __start_dh_descs, __stop_dh_descs, __start_dh_sites, __stop_dh_sites",
    ".weak __start_dh_variants, __stop_dh_variants, __start_dh_units, __stop_dh_units",
    ".weak dh_ctx, dh_budget, __ehdr_start, dh_unseen_block",
    ".hidden __start_dh_descs, __stop_dh_descs, __start_dh_sites, __stop_dh_sites",
    ".hidden __start_dh_variants, __stop_dh_variants, __start_dh_units, __stop_dh_units",
    ".hidden dh_ctx, dh_budget, __ehdr_start, dh_unseen_block",
    // Not local: `executable` may be inlined into another codegen unit.
    ".globl dh_executable",
    ".hidden dh_executable",
    "dh_executable:",
    ".long {version}, 1",
    ".quad __start_dh_descs, __stop_dh_descs, __start_dh_sites, __stop_dh_sites",
    ".quad __start_dh_variants, __stop_dh_variants, __start_dh_units, __stop_dh_units",
    ".quad dh_ctx, dh_budget, __ehdr_start, dh_unseen_block",
    ".popsection",
    version = const deadheat_wire::object::VERSION,
);

/// Registers the executable, ahead of the libraries, whose constructors run before its own.
pub fn register_executable() {
    register(executable_tables());
}

fn executable_tables() -> &'static ModuleTables {
    let tables: *const ModuleTables;
    // SAFETY: the address of the table above, which lies in the executable as the runtime does.
    unsafe {
        asm!("lea {}, [rip + dh_executable]", out(reg) tables, options(nomem, nostack, preserves_flags));
        &*tables
    }
}

fn range(bounds: [u64; 2]) -> Range<u64> {
    if bounds[0] == 0 { 0..0 } else { bounds[0]..bounds[1].max(bounds[0]) }
}

fn register(tables: &ModuleTables) {
    if let Some(objection) = layout_version::objection(tables) {
        return layout_version::object_to(tables as *const ModuleTables as u64, &objection);
    }
    let registry = REGISTRY.get();
    if registry.modules.iter().any(|m| m.own == tables.own && !m.calls) {
        return;
    }
    let flags = unit_flags(range(tables.units));
    if flags & (UNIT_OPAQUE_ASSEMBLY | UNIT_UNSEEN_ASSEMBLY) != 0 {
        crate::sched::switching::stop();
    }
    registry.has_assembly_accesses |= flags & UNIT_ASSEMBLY_ACCESSES != 0;
    if let Some(module) = Module::named(tables.own, false) {
        if tables.has_unseen != 0 && !tables.unseen.is_null() && crate::detect::unseen::sets_traps() {
            // SAFETY: the module's block.
            for region in deadheat_wire::unseen::decode(unsafe { &*tables.unseen }).unwrap_or_default() {
                let loaded = region.ranges.iter().map(|r| r.start + module.bias..r.end + module.bias);
                crate::detect::unseen::add(traps::Region::new(region.name, loaded));
            }
        }
        registry.modules.push(module.with(tables));
    }
}

/// The flags that some of these units has.
fn unit_flags(units: Range<u64>) -> u32 {
    if units.is_empty() {
        return 0;
    }
    // SAFETY: rows of the module's table.
    let rows = unsafe { core::slice::from_raw_parts(units.start as *const u8, (units.end - units.start) as usize) };
    let flags = |row: &[u8]| row.last_chunk().map_or(0, |flags| u32::from_le_bytes(*flags));
    rows.chunks_exact(UNIT_SIZE).fold(0, |all, row| all | flags(row))
}

/// Whether some module has accesses in inline assembly.
pub fn has_assembly_accesses() -> bool {
    REGISTRY.get().has_assembly_accesses
}

/// Switches on the sites of the kind `MachineAccess`, once assembly or unseen code can be the other side of their order.
pub fn watch_machine_accesses() {
    let is_due = |module: &Module| !module.has_machine_accesses && !module.calls;
    let is_directed = matches!(crate::base::settings::mode(), Some(Mode::Confirm(_)));
    if !is_directed || !crate::detect::unseen::is_followed() || !REGISTRY.get().modules.iter().any(is_due) {
        return;
    }
    crate::detect::unseen::while_lifted(|| {
        for module in REGISTRY.get().modules.iter_mut().filter(|module| is_due(module)) {
            module.has_machine_accesses = true;
            report_failures(&patch::sites(module, |_, kind| (kind == SiteKind::MachineAccess).then_some(false)));
        }
    });
}

/// Registers the file that holds the address `own` as a module whose sites are calls; its number. `budget` is the word
/// that all such calls count down.
pub fn register_calls(own: u64, budget: *mut i64) -> Option<u16> {
    let module = Module::named(own, true)?;
    let number = module.number;
    REGISTRY.get().modules.push(Module { budget, ..module });
    attach_all();
    Some(number)
}

/// Whether the plan switches the site on that a call is, and whether as a target.
pub fn switched_on(id: SiteId, kind: SiteKind) -> Option<bool> {
    match crate::base::settings::mode()? {
        Mode::Confirm(targets) => wanted(targets, id, kind),
        Mode::Schedule | Mode::Functions => synchronises(kind).then_some(false),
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

/// Switches on what the plan wants in every module that is not yet; called by start-up once the plan
/// is read, and for modules that come later.
pub fn attach_all() {
    let Some(mode) = crate::base::settings::mode() else { return };
    let registry = REGISTRY.get();
    for module in &mut registry.modules {
        if !module.attached {
            module.attached = true;
            attach(module, mode);
        }
    }
    if registry.has_assembly_accesses || registry.modules.iter().any(|module| module.has_machine_accesses) {
        watch_machine_accesses();
    }
}

/// Forgets the modules that lie in one of these ranges, which were unloaded. If one is loaded again it has its number again.
pub fn detach(gone: &[Range<u64>]) {
    REGISTRY.get().modules.retain(|module| {
        let stays = !gone.iter().any(|range| range.contains(&module.own));
        if !stays {
            crate::detect::check::module_gone(module.context);
        }
        stays
    });
    traps::forget(gone);
    crate::site::call_sites::forget(gone);
    crate::detect::functions::forget(gone);
}

fn attach(module: &mut Module, mode: &Mode) {
    crate::base::report::write(&Record::Module(module.number, module.record()));
    let outcome = match mode {
        _ if ahead::take_over(module) => match mode {
            Mode::Confirm(targets) => patch_targets(module, targets),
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
        Mode::Confirm(targets) => patch_targets(module, targets),
        Mode::Schedule => patch::sites(module, |_, kind| synchronises(kind).then_some(false)),
    };
    report_failures(&outcome);
    module.refill(REGISTRY.get().budget);
    crate::detect::check::module_added(module.context);
}

fn report_failures(outcome: &patch::Outcome) {
    if (outcome.skipped > 0 || !outcome.failed.is_empty()) && near::forbids_writable_code() {
        crate::os::ending::refuse(
            "this system forbids memory that is both writable and executable, so no race can be detected; run deadheat \
             without MemoryDenyWriteExecute (systemd) or PR_SET_MDWE, or allow execmem (SELinux)",
        );
    }
    for site in &outcome.failed {
        crate::base::report::write(&Record::Notice(Notice::NotPatched { site: site.id }));
    }
    if outcome.skipped > 0 {
        crate::base::report::write(&Record::Notice(Notice::Cut {
            what: "statements or functions in which detection could not be enabled".into(),
            count: outcome.skipped as u64,
        }));
    }
}

/// Whether the sites of some module are calls.
pub fn has_calls() -> bool {
    REGISTRY.get().modules.iter().any(|module| module.calls)
}

/// Switches on the targets of a plan that replaced one without targets.
pub fn attach_targets() {
    if let Some(Mode::Confirm(targets)) = crate::base::settings::mode() {
        for module in &mut REGISTRY.get().modules {
            report_failures(&patch_targets(module, targets));
        }
    }
}

/// Switches on the sites of a module that these targets want and that are not on yet.
fn patch_targets(module: &mut Module, targets: &Targets) -> patch::Outcome {
    let number = module.number;
    let named = targets.first.iter().chain(&targets.second);
    let mut named: Vec<u32> = named.filter(|id| id.module == number).map(|id| id.index).collect();
    named.sort_unstable();
    // A server or a checkpoint has switched on the synchronising sites already.
    let only_listed = !module.stubs.is_empty();
    let stops = targets.stop.iter().flat_map(|stop| &stop.at).filter(|id| id.module == number);
    let mut listed: Vec<u32> = stops.map(|id| id.index).chain(named.iter().copied()).collect();
    listed.sort_unstable();
    listed.dedup();
    if only_listed && listed.is_empty() {
        return patch::Outcome::default();
    }
    let is_considered = |index: u32| !only_listed || listed.binary_search(&index).is_ok();
    let mut on = Vec::new();
    for site in &module.stubs {
        // SAFETY: leaked rows; no stub is running.
        let site = unsafe { &mut **site };
        let is_listed = is_considered(site.id.index);
        let target = is_listed && named.binary_search(&site.id.index).is_ok();
        // After a fork, each write copies a page.
        if site.target != target {
            site.target = target;
        }
        if is_listed {
            on.push(site.id.index);
        }
    }
    on.sort_unstable();
    let mut rows: Vec<u64> = match module.rows.as_ref().filter(|_| only_listed) {
        Some(rows) => listed.iter().flat_map(|index| rows.of_site(*index)).collect(),
        None => patch::rows_among(module, is_considered).collect(),
    };
    rows.sort_unstable();
    let mut outcome = patch::sites_in(module, rows.into_iter(), |index, kind| {
        let target = named.binary_search(&index).is_ok();
        let wanted = target || is_auxiliary(targets, SiteId { module: number, index }, kind);
        (wanted && on.binary_search(&index).is_err()).then_some(target)
    });
    module.stubs.append(&mut outcome.stubs);
    outcome
}

/// Whether a site is switched on under these targets, and whether as a target.
fn wanted(targets: &Targets, id: SiteId, kind: SiteKind) -> Option<bool> {
    if targets.first.contains(&id) || targets.second.contains(&id) {
        return Some(true);
    }
    is_auxiliary(targets, id, kind).then_some(false)
}

/// Whether a site is switched on under these targets although it is not one of them.
fn is_auxiliary(targets: &Targets, id: SiteId, kind: SiteKind) -> bool {
    let stops = |stop: &Stop| kind.is_access() && !kind.is_atomic() && stop.at.binary_search(&id).is_ok();
    targets.atomics && synchronises(kind) || targets.stop.as_ref().is_some_and(stops)
}

/// Kinds that happens-before or the scheduler's liveness needs.
fn synchronises(kind: SiteKind) -> bool {
    synchronises_with(kind, crate::detect::unseen::is_followed, crate::detect::weak::is_planned)
}

/// The same in a run that follows unseen code or not, and that has stale reads or not.
fn synchronises_with(kind: SiteKind, follows_unseen: impl Fn() -> bool, is_weak: impl Fn() -> bool) -> bool {
    kind.is_atomic()
        || matches!(
            kind,
            SiteKind::Fence | SiteKind::BackEdge | SiteKind::CompareExchangeResult
        )
        || kind == SiteKind::UnseenCode && follows_unseen()
        || matches!(kind, SiteKind::LoadResult | SiteKind::WeakExchange) && is_weak()
}

impl Module {
    /// The module of the file that holds an address, still without tables.
    fn named(own: u64, calls: bool) -> Option<Module> {
        let (path, bias) = crate::memory::module_of(own);
        let Some(number) = crate::base::report::module_number(module_key(&path, calls)) else {
            crate::base::report::write(&Record::Notice(Notice::Cut {
                what: "instrumented files beyond the maximum of a run".into(),
                count: 1,
            }));
            return None;
        };
        Some(Module::new(number, path, bias, own, calls))
    }

    fn new(number: u16, path: String, bias: u64, own: u64, calls: bool) -> Module {
        Module {
            number,
            path,
            bias,
            descs: 0..0,
            sites: 0..0,
            variants: 0..0,
            context: core::ptr::null_mut(),
            budget: core::ptr::null_mut(),
            given: 0,
            own,
            attached: false,
            rows: None,
            stubs: Vec::new(),
            calls,
            has_machine_accesses: false,
        }
    }

    fn with(self, tables: &ModuleTables) -> Module {
        Module {
            descs: range(tables.descs),
            sites: range(tables.sites),
            variants: range(tables.variants),
            context: tables.context,
            budget: tables.budget,
            ..self
        }
    }

    /// The site of the descriptor at this address, its NOP unknown.
    fn site(&self, desc: u64) -> Option<Site> {
        if !self.descs.contains(&desc) {
            return None;
        }
        // SAFETY: a whole row of the module's table.
        let row = unsafe { core::slice::from_raw_parts(desc as *const u8, SITE_SIZE) };
        let d = SiteDesc::decode(row)?;
        let index = ((desc - self.descs.start) / SITE_SIZE as u64) as u32;
        Some(Site {
            id: SiteId {
                module: self.number,
                index,
            },
            nop: 0,
            kind: d.kind,
            flags: d.flags,
            order: d.order,
            failure_order: d.failure_order,
            size: d.size,
            target: false,
            gate: core::ptr::null_mut(),
            covered: None,
        })
    }

    /// Gives the module this many back edges; tells how many of the last it used.
    #[inline(always)]
    fn refill(&mut self, budget: i64) -> u64 {
        if self.budget.is_null() {
            return 0;
        }
        let each = if self.calls {
            crate::site::call_sites::PER_BACK_EDGE
        } else {
            1
        };
        let budget = budget.saturating_mul(each);
        // SAFETY: the module's own word; only the holder of the turn counts it down.
        let left = unsafe { self.budget.replace(budget) };
        let used = core::mem::replace(&mut self.given, budget).saturating_sub(left).max(0);
        (used / each) as u64
    }

    fn record(&self) -> record::Module {
        record::Module {
            path: self.path.clone(),
            bias: self.bias,
            sites: ((self.descs.end - self.descs.start) / SITE_SIZE as u64) as u32,
            calls: self.calls,
        }
    }
}

/// The site of a descriptor row in any module.
pub fn of_desc(desc: u64) -> Option<Site> {
    match REGISTRY.get().modules.iter().find(|m| m.descs.contains(&desc)) {
        Some(module) => module.site(desc),
        None => crate::site::call_sites::known(desc),
    }
}

/// Address of a NOP of this site in the plain body, 0 if it has none.
pub fn nop_of(id: SiteId) -> u64 {
    let mut modules = REGISTRY.get().modules.iter_mut();
    let Some(module) = modules.find(|m| m.number == id.module) else {
        return 0;
    };
    if module.calls {
        return module.bias + u64::from(id.index);
    }
    if module.rows.is_none() {
        module.rows = Some(rows::Rows::of(module));
    }
    let rows = module.rows.iter().flat_map(|rows| rows.of_site(id.index));
    rows.map(patch::relative).min().unwrap_or(0)
}

/// Gives every module this many back edges until the next call into the runtime. Returns how many of the last were used.
#[inline]
pub fn set_budget(budget: i64) -> u64 {
    let registry = REGISTRY.get();
    registry.budget = budget;
    let mut used = 0;
    for module in &mut registry.modules {
        used += module.refill(budget);
    }
    registry.back_edges += used;
    used
}

/// Back edges counted up to the last [`set_budget`].
pub fn back_edges() -> u64 {
    REGISTRY.get().back_edges
}
