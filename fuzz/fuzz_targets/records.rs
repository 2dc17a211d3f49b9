//! Record files, which the program under test can overwrite.
#![no_main]

use deadheat_campaign::confirm::Records;
use deadheat_campaign::context::Context;
use deadheat_wire::channel::{self, COMMITTED_AT, HEADER_SIZE, MAGIC};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;

/// Separates the records of an input.
const SEPARATOR: u8 = 0xfe;

static FILE: LazyLock<File> = LazyLock::new(|| tempfile::tempfile().unwrap());

fn read(body: &[u8]) {
    let mut bytes = vec![0; HEADER_SIZE];
    bytes[..MAGIC.len()].copy_from_slice(&MAGIC);
    bytes[COMMITTED_AT..][..8].copy_from_slice(&(body.len() as u64).to_le_bytes());
    bytes.extend(body);
    FILE.write_all_at(&bytes, 0).unwrap();
    let records = Records::read(&FILE, &[]).unwrap();
    let _ = (records.schedule_hash(), records.worst_end());
    for process in 0..=records.processes.len() {
        let _ = Context::of(&records, process).loaded().count();
    }
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = channel::read(data);
    read(data);

    // Frames with correct lengths reach the code that sorts records by process.
    let mut frames = Vec::new();
    for piece in data.split(|byte| *byte == SEPARATOR) {
        if let Some((process, record)) = piece.split_first() {
            frames.extend((record.len() as u32).to_le_bytes());
            frames.extend(u32::from(process % 4).to_le_bytes());
            frames.extend(record);
        }
    }
    read(&frames);
});
