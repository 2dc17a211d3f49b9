//! Lists of nodes that are built once, without growing.

use crate::graph::GraphNodeId;

/// Numbered lists of nodes, in one allocation.
pub struct PackedNodeLists {
    /// The end offset of each list, followed by the nodes of all lists.
    entries: Vec<u32>,
    count: usize,
}

impl PackedNodeLists {
    /// Makes `count` lists. `list_of` has the number of the list of each node, or `NOT_IN_ANY_LIST`.
    pub fn new(count: usize, list_of: impl Iterator<Item = u32> + Clone) -> PackedNodeLists {
        let mut entries = vec![0; count + list_of.size_hint().0];
        list_of
            .clone()
            .filter(|list| *list != NOT_IN_ANY_LIST)
            .for_each(|list| entries[list as usize] += 1);
        let mut start = count as u32;
        entries[..count]
            .iter_mut()
            .for_each(|size| start += std::mem::replace(size, start));
        for (id, list) in (0..).zip(list_of).filter(|(_, list)| *list != NOT_IN_ANY_LIST) {
            let at = entries[list as usize];
            (entries[at as usize], entries[list as usize]) = (id, at + 1);
        }
        PackedNodeLists { entries, count }
    }

    fn entry_range_of_list(&self, list: usize) -> std::ops::Range<usize> {
        let ends = &self.entries[..self.count];
        list.checked_sub(1).map_or(self.count, |before| ends[before] as usize)..ends[list] as usize
    }

    /// Sorts each list by `keys`, which has a sort key for each node id. Most lists are in order already.
    pub fn sorted_by_keys(mut self, keys: &[u32]) -> PackedNodeLists {
        for list in 0..self.count {
            let range = self.entry_range_of_list(list);
            if !self.entries[range.clone()].is_sorted_by_key(|id| keys[*id as usize]) {
                self.entries[range].sort_by_key(|id| keys[*id as usize]);
            }
        }
        self
    }

    pub fn list_count(&self) -> usize {
        self.count
    }

    pub fn get(&self, list: usize) -> Option<&[GraphNodeId]> {
        (list < self.count).then(|| &self[list])
    }

    pub fn iter(&self) -> impl Iterator<Item = &[GraphNodeId]> + Clone {
        (0..self.count).map(|list| &self[list])
    }
}

impl std::ops::Index<usize> for PackedNodeLists {
    type Output = [GraphNodeId];

    fn index(&self, list: usize) -> &[GraphNodeId] {
        &self.entries[self.entry_range_of_list(list)]
    }
}

/// The list number of a node that belongs to no list.
pub const NOT_IN_ANY_LIST: u32 = u32::MAX;
