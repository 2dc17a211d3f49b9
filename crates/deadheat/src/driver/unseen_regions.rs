//! Finds the addresses in a linked file at which the uninstrumented code of the linker's inputs was placed.

use super::link_map::{self, InputSection};
use super::unseen_code::{self, Unseen};
use deadheat_campaign::linked_files::Region;
use object::{Object, ObjectSection, SectionKind};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

/// The executable sections of a linked file, with their addresses.
pub struct Code<'a>(Vec<(u64, &'a [u8])>);

impl<'a> Code<'a> {
    /// Reads the executable sections from the bytes of a linked file.
    pub fn of(file: &'a [u8]) -> Option<Code<'a>> {
        let object = object::File::parse(file).ok()?;
        let code = object.sections().filter(|s| s.kind() == SectionKind::Text);
        let sections: Option<_> = code.map(|s| Some((s.address(), s.data().ok()?))).collect();
        sections.map(Code)
    }

    /// Whether the executable sections of `self` and `other` have the same addresses and sizes.
    pub fn has_layout_of(&self, other: &Code<'_>) -> bool {
        let extent = |(address, bytes): &(u64, &[u8])| (*address, bytes.len());
        self.0.iter().map(extent).eq(other.0.iter().map(extent))
    }

    fn bytes_at_addresses(&self, range: Range<u64>) -> Option<&'a [u8]> {
        let within = |(address, bytes): &(u64, &'a [u8])| {
            bytes.get(range.start.checked_sub(*address)? as usize..range.end.checked_sub(*address)? as usize)
        };
        self.0.iter().find_map(within)
    }
}

/// One region for each input file with uninstrumented code in the output, or `None` if the link map does not say where that code is.
pub fn locate(unseen: &[Unseen], map: &[u8], code: &Code<'_>) -> Option<Vec<Region>> {
    // A map in an unknown format must not be taken for one in which all the code was discarded.
    link_map::find_input_sections(map, ".text").find(|(section, _)| section.name.starts_with(".text"))?;
    let names = unseen.iter().filter_map(|object| object.file.rsplit('/').next());
    let mut sections: HashMap<InputSection, Vec<u64>> = HashMap::new();
    for name in names.collect::<BTreeSet<_>>() {
        link_map::find_input_sections(map, name)
            .for_each(|(section, address)| sections.entry(section).or_default().push(address));
    }
    // Linkers differ in how they write a directory, and a thin archive's member.
    let key = |section: &InputSection| {
        let object = section.file.rsplit(['/', '(']).next().unwrap_or_default();
        (
            object.trim_end_matches(')').to_owned(),
            section.name.clone(),
            section.size,
        )
    };
    let mut by_name: HashMap<_, Vec<(&str, &[u64])>> = HashMap::new();
    for (section, addresses) in &sections {
        by_name
            .entry(key(section))
            .or_default()
            .push((&section.file, addresses));
    }
    let mut by_file: BTreeMap<&str, Vec<Range<u64>>> = BTreeMap::new();
    for object in unseen {
        for (section, ranges) in object.sections.as_ref()? {
            let mut found = by_name.get(&key(section)).cloned().unwrap_or_default();
            if found.iter().any(|(file, _)| *file == section.file) {
                found.retain(|(file, _)| *file == section.file);
            }
            // An archive's member that nothing uses is in no map, but may have the name of another file.
            found.retain(|(file, _)| has_matching_archive(file, &section.file));
            for address in found.into_iter().flat_map(|(_, addresses)| addresses) {
                let placed = ranges.iter().map(|r| address + r.start as u64..address + r.end as u64);
                by_file.entry(&object.file).or_default().extend(placed);
            }
        }
    }
    let region = |(name, ranges): (&str, Vec<Range<u64>>)| {
        let is_code = ranges
            .iter()
            .all(|range| code.bytes_at_addresses(range.clone()).is_some());
        is_code.then(|| Region {
            name: name.into(),
            ranges: merge_adjacent_ranges(ranges, code),
        })
    };
    let regions = by_file.into_iter().filter(|(_, ranges)| !ranges.is_empty());
    regions.map(region).collect()
}

/// Whether a file in the link map can be the wanted file. An archive member only matches a member of an archive with the same name.
fn has_matching_archive(in_map: &str, wanted: &str) -> bool {
    let archive = |file: &str| {
        let archive = file.strip_suffix(')')?.rsplit_once('(')?.0;
        archive.rsplit('/').next().map(str::to_owned)
    };
    archive(wanted).is_none_or(|wanted| archive(in_map) == Some(wanted))
}

/// Sorts ranges, and joins those that overlap or have only padding between them.
fn merge_adjacent_ranges(mut ranges: Vec<Range<u64>>, code: &Code<'_>) -> Vec<Range<u64>> {
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, last| {
        let is_joined = next.start <= last.end
            || code
                .bytes_at_addresses(last.end..next.start)
                .is_some_and(unseen_code::is_padding);
        if is_joined {
            last.end = last.end.max(next.end);
        }
        is_joined
    });
    ranges
}
