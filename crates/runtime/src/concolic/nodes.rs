//! The trace in the making: nodes and constraints.

use super::touches;
use crate::base::held::Shared;
use crate::base::sys::sys;
use core::cell::Cell;
use core::ptr::null_mut;
use deadheat_wire::plan::Symbolic;
use deadheat_wire::trace::{self, Constraint, Node, constraint, op};

struct Trace {
    /// Null where no expressions are made.
    file: Cell<*mut u8>,
    /// The same file; in every run that is to tell of hits.
    hits: Cell<*mut u8>,
    nodes: Cell<u32>,
    constraints: Cell<u32>,
}

static TRACE: Shared<Trace> = Shared(Trace {
    file: Cell::new(null_mut()),
    hits: Cell::new(null_mut()),
    nodes: Cell::new(1),
    constraints: Cell::new(0),
});

/// Whether this run is traced.
#[inline(always)]
pub fn on() -> bool {
    !TRACE.file.get().is_null()
}

/// Maps the trace file and the shadow; says why not.
pub fn start(symbolic: &Symbolic) -> Result<(), &'static str> {
    let mut path = symbolic.trace.clone().into_bytes();
    path.push(0);
    // SAFETY: plain file calls; the mapping is ours.
    let at = unsafe {
        let fd = sys!(libc::SYS_open, path.as_ptr(), libc::O_RDWR | libc::O_CLOEXEC, 0i32) as i32;
        if fd < 0 {
            return Err("the trace file cannot be opened");
        }
        let hint = 0x1180_0000_0000usize;
        let prot = libc::PROT_READ | libc::PROT_WRITE;
        let at = sys!(
            libc::SYS_mmap,
            hint,
            trace::FILE_SIZE,
            prot,
            libc::MAP_SHARED,
            fd,
            0usize
        );
        sys!(libc::SYS_close, fd);
        if at < 0 && at > -4096 {
            return Err("the trace file cannot be mapped");
        }
        sys!(libc::SYS_madvise, at, trace::FILE_SIZE, libc::MADV_DONTDUMP);
        at as *mut u8
    };
    if !super::memory::map() || symbolic.touches && !touches::start() {
        return Err("no address space for the shadow of symbolic memory");
    }
    let t = &*TRACE;
    t.hits.set(at);
    if symbolic.hits_alone {
        return Ok(());
    }
    t.file.set(at);
    super::sharing::start();
    write_word(trace::NODE_COUNT_AT, 1);
    Ok(())
}

/// A child process has its own memory, but the trace is its parent's.
pub fn forked() {
    let t = &*TRACE;
    t.file.set(null_mut());
    t.hits.set(null_mut());
    touches::stop();
}

/// The mapped file.
pub fn file() -> *mut u8 {
    TRACE.file.get()
}

/// Constraints so far.
pub fn segment() -> u32 {
    TRACE.constraints.get()
}

fn word(at: usize) -> *mut u32 {
    TRACE.file.get().wrapping_add(at) as *mut u32
}

pub fn write_word(at: usize, value: u32) {
    // SAFETY: the header of the mapped file.
    unsafe { word(at).write(value) };
}

/// Counts something in the header.
pub fn count(at: usize) {
    if on() {
        // SAFETY: the header of the mapped file.
        unsafe { *word(at) = (*word(at)).wrapping_add(1) };
        if at != trace::TABLES_AT {
            write_word(trace::LAST_LOSS_AT, segment() + 1);
            once(trace::FIRST_LOSS_AT, segment() + 1);
        }
    }
}

/// Writes a word of the header that is still 0.
pub fn once(at: usize, value: u32) {
    // SAFETY: the header of the mapped file.
    if on() && unsafe { *word(at) } == 0 {
        write_word(at, value);
    }
}

/// Appends to the names. Returns where `source` was written, which is not aligned.
pub fn name(source: u32, name: &[u8]) -> Option<*mut u32> {
    if !on() {
        return None;
    }
    // SAFETY: the header and the names' part of the mapped file; the room is checked.
    unsafe {
        let used = *word(trace::NAME_BYTES_AT) as usize;
        if used + 8 + name.len() > trace::NAME_ROOM {
            return None;
        }
        let to = TRACE.file.get().add(trace::NAMES_AT + used);
        core::ptr::copy_nonoverlapping(source.to_le_bytes().as_ptr(), to, 4);
        core::ptr::copy_nonoverlapping((name.len() as u32).to_le_bytes().as_ptr(), to.add(4), 4);
        core::ptr::copy_nonoverlapping(name.as_ptr(), to.add(8), name.len());
        *word(trace::NAME_BYTES_AT) = (used + 8 + name.len()) as u32;
        Some(to.cast())
    }
}

/// Bytes of a row of branches, and the offset of its hits: two of the present, then two that were set aside.
const ROW: usize = 40;
const HITS: usize = 32;

/// Sets the hits so far aside, so that later ones can be told from them.
///
/// # Safety
/// `rows..end` are the rows.
pub unsafe fn set_hits_aside(rows: usize, end: usize) {
    for row in (rows..end).step_by(ROW) {
        // SAFETY: within the row.
        let hits = unsafe { &mut *((row + HITS) as *mut [u16; 2]) };
        if hits[0] != 0 {
            *hits = [0, hits[0]];
        }
    }
}

/// The number of the running thread.
pub fn thread() -> u16 {
    // SAFETY: the thread's record is ours or null.
    unsafe { crate::thread::tls::thread().as_ref() }.map_or(0, |t| t.id.0 as u16)
}

/// Writes the hits of the program's branches.
///
/// # Safety
/// `rows..end` are the rows.
pub unsafe fn hits(rows: *const u8, end: *const u8) {
    const MAX_CONCURRENT: usize = 2048;
    let mut concurrent = alloc::vec::Vec::new();
    let file = TRACE.hits.get();
    if file.is_null() {
        return;
    }
    // SAFETY: within the rows and the hits' part of the file.
    unsafe {
        let count = (end.offset_from(rows) as usize / ROW).min(trace::HIT_ROOM / 2);
        let to = file.add(trace::HITS_AT);
        for n in 0..count {
            let [no, yes, earlier_no, earlier_yes] = rows.add(n * ROW + HITS).cast::<[u8; 4]>().read();
            let all = [no.saturating_add(earlier_no), yes.saturating_add(earlier_yes)];
            to.add(2 * n).cast::<[u8; 2]>().write(all);
            if (no == 0) != (yes == 0) && super::sharing::has_threads() && concurrent.len() < 4 * MAX_CONCURRENT {
                concurrent.extend((n as u32).to_le_bytes());
            }
        }
        if !concurrent.is_empty() {
            name(trace::source::number(trace::note::CONCURRENT, 0), &concurrent);
        }
        (file.add(trace::HIT_BYTES_AT) as *mut u32).write(2 * count as u32);
    }
}

/// The low `width` bits.
pub fn mask(value: u64, width: u32) -> u64 {
    if width >= 64 { value } else { value & ((1 << width) - 1) }
}

/// With the highest of `width` bits as sign.
pub fn signed(value: u64, width: u32) -> i64 {
    let shift = 64 - width.clamp(1, 64);
    ((value << shift) as i64) >> shift
}

/// A node; `id` is one that was made.
pub fn node(id: u32) -> Node {
    // SAFETY: numbers given out lie below the count, within the mapped file.
    unsafe {
        let nodes = TRACE.file.get().add(trace::NODES_AT) as *const Node;
        nodes.add(id as usize).read()
    }
}

/// A new node; 0 (concrete) when the trace is full.
pub fn make(node: Node) -> u32 {
    let t = &*TRACE;
    if t.file.get().is_null() {
        return 0;
    }
    if t.nodes.get() >= trace::MOST_NODES {
        count(trace::CUT_NODES_AT);
        return 0;
    }
    let id = t.nodes.get();
    // SAFETY: below the bound, within the mapped file.
    unsafe {
        let nodes = t.file.get().add(trace::NODES_AT) as *mut Node;
        nodes.add(id as usize).write(Node {
            value: mask(node.value, node.width.into()),
            ..node
        });
    }
    t.nodes.update(|old| old + 1);
    write_word(trace::NODE_COUNT_AT, t.nodes.get());
    id
}

/// A node with up to three operands.
pub fn apply(op: u8, width: u32, (a, b, c): (u32, u32, u32), value: u64) -> u32 {
    // An operand that did not fit makes the whole concrete.
    let operands = match op {
        op::ZERO_EXTEND | op::SIGN_EXTEND | op::EXTRACT => 1,
        op::IF_THEN_ELSE => 3,
        _ => 2,
    };
    if [a, b, c][..operands].contains(&0) {
        return 0;
    }
    make(Node {
        op,
        width: width as u8,
        low: 0,
        a,
        b,
        c,
        value,
    })
}

/// A constant.
pub fn constant(value: u64, width: u32) -> u32 {
    make(Node {
        op: op::CONST,
        width: width as u8,
        value,
        ..Node::default()
    })
}

/// `width` bits from `low` on.
pub fn extract(of: u32, low: u32, width: u32, value: u64) -> u32 {
    if of == 0 {
        return 0;
    }
    make(Node {
        op: op::EXTRACT,
        width: width as u8,
        low: low as u16,
        a: of,
        value,
        ..Node::default()
    })
}

/// The number if its expression has this value and width now, else 0.
pub fn valid(id: u32, value: u64, width: u32) -> u32 {
    if id == 0 || !on() {
        return 0;
    }
    let known = node(id);
    if u32::from(known.width) == width && known.value == mask(value, width) {
        return id;
    }
    count(trace::STALE_AT);
    0
}

/// The number of an operand, made a constant if it is concrete.
pub fn or_constant(id: u32, value: u64, width: u32) -> u32 {
    if id != 0 { id } else { constant(value, width) }
}

/// A constraint of the path.
pub fn constrain(site: u64, id: u32, taken: bool, kind: u8) {
    let t = &*TRACE;
    if t.file.get().is_null() || id == 0 {
        return;
    }
    if t.constraints.get() >= trace::MOST_CONSTRAINTS {
        count(trace::CUT_CONSTRAINTS_AT);
        return;
    }
    if kind == constraint::LENGTH {
        touches::input_went(site, taken);
    }
    let thread = thread();
    // SAFETY: below the bound, within the mapped file.
    unsafe {
        let rows = t.file.get().add(trace::CONSTRAINTS_AT) as *mut Constraint;
        rows.add(t.constraints.get() as usize).write(Constraint {
            site,
            node: id,
            thread,
            kind,
            taken: taken.into(),
            place: if kind == constraint::BRANCH {
                touches::place()
            } else {
                0
            },
        });
    }
    t.constraints.update(|old| old + 1);
    write_word(trace::CONSTRAINT_COUNT_AT, t.constraints.get());
}
