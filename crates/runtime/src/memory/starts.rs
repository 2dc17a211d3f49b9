//! A two-level bitmap of the start addresses of freed heap blocks. It has one bit for each 16 bytes, and each leaf covers 64 MiB.

use crate::base::fixed_addresses::RANGES;
use crate::base::sys::sys;
use core::sync::atomic::Ordering::*;
use core::sync::atomic::{AtomicPtr, AtomicU8};

const BYTES_COVERED_PER_LEAF: u64 = 64 << 20;
const BITMAP_LEAF_COUNT: usize =
    ((RANGES[0].end - RANGES[0].start + RANGES[1].end - RANGES[1].start) / BYTES_COVERED_PER_LEAF) as usize;
const BITMAP_LEAF_BYTES: usize = (BYTES_COVERED_PER_LEAF / 16 / 8) as usize;
const LEAF_TABLE_BYTES: usize = BITMAP_LEAF_COUNT * size_of::<AtomicPtr<AtomicU8>>();

/// The table of pointers to the bitmap's leaves. It is mapped when the first block is freed.
static BITMAP_LEAF_TABLE: AtomicPtr<AtomicPtr<AtomicU8>> = AtomicPtr::new(core::ptr::null_mut());

/// Maps the table (part 0) or a leaf of the bitmap. Each has its own address, or the kernel would put it among the program's mappings.
fn mmap_bitmap_part(part: usize, bytes: usize) -> *mut u8 {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // Near the runtime's other memory, far from the program's.
    let hint = 0x1280_0000_0000usize + part * BITMAP_LEAF_BYTES.max(LEAF_TABLE_BYTES).next_power_of_two();
    // SAFETY: a new mapping that replaces nothing.
    let at = unsafe { sys!(libc::SYS_mmap, hint, bytes, 3i32, flags, -1i32, 0usize) };
    if at < 0 && at > -4096 {
        core::ptr::null_mut()
    } else {
        at as *mut u8
    }
}

fn leaf_byte_and_bit_of(start: u64) -> Option<(usize, usize, u8)> {
    let [low, high] = &RANGES;
    let at = if high.contains(&start) {
        start - high.start + (low.end - low.start)
    } else if low.contains(&start) {
        start - low.start
    } else {
        return None;
    };
    let (leaf, within) = ((at / BYTES_COVERED_PER_LEAF) as usize, at % BYTES_COVERED_PER_LEAF / 16);
    Some((leaf, (within / 8) as usize, 1 << (within % 8)))
}

/// The bitmap byte and the bit mask for this address. `None` if no block in the range of its leaf was ever freed.
fn bitmap_byte_and_mask(start: u64) -> Option<(&'static AtomicU8, u8)> {
    let table = BITMAP_LEAF_TABLE.load(Acquire);
    if table.is_null() {
        return None;
    }
    let (leaf, byte, bit) = leaf_byte_and_bit_of(start)?;
    // SAFETY: the table has `BITMAP_LEAF_COUNT` entries, a leaf `BITMAP_LEAF_BYTES`; neither is ever unmapped.
    unsafe {
        let leaf = (*table.add(leaf)).load(Acquire);
        (!leaf.is_null()).then(|| (&*leaf.add(byte), bit))
    }
}

pub fn is_free(start: u64) -> bool {
    bitmap_byte_and_mask(start).is_some_and(|(byte, bit)| byte.load(Relaxed) & bit != 0)
}

/// Unmarks this address as the start of a freed block, because it now belongs to another block.
pub fn clear(start: u64) {
    if let Some((byte, bit)) = bitmap_byte_and_mask(start)
        && byte.load(Relaxed) & bit != 0
    {
        byte.fetch_and(!bit, Relaxed);
    }
}

/// Marks this address as the start of a freed block. Only the thread that holds the scheduler token calls this.
pub fn set(start: u64) {
    let Some((leaf, at, bit)) = leaf_byte_and_bit_of(start) else {
        return;
    };
    if BITMAP_LEAF_TABLE.load(Relaxed).is_null() {
        BITMAP_LEAF_TABLE.store(mmap_bitmap_part(0, LEAF_TABLE_BYTES).cast(), Release);
    }
    let table = BITMAP_LEAF_TABLE.load(Relaxed);
    if table.is_null() {
        return;
    }
    // SAFETY: as in `bitmap_byte_and_mask`; fresh mappings are zero, which is null or clear.
    unsafe {
        let slot = &*table.add(leaf);
        if slot.load(Relaxed).is_null() {
            slot.store(mmap_bitmap_part(1 + leaf, BITMAP_LEAF_BYTES).cast(), Release);
        }
        let leaf = slot.load(Relaxed);
        if !leaf.is_null() {
            (*leaf.add(at)).fetch_or(bit, Relaxed);
        }
    }
}
