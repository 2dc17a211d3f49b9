//! Plans and records of released layouts keep their bytes and their meaning.
//!
//! Each line of `layout_23.txt` is `KIND HEX VALUE`: bytes written by the types of that release, and the value's `Debug`
//! text. Together the lines cover every field and every enum variant that a plan or a record could contain. If a test here
//! fails, a field or variant was added in the middle, removed, reordered or retyped. Undo that and append a variant
//! instead. Never change the bytes; change the text only to follow a rename.

use deadheat_wire::plan::{MAGIC, Plan, PlanError};
use deadheat_wire::{VERSION, channel, released};

/// The bytes and `Debug` text of all samples of one kind.
fn samples(kind: &str) -> Vec<(Vec<u8>, &'static str)> {
    let lines = include_str!("layout_23.txt").lines();
    let samples: Vec<_> = lines
        .filter_map(|line| line.strip_prefix(kind)?.trim_start().split_once(' '))
        .map(|(hex, text)| {
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
            ((0..hex.len()).step_by(2).map(byte).collect(), text)
        })
        .collect();
    assert!(!samples.is_empty(), "no sample of kind {kind}");
    samples
}

#[test]
fn every_plan_of_layout_23_decodes_and_encodes_as_before() {
    for (bytes, text) in samples("plan") {
        let plan = released::decode_plan(&bytes).unwrap_or_else(|error| panic!("{error}: {text}"));
        let later_fields = format!(", extension: {:?}", deadheat_wire::extension::Extension::default());
        assert_eq!(format!("{plan:?}").replace(&later_fields, ""), text);
        assert_eq!(plan.encode(), bytes, "{text}");
    }
}

#[test]
fn every_record_of_layout_23_is_read_from_a_record_file() {
    for (frame, text) in samples("record") {
        // The header as layout 23 has it, deliberately without the constants of `channel`.
        let mut file = b"DHREC\x01\0\0".to_vec();
        file.extend((frame.len() as u64).to_le_bytes());
        file.resize(8192, 0);
        file.extend(&frame);
        let (records, damage) = channel::read(&file);
        assert_eq!(damage, None, "{text}");
        let [(process, record)] = &records[..] else {
            panic!("{} records in {text}", records.len());
        };
        assert_eq!(format!("{record:?}"), text);
        assert_eq!(channel::frame(*process, record), frame, "{text}");
    }
}

#[test]
fn the_record_file_header_keeps_its_offsets() {
    use channel::*;
    let words = [LOST_AT, STEPS_AT, PROCESSES_AT, PEER_AT, ASKED_AT, ANSWERED_AT];
    assert_eq!(words, [16, 24, 32, 44, 48, 52]);
    let words = [OWN_NETWORK_AT, UNBORN_AT, TIME_AT, ADOPTED_AT, PARENT_AT, ARRIVED_AT];
    assert_eq!(words, [56, 60, 64, 72, 76, 80]);
    let tables = [FAMILY_AT, PROCESSES, PROCESS_SIZE, MODULES_AT, MODULES];
    assert_eq!(tables, [1024, 96, 32, 4096, 512]);
    assert_eq!([NO_PEER, PEER_AWAITED, PEER_ENDED], [0, 1, u32::MAX]);
}

#[test]
fn the_current_runtime_refuses_layout_23() {
    let (bytes, _) = &samples("plan")[0];
    assert_eq!(Plan::decode(bytes), Err(PlanError::Version(23)));
}

#[test]
fn unreleased_and_future_layouts_are_refused() {
    let plan = released::decode_plan(&samples("plan")[0].0).unwrap();
    for version in [released::OLDEST - 1, VERSION + 1] {
        let bytes = Plan {
            version,
            ..plan.clone()
        }
        .encode();
        assert_eq!(released::decode_plan(&bytes), Err(PlanError::Version(version)));
    }
}

#[test]
fn a_truncated_plan_is_an_error() {
    let (bytes, _) = &samples("plan")[0];
    for length in MAGIC.len()..bytes.len() {
        let result = released::decode_plan(&bytes[..length]);
        assert!(matches!(result, Err(PlanError::Damaged(_))), "{length}: {result:?}");
    }
}
