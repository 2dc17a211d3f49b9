//! Caches the windows (runs of instructions to replace by jumps) of each library, in a file named by its build id. The cache affects only
//! the speed of a run.

use super::windows::InstructionPatchWindow;
use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::base::sys::{read_file, sys};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use core::ops::Range;
use deadheat_wire::server::{KNOWN_LIBRARIES, NEW_LIBRARIES};

/// The version in the names of cache files. Raise it when the choice of the instructions to patch changes.
const CACHE_FORMAT_VERSION: u32 = 3;
/// A `InstructionPatchWindow` in a cache file: its offset from the start of the code, its length, and its `poll`, `is_function_entry` and `follows_callback`.
type EncodedPatchWindow = [[u8; 4]; 5];

/// The parent of the runs' directories, which also holds the cache directories.
static CACHE_PARENT_DIRECTORY: Held<Vec<u8>> = Held::new(Vec::new());

/// Derives the location of the cache from `plan`, the path of the run's plan.
pub fn locate(plan: &[u8]) {
    *CACHE_PARENT_DIRECTORY.borrow_mut() = plan.rsplitn(3, |byte| *byte == b'/').nth(2).unwrap_or_default().into();
}

fn encode_window(window: &InstructionPatchWindow, start: u64) -> EncodedPatchWindow {
    let Range { start: first, end } = window.code;
    let poll = window.poll.map_or(0, |poll| poll + 1 - first);
    [
        first - start,
        end - first,
        poll,
        window.is_function_entry.into(),
        window.follows_callback.into(),
    ]
    .map(|field| (field as u32).to_le_bytes())
}

fn decode_window(row: &[u8], start: u64) -> InstructionPatchWindow {
    let field = |index: usize| u64::from(u32::from_le_bytes(row.as_chunks().0[index]));
    let first = start + field(0);
    InstructionPatchWindow {
        code: first..first + field(1),
        poll: field(2).checked_sub(1).map(|poll| first + poll),
        is_function_entry: field(3) != 0,
        follows_callback: field(4) != 0,
    }
}

/// The runs of instructions to patch in the library with this build id and code range. They are read from the cache, or computed by `find`.
pub fn load_or_compute_patch_windows(
    build_id: Option<&[u8]>,
    code: &Range<u64>,
    find: impl FnOnce() -> Vec<InstructionPatchWindow>,
) -> Vec<InstructionPatchWindow> {
    let Some(build_id) = build_id else { return find() };
    let id = String::from_iter(build_id.iter().map(|byte| format!("{byte:02x}")));
    let name = format!("{id}-{:x}-{CACHE_FORMAT_VERSION}", code.end - code.start);
    let path = |directory: &str| {
        [
            &CACHE_PARENT_DIRECTORY.borrow()[..],
            format!("/{directory}/{name}\0").as_bytes(),
        ]
        .concat()
    };
    let checksum = |rows: &[u8]| FixedState.hash_one((&name, rows)).to_le_bytes();
    let stored = |directory| {
        let file = read_file(&path(directory))?;
        let (rows, _) = file.split_last_chunk().filter(|(rows, sum)| checksum(rows) == **sum)?;
        Some(
            rows.as_chunks::<{ size_of::<EncodedPatchWindow>() }>()
                .0
                .iter()
                .map(|row| decode_window(row, code.start))
                .collect(),
        )
    };
    stored(KNOWN_LIBRARIES)
        .or_else(|| stored(NEW_LIBRARIES))
        .unwrap_or_else(|| {
            let windows = find();
            let mut file = Vec::from_iter(
                windows
                    .iter()
                    .flat_map(|window| encode_window(window, code.start))
                    .flatten(),
            );
            file.extend(checksum(&file));
            // A run in place would be abandoned for changing a shared file.
            if !crate::in_place::is_on() {
                write_cache_file(&path(NEW_LIBRARIES), &file);
            }
            windows
        })
}

/// Writes a cache file. No lock is needed, since other processes can only be writing the same bytes.
fn write_cache_file(path: &[u8], bytes: &[u8]) {
    // SAFETY: a terminated path and a buffer of ours. Both calls fail if the file could not be opened.
    unsafe {
        let file = sys!(
            libc::SYS_open,
            path.as_ptr(),
            libc::O_WRONLY | libc::O_CREAT | libc::O_CLOEXEC,
            0o644i32
        );
        sys!(libc::SYS_write, file, bytes.as_ptr(), bytes.len());
        sys!(libc::SYS_close, file);
    }
}
