//! Finds the *channel* of a racing pair in the second detection run: the unsynchronised write and read through which the second thread
//! learned of the first access.

use crate::base::held::Held;
use crate::base::report;
use crate::detect::clocks;
use crate::memory::stacks;
use deadheat_detect::{Channels, End, StatementPair};
use deadheat_model::{MemoryOrder, SiteId};
use deadheat_wire::record::{Channel, Record};

static UNSYNCHRONISED_FLOW_TRACKER: Held<Option<Channels>> = Held::new(None);

/// Starts to track the unsynchronised writes and reads through which threads communicate.
pub fn start() {
    *UNSYNCHRONISED_FLOW_TRACKER.borrow_mut() = Some(Channels::default());
}

/// A logical time that grows with each tracked write.
pub fn time() -> u64 {
    UNSYNCHRONISED_FLOW_TRACKER
        .borrow()
        .as_ref()
        .map_or(0, Channels::write_count)
}

/// Notes an access of the running thread. `order` is its memory ordering if it is atomic.
pub fn access(end: End, reads: bool, writes: bool, order: Option<MemoryOrder>, stack: impl Fn() -> u32 + Copy) {
    let (Some(channels), Some(clocks)) = (&mut *UNSYNCHRONISED_FLOW_TRACKER.borrow_mut(), clocks::clocks()) else {
        return;
    };
    if reads {
        channels.record_read(&clocks, end, order.is_some_and(MemoryOrder::acquires), stack);
    }
    if writes {
        channels.record_write(&clocks, end, order.is_some_and(|order| !order.releases()).then(stack));
    }
}

/// Records the unsynchronised write and read, if any, through which a pair's second thread learned of the first access, made at `time`.
/// `site` decodes the detector's site numbers.
pub fn record<W>(pair: &StatementPair<W>, time: u64, site: impl Fn(u64) -> SiteId) {
    let Some(channels) = &*UNSYNCHRONISED_FLOW_TRACKER.borrow() else {
        return;
    };
    let (first, second) = (pair.first.site, pair.second.site);
    let found = channels.unordered_reads_of_writes_after((pair.first.thread, pair.epoch, time), pair.second.thread);
    let mut found = found.filter(|channel| (channel.write_site, channel.read_site) != (first, second));
    if let Some(channel) = found.next() {
        let without_callers = || alloc::vec![crate::site::nop_of(site(channel.write_site))];
        report::write(&Record::Channel(Channel {
            pair: (site(first), site(second)),
            ends: (site(channel.write_site), site(channel.read_site)),
            is_atomic: channel.is_atomic,
            stacks: (
                channel.relaxed_write.map_or_else(without_callers, stacks::get),
                stacks::get(channel.read_stack),
            ),
            is_write_relaxed: channel.relaxed_write.is_some(),
            acquires: channel.acquires,
            is_only: !channel.is_superseded
                && found.all(|other| {
                    !other.is_atomic || (other.write_site, other.read_site) == (channel.write_site, channel.read_site)
                }),
        }));
    }
}
