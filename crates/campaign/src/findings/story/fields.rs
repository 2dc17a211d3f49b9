//! The names of the heap fields in a trace.

use crate::findings::describe::Described;
use deadheat_report::finding::Event;
use deadheat_report::object_name::Name;
use deadheat_report::trace::FieldAt;
use deadheat_wire::record::{Memory, Step};
use std::collections::BTreeSet;

/// Finds the field names of the heap addresses that these trace events access, and of the locks that their threads hold. The last step that
/// uses an address determines the type of its heap block.
pub(super) fn of(described: &mut Described<'_>, events: &[Event], steps: &[Step]) -> Vec<FieldAt> {
    let locks = events.iter().flat_map(|event| &event.locks).map(|lock| &lock.name);
    let is_lock = |address: u64| {
        locks
            .clone()
            .any(|name| matches!(name, Name::Address(own, _) if *own == address))
    };
    let names = events
        .iter()
        .filter_map(|event| event.object.as_ref())
        .chain(locks.clone());
    let mut wanted = BTreeSet::from_iter(names.filter_map(|name| match name {
        Name::Address(address, Some(_)) => Some(*address),
        _ => None,
    }));
    let mut field = |step: &Step| {
        let (address, memory) = match step.access {
            // A `free` covers all fields.
            Some(access) if access.kind == deadheat_model::SiteKind::Free => return None,
            Some(access) => (access.bytes.start, &step.memory),
            None => step
                .object
                .and_then(|(_, object)| Some((object.address, described.memory_of(object)?)))?,
        };
        let Memory::Heap { start, len, stack, .. } = memory else {
            return None;
        };
        let place = (*len, wanted.take(&address)?.wrapping_sub(*start));
        let name = described
            .field(
                place,
                &[(&step.stack, step.access.is_some())],
                stack,
                step.access.is_none() || is_lock(address),
            )?
            .name;
        Some(FieldAt {
            address,
            block: *start,
            name,
        })
    };
    steps.iter().rev().filter_map(&mut field).collect()
}
