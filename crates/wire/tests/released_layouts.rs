//! Plans and records of released layouts keep their bytes and their meaning.
//!
//! Each line of `layout_N.txt` is `KIND HEX VALUE`: bytes written by the types of that release, and the value's `Debug`
//! text. Together the lines cover every field and every enum variant that a plan or a record could contain. If a test here
//! fails, a field or variant was added in the middle, removed, reordered or retyped. Undo that and append a variant
//! instead. Never change the bytes; change the text only to follow a rename.

use deadheat_wire::plan::{MAGIC, Plan, PlanError};
use deadheat_wire::{VERSION, channel, released};

/// The samples of each released layout, the oldest first.
const LAYOUTS: [&str; 4] = [
    include_str!("layout_23.txt"),
    include_str!("layout_24.txt"),
    include_str!("layout_25.txt"),
    include_str!("layout_26.txt"),
];

/// The bytes and `Debug` text of all samples of one kind.
fn samples(kind: &str) -> Vec<(Vec<u8>, &'static str)> {
    let lines = LAYOUTS.into_iter().flat_map(str::lines);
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

/// The `Debug` text of the fields that a plan had in its own layout.
fn released_text(plan: &Plan) -> String {
    let fourth = deadheat_wire::extension::PlanSettingsV27::default();
    assert_eq!(plan.extension.fourth, fourth);
    let text = format!("{plan:?}").replace(&format!(", fourth: {fourth:?}"), "");
    if plan.version >= 26 {
        return text;
    }
    if plan.version >= released::FIRST_VERSION_WITH_V25_SETTINGS {
        let third = deadheat_wire::extension::Third::default();
        assert_eq!(plan.extension.third, third);
        return text.replace(&format!(", third: {third:?}"), "");
    }
    let (first_fields, _) = text.split_once(", extension: ").expect("an extension");
    let extension = &plan.extension;
    if plan.version == 23 {
        assert_eq!(*extension, Default::default());
        return format!("{first_fields} }}");
    }
    format!(
        "{first_fields}, extension: Extension {{ ending: {:?}, reuses_blocks: {:?}, weak: {:?} }} }}",
        extension.ending, extension.reuses_blocks, extension.weak
    )
}

#[test]
fn every_released_plan_decodes_and_encodes_as_before() {
    for (bytes, text) in samples("plan") {
        let plan = released::decode_plan(&bytes).unwrap_or_else(|error| panic!("{error}: {text}"));
        assert_eq!(released_text(&plan), text);
        assert_eq!(plan.encode(), bytes, "{text}");
    }
}

#[test]
fn every_released_record_is_read_from_a_record_file() {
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
    assert_eq!((SHARED_FILES_AT, SHARES_ALL, SHARES_ALL_BUT_OVERLAYS), (84, 1, 2));
    let tables = [FAMILY_AT, PROCESSES, PROCESS_SIZE, MODULES_AT, MODULES];
    assert_eq!(tables, [1024, 96, 32, 4096, 512]);
    assert_eq!([NO_PEER, PEER_AWAITED, PEER_ENDED], [0, 1, u32::MAX]);
}

#[test]
fn the_module_object_has_the_current_constants() {
    use deadheat_wire::{object, unseen};
    let source = include_str!("../../runtime/module/module.c");
    assert!(source.contains(&format!("#define DEADHEAT_OBJECT_VERSION {}\n", object::VERSION)));
    assert!(source.contains(&format!("#define DEADHEAT_UNSEEN_SIZE {}\n", unseen::SIZE)));
}

#[test]
fn the_current_runtime_refuses_earlier_layouts() {
    for (bytes, _) in samples("plan") {
        let version = released::decode_plan(&bytes).unwrap().version;
        let refusal = (version != VERSION).then_some(PlanError::Version(version));
        assert_eq!(Plan::decode(&bytes).err(), refusal);
    }
}

#[test]
fn unreleased_and_future_layouts_are_refused() {
    let plan = released::decode_plan(&samples("plan")[0].0).unwrap();
    for version in [released::OLDEST_RELEASED_VERSION - 1, VERSION + 1] {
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
