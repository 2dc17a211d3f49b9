//! What an address belongs to: a heap block, a thread's stack, thread-local storage, static data, a mapping.

pub mod heap;
pub mod python_frames;
pub mod shared_rules;
pub mod stack;
pub mod stacks;
pub mod starts;
pub mod unwind;

use crate::base::frames::Frame;
use crate::base::hash::FixedState;
use crate::base::held::{Held, Shared};
use crate::base::maps;
use crate::base::sys::sys;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::Cell;
use core::ops::Range;
use deadheat_model::{ObjectId, ThreadId};
use deadheat_wire::record::{Memory, Record, StackFrame};
use hashbrown::HashSet;

/// Where a thread's stack and thread-local storage lie.
#[derive(Clone, Debug, Default)]
struct Area {
    /// From the lowest mapped byte to the control block.
    stack: Range<u64>,
    /// The thread pointer.
    pointer: u64,
}

/// Areas by thread number.
static AREAS: Held<Vec<Area>> = Held::new(Vec::new());

/// The stacks of threads that have ended, by their thread pointers.
static ENDED: Held<BTreeMap<u64, Range<u64>>> = Held::new(BTreeMap::new());

/// Static thread-local storage is never taken to be larger than this.
const STATIC_TLS: u64 = 64 << 10;

/// A thread begins: notes its stack and forgets all accesses to it, since it may have been another's.
/// Called on that thread. Returns its stack.
pub fn thread_started(thread: ThreadId) -> Range<u64> {
    let areas = &mut *AREAS.borrow_mut();
    let (pointer, frame) = (
        crate::memory::stack::thread_pointer(),
        crate::base::frames::frame_pointer(),
    );
    let known = ENDED.borrow().get(&pointer).cloned();
    let stack = known.unwrap_or_else(|| {
        let mapping = mapping(frame);
        let end = if (mapping.start..mapping.end).contains(&pointer) {
            pointer
        } else {
            mapping.end
        };
        mapping.start..end
    });
    let end = stack.end.max(if stack.contains(&(pointer - 1)) { pointer } else { 0 });
    if areas.len() <= thread.index() {
        areas.resize(thread.index() + 1, Area::default());
    }
    areas[thread.index()] = Area {
        stack: stack.start..end,
        pointer,
    };
    stack.start..end
}

/// A thread ended; its stack may go to another.
pub fn thread_ended(thread: ThreadId) {
    if let Some(area) = AREAS.borrow().get(thread.index()) {
        ENDED.borrow_mut().entry(area.pointer).or_insert_with(|| area.stack.clone());
    }
}

/// Most objects of which a run's records say what they lie in.
const MOST_TOLD: usize = 1 << 12;

/// Objects of which they say it.
static TOLD: Held<HashSet<ObjectId, FixedState>> = Held::new(HashSet::with_hasher(FixedState));

/// Records what these objects were allocated in, where the records do not say so yet.
pub fn tell(objects: impl IntoIterator<Item = ObjectId>) {
    let told = &mut *TOLD.borrow_mut();
    let mut fresh = Vec::new();
    for object in objects {
        if told.len() < MOST_TOLD && told.insert(object) {
            fresh.extend(allocated(object.address).map(|memory| (object, memory)));
        }
    }
    if !fresh.is_empty() {
        crate::base::report::write(&Record::Objects(fresh));
    }
}

/// What an address belongs to.
pub fn of(address: u64) -> Memory {
    allocated(address).or_else(|| mapped(address)).unwrap_or(Memory::Static)
}

/// The heap block, stack or thread-local storage that an address belongs to.
pub fn allocated(address: u64) -> Option<Memory> {
    if let Some(block) = crate::memory::heap::containing(address) {
        return Some(block);
    }
    AREAS
        .borrow()
        .iter()
        .enumerate()
        .rev()
        .filter(|(_, a)| a.pointer != 0)
        .find_map(|(n, area)| {
            let thread = ThreadId(n as u32);
            let local = address < area.pointer && area.pointer - address <= STATIC_TLS.min(local_size());
            if local {
                return Some(Memory::ThreadLocal {
                    thread,
                    offset: address.wrapping_sub(area.pointer) as i64,
                });
            }
            area.stack.contains(&address).then(|| Memory::Stack {
                thread,
                frames: enclosing(thread, area, address),
            })
        })
}

/// The mapping that holds an address, unless that is a loaded file's. Asked for what is reported only: it reads the
/// kernel's table.
fn mapped(address: u64) -> Option<Memory> {
    if loaded_at(address).is_some() {
        return None;
    }
    let asked = MAPPINGS.borrow().range(..=address).next_back().map(|(start, end)| *start..*end);
    maps::at(address, |mapping| {
        let path = if mapping.name.starts_with(b"/") { mapping.name } else { b"" };
        let asked = asked.clone().filter(|range| path.is_empty() && range.contains(&address));
        let range = asked.unwrap_or(mapping.range);
        Memory::Mapping {
            start: range.start,
            len: range.end - range.start,
            path: String::from_utf8_lossy(path).into(),
            offset: mapping.offset,
        }
    })
}

/// The ends of the mappings that the program has asked for, by their starts. The kernel joins neighbours, and not alike in every run.
static MAPPINGS: Held<BTreeMap<u64, u64>> = Held::new(BTreeMap::new());

/// The program has mapped this range.
pub fn note_mapping(range: Range<u64>) {
    let mappings = &mut *MAPPINGS.borrow_mut();
    mappings.extract_if(range.clone(), |_, _| true).for_each(drop);
    mappings.insert(range.start, range.end);
}

/// The frame of a thread that holds an address of its stack, and the one below it, whose arguments may lie there.
fn enclosing(thread: ThreadId, area: &Area, address: u64) -> Vec<StackFrame> {
    let of = |frame: Frame| StackFrame {
        pc: frame.pc,
        frame: frame.frame,
        stack: frame.stack,
    };
    let (mut below, mut last, mut found) = (None, None::<Frame>, Vec::new());
    let at = crate::thread::table::frame_of(thread);
    crate::memory::stack::frames(
        at,
        false,
        (area.stack.start, area.stack.end),
        crate::memory::stack::DEPTH,
        |frame| {
            // A frame ends where its caller's stack pointer stands.
            if let Some(inner) = last
                && found.is_empty()
                && frame.stack > address
            {
                found.extend([of(inner)].into_iter().chain(below));
            }
            below = last.map(of);
            last = Some(frame);
        },
    );
    found
}

/// Bytes of static thread-local storage of all loaded modules.
fn local_size() -> u64 {
    static SIZE: Shared<Cell<u64>> = Shared::cell(0);
    unsafe extern "C" fn add(info: *mut libc::dl_phdr_info, _: usize, sum: *mut libc::c_void) -> i32 {
        // SAFETY: the loader gives a module's headers; `sum` is ours.
        unsafe {
            let info = &*info;
            for n in 0..info.dlpi_phnum {
                let header = &*info.dlpi_phdr.add(n as usize);
                if header.p_type == libc::PT_TLS {
                    *sum.cast::<u64>() += header.p_memsz.next_multiple_of(header.p_align.max(16)) + header.p_align;
                }
            }
        }
        0
    }
    if SIZE.get() == 0 {
        // SAFETY: the call-back has the right shape.
        unsafe { crate::base::images::each(add, SIZE.as_ptr().cast()) };
    }
    SIZE.get()
}

/// The file that an address was loaded from, and the distance between its addresses and the file's.
pub fn module_of(address: u64) -> (String, u64) {
    let (name, bias) = loaded_at(address).unwrap_or_default();
    (if name.is_empty() { executable() } else { name }, bias)
}

/// The loaded file that holds an address, as the loader names it, and where it was put; none if none does.
fn loaded_at(address: u64) -> Option<(String, u64)> {
    struct Search {
        address: u64,
        found: Option<(String, u64)>,
    }
    unsafe extern "C" fn visit(info: *mut libc::dl_phdr_info, _: usize, search: *mut libc::c_void) -> i32 {
        // SAFETY: the loader gives a module's headers and name; `search` is ours.
        unsafe {
            let (info, search) = (&*info, &mut *search.cast::<Search>());
            for n in 0..info.dlpi_phnum {
                let header = &*info.dlpi_phdr.add(n as usize);
                let start = info.dlpi_addr + header.p_vaddr;
                if header.p_type == libc::PT_LOAD && (start..start + header.p_memsz).contains(&search.address) {
                    let name = core::ffi::CStr::from_ptr(info.dlpi_name).to_string_lossy().into_owned();
                    search.found = Some((name, info.dlpi_addr));
                    return 1;
                }
            }
        }
        0
    }
    let mut search = Search { address, found: None };
    // SAFETY: the call-back has the right shape and gets our search back.
    unsafe { crate::base::images::each(visit, (&raw mut search).cast()) };
    search.found
}

/// Path of the executable, without links.
pub fn executable() -> String {
    static PATH: Held<Option<String>> = Held::new(None);
    PATH.borrow_mut().get_or_insert_with(ask_for_executable).clone()
}

fn ask_for_executable() -> String {
    let mut path = [0u8; 4096];
    // SAFETY: a path with its end and a buffer of ours.
    let len = unsafe {
        sys!(
            libc::SYS_readlink,
            c"/proc/self/exe".as_ptr(),
            path.as_mut_ptr(),
            path.len()
        )
    };
    String::from_utf8_lossy(&path[..len.clamp(0, 4096) as usize]).into_owned()
}

/// The mapping that holds an address, empty if none does.
pub fn mapping(address: u64) -> Range<u64> {
    let known = crate::in_place::mapping(address).or_else(|| maps::asked(address));
    known.or_else(|| maps::at(address, |mapping| mapping.range)).unwrap_or_default()
}

/// Whether `test` holds for any mapping of this process.
pub fn any_mapping(mut test: impl FnMut(&Range<u64>) -> bool) -> bool {
    let mut any = false;
    maps::each(|mapping| {
        any |= test(&mapping.range);
        !any
    });
    any
}

/// Calls `mapping` with the address range of each file's mapping that this process may not write to, nor others through.
pub fn constant_mappings(mut mapping: impl FnMut(Range<u64>)) {
    maps::each(|found| {
        let is_constant = found.protection & !libc::PROT_EXEC == libc::PROT_READ && !found.is_shared;
        if is_constant && found.name.contains(&b'/') {
            mapping(found.range);
        }
        true
    });
}

/// Whether the mapping that holds an address is shared with other processes. Reads the kernel's table.
pub fn is_shared(address: u64) -> bool {
    maps::at(address, |mapping| mapping.is_shared) == Some(true)
}

/// Up to 16 bytes of memory; fewer or none if they cannot be read.
pub fn peek(address: u64, len: u64) -> Vec<u8> {
    let mut bytes = alloc::vec![0u8; len.min(16) as usize];
    let own = libc::iovec {
        iov_base: bytes.as_mut_ptr().cast(),
        iov_len: bytes.len(),
    };
    let there = libc::iovec {
        iov_base: address as *mut _,
        iov_len: bytes.len(),
    };
    // SAFETY: the kernel checks the other side; ours is writable.
    let got = unsafe {
        sys!(
            libc::SYS_process_vm_readv,
            crate::base::sys::gettid(),
            &raw const own,
            1i32,
            &raw const there,
            1i32,
            0i32
        )
    };
    bytes.truncate(got.max(0) as usize);
    bytes
}
