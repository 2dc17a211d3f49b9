//! An index that finds the patchable NOPs of each site (instrumented statement) in a module's table of NOPs. A fork server makes it once,
//! so that its runs do not read the whole table.

use super::Module;
use super::patch::relative;
use alloc::vec::Vec;
use deadheat_wire::object::{PATCH_SIZE, SITE_SIZE};

/// An index from each site (instrumented statement) of a module to its rows in the module's table of patchable NOPs.
pub(super) struct Rows {
    /// For each site (instrumented statement), and for one past the last, the index in `numbers` at which its rows begin.
    starts: Vec<u32>,
    /// The row numbers in the table of NOPs, grouped by site.
    numbers: Vec<u32>,
    /// The address of the module's table of NOPs.
    table: u64,
}

impl Rows {
    pub fn of(module: &Module) -> Rows {
        let site = |(number, row): (u32, u64)| {
            let desc = Some(relative(row + 4)).filter(|desc| module.descs.contains(desc))?;
            Some((number, (desc - module.descs.start) as usize / SITE_SIZE))
        };
        let rows = (0..).zip(module.sites.clone().step_by(PATCH_SIZE)).filter_map(site);
        let sites = ((module.descs.end - module.descs.start) as usize).div_ceil(SITE_SIZE);
        // A counting sort. Each start is used as a cursor one place later, where it ends as the next site's start.
        let mut starts = alloc::vec![0_u32; sites + 2];
        rows.clone().for_each(|(_, site)| starts[site + 2] += 1);
        (1..starts.len()).for_each(|at| starts[at] += starts[at - 1]);
        let mut numbers = alloc::vec![0; starts[sites + 1] as usize];
        for (number, site) in rows {
            numbers[starts[site + 1] as usize] = number;
            starts[site + 1] += 1;
        }
        starts.pop();
        Rows {
            starts,
            numbers,
            table: module.sites.start,
        }
    }

    /// The addresses of the rows in the table of NOPs that belong to the instrumented statement with this index, ascending.
    pub fn of_site(&self, index: u32) -> impl Iterator<Item = u64> {
        let range = match self.starts.get(index as usize..index as usize + 2) {
            Some(&[start, end]) => start as usize..end as usize,
            _ => 0..0,
        };
        let address = |number: &u32| self.table + u64::from(*number) * PATCH_SIZE as u64;
        self.numbers[range].iter().map(address)
    }
}
