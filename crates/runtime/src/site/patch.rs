//! Switching sites and variants on, once per module, before another thread can run its code.
//!
//! A site is switched on by writing a jump to its stub over its NOP; a function by writing a jump to
//! its detecting body over the 5-byte NOP that its plain body starts with. Pages are writable only
//! while this runs. What cannot be decoded or reached is counted and reported, never guessed.

use crate::site::decode::{self, MAX_LEN};
use crate::base::near::{self, Pages};
use crate::site::{self, Gate, Module, Site, stub};
use alloc::boxed::Box;
use alloc::vec::Vec;
use deadheat_model::SiteKind;
use deadheat_wire::object::{BACK_EDGE, FLAG_DYNAMIC, PATCH_SIZE, SITE_SIZE, VARIANT_SIZE};
use deadheat_wire::record::{Notice, Record};

/// What a function's plain body starts with.
const ENTRY_NOP: [u8; 5] = [0x0f, 0x1f, 0x44, 0, 0];

/// What patching did.
#[derive(Default)]
pub struct Outcome {
    /// Jumps written.
    pub patched: usize,
    /// Target sites that could not be patched.
    pub failed: Vec<Site>,
    /// Function entries or other sites that could not be patched.
    pub skipped: usize,
    /// The rows that stubs were made for.
    pub stubs: Vec<*mut Site>,
}

/// One jump to write.
pub struct Jump {
    /// Where.
    pub at: u64,
    /// The instruction, or those of a back edge.
    pub code: Vec<u8>,
}

/// A site that is switched on and off while the program runs, in pages that stay writable. One thread runs at a time, so
/// nobody meets an instruction that is half written.
pub struct Switch {
    /// Address of its NOP.
    pub at: u64,
    nop: [u8; 5],
    jump: [u8; 5],
}

impl Switch {
    /// That of a jump which is not written yet.
    pub fn of(jump: &Jump) -> Option<Switch> {
        Some(Switch {
            at: jump.at,
            nop: bytes(jump.at),
            jump: jump.code.as_slice().try_into().ok()?,
        })
    }

    /// Writes the jump.
    pub fn on(&self) {
        self.put(self.jump);
    }

    /// Puts the NOP back.
    pub fn off(&self) {
        self.put(self.nop);
    }

    fn put(&self, code: [u8; 5]) {
        // SAFETY: a NOP of at least this length in pages that were made writable.
        unsafe { (self.at as *mut [u8; 5]).write_unaligned(code) };
    }
}

/// Writes jumps to the detecting bodies of the module's functions; `wanted` is asked with the plain body's address.
pub fn variants(module: &Module, wanted: impl Fn(u64) -> bool) -> Outcome {
    let mut outcome = Outcome::default();
    let mut jumps = Vec::new();
    for row in module.variants.clone().step_by(VARIANT_SIZE) {
        let (plain, detecting) = (relative(row), relative(row + 4));
        if !wanted(plain) {
            continue;
        }
        match stub::jump(plain, detecting) {
            Some(code) if plain != detecting && bytes::<5>(plain) == ENTRY_NOP => jumps.push(Jump { at: plain, code }),
            _ => outcome.skipped += 1,
        }
    }
    write(&jumps, &mut outcome);
    outcome
}

/// Sites that have stubs, each after its index.
pub type Stubs = alloc::collections::BTreeSet<(u32, *mut Site)>;

impl Outcome {
    pub fn take_stubs(&mut self) -> Stubs {
        // SAFETY: leaked rows.
        self.stubs.drain(..).map(|site| (unsafe { (*site).id.index }, site)).collect()
    }
}

/// Makes stubs and writes jumps to them for the sites of the module that `wanted` chooses
/// (`Some(true)`: a target).
pub fn sites(module: &Module, wanted: impl Fn(u32, SiteKind) -> Option<bool>) -> Outcome {
    sites_in(module, rows_among(module, |_| true), wanted)
}

fn index_of(module: &Module, desc: u64) -> u32 {
    (desc.wrapping_sub(module.descs.start) / SITE_SIZE as u64) as u32
}

/// The rows of the sites whose index `considered` accepts. No descriptor is read.
pub fn rows_among(module: &Module, considered: impl Fn(u32) -> bool) -> impl Iterator<Item = u64> {
    let rows = module.sites.clone().step_by(PATCH_SIZE);
    rows.filter(move |row| considered(index_of(module, relative(row + 4))))
}

/// As [`sites`], for these rows only.
pub fn sites_in(
    module: &Module,
    rows: impl Iterator<Item = u64>,
    wanted: impl Fn(u32, SiteKind) -> Option<bool>,
) -> Outcome {
    let mut outcome = Outcome::default();
    let mut chosen: Vec<Site> = Vec::new();
    for row in rows {
        let desc = relative(row + 4);
        let index = index_of(module, desc);
        if module.descs.contains(&desc)
            && let Some(kind) = SiteKind::from_u8(bytes::<1>(desc)[0])
            && let Some(target) = wanted(index, kind)
            && let Some(mut site) = module.site(desc)
        {
            site.nop = relative(row);
            site.target = target;
            site.covered = Some(bytes(site.nop));
            chosen.push(site);
        }
    }
    let low = chosen.iter().map(|s| s.nop).min().unwrap_or(0);
    let high = chosen.iter().map(|s| s.nop).max().unwrap_or(0);
    let size = (chosen.len() * stub::MAX_SIZE + 16) as u64;
    let Some(mut pages) = (!chosen.is_empty()).then(|| Pages::reserve(low, high, size)).flatten() else {
        chosen.iter().for_each(|s| outcome.fail(s));
        return outcome;
    };
    let Some(entry) = pages.put(&module.handler.to_le_bytes()) else {
        return outcome;
    };
    // Gates are written while the program runs, so they have pages of their own.
    let is_gated = |site: &Site| site.target && site::is_sampled(site);
    let gated = chosen.iter().filter(|site| is_gated(site)).count();
    let mut gates = (gated > 0)
        .then(|| Pages::reserve(low, high, (gated * size_of::<Gate>()) as u64))
        .flatten();
    let mut jumps = Vec::new();
    for mut site in chosen {
        if let Some(gates) = gates.as_mut().filter(|_| is_gated(&site)) {
            site.gate = gates.put(&[0; size_of::<Gate>()]).unwrap_or(0) as *mut Gate;
        }
        let row = Box::into_raw(Box::new(site));
        outcome.stubs.push(row);
        // SAFETY: just made, and never freed.
        let site: &'static Site = unsafe { &*row };
        let jump = match site.kind {
            SiteKind::BackEdge => back_edge(module, site, entry, &mut pages),
            _ => code(site, entry, pages.next())
                .and_then(|bytes| pages.put(&bytes))
                .and_then(|at| stub::jump(site.nop, at)),
        };
        match jump {
            Some(code) => jumps.push(Jump { at: site.nop, code }),
            None => outcome.fail(site),
        }
    }
    if pages.seal() {
        write(&jumps, &mut outcome);
    } else {
        outcome.skipped += jumps.len();
    }
    outcome
}

fn call(site: &'static Site, entry: u64) -> stub::Call {
    stub::Call {
        handler: entry,
        row: site as *const Site as u64,
    }
}

/// Makes a back edge's stub, and what is to be written at the site.
fn back_edge(module: &Module, site: &'static Site, entry: u64, pages: &mut Pages) -> Option<Vec<u8>> {
    if bytes(site.nop) != BACK_EDGE {
        return None;
    }
    let stub = stub::bare(pages.next(), site.nop + BACK_EDGE.len() as u64, &call(site, entry))?;
    stub::back_edge(site.nop, pages.put(&stub)?, module.budget as u64)
}

/// The stub's bytes for a site with an operand, or a fence.
fn code(site: &'static Site, entry: u64, at: u64) -> Option<Vec<u8>> {
    let nop = decode::decode(&bytes::<MAX_LEN>(site.nop))?;
    let call = call(site, entry);
    let length = if site.flags & FLAG_DYNAMIC != 0 {
        Some(decode::decode(&bytes::<MAX_LEN>(site.nop + nop.len as u64))?)
    } else {
        None
    };
    // With its gate out of reach, every execution enters the runtime.
    let stub = |gate| stub::access(at, site.nop, &nop, length.as_ref(), &call, gate);
    stub((!site.gate.is_null()).then_some(site.gate as u64)).or_else(|| stub(None))
}

/// Writes jumps, all within one module's text.
pub fn write(jumps: &[Jump], outcome: &mut Outcome) {
    let ends = jumps.iter().map(|jump| jump.at + jump.code.len() as u64);
    let (Some(low), Some(high)) = (jumps.iter().map(|jump| jump.at).min(), ends.max()) else {
        return;
    };
    let len = high - low;
    // The runtime itself may lie in these pages, so they stay executable while they are written.
    if !near::protect(low, len, libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) {
        outcome.skipped += jumps.len();
        return;
    }
    for jump in jumps {
        // SAFETY: `at` starts NOPs of at least this length in pages just made writable, and no other
        // thread runs program code.
        unsafe { core::ptr::copy_nonoverlapping(jump.code.as_ptr(), jump.at as *mut u8, jump.code.len()) };
    }
    near::protect(low, len, libc::PROT_READ | libc::PROT_EXEC);
    outcome.patched += jumps.len();
}

impl Outcome {
    fn fail(&mut self, site: &Site) {
        if site.target {
            self.failed.push(*site);
        } else {
            self.skipped += 1;
        }
    }
}

/// The address that the self-relative 32-bit word at `at` refers to.
pub fn relative(at: u64) -> u64 {
    // SAFETY: `at` lies in a table of a loaded module.
    at.wrapping_add_signed(i64::from(unsafe { (at as *const i32).read_unaligned() }))
}

/// `N` bytes of code at `at`.
pub fn bytes<const N: usize>(at: u64) -> [u8; N] {
    // SAFETY: text of a loaded module; the section is followed by more of the segment or its page's rest.
    unsafe { (at as *const [u8; N]).read_unaligned() }
}

pub fn report_failures(outcome: &Outcome) {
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
