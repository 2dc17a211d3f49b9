//! Finds, in the second detection run, the release and the acquire (a *hand-off*) that ordered a candidate pair of accesses in this run.

use crate::base::hash::FixedState;
use crate::base::held::Held;
use crate::base::report;
use crate::detect::clocks;
use crate::memory::stacks;
use crate::thread::table;
use deadheat_detect::{HandOffs, StatementPair};
use deadheat_model::{SiteId, ThreadId};
use deadheat_wire::record::{self, Record};
use hashbrown::HashMap;

static RELEASE_ACQUIRE_LOG: Held<Option<HandOffs>> = Held::new(None);

/// Starts to log releases and acquires.
pub fn start() {
    *RELEASE_ACQUIRE_LOG.borrow_mut() = Some(HandOffs::default());
}

/// Updates the log of releases and acquires after the thread may have synchronised.
pub fn update_release_acquire_log(thread: ThreadId) {
    if let (Some(log), Some(clocks), Some(t)) = (
        &mut *RELEASE_ACQUIRE_LOG.borrow_mut(),
        clocks::clocks(),
        table::thread(thread),
    ) {
        log.log_synchronisation(&clocks, thread, || stacks::last_of(t, false));
    }
}

/// Records the stacks of the release and the acquire that ordered each of these pairs, if any. `site` decodes the detector's site numbers.
pub fn finish<W>(pairs: &[StatementPair<W>], site: impl Fn(u64) -> SiteId) {
    let Some(log) = &mut *RELEASE_ACQUIRE_LOG.borrow_mut() else {
        return;
    };
    let mut found = record::HandOffs::default();
    let mut numbers = HashMap::with_hasher(FixedState);
    for pair in pairs.iter().filter(|pair| !pair.precise) {
        if let Some((release, acquire)) =
            log.find_release_and_acquire(pair.first.thread, pair.epoch, pair.second.thread)
        {
            let number = *numbers.entry((release, acquire)).or_insert_with(|| {
                found.stacks.push((stacks::get(release), stacks::get(acquire)));
                found.stacks.len() as u32 - 1
            });
            found
                .pairs
                .push((site(pair.first.site), site(pair.second.site), number));
        }
    }
    if !found.pairs.is_empty() {
        report::write(&Record::HandOffs(found));
    }
}
