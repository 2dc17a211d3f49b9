//! Where uninstrumented code lies in a linked file.
//!
//! Each linked module has a block of zeros, which the compiler driver fills after linking with the address ranges of that code. The runtime
//! reads it to notice when a thread enters uninstrumented code. A block that was not filled gives no information.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use serde::{Deserialize, Serialize};

/// The name of the section with the block that lists a module's uninstrumented code.
pub const SECTION: &str = "dh_unseen";
/// The size in bytes of the block that lists a module's uninstrumented code.
pub const SIZE: usize = 8192;
/// The first byte of the block that lists a module's uninstrumented code, once the compiler driver has filled it in. An unfilled block is
/// all zeros.
const REGION_LIST_WRITTEN_MARKER: u8 = 1;

/// The uninstrumented code of one object or archive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Region {
    /// The name of the object file or archive.
    pub name: String,
    /// The address ranges of the uninstrumented code in the linked file, ascending and disjoint.
    pub ranges: Vec<Range<u64>>,
}

/// The compact encoding of a `Region`: each range is stored as its distance from the end of the previous one, and its length.
#[derive(Serialize, Deserialize)]
struct DeltaEncodedCodeRanges(String, Vec<(u64, u64)>);

/// Encodes the regions of uninstrumented code as the leading bytes of the `dh_unseen` section. Returns `None` if they do not fit.
pub fn encode(regions: &[Region]) -> Option<Vec<u8>> {
    let pack = |region: &Region| {
        let mut end = 0;
        let mut relative = |range: &Range<u64>| {
            let gap = range.start.checked_sub(core::mem::replace(&mut end, range.end))?;
            Some((gap, range.end - range.start))
        };
        let ranges: Option<_> = region.ranges.iter().map(&mut relative).collect();
        Some(DeltaEncodedCodeRanges(region.name.clone(), ranges?))
    };
    let packed: Vec<DeltaEncodedCodeRanges> = regions.iter().map(pack).collect::<Option<_>>()?;
    let bytes = postcard::to_vec(&(REGION_LIST_WRITTEN_MARKER, packed)).ok()?;
    (bytes.len() <= SIZE).then_some(bytes)
}

/// Decodes the regions of uninstrumented code from a `dh_unseen` block. Returns `None` if the block was not filled in.
pub fn decode(block: &[u8]) -> Option<Vec<Region>> {
    let packed: Vec<DeltaEncodedCodeRanges> =
        postcard::from_bytes(block.strip_prefix(&[REGION_LIST_WRITTEN_MARKER])?).ok()?;
    let unpack = |DeltaEncodedCodeRanges(name, ranges): DeltaEncodedCodeRanges| {
        let mut end = 0u64;
        let mut absolute = |(gap, len): (u64, u64)| {
            let start = end.checked_add(gap)?;
            end = start.checked_add(len)?;
            Some(start..end)
        };
        let ranges = ranges.into_iter().map(&mut absolute).collect::<Option<_>>()?;
        Some(Region { name, ranges })
    };
    packed.into_iter().map(unpack).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn region(ranges: Vec<Range<u64>>) -> Region {
        let name = "libflag.a".into();
        Region { name, ranges }
    }

    #[test]
    fn a_filled_block_gives_its_regions() {
        for regions in [vec![], vec![region(vec![0x1000..0x1001, 0x1040..0x9000]); 2]] {
            let mut block = encode(&regions).unwrap();
            block.resize(SIZE, 0);
            assert_eq!(decode(&block), Some(regions));
        }
        assert_eq!(decode(&[0; SIZE]), None);
    }

    #[test]
    fn too_many_ranges_do_not_fit() {
        let ranges = (0..SIZE as u64).map(|n| 2 * n..2 * n + 1).collect();
        assert_eq!(encode(&[region(ranges)]), None);
    }
}
