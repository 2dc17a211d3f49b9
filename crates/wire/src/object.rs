//! Sections that the pass adds to object files.
//!
//! All are allocated, read-only, little-endian, free of dynamic relocations: every reference is a
//! 32-bit distance from the field that holds it (0: none). Sections of several objects are
//! concatenated by the linker, so each has fixed-size rows.
//!
//! | section | row | what |
//! |---|---|---|
//! | `dh_descs` | [`SITE_SIZE`] | one descriptor per site; a site's index is its row |
//! | `dh_sites` | [`PATCH_SIZE`] | one row per emitted NOP: where it is, which descriptor |
//! | `dh_variants` | [`VARIANT_SIZE`] | plain body and detecting body of a function |
//! | `dh_units` | [`UNIT_SIZE`] | one row per translation unit: version, counts, source name |
//! | `dh_meta` | – | strings, [`LOCATION_SIZE`] locations, groups |
//! | `dh_unseen` | – | where uninstrumented code was linked in, see [`crate::unseen`] |
//! | `dh_marks`, `.dh.functions`, `.dh.globals` | – | optional, with other rules: see [`crate::usage`] |
//! | `.dh.bc` | – | the kept front-end bitcode, see [`BITCODE_MAGIC`] |

use deadheat_model::{MemoryOrder, SiteKind};

/// The version of the interface between compiled code and the runtime. Every translation unit and every linked module records it.
/// A hunt refuses code with another version, and tells the user to rebuild it.
pub const VERSION: u32 = 7;

/// Name of the section of site descriptors.
pub const DESCS: &str = "dh_descs";
/// Name of the section of patch rows.
pub const SITES: &str = "dh_sites";
/// Name of the section of function variants.
pub const VARIANTS: &str = "dh_variants";
/// Name of the section of unit rows.
pub const UNITS: &str = "dh_units";
/// Name of the section of strings, locations and groups.
pub const META: &str = "dh_meta";
/// Name of the section of kept bitcode (not loaded).
pub const BITCODE: &str = ".dh.bc";
/// Section that marks an object as compiled with `-ffile-prefix-map`; not loaded.
pub const MAPPED_SECTION: &str = ".dh.mapped";
/// Section that marks a file as built with `-fsanitize=thread`; not loaded.
pub const SANITIZE_THREAD: &str = ".dh.tsan";
/// Environment variable from the driver to the pass: lines of a source's name, a tab, and its mapped name.
pub const MAPPED_NAMES_VARIABLE: &str = "DEADHEAT_MAPPED_NAMES";
/// Name of the section of the names of all functions that the pass has looked at, each ended by NUL. It stays in
/// relocatable objects alone: code in an object that is none of these has no sites.
pub const SEEN: &str = ".dh.seen";
/// First bytes of each piece in [`BITCODE`]: magic, then `u64` length of what follows, then zstd-compressed bitcode.
pub const BITCODE_MAGIC: [u8; 8] = *b"DHBC\x01\0\0\0";

/// Size of a site descriptor:
/// `kind u8, flags u8, order u8 (failure order in the high nibble), align_log2 u8, size u32,
/// function i32 → string, location i32 → location, ordinal u32, extra i32`.
///
/// `extra` points to a group (in `dh_meta`) when the kind is `Group`. Otherwise it is 0, or points to the name of the
/// library function that makes the access.
pub const SITE_SIZE: usize = 24;
/// What stands at the site of a back edge: NOPs of eight and six bytes, room for a subtraction and a jump, so that a
/// loop that goes round takes no jump more.
pub const BACK_EDGE: [u8; 14] = [0x0f, 0x1f, 0x84, 0, 0, 0, 0, 0, 0x66, 0x0f, 0x1f, 0x44, 0, 0];
/// Size of a patch row: `nop i32, desc i32`.
pub const PATCH_SIZE: usize = 8;
/// Size of a variant row: `plain i32, detecting i32`.
pub const VARIANT_SIZE: usize = 8;
/// Size of a location: `file i32 → string, directory i32 → string, line u32, column u32,
/// inlined_at i32 → location, function i32 → string`.
pub const LOCATION_SIZE: usize = 24;
/// Size of a group's head: `count u32`, followed by entries of [`GROUP_ENTRY_SIZE`].
pub const GROUP_HEAD_SIZE: usize = 4;
/// Size of a group entry: `desc i32, offset i32, size u32, stride u32`. The statement touches `size`
/// bytes at `offset` from the check's start, again every `stride` bytes to the check's end (0: once).
pub const GROUP_ENTRY_SIZE: usize = 16;
/// Size of a unit row: `version u32, name i32 → string, sites u32, functions u32, assembly u32,
/// naked u32, no_sanitize u32, flags u32`.
pub const UNIT_SIZE: usize = 32;

/// The runtime's table of descriptors, for which sites stand that use or close one: a word for each number.
pub const DESCRIPTORS_NAME: &str = "dh_descriptors";
/// Numbers that it has.
pub const DESCRIPTORS: u64 = 4096;
/// Bytes of a word.
pub const DESCRIPTOR_SIZE: u64 = 8;

/// Flag: the length is not `size` but in the register of a second NOP (ranges).
pub const FLAG_DYNAMIC: u8 = 1;
/// Flag: the range is the C string at the operand, its terminator included.
pub const FLAG_CSTRING: u8 = 2;
/// Flags: `size` is the number of a [`crate::measure::Measure`], whose operand is in the register of a second NOP.
pub const FLAGS_MEASURED: u8 = FLAG_DYNAMIC | FLAG_CSTRING;
/// Flag: a volatile access, or a plain one beside a compiler barrier.
pub const FLAG_VOLATILE: u8 = 4;
/// Flag: the store or load of a virtual-table pointer.
pub const FLAG_VPTR: u8 = 8;
/// Flag of an atomic access: inline assembly makes it. Of a `MachineAccess`: its unit has such assembly.
pub const FLAG_ASSEMBLY: u8 = FLAG_VPTR;
/// Flag: the storage unit of a bit-field.
pub const FLAG_BITFIELD: u8 = 16;
/// Flag of an atomic load or store, which is no bit-field: a `LoadResult` site follows it.
pub const FLAG_HAS_RESULT: u8 = FLAG_BITFIELD;
/// Flag of an atomic update, which is no bit-field: it begins Rust's `thread::park`, and ends it if it finds 1.
pub const FLAG_PARKS: u8 = FLAG_BITFIELD;
/// Flag of a dynamic write, which is no bit-field: it stands for the allocation of a heap block.
pub const FLAG_ALLOCATION: u8 = FLAG_BITFIELD;
/// Flag of a read or write of one byte, which is no bit-field: it stands for a call on a lock or a similar object.
pub const FLAG_SYNC_OBJECT: u8 = FLAG_BITFIELD;
/// Flag: the claimed bytes may exceed those really touched (masked vectors, hoisted ranges).
pub const FLAG_INEXACT: u8 = 32;
/// Flag: the range is sent to a descriptor, whose number a plain body has in the upper half of the length's register.
pub const FLAG_SENT: u8 = 64;
/// Flag: the C library makes the access while it holds the lock of a stream, which the last call of `dh_uses_stream` has named.
pub const FLAG_STREAM: u8 = 128;
/// The argument of `dh_uses_stream` that stands for `stdin`.
pub const STANDARD_INPUT: u64 = 0;
/// The argument of `dh_uses_stream` that stands for `stdout`.
pub const STANDARD_OUTPUT: u64 = 1;
/// Flag of a read-modify-write, which is no call on a stream: it may be made on an old value. An update has a `LoadResult` site
/// behind it, and a compare-exchange an `ExpectedValue` site before it.
pub const FLAG_MAY_BE_STALE: u8 = FLAG_STREAM;

/// Unit flag: the unit may synchronise unseen, and no site says when. Earlier releases set it for most inline assembly.
pub const UNIT_OPAQUE_ASSEMBLY: u32 = 1;
/// Unit flag: the unit has sites of the kind `UnseenCode`.
pub const UNIT_UNSEEN_ASSEMBLY: u32 = 2;
/// Unit flag: the unit has accesses in inline assembly.
pub const UNIT_ASSEMBLY_ACCESSES: u32 = 4;

/// A site descriptor, decoded from [`SITE_SIZE`] bytes; references stay self-relative offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SiteDesc {
    /// What the statement does.
    pub kind: SiteKind,
    /// `FLAG_*`.
    pub flags: u8,
    /// Memory order, for atomics and fences.
    pub order: MemoryOrder,
    /// Failure order, for compare-exchange.
    pub failure_order: MemoryOrder,
    /// Log2 of the known alignment.
    pub align_log2: u8,
    /// Bytes touched; 0 when dynamic.
    pub size: u32,
    /// Distance from offset 8 of the row to the function's name.
    pub function: i32,
    /// Distance from offset 12 of the row to the location.
    pub location: i32,
    /// The site's ordinal within its function.
    pub ordinal: u32,
    /// Distance from offset 20 of the row to the group, or to the library function's name.
    pub extra: i32,
}

impl SiteDesc {
    /// Whether it has [`FLAG_SYNC_OBJECT`].
    pub fn is_on_sync_object(&self) -> bool {
        matches!(self.kind, SiteKind::Read | SiteKind::Write) && self.size == 1 && self.flags == FLAG_SYNC_OBJECT
    }

    /// Decodes a row; `None` if it is too short or its kind unknown.
    pub fn decode(row: &[u8]) -> Option<SiteDesc> {
        let word = |at: usize| -> Option<[u8; 4]> { row.get(at..at + 4)?.try_into().ok() };
        let head = word(0)?;
        Some(SiteDesc {
            kind: SiteKind::from_u8(head[0])?,
            flags: head[1],
            order: MemoryOrder::from_u8(head[2] & 15),
            failure_order: MemoryOrder::from_u8(head[2] >> 4),
            align_log2: head[3],
            size: u32::from_le_bytes(word(4)?),
            function: i32::from_le_bytes(word(8)?),
            location: i32::from_le_bytes(word(12)?),
            ordinal: u32::from_le_bytes(word(16)?),
            extra: i32::from_le_bytes(word(20)?),
        })
    }
}
