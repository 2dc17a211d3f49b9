//! The sections that deadheat puts into objects and programs.
#![no_main]

use deadheat::driver::link_record;
use deadheat_campaign::linked_files;
use deadheat_campaign::statement::Statement;
use deadheat_wire::flow::Edge;
use deadheat_wire::sites::{Section, Tables};

/// The descriptors, units and metadata. They lie next to each other, so that small references lead from one to another.
fn site_tables(base: u64, data: &[u8]) {
    let (descs, rest) = data.split_at(data.len() / 4);
    let (units, meta) = rest.split_at(data.len() / 4);
    let section = |offset: usize, bytes| Section {
        address: base.wrapping_add(offset as u64),
        bytes,
    };
    let tables = Tables {
        descs: section(0, descs),
        units: section(descs.len(), units),
        meta: section(descs.len() + units.len(), meta),
    };
    for site in (0..=tables.len() as u32).filter_map(|index| tables.site(index)) {
        let _ = Statement::of(&site);
    }
    let _ = tables.units();
}

fn linked_files(data: &[u8]) {
    let mut block = linked_files::filled(&[])[..8].to_vec();
    block.extend(data);
    block.resize(block.len().next_multiple_of(linked_files::BLOCK), 0);
    for section in [data, &block] {
        let _ = linked_files::without_sites(section);
    }
}

fn link_records(data: &[u8]) {
    let length = (data.len() as u64).to_le_bytes();
    let _ = link_record::parse(data);
    let _ = link_record::parse(&[&link_record::MAGIC, &length, data].concat());
}

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((section, data)) = data.split_first() else {
        return;
    };
    match section % 6 {
        0 => site_tables(0x1000, data),
        1 => site_tables(u64::MAX - u64::from(*section), data),
        2 => linked_files(data),
        3 => link_records(data),
        4 => assert!(Edge::all(data).count() <= data.len()),
        _ => {
            let modules = deadheat_bitcode::split::split(data).modules;
            assert!(modules.into_iter().all(|range| data.get(range).is_some()));
        }
    }
});
