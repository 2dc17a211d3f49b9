//! Bundles: the archive, the manifest, the schedule and the patching of programs. Nothing is run.
#![no_main]

use deadheat_campaign::bundle::Unpacked;
use deadheat_campaign::confirm::StageOptions;
use deadheat_campaign::report::words;
use flate2::Compression;
use flate2::write::GzEncoder;
use std::io::Write;

const BLOCK: usize = 512;

/// Wraps a tar file in gzip and corrects its header checksums, since few mutations would pass them.
fn compressed(tar: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::none());
    for block in tar.chunks(BLOCK) {
        if block.len() == BLOCK && block[257..].starts_with(b"ustar") {
            let mut header = tar::Header::from_byte_slice(block).clone();
            header.set_cksum();
            encoder.write_all(header.as_bytes()).unwrap();
        } else {
            encoder.write_all(block).unwrap();
        }
    }
    encoder.finish().unwrap()
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let unpacked = match data {
        [0x1f, 0x8b, ..] => Unpacked::read(data),
        _ => Unpacked::read(&compressed(data)[..]),
    };
    let Ok(unpacked) = unpacked else { return };
    let _ = words::summary(&unpacked.manifest.finding);
    let options = StageOptions {
        isolate: false,
        ..StageOptions::default()
    };
    let program = unpacked.stage(&options).unwrap().program;
    assert!(program.file.starts_with(unpacked.root()) && program.directory.starts_with(unpacked.root()));
});
