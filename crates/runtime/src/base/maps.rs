//! Reads the kernel's table of this process's mappings, without allocating.

use crate::base::sys::sys;
use core::ops::Range;

/// A line of `/proc/self/maps`.
pub struct MemoryMapping<'a> {
    pub range: Range<u64>,
    /// The `PROT_*` flags.
    pub protection: i32,
    pub is_shared: bool,
    /// The offset at which the mapping begins in its file.
    pub offset: u64,
    /// The path of the mapped file, a name in brackets such as `[heap]`, or nothing.
    pub name: &'a [u8],
}

impl MemoryMapping<'_> {
    fn parse(line: &[u8]) -> Option<MemoryMapping<'_>> {
        let number = |digits: &[u8]| u64::from_str_radix(core::str::from_utf8(digits).ok()?, 16).ok();
        let mut fields = line.splitn(6, |byte| *byte == b' ');
        let mut bounds = fields.next()?.split(|byte| *byte == b'-');
        let permissions = fields.next()?;
        let flags = [
            (b'r', libc::PROT_READ),
            (b'w', libc::PROT_WRITE),
            (b'x', libc::PROT_EXEC),
        ];
        Some(MemoryMapping {
            range: number(bounds.next()?)?..number(bounds.next()?)?,
            protection: flags
                .iter()
                .filter(|(letter, _)| permissions.contains(letter))
                .map(|flag| flag.1)
                .sum(),
            is_shared: permissions.ends_with(b"s"),
            offset: number(fields.next()?)?,
            name: fields.nth(2).unwrap_or_default().trim_ascii(),
        })
    }
}

/// Calls `visit` with each mapping, in ascending order, until it returns false.
pub fn each(mut visit: impl FnMut(MemoryMapping<'_>) -> bool) {
    // SAFETY: a terminated path.
    let file = unsafe {
        sys!(
            libc::SYS_open,
            c"/proc/self/maps".as_ptr(),
            libc::O_RDONLY | libc::O_CLOEXEC
        )
    };
    let (mut buffer, mut held) = ([0u8; 4096], 0);
    loop {
        // SAFETY: the rest of the buffer.
        let got = unsafe { sys!(libc::SYS_read, file, buffer.as_mut_ptr().add(held), buffer.len() - held) };
        let end = held + got.max(0) as usize;
        // A line that fills the buffer is cut, and its rest is not a mapping.
        let cut = if end == buffer.len() { end } else { 0 };
        let whole = buffer[..end]
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(cut, |at| at + 1);
        let mut mappings = buffer[..whole]
            .split(|byte| *byte == b'\n')
            .filter_map(MemoryMapping::parse);
        if got <= 0 || !mappings.all(&mut visit) {
            break;
        }
        buffer.copy_within(whole..end, 0);
        held = end - whole;
    }
    // SAFETY: our descriptor, or a negative number.
    unsafe { sys!(libc::SYS_close, file) };
}

/// Applies `describe` to the mapping that contains an address. `None` if the address is not mapped.
pub fn at<T>(address: u64, describe: impl Fn(MemoryMapping<'_>) -> T) -> Option<T> {
    let mut found = None;
    each(|mapping| {
        found = mapping.range.contains(&address).then(|| describe(mapping));
        found.is_none()
    });
    found
}

/// The argument of the `PROCMAP_QUERY` ioctl, which asks the kernel about one mapping (`struct procmap_query`).
#[repr(C)]
#[derive(Default)]
struct ProcmapQuery {
    size: u64,
    flags: u64,
    address: u64,
    start: u64,
    end: u64,
    answer: [u64; 4],
    device: [u32; 2],
    name_sizes: [u32; 2],
    names: [u64; 2],
}

/// `PROCMAP_QUERY`: `_IOWR('f', 17, struct procmap_query)`.
pub const PROCMAP_QUERY: u64 = 3 << 30 | (size_of::<ProcmapQuery>() as u64) << 16 | 0x66 << 8 | 17;

/// The range of the mapping that contains an address, if the kernel supports `PROCMAP_QUERY` (Linux 6.11). This avoids reading all of
/// `/proc/self/maps`, which costs more than starting a thread.
pub fn asked(address: u64) -> Option<Range<u64>> {
    let mut query = ProcmapQuery {
        size: size_of::<ProcmapQuery>() as u64,
        address,
        ..ProcmapQuery::default()
    };
    // SAFETY: a path with its end, a descriptor of ours, and a structure that says its size.
    let answered = unsafe {
        let path = c"/proc/self/maps".as_ptr();
        let file = sys!(libc::SYS_open, path, libc::O_RDONLY | libc::O_CLOEXEC);
        let answered = file >= 0 && sys!(libc::SYS_ioctl, file, PROCMAP_QUERY, &raw mut query) == 0;
        sys!(libc::SYS_close, file);
        answered
    };
    answered.then_some(query.start..query.end)
}
