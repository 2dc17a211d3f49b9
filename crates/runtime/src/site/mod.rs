//! Sites: the modules that have them, and switching them on.
//!
//! Each linked module (the executable, each shared library built with deadheat) announces its tables
//! from its earliest constructor. A site's name in a run is (number of the module, row of its
//! descriptor). The executable registers first. A module loaded later is switched on when it registers,
//! before any of its code but that constructor ran.

pub mod ahead;
pub mod call_sites;
pub mod call_table;
mod decode;
pub mod functions;
pub mod group;
pub mod handler;
pub mod hot;
mod layout_version;
pub mod machine_sites;
pub mod measure;
pub mod patch;
pub mod reached;
pub mod registration;
mod rows;
pub mod selection;
pub mod stub;
pub mod traps;

use crate::base::held::{Held, Shared};
use alloc::string::String;
use alloc::vec::Vec;
use core::arch::{asm, global_asm};
use core::cell::Cell;
use core::ops::Range;
use deadheat_model::{Access, ByteRange, MemoryOrder, SiteId, SiteKind, ThreadId};
use deadheat_wire::channel::module_key;
use deadheat_wire::object::{FLAG_CSTRING, FLAG_DYNAMIC, SITE_SIZE, SiteDesc};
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
    pub gate: *mut Gate,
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

/// What checks pass as the descriptor of [`LIBRARY_FREE`]. Nothing is mapped there.
pub const LIBRARY_FREE_DESC: u64 = SITE_SIZE as u64;
/// See [`SiteId::LIBRARY_FREE`].
pub const LIBRARY_FREE: Site = Site {
    id: SiteId::LIBRARY_FREE,
    nop: 0,
    kind: SiteKind::Free,
    flags: 0,
    order: MemoryOrder::Relaxed,
    failure_order: MemoryOrder::Relaxed,
    size: 0,
    target: false,
    gate: core::ptr::null_mut(),
    covered: None,
};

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
    stubs: patch::Stubs,
    /// Whether its sites are calls ([`crate::site::call_sites`]).
    calls: bool,
    /// Whether its sites of the kind `MachineAccess` are on.
    has_machine_accesses: bool,
    /// The address of the code that stubs call.
    handler: u64,
}

struct Registry {
    modules: Held<Vec<Module>>,
    /// Program's back edges so far, as far as the budgets were read.
    back_edges: Cell<u64>,
    budget: Cell<i64>,
    /// Some module has accesses in inline assembly.
    has_assembly_accesses: Cell<bool>,
}

static REGISTRY: Shared<Registry> = Shared(Registry {
    modules: Held::new(Vec::new()),
    back_edges: Cell::new(0),
    budget: Cell::new(i64::MAX),
    has_assembly_accesses: Cell::new(false),
});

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

pub fn executable_tables() -> &'static ModuleTables {
    let tables: *const ModuleTables;
    // SAFETY: the address of the table above, which lies in the executable as the runtime does.
    unsafe {
        asm!("lea {}, [rip + dh_executable]", out(reg) tables, options(nomem, nostack, preserves_flags));
        &*tables
    }
}

pub fn range(bounds: [u64; 2]) -> Range<u64> {
    if bounds[0] == 0 {
        0..0
    } else {
        bounds[0]..bounds[1].max(bounds[0])
    }
}

/// Whether some module has accesses in inline assembly.
pub fn has_assembly_accesses() -> bool {
    REGISTRY.has_assembly_accesses.get()
}

/// Whether the sites of some module are calls.
pub fn has_calls() -> bool {
    REGISTRY.modules.borrow().iter().any(|module| module.calls)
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
            stubs: patch::Stubs::new(),
            calls,
            has_machine_accesses: false,
            handler: 0,
        }
    }

    fn with(self, tables: &ModuleTables, handler: u64) -> Module {
        Module {
            handler,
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
            crate::site::call_table::PER_BACK_EDGE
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
    match REGISTRY.modules.borrow().iter().find(|m| m.descs.contains(&desc)) {
        Some(module) => module.site(desc),
        None if desc == LIBRARY_FREE_DESC => Some(LIBRARY_FREE),
        None => crate::site::call_table::known(desc),
    }
}

/// Address of a NOP of this site in the plain body, 0 if it has none.
pub fn nop_of(id: SiteId) -> u64 {
    let mut modules = REGISTRY.modules.borrow_mut();
    let Some(module) = modules.iter_mut().find(|m| m.number == id.module) else {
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
    let registry = &*REGISTRY;
    registry.budget.set(budget);
    let mut used = 0;
    for module in &mut *registry.modules.borrow_mut() {
        used += module.refill(budget);
    }
    registry.back_edges.update(|old| old + used);
    used
}

/// Back edges counted up to the last [`set_budget`].
pub fn back_edges() -> u64 {
    REGISTRY.back_edges.get()
}

/// Lets an access pass if `address - low < span`, `address - hole >= hole_len` and `skip`, counted down, is not
/// negative. The subtractions wrap. All zeroes is an open gate: every access enters the runtime.
#[repr(C)]
pub struct Gate {
    pub(super) low: u64,
    pub(super) span: u64,
    pub(super) hole: u64,
    pub(super) hole_len: u64,
    pub(super) skip: i64,
    /// One more than the index of the statement's heat ([`hot`]) that it was last closed for, 0 if it is not in `State::closed`.
    heat: usize,
}

/// Bytes of the largest access that is sampled.
const LARGEST: u32 = 64;

/// Whether executions of this target may be left out.
pub fn is_sampled(site: &Site) -> bool {
    matches!(site.kind, SiteKind::Read | SiteKind::Write | SiteKind::ReadWrite)
        && (1..=LARGEST).contains(&site.size)
        && site.flags & (FLAG_CSTRING | FLAG_DYNAMIC) == 0
}
